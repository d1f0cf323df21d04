# Tarballs that the control machine has uploaded. A part of the prelude: see prelude.sh.

# archive INDEX SUM PATH OWNER NOTIFY WARM_UP IS_COMPLETE: unpacks the uploaded tarball. A file in PATH has the SUM of its content.
archive() {
	_archive_sum=$2 _archive_path=$3 _archive_owner=$4 _archive_readers=$5 _archive_warm_up=$6
	_archive_upload=$S/upload/$2 _archive_new=$3.mesosctl-new

	_has=
	[ ! -f "$_archive_path/.mesosctl-archive" ] || is_emptied "$_archive_path" || read -r _has <"$_archive_path/.mesosctl-archive"
	if [ "$_has" = "$_archive_sum" ] && { [ "$7" = 1 ] || ! lacks_file "$_archive_path"; }; then
		[ -n "${only_restarts-}" ] || note_edits "$1" "$_archive_path"
		say "$1" ok
		return
	fi

	notify "$1" "$_archive_readers"
	if is_dry_run; then say "$1" pending unpack; return; fi
	install_archive "$@"
}

# is_emptied FOLDER: whether a power cut has taken the content of what was unpacked.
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
	elif [ -f "$1/.mesosctl-archive" ]; then
		# The marker's second line names the list, if the archive had one.
		{ read -r _listed && read -r _lacking; } <"$1/.mesosctl-archive" || _lacking=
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
	remove_archive "$@"
}
