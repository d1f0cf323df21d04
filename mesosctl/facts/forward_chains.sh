# shellcheck shell=sh disable=SC2016
# Finds the site's firewall chains that stand between the network and Docker's containers, for `check` and `doctor`.

# list_forward_chains: prints `all|some TABLE CHAIN` for each forward chain that drops all or some of the containers'
# packets. TABLE is `iptables`, or a family and a table of nftables.
list_forward_chains() {
	# A chain FORWARD in a table `ip filter` is that of iptables, in which Docker itself sets the policy. Docker also makes
	# firewalld accept its packets, but the site may have added rules there.
	timeout 10 nft list ruleset | awk '
		$1 == "table" { table = $2 " " $3 }
		$1 == "chain" { chain = $2; forwards = drops = ""; admits = table ~ / firewalld$/ }
		/hook forward/ { forwards = table !~ /^(ip6|bridge) |docker-bridges/ && table " " chain != "ip filter FORWARD" }
		/docker|br-|dnat|172[.]1[67][.]|jump|goto|^[ \t]*(counter packets [0-9]+ bytes [0-9]+ )?accept/ { admits = 1 }
		/drop|reject/ && !drops { drops = "some" }
		/policy drop|^[ \t]*(counter packets [0-9]+ bytes [0-9]+ )?(drop|reject)/ { drops = "all" }
		/^\t}/ && forwards && drops { print admits ? "some" : drops, table, chain; forwards = "" }'
	# Skip the legacy iptables until its table is loaded. It has no rules yet, and under SELinux a query could keep
	# Docker from starting (see docker_start.sh).
	grep -qsx filter /proc/net/ip_tables_names || ! iptables -V | grep -q legacy || return 0
	timeout 10 iptables -w -S DOCKER-USER | awk '
		/-j (DROP|REJECT)/ { print $3 == "-j" && NR == 2 ? "all" : "some", "iptables", $2; exit }'
	timeout 10 iptables -w -S FORWARD | awk '
		/-j DOCKER(-FORWARD)?$/ { exit }
		/-j (DROP|REJECT)/ { print "some iptables", $2; exit }'
} 2>/dev/null
