# Our part of a file that others write too: a block between marker lines, or one setting. See prelude.sh.

# block INDEX PATH NAME BEGIN END CONTENT MODE OWNER NOTIFY: CONTENT includes the marker lines; empty removes the block.
# A MODE that leaves nothing to group and others takes it from a file that is there, too, until the block goes.
block() {
	_block_path=$2 _block_begin=$4 _block_end=$5 _block_wanted=$6 _block_mode=$7 _block_owner=$8 _block_readers=$9
	_block_range="\\|^$4\$|,\\|^$5\$|"

	read_block "$1" "$4"
	if is_same_text "$_block_present" "$_block_wanted" && [ -z "$_block_open_mode" ]; then
		forget_removed_block "$1"
		say_unchanged "$1" send_old_block "$2"
		return
	fi

	announce_block "$1"
	notify "$1" "$_block_readers"
	if is_dry_run; then say "$1" pending "$_why"; return; fi

	# The new content grows in $t: everybody else's lines, then ours.
	destination "$_block_path"
	tmps=$t
	if [ -f "$_at" ]; then
		copy_without_block "$1"
		adjust_block_mode "$1"
	else
		parents "$_at" && record "created $_block_path" && printf '' >"$t" || unwritten "$1" "$_at"
		_out=$({ chown "$_block_owner" "$t" && chmod "$_block_mode" "$t"; } 2>&1) || fail "$1" "cannot set mode and owner" "$_out"
	fi
	[ -z "$_block_wanted" ] || printf '%s\n' "$_block_wanted" >>"$t" || unwritten "$1" "$_at"

	commit_block "$1"
	forget_removed_block "$1"
	tmps=
	say "$1" changed "$_why"
}

# forget_removed_block INDEX [UID:GID]: a file that outlives our last block is the site's. A record of it would keep `reset`
# from deleting the state folder.
forget_removed_block() {
	if is_dry_run; then
		return
	fi
	[ -z "$_block_wanted" ] || return 0
	case $manifest in *" $_block_path"*) ;; *) return 0 ;; esac
	[ "$(as_owner "${2:-0:0}" grep -sc ' BEGIN mesosctl ' "$_block_path")" = 0 ] || return 0

	_block_former_mode=${manifest#*"mode $_block_path "}
	forget "$1" "mode $_block_path ${_block_former_mode%%"$nl"*}"
	if ! recorded "original $_block_path"; then leave_to_site "$1" "$_block_path"; fi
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
	*) fail "$1" "$_block_path has the line '$2' but not the line '$_block_end' that ends it; add or remove it by hand" ;;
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

# strip_block: prints standard input without the block, but with the lines that the site has put into it.
strip_block() {
	if [ -n "$_block_present" ] && find_own_lines "$_block_path"; then
		select_lines site "$_block_begin" "$_block_end"
	else
		sed "${_block_range}d"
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

# copy_without_block INDEX: writes the file's other lines to $t, which gets its mode and owner.
copy_without_block() {
	_out=$(cp -p "$_at" "$t" 2>&1) || fail "$1" "cannot write $t" "$_out"
	strip_block <"$_at" >"$t" || unwritten "$1" "$_at"

	# A last line without a newline needs one before the block.
	if [ -s "$t" ] && [ -n "$(tail -c 1 "$t")" ]; then
		record "unended $_block_path" && echo >>"$t" || unwritten "$1" "$_at"
	fi

	# That newline goes with the block, unless somebody has added lines since.
	if [ -z "$_block_wanted" ] && recorded "unended $_block_path" && [ "$(tail -n 1 "$_at")" = "$_block_end" ]; then
		_out=$(strip_block <"$_at" | head -c -1) && printf %s "$_out" >"$t" || unwritten "$1" "$_at"
		forget "$1" "unended $_block_path"
	fi
}

# adjust_block_mode INDEX: closes $t to others while it has a private block, and gives it its former mode afterwards.
adjust_block_mode() {
	_block_former_mode=$(printf '%s\n' "$manifest" | sed -n "s|^mode $_block_path ||p")

	if [ -n "$_block_open_mode" ]; then
		[ -n "$_block_former_mode" ] || record "mode $_block_path $_block_open_mode" || unwritten "$1" "$_at"
		chmod go= "$t"
	elif [ -z "$_block_wanted" ] && [ -n "$_block_former_mode" ]; then
		chmod "$_block_former_mode" "$t"
		forget "$1" "mode $_block_path $_block_former_mode"
	fi
}

# commit_block INDEX: $t replaces the file. A file that was created for the block is removed with it.
commit_block() {
	if [ ! -s "$t" ] && recorded "created $_block_path"; then
		rm -f "$t" "$_at"
		forget "$1" "created $_block_path"
		ascend "$1" "$_block_path"
		return
	fi

	if ! acceptable "$1" "$_block_path" "$t"; then
		[ -n "$_block_present" ] || forget "$1" "unended $_block_path"
		rejected "$1" "$_block_path"
	fi

	_out=$(place "$t" "$_at" 2>&1) || fail "$1" "cannot replace $_block_path" "$_out"
	label "$_at"
}

# --- Settings ---

# setting INDEX PATH KEY LINE PATTERN NOTIFY: LINE is the wanted `KEY=value`, PATTERN a basic regular expression for KEY.
setting() {
	if [ ! -f "$2" ]; then say "$1" ok "no $2"; return; fi
	_has=$(sed -n "/^[ 	]*$5[ 	]*=/{p;q;}" "$2")
	if [ "$_has" = "$4" ]; then say "$1" ok; return; fi

	notify "$1" "$6"
	if is_dry_run; then say "$1" pending "${_has:-nothing} becomes $4"; return; fi

	# Only the first change records the former line.
	recorded "setting $2 $3" || { [ -z "$_has" ] || record "was $2 $3 $_has"; } && record "setting $2 $3" || unwritten "$1" "$2"
	edit "$1" "$2" "$5" "$4"
	say "$1" changed "${_has:-nothing} becomes $4"
}

# unsetting INDEX PATH KEY PATTERN NOTIFY: restores the former line.
unsetting() {
	if ! recorded "setting $2 $3" || [ ! -f "$2" ]; then say "$1" ok; return; fi

	_was=$(printf '%s\n' "$manifest" | sed -n "s|^was $2 $4 ||p")
	notify "$1" "$5"
	if is_dry_run; then say "$1" pending "back to ${_was:-nothing}"; return; fi

	edit "$1" "$2" "$4" "$_was"
	forget "$1" "setting $2 $3"
	[ -z "$_was" ] || forget "$1" "was $2 $3 $_was"
	say "$1" changed "back to ${_was:-nothing}"
}

# edit INDEX PATH PATTERN LINE: the first line for the key becomes LINE (empty: goes away), or LINE is appended.
edit() {
	destination "$2"
	tmps=$t
	_out=$(cp -p "$2" "$t" 2>&1) || fail "$1" "cannot write $t" "$_out"

	awk -v pattern="^[ \t]*$3[ \t]*=" -v line="$4" '
		!done && $0 ~ pattern { done = 1; if (line != "") print line; next }
		{ print }
		END { if (!done && line != "") print line }' "$2" >"$t" || unwritten "$1" "$2"

	_out=$(place "$t" "$_at" 2>&1) || fail "$1" "cannot replace $2" "$_out"
	label "$_at"
	tmps=
}
