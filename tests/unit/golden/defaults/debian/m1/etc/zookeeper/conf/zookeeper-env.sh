# shellcheck shell=bash
# Written by mesosctl; changes made here are put back.
# The scripts of a ZooKeeper release read this file first. It keeps their zkServer.sh from starting a second server
# beside the service. A command that names another configuration file is about another server, and is left alone.

# means_the_service [CONFIGURATION]: succeeds for the service's zoo.cfg, and for the release's, which is the default.
means_the_service() {
	local named=${1:-${ZOOCFG:-zoo.cfg}}
	[[ $named == */* ]] || named=$ZOOCFGDIR/$named
	[ "$named" -ef /etc/zookeeper/conf/zoo.cfg ] || { [ "${named##*/}" = zoo.cfg ] && [ "${named%/*}" -ef /opt/zookeeper/conf ]; }
}

if [ "${0##*/}" = zkServer.sh ] && means_the_service "${2-}"; then
	if grep -qs '^# Written by mesosctl' /usr/local/bin/zkServer.sh; then exec /usr/local/bin/zkServer.sh "${1-}"; fi
	echo 'ZooKeeper is a service here: use systemctl start|stop|status zookeeper instead of this script' >&2
	exit 1
fi
