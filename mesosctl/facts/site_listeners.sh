# shellcheck shell=sh disable=SC2154
# What listens at the ports that the agent offers to tasks, apart from tasks; read by site_listeners.py.
# The head sets port_filter (an expression for ss), cgroups_root, and docker_client (empty unless the engine runs).

# Lines `ID NAME PORTS`. Without its userland proxy, Docker may have no socket for a published port.
containers=
[ -z "$docker_client" ] || containers=$(timeout 10 "$docker_client" ps --no-trunc --format '{{.ID}} {{.Names}} {{.Ports}}' 2>/dev/null)
task_containers=
while read -r _id _name _ports; do
	case $_name in
	"") ;;
	mesos-*????????-????-????-????-????????????*)
		task_containers="$task_containers $_id"
		tell task_container "$_name $_ports"
		;;
	*) tell container "$_name $_ports" ;;
	esac
done <<END
$containers
END

# is_of_cluster PID: whether a process belongs to a task or to a service of the cluster, or has exited meanwhile.
is_of_cluster() {
	[ -d "/proc/$1" ] || return 0
	while read -r _group; do
		case $_group in */"$cgroups_root"/* | */mesos.slice/* | */mesos_*.slice* | */mesos-agent.service* | */mesos-slave.service*) return 0 ;; esac
		for _id in $task_containers; do
			case $_group in *"$_id"*) return 0 ;; esac
		done
	done <"/proc/$1/cgroup"

	# Some programs, such as nginx, overwrite their environment. So that of their ancestors counts too.
	_process=$1 _files=
	while [ "$_process" -gt 1 ] && read -r _stat <"/proc/$_process/stat"; do
		_files="$_files /proc/$_process/environ"
		_stat=${_stat##*) ? }
		_process=${_stat%% *}
	done
	# shellcheck disable=SC2086 # one word each
	grep -qsz '^MESOS_SANDBOX=' $_files /dev/null
}

if command -v ss >/dev/null; then
	tell client_ports "$(cat /proc/sys/net/ipv4/ip_local_port_range)"
	ss -Hlntup "$port_filter" | while read -r _protocol _ _ _ _local _ _users; do
		_pid=${_users#*,pid=} _name=${_users#*\"}
		case $_users in *,pid=*) ! is_of_cluster "${_pid%%,*}" 2>/dev/null || continue ;; esac
		tell listener "$_protocol $_local ${_name%%\"*}"
	done
else
	# A minimal system gets ss only later in the run. These are the TCP ports that are bound to all addresses.
	sed -n 's/^ *[0-9]*: 0*:\([0-9A-F]*\) [0:]* 0A .*/\1/p' /proc/net/tcp /proc/net/tcp6 2>/dev/null |
		while read -r _port; do tell listener "tcp *:$((0x$_port)) "; done
fi
