# The prelude: the shell functions with which a program checks and changes a host. prelude.py sends those that a program
# needs, without comments. They use POSIX sh, coreutils, sed, grep, awk, and the tools of what they manage.
#
# This file has what all resources share, and the two simplest: commands and accounts. The others have a file each, such
# as files.sh, blocks.sh, packages.sh and services.sh.
#
# A program calls one function for each resource. Its first argument is the resource's INDEX, and it takes these steps:
#   1. Look. If the host is as declared, `say INDEX ok`.
#   2. `notify` the services that will have to restart.
#   3. In a dry run, `say INDEX pending`, and stop here.
#   4. `record` how to undo the change, make it, and `say INDEX changed`. Or `fail`, which ends the program.
#
# Step 4 is a function of its own, in the folder changes/. A dry run is sent nothing from that folder. The function gets
# the resource's arguments, and reads the variables that step 1 has set, such as _why, the description of the change.
#
# A function is sent if its name stands in the place of a command. shell_syntax.py lists the functions that take a callback.
#
# The head of the program sets the following. The first two are short, because every script that is sent uses them.
#   n               the nonce that begins each result line
#   w               write: 1 if the program may change the host, 0 in a dry run
#   wants_diffs     1: send old content, for the diffs of a plan
#   hush            1: but not of this resource, whose content is secret
#   dirty           the services that an earlier stage of a dry run would restart
#   limit           the seconds that a step may take
#   before_writing  1: this dry run decides which stages a run visits
#   all_paths, all_packages   those of all its resources, so that one process can read their state
#
# sh has no local variables. A name that begins with _ is scratch, which any call may overwrite.

# The state folder has what is needed to undo everything:
#   manifest   a line for each thing done
#   original/  what files held before
#   dirty/     a file for each service whose process has not read its present configuration
#   changes    a log
#   format     exists if a later release keeps other notes here
S=/var/lib/mesosctl
# The host's lock: see lock.sh.
L=/run/mesosctl.lock
nl='
'

# Result lines that have not been sent yet.
told=
hush=
# The first resource that notified each service, as words INDEX:SERVICE.
marks=
clock=
# Whether a resource has changed, or in a dry run would.
has_changed=
differs=
# Whether the state of all_paths has yet to be read.
unread_paths=1

# Nothing may depend on the environment of the login.
umask 077
LC_ALL=C
export LC_ALL
PATH=/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin
export PATH
cd /

# --- Commands and accounts ---

# command_ INDEX CHECK APPLY NOTIFY [PLAIN]
command_() {
	if run_check "$2" "${5-}"; then
		notes "$1" "$_out"
		say "$1" ok
		return
	fi

	notify "$1" "$4"
	if is_dry_run; then notes "$1" "$_out"; say "$1" pending; return; fi
	apply_command "$@"
}

# run_check CHECK PLAIN: sets _out to the check's output. `exec` redirects, because bash would start another process for
# a nested subshell. A PLAIN check prints nothing and cannot affect this shell, so it needs none.
run_check() {
	_out=
	if [ -n "$2" ]; then eval "$1" 2>/dev/null; else _out=$(exec 2>/dev/null; eval "$1"); fi
}

# uncommand INDEX CHECK REVERT NOTIFY: undoes the state if the host has it.
uncommand() {
	if [ -z "$3" ] || ! (eval "$2") >/dev/null 2>&1; then say "$1" ok; return; fi

	notify "$1" "$4"
	if is_dry_run; then say "$1" pending revert; return; fi
	revert_command "$@"
}

# notes INDEX TEXT: tells the lines `note: …` of what a command printed. Most print none, and processes cost time.
notes() { case $2 in *"note: "*) printf '%s\n' "$2" | sed -n "s/^note: /$n $1 note /p" ;; esac; }

# account INDEX NAME HOME: a user that exists with another login group stays as it is, and gets a group of its name.
account() {
	_login=$(id -gn "$2" 2>&1) || id "$2" >/dev/null 2>&1 || _login=
	_group="--gid $2"
	[ "$_login" = "$2" ] || getent group "$2" >/dev/null || _group=--user-group
	if [ -n "$_login" ] && [ "$_group" != --user-group ]; then say "$1" ok; return; fi

	_why="create${_login:+ its group}"
	if is_dry_run; then say "$1" pending "$_why"; return; fi
	create_account "$@"
}

# --- The mode of the program ---

# is_dry_run: whether the program may only look.
is_dry_run() { [ "$w" = 0 ]; }

# writes INDEX: whether the program may do work that is not reported as a change, such as tidying up after an interrupted
# run. A dry run says that there is some, so that the stage is not skipped.
writes() { [ "$w" = 1 ] || ! say "$1" unfinished; }

# sends_diffs: whether the old content of this resource may be sent to the control machine.
sends_diffs() { [ "$wants_diffs" = 1 ] && [ -z "$hush" ]; }

# --- Results ---

# say INDEX STATUS [MESSAGE]: one result line. Lines are collected in `told` until one cannot wait: that something
# takes long now, or has failed.
say() {
	told="$told$n $1 $2 ${3-}$nl"
	case $2 in
	begin) note_step "$1"; speak ;;
	failed) speak ;;
	changed) has_changed=1; log_change "$1" ;;
	pending) differs=1 ;;
	esac
}

# speak: sends the waiting lines together: sending each by itself would cost both sides a packet.
speak() {
	printf %s "$told"
	told=
}

# lines INDEX KIND: standard input as result lines of that kind.
lines() { sed "s/^/$n $1 $2 /"; }

# old INDEX PATH: the present content for a diff, base64, at most 256 KiB.
old() {
	if sends_diffs && [ -f "$2" ]; then
		printf '%s %s old ' "$n" "$1"
		head -c 262144 "$2" | base64 -w 0
		echo
	fi
}

# fail INDEX MESSAGE [OUTPUT]: reports and ends the program; what follows is reported as skipped by the control machine. The
# caller sets `cause` where it knows the id of the cause (see engine/failure_causes.py).
fail() {
	[ -z "${cause-}" ] || say cause "$cause"
	[ -z "${3-}" ] || printf '%s\n' "$3" | tail -n 40 | lines "$1" out
	say "$1" failed "$2"

	[ -z "${tmps-}" ] || discard $tmps
	exit 1
}

# --- The state folder ---

# open_state: makes S and reads the manifest.
open_state() {
	known_format
	manifest=
	if [ -d $S ]; then
		[ ! -f $S/manifest ] || manifest=$(cat $S/manifest)
	elif [ "$w" = 1 ]; then
		create_state
	fi
}

# known_format: ends the program, before it has written anything, where the notes in S are those of a later release.
known_format() {
	[ -e $S/format ] || return 0
	_format=
	read -r _format <$S/format || :

	# Format 2 is the same as 1. Releases up to 0.12 wrote it when they finalized an upgrade.
	[ "$_format" != 2 ] || return 0

	cause=unknown-format
	fail lock "$S is in format $_format, which this release of mesosctl does not support"
}

# recorded LINE: whether the manifest has that line.
recorded() { case "$nl$manifest$nl" in *"$nl$1$nl"*) return 0 ;; *) return 1 ;; esac; }

# notify INDEX SERVICES: their process no longer has the present configuration. Called before the change, so that an
# interrupted run cannot lose it.
notify() {
	for _s in $2; do
		is_dry_run || mark_dirty "$1" "$_s"
		dirty="$dirty $_s "
	done
}
