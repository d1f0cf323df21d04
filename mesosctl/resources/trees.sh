# Deletes folders without entering a mount. A part of the prelude (see prelude.sh) that also works on its own.
#
# `rm --one-file-system` and `find -xdev` compare device numbers, so they enter a bind mount from the same file system.
# Only the kernel's table shows such a mount. For Python, shared/trees.py does the same.

# list_mounts PATH: prints each folder or file that is mounted at or below PATH. A link has none, because deleting it
# leaves its target alone. The table has paths without links, and writes blanks and backslashes in octal.
list_mounts() {
	[ -e "$1" ] && [ ! -L "$1" ] || return 0
	_tree_real=$(readlink -f -- "$1") || return
	tree=${_tree_real%/}/ awk '{
		point = $5
		gsub(/\\040/, " ", point); gsub(/\\011/, "\t", point); gsub(/\\012/, "\n", point); gsub(/\\134/, "\\", point)
		if (index(point "/", ENVIRON["tree"]) == 1) print point }' /proc/self/mountinfo
}

# refuse_mounts PATH…: fails if something is mounted at or below one of the paths, or if the table cannot be read.
refuse_mounts() {
	for _tree in "$@"; do
		_tree_mounts=$(list_mounts "$_tree") || return
		[ -n "$_tree_mounts" ] || continue
		printf '%s was left as it is; first unmount %s\n' "$_tree" "$_tree_mounts" >&2
		return 1
	done
}

# delete_tree PATH…: deletes files, links and folders with their contents. If one has a mount, nothing is deleted.
delete_tree() { refuse_mounts "$@" && rm -rf --one-file-system -- "$@"; }
