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

# home_block INDEX PATH UID:GID HOME WARNING MODE BEGIN END CONTENT [OWN_KEYS]: like `block`, for a file of an account.
home_block() {
	home_open "$@" || return 0
	_block_path=$2 _block_begin=$7 _block_end=$8 _own_keys=${10-}
	_block_range="\\|^$7\$|,\\|^$8\$|" _block_wanted=$9 _block_present= _block_open_mode=
	case $_home_text in *"$7"*) _block_present=$(printf %s "$_home_text" | sed -n "${_block_range}p") ;; esac

	# Without its last line, the block would seem to reach to the end of the file, and other people's lines would be lost.
	case "$_block_present" in
	"" | *"$nl$8") ;;
	*) home_give_up "$2 has the line '$7' but not the line '$8' that ends it; add it directly below mesosctl's lines, above any of yours"; return ;;
	esac
	ignore_site_lines "$1"

	if [ -n "$9" ] && is_private "$6" && ! is_private "${_home_mode:-600}"; then _block_open_mode=$_home_mode; fi
	if is_same_text "$_block_present" "$_block_wanted" && [ -z "$_block_open_mode" ]; then
		is_dry_run || forget_removed_block "$1" "$3"
		home_keep "$9"
		return
	fi

	home_check_writable || return 0
	announce_block "$1"
	if [ -n "$_own_keys" ] && [ -n "$_block_present" ] && printf '%s\n' "$_block_present" | strip_key_block | grep -q '^[^#]'; then
		say "$1" note "$2 has other keys in the block '$7'; they are kept, and move out of that block"
	fi
	if is_dry_run; then say "$1" pending "$_why"; return; fi
	home_change_block "$1" "$2" "$6" "$8" || return 0
	say "$1" changed "$_why"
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
	home_change_file "$@"
}

# home_restore INDEX PATH UID:GID HOME WARNING NAME: restores the former content of a file, or removes the file.
home_restore() {
	if ! recorded "created $2" && ! recorded "original $2"; then say "$1" ok; return; fi

	home_open "$@" || return 0
	_site_lines= _is_site_file=
	announce_restoration "$1" "$2" || return 0
	if is_dry_run; then say "$1" pending "$_why"; return; fi
	home_restore_file "$@"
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
	# A file that we have created and that is gone may have left our folders behind.
	if [ -z "$1" ] && [ -n "$_home_folder" ] && [ -z "$_home_mode" ] && ! is_dry_run; then
		forget "$_home_index" "created $_home_path"
		home_ascend
	fi
	say "$_home_index" ok
}

# home_check_writable: gives up if the file cannot be replaced. A dry run asks too, so that it plans nothing impossible.
home_check_writable() {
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

# home_give_up REASON: skips the resource with its warning, or fails if it has none.
home_give_up() {
	[ -n "$_home_warning" ] || fail "$_home_index" "$1"
	say "$_home_index" note "warning: $_home_warning ($1)"
	say "$_home_index" skipped "$1"
}
