# Facts about the Mesos and Marathon of a host: the configuration in place and the data that it leads to; read by
# mesos.py, which also sets the variables: what the inventory declares, and where the services' scripts are. See
# host.sh for tell and note, and ownership.sh for sockets and has_unit.

# mesos_kind PROGRAM…: sets _kind, the runtime that each program is of, `bundled` or `apache`; nothing for a missing one.
mesos_kind() {
	_kind=
	for _each; do
		[ -f "$_each" ] || continue
		if head -c 400 "$_each" | grep -q mesosctl.runtime; then _kind=${_kind}bundled; else _kind=${_kind}apache; fi
	done
}

# mesos_value LINES NAME…: sets _value to that of the line `NAME=VALUE` for the first name that has one.
mesos_value() {
	_lines=$1 _value='' _former_ifs=$IFS IFS=$nl
	shift
	set -f
	# Cutting the text with ${_lines#*NAME=} would take quadratic time.
	for _each; do
		for _line in $_lines; do
			case $_line in "$_each="*) _value=${_line#*=} && break 2 ;; esac
		done
	done
	set +f
	IFS=$_former_ifs
}

# mesos_started SERVICE: whether it may have run. Only a service that systemd has never started in this boot, although
# it starts with the host, is known not to have.
mesos_started() {
	if recorded "started $1" || [ ! -d /run/systemd/system ]; then return 0; fi
	_show=$(systemctl show -p UnitFileState -p ExecMainStartTimestampMonotonic "$1.service" 2>/dev/null)
	case "$nl$_show$nl" in *"${nl}ExecMainStartTimestampMonotonic=0$nl"*) ;; *) return 0 ;; esac
	case "$nl$_show$nl" in *"${nl}UnitFileState=disabled$nl"*) return 0 ;; esac
	return 1
}

# mesos_read FILE: the environment that a shell file sets, a line `NAME=VALUE` each after the line `read`; without that
# line the file has an error. A shell of its own reads it, so that it cannot touch this one.
mesos_read() {
	# shellcheck disable=SC2016 # the other shell expands it
	env -i PATH="$PATH" sh -c '. "$1" >/dev/null 2>&1; echo read; env -0 | tr "\n\0" " \n"' sh "$1" 2>/dev/null
}

# mesos_running PID: the same for a program that runs, from its command line and its environment.
mesos_running() {
	echo read
	{
		command_line "$1" | sed -n -e 's/^--no-\([a-z_]*\)$/\1=false/p' -e 's/^--\([a-z_]*\)$/\1=true/p' -e 's/^--\([a-z_]*=.*\)/\1/p' | sed 's/^/MESOS_/'
		tr '\0' '\n' <"/proc/$1/environ" | grep -E '^(MESOS|LIBPROCESS)_'
	} 2>/dev/null | awk -F= '!seen[tolower($1)]++ { if (tolower($1) == "mesos_work_dir") sub(/\/+$/, ""); print }'
}

# mesos_name DIRECTORY: the name that an agent is registered with: a message of protocol buffers begins with it.
mesos_name() {
	_info=$1/meta/slaves/latest/slave.info
	case $(head -c 1 "$_info" 2>/dev/null) in
	"{") sed -n 's/^.*"hostname": *"\([^"]*\)".*/\1/p' "$_info" ;;
	*) head -c "$((6 + $(od -An -tu1 -j5 -N1 "$_info" 2>/dev/null || echo 0)))" "$_info" 2>/dev/null | tail -c +7 ;;
	esac
}

# mesos_zk PROGRAM URL: where a program keeps its state in ZooKeeper, as `SERVERS/PATH` and a digest of the login.
mesos_zk() {
	_url=$2
	case $_url in file://*) _url=$(cat "${_url#file://}" 2>/dev/null) ;; esac
	case $_url in
	zk://*) _url=${_url#zk://} ;;
	"") tell mesos_unread "$1 $2"; return ;;
	*) return ;;
	esac
	_login=${_url%%/*}
	case $_login in
	*@*)
		_login=${_login%@*}
		_url=${_url#"$_login@"}
		_login=$(printf %s "$_login" | sha256sum)
		;;
	*) _login= ;;
	esac
	tell mesos_zk "$1 $_url ${_login%% *}"
}

# mesos_seeks PROGRAM URL: the servers, and the path in ZooKeeper, where an agent or Marathon looks for the masters.
mesos_seeks() {
	_url=$2
	case $_url in file://*) _url=$(cat "${_url#file://}" 2>/dev/null) ;; esac
	case $_url in zk://*/*) _url=${_url#zk://} && _url=${_url##*@} && tell mesos_seeks "$1 /${_url#*/}" ;; esac
	_url=${_url##*@}
	note mesos_follows "${_url%%/*}"
}

# mesos_rejects FILE DIRECTORY: whether the agent has exited in the last minute, and since the file was written, because
# the file's flags do not fit the checkpoint in its work_dir.
mesos_rejects() {
	# shellcheck disable=SC3013 # dash and bash have -ot, which saves a process but may ignore fractions of a second
	[ ! "$1" -ot "$2/meta/slaves/latest/slave.info" ] || return 1
	[ -n "$(find "$1" -newer "$2/meta/slaves/latest/slave.info" 2>/dev/null)" ] || return 1
	_written=$(($(stat -c %Y "$1") + 1)) _recent=$(($(date +%s) - 60))
	journalctl --quiet -n 200 -o cat --since="@$((_written > _recent ? _written : _recent))" \
		_SYSTEMD_UNIT=mesos-agent.service 2>/dev/null | grep -q 'Incompatible agent info'
}

# mesos_links PATH FOLDER: whether PATH is a link into that folder.
mesos_links() { [ -L "$1" ] && case $(readlink "$1") in "$2"/*) ;; *) false ;; esac; }

# mesos_path PREFIX PROGRAM: sets _path to the program, which is in sbin or in bin.
mesos_path() {
	_path=$1/sbin/$2
	if [ -f "$1/bin/$2" ] && { [ ! -e "$_path" ] || recorded "linked $_path"; }; then _path=$1/bin/$2; fi
}

# Running programs, if mesosctl has not written their services yet.
# shellcheck disable=SC2086 # pairs of words
set -- $mesos_ports
_strangers=''
while [ $# -gt 1 ]; do
	_found=
	case $sockets in *" $2:"*) has_unit "$1" || _found=$(servers_at "$1" "$2" | head -n 1) ;; esac
	[ -z "$_found" ] || tell mesos_stranger "$1 $_found"
	_strangers="$_strangers $1=${_found%% *} "
	shift 2
done

# The start scripts name the configuration, so a former prefix is found as well.
_conf="" _prefix=""
if [ -f "$mesos_launcher" ]; then
	_conf=$(sed -n "s,',,g; s,^\. \(.*\)/\"\$1-env.sh\"\$,\1,p" "$mesos_launcher")
	_prefix=$(sed -n "s,',,g; s,^exec \(.*\)/sbin/\"\$1\"\$,\1,p" "$mesos_launcher")
	[ -n "$_conf" ] || tell mesos_unread "mesos $mesos_launcher"
fi
for _program in mesos-master mesos-agent; do
	_from=$_conf _at=$_prefix
	if [ -z "$_from" ] && [ -f "/etc/init.d/$_program" ]; then
		_at=$(sed -n "s,^[ 	]*\(/.*\)/sbin/mesos-daemon\.sh .*,\1,p" "/etc/init.d/$_program")
		case $_at in "") ;; /usr) _from=/etc/mesos ;; *) _from=$_at/etc/mesos ;; esac
	fi
	_file=${_from:-$mesos_conf}/$_program-env.sh
	_pid=${_strangers#* "$_program"=} _pid=${_pid%% *}
	if [ -n "$_pid" ]; then
		_flags=$(mesos_running "$_pid")
	else
		[ -f "$_file" ] || continue
		_flags=$(mesos_read "$_file")
	fi
	case $_flags in
	read*) ;;
	*) tell mesos_unread "$_program $_file"; continue ;;
	esac
	mesos_path "${_at:-$mesos_prefix}" $_program
	mesos_kind "$_path"
	tell mesos_program "$_program $_kind"
	printf '%s\n' "$_flags" | sed -E -n "s/^(MESOS_($mesos_flags)|LIBPROCESS_SSL_(ENABLED|SUPPORT_DOWNGRADE))=/$n mesos_flag $_program &/Ip"
	mesos_value "$_flags" MESOS_work_dir MESOS_WORK_DIR
	_dir=$_value
	mesos_value "$_flags" MESOS_master MESOS_MASTER
	[ $_program = mesos-master ] || mesos_seeks $_program "$_value"
	if [ $_program = mesos-master ]; then
		if [ -n "$_pid" ] || mesos_started $_program; then tell mesos_started $_program; fi
		[ ! -f "${_file%/*}/masters" ] || sed -n "s/^\([^#]\)/$n mesos_address \1/p" "${_file%/*}/masters"
		mesos_value "$_flags" MESOS_zk MESOS_ZK
		[ -z "$_value" ] || mesos_zk $_program "$_value"
		for _path in "$_dir" "$mesos_master_dir"; do
			[ ! -s "$_path/registry" ] || tell mesos_data "$_path/registry"
			[ ! -e "$_path/replicated_log" ] || [ -z "$(ls -A "$_path/replicated_log" 2>/dev/null)" ] || tell mesos_data "$_path/replicated_log"
		done
	elif [ -e "$_dir/meta/slaves/latest" ]; then
		tell mesos_started $_program
		! mesos_rejects "$_file" "$_dir" || tell mesos_rejects $_program
		# flags that mesosctl always sets, and others may leave at their defaults
		case $_flags in *MESOS_[hH][oO][sS][tT][nN][aA][mM][eE]=*) ;; *) tell mesos_flag "$_program MESOS_hostname=$(mesos_name "$_dir")" ;; esac
		case $_flags in *MESOS_[pP][oO][rR][tT]=*) ;; *) tell mesos_flag "$_program MESOS_port=5051" ;; esac
		# Apache Mesos writes protocol buffers, the bundled runtime JSON
		case $(head -c 1 "$_dir/meta/slaves/latest/slave.info" 2>/dev/null) in
		"") ;;
		"{")
			tell mesos_checkpoint bundled
			# its executors use the port that it last ran with, whatever the file has said since
			read -r _info <"$_dir/meta/slaves/latest/slave.info" || :
			case $_info in *'"hostname":"'*) _name=${_info#*'"hostname":"'} && note mesos_registered_as "${_name%%\"*}" ;; esac
			case $_flags in *MESOS_advertise_port=* | *MESOS_ADVERTISE_PORT=*) _flag=advertise_port ;; *) _flag=port ;; esac
			case $_info in *'"port":'*) _info=${_info#*'"port":'} && tell mesos_flag "$_program MESOS_$_flag=${_info%%[!0-9]*}" ;; esac
			;;
		*) tell mesos_checkpoint apache ;;
		esac
		for _run in "$_dir"/meta/slaves/latest/frameworks/*/executors/*/runs/*; do
			if [ -L "$_run" ] || [ -e "$_run/executor.sentinel" ]; then continue; fi
			_name=${_run%/runs/*} _framework=${_run%/executors/*}
			_info='' _waits=''
			[ ! -r "$_run/run.info" ] || read -r _info <"$_run/run.info" || :
			case $_info in *'"recovery_timeout":'*) _info=${_info#*'"recovery_timeout":'} && _waits=${_info%%[!0-9.e]*} ;; esac
			for _task in "$_run"/tasks/*; do
				[ -d "$_task" ] || continue
				note mesos_task "${_task##*/}"
				[ -s "$_task/task.updates" ] || note mesos_unstarted "${_task##*/}"
				note mesos_owner "${_framework##*/} ${_task##*/}"
				[ -z "$_waits" ] || note mesos_waits "$_waits ${_task##*/}"
				# the executor of a single task has its name
				[ "${_task##*/}" = "${_name##*/}" ] || note mesos_grouped "${_task##*/}"
			done
		done
		for _info in "$_dir"/meta/slaves/latest/frameworks/*/framework.info; do
			[ -r "$_info" ] || continue
			_framework=${_info%/*}
			read -r _name <"$_info" || :
			case $_name in "{"*'"name":"'*) _name=${_name#*'"name":"'} && note mesos_framework "${_framework##*/} ${_name%%'"'*}" ;; esac
		done
		case $_flags in *'"root"'*)
			cat "$_dir"/meta/resources/resources* 2>/dev/null | LC_ALL=C tr -c '\040-\176' '\n' | tr '"' '\n' | sort -u |
				sed -n "s,^[^/]*/,$n mesos_reserved /,p"
			;;
		esac
		for _path in "$_dir"/volumes/roles/*/*; do
			[ ! -d "$_path" ] || note mesos_volume "$_path"
		done
		for _path in "$_dir"/volumes/trash/* "$_dir"/volumes/previous/*/*; do
			[ ! -d "$_path" ] || note mesos_trashed "$_path"
		done
	fi
done
# Which files name the principal that all agents share, or that of a single agent.
_from=${_conf:-$mesos_conf}
if [ -f "$_from/credentials" ] || [ -f "$_from/credential" ]; then
	grep -soE '"(principal|name)": "agent["@]' /dev/null "$_from/credentials" "$_from/master-logins.json" "$_from/credential" "$S"/former/files/*%credential* |
		while read -r _line; do
			case $_line in
			"$S"/former/*'"agent"') tell mesos_login rollback_needs_shared ;;
			*/credential:*'"agent"') tell mesos_login uses_shared ;;
			*/credential:*) tell mesos_login uses_own ;;
			*'"agent"') tell mesos_login accepts_shared ;;
			esac
		done
fi
if [ -r "$_from/credentials" ]; then
	while read -r _key _line; do
		_line=${_line#\"}
		[ "$_key" != '"principal":' ] || tell mesos_principal "${_line%\",}"
	done <"$_from/credentials"
fi
while IFS=: read -r _key _line; do
	case $_key in "$mesos_account_prefix"*) tell mesos_framework_account "$_key" ;; esac
done </etc/passwd
if [ -r "$_from/users.json" ] && read -r _line <"$_from/users.json"; then tell mesos_users "$_line"; fi
if [ -r "$_from/secret-keys" ]; then
	while read -r _line || [ -n "$_line" ]; do tell mesos_secret_key "$_line"; done <"$_from/secret-keys"
fi
# Links into a release of mesosctl's own runtime are removed when another distribution is declared.
for _program in mesos-master mesos-agent; do
	mesos_path "$mesos_prefix" $_program
	if ! mesos_links "$_path" /opt/mesos/current; then
		mesos_kind "$_path"
		note mesos_present "$_program $_kind"
	fi
done
_kind=
mesos_links "$marathon/bin/start" /opt/mesos || mesos_kind "$marathon/bin/start" "$marathon/bin/marathon"
note mesos_present "marathon $_kind"

_start=
[ ! -f "$marathon_unit" ] || _start=$(sed -n 's,^ExecStart=\(/.*/start-marathon\)$,\1,p' "$marathon_unit")
[ -n "$_start" ] || [ ! -f /etc/init.d/marathon ] || _start=$(sed -n "s,^start='*\(/.*/start-marathon\)'*\$,\1,p" /etc/init.d/marathon)
_start=${_start:-$marathon/bin/start-marathon}
if [ -f "$_start" ]; then
	_home=${_start%/bin/start-marathon}
	mesos_kind "$_home/bin/start"
	tell mesos_program "marathon $_kind"
	! mesos_started marathon || tell mesos_started marathon
	sed -E -n "s/^	--(($marathon_flags)( |\$))/$n marathon_flag \1/p" "$_start"
	_environment=
	[ ! -f "$_home/conf/credentials.env" ] || _environment=$(mesos_read "$_home/conf/credentials.env")
	case $_environment in *MARATHON_HTTP_CREDENTIALS=*) note marathon_login_home "$_home" ;; esac
	_url=$(sed -n -e "s/'//g" -e 's/^	--zk \([^ ]*\).*/\1/p' "$_start")
	mesos_value "$_environment" MARATHON_ZK
	mesos_zk marathon "${_url:-$_value}"
	_url=$(sed -n -e "s/'//g" -e 's/^	--master \([^ ]*\).*/\1/p' "$_start")
	mesos_value "$_environment" MARATHON_MASTER
	mesos_seeks marathon "${_url:-$_value}"
fi
_pid=${_strangers#* marathon=} _pid=${_pid%% *}
if [ -n "$_pid" ]; then
	_flags=$(command_line "$_pid" | awk '/^--/ && !/=/ { name = $0; next } name { print name " " $0; name = ""; next } { sub(/=/, " "); print }' | sed -n 's/^--//p')
	case $(command_line "$_pid") in *mesosctl.runtime*) tell mesos_program "marathon bundled" ;; *) tell mesos_program "marathon apache" ;; esac
	tell mesos_started marathon
	printf '%s\n' "$_flags" | grep -E "^($marathon_flags) " | sed "s/^/$n marathon_flag /"
	_url=$({ printf '%s\n' "$_flags" | sed -n 's/^zk //p'; tr '\0' '\n' <"/proc/$_pid/environ" | sed -n 's/^MARATHON_ZK=//p'; } | head -n 1)
	[ -z "$_url" ] || mesos_zk marathon "$_url"
fi
[ ! -e "$S/container-tested" ] || note container_tested 1
