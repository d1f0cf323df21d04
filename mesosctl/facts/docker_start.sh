# What a start of Docker could do to the host's other work; read by docker_start.py. It follows firewall.sh, docker.sh, and
# network.sh, which sets new_bridge.

# note_forwarding: how the host forwards packets today.
note_forwarding() {
	_matters=$docker_declared
	for _file in /sys/class/net/*/brif; do
		[ -d "$_file" ] || continue
		_name=${_file%/brif} _matters=1
		set -- "$_file"/*
		note bridge "${_name##*/} $#"
	done
	if grep -qsx 1 /proc/sys/net/bridge/bridge-nf-call-iptables; then note filters_bridges 1; fi

	# The second line has the counters of IPv4. Its first says whether forwarding is on (1), its sixth counts those packets.
	{ read -r _ && read -r _ _forwarding _ _ _ _ _count _; } </proc/net/snmp
	if [ "${_count:-0}" != 0 ] && grep -qsx 1 /proc/sys/net/ipv4/conf/*/forwarding; then note routes 1 && _matters=1; fi
	[ -n "$_matters" ] || [ -f /etc/docker/daemon.json ] || return 0

	[ "$_forwarding" != 1 ] || { /lib/systemd/systemd-sysctl --cat-config || cat /etc/sysctl.d/*.conf /etc/sysctl.conf; } 2>/dev/null |
		sed -nE "s,^[ 	-]*net.ipv4.(ip_forward|conf.all.forwarding)[ 	]*=[ 	]*([0-9]).*,$n forwarding_at_boot \2,p"
	# The legacy iptables has no rules until its table is loaded. Asking it earlier would load kernel modules and create
	# its lock file, after which SELinux may deny Docker the use of iptables.
	grep -qsx filter /proc/net/ip_tables_names || ! iptables -V 2>/dev/null | grep -q legacy || return 0
	! locate iptables || { timeout 20 iptables -w -S FORWARD 2>/dev/null || echo unreadable; } | sed "s/^/$n forward_rule /"
}

# note_stored_containers: the fields that decide whether a container starts with the engine. The rest may be secret.
note_stored_containers() {
	_value=$docker_root
	[ -n "$_value" ] || [ ! -f /etc/docker/daemon.json ] ||
		_value=$(sed -nE 's/.*"(data-root|graph)" *: *"([^"]*)".*/\2/p' /etc/docker/daemon.json)
	case $_value:$docker_flags in :*--data-root[=\ ]*) _value=${docker_flags##*--data-root?} _value=${_value%%[\ \"\'"$nl"]*} ;; esac

	# With userns-remap, the engine keeps everything in a folder named UID.GID.
	_value=${_value:-/var/lib/docker}
	for _file in "$_value"/containers/*/hostconfig.json "$_value"/[0-9]*.[0-9]*/containers/*/hostconfig.json; do
		[ -f "$_file" ] || continue
		grep -qE '"RestartPolicy":\{"Name":"(always|unless-stopped|on-failure)"' "$_file" || continue
		note stored_container "$({
			grep -oE '"(Running|ExitCode|RestartCount|HasBeenStartedBefore|HasBeenManuallyStopped)":[a-z0-9-]+|"Name":"/[^"]*"' \
				"${_file%/*}/config.v2.json"
			grep -oE '"RestartPolicy":\{"Name":"[a-z-]*"|"(MaximumRetryCount|HostPort|NetworkMode)":[^,}]*' "$_file"
		} | sed 's/{"Name"://; s/"//g' | tr '\n' ' ')File:$_file"
	done
}

# is_firewalld_prepared: whether Docker will find all that it would create, and so causes no reload. From release 27 on,
# that includes a policy.
is_firewalld_prepared() {
	[ -f /etc/firewalld/zones/docker.xml ] || return 1
	[ -f /etc/firewalld/policies/docker-forwarding.xml ] || dockerd --version 2>/dev/null | grep -qE 'version (1[0-9]|2[0-6])[.]'
}

# list_firewalld_rest [--permanent]: prints all that is not a zone, in the layout of a zone. Releases before 0.9 have no
# policies, and exit with 2.
list_firewalld_rest() {
	_out=$(timeout 120 firewall-cmd "$@" --list-all-policies) || [ $? = 2 ] || return
	printf '%s\n' "$_out" | sed 's/^[^ 	]/--policy=&/'
	_names=$(timeout 120 firewall-cmd "$@" --get-ipsets) || return
	for _name in $_names; do
		_out=$(timeout 120 firewall-cmd "$@" --info-ipset="$_name") || return
		printf -- '--ipset=%s\n' "$_out"
	done
	for _name in chains rules passthroughs; do
		_out=$(timeout 120 firewall-cmd "$@" --direct --get-all-$_name) || return
		printf '%s\n' --direct "  $_name:"
		printf '%s\n' "$_out" | sed 's/^/	/'
	done
} 2>/dev/null

# reload_empties_iptables: a firewalld with this function spares iptables, unless it has a direct rule. Its version does
# not tell, because RHEL 9 has the function as a patch.
reload_empties_iptables() {
	! grep -qs may_skip_flush_direct_backends /usr/lib/python3*/*-packages/firewall/core/fw.py ||
		printf '%s\n' "$_running" | sed -n '/^--direct/,$p' | grep -q '^	.'
}

# note_firewalld_state: firewalld's running and saved state, and what else its reload takes or brings back.
note_firewalld_state() {
	[ -n "${firewalld_status-}" ] || list_firewalld_zones
	case $firewalld_status in 127 | 252) return ;; esac # not installed, not running
	if [ "$firewalld_status" != 0 ] || ! _running=$(list_firewalld_rest) || ! _saved=$(list_firewalld_rest --permanent); then
		note firewalld_unreadable 1
		return
	fi
	printf '%s\n' "$_running" "$firewalld_zones" "$_saved" | sed "s/^/$n firewalld_state /"
	sed -nE "s/^(DefaultZone|FlushAllOnReload)=/$n firewalld_\1 /p" /etc/firewalld/firewalld.conf

	! locate nmcli || timeout 20 nmcli -g UUID,DEVICE connection show --active 2>/dev/null | while IFS=: read -r _id _name; do
		tell profile_zone "$_name $(timeout 20 nmcli -g connection.zone connection show "$_id")"
	done
	# With the backend nftables, firewalld has only its direct rules in iptables.
	if locate iptables-save && grep -qsx FirewallBackend=nftables /etc/firewalld/firewalld.conf && reload_empties_iptables; then
		{ timeout 20 iptables-save; timeout 20 ip6tables-save; } 2>/dev/null | sed -n "s/^-A /$n flushed_rule &/p"
	fi
}

for _file in /etc/systemd/system/*docker*.service.d/mesosctl-bridges.conf; do
	[ ! -f "$_file" ] || note bridges_drop_in "$(base64 -w 0 <"$_file")"
done
if [ -n "$new_bridge" ] && ! recorded "enabled mesos-agent"; then
	note docker_first_start 1
	note_forwarding
	recorded "started docker" || note_stored_containers
	if firewalld_runs && note firewalld_runs 1 && ! is_firewalld_prepared; then note_firewalld_state; fi
elif [ -n "$docker_declared" ]; then
	note_forwarding
fi
