# shellcheck shell=sh disable=SC2034,SC2154
# Changes daemon.json in a transaction; start reading at `change_settings`. It follows restart.sh and has its variables,
# and manager. A TEXT is in base64, and is `-` for a file that does not exist.
UNTESTED=$S/docker-settings.untested

# change_settings: makes the change, or takes it back and fails with the reason. daemon_script.py defines its steps:
#
#   prepare_change              records the change as pending, and protects the containers
#   activate_new, activate_old  make the daemon run with those settings
#   test_new                    fails if the new settings do harm
#   reload_new, reload_old      end a temporary live-restore
#   commit_new, commit_old      write the final file and the records
#
# It also sets keeps_containers, and old_outcome, which describes the host after a rollback.
change_settings() {
	began=$(date +%s.%N) is_back='' result=1
	prepare_change || return

	if use_new && test_new; then
		# No rollback follows this reload. Live-restore may be off by then, so a restart would stop the containers.
		if reload_new; then result=0; else show_unconfirmed_reload; fi
		commit_new || return
		resume_units || result=1
	else
		roll_back
	fi

	if [ -n "$keeps_containers" ]; then
		release_ports
		settle || return
	fi
	return $result
}

use_new() {
	activate_new && return
	show_rejection
	return 1
}

show_unconfirmed_reload() {
	echo "Docker runs with the new settings, but has not confirmed the reload that ends their temporary live-restore."
	echo "It may stay on until Docker restarts. Nothing was rolled back; see journalctl -u $service"
}

# roll_back: returns to the old settings, and says how that went.
roll_back() {
	if ! { { [ -n "$is_back" ] || activate_old; } && reload_old && commit_old; }; then
		echo "The previous settings are back, but Docker fails with them too: journalctl -u $service"
		name_stopped_dependents "$service"
	elif resume_units; then
		echo "$old_outcome. Correct the inventory or that file, and run this again"
	else
		echo "$old_outcome. The units fail with these previous settings too"
	fi
}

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
	if has_no_daemon || is_idle; then return 0; fi
	if [ -n "$_ids" ]; then
		echo "containers have started since this run began; use mesosctl drain on this host, and run this again"
	else
		echo "Docker does not list its containers, and a restart would stop them; see journalctl -u $service"
	fi
	return 1
}

# reports FIELD VALUE: whether the daemon, if there is one, has the value in that field of `docker info`.
reports() {
	! has_no_daemon || return 0
	_value=$(timeout 20 "$docker" info --format "{{.$1}}") || { echo "Docker does not report its $1" && return 1; }
	[ "$_value" != "$2" ] || return 0
	# A list is printed as [A B], and Docker adds a slash to a mirror's URL.
	case $_value in *[[\ ]"${2%/}"[]\ ]* | *[[\ ]"${2%/}"/[]\ ]*) return 0 ;; esac
	echo "Docker reports $1 as $_value"
	return 1
}

# reload_with TEXT: the daemon emits an event only for a reload that has succeeded.
reload_with() {
	store "$_file" "$1" || return
	! has_no_daemon || return 0
	_daemon=$(daemon_pid) || return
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
	store "$_file" "$1" && restart_foreign "$manager" "$service" >/dev/null 2>&1 || return
	for _pause in 1 1 2 4 8 16; do
		! answers || return 0
		command sleep $_pause
	done
	return 1
}

# starts_container: fails only if it is certain that a running daemon cannot start one. Sets start_error.
starts_container() {
	! has_no_daemon || return 0
	start_error=$(probe_container)
	case $start_error in
	failed\ * | timeout\ *) start_error=${start_error#* } && return 1 ;;
	unchecked\ *) printf '%s\n' "note: not checked whether Docker starts containers with its new settings, because ${start_error#* }" ;;
	esac
}

# keeps_starting_containers: fails if no container starts with the new settings, unless the old ones are no better. Those
# are tried only now, because an earlier test would have seen the settings of an interrupted run. Sets is_back if they
# stay in use.
keeps_starting_containers() {
	! starts_container || return 0
	new_error=$start_error
	if activate_old && is_back=1 && ! starts_container; then
		is_back=
		printf '%s\n' "note: warning: Docker starts no container, with or without the new settings ($new_error)"
		use_new
		return
	fi
	printf '%s\n' "Docker cannot start a container with the new settings:" "$new_error"
	return 1
}

# keeps_units_running: fails if a unit that has stopped with Docker, or its container, does not run with the new settings.
keeps_units_running() {
	[ -e "$S/$service-units" ] || return 0
	if ! start_dependents "$service"; then
		printf '%s\n' "These units do not run with Docker's new settings:$down_units"
		return 1
	elif ! await_containers "$(cat "$R/running" 2>/dev/null)"; then
		echo "These containers do not run with Docker's new settings: $_lost"
		return 1
	fi
	rm -f "$S/$service-units"
}

# show_rejection: prints the errors that Docker has logged since `began`. The journal accepts only microseconds.
show_rejection() {
	echo "Docker did not accept the new settings:"
	if [ "$manager" = systemd ]; then
		journalctl --sync
		# With the log driver journald, the unit's log also has the output of containers, but by another transport.
		journalctl --quiet -o cat --since "@${began%???}" "_SYSTEMD_UNIT=$service.service" _TRANSPORT=stdout + "UNIT=$service.service"
	else
		tail -n 20 /var/log/docker.log
	fi 2>/dev/null | grep -vE "level=(debug|info|warn)|^${service}[.]service: [^J]|^(Start|Stop|Failed to start)" | awk '!seen[$0]++' | tail -n 5
}

# disown_config: removes the marks with which this and earlier releases remember that they have created the file.
disown_config() {
	rm -f "$S"/docker-*.created && forget 0 "created $config" && ascend 0 "$config"
}
