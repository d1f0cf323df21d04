#!/bin/sh
# Runs inside a user's image, in the folder of the build's files. Installs what a minimal server of its system has, and
# undoes what the system's container images do differently.
set -eu

# A program, and its package in the RHEL family. Only missing ones are installed, because images have variants such as
# curl-minimal, which conflict with the full package.
RHEL_PROGRAMS='
systemctl systemd
sshd openssh-server
ssh openssh-clients
sudo sudo
useradd shadow-utils
mount util-linux
runuser util-linux
ip iproute
iptables iptables
ps procps-ng
ping iputils
hostname hostname
modprobe kmod
crontab cronie
curl curl
less less
logrotate logrotate
find findutils
diff diffutils
gzip gzip
'

# trust FOLDER: copy this machine's own authorities there. A proxy may intercept the downloads.
trust() {
    [ -d certificates ] || return 0
    mkdir -p "$1"
    cp certificates/* "$1"
}

with_apt() {
    cp apt.conf /etc/apt/apt.conf.d/90lab
    trust /usr/local/share/ca-certificates
    apt-get update --error-on=any
    DEBIAN_FRONTEND=noninteractive xargs apt-get install --yes --no-install-recommends <apt-packages

    # On a server, a package starts its service, and apt keeps what it has downloaded.
    rm -f /usr/sbin/policy-rc.d /etc/apt/apt.conf.d/docker-*
}

with_dnf() {
    if command -v update-ca-trust >/dev/null; then
        trust /etc/pki/ca-trust/source/anchors
        update-ca-trust
    fi

    missing=$(echo "$RHEL_PROGRAMS" | while read -r program package; do
        [ -z "$program" ] || command -v "$program" >/dev/null || echo "$package"
    done)
    # shellcheck disable=SC2086 # a list of names
    [ -z "$missing" ] || dnf install --assumeyes $missing
    dnf clean all

    systemctl unmask systemd-logind.service
    [ ! -e /usr/lib/systemd/system/sshd.service ] || systemctl enable sshd.service

    # Its mode is 0000. Ubuntu's AppArmor profile of unix_chkpwd also applies in containers, and denies the capability
    # to read it anyway, so that no login would work on such a machine.
    chmod 0400 /etc/shadow
}

if command -v apt-get >/dev/null; then
    with_apt
else
    with_dnf
fi

# The lab's inventory logs in as root, which hardened images forbid. sshd takes the first value that it reads.
sed -i '1i PermitRootLogin prohibit-password' /etc/ssh/sshd_config

# Some images start no units. Without this one, only root could ever log in.
mkdir -p /etc/systemd/system/multi-user.target.wants
ln -sf /lib/systemd/system/systemd-user-sessions.service /etc/systemd/system/multi-user.target.wants/
