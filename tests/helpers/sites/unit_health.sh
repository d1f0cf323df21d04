# The hosts' side of unit_health.py. Prints the uptime, and then a paragraph for each of mesosctl's units.
read -r uptime _ </proc/uptime
printf 'Uptime=%s\n\n' "$uptime"
[ -d /run/systemd/system ] || exit 0

# Units are found by their files, because systemd also remembers the failures of units that have been removed.
set --
for folder in /etc/systemd/system /run/systemd/system /run/systemd/transient; do
	for file in "$folder"/mesos* "$folder"/marathon* "$folder"/zookeeper*; do
		[ -f "$file" ] || continue
		case ${file##*/} in
		mesos-bystander.service | mesos-slave.service) ;; # tests install these as somebody else's
		*.service | *.socket | *.timer | *.path | *.mount | *.slice | *.target) set -- "$@" "${file##*/}" ;;
		esac
	done
done
[ $# = 0 ] || systemctl show --property=Id,SubState,Job,NRestarts,ActiveEnterTimestampMonotonic "$@"
