# Writes and deletes the files of an account. The checks are in ../home_files.sh.

# home_change_block INDEX PATH MODE END: replaces the file's block with _block_wanted, or removes the block.
home_change_block() {
	if [ -n "$_own_keys" ] && [ -n "$_block_present" ]; then
		_home_new=$(printf %s "$_home_text" | strip_key_block && echo .)
	else
		_home_new=$(printf %s "$_home_text" | strip_block && echo .)
	fi || fail "$1" "cannot edit $2"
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

# home_change_file INDEX PATH UID:GID HOME WARNING MODE NAME CONTENT: saves the original, and writes CONTENT.
home_change_file() {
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

# home_restore_file INDEX PATH UID:GID HOME WARNING NAME: does what `announce_restoration` has put into _why.
home_restore_file() {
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

# home_record LINE: adds a line to the manifest. `home_abort` removes it again.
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

# create_home: only root can add a folder to /home. The new home belongs to the account.
create_home() {
	_p=$_home_folder
	while [ ! -d "${_p:-/}" ]; do home_record "created $_p" && _p=${_p%/*}; done
	_out=$({ umask 022 && mkdir -p -- "${_home_folder%/*}/" && mkdir -m 700 -- "$_home_folder" && chown "$_home_ids" "$_home_folder"; } 2>&1)
}

# home_write TEXT MODE: replaces the file in one step, and creates its folders if necessary. Root keeps the file's owner.
# sshd ignores the keys in a folder that others can write to, so the folder of a private file loses that permission.
home_write() {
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
