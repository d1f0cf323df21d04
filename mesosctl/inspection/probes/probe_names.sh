# Looks up a name and connects to a VIP, as a command task and as a container would; read by probe_clients.py.
# Prints `command RESULT` and `container RESULT`. The VIP is one that HAProxy answers itself, so no app is contacted.
# The head sets link, resolver, files (the folder with the resolv.conf of tasks), vip_name, app_domain and vip_domain.
# It follows tasks/proxy/agent.sh.
# shellcheck shell=sh disable=SC2016,SC2154

# with_file FILE COMMAND…: in a mount namespace that has this resolv.conf.
with_file='mount --bind "$0" /etc/resolv.conf && RES_OPTIONS="timeout:2 attempts:2" exec "$@"'
request='exec 3<>"/dev/tcp/$0/53" && printf "GET / HTTP/1.0\r\n\r\n" >&3 && read -r version _ <&3 && [ "${version%/*}" = HTTP ]'

# address_of NAME FILE NETWORK: of either family, because the masters may have IPv6 addresses alone.
address_of() {
	# A command task follows the host's nsswitch.conf, which may ask systemd-resolved first. A container does not.
	_only_dns=
	[ "$2" = host.conf ] || _only_dns=--service=dns

	nsenter --net="$3" unshare --mount sh -c "$with_file" "$files/$2" \
		timeout 6 getent ${_only_dns:+"$_only_dns"} hosts "$1." 2>/dev/null | sed -n '1s/ .*//p'
}

# try FILE NETWORK
try() {
	[ -n "$(address_of master.mesos "$1" "$2")" ] || { echo no-name; return; }
	_vip=$(address_of "$vip_name" "$1" "$2")
	[ -n "$_vip" ] || { echo passed-without-vip; return; }
	# Without its route, the connection could leave the host.
	ip route get "$_vip" 2>/dev/null | grep -qF " dev $link " || { echo no-route; return; }
	if nsenter --net="$2" timeout 4 bash -c "$request" "$_vip" 2>/dev/null; then echo passed; else echo no-vip; fi
}

# is_bridged NETWORK: whether it is on one of Docker's bridges, as opposed to none or the host's own link.
is_bridged() {
	_source=$(nsenter --net="$1" ip route get "$resolver" 2>/dev/null | sed -n 's/.* src \([^ ]*\).*/\1/p')
	[ -n "$_source" ] && ip route get "$_source" 2>/dev/null | grep -qE ' dev (docker0|br-[0-9a-f]{12}) '
}

# The better of two, because one may be in a network that is closed on purpose.
try_containers() {
	_result=no-container _tried=0
	for _network in /run/docker/netns/????????????; do
		is_bridged "$_network" || continue
		_attempt=$(try bridge.conf "$_network")
		# A container that is just starting or exiting, such as mesosctl's own test container, proves nothing.
		case $_attempt in passed*) ;; *) sleep 3; is_bridged "$_network" || continue ;; esac
		_result=$_attempt
		case $_result in passed*) break ;; esac
		[ $((_tried += 1)) -lt 2 ] || break
	done
	echo "$_result"
}

# of_tasks VARIABLE: its value in a new command task. The agent's flag overrides the agent's own environment.
of_tasks() {
	{
		agent_proxy | sed -n "s/^$1=//p"
		grep -zi '^MESOS_executor_environment_variables=' "/proc/$agent/environ" | tr '\0' '\n' |
			sed -n "s/.*\"$1\" *: *\"\([^\"]*\)\".*/\1/p"
	} | tail -n 1 | tr -d ' '
}

# have_tasks_proxy: whether a new command task gets a proxy. The `grep` spares most hosts the many processes of `of_tasks`.
have_tasks_proxy() {
	find_agent && grep -qE 'https?_proxy' "/proc/$agent/environ" && [ -n "$(of_tasks http_proxy)$(of_tasks https_proxy)" ]
}

# is_proxied NAME: whether an HTTP client in such a task would send the name to the proxy instead of looking it up.
is_proxied() {
	_exceptions=,$(of_tasks no_proxy), _domain=.$1
	while [ "$_domain" != "${_domain#*.}" ]; do
		_domain=${_domain#*.}
		case $_exceptions in ",*," | *",$_domain,"* | *",.$_domain,"*) return 1 ;; esac
	done
}

if ip route get "$resolver" 2>/dev/null | grep -q '^local '; then
	if have_tasks_proxy && { is_proxied "app.$app_domain" || is_proxied "app.$vip_domain"; }; then
		echo "command proxied"
	else
		echo "command $(try host.conf /proc/self/ns/net)"
	fi
	echo "container $(try_containers)"
else
	echo "command no-route"
fi
