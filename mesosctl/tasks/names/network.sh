# The network of mesos-names: `up` creates it, `repair` puts back what others have removed, and `down` removes it and all
# that is left of the service.
# The resolver is at the host's end of a link, and the VIPs are in a namespace at the other end. Without a default route
# there, only this host and the containers behind its NAT get answers. The network outlasts the service, so that open
# connections survive a restart, and queries are refused at once instead of timing out.
# The head sets name, network, resolver, link, gateway, vips, and ufw (1 if ufw must admit containers to the resolver).
# It also defines delete_tree.
# shellcheck shell=sh disable=SC2013,SC2154,SC3013
set -eu
run=/run/$name

# The kernel drops the routes of a link that goes down. This one needs no link, and then keeps the packets from the
# default route. systemd-networkd removes foreign routes, except those of the protocol `kernel`.
guard() {
	[ "$(cat "$run/guard" 2>/dev/null)" = "$network" ] || remove_guard
	echo "$network" >"$run/guard"
	ip route replace unreachable "$network" proto kernel
}

remove_guard() {
	[ ! -f "$run/guard" ] || ip route delete unreachable "$(cat "$run/guard")" 2>/dev/null || :
	rm -f "$run/guard"
}

# each_rule FUNCTION ADDRESS: ignores failures, which the service reports. ufw leaves the chain INPUT alone when it
# reloads. firewalld needs no rules: Docker puts its bridges into a zone that accepts everything.
each_rule() {
	for bridge in docker0 br-+; do
		for protocol in udp tcp; do
			"$1" INPUT -i $bridge -d "$2" -p $protocol --dport 53 -m comment --comment "$name" -j ACCEPT || :
		done
	done
}
insert_rule() { iptables -w -C "$@" 2>/dev/null || iptables -w -I "$@"; }
delete_rule() { iptables -w -D "$@" 2>/dev/null; }

open_firewall() {
	[ -n "$ufw" ] || return 0
	echo "$resolver" >"$run/firewall"
	each_rule insert_rule "$resolver"
}

close_firewall() {
	[ ! -f "$run/firewall" ] || each_rule delete_rule "$(cat "$run/firewall")"
	rm -f "$run/firewall"
}

has_link() { ip link show dev "$name" >/dev/null 2>&1; }

# Ends the programs that are bound to the network. That must happen while the link exists, or the clients of VIPs would
# never learn that their connections are gone.
disconnect_clients() {
	[ -f "$run/network" ] || return 0
	systemctl stop "$name-resolver.socket" "$name-resolver.service" "$name-haproxy.service" 2>/dev/null || :
	# A stopped HAProxy lives on until its last connection ends.
	for process in $(grep -lsxzF "$run/master.sock,mode,600" /proc/[0-9]*/cmdline); do
		process=${process%/cmdline}
		[ ! "$process/root$run" -ef "$run" ] || kill -KILL "${process#/proc/}" 2>/dev/null || :
	done
	for _ in 1 2 3 4 5 6 7 8 9 10; do
		[ -n "$(ss -N "$name" -Htn state established state fin-wait-1 2>/dev/null)" ] || break
		sleep 0.2
	done
}

remove_namespace() {
	disconnect_clients
	! has_link || ip link delete "$name"
	[ ! -e "/run/netns/$name" ] || ip netns delete "$name"
	rm -f "$run/network"
}

create_namespace() {
	ip netns add "$name"
	echo "$resolver $vips" >"$run/network"
}

# Keeps the namespace, in which HAProxy listens. The resolver's address is a local route, and no address of the link,
# because DNS servers such as BIND take port 53 on every address that an interface has. The link needs another one for
# Docker's NAT. The namespace reaches the resolver through that one, because a host with arp_ignore answers for no other.
connect() {
	has_link || ip link add "$name" type veth peer name host netns "$name"
	ip -n "$name" -batch - <<-END
		link set lo up
		address replace $gateway/29 dev host
		link set host up
		route replace $resolver via $link dev host
		route replace local $vips dev lo
	END
	ip -batch - <<-END
		address replace $link/29 dev $name
		link set $name up
		route replace local $resolver dev $name proto kernel src $resolver
		route replace $vips via $gateway dev $name src $resolver
	END
}

case $1 in
up)
	mkdir -p "$run"
	guard
	if [ "$(cat "$run/network" 2>/dev/null)" != "$resolver $vips" ] || [ ! -e "/run/netns/$name" ]; then
		remove_namespace
		create_namespace
	fi
	connect
	close_firewall
	open_firewall
	# AppArmor's profile for unbound needs our lines. If the site has not loaded it, that would confine the site's unbound.
	if grep -qsE '^(/usr/sbin/)?unbound ' /sys/kernel/security/apparmor/profiles && [ -f /etc/apparmor.d/usr.sbin.unbound ]; then
		apparmor_parser -r /etc/apparmor.d/usr.sbin.unbound || :
	fi
	;;
repair)
	# A script for another network waits for the restart that follows its installation.
	[ "$(cat "$run/network")" = "$resolver $vips" ] || exit 0
	guard
	connect
	open_firewall
	;;
down)
	close_firewall
	remove_namespace
	remove_guard
	delete_tree "$run"
	;;
esac
