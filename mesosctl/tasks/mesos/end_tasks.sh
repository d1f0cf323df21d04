# shellcheck shell=sh disable=SC2154,SC3013
# Stops an agent for good, with its tasks. They outlive an agent that merely stops. The head sets manager and work_dir
# (empty if it is unknown). The functions unit and control are the prelude's.

# task_processes: the processes in the agent's sandboxes. An agent in a container may have the same paths.
task_processes() {
	[ -n "$work_dir" ] || return 0
	# The containers of a pod have only the second variable.
	for _pid in $(grep -lszF -e "MESOS_DIRECTORY=$work_dir/slaves/" -e "MESOS_SANDBOX=$work_dir/slaves/" /proc/[0-9]*/environ | tr -dc '0-9\n'); do
		[ ! "/proc/$_pid/root" -ef / ] || echo "$_pid"
	done
	# The bundled executors show the environment of the server that forked them. They would wait for an agent forever.
	for _pid in $(grep -lszx -E 'mesosctl[.]runtime[.]executor[.](fork_server|nursery)' /proc/[0-9]*/cmdline | tr -dc '0-9\n'); do
		case $(readlink "/proc/$_pid/cwd") in
		"$(readlink -f "$work_dir")"/slaves/*) [ ! "/proc/$_pid/root" -ef / ] || with_descendants "$_pid" ;;
		esac
	done
}

# with_descendants PID: a task may have cleared its environment.
with_descendants() {
	echo "$1"
	# shellcheck disable=SC2013 # the file has words
	for _child in $(cat /proc/"$1"/task/*/children 2>/dev/null); do with_descendants "$_child"; done
}

# task_containers: the running Docker containers of the bundled agent. A dead Docker must not hold up a removal.
task_containers() {
	[ -z "$work_dir" ] || timeout 20 docker ps --quiet --filter "label=mesos.agent.work_dir=$work_dir" 2>/dev/null
}

agent_has_work() {
	unit mesos-agent "$manager" || return 0
	[ -n "$active$(task_processes)$(task_containers)" ]
}

# stop_tasks_unit: stops mesos-tasks.service, which would otherwise stay active after its file is deleted.
# It refuses `systemctl stop`, but gives way to a unit that conflicts with it.
stop_tasks_unit() {
	systemctl is-active --quiet mesos-tasks.service || return 0
	systemd-run --quiet --service-type=oneshot --property=Conflicts=mesos-tasks.service \
		--property=After=mesos-tasks.service /bin/true 2>/dev/null || :
}

# end_agent: on SIGUSR1 a running agent ends its tasks in good order. What is left then is killed.
end_agent() {
	if [ "$manager" = systemd ]; then
		_agent=$(systemctl show -p MainPID --value mesos-agent.service)
	else
		_agent=$(/etc/init.d/mesos-agent status | sed -n 's/.* runs as process \([0-9]*\).*/\1/p')
	fi
	if [ "${_agent:-0}" -gt 1 ] && kill -s USR1 "$_agent"; then
		for _ in 1 2 3 4 5 6 7 8 9 10; do kill -0 "$_agent" 2>/dev/null || break; command sleep 1; done
	fi
	unit mesos-agent "$manager" || { echo "systemctl does not answer" && return 1; }
	[ -z "$loaded" ] || control "$manager" stop mesos-agent || return
	[ "$manager" != systemd ] || stop_tasks_unit
	for _container in $(task_containers); do docker rm --force "$_container" >/dev/null || return; done
	for _ in 1 2 3 4 5 6 7 8 9 10; do
		_left=$(task_processes)
		[ -n "$_left" ] || return 0
		# shellcheck disable=SC2086 # several processes
		kill -s KILL $_left 2>/dev/null
		command sleep 0.5
	done
	echo "processes of tasks do not end: $_left"
	return 1
}
