# shellcheck shell=sh disable=SC2154
# The steps of a change of daemon.json, which daemon_script.py puts in order. It follows restart.sh and has its
# variables, and manager. A TEXT is in base64, and is `-` for a file that does not exist.
PENDING=$S/docker-settings.pending

# has_text PATH TEXT
has_text() { if [ "$2" = - ]; then [ ! -e "$1" ]; else [ "$(base64 -w 0 <"$1")" = "$2" ]; fi; }

# store PATH TEXT
store() {
	! has_text "$1" "$2" 2>/dev/null || return 0
	if [ "$2" = - ]; then rm -f "$1"; else printf %s "$2" | base64 -d | replace_content "$1"; fi
}

# store_drop_in PATH TEXT
store_drop_in() {
	store "$1" "$2" || return
	rmdir "${1%/*}" 2>/dev/null
	systemctl daemon-reload
}

# require_text TEXT: the change was computed from this text.
require_text() {
	put_back && find_config || return
	has_text "$_file" "$1" || { echo "$config has changed since this run began; run it again" && return 1; }
}

require_no_containers() {
	daemon_pid >/dev/null && [ -n "$(timeout 20 "$docker" ps --quiet)" ] || return 0
	echo "containers have started since this run began; use mesosctl drain on this host, and run this again"
	return 1
}

# reports FIELD VALUE: whether the daemon, if there is one, has the value within that field of `docker info`.
reports() {
	daemon_pid >/dev/null || return 0
	_value=$(timeout 20 "$docker" info --format "{{.$1}}")
	case $_value in *"$2"*) ;; *) echo "Docker reports $1 as $_value" && return 1 ;; esac
}

# reload_with TEXT: the daemon emits an event only for a reload that has succeeded.
reload_with() {
	store "$_file" "$1" || return
	_daemon=$(daemon_pid) || return 0
	_signalled=$(date +%s.%N)
	answers && kill -HUP "$_daemon" || return
	for _pause in 0.1 0.4 0.5 1 1 1 2 2 2 5; do
		command sleep $_pause
		timeout 20 "$docker" events --since "$_signalled" --until "$(date +%s.%N)" --filter event=reload | grep -q . && return
	done
	return 1
}

# restart_with TEXT
restart_with() {
	store "$_file" "$1" && control "$manager" restart "$service" >/dev/null 2>&1 || return
	for _pause in 1 1 2 4 8 16; do
		! answers || return 0
		command sleep $_pause
	done
	return 1
}

# show_rejection: prints the errors that Docker has logged since `began`.
show_rejection() {
	echo "Docker did not accept the new settings:"
	if [ "$manager" = systemd ]; then
		journalctl --sync
		# With the log driver journald, the unit's log also has the output of containers, but by another transport.
		journalctl --quiet -o cat --since "@$began" "_SYSTEMD_UNIT=$service.service" _TRANSPORT=stdout + "UNIT=$service.service"
	else
		tail -n 20 /var/log/docker.log
	fi 2>/dev/null | grep -vE "level=(debug|info|warn)|^$service[.]service: [^J]|^(Start|Stop|Failed to start)" | awk '!seen[$0]++' | tail -n 5
}

# disown_config: removes the marks with which this and earlier releases remember that they have created the file.
disown_config() {
	rm -f "$S"/docker-*.created && forget 0 "created $config" && ascend 0 "$config"
}
