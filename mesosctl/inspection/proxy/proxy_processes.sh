# shellcheck shell=sh disable=SC2154
# Tells the proxy of the running agent and of Marathon's tasks. It follows tasks/proxy/agent.sh. The head sets containers
# (the file for Docker tasks), release and module (which a release has if it reads that file), and with_tasks.

# tasks KIND: turns lines `PROCESS:NAME=VALUE` into one line for each task and distinct set of proxy variables.
tasks() {
	awk -v head="$n task $1" -v kind="$1" '
		{ at = index($0, ":"); process = substr($0, 1, at); variable = substr($0, at + 1); gsub(/[ \t]/, "", variable) }
		variable ~ /^MARATHON_APP_ID=./ { app[process] = substr(variable, 17) }
		variable ~ /^MESOS_TASK_ID=./ { task[process] = substr(variable, 15) }
		variable ~ /^MESOS_CONTAINER_NAME=/ && kind == "command" { in_docker[process] = 1 }
		variable ~ /^((https?|ftp|no)_proxy|MESOS_NO_PROXY_REPLACED)=./ { proxy[process] = proxy[process] " " variable }
		END {
			for (process in app) {
				line = head " " app[process] " " task[process] proxy[process]
				if (task[process] != "" && !in_docker[process] && !seen[line]++) print line
			}
		}'
}

if find_agent; then
	tell running yes
	if agent_hides_login; then tell hides_login yes; fi
	agent_proxy | sed "s/^/$n agent /"
	if [ -f "$containers" ] && ls "$release"/lib/mesosctl/lib/python*/site-packages/mesosctl/"$module" >/dev/null 2>&1; then
		sed -n "s/^ *\"\([a-z]*_proxy\)\": \"\(.*\)\",\{0,1\}\$/$n containers \1=\2/p" "$containers"
	fi
fi
if [ -n "$with_tasks" ]; then
	# Executors keep a copy of these variables, because servers such as Redis overwrite their own.
	_copies=$(find /proc/[0-9]*/fd -lname '/memfd:mesos-task-proxy*' 2>/dev/null)
	# shellcheck disable=SC2086 # paths without spaces
	grep -zsaHE '^(MARATHON_APP_ID|MESOS_TASK_ID|MESOS_CONTAINER_NAME|MESOS_NO_PROXY_REPLACED|[a-z]*_proxy)=' /proc/[0-9]*/environ $_copies | tr '\n\0' ' \n' | tasks command
	# The engine is asked, for the same reason.
	# shellcheck disable=SC2016 # a template of Docker
	timeout 10 docker ps --quiet --filter name=mesos- 2>/dev/null |
		xargs -r timeout 20 docker inspect --format '{{range .Config.Env}}{{$.Id}}:{{println .}}{{end}}' 2>/dev/null | tasks container
fi
