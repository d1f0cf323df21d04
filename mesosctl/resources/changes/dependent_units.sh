# Restarts a foreign service, and brings back the units that stop with it. systemd restarts them too, but gives up on
# them if the service fails once. See ../dependent_units.sh for how they are found.
#
# The file $S/NAME-units exists from before the restart until they run again. Its first line is `WRITER TIME`, where
# WRITER is the program's process, or `reported` once a run has failed because of the units. Each further line is
# `UNIT NEED STARTED ENABLED`. NEED is `required` or `optional`, and the last two are properties of the unit at TIME.

# restart_foreign MANAGER NAME: restarts a service after recording its dependents. `resume_dependents` must follow.
restart_foreign() {
	if ! {
		_stopping=$(list_dependents "$2") && _attached=$(list_attached_units "$2" | grep -vxF -e "$_stopping" || :) &&
			_stopping=$(list_dependents "$2" $_attached)
	}; then
		echo "systemctl does not tell which units would stop with $2"
		return 1
	fi
	_entries=$({
		list_recorded_dependents "$2"
		[ -z "$_stopping" ] || printf '%s\n' "$_stopping"
	} | awk '!seen[$1]++' | describe_dependents)
	if [ -n "$_entries" ]; then
		printf '%s\n' "$$ $(date +%s)" "$_entries" | replace_content "$S/$2-units" || return
	else
		rm -f "$S/$2-units"
	fi

	# The attached units would otherwise fail, and leave containers behind whose names block their next start.
	[ -z "$_attached" ] || timeout "$limit" systemctl stop -- $_attached
	control "$1" restart "$2"
}

# describe_dependents: turns lines that begin with `UNIT [NEED]` into those of the record.
describe_dependents() {
	while read -r _dependent _need _; do
		[ -n "$_need" ] || if runs_steadily "$_dependent"; then _need=required; else _need=optional; fi
		_started=$(show_property "$_dependent" ActiveEnterTimestampMonotonic)
		printf '%s\n' "$_dependent $_need $_started $(show_property "$_dependent" UnitFileState)"
	done
}

# is_job UNIT: whether a timer or a path unit starts it.
is_job() { case $(show_property "$1" TriggeredBy) in *.timer* | *.path*) ;; *) return 1 ;; esac; }

# runs_steadily UNIT: fails for a unit that may exit without our doing: a timer's job, or one that has just crashed.
runs_steadily() {
	systemctl is-active --quiet -- "$1" && ! is_job "$1" || return
	case $(show_property "$1" NRestarts) in "" | 0) return 0 ;; esac
	[ -z "$(find "/run/systemd/units/invocation:$1" -mmin -1 2>/dev/null)" ]
}

# list_recorded_dependents NAME: `UNIT NEED` for the recorded units, except those that somebody has since dealt with.
list_recorded_dependents() {
	[ -s "$S/$1-units" ] && read -r _writer _since <"$S/$1-units" || return 0
	if [ "$_writer" = reported ]; then
		# The operator has been told, and leaves them stopped by clearing their failures.
		_units=$(awk '$2 == "required" { print $1 }' "$S/$1-units")
		case $(systemctl is-active -- $_units) in *failed* | *activating*) ;; *) return 0 ;; esac
	fi

	_ailing=
	sed 1d "$S/$1-units" | while read -r _dependent _need _started _enabled; do
		if [ "$_writer" != $$ ]; then
			[ "$(show_property "$_dependent" UnitFileState)" = "$_enabled" ] && ! is_job "$_dependent" || continue
			# systemd itself stops a unit if one that it depends on exits.
			if was_stopped_again "$_dependent" "$_since" "$_started" && ! depends_on "$_dependent" $_ailing; then continue; fi
			runs_steadily "$_dependent" || _ailing="$_ailing $_dependent"
		fi
		printf '%s\n' "$_dependent $_need"
	done
}

# depends_on UNIT OTHER…: whether a unit stops with one of the others.
depends_on() {
	_needs=" $(systemctl show -p BindsTo -p Requires -p PartOf -- "$1" | tr '=\n' '  ')"
	shift
	for _other; do
		case $_needs in *" $_other "*) return 0 ;; esac
	done
	return 1
}

# was_stopped_again UNIT TIME STARTED: whether a unit has come back since it was recorded, and was then stopped. Its state
# cannot tell, because a stopped `docker run` often counts as failed.
was_stopped_again() {
	_jobs=$(journalctl --quiet -o export --since "@$2" "UNIT=$1" JOB_RESULT=done 2>/dev/null | sed -n 's/^JOB_TYPE=//p')
	# The first job is that of our restart.
	case $_jobs in *"${nl}stop") return 0 ;; ?*) return 1 ;; esac

	# Without a journal, it only shows whether the unit has run again.
	case $(show_property "$1" ActiveEnterTimestampMonotonic) in 0 | "$3") return 1 ;; esac
}

# list_unsteady_units UNIT…: those that do not stay active for three seconds. `docker run` needs a moment to fail.
list_unsteady_units() {
	_starts=$(for _dependent; do show_property "$_dependent" ActiveEnterTimestampMonotonic; done)
	command sleep 3
	for _started in $_starts; do
		systemctl is-active --quiet -- "$1" && [ "$(show_property "$1" ActiveEnterTimestampMonotonic)" = "$_started" ] ||
			printf ' %s' "$1"
		shift
	done
}

# start_dependents NAME: starts the recorded units. It fails if a required one stays down, and sets down_units to those.
start_dependents() {
	down_units=
	_entries=$(list_recorded_dependents "$1")
	[ -n "$_entries" ] || return 0
	_required=$(printf '%s\n' "$_entries" | sed -n 's/ required$//p')
	_optional=$(printf '%s\n' "$_entries" | sed -n 's/ optional$//p')

	# A unit that systemd has tried too often meanwhile would be refused.
	systemctl reset-failed -- $_required $_optional 2>/dev/null
	[ -z "$_optional" ] || systemctl start --no-block -- $_optional 2>/dev/null
	[ -n "$_required" ] || return 0

	# A first start may fail because Docker is still removing the unit's old container.
	for _ in 1 2 3; do
		timeout "$limit" systemctl start -- $_required 2>/dev/null
		_status=$?
		down_units=$(list_unsteady_units $_required)
		[ -n "$down_units" ] || return 0
		if [ $_status = 0 ] && [ "$(systemctl is-active -- $down_units | sort -u)" = inactive ]; then
			printf '%s\n' "note: after the restart of $1, these units started and then exited without an error (${down_units# })"
			return 0
		fi
		# A start that has timed out is not repeated.
		[ $_status != 124 ] || break
	done
	return 1
}

# resume_dependents NAME: ends a restart. The record stays if a unit does not run, so that the next run fails too.
resume_dependents() {
	if start_dependents "$1"; then rm -f "$S/$1-units"; return; fi
	sed -i '1s/^[^ ]*/reported/' "$S/$1-units"
	printf '%s\n' "These units ran before $1 restarted, and do not run now:$down_units" \
		"On the host, \`systemctl status$down_units\` shows why. Repair them, and run this again." \
		"To leave them stopped instead: systemctl stop$down_units; systemctl reset-failed$down_units"
	return 1
}

# name_stopped_dependents NAME: for a service that has not come up.
name_stopped_dependents() {
	_units=$(list_recorded_dependents "$1" | awk '{ printf " %s", $1 }')
	[ -z "$_units" ] || printf '%s\n' "These units have stopped with $1, and start when you repair it and run this again:$_units"
}
