# shellcheck shell=sh disable=SC2154,SC3013
# Writes, merges and deletes the copy of a file that mesosctl replaces. It runs in a program of mesosctl.resources, after
# a line that sets:
#   file, copy_file           the paths of the file and of its copy
#   backup_name, copy_name    the names of their backups in $S/original
#   copy_mode                 the mode of a new copy; empty for that of the file
#   present_sum, copy_sum     their SHA-256 in the facts; present_sum is empty unless the site has written the file
#   text, text_sum            the text to write in base64, and its SHA-256

# has_sum PATH SUM: a missing file counts as empty.
has_sum() { [ "$(cat "$1" 2>/dev/null | sha256sum)" = "$2  -" ]; }

require_unchanged() {
	has_sum "$1" "$2" || { echo "$1 has changed since this run began; run it again" && return 1; }
}

# write_text PATH MODEL MODE: a new file gets the attributes of the file MODEL. MODE may be empty.
write_text() {
	require_unchanged "$copy_file" "$copy_sum" || return
	[ -z "$present_sum" ] || require_unchanged "$file" "$present_sum" || return

	destination "$1"
	if [ -f "$1" ]; then _model=$1; else _model=$2; fi
	rm -f "$t"
	cp -pL "$_model" "$t" && { [ -z "$3" ] || chmod "$3" "$t"; } &&
		printf %s "$text" | base64 -d >"$t" && place "$t" "$_at" && label "$_at"
}

is_copied() { has_sum "$copy_file" "$text_sum"; }

write_copy() {
	keep "$copy_file" "$copy_name" || return
	# A service that shares Docker's drop-in through a link needs the other settings too.
	for _other in "${file%/*/*}"/*.service.d/*.conf; do
		_link=${_other%.conf}-former.conf
		if [ "$_other" != "$file" ] && [ "$_other" -ef "$file" ] && [ ! -e "$_link" ]; then
			ln -sf "$copy_file" "$_link" || return
		fi
	done
	write_text "$copy_file" "$file" "$copy_mode"
}

is_merged() {
	[ -s "$copy_file" ] || return 0
	if [ -n "$present_sum" ]; then
		has_sum "$file" "$text_sum"
	else
		has_sum "$S/original/$backup_name" "$text_sum" && ! recorded "created $file"
	fi
}

# Puts the edits into the site's file, or into the backup from which that is about to be restored. They may be secret, so
# the file gets the copy's mode.
merge_copy() {
	_mode=$(stat -L -c %a "$copy_file") || return
	if [ -n "$present_sum" ]; then
		write_text "$file" "$copy_file" "$_mode"
	else
		write_text "$S/original/$backup_name" "$copy_file" "$_mode" && record "original $file" && forget 0 "created $file"
	fi
}

is_copy_deleted() { ! recorded "created $copy_file" && ! recorded "original $copy_file"; }

delete_copy() {
	require_unchanged "$copy_file" "$copy_sum" || return
	for _link in "${file%/*/*}"/*.service.d/*-former.conf; do
		[ "$(readlink "$_link")" != "$copy_file" ] || rm -f "$_link"
	done
	if [ -f "$S/original/$copy_name" ]; then mv -f "$S/original/$copy_name" "$copy_file"; else rm -f "$copy_file"; fi || return
	forget 0 "created $copy_file"
	forget 0 "original $copy_file"
	ascend 0 "$copy_file"
}
