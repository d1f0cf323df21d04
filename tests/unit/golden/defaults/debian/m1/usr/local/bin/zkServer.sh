#!/bin/bash
# Written by mesosctl; changes made here are put back.
# Accepts the commands of ZooKeeper's own zkServer.sh. It controls the service, and so never starts a second server.
PATH=$PATH:/usr/sbin:/sbin
config=/etc/zookeeper/conf/zoo.cfg
launcher=/usr/local/sbin/zookeeper-server
log=/var/log/zookeeper/zookeeper.log
log_advice="Read $log, and: sudo journalctl -u zookeeper"
start_seconds=60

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

# read_state: prints `running`, `crashed` (the service will start the server again) or `stopped`.
read_state() {
	case $(systemctl is-active zookeeper 2>/dev/null) in
	active) echo running ;;
	activating) echo crashed ;;
	"")
		# Without D-Bus only root can ask systemd, but everybody can see the link that it keeps for a running unit.
		# The link is missing during the two seconds between a crash and the next start.
		for _ in 1 2 3 4 5 6; do
			if [ -L /run/systemd/units/invocation:zookeeper.service ]; then
				echo running
				return
			fi
			sleep 0.5
		done
		echo stopped
		;;
	*) echo stopped ;;
	esac
}

# wait_for_server: returns when the server answers, even without a quorum. Fails if it exits or stays silent.
wait_for_server() {
	deadline=$((SECONDS + start_seconds))
	while [ -z "$(ask_server)" ]; do
		[ "$(read_state)" = running ] || fail "ZooKeeper exited while it was starting. $log_advice"
		[ "$SECONDS" -lt "$deadline" ] || fail "ZooKeeper has not answered within $start_seconds seconds. $log_advice"
		sleep 0.5
	done
}

# explain_silence: fails with the reason why the server does not answer.
explain_silence() {
	case $(read_state) in
	running) fail "ZooKeeper does not answer yet: it is still starting, or keeps crashing. $log_advice" ;;
	crashed) fail "ZooKeeper has crashed, and its service keeps starting it again. $log_advice" ;;
	*) fail "ZooKeeper is stopped. Its log is $log. To start it: sudo $0 start" ;;
	esac
}

# control_service start|stop|restart RESULT
control_service() {
	command=(systemctl "$1" zookeeper)
	[ "$(id -u)" = 0 ] || fail "ZooKeeper is a service here, and only root can $1 it: sudo ${command[*]}"
	"${command[@]}" || exit
	[ "$1" = stop ] || wait_for_server
	echo "The service zookeeper $2."
}

if [ "${1-}" = --config ] && [ "${2-}/zoo.cfg" -ef "$config" ]; then shift 2; fi
if [ "${1-}" = --config ] || { [ $# -gt 1 ] && [ "$2" != zoo.cfg ] && [ ! "$2" -ef "$config" ]; }; then
	fail "ZooKeeper is a service here, and reads only $config: change it in the inventory, and run mesosctl bootstrap on the control machine"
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
	[ -n "$answer" ] || explain_silence
	grep '^Mode: ' <<<"$answer" || fail "ZooKeeper is running, but is not part of a quorum: run mesosctl doctor on the control machine"
	;;
version)
	version=$("${JAVA_HOME:+$JAVA_HOME/bin/}java" -cp /etc/zookeeper/cli:/usr/share/java/zookeeper.jar:/usr/share/java/slf4j-api.jar:/usr/share/java/slf4j-log4j12.jar:/usr/share/java/log4j-1.2.jar:/usr/share/java/logback-classic.jar:/usr/share/java/logback-core.jar:/usr/share/java/netty-codec.jar:/usr/share/java/netty-resolver.jar:/usr/share/java/netty-transport-native-unix-common.jar org.apache.zookeeper.Version) || exit
	# Debian's build leaves a placeholder where the commit belongs.
	echo "${version/-\$\{mvngit.commit.id\}/}"
	;;
print-cmd) echo "$launcher" ;;
start-foreground) fail "ZooKeeper is a service here: run sudo $0 start, and read its log in $log" ;;
*) fail "usage: $0 start|stop|restart|status|version|print-cmd" ;;
esac
