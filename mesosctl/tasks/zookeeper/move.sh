# shellcheck shell=sh disable=SC2154,SC3013
# Brings a ZooKeeper server to the place that the inventory names: directories, owner of the files, address and port.
#
# zoo.cfg always describes where the data are. The new configuration waits as zoo.cfg.next until the server is stopped and
# its files are complete at the new place; the rename of that file is the moment of the move. Before it the old files are
# untouched, after it they are superfluous, so that an interrupted move is finished by the next run, whichever way the
# server was started meanwhile. A directory to which files are copied has a note `.mesosctl-KIND` that says from where.
#
# The head sets conf (directory of zoo.cfg), from_data, from_log, to_data and to_log (directories of snapshots and
# transaction log), logs (directory of the text logs), data_entries and log_entries (what the server writes there),
# former_user, user, id (for myid) and manager. Functions without the prefix zk_ are the prelude's.

# zk_files KIND DIRECTORY ACTION…: find on the files of a kind: `log`, the transaction log, or `rest`.
zk_files() {
	_kind=$1 _in=$2/version-2/
	shift 2
	[ -d "$_in" ] || return 0
	case $_kind in
	log) find "$_in" -mindepth 1 -maxdepth 1 -name 'log.*' "$@" ;;
	*) find "$_in" -mindepth 1 -maxdepth 1 ! -name 'log.*' "$@" ;;
	esac
}

# zk_delete KIND DIRECTORY: deletes the files of a kind. Only folders need delete_tree, which is slow for thousands of files.
zk_delete() {
	zk_files "$1" "$2" -type d -printf '%f\n' | while IFS= read -r _folder; do delete_tree "$2/version-2/${_folder:?}" || exit; done &&
		zk_files "$1" "$2" -exec rm -f {} +
}

# zk_same ONE OTHER: whether two paths are one place, for instance by a symbolic link.
zk_same() { [ "$1" = "$2" ] || [ "$1" -ef "$2" ] || [ "$1/version-2" -ef "$2/version-2" ]; }

# zk_free KIND FROM TO: refuses a place that has data of another server, or too little room.
zk_free() {
	! zk_same "$2" "$3" || return 0
	_present=$(zk_files "$1" "$3" -print -quit) || return
	if [ ! -f "$3/.mesosctl-$1" ] && [ -n "$_present" ]; then
		echo "$3 already holds data of a ZooKeeper server: nothing was moved there"
		return 1
	fi
	[ "$(stat -L -c %m "$2")" != "$(stat -L -c %m "$3")" ] || return 0
	_need=$(zk_files "$1" "$2" -exec du -skc {} + | awk '$2 == "total" { sum += $1 } END { print int(sum) }')
	_room=$(df -Pk "$3" | awk 'NR == 2 { print $4 }')
	[ -n "$_room" ] || { echo "df does not report the free space of $3: nothing was moved there" && return 1; }
	if [ "$_need" -ge "$_room" ]; then
		echo "$3 has $((_room / 1024)) MB free, and the data at $2 take $((_need / 1024)) MB: nothing was moved there"
		return 1
	fi
}

# zk_copy KIND FROM TO: hard links on one file system, copies with owner, mode and label otherwise.
zk_copy() {
	! zk_same "$2" "$3" || return 0
	[ -d "$2/version-2" ] || return 0
	printf '%s\n' "$2" >"$3/.mesosctl-$1" && sync "$3/.mesosctl-$1" "$3" && zk_delete "$1" "$3" || return
	if [ ! -d "$3/version-2" ]; then
		mkdir "$3/version-2" && chown --reference="$2/version-2" "$3/version-2" && chmod --reference="$2/version-2" "$3/version-2" || return
	fi
	if ! zk_files "$1" "$2" -exec cp -al -t "$3/version-2" {} + 2>/dev/null; then
		zk_delete "$1" "$3" && zk_files "$1" "$2" -exec cp -a -t "$3/version-2" {} + &&
			zk_files "$1" "$3" -exec sync {} + || return
	fi
	sync "$3/version-2" "$3"
}

# zk_tidy KIND DIRECTORY: the files of that kind were copied to a directory, and zoo.cfg names it: removes them from where
# they were before.
zk_tidy() {
	_note=$2/.mesosctl-$1
	[ -f "$_note" ] && read -r _from <"$_note" || return 0
	if ! zk_same "$_from" "$2"; then
		zk_delete "$1" "$_from" || return
		[ ! -d "$_from/version-2" ] || rmdir "$_from/version-2" 2>/dev/null || :
		if [ "$1" = rest ] && recorded "created $_from/myid"; then
			rm -f "$_from/myid"
			forget 0 "created $_from/myid"
		fi
		ascend 0 "$_from/version-2"
		[ -d "$_from/version-2" ] || [ "$_from" = "$logs" ] || forget 0 "adopted $_from"
	fi
	rm -f "$_note"
}

# zk_discard KIND DIRECTORY: the same, but zoo.cfg names another directory for them: removes the copies of a move that
# was given up.
zk_discard() {
	[ -f "$2/.mesosctl-$1" ] || return 0
	zk_delete "$1" "$2" && rm -f "$2/.mesosctl-$1"
}

# zk_runs: whether a server with this configuration still runs.
zk_runs() {
	for _pid in $(grep -sl 'org[.]apache[.]zookeeper[.]server' /proc/[0-9]*/cmdline | tr -dc '0-9\n'); do
		! tr '\0' '\n' 2>/dev/null <"/proc/$_pid/cmdline" | grep -qxF "$conf/zoo.cfg" || return 0
	done
	return 1
}

# zk_stop: ends the server. It is started with the unit that is in place now, which systemd has to read first: by the old
# one, perhaps of a package, it may take the service for enabled.
zk_stop() {
	control "$manager" stop zookeeper || return
	[ "$manager" != systemd ] || systemctl daemon-reload || return
	_tries=0
	while zk_runs; do
		if [ $_tries -ge 60 ]; then
			echo "the server still runs after the service zookeeper was stopped"
			return 1
		fi
		command sleep 0.5
		_tries=$((_tries + 1))
	done
}

# zk_moved: whether nothing is left to do. A dry run is asked only if there is.
zk_moved() {
	[ "$w" = 1 ] && [ ! -e "$conf/zoo.cfg.next" ] || return
	for _note in "$to_data/.mesosctl-rest" "$to_data/.mesosctl-log" "$to_log/.mesosctl-rest" "$to_log/.mesosctl-log"; do
		[ ! -e "$_note" ] || return
	done
}

# zk_may_own DIRECTORY: whether the directory itself may go to the user. A shared one does only if the server had it.
zk_may_own() {
	! is_shared "$1" "$data_entries $log_entries" || { [ "$former_user" != root ] && [ "$(stat -L -c %U "$1")" = "$former_user" ]; }
}

# zk_usable: refuses a shared directory that the user cannot enter, while the server still runs.
zk_usable() {
	for _directory in "$to_data" "$to_log"; do
		if ! zk_may_own "$_directory" && ! su -s /bin/sh "$user" -c "test -x $_directory"; then
			echo "$_directory is shared with others, and the user $user may not enter it: nothing was moved"
			return 1
		fi
	done
}

zk_give() { if [ -d "$1" ]; then chown -R "$user:$user" "$1/"; else chown -h "$user:$user" "$1"; fi; }

zk_own() {
	for _directory in "$to_data" "$to_log" "$logs"; do
		[ ! -d "$_directory" ] || ! zk_may_own "$_directory" || chown "$user:$user" "$_directory" || return
	done
	own_entries "$to_data" version-2/ zk_give && own_entries "$to_log" version-2/ zk_give &&
		own_entries "$logs" "$log_entries" zk_give
}

zk_identify() {
	! [ "$from_data" -ef "$to_data" ] || return 0
	keep "$to_data/myid" "$(printf %s "$to_data/myid" | tr / %)" && printf '%s\n' "$id" >"$to_data/myid" &&
		chmod 0644 "$to_data/myid" && sync "$to_data/myid" && label "$to_data/myid"
}

zk_move() {
	zk_tidy rest "$from_data" && zk_tidy log "$from_log" || return
	if ! zk_same "$from_data" "$from_log"; then
		zk_discard log "$from_data" && zk_discard rest "$from_log" || return
	fi
	[ -e "$conf/zoo.cfg.next" ] || return 0
	zk_free rest "$from_data" "$to_data" && zk_free log "$from_log" "$to_log" && zk_usable && zk_stop &&
		zk_copy rest "$from_data" "$to_data" && zk_copy log "$from_log" "$to_log" && zk_own && zk_identify &&
		mv -f "$conf/zoo.cfg.next" "$conf/zoo.cfg" && sync "$conf" || return
	forget 0 "created $conf/zoo.cfg.next"
	zk_tidy rest "$to_data" && zk_tidy log "$to_log"
}
