# Prints facts about the host, a line `NONCE KEY VALUE` each. The head of the program sets n (nonce), w (1: a run that
# will change the host follows), deep (1: for the preflight check), python (1: look for Python), list_packages (1:
# list the installed ones), marathon (its folder) and programs (those that may be missing).
#
# Every command pays for this program on every host, and its cost is the processes that it starts. So the shell does what
# it can itself, and an expensive tool runs only after a cheap test has shown that it may find something.
tell() { printf '%s %s %s\n' "$n" "$1" "$2"; }

# note KEY VALUE: like tell, but all notes go out together at the end. Not in a subshell.
note() { told="$told$n $1 $2$nl"; }

# locate NAME: sets _path to the program of that name, or fails. `$(command -v NAME)` would cost a process.
locate() {
	_rest=$PATH:
	while [ -n "$_rest" ]; do
		_path=${_rest%%:*}/$1 _rest=${_rest#*:}
		if [ -f "$_path" ] && [ -x "$_path" ]; then return; fi
	done
	_path=
	return 1
}

# note_addresses KEY: notes each of the host's addresses with its device. Several scripts need them, but `ip` runs once.
note_addresses() {
	ip_listing=${ip_listing-$(ip -o address show 2>/dev/null)}
	[ -z "$ip_listing" ] || while read -r _ _name _ _address _; do note "$1" "$_address $_name"; done <<-END
		$ip_listing
	END
}

known_format

# sudo drops SSH_CONNECTION (client, its port, this host's address, sshd's port), but the process that started it has it.
if [ -z "${SSH_CONNECTION:-}" ]; then
	_pid=$PPID _files=
	while [ "$_pid" -gt 1 ] && read -r _line <"/proc/$_pid/stat"; do
		_files="$_files /proc/$_pid/environ"
		_line=${_line##*) ? } # what follows the name and the state begins with the parent's id
		_pid=${_line%% *}
	done 2>/dev/null
	# shellcheck disable=SC2086 # one word each
	_line=$(LC_ALL=C grep -ahosE 'SSH_CONNECTION=[[:graph:]]+ [0-9]+ [[:graph:]]+ [0-9]+' $_files /dev/null)
	_line=${_line%%"$nl"*}
	SSH_CONNECTION=${_line#*=}
fi
tell clock "${clock:-$(date +%s.%N)}"
(
	ID="" VERSION_ID="" VERSION_CODENAME="" ID_LIKE=""
	# shellcheck source=/dev/null
	. /etc/os-release
	tell os "$ID|$VERSION_ID|$VERSION_CODENAME|$ID_LIKE"
) 2>/dev/null
for _manager in apt-get dnf yum; do
	if command -v $_manager >/dev/null; then note manager ${_manager%-get}; fi
done
if [ -d /run/systemd/system ]; then note init systemd; else note init script; fi
_file=/proc/sys/kernel
if [ -r $_file/arch ] && read -r _name <$_file/hostname && read -r _release <$_file/osrelease && read -r _arch <$_file/arch; then
	note kernel "$_name $_release $_arch"
else
	note kernel "$(uname -m -r -n)"
fi
if [ -r /sys/fs/selinux/enforce ]; then tell selinux "$(cat /sys/fs/selinux/enforce)"; fi
if [ -r /etc/selinux/config ]; then tell selinux_config "$(sed -n 's/^SELINUX=//p' /etc/selinux/config)"; fi
manifest='' _units=''
note components "$components"
if [ -f "$S/manifest" ]; then
	while IFS= read -r _line || [ -n "$_line" ]; do
		manifest=$manifest$_line$nl
		case $_line in
		"enabled "*) note enabled "${_line#* }" && _units="$_units ${_line#* }.service" ;;
		"package "*) note package "${_line#* }" ;;
		"started "*) note started "${_line#* }" ;;
		"created "* | "original "* | "adopted "*) note recorded "${_line#* }" ;;
		esac
	done <"$S/manifest"
fi
# A host that was set up usually lacks no package. Knowing that saves the round trip of package_removals.sh.
if [ "$list_packages" = 1 ] && [ -n "$_units" ]; then
	if [ -s /var/lib/dpkg/status ] && command -v apt-get >/dev/null; then
		note apt_packages "$(dpkg-query -W -f='${db:Status-Status}:${Package} ' 2>/dev/null)"
	else
		note rpm_packages "$(rpm -qa --nodigest --nosignature --qf 'installed:%{NAME} ' 2>/dev/null)"
	fi
fi
docker_main_pid='' docker_has_dependents=''
if [ -d /run/systemd/system ]; then
	# One call for all units, which answers with a paragraph for each. Docker's comes first.
	# shellcheck disable=SC2086 # one word each
	_shown=$(systemctl show -p Id -p ActiveState -p MainPID -p EnvironmentFiles -p ExecStop \
		-p RequiredBy -p RequisiteOf -p BoundBy -p ConsistsOf -p PropagatesStopTo docker.service $_units 2>/dev/null)
	_is_docker=1 _id='' _state=''
	# shellcheck disable=SC2034 # docker.sh reads both variables
	while IFS='=' read -r _key _value; do
		case $_key in
		Id) _id=${_value%.service} ;;
		ActiveState) _state=$_value ;;
		MainPID) [ -z "$_is_docker" ] || docker_main_pid=$_value ;;
		ExecStop) [ -z "$_is_docker" ] || note docker_stop_command "$_value" ;;
		*By | *Of | *To) [ -z "$_is_docker" ] || docker_has_dependents=$docker_has_dependents$_value ;;
		EnvironmentFiles)
			_file=${_value%% *}
			if [ -n "$_is_docker" ] && [ "$_file" = /etc/sysconfig/docker ] && grep -qsi '^[^#]*_proxy *=' "$_file"; then
				note unit_file "$_file"
			fi
			;;
		"")
			if [ -z "$_is_docker" ] && [ "$_state" = active ]; then note running "$_id"; fi
			_is_docker='' _state=''
			;;
		esac
	done <<-END
		$_shown$nl
	END
fi
[ ! -e "$S/proxy-ca" ] || note proxy_ca 1
[ ! -e "$S/offline" ] || note offline 1
for _file in "$S"/upload/*; do
	if [ -f "$_file" ]; then note upload "${_file##*/}"; fi
done
for _name in $programs; do locate "$_name" || note missing_program "$_name"; done
if [ -d /etc/needrestart/conf.d ]; then note needrestart 1; fi
# Once mesosctl's file exists, its comments say which limits are the site's.
if [ -f /etc/security/limits.d/mesosctl.conf ]; then
	while read -r _key _name _value _file; do
		[ "$_key $_name" != "# Keeps" ] || note site_limit "$_value ${_file#from }"
	done </etc/security/limits.d/mesosctl.conf
else
	for _file in /etc/security/limits.conf /etc/security/limits.d/*.conf; do
		[ ! -f "$_file" ] || while read -r _name _ _key _ || [ -n "$_name" ]; do
			case "$_name $_key" in "* nofile" | "* nproc" | "root nofile" | "root nproc") note site_limit "$_key $_file" ;; esac
		done <"$_file"
	done
fi

# note_python PATH: notes an interpreter's version. Fails if it was built without a library that the runtime needs.
note_python() {
	_real=
	for _file in /usr/bin/python3.[0-9] /usr/bin/python3.[0-9][0-9]; do
		# shellcheck disable=SC3013 # dash and bash have it
		if [ ! -L "$_file" ] && [ ! -L /usr/bin ] && [ "$_file" -ef "$1" ]; then _real=${_real:-$_file}; fi
	done
	[ -n "$_real" ] || _real=$(readlink -f "$1")
	_out=$("$1" -I -S -B -c 'import _bz2, _ctypes, _hashlib, _lzma, _ssl, sys, zlib; print("Python", sys.version.split()[0])' 2>/dev/null) &&
		note python "$_real $_out"
}
# list_python_names: sets $_names to python3 and each version from 3.11 to the newest on PATH. The runtime uses the first
# suitable one. Versions after 3.14 come last and oldest first, so that installing one never moves a running cluster.
list_python_names() {
	_rest=$PATH: _names='' _minor=11
	while [ -n "$_rest" ]; do
		for _file in "${_rest%%:*}"/python3.[1-9][0-9]; do
			while [ -x "$_file" ] && [ "$_minor" -le "${_file##*.}" ]; do
				if [ "$_minor" -le 14 ]; then _names="python3.$_minor $_names"; else _names="$_names python3.$_minor"; fi
				_minor=$((_minor + 1))
			done
		done
		_rest=${_rest#*:}
	done
	_names="python3 $_names"
}
if [ "$python" = 1 ]; then
	list_python_names
	_real=
	for _name in $_names; do
		# python3 is usually a link to one of the others
		if locate "$_name" && [ "$_path" != "$_real" ]; then note_python "$_path" || note_python "/usr/bin/$_name"; fi
	done
	if _libc=$(getconf GNU_LIBC_VERSION 2>/dev/null); then
		note libc "$_libc"
	else
		for _path in /lib/ld-musl-*; do [ ! -e "$_path" ] || note libc musl; done
	fi
fi
if [ "$w" = 1 ] && ! { [ -d "$S/original" ] && [ -d "$S/dirty" ] && [ -d "$S/upload" ]; }; then
	_out=$(mkdir -p "$S/original" "$S/dirty" "$S/upload" 2>&1) || fail lock "$_out"
fi
if [ "$deep" = 1 ]; then
	if command -v ss >/dev/null; then
		ss -Hltnp | while read -r _ _ _ _local _ _process; do tell listener "$_local $_process"; done
	else
		sed -n "s/^ *[0-9]*: \([0-9A-F]*:[0-9A-F]*\) [0-9A-F:]* 0A .*/$n socket \1/p" /proc/net/tcp /proc/net/tcp6 2>/dev/null
	fi
	if [ -f /sys/fs/cgroup/cgroup.controllers ]; then tell cgroup v2
	elif [ -d /sys/fs/cgroup/unified ]; then tell cgroup hybrid
	elif [ -d /sys/fs/cgroup/memory ]; then tell cgroup v1; fi
	_controllers=
	[ ! -w /sys/fs/cgroup/cgroup.subtree_control ] || read -r _controllers </sys/fs/cgroup/cgroup.controllers
	[ ! -w /sys/fs/cgroup/memory/cgroup.procs ] || _controllers=memory
	case " $_controllers " in *" memory "*) ;; *) tell no_memory_cgroup yes ;; esac
fi
