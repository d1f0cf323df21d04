# Waiting for other package managers: a host that has just booted runs apt-daily and unattended-upgrades. A part of the
# prelude: see ../prelude.sh.

# holder TEXT: succeeds if a package manager reports there that another one has its lock. Sets _held to its name.
holder() {
	case $1 in
	*"Could not get lock "* | *"locked by another process"* | *"transaction lock"* | *"already locked by "* | *"another copy is running"*) ;;
	*) return 1 ;;
	esac
	_pid=$(printf '%s\n' "$1" | sed -n 's/.*\(process\|pid\|locked by\) \([0-9]\{1,\}\).*/\2/p' | head -n 1)
	if [ -z "$_pid" ]; then
		# older releases only name the file; the kernel knows the process
		_file=$(printf '%s\n' "$1" | sed -n 's/.* lock \(on \)\{0,1\}\(\/[^ ]*[^ .]\).*/\2/p' | head -n 1)
		_inode=$(stat -c %i "${_file:-/}" 2>/dev/null)
		_pid=$(awk -v end=":$_inode" 'substr($6, length($6) - length(end) + 1) == end { print $5; exit }' /proc/locks 2>/dev/null)
	fi
	_held="another package manager"
	_words=$(cat "/proc/${_pid:-0}/cmdline" 2>/dev/null | tr '\0' '\n' |
		awk '/^-c/ { exit } !/^-/ { sub(".*/", ""); print; if (++count == 2) exit }' | tr '\n' ' ')
	[ -n "$_words" ] || return 0
	_unit=$(sed -n 's/.*\/\([^/]*\.service\)$/\1/p' "/proc/$_pid/cgroup" 2>/dev/null | head -n 1)
	_held="${_words% } (process $_pid${_unit:+ of $_unit})"
}

# patiently INDEX COMMAND…: runs a command of a package manager. As long as another one has its lock, waits for that one
# and tries again, up to the time that a step may take. Sets _out, what the command printed, and _late, what took longer.
patiently() {
	_step=$1 _until=$(($(date +%s) + limit)) _named='' _late=''
	shift
	while :; do
		_out=$("$@" 2>&1) && return
		[ $? != 124 ] || _late=" within $limit seconds (--step-timeout)"
		holder "$_out" || return 1
		if [ "$(date +%s)" -ge $_until ]; then
			cause=package-lock
			_late="; another package manager has the lock: $_held"
			return 1
		fi
		[ "$_held" = "$_named" ] || say "$_step" begin "waits for $_held"
		_named=$_held
		sleep 2
	done
}
