#!/bin/sh
# Runs before Docker stops. Written by mesosctl; changes made here are put back.
#
# With live-restore, Docker leaves its containers running, and a host that shuts down would kill them. So at shutdown
# the daemon reloads its settings without it, and then stops each container with that one's signal and timeout.
# `docker stop` would not do: a container with `--restart unless-stopped` would stay down after the boot.
config=/etc/docker/daemon.json
docker=docker
copy=/run/mesosctl-daemon.json

# After a boot that has not finished, systemd 239 says "starting" even while it shuts down.
[ "$(systemctl is-system-running)" = stopping ] || systemctl list-jobs | grep -Eq ' shutdown[.]target +start ' || exit 0
[ -n "$MAINPID" ] || exit 0
# Without the record, the setting is the operator's own.
[ -e /var/lib/mesosctl/docker-live-restore ] || exit 0

# The copy is mounted over the file, so that a power cut cannot leave the setting off.
umask 077
sed -Ez 's/("live-restore"[[:space:]]*:[[:space:]]*)true/\1false/' "$config" >"$copy" || exit
nsenter --target "$MAINPID" --mount mount --bind "$copy" "$config" || exit
trap 'nsenter --target "$MAINPID" --mount umount "$config"' EXIT

kill -HUP "$MAINPID"
for _ in 1 2 3 4 5 6 7 8 9 10; do
	if timeout 3 "$docker" info 2>/dev/null | grep -q 'Live Restore Enabled: false'; then exit 0; fi
	sleep 1
done
echo "Docker did not turn off live-restore, and will not stop its containers" >&2
exit 1
