# systemd runs this whenever a controller has exited. It stops and removes the units that the controller has written (see
# units.py), unless another controller will take them over.
# shellcheck shell=sh
service=$1 run_dir=$2 slice=$3
units=/run/systemd/system

list_jobs() { systemctl list-jobs --no-legend "$service.service"; }

# Gives tasks the host's DNS servers, in case the controller of mesos-names could not.
release_tasks() {
	rm -f "$run_dir/tasks/serving"
	for file in "$run_dir"/tasks/*.stopped; do
		[ ! -f "$file" ] || cmp -s "$file" "${file%.stopped}" || cp "$file" "${file%.stopped}"
	done
}

rm -f "$run_dir/status.json"

if [ -n "${MESOS_CONTROLLER_UNIT-}" ]; then
	jobs=$(list_jobs)
	# The pause after a crash is here instead of in RestartSec, during which a stop would not run this script.
	case $jobs in *" stop "* | *" restart "*) ;; *) sleep 1 && jobs=$(list_jobs) ;; esac
	case $jobs in *" stop "*) ;; *) exit 0 ;; esac
else
	# The unit of mesosctl 0.7 or earlier is back, whose controller starts the programs itself. Waiting for open
	# connections would keep the ports closed.
	systemctl stop --no-block "$service-haproxy.service"
	systemctl kill "$service-haproxy.service"
fi

release_tasks
set --
for file in "$units/$service"-*.socket "$units/$service"-*.service "$units/$slice"; do
	[ ! -f "$file" ] || set -- "$@" "${file##*/}"
done
systemctl stop "$@"

cd "$units" || exit
rm -f "$@" "$0" "$service.service.d/traffic.conf"
rmdir --ignore-fail-on-non-empty "$service.service.d"
[ "$(systemctl is-system-running)" = stopping ] || systemctl daemon-reload
