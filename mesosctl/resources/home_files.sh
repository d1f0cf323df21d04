# Files of an account, such as ~/.ssh/authorized_keys. A part of the prelude: see prelude.sh and home_files.py.
#
# These files are read and written with the account's rights, for two reasons. Root may have no access to a home on NFS.
# And the account can turn any of its files into a link, which must not lead root anywhere.
#
# The functions work on one file at a time, which `home_open` selects. They keep its content in _home_text, and its mode
# in _home_mode, which is empty if the file does not exist. Paths are always quoted, because a home may contain spaces.
# shellcheck disable=SC2016 # the scripts in single quotes are expanded by the account's shell

# as_owner UID:GID COMMAND…: runs the command with the rights of that account. The time limit is for a home that hangs.
as_owner() {
	_owner_ids=$1
	shift
	[ "${_owner_ids%:*}" = 0 ] || set -- timeout -s KILL 20 env -i PATH="$PATH" LC_ALL=C chroot --userspec="$_owner_ids" / "$@"
	"$@"
}

# --- Resources ---

# home_block INDEX PATH UID:GID HOME WARNING MODE BEGIN END CONTENT: like `block`, for a file of an account.
home_block() {
	home_open "$@" || return 0
	_block_path=$2 _block_begin=$7 _block_end=$8
	_block_range="\\|^$7\$|,\\|^$8\$|" _block_wanted=$9 _block_present= _block_open_mode=
	case $_home_text in *"$7"*) _block_present=$(printf %s "$_home_text" | sed -n "${_block_range}p") ;; esac

	# Without its last line, the block would seem to reach to the end of the file, and other people's lines would be lost.
	case "$_block_present" in
	"" | *"$nl$8") ;;
	*) home_give_up "$2 has the line '$7' but not the line '$8' that ends it; add or remove it by hand"; return ;;
	esac
	ignore_site_lines "$1"

	if [ -n "$9" ] && is_private "$6" && ! is_private "${_home_mode:-600}"; then _block_open_mode=$_home_mode; fi
	if is_same_text "$_block_present" "$_block_wanted" && [ -z "$_block_open_mode" ]; then
		forget_removed_block "$1" "$3"
		home_keep "$9"
		return
	fi

	home_check_writable || return 0
	announce_block "$1"
	if is_dry_run; then say "$1" pending "$_why"; return; fi
	home_change_block "$1" "$2" "$6" "$8" || return 0
	say "$1" changed "$_why"
}

# home_change_block INDEX PATH MODE END: replaces the file's block with _block_wanted, or removes the block.
home_change_block() {
	_home_new=$(printf %s "$_home_text" | strip_block && echo .) || fail "$1" "cannot edit $2"
	_home_new=${_home_new%.}
	_block_former_mode=${manifest#*"mode $2 "}
	if [ "$_block_former_mode" = "$manifest" ]; then _block_former_mode=; else _block_former_mode=${_block_former_mode%%"$nl"*}; fi

	if [ -n "$_block_wanted" ]; then
		# A last line without a newline needs one before the block.
		case $_home_new in "" | *"$nl") ;; *) _home_new=$_home_new$nl && home_record "unended $2" ;; esac
		_home_new_mode=${_home_mode:-$3}
		if [ -n "$_block_open_mode" ]; then
			[ -n "$_block_former_mode" ] || home_record "mode $2 $_block_open_mode"
			_home_new_mode=${_block_open_mode%??}00
		fi
		home_write "$_home_new$_block_wanted$nl" "$_home_new_mode"
		return
	fi

	# That newline goes with the block, unless somebody has added lines since.
	if recorded "unended $2"; then case $_home_text in *"$4$nl") _home_new=${_home_new%"$nl"} ;; esac; fi
	if [ -z "$_home_new" ] && recorded "created $2"; then
		home_delete || return
	else
		home_write "$_home_new" "${_block_former_mode:-$_home_mode}" || return
		forget_removed_block "$1" "$_home_ids"
	fi
	forget "$1" "unended $2"
	forget "$1" "mode $2 $_block_former_mode"
}

# home_file INDEX PATH UID:GID HOME WARNING MODE NAME CONTENT: a whole file. NAME is that of its copy in original/.
home_file() {
	home_open "$@" || return 0
	if [ -z "$_home_mode" ]; then
		_why=create
	elif ! is_same_text "$_home_text" "$8"; then
		_why=change
	elif [ "$_home_mode" != "$6" ]; then
		_why="mode $_home_mode becomes $6"
		say "$1" does permissions
	else
		home_keep "$8"
		return
	fi

	home_check_writable || return 0
	if sends_diffs; then printf '%s %s old %s\n' "$n" "$1" "$(printf %s "$_home_text" | base64 -w 0)"; fi
	if is_dry_run; then say "$1" pending "$_why"; return; fi

	[ -z "${merge_source-}" ] || require_merged_text "$1" "$2" "$(as_owner "$3" cat -- "$2" 2>/dev/null | sha256sum)"
	if [ "$_why" = change ] && ! recorded "created $2" && ! recorded "original $2"; then
		# The copy reaches the disk before the record: after a power cut, an empty one would be put back.
		printf %s "$_home_text" >"$S/original/$7" && chmod "${_home_mode#"${_home_mode%???}"}" "$S/original/$7" &&
			durable "$S/original/$7" $S/original || unwritten "$1" "$S/original/$7"
		home_record "original $2"
	fi
	home_write "$8" "$6" || return 0
	say "$1" changed "$_why"
}

# home_restore INDEX PATH UID:GID HOME WARNING NAME: restores the former content of a file, or removes the file.
home_restore() {
	if ! recorded "created $2" && ! recorded "original $2"; then say "$1" ok; return; fi

	home_open "$@" || return 0
	_site_lines= _is_site_file=
	announce_restoration "$1" "$2" || return 0
	if is_dry_run; then say "$1" pending "$_why"; return; fi

	[ -z "${merge_source-}" ] || require_merged_text "$1" "$2" "$(as_owner "$3" cat -- "$2" 2>/dev/null | sha256sum)"
	if [ "$_why" = remove ]; then
		home_delete || return 0
	elif [ "${merge_undo-}" = write ]; then
		home_write "$merge_remainder" "$_home_mode" || return 0
		leave_to_site "$1" "$2"
	else
		_home_new=$(cat "$S/original/$6" && echo .) || fail "$1" "cannot put the original back"
		home_write "${_home_new%.}" "$(stat -c %a "$S/original/$6")" || return 0
		forget "$1" "original $2"
		rm -f "$S/original/$6"
	fi
	say "$1" changed "$_why"
}

# --- Looking. A function that returns 1 has reported the resource's result. ---

# home_open INDEX PATH UID:GID HOME WARNING: selects a file, and reads it. HOME is empty for a file that root writes.
# With a WARNING, a file that cannot be changed is skipped with that text. Without one, the program fails.
home_open() {
	_home_index=$1 _home_path=$2 _home_ids=$3 _home_folder=$4 _home_warning=$5 _home_records=
	_out=$(as_owner "$3" sh -c '
		[ -f "$0" ] || { printf "\n."; exit; }
		state=$(stat -L -c "%a %s" -- "$0") || exit
		[ "${state#* }" -le 4194304 ] || { echo "it is larger than 4 MiB"; exit 1; }
		printf "%s\n" "${state% *}" && cat -- "$0" && printf .' "$2" 2>&1) ||
		{ _out=${_out##*"$nl"}; home_give_up "cannot read $2: ${_out:-no answer}"; return 1; }

	_home_mode=${_out%%"$nl"*} _home_text=${_out#*"$nl"}
	_home_text=${_home_text%.}
	case $_home_mode in *[!0-7]*) home_give_up "cannot read the mode of $2"; return 1 ;; esac
}

# home_keep CONTENT: reports a file that is as declared. Its folders may still need work.
home_keep() {
	if [ -n "$1" ] && has_folders_of_root; then
		if is_dry_run; then say "$_home_index" pending "give its folders to the account"; return; fi
		give_folders_to_owner
		say "$_home_index" changed "give its folders to the account"
		return
	fi

	# Releases up to 0.6.0 created ~/.ssh even if they wrote nothing into it.
	if [ -z "$1" ] && [ -n "$_home_folder" ] && [ -z "$_home_mode" ] && ! is_dry_run; then
		forget "$_home_index" "created $_home_path"
		home_ascend
	fi
	say "$_home_index" ok
}

# home_check_writable: gives up if the file cannot be replaced. A dry run asks too, so that it plans nothing impossible.
home_check_writable() {
	if has_folders_of_root; then return 0; fi
	_out=$(find_write_obstacle "$_home_path" "$_home_ids" "$_home_folder" 2>&1)
	[ -z "$_out" ] || { home_give_up "cannot write $_home_path: $_out"; return 1; }
}

# find_write_obstacle PATH UID:GID HOME: prints why the file cannot be created or replaced, or nothing if it can.
find_write_obstacle() {
	if is_home_missing "$2" "$3"; then set -- "$3" 0:0; fi
	as_owner "$2" sh -c '
		file=$0
		if [ -L "$file" ] && [ ! -c "$file" ]; then file=$(readlink -m -- "$file"); fi
		folder=${file%/*}
		while [ ! -e "${folder:-/}" ]; do folder=${folder%/*}; done
		if grep -qsF " $file " /proc/self/mountinfo; then
			[ -w "$file" ] || echo "the file is mounted read-only"
		elif [ ! -d "$folder/" ] || [ ! -w "$folder/" ] || [ ! -x "$folder/" ]; then
			echo "${folder:-/} is not writable for $(id -un 2>/dev/null)"
		elif [ -O "$file" ] && [ ! -w "$file" ] && [ -n "$(find "$file" -perm -200)" ]; then
			echo "the file is immutable"
		fi' "$1"
}

# is_home_missing UID:GID HOME: the account is asked too, because root may be unable to see its home.
is_home_missing() { [ -n "$2" ] && [ ! -e "$2" ] && ! as_owner "$1" test -e "$2"; }

# has_folders_of_root: whether the home or the file's folder was left to root by a release up to 0.6.0.
has_folders_of_root() { [ -n "$_home_folder" ] && { is_left_to_root "$_home_folder" || is_left_to_root "${_home_path%/*}"; }; }

# shellcheck disable=SC3067 # dash and bash have -O
is_left_to_root() { recorded "created $1" && [ ! -L "$1" ] && [ -d "$1" ] && [ -O "$1" ]; }

# home_give_up REASON: skips the resource with its warning, or fails if it has none.
home_give_up() {
	[ -n "$_home_warning" ] || fail "$_home_index" "$1"
	say "$_home_index" note "warning: $_home_warning ($1)"
	say "$_home_index" skipped "$1"
}

# --- Changing ---

# home_record LINE: adds a line to the manifest, which `home_abort` takes back.
home_record() {
	recorded "$1" && return
	record "$1" || unwritten "$_home_index" $S/manifest
	_home_records=$_home_records$1$nl
}

# home_abort REASON: gives up after a change has failed. The file is as it was.
home_abort() {
	_home_reason=${1%%"$nl"*}
	while [ -n "$_home_records" ]; do
		forget "$_home_index" "${_home_records%%"$nl"*}"
		_home_records=${_home_records#*"$nl"}
	done
	home_give_up "$_home_reason"
	return 1
}

# give_folders_to_owner: once the shell is in a folder and has checked where it is, no link can redirect the change.
give_folders_to_owner() {
	_home_real=$(readlink -f -- "$_home_folder")
	for _p in "$_home_folder" "${_home_path%/*}"; do
		is_left_to_root "$_p" || continue
		_out=$({ cd -P "$_p" && [ "$PWD" = "$_home_real${_p#"$_home_folder"}" ] && chmod go-w . && chown "$_home_ids" .; } 2>&1) ||
			fail "$_home_index" "cannot give $_p to its account" "$_out"
	done
}

# create_home: only root can add a folder to /home. The new home belongs to the account.
create_home() {
	_p=$_home_folder
	while [ ! -d "${_p:-/}" ]; do home_record "created $_p" && _p=${_p%/*}; done
	_out=$({ umask 022 && mkdir -p -- "${_home_folder%/*}/" && mkdir -m 700 -- "$_home_folder" && chown "$_home_ids" "$_home_folder"; } 2>&1)
}

# home_write TEXT MODE: replaces the file in one step, and creates its folders if necessary. Root keeps the file's owner.
# sshd ignores the keys in a folder that others can write to, so the folder of a private file loses that permission.
home_write() {
	if has_folders_of_root; then give_folders_to_owner; fi
	if is_home_missing "$_home_ids" "$_home_folder" && ! create_home; then home_abort "cannot create $_home_folder: $_out"; return; fi

	if [ -z "$_home_mode" ]; then
		_p=${_home_path%/*}
		while [ -n "$_p" ] && ! as_owner "$_home_ids" test -d "$_p"; do home_record "created $_p" && _p=${_p%/*}; done
		recorded "original $_home_path" || home_record "created $_home_path"
	fi
	[ -z "$manifest" ] || durable $S/manifest

	_out=$(printf %s "$1" | as_owner "$_home_ids" sh -c '
		file=$0
		if [ -L "$file" ] && [ ! -c "$file" ]; then file=$(readlink -m -- "$file"); fi
		folder=${file%/*}
		case $1 in *00) umask 077 ;; *) umask 022 ;; esac
		mkdir -p -- "$folder" && new=$(mktemp -- "$folder/.${file##*/}.mesosctl-new.XXXXXX") || exit
		trap "rm -f -- \"\$new\"" EXIT
		case $1:$folder in *00:*/.ssh) chmod go-w -- "$folder" 2>/dev/null ;; esac
		[ ! -f "$file" ] || chown --reference="$file" -- "$new" 2>/dev/null
		cat >"$new" && chmod "$1" "$new" && { sync "$new" 2>/dev/null || sync; } || exit
		if grep -qsF " $file " /proc/self/mountinfo; then cat "$new" >"$file"; else mv -fT -- "$new" "$file"; fi
		' "$_home_path" "$2" 2>&1) || { home_abort "cannot write $_home_path: ${_out:-no answer}"; return; }

	# A home on NFS has no labels, and root may be unable to enter it.
	if [ -e /sys/fs/selinux/enforce ]; then
		restorecon ${_home_folder:+"$_home_folder"} "${_home_path%/*}" "$_home_path" >/dev/null 2>&1 || :
	fi
}

# home_delete: deletes a file that was created here, and then the folders that were created for it.
home_delete() {
	# If the account has moved the file behind a link, the target has our content, which may be a password.
	_out=$(as_owner "$_home_ids" sh -c '
		if [ -L "$0" ] && [ -f "$0" ]; then rm -f -- "$(readlink -m -- "$0")" || exit; fi
		rm -f -- "$0"' "$_home_path" 2>&1) || { home_abort "cannot remove $_home_path: $_out"; return; }
	forget "$_home_index" "created $_home_path"
	if [ -n "$_home_folder" ]; then home_ascend; else ascend "$_home_index" "$_home_path"; fi
}

# home_ascend: removes the empty folders above the file that were created here. A folder in which the account has put
# other files is no longer ours.
home_ascend() {
	_p=${_home_path%/*}
	while [ -n "$_p" ] && recorded "created $_p"; do
		case $_p in
		"$_home_folder"/*) as_owner "$_home_ids" rmdir -- "$_p" ;;
		*) rmdir -- "$_p" ;;
		esac 2>/dev/null || case $manifest in *"created $_p/"*) return 0 ;; esac
		forget "$_home_index" "created $_p"
		_p=${_p%/*}
	done
}
