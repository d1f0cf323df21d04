# shellcheck shell=sh disable=SC2154
# The state of the cluster's services on a host, and what keeps them from their work. The head sets services (the name of
# each unit or script, and its log file), release (the link to the release of Mesos in use), former_release (the one from
# before an upgrade that can be rolled back) and prefix (where other programs of Mesos are).
read -r _up _ </proc/uptime
tell uptime "$_up"

# says FOLDER: the version that Apache's program there tells.
says() { timeout 5 "$1/sbin/mesos-master" --version 2>/dev/null | sed -n 's/^mesos //p'; }

# version FOLDER: the version of the release in a folder. Those of mesosctl's own runtime have the package; others have
# their version in the folder's name, and only the oldest have to be asked.
version() {
	_version=$(sed -n 's/^__version__ = "\(.*\)"$/\1/p' "$1"/lib/mesosctl/lib/python3*/site-packages/mesosctl/__init__.py 2>/dev/null)
	_name=${1##*/}
	case $_name in *-????????) : "${_version:=${_name%-*}}" ;; esac
	: "${_version:=$(says "$1")}"
	echo "${_version:-$_name}"
}
if [ -L "$release" ]; then
	tell release "$(readlink "$release")"
	tell version "$(version "$(readlink -f "$release")")"
elif [ -x "$prefix/sbin/mesos-master" ]; then
	tell version "$(says "$prefix")"
fi
if [ -f "$S/former/paths" ]; then
	tell former_release "$(readlink "$former_release")"
	tell former "$([ ! -L "$former_release" ] || version "${release%/*}/$(readlink "$former_release")")"
	[ -f "$S/former/complete" ] || tell upgrading 1
fi

# keeps_exiting PROPERTIES: succeeds if systemd keeps restarting a service. Between two starts it seems to run.
keeps_exiting() {
	case "$1 " in
	*ActiveState=failed* | *SubState=auto-restart*) return 0 ;;
	*ActiveState=inactive* | *NRestarts=[01]" "*) return 1 ;;
	esac
	_entered=${1##*ActiveEnterTimestampMonotonic=}
	_entered=${_entered%% *}
	[ ${#_entered} -gt 6 ] && [ $((${_up%.*} - ${_entered%??????})) -lt 60 ]
}

# is_stopped PID: whether a signal or a debugger has stopped the process.
is_stopped() {
	{ read -r _stat <"/proc/$1/stat"; } 2>/dev/null || return
	case ${_stat##*) } in [Tt]*) ;; *) return 1 ;; esac
}

# show_units NAME LOG…: the properties of all units from one call, a line each.
show_units() {
	_units=
	while [ $# -gt 0 ]; do _units="$_units $1.service" && shift 2; done
	# shellcheck disable=SC2086
	[ -z "$_units" ] || systemctl show -p LoadState -p ActiveState -p SubState -p UnitFileState -p MainPID -p NRestarts \
		-p ActiveEnterTimestampMonotonic $_units 2>/dev/null | awk 'NF { printf "%s ", $0; next } { print "" }'
}

# shellcheck disable=SC2086
set -- $services
[ ! -d /run/systemd/system ] || _unread=$(show_units "$@")$nl
while [ $# -gt 0 ]; do
	_service=$1 _log=$2
	shift 2
	[ ! -e "$S/dirty/$_service" ] || tell awaiting_restart "$_service"
	if [ -d /run/systemd/system ]; then
		_shown=${_unread%%"$nl"*} _unread=${_unread#*"$nl"}
		tell unit "$_service $_shown"
		_pid=${_shown##*MainPID=}
		if is_stopped "${_pid%% *}"; then tell stopped "$_service"; fi
		if keeps_exiting "$_shown"; then
			tell exits "$_service"
			faults "$_service" "$_log" | sed "s/^/$n complaint $_service /"
		fi
	elif [ ! -x "/etc/init.d/$_service" ]; then
		tell unit "$_service LoadState=not-found"
	else
		_active=inactive _enabled=disabled
		if "/etc/init.d/$_service" status >/dev/null 2>&1; then _active=active; fi
		for _link in /etc/rc[2-5].d/S[0-9][0-9]"$_service"; do
			if [ -e "$_link" ]; then _enabled=enabled; fi
		done
		tell unit "$_service LoadState=loaded ActiveState=$_active UnitFileState=$_enabled"
	fi
done
# metrics PATTERN: those of a JSON object on standard input whose names match. The components' questions follow.
metrics() { tr ',{}' '[\n*]' | sed -n "s|^\"\($1\)\":\(.*\)|$n metric \1 \2|p"; }
