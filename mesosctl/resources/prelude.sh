# Functions that every program starts with. POSIX sh and coreutils; sed, grep and the tools of what is managed.
#
# Set by the head of the program: n (nonce of result lines), w (1: change, 0: dry run), d (1: send old content for
# diffs), hush (1: not of this resource, its content is secret), dirty (services that an earlier stage of a dry run would
# restart), limit (seconds a step may take), all_paths and all_packages (those of all its resources: one process reads
# their state, which holds until the program changes something), before_writing (1: this dry run decides which stages
# a run visits).
# S holds what is needed to undo everything: `manifest` (a line for each thing done), `original/` (what files held before)
# and `dirty/` (services whose process has not read its present configuration); and a log, `changes`. A later release that
# keeps other notes there puts a file `format` beside them.
S=/var/lib/mesosctl
L=/run/mesosctl.lock
nl='
'
told=
hush=
marks=
clock=
has_changed=
differs=
unread_paths=1
umask 077
LC_ALL=C
export LC_ALL
PATH=/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin
export PATH
cd /

# say INDEX STATUS [MESSAGE]: one result line. It waits for the next that cannot wait: that something takes long now, or
# has failed.
say() {
	told="$told$n $1 $2 ${3-}$nl"
	case $2 in begin) note_step "$1"; speak ;; failed) speak ;; changed) has_changed=1; log_change "$1" ;; pending) differs=1 ;; esac
}

# writes INDEX: whether the program may do work that is not reported as a change, such as tidying up after an interrupted
# run. A dry run says that there is some, so that the stage is not skipped.
writes() { [ "$w" = 1 ] || ! say "$1" unfinished; }

# log_change INDEX: adds a line to the host's log of changes, which `mesosctl audit --all` reads: the time, `by` (run,
# operator and action) and the resource. A full disk does not make the change fail.
log_change() {
	[ -n "${by-}" ] || return 0
	if [ -z "${logged-}" ] && [ -f $S/changes ] && [ "$(wc -l <$S/changes)" -gt 20000 ]; then
		tail -n 10000 $S/changes >$S/changes.new && mv $S/changes.new $S/changes
	fi 2>/dev/null
	logged=1
	eval "_id=\$id_$1"
	{ printf '%s\t%s\t%s\n' "$now" "$by" "$_id" >>$S/changes; } 2>/dev/null || :
}

# speak: sends the waiting lines together: sending each by itself would cost both sides a packet.
speak() {
	printf %s "$told"
	told=
}

# lines INDEX KIND: standard input as result lines of that kind.
lines() { sed "s/^/$n $1 $2 /"; }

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

# old INDEX PATH: the present content for a diff, base64, at most 256 KiB.
old() {
	if [ "$d$hush" = 1 ] && [ -f "$2" ]; then
		printf '%s %s old ' "$n" "$1"
		head -c 262144 "$2" | base64 -w 0
		echo
	fi
}

# known_format: ends the program, before it has written anything, where the notes in S are those of a later release.
known_format() {
	[ -e $S/format ] || return 0
	_format=
	read -r _format <$S/format || :
	[ "$_format" != 2 ] || return 0 # as 1, but releases up to 0.3 refuse it
	cause=unknown-format
	fail lock "$S is in format $_format, which this release of mesosctl does not support"
}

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

# durable PATHS: writes files and folders to the disk. An old `sync` takes no arguments.
durable() { sync "$@" 2>/dev/null || sync; }

# recorded LINE: whether the manifest has that line.
recorded() { case "$nl$manifest$nl" in *"$nl$1$nl"*) return 0 ;; *) return 1 ;; esac; }

# record LINE: adds it to the manifest, before the deed; all of it or nothing.
record() {
	recorded "$1" && return
	if ! printf '%s\n' "$1" >>$S/manifest; then
		truncate -s $((${#manifest} + (${#manifest} > 0))) $S/manifest
		return 1
	fi
	manifest="${manifest:+$manifest$nl}$1"
}

# forget INDEX LINE: removes it from the manifest, after the deed is undone.
forget() {
	recorded "$2" || return 0
	grep -vxF -e "$2" $S/manifest >$S/manifest.new || [ $? = 1 ] || unwritten "$1" $S/manifest.new
	durable $S/manifest.new
	mv $S/manifest.new $S/manifest
	manifest=$(cat $S/manifest)
}

# parents PATH: makes the missing folders above a path and records them.
parents() {
	_p=${1%/*}
	[ -n "$_p" ] || return 0
	[ ! -d "$_p" ] || return 0
	_m=$_p _made=
	while [ ! -d "${_m:-/}" ]; do
		record "created $_m" || return 1
		_made="$_m $_made"
		_m=${_m%/*}
	done
	(umask 022 && mkdir -p "$_p") || return
	label "$_made" || :
}

# keep PATH NAME: before the first change of a path, records that it is new, or keeps what it holds as original/NAME.
keep() {
	if recorded "created $1" || recorded "original $1"; then return; fi
	if [ -e "$1" ] && [ ! -c "$1" ]; then
		# The copy reaches the disk before the record: after a power cut, an empty one would be put back.
		cp -p "$1" "$S/original/$2" && durable "$S/original/$2" $S/original && record "original $1"
	else
		record "created $1"
	fi
}

# notify INDEX SERVICES: their process no longer has the present configuration. Called before the change, so that an
# interrupted run cannot lose it. `marks` has who said so first, as INDEX:SERVICE.
notify() {
	for _s in $2; do
		[ "$w" = 0 ] || [ -e "$S/dirty/$_s" ] || marks="$marks $1:$_s"
		[ "$w" = 0 ] || printf '' >"$S/dirty/$_s" || unwritten "$1" "$S/dirty/$_s"
		dirty="$dirty $_s "
	done
}

# place TEMPORARY PATH: rename; where the path is a mount point of its own (containers) write into it. The
# content reaches the disk first, and so does the record of what it replaces.
place() {
	durable "$1" ${manifest:+$S/manifest}
	mv -f "$1" "$2" 2>/dev/null && return
	grep -q " $2 " /proc/self/mountinfo 2>/dev/null || { mv -f "$1" "$2"; return; }
	cat "$1" >"$2" && rm -f "$1"
}

# label PATHS: SELinux contexts, where there are any. A first word -R means all that is in them, too.
label() {
	[ -e /sys/fs/selinux/enforce ] || return 0
	! command -v restorecon >/dev/null || restorecon $1
}

# temporary PATH: sets t, the name that new content is written to.
temporary() { t=${1%/*}/.${1##*/}.mesosctl-new; }

# destination PATH: sets _at, the file that gets the content, and t. A link is followed, unless it leads to a device:
# that is how a unit is masked or a file is silenced, and the host needs its /dev/null.
destination() {
	_at=$1
	if [ -L "$1" ] && [ ! -c "$1" ]; then _at=$(readlink -m "$1"); fi
	temporary "$_at"
}

# files PATHS: begins a batch of files and directories, and reads their state.
files() {
	tmps= placed=
	if [ -z "$has_changed" ] && [ -n "${all_paths-}" ]; then
		[ -n "$unread_paths" ] || return 0
		set -- "$all_paths"
		unread_paths=
	fi
	sums=$(sha256sum $1 2>/dev/null)
	stats=$(stat -L -c '%a %U:%G %n' $1 2>/dev/null)
}

# same MODE OWNER PATH: succeeds if mode and owner are right, according to `files`.
same() { case "$nl$stats$nl" in *"$nl$1 $2 $3$nl"*) return 0 ;; *) return 1 ;; esac; }

# put_file INDEX SUM MODE OWNER PATH NAME NOTIFY UMASK: succeeds when the content has to be written to $t.
put_file() {
	temporary "$5"
	_at=$5
	# /dev/null would pass for an empty file with the wrong mode
	_sums=$sums
	[ ! -c "$5" ] || _sums=
	case "$nl$_sums$nl" in
	*"$nl$2  $5$nl"*)
		if [ -e "$t" ] && writes "$1"; then rm -f "$t"; fi
		if same "$3" "$4" "$5"; then say "$1" ok; return 1; fi
		_why="mode and owner $(stat -L -c '%a %U:%G' "$5") become $3 $4"
		say "$1" does permissions
		notify "$1" "$7"
		if [ "$w" = 0 ]; then say "$1" pending "$_why"; return 1; fi
		_out=$({ chown "$4" "$5" && chmod "$3" "$5"; } 2>&1) || fail "$1" "cannot set mode and owner" "$_out"
		say "$1" changed "$_why"
		return 1
		;;
	esac
	[ ! -d "$5" ] || fail "$1" "$5 is a directory"
	_why=create
	[ ! -e "$5" ] || _why=change
	old "$1" "$5"
	notify "$1" "$7"
	if [ "$w" = 0 ]; then say "$1" pending $_why; return 1; fi
	destination "$5"
	parents "$_at" && keep "$5" "$6" || unwritten "$1" "$_at"
	[ ! -e "$t" ] || rm -f "$t"
	umask "$8"
	printf '' >"$t" || unwritten "$1" "$_at"
	umask 077
	tmps="$tmps $t"
	placed="$placed $1 $_why $t $_at $5"
}

# written STATUS INDEX: whether the content of the last file went to its temporary name.
written() { [ "$1" = 0 ] || unwritten "$2" "$_at"; }

# flush: renames all temporary files of the batch to their final names, if the tools that read them accept them.
flush() {
	[ -n "$tmps" ] || return 0
	durable $tmps ${manifest:+$S/manifest}
	_paths=
	set -- $placed
	while [ $# -ge 5 ]; do
		if ! acceptable "$1" "$5" "$3"; then
			label "$_paths"
			_step=$1 _path=$5
			while [ $# -gt 5 ]; do shift 5 && unnoted "$1" "$5"; done
			rejected "$_step" "$_path"
		fi
		mv -f "$3" "$4" 2>/dev/null || _out=$(place "$3" "$4" 2>&1) || fail "$1" "cannot replace $4" "$_out"
		say "$1" changed "$2"
		_paths="$_paths $4"
		shift 5
	done
	label "$_paths"
	tmps= placed=
}

# restore INDEX PATH NAME NOTIFY: restores the former content of a file, or removes the file.
restore() {
	if recorded "created $2"; then
		_why=remove
		say "$1" does remove
	elif recorded "original $2"; then
		_why="put the original back"
	else
		say "$1" ok
		return
	fi
	old "$1" "$2"
	notify "$1" "$4"
	if [ "$w" = 0 ]; then say "$1" pending "$_why"; return; fi
	if [ "$_why" = remove ]; then
		rm -f "$2" || fail "$1" "cannot remove $2"
		forget "$1" "created $2"
		ascend "$1" "$2"
	else
		temporary "$2"
		_out=$({ cp -p "$S/original/$3" "$t" && place "$t" "$2" && durable "${2%/*}/"; } 2>&1) || fail "$1" "cannot put the original back" "$_out"
		label "$2"
		forget "$1" "original $2"
		rm -f "$S/original/$3"
	fi
	say "$1" changed "$_why"
}

# ascend INDEX PATH: removes the empty folders above a path that were created here.
ascend() {
	_p=${2%/*}
	while [ -n "$_p" ] && recorded "created $_p" && rmdir "$_p" 2>/dev/null; do
		forget "$1" "created $_p"
		_p=${_p%/*}
	done
}

# block INDEX PATH NAME BEGIN END CONTENT MODE OWNER NOTIFY: CONTENT includes the marker lines; empty removes the block.
# A MODE that leaves nothing to group and others takes it from a file that is there, too, until the block goes.
block() {
	_has= _open=
	if [ -f "$2" ]; then
		[ -z "$6" ] || case $7 in *00) _open=$(stat -L -c %a "$2") ;; esac
		case $_open in *00) _open= ;; esac
		_has=$(sed -n "\\|^$4\$|,\\|^$5\$|p" "$2")
		case "$_has" in
		"" | *"$nl$5") ;;
		*) fail "$1" "$2 has the line '$4' but not the line '$5' that ends it; add or remove it by hand" ;;
		esac
	fi
	if [ "$_has" = "$6" ] && [ -z "$_open" ]; then say "$1" ok; return; fi
	if [ -z "$6" ]; then _why=remove; elif [ -z "$_has" ]; then _why=add; elif [ "$_has" != "$6" ]; then _why=change; else _why="mode $_open"; fi
	if [ -z "$6" ]; then say "$1" does remove; elif [ "$_has" = "$6" ]; then say "$1" does permissions; fi
	[ "$d$hush" != 1 ] || printf '%s\n' "$_has" | base64 -w 0 | { printf '%s %s old ' "$n" "$1"; cat; echo; }
	notify "$1" "$9"
	if [ "$w" = 0 ]; then say "$1" pending "$_why"; return; fi
	destination "$2"
	tmps=$t
	if [ -f "$_at" ]; then
		_was=$(printf '%s\n' "$manifest" | sed -n "s|^mode $2 ||p")
		_out=$(cp -p "$_at" "$t" 2>&1) || fail "$1" "cannot write $t" "$_out"
		sed "\\|^$4\$|,\\|^$5\$|d" "$_at" >"$t" || unwritten "$1" "$_at"
		if [ -s "$t" ] && [ -n "$(tail -c 1 "$t")" ]; then
			record "unended $2" && echo >>"$t" || unwritten "$1" "$_at"
		fi
		if [ -z "$6" ] && recorded "unended $2" && [ "$(tail -n 1 "$_at")" = "$5" ]; then
			_out=$(sed "\\|^$4\$|,\\|^$5\$|d" "$_at" | head -c -1) && printf %s "$_out" >"$t" || unwritten "$1" "$_at"
			forget "$1" "unended $2"
		fi
		if [ -n "$_open" ]; then
			[ -n "$_was" ] || record "mode $2 $_open" || unwritten "$1" "$_at"
			chmod go= "$t"
		elif [ -z "$6" ] && [ -n "$_was" ]; then
			chmod "$_was" "$t"
			forget "$1" "mode $2 $_was"
		fi
	else
		parents "$_at" && record "created $2" && printf '' >"$t" || unwritten "$1" "$_at"
		_out=$({ chown "$8" "$t" && chmod "$7" "$t"; } 2>&1) || fail "$1" "cannot set mode and owner" "$_out"
	fi
	[ -z "$6" ] || printf '%s\n' "$6" >>"$t" || unwritten "$1" "$_at"
	if [ ! -s "$t" ] && recorded "created $2"; then
		rm -f "$t" "$_at"
		forget "$1" "created $2"
		ascend "$1" "$2"
	else
		if ! acceptable "$1" "$2" "$t"; then
			[ -n "$_has" ] || forget "$1" "unended $2"
			rejected "$1" "$2"
		fi
		_out=$(place "$t" "$_at" 2>&1) || fail "$1" "cannot replace $2" "$_out"
		label "$_at"
	fi
	tmps=
	say "$1" changed "$_why"
}

# setting INDEX PATH KEY LINE PATTERN NOTIFY: LINE is the wanted `KEY=value`, PATTERN a basic regular expression for KEY.
setting() {
	if [ ! -f "$2" ]; then say "$1" ok "no $2"; return; fi
	_has=$(sed -n "/^[ 	]*$5[ 	]*=/{p;q;}" "$2")
	if [ "$_has" = "$4" ]; then say "$1" ok; return; fi
	notify "$1" "$6"
	if [ "$w" = 0 ]; then say "$1" pending "${_has:-nothing} becomes $4"; return; fi
	recorded "setting $2 $3" || { [ -z "$_has" ] || record "was $2 $3 $_has"; } && record "setting $2 $3" || unwritten "$1" "$2"
	edit "$1" "$2" "$5" "$4"
	say "$1" changed "${_has:-nothing} becomes $4"
}

# edit INDEX PATH PATTERN LINE: the first line for the key becomes LINE (empty: goes away), or LINE is appended.
edit() {
	temporary "$2"
	tmps=$t
	_out=$(cp -p "$2" "$t" 2>&1) || fail "$1" "cannot write $t" "$_out"
	awk -v pattern="^[ \t]*$3[ \t]*=" -v line="$4" '
		!done && $0 ~ pattern { done = 1; if (line != "") print line; next }
		{ print }
		END { if (!done && line != "") print line }' "$2" >"$t" || unwritten "$1" "$2"
	_out=$(place "$t" "$2" 2>&1) || fail "$1" "cannot replace $2" "$_out"
	label "$2"
	tmps=
}

# unsetting INDEX PATH KEY PATTERN NOTIFY: restores the former line.
unsetting() {
	if ! recorded "setting $2 $3" || [ ! -f "$2" ]; then say "$1" ok; return; fi
	_was=$(printf '%s\n' "$manifest" | sed -n "s|^was $2 $4 ||p")
	notify "$1" "$5"
	if [ "$w" = 0 ]; then say "$1" pending "back to ${_was:-nothing}"; return; fi
	edit "$1" "$2" "$4" "$_was"
	forget "$1" "setting $2 $3"
	[ -z "$_was" ] || forget "$1" "was $2 $3 $_was"
	say "$1" changed "back to ${_was:-nothing}"
}

# link INDEX PATH TARGET NOTIFY
link() {
	if [ -L "$2" ] && [ "$(readlink "$2")" = "$3" ]; then say "$1" ok; return; fi
	[ ! -d "$2" ] || [ -L "$2" ] || fail "$1" "$2 is a directory"
	notify "$1" "$4"
	if [ "$w" = 0 ]; then say "$1" pending "link to $3"; return; fi
	_name=$(printf '%s' "$2" | tr / %)
	temporary "$2"
	_out=$({ parents "$2" && keep "$2" "$_name" && ln -sfn "$3" "$t" && mv -fT "$t" "$2"; } 2>&1) || fail "$1" "cannot link" "$_out"
	open_state
	say "$1" changed "link to $3"
}

# account INDEX NAME HOME: a user that exists with another login group stays as it is, and gets a group of its name.
account() {
	_login=$(id -gn "$2" 2>&1) || id "$2" >/dev/null 2>&1 || _login=
	_group="--gid $2"
	[ "$_login" = "$2" ] || getent group "$2" >/dev/null || _group=--user-group
	if [ -n "$_login" ] && [ "$_group" != --user-group ]; then say "$1" ok; return; fi
	_why="create${_login:+ its group}"
	if [ "$w" = 0 ]; then say "$1" pending "$_why"; return; fi
	if [ -n "$_login" ]; then
		_out=$(groupadd --system "$2" 2>&1) || fail "$1" "cannot create the group" "$_out"
	else
		_out=$(useradd --system $_group --home-dir "$3" --no-create-home --shell /usr/sbin/nologin "$2" 2>&1) || fail "$1" "cannot create the user" "$_out"
		record "user $2" || unwritten "$1" $S/manifest
	fi
	say "$1" changed "$_why"
}

# fingerprint FOLDER: a checksum of the names, sizes, modes, owners and times of what an archive brought. Reading the
# content would take too long for every run.
fingerprint() {
	find "$1" -name __pycache__ -prune -o -type f ! -name '.mesosctl-*' -printf '%P %s %m %U %Ts\n' 2>/dev/null | sort | cksum
}

# note_edits INDEX FOLDER: says if the unpacked files were changed. They stay, because the change may be an urgent patch.
note_edits() {
	[ -f "$2/.mesosctl-files" ] && read -r _unpacked <"$2/.mesosctl-files" || return 0
	[ "$(fingerprint "$2")" != "$_unpacked" ] || return 0
	say "$1" note "files in $2 were changed or deleted; to restore them, delete $2/.mesosctl-archive and run bootstrap"
}

# is_emptied FOLDER: whether a power cut has taken the content of what was unpacked. Up to 0.5, only the marker was synced.
# The fingerprint is written after all other files, so it is among those that are lost. facts/host.sh asks the same.
is_emptied() { [ -f "$1/.mesosctl-files" ] && ! read -r _unpacked <"$1/.mesosctl-files"; }

# archive INDEX SUM PATH OWNER NOTIFY WARM_UP: unpacks the uploaded tarball.
archive() {
	_has=
	[ ! -f "$3/.mesosctl-archive" ] || is_emptied "$3" || read -r _has <"$3/.mesosctl-archive"
	if [ "$_has" = "$2" ]; then
		[ -n "${only_restarts-}" ] || note_edits "$1" "$3"
		say "$1" ok
		return
	fi
	notify "$1" "$5"
	if [ "$w" = 0 ]; then say "$1" pending unpack; return; fi
	say "$1" begin
	_new=$3.mesosctl-new
	rm -rf "$_new"
	_is=$(sha256sum "$S/upload/$2" 2>&1) || fail "$1" "the archive did not arrive" "$_is"
	[ "${_is%% *}" = "$2" ] || fail "$1" "the archive that arrived has another SHA-256: ${_is%% *}"
	# a leading `./` counts as a folder level
	case $(tar -tf "$S/upload/$2" 2>/dev/null | head -n 1) in ./*) _levels=2 ;; *) _levels=1 ;; esac
	_out=$({ parents "$3" && (umask 022 && mkdir "$_new" && tar -xf "$S/upload/$2" -C "$_new" --strip-components=$_levels --no-same-owner) &&
		chown -R "$4" "$_new" && chmod 0755 "$_new"; } 2>&1) || fail "$1" "cannot unpack" "$_out"
	fingerprint "$_new" >"$_new/.mesosctl-files" && printf '%s\n' "$2" >"$_new/.mesosctl-archive" || unwritten "$1" "$_new/"
	# The marker counts only under the folder's final name, so everything reaches the disk before the rename.
	durable -f "$_new"
	if [ -e "$3" ]; then
		recorded "created $3" || [ -f "$3/.mesosctl-archive" ] || fail "$1" "$3 exists and was not unpacked here"
		rm -rf "$3.mesosctl-old"
		mv "$3" "$3.mesosctl-old"
	fi
	open_state
	record "created $3" || unwritten "$1" $S/manifest
	mv "$_new" "$3" || fail "$1" "cannot replace $3"
	durable $S/manifest "${3%/*}/"
	label "-R $3"
	rm -rf "$3.mesosctl-old" "$S/upload/$2"
	[ -z "$6" ] || (cd "$3" && umask 022 && exec flock -s . nice timeout 120 sh -c "$6" &) >/dev/null 2>&1
	say "$1" changed unpack
}

# remove_unpacked PATH: waits for a warm-up, which would create folders again.
remove_unpacked() {
	[ ! -d "$1" ] || flock -w 120 "$1" true 2>/dev/null
	rm -rf "$1"
}

# unarchive INDEX PATH
unarchive() {
	if ! recorded "created $2"; then say "$1" ok; return; fi
	if [ "$w" = 0 ]; then say "$1" pending remove; return; fi
	remove_unpacked "$2"
	forget "$1" "created $2"
	ascend "$1" "$2"
	say "$1" changed remove
}

# notes INDEX TEXT: tells the lines `note: …` of what a check printed. Most print none, and processes cost time.
notes() { case $2 in *"note: "*) printf '%s\n' "$2" | sed -n "s/^note: /$n $1 note /p" ;; esac; }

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
	if [ "$w" = 0 ]; then say "$1" pending; return; fi
	say "$1" begin
	_out=$(exec 2>&1; eval "$3") || fail "$1" "failed with status $?" "$_out"
	_out=$(exec 2>&1; eval "$2") || fail "$1" "was done, but its check still fails" "$_out"
	notes "$1" "$_out"
	say "$1" changed
}

# uncommand INDEX CHECK REVERT NOTIFY: undoes the state if the host has it.
uncommand() {
	if [ -z "$3" ] || ! (eval "$2") >/dev/null 2>&1; then say "$1" ok; return; fi
	notify "$1" "$4"
	if [ "$w" = 0 ]; then say "$1" pending revert; return; fi
	_out=$( (eval "$3") 2>&1) || fail "$1" "cannot be taken back" "$_out"
	say "$1" changed revert
}
