# The units that systemd stops together with a foreign service, such as those with Requires=docker.service. A part of
# the prelude: see prelude.sh. changes/dependent_units.sh starts them again.

# show_property UNIT PROPERTY: prints the value. systemd 219 has no --value.
show_property() { _shown=$(systemctl show -p "$2" -- "$1" 2>/dev/null) && printf '%s\n' "${_shown#*=}"; }

# list_dependents NAME: the running or starting units that would stop with a service, directly or through other units.
list_dependents() {
	[ -d /run/systemd/system ] || return 0
	_seen=$1.service _next=$1.service
	while [ -n "$_next" ]; do
		_found=$(systemctl show -p RequiredBy -p RequisiteOf -p BoundBy -p ConsistsOf -p PropagatesStopTo -- $_next 2>/dev/null)
		_next=
		# systemctl quotes a name that contains a backslash.
		for _dependent in $(printf '%s\n' "$_found" | sed 's/^[^=]*=//; s/"//g; s/\\\\/\\/g'); do
			case " $_seen " in *" $_dependent "*) continue ;; esac
			_seen="$_seen $_dependent" _next="$_next $_dependent"
			[ "$_dependent" != "$1.socket" ] || continue
			case $(show_property "$_dependent" ActiveState) in activ* | reloading) printf '%s\n' "$_dependent" ;; esac
		done
	done
}
