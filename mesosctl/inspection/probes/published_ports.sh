# shellcheck shell=sh disable=SC2016,SC2154
# Lets a test container publish a port; see published_ports.py. It follows tasks/docker/container_probe.sh and
# facts/forward_chains.sh. The head sets listener, the script of the test task. All that these functions start ends by
# itself within two minutes.

connects() { timeout 5 bash -c 'exec 3<>"/dev/tcp/$0/$1"' "$1" "$2" 2>/dev/null; }

# try_port ADDRESS PORT NAME
try_port() { if connects "$1" "$2" || connects "$1" "$2"; then echo "open $3"; else echo "shut $3"; fi; }

# listen ADDRESS PORT [PREFIX…]: starts the test task's listener, sets _listener to its pid, and waits until it listens.
listen() {
	_address=$1 _port=$2 _any=0.0.0.0
	shift 2
	case $_address in *:*) _any=:: ;; esac
	PORT0=$_port ANY=$_any setsid "$@" sh -c "$listener" </dev/null >/dev/null 2>&1 &
	_listener=$!
	for _ in $(seq 50); do
		connects "$_address" "$_port"
		case $? in 0) return 0 ;; 124) break ;; esac
		sleep 0.1
	done
	stop_process "$_listener"
	return 1
}

# stop_process PID: stops a process of this test. Fails if it has exited, or another program now has its pid.
stop_process() { grep -qsaE 'probe: listening|mesosctl-probe' "/proc/$1/cmdline" && kill -TERM "-$1"; }

# publish_port PORT…: prints `published PORT TAG PID` for the first free port, or else the result of probe_container.
publish_port() {
	for _free in "$@" ''; do
		grep -qs "^ *[0-9]*: [0-9A-F]*:$(printf %04X "${_free:-0}") " /proc/net/tcp /proc/net/tcp6 || break
	done
	setsid sh -c 'sleep 110; "$0" rm --force "mesosctl-probe-$$"; "$0" rmi "mesosctl-probe:$$"' "$docker" </dev/null >/dev/null 2>&1 &
	_owner=$!

	# The image has only a shell, so a program of the host listens in the container's network.
	if [ -n "$_free" ] && run_probe "$_owner" 'read -r _' --detach --interactive --publish "$_free:$_free" >/dev/null &&
		_shown=$(call_docker inspect --format '{{.State.Pid}} {{range .NetworkSettings.Networks}}{{.IPAddress}}{{end}}' "mesosctl-probe-$_owner") &&
		case $_shown in [1-9]*" "[1-9]*) ;; *) false ;; esac &&
		listen "${_shown#* }" "$_free" nsenter --net --target "${_shown% *}"; then
		echo "published $_free $_owner $_listener"
	else
		remove_probes "$_owner"
		stop_process "$_owner"
		probe_container
	fi
} 2>/dev/null </dev/null

# unpublish_port TAG PID: removes the container, and fails if it has not lasted until now.
unpublish_port() {
	remove_probes "$1"
	stop_process "$2"
	_stopped=$?
	stop_process "$1" && [ $_stopped = 0 ]
}

# name_obstacle: prints what may keep this host from forwarding packets to containers.
name_obstacle() {
	if grep -qsx 0 /proc/sys/net/ipv4/ip_forward; then
		echo "forwarding is switched off (net.ipv4.ip_forward is 0)"
		return
	fi
	list_forward_chains | awk '{
		place = $2 == "iptables" ? $3 " of iptables" : $4 " of the nftables table " $2 " " $3
		printf "%sthe forward chain %s drops packets", (NR > 1 ? ", and " : ""), place
	} END { print "" }'
}
