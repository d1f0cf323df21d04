# The prelude: the shell functions with which a program checks and changes a host. program.py sends those that a program
# needs, without comments. They use POSIX sh, coreutils, sed, grep, awk, and the tools of what they manage.
#
# This file has what all resources share, and the two simplest: commands and accounts. The others have a file each, such
# as files.sh, blocks.sh, packages.sh and services.sh.
#
# A program calls one function for each resource. Its first argument is the resource's INDEX, and it takes these steps:
#   1. Look. If the host is as declared, `say INDEX ok`.
#   2. `notify` the services that will have to restart.
#   3. In a dry run, `say INDEX pending`, and stop here. A dry run is not sent what follows `if is_dry_run; then … return; fi`.
#   4. `record` how to undo the change, make it, and `say INDEX changed`. Or `fail`, which ends the program.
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

# command_ INDEX CHECK APPLY NOTIFY [PLAIN]: `exec` redirects, because bash would start another process for a nested
# subshell. A PLAIN check prints nothing and cannot affect this shell, so it needs none.
command_() {
	if [ -n "${5-}" ] && eval "$2" 2>/dev/null; then say "$1" ok; return; fi
	if _out=$(exec 2>/dev/null; eval "$2"); then
		notes "$1" "$_out"
		say "$1" ok
		return
	fi

	notify "$1" "$4"
	if is_dry_run; then say "$1" pending; return; fi

	say "$1" begin
	_out=$(exec 2>&1; eval "$3") || fail "$1" "failed with status $?" "$_out"
	reread_manifest "$3"
	_out=$(exec 2>&1; eval "$2") || fail "$1" "was done, but its check still fails" "$_out"
	notes "$1" "$_out"
	say "$1" changed
}

# uncommand INDEX CHECK REVERT NOTIFY: undoes the state if the host has it.
uncommand() {
	if [ -z "$3" ] || ! (eval "$2") >/dev/null 2>&1; then say "$1" ok; return; fi

	notify "$1" "$4"
	if is_dry_run; then say "$1" pending revert; return; fi

	_out=$( (eval "$3") 2>&1) || fail "$1" "cannot be taken back" "$_out"
	reread_manifest "$3"
	say "$1" changed revert
}

# reread_manifest SCRIPT: later resources must not act on a line that this script has removed in its subshell.
reread_manifest() { case $1 in *"forget "*) manifest=$(cat $S/manifest 2>/dev/null) || : ;; esac; }

# notes INDEX TEXT: tells the lines `note: …` of what a check printed. Most print none, and processes cost time.
notes() { case $2 in *"note: "*) printf '%s\n' "$2" | sed -n "s/^note: /$n $1 note /p" ;; esac; }

# account INDEX NAME HOME: a user that exists with another login group stays as it is, and gets a group of its name.
account() {
	_login=$(id -gn "$2" 2>&1) || id "$2" >/dev/null 2>&1 || _login=
	_group="--gid $2"
	[ "$_login" = "$2" ] || getent group "$2" >/dev/null || _group=--user-group
	if [ -n "$_login" ] && [ "$_group" != --user-group ]; then say "$1" ok; return; fi

	_why="create${_login:+ its group}"
	if is_dry_run; then say "$1" pending "$_why"; return; fi

	if [ -n "$_login" ]; then
		_out=$(groupadd --system "$2" 2>&1) || fail "$1" "cannot create the group" "$_out"
	else
		_out=$(useradd --system $_group --home-dir "$3" --no-create-home --shell /usr/sbin/nologin "$2" 2>&1) || fail "$1" "cannot create the user" "$_out"
		record "user $2" || unwritten "$1" $S/manifest
	fi
	say "$1" changed "$_why"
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

# log_change INDEX: adds a line to the host's log of changes, which `mesosctl audit --all` reads: the time, `by` (run,
# operator and action) and the resource. A full disk does not make the change fail.
log_change() {
	[ -n "${by-}" ] || return 0

	# Once a program, a long log loses its older half, except what tells a revocation where operators' keys are.
	if [ -z "${logged-}" ] && [ -f $S/changes ] && [ "$(wc -l <$S/changes)" -gt 20000 ]; then
		{ head -n -10000 $S/changes | grep ' operator in '; tail -n 10000 $S/changes; } >$S/changes.new &&
			mv $S/changes.new $S/changes
	fi 2>/dev/null
	logged=1

	eval "_id=\$id_$1"
	{ printf '%s\t%s\t%s\n' "$now" "$by" "$_id" >>$S/changes; } 2>/dev/null || :
}

# fail INDEX MESSAGE [OUTPUT]: reports and ends the program; what follows is reported as skipped by the control machine. The
# caller sets `cause` where it knows the id of the cause (see engine/failure_causes.py).
fail() {
	[ -z "${cause-}" ] || say cause "$cause"
	[ -z "${3-}" ] || printf '%s\n' "$3" | tail -n 40 | lines "$1" out
	say "$1" failed "$2"

	[ -z "${tmps-}" ] || rm -f $tmps
	exit 1
}

# unwritten INDEX PATH: fails because PATH, or a note on it below S, could not be written. The reason is what a trial
# says: not every shell tells why a redirection or its printf failed.
unwritten() {
	_p=${2%/*}
	while [ ! -d "${_p:-/}" ]; do _p=${_p%/*}; done

	_out=$(head -c 65536 /dev/zero | tee "$S/.mesosctl-trial" "$_p/.mesosctl-trial" 2>&1 >/dev/null)
	rm -f "$S/.mesosctl-trial" "$_p/.mesosctl-trial"
	fail "$1" "cannot write $2" "$_out"
}

# --- The state folder ---

# open_state: makes S and reads the manifest.
open_state() {
	known_format
	manifest=
	if [ -d $S ]; then
		[ ! -f $S/manifest ] || manifest=$(cat $S/manifest)
	elif [ "$w" = 1 ]; then
		mkdir -p $S/original $S/dirty $S/upload
	fi
}

# known_format: ends the program, before it has written anything, where the notes in S are those of a later release.
known_format() {
	[ -e $S/format ] || return 0
	_format=
	read -r _format <$S/format || :

	# Format 2 is the same as 1. It only makes releases up to 0.3 refuse the host.
	[ "$_format" != 2 ] || return 0

	cause=unknown-format
	fail lock "$S is in format $_format, which this release of mesosctl does not support"
}

# recorded LINE: whether the manifest has that line.
recorded() { case "$nl$manifest$nl" in *"$nl$1$nl"*) return 0 ;; *) return 1 ;; esac; }

# record LINE: adds it to the manifest, before the deed; all of it or nothing.
record() {
	recorded "$1" && return

	# A full disk can leave half a line, which is cut off again.
	if ! printf '%s\n' "$1" >>$S/manifest; then
		truncate -s $((${#manifest} + (${#manifest} > 0))) $S/manifest
		return 1
	fi
	manifest="${manifest:+$manifest$nl}$1"
}

# forget INDEX LINE: removes it from the manifest, after the deed is undone.
forget() {
	recorded "$2" || return 0

	# grep's status is 1 if no line is left.
	grep -vxF -e "$2" $S/manifest >$S/manifest.new || [ $? = 1 ] || unwritten "$1" $S/manifest.new
	durable $S/manifest.new
	mv $S/manifest.new $S/manifest
	manifest=$(cat $S/manifest)
}

# notify INDEX SERVICES: their process no longer has the present configuration. Called before the change, so that an
# interrupted run cannot lose it.
notify() {
	for _s in $2; do
		if ! is_dry_run; then
			# A change that is then rejected takes back only its own marks.
			[ -e "$S/dirty/$_s" ] || marks="$marks $1:$_s"
			printf '' >"$S/dirty/$_s" || unwritten "$1" "$S/dirty/$_s"
		fi
		dirty="$dirty $_s "
	done
}

# durable PATHS: writes files and folders to the disk. An old `sync` takes no arguments.
durable() { sync "$@" 2>/dev/null || sync; }
