# shellcheck shell=sh disable=SC2016,SC2154
# How a host reaches the others by name and port. It follows facts/host.sh, and leaves jobs to be waited for.
# The head sets names (of the host and of those that it connects to) and knocks (lines `ADDRESS PORT`).

# beside FUNCTION ARGUMENTS…: in the background, 64 at a time; each tells one line.
_beside=0
beside() {
	"$@" &
	_beside=$((_beside + 1))
	if [ $_beside -ge 64 ]; then
		wait
		_beside=0
	fi
}

look_up() {
	_addresses='' _previous=''
	for _word in $(timeout 5 getent ahosts "$1"); do
		[ "$_word" != STREAM ] || _addresses="$_addresses$_previous "
		_previous=$_word
	done
	tell name "$1 $_addresses"
}

knock() {
	_said=$(timeout 10 bash -c 'exec 3<>"/dev/tcp/$0/$1"' "$1" "$2" 2>&1)
	case $?:$_said in
	0:*) _how=open ;;
	124:*) _how=silent ;;
	*refused*) _how=refused ;;
	*) _how=unreachable ;;
	esac
	tell knock "$1 $2 $_how"
}

if [ -d /etc/cloud ] && grep -qsiE "^manage_etc_hosts: *[\"']?(true|yes|template)" /etc/cloud/cloud.cfg /etc/cloud/cloud.cfg.d/*.cfg \
	/var/lib/cloud/instance/cloud-config.txt; then tell cloud_init_hosts 1; fi
if [ -f /var/lib/dpkg/info/aventer-mesos.md5sums ] || rpm -q aventer-mesos >/dev/null 2>&1; then tell clusterd 1; fi
# The last file in the order of `sysctl --system` that sets forwarding decides.
for _name in $(printf '%s\n' /etc/sysctl.d/*.conf /run/sysctl.d/*.conf | sed 's,.*/,,' | grep -vF '*' | LC_ALL=C sort -u) ''; do
	_file=/etc/sysctl.d/$_name
	[ -e "$_file" ] || _file=/run/sysctl.d/$_name
	[ -n "$_name" ] || _file=/etc/sysctl.conf
	grep -sHE '^[[:space:]]*-?net.ipv4.(ip_forward|conf.all.forwarding)[[:space:]]*=' "$_file"
done | sed -n "\$s/^\([^:]*\):.*=[[:space:]]*0[[:space:]]*\$/$n no_forwarding \1/p"
# A container sees the load of its whole machine, so all of that machine's processors are counted.
if read -r _load _ 2>/dev/null </proc/loadavg; then tell load "$_load $(grep -c '^cpu[0-9]' /proc/stat)"; fi
for _name in $names; do beside look_up "$_name"; done
# shellcheck disable=SC2086 # pairs of words
set -- $knocks
while [ $# -gt 1 ]; do
	beside knock "$1" "$2"
	shift 2
done
