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
		if [ -e "$t" ] && writes "$1"; then discard "$t"; fi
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
	stage_file "$@"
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
	set_permissions "$@"
}

# same MODE OWNER PATH: succeeds if mode and owner are right, according to `files`.
same() { case "$nl$stats$nl" in *"$nl$1 $2 $3$nl"*) return 0 ;; *) return 1 ;; esac; }

# restore INDEX PATH NAME NOTIFY: restores the former content of a file, or removes the file. What the site has written
# into a shared file stays.
restore() {
	_site_lines= _is_site_file=
	if recorded "created $2" || recorded "original $2"; then read_site_lines "$1" "$2"; fi
	announce_restoration "$1" "$2" || return 0

	old "$1" "$2"
	notify "$1" "$4"
	if is_dry_run; then say "$1" pending "$_why"; return; fi
	restore_file "$@"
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

# link INDEX PATH TARGET NOTIFY
link() {
	if [ -L "$2" ] && [ "$(readlink "$2")" = "$3" ]; then say "$1" ok; return; fi

	[ ! -d "$2" ] || [ -L "$2" ] || fail "$1" "$2 is a directory"
	notify "$1" "$4"
	if is_dry_run; then say "$1" pending "link to $3"; return; fi
	create_link "$@"
}

# temporary PATH: sets t, the name that new content is written to.
temporary() { t=${1%/*}/.${1##*/}.mesosctl-new; }
