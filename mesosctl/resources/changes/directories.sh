# Creates and removes directories. The checks are in ../directories.sh.

# delete_entry PATH DIRECTORY: for own_entries. The folder between the two goes with its last entry.
delete_entry() {
	delete_tree "$1" || return
	[ "${1%/*}" = "$2" ] || rmdir "${1%/*}" 2>/dev/null || :
}

# write_directory INDEX MODE OWNER PATH: creates the directory if necessary, and sets its mode and owner.
write_directory() {
	if [ "$_why" = create ]; then
		_out=$(parents "$4/" 2>&1) || fail "$1" "cannot create" "$_out"
		open_state
	fi
	_out=$({ chown "$3" "$4" && chmod "$2" "$4"; } 2>&1) || fail "$1" "cannot set mode and owner" "$_out"
	say "$1" changed "$_why"
}

# disown_directory INDEX PATH ENTRIES: removes it from the manifest, unless it still has something of ours.
disown_directory() {
	sort_entries "$2" "$3"
	recorded "created $2" || kept_names= # one that was created may still go with the last of them
	if [ -n "$own_names$kept_names" ]; then say "$1" ok "kept: not empty"; return; fi
	[ -z "$other_names" ] || [ -z "$3" ] || say "$1" note "$2 was kept, because it has files that the cluster did not write"
	forget "$1" "created $2"
	forget "$1" "adopted $2"
	say "$1" ok
}

# remove_directory INDEX PATH: fails unless the directory is empty.
remove_directory() {
	rmdir "$2" 2>/dev/null || return
	forget "$1" "created $2"
	forget "$1" "adopted $2"
	ascend "$1" "$2"
	say "$1" changed remove
}
