# The units that systemd stops together with a foreign service, such as those with Requires=docker.service. A part of
# the prelude: see prelude.sh. changes/dependent_units.sh starts them again.

# show_property UNIT PROPERTY: prints the value. systemd 219 has no --value.
show_property() { _shown=$(systemctl show -p "$2" -- "$1" 2>/dev/null) && printf '%s\n' "${_shown#*=}"; }

# list_attached_units NAME: the units that consist of a service's client, such as `docker run`, or of a script around it.
# They exit with the service, even if they declare no dependency on it.
list_attached_units() {
	[ -d /run/systemd/system ] || return 0
	for _process in $(grep -lsxE "$1(-compose)?" /proc/[0-9]*/comm | cut -d / -f 3); do
		_dependent=$(sed -n 's|^[^/]*/system.slice/\(.*/\)\{0,1\}\([^/]*[.]service\)$|\2|p' "/proc/$_process/cgroup" | tail -n 1)
		[ -n "$_dependent" ] && _main=$(show_property "$_dependent" MainPID) || continue
		# The kernel adds the suffix once an update has replaced the shell.
		_program=$(readlink "/proc/$_main/exe")
		case ${_program%" (deleted)"} in */sh | */[bd]ash) _process=$(awk '$1 == "PPid:" { print $2 }' "/proc/$_process/status") ;; esac
		[ "$_process" != "$_main" ] || printf '%s\n' "$_dependent"
	done 2>/dev/null | sort -u
}

# list_dependents NAME [UNIT…]: the UNITs, and the running or starting units that systemd would stop with a service or
# with them, directly or through other units. Fails if systemd does not answer.
list_dependents() {
	[ -d /run/systemd/system ] || return 0
	_seen=$1.service _own_socket=$1.socket
	shift
	[ $# = 0 ] || printf '%s\n' "$@"
	_seen="$_seen $*" _next=$_seen
	while [ -n "$_next" ]; do
		_found=$(systemctl show -p RequiredBy -p RequisiteOf -p BoundBy -p ConsistsOf -p PropagatesStopTo -- $_next 2>/dev/null) || return
		_next=
		# systemctl quotes a name that contains a backslash.
		for _dependent in $(printf '%s\n' "$_found" | sed 's/^[^=]*=//; s/"//g; s/\\\\/\\/g'); do
			case " $_seen " in *" $_dependent "*) continue ;; esac
			_seen="$_seen $_dependent" _next="$_next $_dependent"
			[ "$_dependent" != "$_own_socket" ] || continue
			_activity=$(show_property "$_dependent" ActiveState) || return
			case $_activity in activ* | reloading) printf '%s\n' "$_dependent" ;; esac
		done
	done
}
