# shellcheck shell=sh disable=SC2154,SC3013
# The log of a service: its file, the one that was rotated last, and the journal of its unit, which has what the service
# said before it could log. The head sets unit, file, count (lines of each), follow (1: go on with what comes), and at
# most one of since (seconds since 1970) and age (seconds before now).
tell zone "$(date +%z)"
[ -z "$age" ] || since=$(($(date +%s) - age))
_pids=

# as KEY: prints standard input as lines with that key.
as() { sed -u "s/^/$n $1 /"; }

# convert_glog: gives the lines of Apache Mesos and Clusterd the timestamps that the other services write.
# Apache Mesos leaves out the year, so a month that is still to come belongs to the last year.
convert_glog() {
	_year=$(date +%Y) _later_months=$(seq -s '|' -f %02g "$(($(date +%-m) + 1))" 13)
	sed -E "$@" \
		-e "s/^([IWEF])(($_later_months)[0-9]{2} )/\\1$((_year - 1))\\2/" \
		-e "s/^([IWEF])([0-9]{4} )/\\1$_year\\2/" \
		-e 's/^([IWEF])([0-9]{4})([0-9]{2})([0-9]{2}) ([0-9:]{8}[.][0-9]{3})[0-9]{3} +[0-9]+ /\2-\3-\4 \5 \1 /'
}

# print_files: prints the previous log and the current one.
# Apache Mesos and Clusterd begin a file at each start, with the time in its name, and make $file a link to it.
print_files() {
	_previous=$file.1
	[ ! -L "$file" ] || for _candidate in "${file%.INFO}".*.log.INFO.*; do
		[ ! -e "$_candidate" ] || [ "$_candidate" -ef "$file" ] || _previous=$_candidate
	done
	cat "$_previous" "$file" 2>/dev/null
}

# recent: prints the requested lines of the file.
recent() {
	if [ -n "$since" ]; then
		_from=$(date -d "@$since" '+%Y-%m-%d %H:%M:%S')
		print_files | convert_glog |
			awk -v from="$_from" 'substr($0, 1, 19) >= from && /^[0-9][0-9][0-9][0-9]-/ { on = 1 } on' | tail -n "$count"
	else
		print_files | tail -n "$count" | convert_glog
	fi
}

# of_unit ARGUMENTS…: what the journal has of the unit, and of the units in which a controller runs its programs.
of_unit() {
	command -v journalctl >/dev/null || return
	case $unit in
	mesos-ingress | mesos-names) set -- "$@" --unit="$unit-haproxy" --unit="$unit-unbound" --unit="$unit-resolver" --unit="$unit-resolver.socket" ;;
	esac
	journalctl --quiet --no-pager --output=short-unix --unit="$unit.service" --lines="$count" ${since:+--since="@$since"} "$@" 2>/dev/null
}

if [ "$follow" = 0 ]; then
	recent | as file
	of_unit | as journal
else
	# An occasional line shows whether anybody still reads.
	trap 'trap - EXIT; kill 0' EXIT
	trap 'exit 1' HUP INT TERM PIPE
	recent | as file
	tail -n 0 -F "$file" 2>/dev/null | convert_glog -u | as file &
	of_unit --follow | as journal &
	while command sleep 10; do echo; done
fi
