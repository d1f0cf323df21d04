# Tarballs that the control machine has uploaded. A part of the prelude: see prelude.sh.

# archive INDEX SUM PATH OWNER NOTIFY WARM_UP: unpacks the uploaded tarball. A file in PATH has the SUM of its content.
archive() {
	_archive_sum=$2 _archive_path=$3 _archive_owner=$4 _archive_readers=$5 _archive_warm_up=$6
	_archive_upload=$S/upload/$2 _archive_new=$3.mesosctl-new

	_has=
	[ ! -f "$_archive_path/.mesosctl-archive" ] || is_emptied "$_archive_path" || read -r _has <"$_archive_path/.mesosctl-archive"
	if [ "$_has" = "$_archive_sum" ] && ! lacks_file "$_archive_path"; then
		[ -n "${only_restarts-}" ] || note_edits "$1" "$_archive_path"
		say "$1" ok
		return
	fi

	notify "$1" "$_archive_readers"
	if is_dry_run; then say "$1" pending unpack; return; fi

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

	fingerprint "$_archive_new" >"$_archive_new/.mesosctl-files" &&
		printf '%s\n' "$_archive_sum" >"$_archive_new/.mesosctl-archive" || unwritten "$1" "$_archive_new/"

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

# is_emptied FOLDER: whether a power cut has taken the content of what was unpacked. Up to 0.5, only the marker was synced.
# The fingerprint is written after all other files, so it is among those that are lost. facts/runtime.sh asks the same.
is_emptied() { [ -f "$1/.mesosctl-files" ] && ! read -r _unpacked <"$1/.mesosctl-files"; }

# lacks_file FOLDER: whether a file of the bundled runtime is missing. Sets _lacking to the first one. Other archives have no
# list of their contents, and an administrator may have good reasons to delete one of ZooKeeper's jars.
lacks_file() {
	_lacking=
	if [ -s "$1/.mesosctl-contents" ]; then
		# `read` would make a system call for each byte of the list.
		_lacking=$(
			cd "$1" || exit
			set -f
			IFS=$nl
			for _listed in $(cat .mesosctl-contents); do
				[ -e "$_listed" ] || [ -L "$_listed" ] || { printf %s "$_listed"; break; }
			done
		)
	elif [ -f "$1/.mesosctl-sources" ]; then
		_lacking=.mesosctl-contents
	fi
	[ -n "$_lacking" ]
}

# fingerprint FOLDER: a checksum of the names, sizes, modes, owners and times of what an archive brought. Reading the
# content would take too long for every run. Without TZ, find would look at /etc/localtime again for each file.
fingerprint() {
	TZ=UTC0 find "$1" -name __pycache__ -prune -o -type f ! -name '.mesosctl-*' -printf '%P %s %m %U %Ts\n' 2>/dev/null | sort | cksum
}

# has_edited_files FOLDER: whether its fingerprint has changed since it was unpacked.
has_edited_files() {
	[ -f "$1/.mesosctl-files" ] && read -r _unpacked <"$1/.mesosctl-files" && [ "$(fingerprint "$1")" != "$_unpacked" ]
}

# note_edits INDEX FOLDER: says if the unpacked files were changed. They stay, because the change may be an urgent patch.
note_edits() {
	has_edited_files "$2" || return 0
	say "$1" note "files in $2 were changed or deleted; to restore them, delete $2/.mesosctl-archive and run bootstrap"
}

# unarchive INDEX PATH
unarchive() {
	if ! recorded "created $2"; then say "$1" ok; return; fi
	if is_dry_run; then say "$1" pending remove; return; fi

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
