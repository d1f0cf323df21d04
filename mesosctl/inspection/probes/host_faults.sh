# shellcheck shell=sh disable=SC2154
# Functions that find restart loops and lost packet rules; see host_faults.py. Each prints nothing if all is well, or if
# it cannot tell. The head sets state_dir, task_port_unit, and the commands has_task_port_rules and list_unblocked.

# is_in_loop UNIT STATE: whether systemd has restarted a unit five times within ten minutes, and is still at it. The loop
# is over once the unit has run twice as long as between any of those restarts.
is_in_loop() {
	# The id is that of "Scheduled restart job". systemd does not log it for a restart that somebody has asked for.
	_restarts=$(timeout 10 journalctl --boot --quiet --lines 5 --output short-unix \
		MESSAGE_ID=5eb03494b6584870a536b337290809b3 "UNIT=$1" 2>/dev/null)
	if [ -z "$_restarts" ]; then # the host keeps no journal
		[ "$2" = auto-restart ]
		return
	fi
	printf '%s\n' "$_restarts" | awk -v now="$(date +%s)" '
		now - $1 > 600 { next }
		count++ && $1 - last > longest { longest = $1 - last }
		{ last = $1 }
		END { exit !(count == 5 && now - last <= 2 * longest + 2) }'
}

# list_looping_units: the units of mesosctl that are in a loop. That includes those which the controllers write.
list_looping_units() {
	[ -d /run/systemd/system ] || return 0
	_units=$(sed -nE 's#^(created|original) /etc/systemd/system/([^/]+[.]service)$#\2#p' "$state_dir/manifest" 2>/dev/null)
	for _file in /run/systemd/system/mesos-ingress-*.service /run/systemd/system/mesos-names-*.service; do
		[ ! -f "$_file" ] || _units="$_units ${_file##*/}"
	done
	[ -n "$_units" ] || return 0

	# shellcheck disable=SC2086 # one word each
	{ systemctl show -p Id -p NRestarts -p SubState $_units 2>/dev/null; echo; } | while IFS='=' read -r _key _value; do
		case $_key in
		Id) _unit=$_value ;;
		NRestarts) _count=$_value ;;
		SubState) _state=$_value ;;
		"") if [ "${_count:-0}" -ge 5 ] && [ "$_state" != dead ] && is_in_loop "$_unit" "$_state"; then echo "${_unit%.service}"; fi ;;
		esac
	done
}

find_lost_task_port_rules() {
	[ -f "$task_port_unit" ] || return 0
	# After a flush, the service needs a moment to load the rules again.
	eval "$has_task_port_rules" || { sleep 1; eval "$has_task_port_rules"; } || echo lost
}

# docker_has NAME VALUE: whether the daemon has a setting, as a flag or in its file. VALUE is a regular expression.
docker_has() {
	printf '%s\n' "$_flags" | grep -qiE -e " --?$1[= ]($2) " || grep -qszE "\"$1\"[[:space:]]*:[[:space:]]*\"?($2)\b" "$_config"
}

# lacks_rule TABLE CHAIN TARGET: whether it is certain that no variant of iptables has such a rule.
lacks_rule() {
	_is_certain=
	for _program in iptables iptables-nft iptables-legacy; do
		command -v $_program >/dev/null || continue
		# Asking for a legacy table would load its kernel module.
		[ $_program != iptables-legacy ] || grep -qsx "$1" /proc/net/ip_tables_names || continue
		if _rules=$(timeout 10 $_program -w -t "$1" -S "$2" 2>&1); then
			case $_rules in *incompatible*) return 1 ;; esac
			! printf '%s\n' "$_rules" | grep -qE -e "-j ($3)( |\$)" || return 1
			_is_certain=1
		elif [ $_program = iptables ]; then
			return 1
		fi
	done
	[ -n "$_is_certain" ]
}

# list_lost_docker_rules: the chains, or the table, that lack the rules which the running engine's settings imply.
list_lost_docker_rules() {
	_shown=$(systemctl show -p MainPID -p SubState docker.service 2>/dev/null)
	case $_shown in *SubState=running*) ;; *) return 0 ;; esac
	_pid=${_shown#*MainPID=}
	_flags=$(tr '\0' ' ' <"/proc/${_pid%%[!0-9]*}/cmdline") || return 0
	_config=/etc/docker/daemon.json
	case $_flags in *--config-file*) _config=${_flags##*--config-file?} && _config=${_config%% *} ;; esac
	if docker_has iptables 'false|f|0' || docker_has '(b|bridge)' none; then return 0; fi

	# This comes before the test of the setting, because a later Docker may choose nftables by default.
	! nft list table ip docker-bridges >/dev/null 2>&1 || return 0
	if docker_has firewall-backend nftables; then
		! nft list tables >/dev/null 2>&1 || echo docker-bridges
		return 0
	fi

	! lacks_rule nat PREROUTING DOCKER || echo PREROUTING
	! lacks_rule filter FORWARD 'DOCKER|DOCKER-FORWARD' || echo FORWARD
	if lacks_rule nat POSTROUTING 'MASQUERADE|SNAT' && ! docker_has ip-masq 'false|f|0'; then echo POSTROUTING; fi
}

# list_edited_runtimes: the builds in use whose files were changed. An incomplete one is reported from the facts. This
# needs resources/archives.sh, so only `doctor` can call it.
list_edited_runtimes() {
	for _link in /opt/mesos/*; do
		if [ ! -L "$_link" ] || [ ! -f "$_link/.mesosctl-archive" ]; then continue; fi
		if has_edited_files "$_link/" && ! lacks_file "$_link"; then echo "$_link"; fi
	done
}

# list_unblocked_hosts: the lost hosts whose routes are gone.
list_unblocked_hosts() {
	eval "$list_unblocked"
}
