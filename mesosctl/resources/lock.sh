# The host's lock, and the end of a program whose connection is gone. A part of the prelude: see prelude.sh.
#
# L has two lines:
#
#     RUN MACHINE EXPIRY PID OWNER    PID is the run's latest program on this host
#     SINCE BORN CLIENT ACTION           BORN is the start time of PID, CLIENT the process on the control machine
#
# L.step names the latest long step of a program. L.over names a run that has ended before its program.

# sleep SECONDS: every wait polls with it, so every wait ends with the connection. Work that must not be cut in the
# middle calls `command sleep`. The output of a step is captured, so the empty line goes to that of the main shell.
sleep() {
	_nap=$1
	while [ "$_nap" -gt 2 ] 2>/dev/null; do
		command sleep 2
		heartbeat
		_nap=$((_nap - 2))
	done
	command sleep "$_nap"
	heartbeat
}

# heartbeat: ends the program, also from a subshell, if nobody reads its output any more.
heartbeat() {
	(trap '' PIPE && { echo || exit 3; } >>/proc/$$/fd/1) 2>/dev/null && return
	[ $? = 3 ] || return 0
	kill -s PIPE $$
	exit 1
}

# process_start PID: sets _start, which tells a process from a later one with its id. Fails unless it is a live shell.
process_start() {
	{ read -r _start <"/proc/$1/stat"; } 2>/dev/null || return
	case $_start in *"sh) "[!Z]*) ;; *) return 1 ;; esac
	set -- ${_start##*) }
	_start=${20}
}

# read_lock: sets a variable for each field of L. Fails if the host is not locked.
read_lock() {
	_run= _machine= _until= _pid= _owner= _since= _born= _client= _action=
	[ -f $L ] || return
	{ read -r _run _machine _until _pid _owner && read -r _since _born _client _action; } <$L
	case $_until$_pid$_since in *[!0-9]*) _until= _pid= _since= ;; esac
}

# holder_works: whether another program of the lock's run is still at work here. Sets _step, what it last began.
holder_works() {
	_step=
	[ "${_pid:-0}" -gt 1 ] && [ "$_pid" != $$ ] && process_start "$_pid" && [ "${_born:-$_start}" = "$_start" ] || return
	[ ! -f $L.step ] || read -r _step <$L.step
	case $_step in "$_pid "*) _step=${_step#* } ;; *) _step= ;; esac
}

# say_holder KEY: the lock that read_lock has read, for engine/lock_holder.py.
say_holder() {
	_works=
	! holder_works || _works=$_pid
	_now=$(date +%s)
	say "$1" "$_run|$_machine|$_client|${_since:+$((_now - _since))}|$((${_until:-0} - _now))|$_works|$_owner|$_action|$_step"
	speak
}

# take_lock RUN MACHINE SECONDS OWNER CLIENT ACTION HELD: takes or renews the lock. With HELD 1 the run has it
# already, and must not take it again. Sets now and clock: the facts need the time too.
# The program releases the lock when it ends if `releasing` is set, if its connection is gone, or if its run has ended.
take_lock() {
	known_format
	read_lock
	if [ "$7" = 1 ] && [ "$_run" != "$1" ]; then
		cause=lock-lost
		fail lock "this run has lost its lock${_owner:+ to }$_owner"
	fi
	clock=$(date +%s.%N)
	[ ! -f $L ] || await_lock "$1" "$2"
	now=${clock%.*} locked_by=$1
	[ "$_run" = "$1" ] || _since=
	process_start $$ || _start=0
	_line="$1 $2 $((now + $3)) $$ $4$nl${_since:-$now} $_start $5 $6"
	trap 'releasing=1; exit 1' HUP PIPE
	trap leave EXIT
	if [ ! -f $L ]; then
		(set -C && printf '%s\n' "$_line" >$L) 2>/dev/null && return
		if read_lock && [ -n "$_run" ]; then locked_out; fi
	elif [ "$_run" = "$1" ]; then
		# in place, which saves a process; readers ignore what a longer text leaves after the second line
		{ printf '%s\n' "$_line" 1<>$L; } 2>/dev/null && return
	fi
	# by a program that says what is wrong
	_out=$({ printf '%s\n' "$_line" | tee $L.new >/dev/null && mv $L.new $L; } 2>&1) || fail lock "$_out"
}

# await_lock RUN MACHINE: fails while another control machine has the lock. One of this control machine is taken over, because
# its own lock file says that no other run of it is alive. A program that was left behind is waited for.
await_lock() {
	_waited=0
	while :; do
		[ "$_run" = "$1" ] || [ "$_machine" = "$2" ] || [ "${_until:-0}" -le "${clock%.*}" ] || locked_out
		holder_works || return 0
		[ $_waited -lt 240 ] || locked_out
		# a wait of that program ends within a moment
		[ $_waited != 4 ] || say_holder awaited
		sleep 0.5
		_waited=$((_waited + 1)) clock=$(date +%s.%N)
		read_lock
	done
}

locked_out() {
	say_holder held_by
	fail lock "it is locked by $_owner (run $_run)"
}

# leave: the end of a program that has the lock.
leave() {
	_over=
	[ ! -f $L.over ] || read -r _over <$L.over
	[ -z "$releasing" ] && [ "$_over" != "$locked_by" ] || drop_lock "$locked_by"
}

# drop_lock RUN: removes the lock if that run has it.
drop_lock() {
	read_lock && [ "$_run" = "$1" ] || return 0
	drop_empty_state
	rm -f $L.step $L.over $L
}

# drop_empty_state: a run makes S when it locks a new host. If it was refused or declined, it must leave nothing behind.
drop_empty_state() {
	[ ! -e $S/manifest ] || return 0
	for _entry in $S/* $S/*/*; do
		[ ! -e "$_entry" ] || [ -d "$_entry" ] || return 0
	done
	rmdir $S/original $S/dirty $S/upload $S 2>/dev/null || :
}

# unlock RUN: releases the lock of that run. If a program of it is still at work, that one will, and is reported.
unlock() {
	_waited=0
	while read_lock && [ "$_run" = "$1" ] && holder_works; do
		[ $_waited != 0 ] || echo "$1" >$L.over
		if [ $_waited = 15 ]; then say_holder held_by; return; fi
		command sleep 0.2
		_waited=$((_waited + 1))
	done
	drop_lock "$1"
}

# note_step INDEX: lets those who wait for this program know what it does.
note_step() {
	[ -z "${by-}" ] || { eval "printf '%s %s\n' $$ \"\$id_$1\"" >$L.step; } 2>/dev/null || :
}
