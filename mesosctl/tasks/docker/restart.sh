# shellcheck shell=sh disable=SC2154
# Functions around the restart of a Docker engine. They run in a program of mesosctl.resources (prelude.sh explains S,
# dirty and place), after a line that sets service (the unit), docker (the client) and config (the path of daemon.json).
#
# R exists from before the restart until the engine is as it was: `by` names the program, `running` the containers that
# must outlive the restart, `sum` is the checksum of daemon.json meanwhile, `before` what it held (absent: no such file).
# `was_on` exists if the daemon had live-restore although daemon.json lacked it.
R=$S/docker-restart
PENDING=$S/docker-settings.pending
KEY='"live-restore"[[:space:]]*:[[:space:]]*'

# find_config: sets _file, the file behind daemon.json. A device must not be replaced: the host needs its /dev/null.
find_config() {
	_file=$(readlink -m "$config")
	[ -c "$_file" ] || return 0
	echo "$config is a link to $_file, which cannot hold settings; remove the link"
	return 1
}

# daemon_pid: the process of the daemon; returns 1 if there is none, and 2 if systemd does not answer.
daemon_pid() {
	_pid=
	if [ -d /run/systemd/system ]; then
		_pid=$(systemctl show -p MainPID "$service.service") || return 2
		_pid=${_pid#MainPID=}
	elif [ -f /run/docker.pid ]; then
		read -r _pid </run/docker.pid
	fi
	[ "${_pid:-0}" != 0 ] && echo "$_pid"
}

# has_no_daemon: whether it is certain that no daemon runs.
has_no_daemon() { daemon_pid >/dev/null; [ $? = 1 ]; }

# due: whether Docker may be running, and has to restart for settings that it has not read.
due() {
	case " $dirty " in
	*" $service "*) ;;
	*) [ -e "$S/dirty/$service" ] || return 1 ;;
	esac
	! has_no_daemon
}

# awaits_units: whether units have to be started again. Those of an earlier, unfinished change of daemon.json must wait
# for its repair.
awaits_units() {
	[ -e "$S/$service-units" ] && ! has_no_daemon || return
	[ ! -e "$PENDING" ] || grep -q "^$$ " "$S/$service-units"
}

resume_units() { ! awaits_units || resume_dependents "$service"; }

answers() { timeout 20 "$docker" version >/dev/null 2>&1; }

is_idle() { _ids=$(timeout 20 "$docker" ps --quiet) && [ -z "$_ids" ]; }

live_restore() { [ "$(timeout 20 "$docker" info --format '{{.LiveRestoreEnabled}}' 2>/dev/null)" = "$1" ]; }

# in_file PATTERN: whether daemon.json has the key with such a value.
in_file() { tr -d '\n' 2>/dev/null <"$config" | grep -q "$KEY$1"; }

# has_live_restore_flag: whether the daemon's command line turns live-restore on. It then refuses the key in daemon.json.
has_live_restore_flag() { grep -qszxE -e '--live-restore(=(1|[tT].*))?' "/proc/$(daemon_pid)/cmdline"; }

# survives_restart: whether both the running daemon and the next one have live-restore. A daemon keeps a setting that is
# gone from its file, but the next one would start without it, and stop the containers that it finds.
survives_restart() { live_restore true && { in_file true || has_live_restore_flag; }; }

# signal_reload VALUE: lets the daemon read daemon.json, and waits until live-restore has that value.
signal_reload() {
	kill -HUP "$(daemon_pid)" || return
	for _ in 1 2 3 4 5 6 7 8 9 10; do
		! live_restore "$1" || return 0
		command sleep 1
	done
	return 1
}

# with_live_restore VALUE: standard input, the JSON object of daemon.json without that key, with it. The host adds the
# key, because earlier steps of the run, or the file's owner, may have changed the text since the facts were gathered.
with_live_restore() {
	_json=$(cat; echo .)
	_json=${_json%.}
	case $_json in
	*:*) printf '%s{"live-restore": %s,%s' "${_json%%\{*}" "$1" "${_json#*\{}" ;;
	*) printf '{"live-restore": %s}\n' "$1" ;;
	esac
}

# reload VALUE: writes daemon.json with live-restore and lets the daemon read it, which takes it a moment.
reload() {
	cat "$R/before" 2>/dev/null | with_live_restore "$1" >"$R/text" && sha256sum <"$R/text" >"$R/sum" &&
		replace_content "$_file" <"$R/text" && signal_reload "$1"
}

# put_back: daemon.json as it was, unless somebody has changed it since.
put_back() {
	_file=$(readlink -m "$config")
	[ -e "$R/sum" ] || return 0
	if [ "$(sha256sum 2>/dev/null <"$_file")" = "$(cat "$R/sum")" ]; then
		# the daemon keeps a setting that is gone from the file
		[ -e "$R/was_on" ] || reload false || :
		if [ -e "$R/before" ]; then replace_content "$_file" <"$R/before"; else rm -f "$_file"; fi || return
	fi
	rm -f "$R/sum" "$R/before" "$R/was_on"
}

# states NAMES: id, name, whether it runs, exit code and health of each container that still exists. Fails if one is gone.
states() {
	# shellcheck disable=SC2016,SC2086
	[ -z "$1" ] || timeout 20 "$docker" inspect --type container --format '{{.Id}} {{.Name}} {{and .State.Running (not .State.Restarting)}} {{.State.ExitCode}} {{with index .State "Health"}}{{.Status}}{{end}}' $1 2>/dev/null
}

# list_steady_containers: the names of the site's working containers. A unit may create one again under the same name. One
# that has only just started may be crashing already, and tasks are judged through their apps.
list_steady_containers() {
	_listed=$(timeout 20 "$docker" ps --format '{{.Names}} {{.Status}}') || return
	printf '%s\n' "$_listed" | sed -En '/^mesos-[0-9a-f]{8}-| Up (Less|[1-4] second)|[(](unhealthy|health:)/d; s/ Up .*//p'
}

# lost NAMES: the names of those containers that ended with an error or are not healthy (yet). Fails if Docker does
# not answer.
lost() {
	if ! _states=$(states "$1"); then
		_existing=$(timeout 20 "$docker" ps --all --format '{{.Names}}') || return
		_states=$(states "$(printf '%s\n' "$_existing" | grep -xF -e "$1")") || return
	fi
	printf '%s\n' "$_states" | sed '/ true [0-9]* \(healthy\|none\)\{0,1\}$/d; / false 0 /d; /^$/d; s/^[^ ]* \/\([^ ]*\) .*/\1/' | tr '\n' ' '
}

# await_containers NAMES: waits up to a minute until none of them is lost, and sets _lost. One that was lost must then stay
# up, because a restart policy makes a crashing container run for moments.
await_containers() {
	_needed=1 _silences=0
	for _ in $(seq 60); do
		_lost_now=$(lost "$1") || _lost_now="(unknown, because Docker does not answer)" _silences=$((_silences + 1))
		if [ -n "$_lost_now" ]; then _lost=$_lost_now _needed=3; else _needed=$((_needed - 1)); fi
		[ $_needed != 0 ] || return 0
		[ $_silences -lt 5 ] || return 1
		command sleep 1
	done
	return 1
}

# prepared: whether this program has made the daemon leave its containers alone.
prepared() { [ "$(cat "$R/by" 2>/dev/null)" = $$ ]; }

# turn_on_for_restart: gives live-restore to whichever lacks it, the daemon or its file.
turn_on_for_restart() {
	if in_file true; then
		signal_reload true
		return
	fi
	if live_restore true; then : >"$R/was_on"; else live_restore false || return; fi
	[ ! -e "$_file" ] || cp -p "$_file" "$R/before" || return
	reload true
}

# keep_containers: before the restart, notes what runs, and makes the daemon leave it alone.
keep_containers() {
	_steady=$(list_steady_containers) || { echo "Docker does not list its containers, so it was not restarted" && return 1; }
	mkdir -p "$R" && put_back && printf '%s\n' "$_steady" >"$R/running" || return
	if ! survives_restart; then
		find_config || { delete_tree "$R"; return 1; }
		if ! turn_on_for_restart; then
			put_back
			delete_tree "$R"
			echo "Docker did not turn on live-restore, without which its containers end; its log may say why"
			return 1
		fi
	fi
	echo $$ >"$R/by"
}

# settle: after the restart, waits for the containers, and gives daemon.json back.
settle() {
	# A daemon that does not start has failed its restart already, and must not hold up a reset.
	if has_no_daemon || await_containers "$(cat "$R/running" 2>/dev/null)"; then _lost=; fi
	put_back && delete_tree "$R" || return
	[ -z "$_lost" ] || echo "these containers do not run any more, or are not healthy: $_lost"
	[ -z "$_lost" ]
}
