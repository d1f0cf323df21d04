#!/bin/sh
# Prints what this machine lacks to make local hosts, which are containers that run systemd. Prints nothing if it can.
if [ "$(uname)" != Linux ]; then
	echo "Linux"
elif [ "$(id -u)" != 0 ]; then
	echo "root"
elif ! command -v apt-get >/dev/null; then
	echo "Debian's apt-get"
elif ! unshare --mount --net true 2>/dev/null; then
	echo "the right to create namespaces, which an ordinary container lacks"
elif ! grep -Eq ' cgroup2? rw' /proc/mounts; then
	echo "writable control groups"
fi
