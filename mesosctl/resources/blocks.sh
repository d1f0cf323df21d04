# Our part of a file that others write too: a block between marker lines, or one setting. See prelude.sh.

# block INDEX PATH NAME BEGIN END CONTENT MODE OWNER NOTIFY: CONTENT includes the marker lines; empty removes the block.
# A MODE that leaves nothing to group and others takes it from a file that is there, too, until the block goes.
block() {
	_block_path=$2 _block_begin=$4 _block_end=$5 _block_wanted=$6 _block_mode=$7 _block_owner=$8 _block_readers=$9
	_block_range="\\|^$4\$|,\\|^$5\$|"

	read_block "$1" "$4"
	if is_same_text "$_block_present" "$_block_wanted" && [ -z "$_block_open_mode" ]; then
		is_dry_run || forget_removed_block "$1"
		say_unchanged "$1" send_old_block "$2"
		return
	fi

	announce_block "$1"
	notify "$1" "$_block_readers"
	if is_dry_run; then say "$1" pending "$_why"; return; fi
	write_block "$@"
}

# read_block INDEX BEGIN: sets _block_present, and _block_open_mode to the file's mode if that is too open for the block.
read_block() {
	_block_present= _block_open_mode=
	[ -f "$_block_path" ] || return 0

	if [ -n "$_block_wanted" ] && is_private "$_block_mode"; then
		_block_open_mode=$(stat -L -c %a "$_block_path")
		if is_private "$_block_open_mode"; then _block_open_mode=; fi
	fi

	# `git config --remove-section` can delete a block's first line. Nothing then shows where our settings begin.
	_block_present=$(sed -n -e "$_block_range{p;d;}" -e "\\|^$_block_end\$|p" "$_block_path")
	case $nl$_block_present in "$nl$_block_end" | "$nl$_block_end$nl"* | *"$_block_end$nl$_block_end"*)
		say "$1" note "$_block_path has a line '$_block_end' without its '$2'; delete it, and mesosctl's old settings above it"
		_block_present=$(sed -n "${_block_range}p" "$_block_path")
		;;
	esac

	# Without its last line, the block would seem to reach to the end of the file, and other people's lines would be lost.
	case "$_block_present" in
	"" | *"$nl$_block_end") ;;
	*) fail "$1" "$_block_path has the line '$2' but not the line '$_block_end' that ends it; add it directly below mesosctl's lines, above any of yours" ;;
	esac
	ignore_site_lines "$1"
}

# ignore_site_lines INDEX: removes the lines that the site has put into the block from _block_present. They are no difference.
ignore_site_lines() {
	[ -n "$_block_present" ] && find_own_lines "$_block_path" || return 0
	if is_same_text "$_block_present" "$_block_wanted"; then
		# This spares the next comparison its checksum.
		_block_wanted=$_block_present
	else
		_block_present=$(printf '%s\n' "$_block_present" | select_lines own "$_block_begin" "$_block_end") ||
			fail "$1" "cannot read $_block_path with awk"
	fi
}

# is_same_text PRESENT WANTED: in a dry run, WANTED may only have the checksum of a long text: see abbreviations.py.
is_same_text() {
	[ "$1" != "$2" ] || return 0
	case $2 in *"mesosctl-sha256 "*) _digest=$(printf %s "$1" | sha256sum) || return 1 ;; *) return 1 ;; esac
	case $2 in *"mesosctl-sha256 ${_digest%% *}"*) return 0 ;; *) return 1 ;; esac
}

# is_private MODE: whether it leaves nothing to group and others.
is_private() { case $1 in *00) return 0 ;; *) return 1 ;; esac; }

# announce_block INDEX: sets _why, and sends what a plan shows of the change.
announce_block() {
	if [ -z "$_block_wanted" ]; then
		_why=remove
		say "$1" does remove
	elif [ -z "$_block_present" ]; then
		_why=add
	elif ! is_same_text "$_block_present" "$_block_wanted"; then
		_why=change
	else
		_why="mode $_block_open_mode"
		say "$1" does permissions
	fi
	send_old_block "$1"
}

# send_old_block INDEX: the present block, for a diff.
send_old_block() {
	if sends_diffs; then
		printf '%s\n' "$_block_present" | base64 -w 0 | { printf '%s %s old ' "$n" "$1"; cat; echo; }
	fi
}

# --- Settings ---

# setting INDEX PATH KEY LINE PATTERN NOTIFY: LINE is the wanted `KEY=value`, PATTERN a basic regular expression for KEY.
setting() {
	if [ ! -f "$2" ]; then say "$1" ok "no $2"; return; fi
	_has=$(sed -n "/^[ 	]*$5[ 	]*=/{p;q;}" "$2")
	if [ "$_has" = "$4" ]; then say "$1" ok; return; fi

	notify "$1" "$6"
	if is_dry_run; then say "$1" pending "${_has:-nothing} becomes $4"; return; fi
	write_setting "$@"
}

# unsetting INDEX PATH KEY PATTERN NOTIFY: restores the former line.
unsetting() {
	if ! recorded "setting $2 $3" || [ ! -f "$2" ]; then say "$1" ok; return; fi

	_was=$(printf '%s\n' "$manifest" | sed -n "s|^was $2 $4 ||p")
	notify "$1" "$5"
	if is_dry_run; then say "$1" pending "back to ${_was:-nothing}"; return; fi
	restore_setting "$@"
}
