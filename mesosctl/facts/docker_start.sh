# What Docker's first start could take from the host's other work; read by docker_start.py. It follows firewall.sh, and
# network.sh, which sets new_bridge.
for _file in /etc/systemd/system/*docker*.service.d/mesosctl-bridges.conf; do
	[ ! -f "$_file" ] || note bridges_drop_in "$(base64 -w 0 <"$_file")"
done
if [ -n "$new_bridge" ] && ! recorded "enabled mesos-agent"; then
	_has_traffic=
	for _file in /sys/class/net/*/brif; do
		[ -d "$_file" ] || continue
		_name=${_file%/brif} _has_traffic=1
		set -- "$_file"/*
		note bridge "${_name##*/} $#"
	done
	if grep -qsx 1 /proc/sys/net/bridge/bridge-nf-call-iptables; then note filters_bridges 1; fi

	# The second line has the counters of IPv4. Its first says whether forwarding is on (1), its sixth counts those packets.
	{ read -r _ && read -r _ _forwarding _ _ _ _ _count _; } </proc/net/snmp
	if [ "${_count:-0}" != 0 ] && grep -qsx 1 /proc/sys/net/ipv4/conf/*/forwarding; then note routes 1 && _has_traffic=1; fi
	if [ -n "$_has_traffic" ]; then
		[ "$_forwarding" != 1 ] || { /lib/systemd/systemd-sysctl --cat-config || cat /etc/sysctl.d/*.conf /etc/sysctl.conf; } 2>/dev/null |
			sed -nE "s,^[ 	-]*net.ipv4.(ip_forward|conf.all.forwarding)[ 	]*=[ 	]*([0-9]).*,$n forwarding_at_boot \2,p"
		! locate iptables || { timeout 20 iptables -w -S FORWARD 2>/dev/null || echo unreadable; } | sed "s/^/$n forward_rule /"
	fi

	# Docker reloads firewalld after it has created its zone.
	if firewalld_runs && note firewalld_runs 1 && [ ! -f /etc/firewalld/zones/docker.xml ]; then
		[ -n "${firewalld_status-}" ] || list_firewalld_zones
		case $firewalld_status in
		0)
			printf '%s\n' "$firewalld_zones" | sed "s/^/$n reloaded_zone /"
			_out=$(timeout 120 firewall-cmd --direct --get-all-rules 2>/dev/null)
			[ -z "$_out" ] || printf '%s\n' "$_out" | grep -vxF -e "$(timeout 120 firewall-cmd --permanent --direct --get-all-rules)" |
				sed "s/^/$n unsaved_direct_rule /"
			;;
		127 | 252) ;; # not installed, not running
		*) note firewalld_unreadable 1 ;;
		esac
	fi
fi
