# shellcheck shell=sh disable=SC2154
# Prints the running programs of a host that was set up by hand, and their configuration, for survey.py. Changes nothing.
# The head sets n (nonce) and root, a folder to look at in place of /, "" on hosts. It follows the prelude.
_sent=

# send PATHS: text files, whole; those that are missing are left out.
send() {
	for _path in "$@"; do
		_path=${_path#"$root"}
		[ -f "$root$_path" ] || continue
		case $_sent in *" $_path "*) continue ;; esac
		_sent="$_sent $_path "
		tell file "$_path $(head -c 65536 "$root$_path" | base64 -w 0)"
	done
}

# send_if PATTERN PATHS: the files that contain it.
send_if() {
	_pattern=$1
	shift
	for _file in "$@"; do
		! grep -qis "$_pattern" "$_file" || send "$_file"
	done
}

# flag PID NAME: the value of a flag of Mesos, of the command line or the environment.
flag() {
	{ command_line "$1"; tr '\0' '\n' <"$root/proc/$1/environ"; } 2>/dev/null | sed -n "s/^\(--\|MESOS_\)$2=//p" | head -n 1
}

# zookeeper CONFIG: a zoo.cfg, the id that its data directory has, and whose these data are.
zookeeper() {
	send "$1"
	_data=$(sed -n 's/^[[:blank:]]*dataDir[[:blank:]]*=[[:blank:]]*//p' "$root$1" | tail -n 1)
	_data=${_data%/}
	read -r _myid 2>/dev/null <"$root$_data/myid" || _myid=
	case $_myid in "" | *[!0-9]*) _myid=- ;; esac
	tell zookeeper "$1 $_myid $(stat -L -c %U "$root$_data/version-2" 2>/dev/null || echo -)"
}

# A reset takes the services out of the manifest, but may leave the other files.
if grep -qsE '^(enabled|started) (zookeeper|mesos-master|mesos-agent|marathon)$' "$root$S/manifest"; then
	tell managed "$(sed -n 's/^name //p' "$root$S/cluster" 2>/dev/null)"
fi

tell hostname "$(cat "$root/proc/sys/kernel/hostname")"
awk '/32 host LOCAL/ { print address } { address = $2 }' "$root/proc/net/fib_trie" | sort -u | grep -v '^127\.' |
	while read -r _address; do tell address "$_address"; done

_configs=
_servers=$(servers)
while read -r _pid _program _unit; do
	[ -n "$_pid" ] || continue
	_settings=$(tr '\0' '\n' <"$root/proc/$_pid/environ" | grep -E '^(MESOS|LIBPROCESS|MARATHON)_' | base64 -w 0)
	tell process "$_pid $_program $_unit $(stat -c %U "$root/proc/$_pid") $(readlink "$root/proc/$_pid/exe" || echo -) $(command_line "$_pid" | base64 -w 0) $_settings"
	case $_program in
	zookeeper)
		_config=$(command_line "$_pid" | sed '1,/^org[.]apache[.]zookeeper[.]server/d' | head -n 1)
		case $_config in /*) ;; *) _config=$(readlink "$root/proc/$_pid/cwd")/$_config ;; esac
		_config=$(readlink -m "$root$_config") _config=${_config#"$root"}
		_configs="$_configs $_config"
		if [ -f "$root$_config" ]; then zookeeper "$_config"; fi
		;;
	mesos-master)
		# only the leading master answers
		_ip=$(flag "$_pid" ip) _port=$(flag "$_pid" port)
		tell slaves "$(timeout 5 bash -c "exec 3<>/dev/tcp/${_ip:-127.0.0.1}/${_port:-5050} && printf 'GET /slaves HTTP/1.0\r\n\r\n' >&3 && cat <&3" 2>/dev/null | gzip -c | base64 -w 0)"
		;;
	esac
	case $_program in
	mesos-*) for _name in zk master; do _path=$(flag "$_pid" $_name) && send "${_path#file://}"; done ;;
	esac
done <<END
$_servers
END
if [ -z "$_configs" ]; then
	for _file in "$root"/etc/zookeeper/conf/zoo.cfg "$root"/etc/zookeeper/zoo.cfg "$root"/usr/local/zookeeper*/conf/zoo.cfg "$root"/opt/*zookeeper*/conf/zoo.cfg; do
		if [ -f "$_file" ]; then
			zookeeper "${_file#"$root"}"
			break
		fi
	done
fi

for _path in "$root"/etc/systemd/system/*.wants/*.service; do tell enabled "${_path##*/}"; done
for _prefix in /usr/local /usr /opt/mesos; do
	if [ -e "$root$_prefix/sbin/mesos-master" ] || [ -e "$root$_prefix/bin/mesos-master" ]; then tell prefix "$_prefix"; fi
done
for _home in /usr/local/marathon /opt/marathon /usr/share/marathon; do
	[ ! -e "$root$_home/bin/start" ] || tell marathon "$_home"
done
for _conf in /usr/local/etc/mesos /etc/mesos; do
	send "$_conf/masters" "$_conf/slaves" "$_conf/agents" "$_conf/zk" "$_conf/mesos-master-env.sh" "$_conf/mesos-agent-env.sh" "$_conf/mesos-slave-env.sh"
done
send "$root"/etc/mesos-master/* "$root"/etc/mesos-agent/* "$root"/etc/mesos-slave/* \
	"$root"/etc/mesos-slave/attributes/* "$root"/etc/mesos-slave/resources/* \
	"$root"/etc/mesos-agent/attributes/* "$root"/etc/mesos-agent/resources/* "$root"/etc/marathon/conf/* \
	/etc/default/mesos /etc/default/mesos-master /etc/default/mesos-agent /etc/default/mesos-slave /etc/default/marathon \
	/etc/hosts /etc/selinux/config /etc/docker/daemon.json
send_if '^[^#;]*proxy' @PROXY_FILES@
! grep -rqs '^[^#]*env_keep.*_proxy' "$root/etc/sudoers" "$root/etc/sudoers.d" || tell sudo proxy
[ ! -e "$root/sys/fs/selinux/enforce" ] || tell selinux "$(cat "$root/sys/fs/selinux/enforce")"
