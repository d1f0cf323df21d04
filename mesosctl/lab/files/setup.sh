#!/bin/sh
# Runs inside a new image that has the packages of a minimal server, and makes it a lab host.
set -eu

# Hardware and consoles that a lab host does not have.
for unit in systemd-udevd.service systemd-udevd-kernel.socket systemd-udevd-control.socket getty.target \
    console-getty.service dev-hugepages.mount sys-kernel-debug.mount systemd-journald-audit.socket; do
    ln -sf /dev/null "/etc/systemd/system/$unit"
done

# The kernel is this machine's. Only the network's settings belong to the host.
ln -sf /dev/null /etc/systemd/system/systemd-binfmt.service
mkdir -p /etc/systemd/system/systemd-sysctl.service.d
printf '%s\n' '[Service]' 'ExecStart=' 'ExecStart=/lib/systemd/systemd-sysctl --prefix=/net' \
    >/etc/systemd/system/systemd-sysctl.service.d/lab.conf

systemctl set-default multi-user.target >/dev/null 2>&1
echo 'LANG=C.UTF-8' >/etc/default/locale
echo '# A lab host mounts nothing of its own.' >/etc/fstab

# ops becomes root without a password, opw with one. Both get their password when a lab is created.
for user in ops opw; do
    id "$user" >/dev/null 2>&1 || useradd --create-home --shell /bin/bash "$user"
done
echo 'ops ALL=(ALL:ALL) NOPASSWD: ALL' >/etc/sudoers.d/ops
echo 'opw ALL=(ALL:ALL) ALL' >/etc/sudoers.d/opw
chmod 0440 /etc/sudoers.d/ops /etc/sudoers.d/opw
mkdir -p /etc/ssh/sshd_config.d
echo 'PasswordAuthentication yes' >/etc/ssh/sshd_config.d/lab.conf

# What every host must have of its own.
rm -f /etc/ssh/ssh_host_*
: >/etc/machine-id
rm -f /var/lib/dbus/machine-id

mkdir -p /etc/mesosctl-lab
: >/etc/mesosctl-lab/cuts
chmod 0755 /usr/local/sbin/lab-init /usr/local/sbin/lab-cuts

if command -v apt-get >/dev/null; then
    update-ca-certificates >/dev/null 2>&1
    apt-get clean
    rm -rf /var/lib/apt/lists/*
fi
