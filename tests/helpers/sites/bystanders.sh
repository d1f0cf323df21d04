# The hosts' side of bystanders.py. The arguments name a function. It prints what is wrong.
exec 2>&1
NOTES=/var/lib/bystanders
MANIFEST=/var/lib/mesosctl/manifest
UNIT=mesos-bystander.service
CONTAINER=mesos-bystander
DEPENDENT=/etc/systemd/system/bystander-of-docker@.service

# settle FOLDER LIST: a folder with a file, of a user who is none of ours.
settle() {
	mkdir -m 751 "$1" && echo precious >"$1/file" && chown -R daemon:daemon "$1" &&
		stat -c '%n %a %U:%G %s' "$1" "$1/file" >>"$2"
}

# compare LIST
compare() {
	# shellcheck disable=SC2046 # a path a line
	stat -c '%n %a %U:%G %s' $(cut -d ' ' -f 1 "$1") 2>/dev/null | grep -vxFf - "$1" | sed 's/^/changed or gone: /'
}

arrive() {
	mkdir $NOTES
	for path in /var/lib/mesos /var/lib/zookeeper /var/log/mesos /var/log/zookeeper /opt/mesos; do
		settle "$path.bystander" $NOTES/beside
	done
	printf '%s\n' '[Unit]' Before=ssh.service '[Service]' User=daemon 'ExecStart=/usr/bin/tail -f /dev/null' \
		'[Install]' WantedBy=multi-user.target >/etc/systemd/system/$UNIT
	stat -c '%n %a %U:%G %s' /etc/systemd/system/$UNIT >>$NOTES/beside
	printf '%s\n' '[Unit]' Requires=docker.service After=docker.service '[Service]' 'ExecStart=/bin/sleep infinity' >$DEPENDENT
	systemctl enable --quiet --now $UNIT
	systemctl show -p MainPID $UNIT >/run/bystander.pid
	# It is never started: a running one would change when the engine may be restarted.
	if systemctl is-enabled --quiet docker.service 2>/dev/null; then
		tar -cT /dev/null | docker import - bystander >/dev/null &&
			docker create --name $CONTAINER bystander /none >$NOTES/container
	fi
}

inspect() {
	compare $NOTES/beside
	if [ -f /run/bystander.pid ]; then # it is gone after a reboot
		systemctl show -p MainPID $UNIT | cmp -s - /run/bystander.pid || echo "$UNIT was stopped or restarted"
	fi
	[ -L /etc/systemd/system/multi-user.target.wants/$UNIT ] || echo "$UNIT was disabled"
	# the engine may be stopped
	[ ! -s $NOTES/container ] || [ -d "/var/lib/docker/containers/$(cat $NOTES/container)" ] || echo "$CONTAINER was removed"
}

# start_dependent NAME: a unit that needs Docker. It runs only during a command, because tests stop Docker themselves.
start_dependent() {
	[ -f $DEPENDENT ] && systemctl is-active --quiet docker.service || return 0
	systemctl start "bystander-of-docker@$1" 2>/dev/null && : >"/run/$1"
}

# stop_dependent NAME: it may be down only if Docker was uninstalled, or if the next run is to start it.
stop_dependent() {
	[ -f "/run/$1" ] && rm "/run/$1" || return 0
	if ! systemctl is-active --quiet "bystander-of-docker@$1" && command -v dockerd >/dev/null; then
		grep -qs "$1" /var/lib/mesosctl/docker-units || echo "a unit that requires Docker was left stopped"
	fi
	systemctl stop "bystander-of-docker@$1" 2>/dev/null
}

# enter NAME COMMAND: into the directories of services that are on record, wherever the inventory has put them.
enter() {
	# For the sake of such a unit, `upgrade` would leave Docker's settings to `bootstrap`.
	[ "$2" = upgrade ] || start_dependent "$1"
	[ -f $MANIFEST ] || return 0
	sed -n -E 's#^(created|adopted) (/(var|srv|data|mnt)(/.*)?)$#\2#p' $MANIFEST | sort -u | while read -r path; do
		if [ ! -d "$path" ] || [ -L "$path" ]; then continue; fi
		settle "$path/$1" "$NOTES/$1" 2>/dev/null || rm -rf "${path:?}/$1" # a test may have filled the disk
	done
}

# leave NAME: directories that were kept only for the bystanders' sake go with them.
leave() {
	stop_dependent "$1"
	[ -s "$NOTES/$1" ] || return 0
	compare "$NOTES/$1"
	sed -n "s#/$1 .*##p" "$NOTES/$1" | sort -r | while read -r path; do
		rm -rf "${path:?}/$1"
		grep -qsxF -e "created $path" -e "adopted $path" $MANIFEST || rmdir "$path" 2>/dev/null
	done
	rm "$NOTES/$1"
}

"$@" </dev/null
echo done
