# What mesosctl has on record, and which ports are in use; read by ownership.py. See host.sh for note. The head sets ports:
# words `PORT:SERVICE`. claim_conflicts.sh looks at whatever this cannot prove to be ours.

# has_unit SERVICE: whether mesosctl has written its unit or init script.
has_unit() {
	for _file in "/etc/systemd/system/$1.service" "/etc/init.d/$1"; do
		if recorded "created $_file" || recorded "original $_file"; then return 0; fi
	done
	return 1
}

# has_socket PID PORT: whether the process listens there. Linux tells a socket's inode from 5.14 on.
has_socket() {
	for _fd in /proc/"$1"/fd/? /proc/"$1"/fd/?? /proc/"$1"/fd/1??; do
		[ ! -S "$_fd" ] || while read -r _key _value; do
			case $_key$sockets in ino:*" $2:$_value "*) return 0 ;; esac
		done <"/proc/$1/fdinfo/${_fd##*/}"
	done 2>/dev/null
	return 1
}

# holds_port SERVICE PORT: whether a process of the unit, or of its HAProxy's unit, listens there.
holds_port() {
	for _group in /sys/fs/cgroup/system.slice/"$1".service /sys/fs/cgroup/systemd/system.slice/"$1".service \
		/sys/fs/cgroup/*.slice/"$1"-haproxy.service /sys/fs/cgroup/systemd/*.slice/"$1"-haproxy.service; do
		[ -d "$_group" ] || continue
		for _file in "$_group"/cgroup.procs "$_group"/*/cgroup.procs; do
			while read -r _pid; do ! has_socket "$_pid" "$2" || return 0; done <"$_file"
		done
	done 2>/dev/null

	# An agent of Apache Mesos can be outside its unit's cgroup, but it remains the unit's main process.
	_pid=$(systemctl show -p MainPID "$1.service" 2>/dev/null) || return 1
	has_socket "${_pid#MainPID=}" "$2"
}

# Words `PORT:INODE`. Only a host with units of ours needs the inodes; `ss` costs half as much as the kernel's tables.
sockets=' ' _found=
for _port in $ports; do ! has_unit "${_port#*:}" || _found=1; done
if [ -z "$_found" ] && _found=$(ss -Hltn 2>/dev/null); then
	set -f
	for _local in $_found; do
		case $_local in *:[0-9]*[0-9] | *:[0-9]) sockets="$sockets${_local##*:}: " ;; esac
	done
	set +f
else
	# listening sockets come before all connections
	for _file in /proc/net/tcp /proc/net/tcp6; do
		[ ! -r $_file ] || while read -r _ _local _ _state _ _ _ _ _ _inode _; do
			case $_state in st) ;; 0A) sockets="$sockets$((0x${_local#*:})):$_inode " ;; *) break ;; esac
		done <$_file
	done
fi
busy_ports=' '
for _port in $ports; do
	_service=${_port#*:} _port=${_port%:*}
	case $sockets in *" $_port:"*) ;; *) continue ;; esac
	if has_unit "$_service" && holds_port "$_service" "$_port"; then
		note own_port "$_port"
	else
		note busy_port "$_port"
		busy_ports="$busy_ports$_service "
	fi
done
