#!/bin/bash
# Written by mesosctl; changes made here are put back.
# Accepts the commands of ZooKeeper's own zkServer.sh. It controls the service, and so never starts a second server.
PATH=$PATH:/usr/sbin:/sbin
config=/etc/zookeeper/conf/zoo.cfg
launcher=/usr/local/sbin/zookeeper-server

fail() {
	echo "$1" >&2
	exit 1
}

# read_setting NAME: prints the value of a setting in zoo.cfg.
read_setting() { sed -n -e 's/\\//g' -e "s/^$1=//p" "$config"; }

# ask_server: prints the server's answer to `srvr`, or nothing if it does not answer.
ask_server() {
	address=$(read_setting clientPortAddress | tr -d '[]')
	# shellcheck disable=SC2016 # the inner bash expands them
	timeout 5 bash -c 'exec 3<>"/dev/tcp/$0/$1" && printf srvr >&3 && cat <&3' \
		"${address:-127.0.0.1}" "$(read_setting clientPort)" 2>/dev/null
}

# control_service start|stop|restart RESULT
control_service() {
	command=(systemctl "$1" zookeeper)
	[ "$(id -u)" = 0 ] || fail "ZooKeeper is a service here, and only root can $1 it: sudo ${command[*]}"
	"${command[@]}" || exit
	echo "The service zookeeper $2."
}

if [ "${1-}" = --config ] && [ "${2-}/zoo.cfg" -ef "$config" ]; then shift 2; fi
if [ "${1-}" = --config ] || { [ $# -gt 1 ] && [ "$2" != zoo.cfg ] && [ ! "$2" -ef "$config" ]; }; then
	fail "ZooKeeper is a service here, and reads only $config: change it in the inventory, and run mesosctl bootstrap"
fi

case ${1-} in
start)
	if [ -n "$(ask_server)" ]; then
		echo "ZooKeeper is already running, as the service zookeeper."
	else
		control_service start "has started"
	fi
	;;
stop) control_service stop "has stopped" ;;
restart) control_service restart "has restarted" ;;
status)
	answer=$(ask_server)
	[ -n "$answer" ] || fail "ZooKeeper does not answer, so it is probably not running. To start it: sudo $0 start"
	grep '^Mode: ' <<<"$answer" || fail "ZooKeeper is running, but is not part of a quorum: run mesosctl doctor"
	;;
version) exec "${JAVA_HOME:+$JAVA_HOME/bin/}java" -cp '/etc/zookeeper/cli:/opt/zookeeper/lib/*:/opt/zookeeper/*' org.apache.zookeeper.Version ;;
print-cmd) echo "$launcher" ;;
start-foreground) fail "ZooKeeper is a service here: run sudo $0 start, and read its log in "/var/log/zookeeper/zookeeper.log ;;
*) fail "usage: $0 start|stop|restart|status|version|print-cmd" ;;
esac
