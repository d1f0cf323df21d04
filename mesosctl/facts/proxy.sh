# shellcheck shell=sh disable=SC2154
# Facts about the proxy settings of a host; read by proxy.py. See host.sh for tell. The head of the program sets
# proxy_files (ours with the proxy's address), and has_proxy, which is not empty if the inventory has a proxy.

# apt_hosts: tells the servers of apt's sources, in both formats, and in the lists of mirrors that they refer to.
apt_hosts() {
	set --
	for _file in /etc/apt/sources.list /etc/apt/sources.list.d/*.list /etc/apt/sources.list.d/*.sources; do
		[ ! -f "$_file" ] || set -- "$@" "$_file"
	done
	[ $# = 0 ] || awk -v head="$n apt_host" '
		function scan(line,   words, count, at, server, mirror) {
			sub(/#.*/, "", line)
			count = split(line, words)
			for (at = 1; at <= count; at++) {
				server = words[at]
				if (sub(/^(URIs:)?mirror\+file:/, "", server)) {
					if (!seen[server]++) while ((getline mirror <server) > 0) scan(mirror)
				} else if (sub(/^[A-Za-z+:]*:\/\//, "", server)) {
					sub(/\/.*/, "", server)
					sub(/.*@/, "", server)
					if (!seen[server]++) print head, server
				}
			}
		}
		{ scan($0) }' "$@"
}

# own_names: tells the host's name, its other forms in /etc/hosts, and the first IPv4 address of each interface. These
# become a part of files, so nothing counts that comes and goes: DNS, containers' bridges, or a floating address.
own_names() {
	read -r _name </proc/sys/kernel/hostname
	{ ip -o -4 address show scope global primary; cat /etc/hosts; } 2>/dev/null | awk -v head="$n own_name" -v name="$_name" '
		BEGIN { short = name; sub(/\..*/, "", short); print head, name; print head, short }
		{ sub(/#.*/, "") }
		$3 != "inet" { for (at = 2; at <= NF; at++) if (index($at, short ".") == 1) print head, $at }
		$3 == "inet" && $2 !~ /^(docker|br-|virbr|cni|mesos)/ && $4 !~ /\/32$/ { sub(/\/.*/, "", $4); print head, $4 }
	'
}

for _file in $proxy_files; do
	[ -f "$_file" ] || continue
	# shellcheck disable=SC2086 # one word each
	sed -n -e "/:\/\//s/^/$n proxy_line /p" -e "s/^export no_proxy=/$n proxy_line &/p" $proxy_files 2>/dev/null
	break
done
for _file in /etc/systemd/system/*docker*.service.d/http-proxy.conf /etc/mesosctl-docker-proxy.env; do
	[ ! -f "$_file" ] || tell docker_proxy "$_file $(base64 -w 0 <"$_file")"
done
# Under systemd, mesosctl writes only to the first of these.
for _file in /etc/sysconfig/docker /etc/default/docker; do
	if [ -f $_file ]; then
		_text=
		! grep -qx '# BEGIN mesosctl proxy' $_file ||
			_text=$(sed -n '/^# BEGIN mesosctl proxy$/,/^# END mesosctl proxy$/p' $_file | base64 -w 0)
		tell docker_proxy "$_file $_text"
	fi
	[ ! -d /run/systemd/system ] || break
done
if [ -n "$has_proxy" ]; then
	apt_hosts
	own_names
	if ls /opt/mesos/current/lib/mesosctl/lib/python*/site-packages/mesosctl/runtime/agent/no_proxy.py >/dev/null 2>&1; then
		tell agent_proxy_digest "$(grep -sv '^export no_proxy=' /etc/mesos-agent-proxy.sh | sha256sum | cut -c -64)"
	fi
fi
