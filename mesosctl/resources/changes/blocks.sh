# Writes blocks and settings. The checks are in ../blocks.sh.

# write_block INDEX: replaces the file's block with _block_wanted, or removes the block.
write_block() {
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
	[ -z "$_block_wanted" ] || return 0
	case $manifest in *" $_block_path"*) ;; *) return 0 ;; esac
	[ "$(as_owner "${2:-0:0}" grep -sc ' BEGIN mesosctl ' "$_block_path")" = 0 ] || return 0

	_block_former_mode=${manifest#*"mode $_block_path "}
	forget "$1" "mode $_block_path ${_block_former_mode%%"$nl"*}"
	if ! recorded "original $_block_path"; then leave_to_site "$1" "$_block_path"; fi
}

# strip_block: prints standard input without the block, but with the lines that the site has put into it.
strip_block() {
	if [ -n "$_block_present" ] && find_own_lines "$_block_path"; then
		select_lines site "$_block_begin" "$_block_end"
	else
		sed "${_block_range}d"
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

# write_setting INDEX PATH KEY LINE PATTERN: replaces the line _has.
write_setting() {
	# Only the first change records the former line.
	recorded "setting $2 $3" || { [ -z "$_has" ] || record "was $2 $3 $_has"; } && record "setting $2 $3" || unwritten "$1" "$2"
	edit "$1" "$2" "$5" "$4"
	say "$1" changed "${_has:-nothing} becomes $4"
}

# restore_setting INDEX PATH KEY PATTERN: restores the line _was.
restore_setting() {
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
