# Starts, stops and enables services, and waits for them. The checks are in ../services.sh.

# control MANAGER VERB NAME: start, stop, restart, enable or disable. systemd refuses a unit that was started often of
# late; that is meant for one that dies, not for changes by an operator.
control() {
	if [ "$1" = systemd ]; then
		systemctl reset-failed "$3.service" 2>/dev/null
		timeout "$limit" systemctl "$2" "$3.service"
		return
	fi
	case $2 in
	enable) if command -v update-rc.d >/dev/null; then update-rc.d "$3" defaults; elif command -v chkconfig >/dev/null; then chkconfig "$3" on; fi ;;
	disable) if command -v update-rc.d >/dev/null; then update-rc.d "$3" remove; elif command -v chkconfig >/dev/null; then chkconfig "$3" off; fi ;;
	*) timeout "$limit" "/etc/init.d/$3" "$2" ;;
	esac
}

# restarts MANAGER NAME: prints how often systemd has restarted a service.
restarts() {
	_count=
	[ "$1" != systemd ] || _count=$(systemctl show -p NRestarts "$2.service" 2>/dev/null)
	_count=${_count#NRestarts=}
	echo "${_count:-0}"
}

# name_exits: sets late and cause for a service that keeps exiting.
name_exits() { late="the service keeps exiting" cause=keeps-ending; }

# may_listen PORT: fails only if it is clear that nothing listens there. 0 stands for an unknown port.
may_listen() { [ "$1" = 0 ] || [ -n "$(ss -Hltn "sport = :$1" 2>/dev/null || echo unknown)" ]; }

# gets_ready COMMAND PORT WAITED: whether the command succeeds within two to five seconds. Its processes take CPU time
# from the starting service, so it runs only when the port is open, and less often as the seconds in WAITED grow.
gets_ready() {
	case $3 in
	[01]) _pauses="0.25 0.25 0.25 0.25 0.5 0.5" ;;
	[23]) _pauses="0.5 0.5 0.5 0.5" ;;
	?) _pauses="1 1" ;;
	1?) _pauses=3 ;;
	*) _pauses=5 ;;
	esac
	for _pause in $_pauses; do
		sleep "$_pause"
		if may_listen "$2" && is_ready "$1"; then return 0; fi
	done

	# A port that stays closed may not be the one in the service's own files.
	[ "$3" -ge 10 ] && ! may_listen "$2" && is_ready "$1"
}

# wait_ready SECONDS COMMAND MANAGER NAME NEEDS PORT: asks until the service is ready, or its time is up. Gives up early if
# the service keeps exiting, or if what it needs has been absent for 20 seconds without a break. NEEDS exits with 75 while
# that is on its way, as a leader is during an election. Sets late, which says why the wait was given up, and cause.
wait_ready() {
	[ -n "$2" ] || return 0
	speak
	_began=$(date +%s)
	! is_ready "$2" || return 0
	_end=$((_began + $1))
	_before=$(restarts "$3" "$4")
	_absent_since=
	_now=$_began
	until gets_ready "$2" "$6" $((_now - _began)); do
		_now=$(date +%s)
		_missing=
		# Most services are ready within ten seconds, and hundreds of them need not ask their servers meanwhile.
		if [ -n "$5" ] && [ $((_now - _began)) -ge 10 ] && _missing=$( (eval "$5") 2>/dev/null) && [ -n "$_missing" ]; then
			_absent_since=${_absent_since:-$_now}
		else
			_absent_since=
		fi

		if [ -n "$_missing" ] && { [ "$_now" -ge $_end ] || [ $((_now - ${_absent_since:-$_now})) -ge 20 ]; }; then
			late=${_missing#* } cause=${_missing%% *}
			return 1
		fi
		late="not ready within $1 seconds"
		[ "$_now" -lt $_end ] || return 1
		[ $(($(restarts "$3" "$4") - _before)) -lt 3 ] || { name_exits; return 1; }
	done
}

# stays_up MANAGER NAME: whether a service still runs ten seconds after it was started, and was not started again
# meanwhile: one that ends and starts as often as it is looked at seems to run. Sets late and cause, as wait_ready does.
stays_up() {
	speak
	_began=$(date +%s)
	_before=$(restarts "$1" "$2")
	for _ in 1 2 3 4 5 6 7 8 9 10; do
		sleep 1
		case $1 in
		systemd) systemctl is-active --quiet "$2.service" && [ "$(restarts "$1" "$2")" = "$_before" ] ;;
		*) "/etc/init.d/$2" status >/dev/null 2>&1 ;;
		esac || { name_exits; return 1; }
	done
}

# has_drop_ins NAME: systemd does not notice a first drop-in by itself, so NeedDaemonReload is not enough for such a unit.
has_drop_ins() { [ -d "/etc/systemd/system/$1.service.d" ] || [ -d "/run/systemd/system/$1.service.d" ]; }

# is_untouched NAME: whether a unit was enabled here, systemd knows that, and the unit has since got neither a start, a
# change nor a drop-in. Its first start needs no reload, which would cost half as much as the start itself.
is_untouched() {
	recorded "enabled $1" && ! recorded "started $1" && ! may_restart "$1" 0 && ! has_drop_ins "$1" &&
		[ "$(systemctl show -p WantedBy "$1.service")" != WantedBy= ]
}

# enable_service MANAGER NAME: `systemctl enable` reloads all units. Services that stay stopped share one reload instead,
# at the first start. With --no-reload, newer releases of systemd would call every unit outdated until then.
enable_service() {
	if [ "$1" != systemd ] || [ -n "$stale$active$_do" ] || has_drop_ins "$2"; then control "$1" enable "$2"; return; fi
	SYSTEMD_OFFLINE=1 timeout "$limit" systemctl enable "$2.service" || return

	# systemd keeps the old state of a unit that another one refers to.
	unit "$2" "$1"
	[ -n "$enabled" ] || systemctl daemon-reload
}

# was_started_by_package NAME: whether a unit has come up since this program began to install packages, as on Debian.
was_started_by_package() {
	case "${units_before-} " in " " | *":$1.service "*) return 1 ;; esac
	is_invoked "$1"
}

# apply_service ARGUMENTS…: those of `service`. Carries out _enable and _do, and waits until the service is ready.
apply_service() {
	[ -z "$_what" ] || say "$1" begin
	if [ -n "$_enable" ]; then
		record "enabled $2" || unwritten "$1" $S/manifest
		_out=$(enable_service "$3" "$2" 2>&1) || fail "$1" "cannot enable" "$_out"
	elif [ "$3" = systemd ] && [ -n "$stale$_do" ] && ! { [ "$stale$_do" = start ] && is_untouched "$2"; }; then
		systemctl daemon-reload
	fi
	# what did not do its work before a restart that only a change makes need not do it after, if others are missing
	_idle=
	if [ "$_do$8" = restart0 ] && [ -n "$4" ] && ! is_ready "$4"; then
		[ -n "${11}" ] && [ -z "$( (eval "${11}") 2>/dev/null)" ] || _idle=1
	fi
	if [ -n "$_do" ]; then
		[ "$_do" = restart ] && [ -z "$_others" ] || record "started $2" || unwritten "$1" $S/manifest
		[ "$6" = 0 ] || record "restarting $2" || unwritten "$1" $S/manifest
		[ -z "$_others" ] || _out=$(dismiss "$2" "${12}" 2>&1) || fail "$1" "cannot stop process$_others" "$_out"
		_out=$(exec 2>&1; if [ "$6" = 1 ]; then restart_foreign "$3" "$2"; else control "$3" "$_do" "$2"; fi) ||
			fail "$1" "cannot $_do" "$_out$nl$(why "$3" "$2" "${10}"; name_stopped_dependents "$2")"
	fi
	if [ -n "$_do" ] || { [ -n "$active" ] && [ "$8" = 1 ] && [ "$6" = 0 ]; }; then
		if [ -n "$_idle" ]; then stays_up "$3" "$2"; else wait_ready "$5" "$4" "$3" "$2" "${11}" "${12}"; fi ||
			fail "$1" "$late" "$(why "$3" "$2" "${10}"; name_stopped_dependents "$2")"
	fi
	# A process that was left running has not read its new files, so its restart stays due.
	if [ -e "$S/dirty/$2" ] && { [ -n "$_do$exiting" ] || [ -z "$active" ] || was_started_by_package "$2"; }; then
		rm -f "$S/dirty/$2"
	fi
	forget "$1" "restarting $2"
	if [ -z "$_what" ] && [ "$6" = 0 ] && was_started_by_package "$2"; then
		_what=start
		say "$1" does start
	fi
	if [ -n "$_what" ]; then say "$1" changed "$_what"; else say "$1" ok; fi
}

# remove_service INDEX NAME MANAGER: carries out _do and _disable, and enables the units in _replaced.
remove_service() {
	say "$1" begin
	[ -z "$_do" ] || _out=$(control "$3" stop "$2" 2>&1) || fail "$1" "cannot stop" "$_out"
	[ -z "$_disable" ] || _out=$(control "$3" disable "$2" 2>&1) || fail "$1" "cannot disable" "$_out"
	forget "$1" "started $2"
	forget "$1" "enabled $2"
	forget "$1" "restarting $2"
	rm -f "$S/dirty/$2"
	for _unit in $_replaced; do
		rm -f "/run/systemd/system/$_unit.d/mesosctl.conf"
		_out=$(systemctl enable "$_unit" 2>&1) || say "$1" note "cannot enable $_unit again: $(echo $_out)"
		forget "$1" "replaced $2 $_unit"
	done
	say "$1" changed "$_what"
}

# load_unit INDEX NAME: makes systemd read a new unit, or a masked one and its companions if _unmask is set.
load_unit() {
	_units=$2.service$masked_companions
	[ -z "$_unmask" ] || _out=$(systemctl unmask $_units 2>&1) || fail "$1" "cannot unmask" "$_out"
	# systemd 239 has already removed these masks, and rejects --runtime.
	for _unit in ${_unmask:+$_units}; do
		[ ! -c "/run/systemd/system/$_unit" ] || _out=$(systemctl unmask --runtime "$_unit" 2>&1) || fail "$1" "cannot unmask" "$_out"
	done
	systemctl daemon-reload
}

# --- For ../unmanaged_servers.sh ---

# dismiss SERVICE PORT: ends its strangers, and sees to it that no unit starts them again. What they have started themselves,
# such as tasks, lives on.
dismiss() {
	strangers "$1" "$2" | while read -r _pid _unit; do
		if starter "$_pid" "$_unit"; then
			mkdir -p "/run/systemd/system/$_unit.d" &&
				printf '[Service]\nKillMode=process\n' >"/run/systemd/system/$_unit.d/mesosctl.conf" &&
				record "replaced $1 $_unit" && systemctl daemon-reload && systemctl disable "$_unit" &&
				timeout "$limit" systemctl stop "$_unit" || exit 1
		fi
		_tries=0
		while kill -0 "$_pid" 2>/dev/null; do
			if [ $_tries -ge 120 ]; then kill -s KILL "$_pid"; elif [ $((_tries % 20)) = 0 ]; then kill "$_pid"; fi
			_tries=$((_tries + 1))
			command sleep 0.5
		done
	done
}
