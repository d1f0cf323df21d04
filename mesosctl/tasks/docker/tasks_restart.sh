# shellcheck shell=sh disable=SC2154
# Replaces the Docker tasks of an agent of Apache Mesos or Clusterd when the engine restarts. It follows restart.sh and
# containers.sh. The head also sets manager, and agent: its service, or nothing if that is not ours to stop.
#
# The order is: stop the agent, restart Docker, stop the containers, start the agent.
# - A stopped agent reports no failure and starts no task, so no replacement shares a volume with its predecessor.
# - Tasks are marked as failed before their containers stop, so a job that exits with 0 on SIGTERM does not pass as done.
#
# T exists until all that is done: `containers` lists those to stop, and `agent` says that the agent has to start again.
T=$S/docker-tasks

# stop_containers: those that were noted, and any that has lost its task.
stop_containers() {
	_running=$(agent_containers) || return
	_old=$({ printf '%s\n' "$_running" | cut -d ' ' -f 1 | grep -sxF -f "$T/containers"; stray_containers; } | sort -u)
	# shellcheck disable=SC2086 # several containers
	[ -z "$_old" ] || timeout "$limit" "$docker" stop $_old >/dev/null
}

tasks_held() { [ "$(cat "$T/by" 2>/dev/null)" = $$ ]; }

hold_tasks() {
	# Ask before the agent stops, so that a silent Docker leaves it running.
	agent_containers >/dev/null || return
	mkdir -p "$T" && touch "$T/containers" || return
	active=
	[ -z "$agent" ] || unit "$agent" "$manager" || return
	if [ -n "$active" ]; then
		: >"$T/agent" && control "$manager" stop "$agent" || return
	fi
	_running=$(agent_containers) && printf %s "$_running" | cut -d ' ' -f 1 >"$T/containers" || return
	# an agent that keeps running would start the replacements first
	[ -n "$agent" ] || stop_containers || return
	echo $$ >"$T/by"
}

release_tasks() {
	daemon_pid >/dev/null || control "$manager" start "$service" || return
	stop_containers || return
	if [ -e "$T/agent" ] && [ -n "$agent" ]; then
		unit "$agent" "$manager" || return
		# a reset has removed it meanwhile
		[ -z "$loaded" ] || control "$manager" start "$agent" || return
	fi
	delete_tree "$T"
}
