# Facts about a ZooKeeper server on a host, whoever installed it; read by zookeeper.py. See host.sh for tell, note
# and the variables. The head sets zk_conf (the directory of zoo.cfg), zk_data and zk_log (the directories that the
# inventory names for snapshots and transaction log), both empty where the host is not to run ZooKeeper, and
# zk_messages (the directory of zookeeper.log).

# zk_read FILE: sets zk_lines, the settings of a zoo.cfg as lines `KEY VALUE`, and _data, _log, _port and _address.
zk_read() {
	_data='' _log='' _port='' _address=''
	zk_lines=$(sed -e '/^[[:blank:]]*[#!]/d' -e 's/\\\(.\)/\1/g' -e 's/[[:space:]]*$//' \
		-e 's/^[[:blank:]]*\([^=:[:blank:]]\{1,\}\)[[:blank:]]*[=:[:blank:]][[:blank:]]*/\1 /' "$1" 2>/dev/null) || return
	while read -r _key _value; do
		case $_key in
		dataDir) _data=$_value ;;
		dataLogDir) _log=$_value ;;
		clientPort) _port=$_value ;;
		clientPortAddress) _address=$_value ;;
		esac
	done <<-END
		$zk_lines
	END
	case $_data in ?*/) _data=${_data%/} ;; esac
	case $_log in ?*/) _log=${_log%/} ;; esac
	_log=${_log:-$_data}
}

# zk_answer SECONDS: what the server at _address and _port says to `srvr`: `MODE VERSION ZXID NODES`, `idle` while it
# takes part in no ensemble, `unknown` if it is not allowed to tell, or `silent`.
zk_answer() {
	_address=${_address#"["} _address=${_address%"]"}
	# shellcheck disable=SC2016 # bash expands them
	_said=$(timeout "$1" bash -c 'exec 3<>"/dev/tcp/$0/$1" && printf srvr >&3 && cat <&3' "${_address:-127.0.0.1}" "$_port" 2>/dev/null |
		sed -n -e 's/^Mode: //p' -e 's/^Zookeeper version: \([0-9.]*\).*/\1/p' -e 's/.*not currently serving.*/idle/p' \
			-e 's/.*not in the whitelist.*/unknown/p' -e 's/^Zxid: /=/p' -e 's/^Node count: /=/p')
	_version='' _mode='' _tree=''
	for _word in $_said; do
		case $_word in =*) _tree="$_tree ${_word#=}" ;; [0-9]*) _version=$_word ;; *) _mode=$_word ;; esac
	done
	echo "${_mode:-silent} $_version$_tree"
}

# zk_ask_members: a line `ID MODE VERSION ZXID NODES` for each server in zk_lines that serves.
zk_ask_members() {
	printf '%s\n' "$zk_lines" | sed -n 's/^server[.]\([0-9]\{1,\}\) \(\[[^]]*]\|[^:]*\).*/\1 \2/p' | while read -r _id _address; do
		echo "$_id $(zk_answer 2)" &
	done | grep -E '^[0-9]+ [a-z]+ [0-9.]+ 0x[0-9a-f]+ [0-9]+$' | sort
}

# zk_compare_members: reports those lines if the numbers of nodes differ. One host asks all servers, because even an idle
# cluster writes about once a second. A transaction changes the nodes before the zxid, so the lines must come twice.
zk_compare_members() {
	case $nl$zk_lines in *"${nl}server."*"${nl}server."*) ;; *) return 0 ;; esac
	_before=
	for _round in 1 2 3 4 5 6; do
		_trees=$(zk_ask_members)
		printf '%s\n' "$_trees" | awk '!seen[$5]++ { numbers++ } END { exit numbers < 2 }' || return 0
		if [ "$_trees" = "$_before" ]; then
			printf '%s\n' "$_trees" | sed "s/^/$n zookeeper_tree /"
			return
		fi
		_before=$_trees
		sleep 0.2
	done
}

# zk_config PID: the zoo.cfg that a running server was started with; its port if it was started without one.
zk_config() {
	_config=$(tr '\0' '\n' <"$zk_proc/$1/cmdline" | sed '1,/^org[.]apache[.]zookeeper[.]server/d' | head -n 1)
	case $_config in "" | *[!0-9]*) ;; *) echo "$_config"; return ;; esac
	case $_config in /*) ;; *) _config=$(readlink "$zk_proc/$1/cwd")/$_config ;; esac
	# shellcheck disable=SC3013 # dash and bash know -ef
	if [ "$_config" -ef "$zk_conf/zoo.cfg" ]; then echo "$zk_conf/zoo.cfg"; else readlink -m "$_config"; fi
}

# zk_process PID: a running server as `PID UNIT PORT CONFIGURATION DATA`, `-` for what cannot be known. A server in a
# container has its own network and files, and is left out.
zk_process() {
	on_host "$1" || return 0
	_unit=$(sed -n 's#^.*/\([^/]*\.\(service\|scope\)\)$#\1#p' "$zk_proc/$1/cgroup" 2>/dev/null | head -n 1)
	# after the class: a zoo.cfg, or port and directory
	_arguments=$(tr '\0' '\n' <"$zk_proc/$1/cmdline" | sed '1,/^org[.]apache[.]zookeeper[.]server/d' | head -n 2 | tr '\n' ' ')
	_config=$(zk_config "$1") _port='' _data=''
	case $_config in
	*[!0-9]*) zk_read "$_config" ;;
	?*)
		_port=$_config _config=-
		_data=${_arguments#* } _data=${_data% }
		;;
	esac
	# one that ends meanwhile, as a service that keeps exiting does, has lost its command line
	! grep -qs 'org[.]apache[.]zookeeper[.]server' "$zk_proc/$1/cmdline" ||
		tell zookeeper_process "$1 ${_unit:--} ${_port:--} ${_config:--} ${_data:--}"
}

# zk_place PATH: whether that says where data are; a path that is relative or has spaces is not followed.
zk_place() { case $1 in *[[:space:]]*) return 1 ;; /*) ;; *) return 1 ;; esac; }

# zk_unread PATH: why a directory of data cannot be read, nothing if it can, or is missing.
zk_unread() {
	_why=$(find "$1/" "$1/version-2/" -maxdepth 1 2>&1 >/dev/null)
	[ -z "$_why" ] || _why=$(printf '%s\n' "$_why" | sed -n -e '/No such file or directory$/d' -e 's/^find: //p' | head -n 1)
	if [ -z "$_why" ] && [ -f "$1/myid" ] && ! [ -r "$1/myid" ]; then _why="cannot open '$1/myid'"; fi
	echo "$_why"
}

# zk_directory PATH: what a directory holds, as `PATH SNAPSHOTS LOGS COMMITS ID OWNER MOUNT FREE MYID`: 1 or 0 for the
# first three, of which COMMITS says whether clients ever wrote; ID is the same for two paths of one directory, FREE the
# megabytes on its file system. A directory that is missing tells of its nearest parent, with ID `-`. Files that a move
# has brought (see tasks/zookeeper/move.sh) are reported as `PATH KIND FROM`.
zk_directory() {
	_snapshots=0 _logs=0 _commits=0 _myid='' _base=''
	for _file in "$1"/version-2/*; do
		case ${_file##*/} in
		"*") [ ! -d "$1/version-2" ] || _snapshots=1 ;;
		log.*) _logs=1 _commits=1 ;;
		snapshot.0) _snapshots=1 _base=1 ;;
		snapshot.*) _snapshots=1 _commits=1 _base=1 ;;
		*) _snapshots=1 ;;
		esac
	done
	# the note is that of tasks/zookeeper/snapshots.py
	if [ -z "$_base" ] && [ -d "$1/version-2" ] && [ ! -e "$1/version-2/.mesosctl-log-is-complete" ]; then
		tell zookeeper_no_snapshot "$1"
	fi
	[ ! -f "$1/myid" ] || read -r _myid <"$1/myid" || :
	case $_myid in *[!0-9]*) _myid= ;; esac
	_there=$1
	while [ ! -d "${_there:-/}" ]; do _there=${_there%/*}; done
	# the owner is that of the data, because the directory itself may be shared
	_is=$(stat -L -c '%d:%i %U:%G %m' "${_there:-/}" "$1/version-2" 2>/dev/null)
	_owner=${_is#*"$nl"} _owner=${_owner#* } _is=${_is%%"$nl"*}
	_is="${_is%% *} ${_owner%% *} ${_is#* * }"
	[ "$_there" = "$1" ] || _is="- ${_is#* }"
	_free=$(df -Pk "${_there:-/}" 2>/dev/null | awk 'NR == 2 { print int($4 / 1024) }')
	for _kind in log rest; do
		if [ -f "$1/.mesosctl-$_kind" ]; then tell zookeeper_moved "$1 $_kind $(cat "$1/.mesosctl-$_kind")"; fi
	done
	_why=$(zk_unread "$1")
	[ -z "$_why" ] || tell zookeeper_unread "$1 $_why"
	tell zookeeper_directory "$1 $_snapshots $_logs $_commits $_is ${_free:-0} $_myid"
}

# zk_epochs: reports the epochs that the data in _data and _log mention, and whether a transaction log lacks even its
# header of 16 bytes. The name of a log or snapshot ends with a zxid, which is the epoch and eight hexadecimal digits.
zk_epochs() {
	for _file in "$_data"/version-2/currentEpoch "$_data"/version-2/snapshot.* "$_log"/version-2/log.*; do
		_epoch=
		case ${_file##*/} in
		currentEpoch) { read -r _epoch <"$_file"; } 2>/dev/null || : ;;
		*.?????????*) _epoch=${_file##*.} _epoch=0x${_epoch%????????} ;;
		esac
		[ -z "$_epoch" ] || [ "$_epoch" = "${_told:-}" ] || tell zookeeper_epoch "$_epoch"
		_told=$_epoch
	done
	case $_said in
	silent* | idle*) [ -z "$(find "$_log/version-2/" -name 'log.*' -size -16c 2>/dev/null)" ] || tell zookeeper_empty_log 1 ;;
	esac
}

# zk_foreign_script NAME FOLDER [OTHER FOLDERS]: reports the script if somebody else has put one of that name into any
# of the folders, where ours would replace or hide it. Ours is in the first folder, and has our mark in its second line.
zk_foreign_script() {
	_script=$1
	shift
	if [ -f "$1/$_script" ] && [ ! -L "$1/$_script" ] && { read -r _line && read -r _line; } <"$1/$_script"; then
		case $_line in "# Written by mesosctl"*) return ;; esac
	fi
	for _folder; do
		if [ -e "$_folder/$_script" ] || [ -L "$_folder/$_script" ]; then
			tell zookeeper_foreign_script "$_script"
			return
		fi
	done
}

zk_file=$zk_conf/zoo.cfg
if [ -n "$zk_data" ] || [ -e "$zk_file" ] || [ -L "$zk_file" ]; then
	# Other servers matter only while ours is not in place, or something else has one of its ports.
	_servers=
	if ! has_unit zookeeper || ! recorded "started zookeeper" || ! is_ours "$zk_data" || [ "${busy_ports#* zookeeper }" != "$busy_ports" ]; then
		[ -z "$zk_data" ] || _servers=$(grep -sl 'org[.]apache[.]zookeeper[.]server' "$zk_proc"/[0-9]*/cmdline)
	fi
	# The configuration in place: ours; or that of a server which was set up elsewhere, with the data that the inventory names.
	if [ -n "$zk_data" ] && ! grep -qs '^# Written by mesosctl' "$zk_file"; then
		for _pid in $_servers; do
			_pid=${_pid%/cmdline} _pid=${_pid##*/}
			_config=$(zk_config "$_pid")
			case $_config in /*) ;; *) continue ;; esac
			if on_host "$_pid" && zk_read "$_config" && [ "${_data%/}" = "$zk_data" ]; then zk_file=$_config; fi
		done
	fi
	_data='' _log=''
	if [ -e "$zk_file" ] || [ -L "$zk_file" ]; then
		if zk_read "$zk_file" && zk_place "$_data" && zk_place "$_log"; then
			_known='read'
		else
			_known='unreadable' _data='' _log=''
		fi
		! grep -qs '^# Written by mesosctl' "$zk_file" || _known="$_known ours"
		tell zookeeper_config "$_known"
		[ -z "$zk_lines" ] || printf '%s\n' "$zk_lines" | sed "s/^/$n zookeeper_setting /"
		if [ -n "$_port" ]; then
			_said=$(zk_answer 5)
			tell zookeeper_answer "$_said"
			case $_said in leader*) zk_compare_members ;; esac
			[ -z "$_data" ] || zk_epochs
		fi
	fi
	for _directory in $(printf '%s\n' "$_data" "$_log" "$zk_data" "$zk_log" | sort -u); do zk_directory "$_directory"; done
	if [ -n "$_data" ] && [ -n "$zk_data" ] && [ "$_data $_log" != "$zk_data $zk_log" ]; then
		tell zookeeper_size "$(du -smLc "$_data/version-2" "$_log/version-2" 2>/dev/null | sed -n 's/[^0-9]*total$//p')"
	fi
	# Data that a reset has kept. mesos is the user of security/secured.py.
	if [ -n "$zk_data" ] && ! recorded "started zookeeper"; then
		LC_ALL=C grep -zashoE 'mesos:[A-Za-z0-9+/]{27}=' "$zk_data"/version-2/* "$zk_log"/version-2/log.* |
			tr '\0' '\n' | sort -u | sed "s/^/$n zookeeper_acl_id /"
	fi
	for _name in zkServer.sh zkCli.sh; do zk_foreign_script $_name /usr/local/bin /usr/local/sbin /usr/bin /usr/sbin; done
	zk_foreign_script zookeeper-env.sh "$zk_conf"
	[ ! -e "$S/dirty/zookeeper" ] || tell zookeeper_pending 1
	if [ -f "$S/manifest" ]; then
		sed -n -e "s#^\(created\|original\) \(.*/myid\|$zk_conf/[a-z]*store\.pem\|$zk_conf/zoo\.cfg\(\.next\)\{0,1\}\)\$#$n zookeeper_record \1 \2#p" \
			-e "s#^started zookeeper\$#$n zookeeper_started 1#p" "$S/manifest"
	fi
	_there=$zk_messages
	while [ ! -d "${_there:-/}" ]; do _there=${_there%/*}; done
	case $(stat -f -c %T "${_there:-/}") in tmpfs | ramfs) tell zookeeper_volatile_log 1 ;; esac
	for _pid in $_servers; do
		_pid=${_pid%/cmdline}
		zk_process "${_pid##*/}"
	done
fi
