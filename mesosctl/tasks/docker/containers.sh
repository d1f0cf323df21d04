# shellcheck shell=sh disable=SC2154
# The Docker containers of an agent of Apache Mesos or Clusterd. The head sets docker (the client) and work_dir.

# agent_containers: the name and kind of each running container with a sandbox of this agent. A name alone would prove
# nothing. The kind is `attached` if the task lives only as long as the `docker run` of its executor; that is not so for
# a container that is an executor itself, or one that the bundled agent has started.
agent_containers() {
	# The first attempt also fails if a container is deleted just then.
	_inspected=$(inspect_containers) || _inspected=$(inspect_containers) || return
	printf '%s\n' "$_inspected" | grep -F -e "|${work_dir%/}/slaves/" |
		sed -n 's/^\/\(mesos-[^|]*\)||.*/\1 attached/p; s/^\/\(mesos-[^|]*\)|.*/\1 other/p'
}

inspect_containers() {
	_ids=$(timeout 20 "$docker" ps --quiet --filter name=mesos-) || return
	[ -n "$_ids" ] || return 0
	_format='{{.Name}}|{{index .Config.Labels "mesos.agent.work_dir"}}'
	_format=$_format'{{range .Config.Env}}{{if eq (index (split . "=") 0) "MESOS_SLAVE_PID"}}executor{{end}}{{end}}'
	_format=$_format'|{{range .Mounts}}{{.Source}}|{{end}}'
	# shellcheck disable=SC2086 # several containers
	timeout 20 "$docker" inspect --format "$_format" $_ids
}

unattached() {
	_names=$(agent_containers | sed -n 's/ attached$//p')
	[ -n "$_names" ] || return 0
	_attached=$(grep -ahszx -A 1 -e --name /proc/[0-9]*/cmdline | tr '\0' '\n')
	printf '%s\n' "$_names" | grep -vxF -e "$_attached"
}

# stray_containers: those whose task has ended. The second look leaves out one that was just stopping.
stray_containers() {
	_suspects=$(unattached)
	[ -z "$_suspects" ] || unattached | grep -xF -e "$_suspects"
}
