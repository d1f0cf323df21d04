# Services of systemd and of /etc/init.d. A part of the prelude: see prelude.sh.

# unit NAME MANAGER: sets loaded, masked, active, exiting and enabled ("" or 1) of a service. One that systemd starts again and
# again is active: it is meant to run. One that is enabled only until the next boot is not enabled.
# Fails if systemd does not answer.
unit() {
	loaded= masked= active= exiting= enabled= stale=
	if [ "$2" = systemd ]; then
		_show=$(systemctl show -p LoadState -p ActiveState -p SubState -p UnitFileState -p NeedDaemonReload "$1.service" 2>/dev/null) || return
		case "$nl$_show$nl" in *"${nl}LoadState=loaded$nl"*) loaded=1 ;; *"${nl}LoadState=masked$nl"*) masked=1 ;; esac
		case "$nl$_show$nl" in *"${nl}ActiveState=active$nl"* | *"${nl}ActiveState=reloading$nl"* | *"${nl}ActiveState=activating$nl"*) active=1 ;; esac
		case "$nl$_show$nl" in *"${nl}UnitFileState=disabled$nl"* | *"${nl}UnitFileState=$nl"* | *"${nl}UnitFileState=masked"* | *=enabled-runtime*) ;; *) enabled=1 ;; esac
		case "$nl$_show$nl" in *"${nl}SubState=auto-restart$nl"*) exiting=1 ;; esac
		case "$nl$_show$nl" in *"${nl}NeedDaemonReload=yes$nl"*) stale=1 ;; esac
	elif [ -x "/etc/init.d/$1" ]; then
		loaded=1
		! "/etc/init.d/$1" status >/dev/null 2>&1 || active=1
		case "$(echo /etc/rc[2-5].d/S[0-9][0-9]"$1")" in *"["*) ;; *) enabled=1 ;; esac
	fi
}

# require_unit INDEX NAME MANAGER: like `unit`. A running service that passed for stopped would restart out of turn, or lose its files.
require_unit() { unit "$2" "$3" || fail "$1" "systemd does not report the state of $2; check it on the host, and run this again"; }

# is_ready COMMAND
is_ready() { (eval "$1") >/dev/null 2>&1; }

# said NAME: what a service wrote to the journal of late, without what would hide a reason: the list of flags that a program
# prints after it has refused one, stack frames, and the news of ZooKeeper's client.
said() {
	_since=--since=-1min
	[ -z "${_began-}" ] || _since=--since=@$((_began - 5))
	# The id is that of a program that could not be started. Its process may be gone before journald finds its unit.
	_said=$(journalctl --no-pager --quiet -n 2000 "$_since" -o cat "_SYSTEMD_UNIT=$1.service" + "UNIT=$1.service" \
		MESSAGE_ID=641257651c1b4ec9a8624d7a40a9e1e7 2>&1)
	[ -n "$_said" ] || _said=$(journalctl --no-pager --quiet -n 15 "$_since" -u "$1.service" -o cat 2>&1)
	printf '%s\n' "$_said" | grep -vE "^(Usage: |  +-|          |Accepted for |([a-z0-9_]+, )*[a-z0-9_]+,\$|([a-z0-9_]+, )+[a-z0-9_]+\$|[[:space:]]+(at|@|\.\.\.) |.*:ZOO_(INFO|WARN|DEBUG)@|.*: Failed with result )"
}

# faults NAME LOG: the last lines of late in which a service names a fault: in the file of errors that Apache's programs have
# beside their log, which is empty at each start, in the log, and in the journal. Warnings are left out: a service goes on
# after them.
faults() {
	{
		for _file in "${2%.INFO}.ERROR" "$2"; do
			[ -z "$(find -L "$_file" -mmin -2 2>/dev/null)" ] || tail -n 200 "$_file"
		done
		said "$1"
	} | grep -vE '^([IW][0-9]{4,8} |\[?[0-9]{4}-[0-9-]+[ T][0-9:,.]+\]?( +\[[^]]*\] +-)? +(I|INFO|W|WARN|DEBUG) )' |
		grep -iE '^[EF][0-9]{4,8} |fail|error|exception|cannot|could not|unable|invalid|unknown|unsupported|not supported|not found|no such|no space|exceeded|read-only|denied|refused|stopping:' |
		awk '!seen[$0]++' | tail -n 20
}

# why MANAGER NAME LOG: the last words of a service, in its log file and in the journal; after an empty line those that name
# a fault. If none does, its state may tell something.
why() {
	_faults=$(faults "$2" "$3")
	{
		[ ! -f "$3" ] || tail -n 15 "$3"
		if [ "$1" = systemd ]; then
			[ -n "$_faults" ] || systemctl status --no-pager --lines=0 "$2.service" 2>&1 | head -n 5
			said "$2" | tail -n 15
		fi
	} | grep . | grep -vxF -e "$_faults"
	[ -z "$_faults" ] || echo
	grep -ls '^ExecStart=.' /etc/systemd/system/"$2".service.d/*.conf | sed "s/\$/ overrides the unit's command/"
	[ -z "$_faults" ] || printf '%s\n' "$_faults"
}

# is_invoked NAME: succeeds if it is clear, without asking systemd, that a unit runs. Only then does it have this link.
is_invoked() { [ -L "/run/systemd/units/invocation:$1.service" ]; }

# starts_at_boot NAME: whether a unit is enabled. systemd is asked only if there is a link that could enable it.
starts_at_boot() {
	for _link in /etc/systemd/system/*.wants/"$1".service /etc/systemd/system/*.requires/"$1".service; do
		if [ -L "$_link" ]; then systemctl is-enabled --quiet "$1"; return; fi
	done
	return 1
}

# may_restart NAME PORT: fails if it is clear, without asking systemd, that a service needs no restart. Nothing has to be
# replaced at the port of a running unit.
may_restart() {
	case " $dirty " in *" $1 "*) return 0 ;; esac
	if [ -e "$S/dirty/$1" ] || recorded "restarting $1"; then return 0; fi
	[ "$2" != 0 ] && ! is_invoked "$1"
}

# is_settled NAME: succeeds if systemd's files show that a unit runs, is enabled, is not masked, and needs no restart. Asking
# systemd costs as much as ten other processes.
is_settled() {
	is_invoked "$1" && [ -f "/etc/systemd/system/multi-user.target.wants/$1.service" ] &&
		[ ! -L "/etc/systemd/system/$1.service" ] && [ ! -L "/run/systemd/system/$1.service" ] && ! may_restart "$1" 0
}

# find_masked_companions NAME: sets masked_companions, the masked units that come with a service and that it needs to
# start. Follows `unit`. A unit that is not loaded cannot tell what it needs, so all of them count then.
find_masked_companions() {
	_companions=$1.socket
	[ "$1" != docker ] || _companions="$_companions containerd.service"
	for _unit in $_companions; do
		[ -c "/etc/systemd/system/$_unit" ] || [ -c "/run/systemd/system/$_unit" ] || continue
		if [ -z "$loaded" ] || systemctl show -p Requires -p Wants -p BindsTo "$1.service" | grep -qwF "$_unit"; then
			masked_companions="$masked_companions $_unit"
		fi
	done
}

# note_drop_ins INDEX NAME: names the drop-ins that override a unit of mesosctl. They stay: they are the administrator's.
note_drop_ins() {
	[ "$2" != docker ] || return 0
	for _file in /etc/systemd/system/"$2".service.d/*.conf; do
		[ ! -f "$_file" ] || say "$1" note "$_file is not mesosctl's, and overrides the unit"
	done
}

# is_unfinished ARGUMENTS…: those of `service`. Whether a program that writes has work with a service that needs no
# change: a unit to reload, a mark to remove, or a wait until it is ready. Readiness is not probed after a difference,
# because the host will be changed and then looked at again.
is_unfinished() {
	if [ -n "$stale" ] || [ -e "$S/dirty/$2" ] || recorded "restarting $2"; then return 0; fi
	[ -z "$differs" ] && [ -n "$4" ] && [ -n "$active" ] && [ "$8" = 1 ] && [ "$6" = 0 ] && ! is_ready "$4"
}

# service INDEX NAME MANAGER READY SECONDS OPTIONAL RESTART START MEMBER LOG NEEDS PORT: the head of a dry run sets
# only_restarts if nothing else is of interest.
service() {
	if [ -n "${only_restarts-}" ] && [ -z "$9" ] && ! may_restart "$2" "${12}"; then say "$1" ok; return; fi
	if is_settled "$2"; then loaded=1 masked= active=1 exiting= enabled=1 stale=; else require_unit "$@"; fi
	note_drop_ins "$1" "$2"
	[ -z "$exiting" ] || say "$1" note "$2 has exited, and systemd is starting it again; if that repeats, run mesosctl doctor"
	_unmask= masked_companions=
	[ -n "$active" ] || [ "$6" = 1 ] || find_masked_companions "$2"
	[ -z "$masked_companions" ] || say "$1" note "mesosctl unmasks what $2 needs to start (${masked_companions# })"
	[ -z "$masked$masked_companions" ] || _unmask=unmask
	_others=
	[ -n "$active" ] || [ "${12}" = 0 ] || _others=$(strangers "$2" "${12}" | awk '{ printf " %s", $1 }')
	if { [ -z "$loaded" ] || [ -n "$_unmask" ]; } && [ "$w" = 1 ] && [ "$3" = systemd ] && [ "$6" = 0 ]; then
		load_unit "$@"
		require_unit "$@"
	fi
	if [ -n "$9" ] && [ "$w" = 0 ]; then
		_member=
		[ -z "$active$_others" ] || _member=$( (eval "$9") 2>/dev/null)
		say "$1" member "$_member"
	fi
	if [ -z "$loaded" ]; then
		if [ "$6" = 1 ]; then say "$1" skipped "not installed"; return; fi
		if is_dry_run; then
			# a service keeps running when its unit is deleted or masked, so the run may restart it
			if [ -n "$active" ] && [ "$7" = 1 ] && may_restart "$2" 0; then _do=restart
			elif [ -n "$_unmask" ] && [ -n "$active" ]; then say "$1" pending unmask; return
			elif [ -n "$_others" ]; then _do=restart
			elif [ "$8" = 1 ]; then _do=start
			else _do=enable
			fi
			say "$1" does $_do
			say "$1" pending "${_unmask:+unmask and }$_do${_others:+ and enable in place of process$_others}"
			return
		fi
		cause=not-installed
		fail "$1" "there is no service $2 ($3)"
	fi
	_do=
	if [ -n "$_others" ]; then
		_do=restart
	elif [ -z "$active" ]; then
		[ "$6" = 1 ] || [ "$8" = 0 ] || _do=start
		# an earlier run restarted it, and it did not come up
		if [ "$6" = 1 ] && recorded "restarting $2"; then _do=restart; fi
	elif [ "$7" = 1 ]; then
		case " $dirty " in *" $2 "*) _do=restart ;; esac
		[ ! -e "$S/dirty/$2" ] || _do=restart
	fi
	_enable=
	[ -n "$enabled" ] || [ "$6" = 1 ] || _enable=enable
	_what="$_do${_do:+${_enable:+ and }}$_enable${_others:+ in place of process$_others}"
	[ -z "$_unmask" ] || _what="unmask${_what:+ and }$_what"
	[ -z "$_what" ] || say "$1" does "$_do $_enable"
	if is_dry_run; then
		if [ -n "$_what" ]; then say "$1" pending "$_what"; return; fi
		if [ -n "${before_writing-}" ] && is_unfinished "$@"; then say "$1" unfinished; fi
		say "$1" ok
		return
	fi
	apply_service "$@"
}

# unservice INDEX NAME MANAGER BACK: stops and disables what was started and enabled here. BACK: 1 enables the units again
# that the service has replaced.
unservice() {
	if ! recorded "started $2" && ! recorded "enabled $2"; then say "$1" ok; return; fi
	require_unit "$@"
	_replaced=
	[ "$4" = 0 ] || _replaced=$(printf '%s\n' "$manifest" | sed -n "s/^replaced $2 //p")
	_do=
	# a service that was only enabled may have been started at boot
	if [ -n "$active" ] && { recorded "started $2" || recorded "enabled $2"; }; then _do=stop; fi
	_disable=
	# a unit that somebody has removed cannot be disabled
	[ -z "$loaded" ] || ! recorded "enabled $2" || _disable=disable
	_what="$_do${_do:+${_disable:+ and }}$_disable"
	if [ -z "$_what" ]; then say "$1" ok; return; fi
	if is_dry_run; then say "$1" pending "$_what"; return; fi
	remove_service "$@"
}
