# shellcheck shell=sh
# Keeps the ports of containers open while Docker restarts. A starting engine empties its chains DOCKER, and refills them
# one container at a time, so connections would be refused meanwhile. Copies of those chains bridge the gap. They come
# after all other rules, and so admit nothing that the operator's own rules refuse.
PORTS_CHAIN=MESOSCTL-DOCKER
PORTS_TIMER=mesosctl-docker-ports
TO_HOST="-m addrtype --dst-type LOCAL -j $PORTS_CHAIN"
REMOVE_COPIES="iptables -w -t nat -D PREROUTING $TO_HOST; iptables -w -t nat -D OUTPUT ! -d 127.0.0.0/8 $TO_HOST
iptables -w -t nat -F $PORTS_CHAIN; iptables -w -t nat -X $PORTS_CHAIN
iptables -w -D FORWARD -j $PORTS_CHAIN; iptables -w -F $PORTS_CHAIN; iptables -w -X $PORTS_CHAIN; true"

# copy_rules TABLE TARGET: copies Docker's rules with that target.
copy_rules() {
	# Read first: the legacy iptables-restore holds its lock while it waits for input, and would block the listing forever.
	docker_rules=$(iptables -w -t "$1" -S DOCKER) || return
	{
		printf '*%s\n:%s - [0:0]\n' "$1" $PORTS_CHAIN
		printf '%s\n' "$docker_rules" | sed -n "/ -j $2/s/^-A DOCKER /-A $PORTS_CHAIN /p"
		echo COMMIT
	} | iptables-restore -w --noflush
}

# release_ports: removes the copies, if there are any.
release_ports() {
	systemctl stop $PORTS_TIMER.timer || return 0
	sh -c "$REMOVE_COPIES"
} >/dev/null 2>&1

# hold_ports: makes the copies. It never fails, because Docker can restart without them.
hold_ports() {
	release_ports
	iptables -w -t nat -S DOCKER | grep -q DNAT || return 0
	# If the run is interrupted, a timer removes the copies, which would misdirect the ports of later containers.
	systemd-run --collect --unit=$PORTS_TIMER --on-active=120 --timer-property=AccuracySec=1 \
		--timer-property=RemainAfterElapse=no sh -c "$REMOVE_COPIES" || return 0
	# shellcheck disable=SC2086
	copy_rules nat DNAT && copy_rules filter ACCEPT && iptables -w -A FORWARD -j $PORTS_CHAIN &&
		iptables -w -t nat -A PREROUTING $TO_HOST && iptables -w -t nat -A OUTPUT ! -d 127.0.0.0/8 $TO_HOST
	return 0
} >/dev/null 2>&1
