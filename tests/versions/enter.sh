#!/bin/sh
# enter.sh ROOT SCRATCH SHARED COMMAND…: runs a command in a root file system, in the present folder. SHARED are paths of
# this machine that it needs, one a line. The caller provides new namespaces for mounts, processes and the network, so
# the command reaches only its own loopback, and whatever it writes outside SHARED is gone afterwards.
set -eu
lower=$1 scratch=$2 shared=$3
shift 3

root=$scratch/root
mount -t tmpfs tmpfs "$scratch"
mkdir "$root" "$scratch/upper" "$scratch/work"
mount -t overlay overlay -o "lowerdir=$lower,upperdir=$scratch/upper,workdir=$scratch/work" "$root"
mount -t proc proc "$root/proc"
mount --rbind /sys "$root/sys"
mount --rbind /dev "$root/dev"
printf '%s\n' "$shared" | while read -r path; do
	mkdir -p "$root${path%/*}"
	if [ -d "$path" ]; then mkdir -p "$root$path"; else touch "$root$path"; fi
	mount --bind "$path" "$root$path"
done

# No essential package has these.
for tool in mount umount; do ln -sf /bin/busybox "$root/usr/bin/$tool"; done

ip link set lo up
printf '127.0.0.1 localhost %s\n::1 localhost\n' "$(uname -n)" >"$root/etc/hosts"
echo 'nameserver 127.0.0.1' >"$root/etc/resolv.conf"

# Unlike chroot, this lets the command create namespaces of its own. The shell stays, to reap orphans.
folder=$PWD
cd "$root"
pivot_root . mnt
cd "$folder"
status=0
"$@" || status=$?
exit $status
