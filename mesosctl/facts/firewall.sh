# Facts about firewalld, ufw and plain rules; read by firewall.py. See host.sh for tell and note.
# The head of the program sets firewall (1: mesosctl manages it) and may_filter (1: the task ports may be private).
report_devices() { ip -o address show 2>/dev/null | sed "s/^[0-9]*: \([^ ]*\) *[^ ]* \([^ \/]*\).*/$n device \2 \1/"; }

firewalld_runs() {
	# systemd has these only while the unit runs
	[ -L /run/systemd/units/invocation:firewalld.service ] || [ -d /sys/fs/cgroup/systemd/system.slice/firewalld.service ] ||
		[ -d /sys/fs/cgroup/system.slice/firewalld.service ] || [ -f /run/firewalld.pid ]
}

# list_firewalld_zones: sets firewalld_zones to the running and the saved configuration, and firewalld_status.
list_firewalld_zones() {
	firewalld_zones=$(timeout 120 firewall-cmd --list-all-zones 2>&1 && echo %permanent && timeout 120 firewall-cmd --permanent --list-all-zones 2>&1)
	firewalld_status=$?
}

if [ -f "$S/firewall" ]; then
	while read -r _line; do note firewall_added "$_line"; done <"$S/firewall"
fi
[ ! -f /etc/mesos-task-ports.nft ] || note task_port_rules "$(base64 -w 0 </etc/mesos-task-ports.nft)"
if [ "$may_filter" = 1 ] || [ "$deep" = 1 ]; then
	if locate ip; then
		note_addresses interface
	else
		# A minimal system gets `ip` only later in the run.
		for _address in $(hostname -I 2>/dev/null); do note interface "$_address"; done
	fi
fi
if [ "$firewall" = 1 ] || [ "$deep" = 1 ]; then
	if firewalld_runs; then
		list_firewalld_zones
		_out=$firewalld_zones
		case $firewalld_status in
		0)
			printf '%s\n' "$_out" | sed -n "/^[^ 	]/s/^/$n firewalld /p; /^ *\(target\|interfaces\|sources\|services\|ports\):\|^	rule /s/^/$n firewalld /p"
			for _service in $(printf '%s\n' "$_out" | sed -n 's/^ *services://p' | tr ' ' '\n' | sort -u); do
				_file=/etc/firewalld/services/$_service.xml
				[ -f "$_file" ] || _file=/usr/lib/firewalld/services/$_service.xml
				sed -n "/<port .*protocol=\"tcp\"/s/.* port=\"\([0-9][0-9-]*\)\".*/$n firewalld_service $_service \1/p" "$_file" 2>/dev/null
			done
			[ ! -f /etc/firewalld/firewalld.conf ] || while IFS='= ' read -r _key _value; do
				[ "$_key" != DefaultZone ] || note firewalld_default "$_value"
			done </etc/firewalld/firewalld.conf
			[ "$deep" = 1 ] || report_devices
			;;
		127 | 252) ;; # not installed, not running
		*) note firewalld_error "status $firewalld_status: ${_out##*"$nl"}" ;;
		esac
	fi
	_enabled=
	[ ! -f /etc/ufw/ufw.conf ] || while read -r _line; do
		case $_line in ENABLED=*[Yy][Ee][Ss]*) _enabled=1 ;; esac
	done </etc/ufw/ufw.conf
	if [ -n "$_enabled" ] && locate ufw && iptables -w -S ufw-user-input >/dev/null 2>&1; then
		note ufw 1
		sed -n "s/^### tuple ### /$n ufw_rule /p; s/^IPV6=[\"']*[Yy][Ee][Ss].*/$n ufw_ipv6 1/p; s/^DEFAULT_INPUT_POLICY=[\"']*ACCEPT.*/$n ufw_accepts_all 1/p" \
			/etc/default/ufw /etc/ufw/user.rules /etc/ufw/user6.rules 2>/dev/null
	fi
fi
if [ "$deep" = 1 ]; then
	report_devices
	for _name in ip ip6; do
		_programs=${_name}tables
		# The kernel also applies legacy rules, which the nftables variant of iptables does not list.
		if grep -qsx filter "/proc/net/${_name}_tables_names" && "${_name}tables" -V 2>/dev/null | grep -q nf_tables; then
			_programs="$_programs ${_name}tables-legacy"
		fi
		for _program in $_programs; do
			# Asking for one table would load its kernel module.
			timeout 10 "$_program-save" 2>/dev/null | sed -n "/^\*filter/,/^COMMIT/s/^/$n iptables $_program /p"
		done
	done
	# Block lists can be huge. A listing that is cut off counts as unknown.
	! locate nft || tell nftables "$(timeout 10 nft --json list ruleset 2>/dev/null | head -c 500000)"
fi
