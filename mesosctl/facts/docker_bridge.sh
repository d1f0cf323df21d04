# The addresses that Docker's bridge must not hide; read by network.py. It follows network.sh, which sets new_bridge.
if [ -n "$new_bridge" ] || [ "$bridged$deep" = 11 ]; then
	# shellcheck disable=SC2086 # a list of names
	[ -z "$proxy_names" ] || timeout 10 getent ahostsv4 $proxy_names | sed -n "s/^\([0-9.]*\) *STREAM.*/$n peer \1/p"
fi
if [ -n "$new_bridge" ]; then
	for _file in /etc/resolv.conf /run/systemd/resolve/resolv.conf; do
		[ ! -f $_file ] || while read -r _key _address _; do [ "$_key" != nameserver ] || note peer "$_address"; done <$_file
	done
	# among them is this login's client or bastion, whose address sudo does not pass on
	set -f
	# shellcheck disable=SC2046
	set -- $(ss -Htn state established 2>/dev/null)
	set +f
	note connections "$*"
	# docker.sh has read the flags from the engine's files.
	case $docker_flags in *--bip* | *--bridge* | *--default-address-pool* | *--config-file*) note bridge_flags 1 ;; esac
	case $docker_flags in *--mtu*) note mtu_flag 1 ;; esac
fi
