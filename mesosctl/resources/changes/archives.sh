# Unpacks and removes tarballs. The checks are in ../archives.sh.

# install_archive INDEX
install_archive() {
	say "$1" begin
	unpack_beside "$1"
	replace_unpacked "$1"

	# In the background. Its shared lock makes `remove_unpacked` wait.
	if [ -n "$_archive_warm_up" ]; then
		(cd "$_archive_path" && umask 022 && exec flock -s . nice timeout 120 sh -c "$_archive_warm_up" &) >/dev/null 2>&1
	fi
	say "$1" changed unpack
}

# unpack_beside INDEX: verifies the upload, and unpacks it into a new folder, so that a failure leaves the old one whole.
unpack_beside() {
	_out=$(refuse_mounts "$_archive_path" 2>&1 && delete_tree "$_archive_new" "$_archive_path.mesosctl-old" 2>&1) ||
		fail "$1" "cannot replace $_archive_path" "$_out"
	_is=$(sha256sum "$_archive_upload" 2>&1) || fail "$1" "the archive did not arrive" "$_is"
	[ "${_is%% *}" = "$_archive_sum" ] || fail "$1" "the archive that arrived has another SHA-256: ${_is%% *}"

	# A leading `./` counts as a folder level.
	case $(tar -tf "$_archive_upload" 2>/dev/null | head -n 1) in ./*) _levels=2 ;; *) _levels=1 ;; esac
	_out=$({
		parents "$_archive_path" &&
			(umask 022 && mkdir "$_archive_new" && tar -xf "$_archive_upload" -C "$_archive_new" --strip-components=$_levels --no-same-owner) &&
			chown -R "$_archive_owner" "$_archive_new" && chmod 0755 "$_archive_new"
	} 2>&1) || fail "$1" "cannot unpack" "$_out"

	# A second line names the list of contents, so that lacks_file notices its loss.
	_archive_marker=$_archive_sum
	[ ! -f "$_archive_new/.mesosctl-contents" ] || _archive_marker=$_archive_sum$nl.mesosctl-contents
	fingerprint "$_archive_new" >"$_archive_new/.mesosctl-files" &&
		printf '%s\n' "$_archive_marker" >"$_archive_new/.mesosctl-archive" || unwritten "$1" "$_archive_new/"

	# The marker counts only under the folder's final name, so everything reaches the disk before the rename.
	durable -f "$_archive_new"
}

# replace_unpacked INDEX: the new folder takes the place of the old one, if that is ours.
replace_unpacked() {
	if [ -e "$_archive_path" ]; then
		recorded "created $_archive_path" || [ -f "$_archive_path/.mesosctl-archive" ] ||
			fail "$1" "$_archive_path exists and was not unpacked here"
		mv "$_archive_path" "$_archive_path.mesosctl-old"
	fi

	# `parents` has added to the manifest in a subshell.
	open_state
	record "created $_archive_path" || unwritten "$1" $S/manifest
	mv "$_archive_new" "$_archive_path" || fail "$1" "cannot replace $_archive_path"
	durable $S/manifest "${_archive_path%/*}/"

	label "-R $_archive_path"
	delete_tree "$_archive_path.mesosctl-old" "$_archive_upload"
}

# remove_archive INDEX PATH
remove_archive() {
	_out=$(remove_unpacked "$2" 2>&1) || fail "$1" "cannot remove $2" "$_out"
	forget "$1" "created $2"
	ascend "$1" "$2"
	say "$1" changed remove
}

# remove_unpacked PATH: waits for a warm-up, which would create folders again.
remove_unpacked() {
	[ ! -d "$1" ] || flock -w 120 "$1" true 2>/dev/null
	delete_tree "$1"
}
