# What mesosctl has on record, and which ports are in use; read by ownership.py. See host.sh for note. The head sets ports:
# words `PORT:SERVICE`. No process is started. occupants.sh looks at whatever this cannot prove to be ours.

# has_unit SERVICE: whether mesosctl has written its unit or init script.
has_unit() {
	for _file in "/etc/systemd/system/$1.service" "/etc/init.d/$1"; do
		if recorded "created $_file" || recorded "original $_file"; then return 0; fi
	done
	return 1
}

# holds_port SERVICE PORT: whether a process of the unit listens there. Linux tells a socket's inode from 5.14 on.
holds_port() {
	for _file in /sys/fs/cgroup/system.slice/"$1".service /sys/fs/cgroup/systemd/system.slice/"$1".service; do
		[ -d "$_file" ] || continue
		for _file in "$_file"/cgroup.procs "$_file"/*/cgroup.procs; do
			while read -r _pid; do
				for _fd in /proc/"$_pid"/fd/? /proc/"$_pid"/fd/?? /proc/"$_pid"/fd/1??; do
					[ ! -S "$_fd" ] || while read -r _key _value; do
						case $_key$sockets in ino:*" $2:$_value "*) return 0 ;; esac
					done <"/proc/$_pid/fdinfo/${_fd##*/}"
				done
			done <"$_file"
		done
	done 2>/dev/null
	return 1
}

# Words `PORT:INODE`. The kernel lists listening sockets before all connections.
sockets=' '
for _file in /proc/net/tcp /proc/net/tcp6; do
	[ ! -r $_file ] || while read -r _ _local _ _state _ _ _ _ _ _inode _; do
		case $_state in st) ;; 0A) sockets="$sockets$((0x${_local#*:})):$_inode " ;; *) break ;; esac
	done <$_file
done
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
