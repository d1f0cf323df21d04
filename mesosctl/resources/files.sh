# Whole files and links. A part of the prelude: see prelude.sh.
#
# Files come in batches, to save processes: `files` reads the state of all, `put_file` prepares each that differs under a
# temporary name, and `flush` puts them in place. Nobody ever sees half a file.

# files PATHS: begins a batch of files and directories, and reads their state.
files() {
	tmps= placed=

	# Until something changes, one reading of all the program's paths serves every batch.
	if [ -z "$has_changed" ] && [ -n "${all_paths-}" ]; then
		[ -n "$unread_paths" ] || return 0
		set -- "$all_paths"
		unread_paths=
	fi

	sums=$(sha256sum $1 2>/dev/null)
	stats=$(stat -L -c '%a %U:%G %n' $1 2>/dev/null)
}

# put_file INDEX SUM MODE OWNER PATH NAME NOTIFY UMASK: succeeds if the caller has to write the content to $t, and to
# call `written`. NAME is that of the copy in original/.
put_file() {
	_file_sum=$2 _file_mode=$3 _file_owner=$4 _file_path=$5 _file_copy=$6 _file_readers=$7 _file_umask=$8
	temporary "$_file_path"
	_at=$_file_path

	if has_content "$_file_sum" "$_file_path" || has_own_content "$1" "$_file_sum" "$_file_path"; then
		# An interrupted run may have left its temporary file.
		if [ -e "$t" ] && writes "$1"; then rm -f "$t"; fi
		put_permissions "$1" "$_file_mode" "$_file_owner" "$_file_path" "$_file_readers"
		return 1
	fi

	[ ! -d "$_file_path" ] || fail "$1" "$_file_path is a directory"
	_why=create
	[ ! -e "$_file_path" ] || _why=change
	if [ -z "$_site_lines" ]; then
		old "$1" "$_file_path"
	elif sends_diffs; then
		say "$1" old "$(select_lines own <"$_file_path" | base64 -w 0)"
	fi
	notify "$1" "$_file_readers"
	if is_dry_run; then say "$1" pending $_why; return 1; fi

	[ -z "${merge_source-}" ] || require_merged_text "$1" "$_file_path" "$(cat "$_file_path" 2>/dev/null | sha256sum)"
	# A file that the site has rewritten is the new original. Lines that stay in the file need no copy.
	[ -z "$_is_site_file" ] || leave_to_site "$1" "$_file_path"
	[ -z "$_site_lines" ] || recorded "original $_file_path" || record "created $_file_path" || unwritten "$1" "$_at"

	destination "$_file_path"
	parents "$_at" && keep "$_file_path" "$_file_copy" || unwritten "$1" "$_at"

	# The umask gives a new file its mode without a process for chmod.
	[ ! -e "$t" ] || rm -f "$t"
	umask "$_file_umask"
	printf '' >"$t" || unwritten "$1" "$_at"
	umask 077

	tmps="$tmps $t"
	placed="$placed $1 $_why $t $_at $_file_path"
}

# has_content SUM PATH: whether the file has that SHA-256, according to `files`.
has_content() {
	# /dev/null would pass for an empty file with the wrong mode.
	[ ! -c "$2" ] || return 1
	case "$nl$sums$nl" in *"$nl$1  $2$nl"*) return 0 ;; *) return 1 ;; esac
}

# has_own_content INDEX SUM PATH: whether the file has that SHA-256 without the site's lines. See `read_site_lines`.
has_own_content() {
	read_site_lines "$1" "$3"
	[ -n "$_site_lines" ] && [ "$(select_lines own <"$3" | sha256sum)" = "$2  -" ]
}

# put_permissions INDEX MODE OWNER PATH NOTIFY: for a file whose content is right.
put_permissions() {
	if same "$2" "$3" "$4"; then say_unchanged "$1" old "$4"; return; fi

	_why="mode and owner $(stat -L -c '%a %U:%G' "$4") become $2 $3"
	say "$1" does permissions
	notify "$1" "$5"
	if is_dry_run; then say "$1" pending "$_why"; return; fi

	_out=$({ chown "$3" "$4" && chmod "$2" "$4"; } 2>&1) || fail "$1" "cannot set mode and owner" "$_out"
	say "$1" changed "$_why"
}

# same MODE OWNER PATH: succeeds if mode and owner are right, according to `files`.
same() { case "$nl$stats$nl" in *"$nl$1 $2 $3$nl"*) return 0 ;; *) return 1 ;; esac; }

# written STATUS INDEX: whether the content of the last file went to its temporary name. The site's lines follow it.
written() {
	[ "$1" = 0 ] || unwritten "$2" "$_at"
	[ -z "$_site_lines" ] || printf '%s\n' "$_site_lines" >>"$t" || unwritten "$2" "$_at"
}

# flush: renames all temporary files of the batch to their final names, if the tools that read them accept them.
flush() {
	[ -n "$tmps" ] || return 0
	durable $tmps ${manifest:+$S/manifest}

	# Five words for each file: INDEX, create or change, the temporary name, the destination, and the declared path.
	_paths=
	set -- $placed
	while [ $# -ge 5 ]; do
		if ! acceptable "$1" "$5" "$3"; then
			# The files before this one stay in place. This one and the rest do not come about.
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

# restore INDEX PATH NAME NOTIFY: restores the former content of a file, or removes the file. What the site has written
# into a shared file stays.
restore() {
	_site_lines= _is_site_file=
	if recorded "created $2" || recorded "original $2"; then read_site_lines "$1" "$2"; fi
	announce_restoration "$1" "$2" || return 0

	old "$1" "$2"
	notify "$1" "$4"
	if is_dry_run; then say "$1" pending "$_why"; return; fi

	[ -z "${merge_source-}" ] || require_merged_text "$1" "$2" "$(cat "$2" 2>/dev/null | sha256sum)"
	# A shared file may be the site's link. Any other link may be our own, whose target must stay.
	_at=$2
	if [ -n "${merge_source-}" ] || find_own_lines "$2"; then destination "$2"; else temporary "$2"; fi

	case $_why in
	remove)
		rm -f "$_at" "$2" || fail "$1" "cannot remove $2"
		forget "$1" "created $2"
		ascend "$1" "$2"
		;;
	put*)
		_out=$({ cp -p "$S/original/$3" "$t" && place "$t" "$_at" && durable "${_at%/*}/"; } 2>&1) || fail "$1" "cannot put the original back" "$_out"
		label "$_at"
		forget "$1" "original $2"
		rm -f "$S/original/$3"
		;;
	*)
		tmps=$t
		_out=$({ write_remainder "$2" "$S/original/$3" && place "$t" "$_at" && durable "${_at%/*}/"; } 2>&1) || fail "$1" "cannot replace $2" "$_out"
		tmps=
		label "$_at"
		leave_to_site "$1" "$2"
		;;
	esac
	say "$1" changed "$_why"
}

# announce_restoration INDEX PATH: sets _why. If the file needs no change, it reports that and fails.
announce_restoration() {
	if ! recorded "created $2" && ! recorded "original $2"; then
		say "$1" ok
		return 1
	elif [ -n "$_is_site_file" ] || [ "${merge_undo-}" = leave ]; then
		if writes "$1"; then leave_to_site "$1" "$2"; fi
		say "$1" ok
		return 1
	elif [ -n "$_site_lines" ] || [ "${merge_undo-}" = write ]; then
		_why="remove only mesosctl's settings"
	elif recorded "created $2"; then
		_why=remove
		say "$1" does remove
	else
		_why="put the original back"
	fi
}

# write_remainder PATH ORIGINAL: writes to $t all of the file that is the site's. A private file stays private, because
# the site may have added a password.
write_remainder() {
	if [ -z "$_site_lines" ]; then
		cp -p "$1" "$t" && printf %s "$merge_remainder" >"$t"
	elif recorded "created $1"; then
		cp -p "$1" "$t" && printf '%s\n' "$_site_lines" >"$t"
	else
		_text=$(cat "$2") && cp -p "$2" "$t" || return
		if is_private "$(stat -L -c %a "$1")"; then chmod go= "$t" || return; fi
		printf '%s\n' "$_text" "$_site_lines" >"$t"
	fi
}

# link INDEX PATH TARGET NOTIFY
link() {
	if [ -L "$2" ] && [ "$(readlink "$2")" = "$3" ]; then say "$1" ok; return; fi

	[ ! -d "$2" ] || [ -L "$2" ] || fail "$1" "$2 is a directory"
	notify "$1" "$4"
	if is_dry_run; then say "$1" pending "link to $3"; return; fi

	_name=$(printf '%s' "$2" | tr / %)
	temporary "$2"
	_out=$({ parents "$2" && keep "$2" "$_name" && ln -sfn "$3" "$t" && mv -fT "$t" "$2"; } 2>&1) || fail "$1" "cannot link" "$_out"

	# The subshell has added to the manifest.
	open_state
	say "$1" changed "link to $3"
}

# --- What blocks, directories and archives need too ---

# destination PATH: sets _at, the file that gets the content, and t. A link is followed, unless it leads to a device:
# that is how a unit is masked or a file is silenced, and the host needs its /dev/null.
destination() {
	_at=$1
	if [ -L "$1" ] && [ ! -c "$1" ]; then _at=$(readlink -m "$1"); fi
	temporary "$_at"
}

# temporary PATH: sets t, the name that new content is written to.
temporary() { t=${1%/*}/.${1##*/}.mesosctl-new; }

# place TEMPORARY PATH: rename; where the path is a mount point of its own (containers) write into it. The
# content reaches the disk first, and so does the record of what it replaces.
place() {
	durable "$1" ${manifest:+$S/manifest}
	mv -f "$1" "$2" 2>/dev/null && return
	grep -q " $2 " /proc/self/mountinfo 2>/dev/null || { mv -f "$1" "$2"; return; }
	cat "$1" >"$2" && rm -f "$1"
}

# replace_content PATH: writes standard input to a file in one step. Its mode, owner and SELinux context stay.
replace_content() {
	destination "$1"
	[ ! -e "$t" ] || rm -f "$t"
	if [ -e "$_at" ]; then
		cp -a "$_at" "$t" && cat >"$t" && place "$t" "$_at"
	else
		(umask 022 && mkdir -p "${_at%/*}" && cat >"$t") && place "$t" "$_at" && label "$_at"
	fi || { rm -f "$t" && return 1; }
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

# parents PATH: makes the missing folders above a path and records them.
parents() {
	_p=${1%/*}
	[ -n "$_p" ] || return 0
	[ ! -d "$_p" ] || return 0

	_missing=$_p _made=
	while [ ! -d "${_missing:-/}" ]; do
		record "created $_missing" || return 1
		_made="$_missing $_made"
		_missing=${_missing%/*}
	done

	(umask 022 && mkdir -p "$_p") || return
	label "$_made" || :
}

# ascend INDEX PATH: removes the empty folders above a path that were created here.
ascend() {
	_p=${2%/*}
	while [ -n "$_p" ] && recorded "created $_p" && rmdir "$_p" 2>/dev/null; do
		forget "$1" "created $_p"
		_p=${_p%/*}
	done
}

# label PATHS: SELinux contexts, where there are any. A first word -R means all that is in them, too.
label() {
	[ -e /sys/fs/selinux/enforce ] || return 0
	! command -v restorecon >/dev/null || restorecon $1
}
