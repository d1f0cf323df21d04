# Writes and restores whole files and links. The checks are in ../files.sh.

# stage_file INDEX: creates the empty temporary file $t for `put_file`, and adds it to the batch.
stage_file() {
	[ -z "${merge_source-}" ] || require_merged_text "$1" "$_file_path" "$(cat "$_file_path" 2>/dev/null | sha256sum)"
	# A file that the site has rewritten is the new original. Lines that stay in the file need no copy.
	[ -z "$_is_site_file" ] || leave_to_site "$1" "$_file_path"
	[ -z "$_site_lines" ] || recorded "original $_file_path" || record "created $_file_path" || unwritten "$1" "$_at"

	destination "$_file_path"
	parents "$_at" && keep "$_file_path" "$_file_copy" || unwritten "$1" "$_at"

	# The umask gives a new file its mode without a process for chmod.
	[ ! -e "$t" ] || rm -f "$t"
	umask "$_file_umask"
	printf '' >"$t" || unwritten "$1" "$_at"
	umask 077

	tmps="$tmps $t"
	placed="$placed $1 $_why $t $_at $_file_path"
}

# set_permissions INDEX MODE OWNER PATH
set_permissions() {
	_out=$({ chown "$3" "$4" && chmod "$2" "$4"; } 2>&1) || fail "$1" "cannot set mode and owner" "$_out"
	say "$1" changed "$_why"
}

# written STATUS INDEX: whether the content of the last file went to its temporary name. The site's lines follow it.
written() {
	[ "$1" = 0 ] || unwritten "$2" "$_at"
	[ -z "$_site_lines" ] || printf '%s\n' "$_site_lines" >>"$t" || unwritten "$2" "$_at"
}

# flush: renames all temporary files of the batch to their final names, if the tools that read them accept them.
flush() {
	[ -n "$tmps" ] || return 0
	durable $tmps ${manifest:+$S/manifest}

	# Five words for each file: INDEX, create or change, the temporary name, the destination, and the declared path.
	_paths=
	set -- $placed
	while [ $# -ge 5 ]; do
		if ! acceptable "$1" "$5" "$3"; then
			# The files before this one stay in place. This one and the rest do not come about.
			label "$_paths"
			_step=$1 _path=$5
			while [ $# -gt 5 ]; do shift 5 && unnoted "$1" "$5"; done
			rejected "$_step" "$_path"
		fi

		mv -f "$3" "$4" 2>/dev/null || _out=$(place "$3" "$4" 2>&1) || fail "$1" "cannot replace $4" "$_out"
		say "$1" changed "$2"
		_paths="$_paths $4"
		shift 5
	done

	label "$_paths"
	tmps= placed=
}

# restore_file INDEX PATH NAME: does what `announce_restoration` has put into _why.
restore_file() {
	[ -z "${merge_source-}" ] || require_merged_text "$1" "$2" "$(cat "$2" 2>/dev/null | sha256sum)"
	# A shared file may be the site's link. Any other link may be our own, whose target must stay.
	_at=$2
	if [ -n "${merge_source-}" ] || find_own_lines "$2"; then destination "$2"; else temporary "$2"; fi

	case $_why in
	remove)
		rm -f "$_at" "$2" || fail "$1" "cannot remove $2"
		forget "$1" "created $2"
		ascend "$1" "$2"
		# A unit that another one refers to stays loaded, and monitoring would report it as down.
		case $2 in /etc/systemd/system/*.service) ! is_loaded "${2##*/}" || systemctl daemon-reload ;; esac
		;;
	put*)
		_out=$({ cp -p "$S/original/$3" "$t" && place "$t" "$_at" && durable "${_at%/*}/"; } 2>&1) || fail "$1" "cannot put the original back" "$_out"
		label "$_at"
		forget "$1" "original $2"
		rm -f "$S/original/$3"
		;;
	*)
		tmps=$t
		_out=$({ write_remainder "$2" "$S/original/$3" && place "$t" "$_at" && durable "${_at%/*}/"; } 2>&1) || fail "$1" "cannot replace $2" "$_out"
		tmps=
		label "$_at"
		leave_to_site "$1" "$2"
		;;
	esac
	say "$1" changed "$_why"
}

# is_loaded UNIT: whether systemd has a unit in its memory.
is_loaded() { systemctl list-units --all --plain --no-legend "$1" 2>/dev/null | grep -q " loaded "; }

# write_remainder PATH ORIGINAL: writes to $t all of the file that is the site's. A private file stays private, because
# the site may have added a password.
write_remainder() {
	if [ -z "$_site_lines" ]; then
		cp -p "$1" "$t" && printf %s "$merge_remainder" >"$t"
	elif recorded "created $1"; then
		cp -p "$1" "$t" && printf '%s\n' "$_site_lines" >"$t"
	else
		_text=$(cat "$2") && cp -p "$2" "$t" || return
		if is_private "$(stat -L -c %a "$1")"; then chmod go= "$t" || return; fi
		printf '%s\n' "$_text" "$_site_lines" >"$t"
	fi
}

# create_link INDEX PATH TARGET
create_link() {
	_name=$(printf '%s' "$2" | tr / %)
	temporary "$2"
	_out=$({ parents "$2" && keep "$2" "$_name" && ln -sfn "$3" "$t" && mv -fT "$t" "$2"; } 2>&1) || fail "$1" "cannot link" "$_out"

	# The subshell has added to the manifest.
	open_state
	say "$1" changed "link to $3"
}

# destination PATH: sets _at, the file that gets the content, and t. A link is followed, unless it leads to a device:
# that is how a unit is masked or a file is silenced, and the host needs its /dev/null.
destination() {
	_at=$1
	if [ -L "$1" ] && [ ! -c "$1" ]; then _at=$(readlink -m "$1"); fi
	temporary "$_at"
}

# place TEMPORARY PATH: rename; where the path is a mount point of its own (containers) write into it. The
# content reaches the disk first, and so does the record of what it replaces.
place() {
	durable "$1" ${manifest:+$S/manifest}
	mv -f "$1" "$2" 2>/dev/null && return
	grep -q " $2 " /proc/self/mountinfo 2>/dev/null || { mv -f "$1" "$2"; return; }
	cat "$1" >"$2" && rm -f "$1"
}

# replace_content PATH: writes standard input to a file in one step. Its mode, owner and SELinux context stay.
replace_content() {
	destination "$1"
	[ ! -e "$t" ] || rm -f "$t"
	if [ -e "$_at" ]; then
		cp -a "$_at" "$t" && cat >"$t" && place "$t" "$_at"
	else
		(umask 022 && mkdir -p "${_at%/*}" && cat >"$t") && place "$t" "$_at" && label "$_at"
	fi || { rm -f "$t" && return 1; }
}

# keep PATH NAME: before the first change of a path, records that it is new, or keeps what it holds as original/NAME.
keep() {
	if recorded "created $1" || recorded "original $1"; then return; fi
	if [ -e "$1" ] && [ ! -c "$1" ]; then
		# The copy reaches the disk before the record: after a power cut, an empty one would be put back.
		cp -p "$1" "$S/original/$2" && durable "$S/original/$2" $S/original && record "original $1"
	else
		record "created $1"
	fi
}

# parents PATH: makes the missing folders above a path and records them.
parents() {
	_p=${1%/*}
	[ -n "$_p" ] || return 0
	[ ! -d "$_p" ] || return 0

	_missing=$_p _made=
	while [ ! -d "${_missing:-/}" ]; do
		record "created $_missing" || return 1
		_made="$_missing $_made"
		_missing=${_missing%/*}
	done

	(umask 022 && mkdir -p "$_p") || return
	label "$_made" || :
}

# ascend INDEX PATH: removes the empty folders above a path that were created here.
ascend() {
	_p=${2%/*}
	while [ -n "$_p" ] && recorded "created $_p" && rmdir "$_p" 2>/dev/null; do
		forget "$1" "created $_p"
		_p=${_p%/*}
	done
}

# label PATHS: SELinux contexts, where there are any. A first word -R means all that is in them, too.
label() {
	[ -e /sys/fs/selinux/enforce ] || return 0
	! command -v restorecon >/dev/null || restorecon $1
}

# --- For ../site_lines.sh ---

# leave_to_site INDEX PATH: forgets that we have created or replaced a file. Its folders are no longer ours either.
leave_to_site() {
	forget "$1" "original $2"
	rm -f "$S/original/$(printf %s "$2" | tr / %)"
	forget "$1" "unended $2"

	_p=$2
	while [ -n "$_p" ]; do
		forget "$1" "created $_p"
		_p=${_p%/*}
	done
}

# require_merged_text INDEX PATH CHECKSUM: fails if the file was edited after the control machine had read it. The program
# sets merge_source, merge_undo and merge_remainder around the step of a resource with a `Merge` (see types.py).
require_merged_text() {
	[ "$3" = "$merge_source  -" ] || fail "$1" "$2 has changed since this run began; run it again"
}

# --- For ../conffiles.sh ---

# add_diversion INDEX PATH PACKAGE
add_diversion() {
	if [ -e "$2.dpkg-new" ]; then
		patiently "$1" env DEBIAN_FRONTEND=noninteractive dpkg --force-confold --configure "$3" ||
			say "$1" note "the installation of $3 is still unfinished; run: apt-get --fix-broken install"
	fi
	_out=$(dpkg-divert --local --no-rename --divert "$2.dpkg-mesosctl" --add "$2" 2>&1) || fail "$1" "cannot divert $2" "$_out"
	[ ! -e "$2.dpkg-dist" ] || mv "$2.dpkg-dist" "$2.dpkg-mesosctl"
	[ ! -e "$2.dpkg-new" ] || mv "$2.dpkg-new" "$2.dpkg-mesosctl.dpkg-new"
}

# remove_diversion INDEX PATH
remove_diversion() {
	if [ -e "$2" ]; then _target=$2.dpkg-dist; else _target=$2; fi
	[ ! -e "$2.dpkg-mesosctl" ] || mv "$2.dpkg-mesosctl" "$_target"
	[ ! -e "$2.dpkg-mesosctl.dpkg-new" ] || mv "$2.dpkg-mesosctl.dpkg-new" "$2.dpkg-new"
	_out=$(dpkg-divert --local --no-rename --remove "$2" 2>&1) || fail "$1" "cannot remove the diversion of $2" "$_out"
}
