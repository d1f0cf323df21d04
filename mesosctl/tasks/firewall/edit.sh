# Adds and removes rules of firewalld and ufw, without a reload: that would drop the rules that are not saved.
# Each function takes a STORE (runtime, permanent or ufw), a ZONE, and rules as PORTS,SOURCE.
# $S/firewall has a line for each rule that was added here. It is written before the rule, and deleted after it.
# shellcheck shell=sh disable=SC2086

# parse RULE: sets ports, source, and text: the rule as its firewall lists it.
parse() {
	ports=${1%,*} source=${1#*,}
	case $source in *:*) family=ipv6 any=::/0 ;; *) family=ipv4 any=0.0.0.0/0 ;; esac
	if [ $store = ufw ]; then
		case $ports in *-*) ports=${ports%-*}:${ports#*-} ;; esac
		text=" tcp $ports $any any $source in"
	else
		text="rule family=\"$family\" source address=\"$source\" port port=\"$ports\" protocol=\"tcp\" accept"
	fi
}

firewalld() {
	[ $store = runtime ] || set -- --permanent "$@"
	timeout "$limit" firewall-cmd --zone="$zone" "$@"
}

# rich_rules OPTION RULES: one call for all rules, because firewall-cmd is slow.
rich_rules() {
	option=$1
	shift
	for rule; do
		parse $rule
		set -- "$@" "$option=$text"
		shift
	done
	firewalld "$@" && return
	status=$?
	case $option:$status in
	--remove*:112 | --remove*:127) ;; # the zone or firewalld is gone, and the rules with it
	--remove*:252) [ $store = runtime ] || firewall-offline-cmd --zone="$zone" "$@" ;;
	*) return $status ;;
	esac
}

# records RULES: their lines in $S/firewall.
records() { for rule; do echo "$store $zone ${rule%,*} ${rule#*,}"; done; }

has_rules() {
	store=$1 zone=$2
	shift 2
	if [ $store = ufw ]; then
		listed=$(sed -n 's/ comment=.*//; s/^### tuple ### [a-z_-]* / /p' /etc/ufw/user.rules /etc/ufw/user6.rules)
	else
		listed=$(firewalld --list-rich-rules)
	fi
	for rule; do
		parse $rule
		case $nl$listed$nl in *"$nl$text$nl"*) ;; *) echo "missing: $text" && return 1 ;; esac
	done
}

add_rules() {
	store=$1 zone=$2
	shift 2
	records "$@" >>$S/firewall || return
	[ $store = ufw ] || { rich_rules --add-rich-rule "$@"; return; }
	for rule; do
		parse $rule
		timeout "$limit" ufw allow proto tcp from $source to $any port $ports comment mesosctl </dev/null || return
	done
}

has_forgotten_rules() {
	store=$1 zone=$2
	shift 2
	! records "$@" | grep -qsxF -f - $S/firewall
}

remove_rules() {
	store=$1 zone=$2
	shift 2
	if [ $store = ufw ]; then
		remove_from_ufw /etc/ufw/user.rules iptables "$@" && remove_from_ufw /etc/ufw/user6.rules ip6tables "$@"
	else
		rich_rules --remove-rich-rule "$@"
	fi || return
	records "$@" | grep -vxF -f - $S/firewall >$S/firewall.new || [ $? = 1 ] || return
	mv $S/firewall.new $S/firewall
	[ -s $S/firewall ] || rm $S/firewall
}

# remove_from_ufw FILE PROGRAM RULES: `ufw delete` would reload ufw's chains. In the file, a rule is a paragraph: its
# description, which ends with our comment in hexadecimal, and the arguments for iptables.
remove_from_ufw() {
	file=$1 program=$2
	shift 2
	[ -f $file ] || return 0
	cp -p $file $file.mesosctl-new || return
	loaded=$(for rule; do
		parse $rule
		echo "### tuple ### allow$text comment=6d65736f7363746c"
	done | awk -v kept=$file.mesosctl-new '
		NR == FNR { ours[$0]; next }
		$0 in ours { dropping = 1; next }
		dropping && /^-A / { print substr($0, 4); next }
		dropping { dropping = 0; if ($0 == "") next }
		{ print >kept }' - $file) || { rm $file.mesosctl-new; return 1; }
	[ -n "$loaded" ] || { rm $file.mesosctl-new; return; }
	echo "$loaded" | while read -r arguments; do
		! $program -w -C $arguments 2>/dev/null || $program -w -D $arguments || exit
	done || { rm $file.mesosctl-new; return 1; }
	sync $file.mesosctl-new
	mv $file.mesosctl-new $file
}
