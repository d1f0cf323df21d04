# Directories, and which of their entries a service has written. A part of the prelude: see prelude.sh.
#
# ENTRIES are the patterns of `Directory.entries`, separated by blanks. The manifest has `created PATH` for a directory
# that was made here, and `adopted PATH` for one that existed when a service got it. The head of the program may set
# managed, the directories of all services in it.

# own_entries DIRECTORY ENTRIES COMMAND: calls the command with each path that the service has written.
own_entries() {
	_patterns="$2 "
	while [ -n "$_patterns" ]; do
		_pattern=${_patterns%% *} _patterns=${_patterns#* }
		_glob=${_pattern%+*}
		for _entry in "$1"/${_glob%-}; do
			case $_pattern in
			*+*) [ -e "$_entry${_pattern#*+}" ] ;;
			*/-) [ -d "$_entry" ] && [ -z "$(ls -A "$_entry" || echo unknown)" ] ;;
			*/) [ -d "$_entry" ] ;;
			*) [ -L "$_entry" ] || [ -f "$_entry" ] ;;
			esac || continue
			"$3" "${_entry%/}" "$1" || return
		done
	done
}

# sort_entries DIRECTORY ENTRIES: sets names, each followed by a slash: own_names of what the service has written,
# kept_names of what mesosctl manages besides, and other_names of at most ten others.
sort_entries() {
	own_names= kept_names= other_names= _count=0
	own_entries "$1" "$2" add_own_name
	for _entry in "$1"/* "$1"/.[!.]* "$1"/..?*; do
		[ -e "$_entry" ] || [ -L "$_entry" ] || continue
		_base=${_entry##*/}
		case $_base in lost+found | .mesosctl-* | .*.mesosctl-new) continue ;; esac
		case /$own_names in *"/$_base/"*) continue ;; esac
		case " ${managed-} $nl$manifest$nl" in
		*" $_entry"[" /$nl"]*) kept_names=$kept_names$_base/ ;;
		*) other_names=$other_names$_base/ _count=$((_count + 1)) ;;
		esac
		[ $_count -lt 10 ] || break
	done
}

add_own_name() {
	_base=${1#"$2"/} _base=${_base%%/*}
	case /$own_names in *"/$_base/"*) ;; *) own_names=$own_names$_base/ ;; esac
}

# has_own_entries DIRECTORY ENTRIES
has_own_entries() { ! own_entries "$1" "$2" false; }

# is_ours DIRECTORY: whether the manifest has it.
is_ours() { recorded "created $1" || recorded "adopted $1"; }

# is_shared DIRECTORY ENTRIES: whether it was not made here and has files of others, who may need its mode and owner.
is_shared() { [ -n "$2" ] && ! recorded "created $1" && sort_entries "$1" "$2" && [ -n "$other_names" ]; }

# put_directory INDEX MODE OWNER PATH NOTIFY ENTRIES
put_directory() {
	if [ -d "$4" ]; then
		if [ -n "$6" ] && ! is_ours "$4" && writes "$1"; then record "adopted $4" || unwritten "$1" $S/manifest; fi
		if same "$2" "$3" "$4"; then say "$1" ok; return; fi
		if is_shared "$4" "$6"; then say "$1" ok "shared with others: mode and owner are kept"; return; fi
		_why="mode and owner $(stat -L -c '%a %U:%G' "$4") become $2 $3"
	else
		[ ! -e "$4" ] || fail "$1" "$4 exists and is no directory"
		_why=create
	fi
	notify "$1" "$5"
	if is_dry_run; then say "$1" pending "$_why"; return; fi
	write_directory "$@"
}

# undirectory INDEX PATH ENTRIES: removes a directory that was created here, if it is empty. One that has nothing of
# ours left is no longer ours.
undirectory() {
	if ! is_ours "$2"; then say "$1" ok; return; fi
	if [ -d "$2" ] && recorded "created $2"; then
		if is_dry_run; then say "$1" pending "remove if empty"; return; fi
		if remove_directory "$@"; then return; fi
	fi
	if is_dry_run; then say "$1" ok; return; fi
	disown_directory "$@"
}
