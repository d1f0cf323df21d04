# shellcheck shell=sh disable=SC2016,SC2154
# The proxy of a host's running agent, which its fetcher and every new command task inherit. The head sets agent_file
# (the file that the agent's launcher reads) and profile (the file of login shells, which it reads if that one is absent).

# proxy_variables: prints the proxy's variables of the environment on standard input, as sorted lines.
proxy_variables() { grep -zE '^(https?|ftp|no)_proxy=.' | tr '\0' '\n' | sort; }

# find_agent: sets agent to its process id, or fails if it is not running. The head may set known_agent, the id in the
# host's facts. While that process lives, systemd need not be asked.
find_agent() {
	if [ -d "/proc/${known_agent:-0}" ]; then
		agent=$known_agent
	elif [ -d /run/systemd/system ]; then
		agent=$(systemctl show -p MainPID mesos-agent.service 2>/dev/null)
		agent=${agent#MainPID=}
	else
		agent=$(/etc/init.d/mesos-agent status 2>/dev/null | sed -n 's/.* runs as process \([0-9]*\).*/\1/p')
	fi
	[ -r "/proc/${agent:-0}/environ" ]
}

agent_proxy() { proxy_variables <"/proc/$agent/environ"; }

# proxy_of_file PATH: prints the proxy's variables that a shell gets from reading the file.
proxy_of_file() {
	[ ! -r "$1" ] || env -i PATH="$PATH" sh -c '. "$0" >/dev/null 2>&1; exec env -0' "$1" </dev/null | proxy_variables
}

profile_proxy() { proxy_of_file "$profile"; }

# launcher_proxy: prints the proxy's variables that the agent would get at its next start.
launcher_proxy() { if [ -r "$agent_file" ]; then proxy_of_file "$agent_file"; else profile_proxy; fi; }

# has_other_source: whether the administrator may have given the agent a proxy, which a restart would not take away.
has_other_source() {
	[ -d /run/systemd/system ] || return 0
	_sources=$(systemctl show-environment &&
		systemctl show -p Environment -p EnvironmentFiles -p PassEnvironment mesos-agent.service) || return 0
	printf '%s\n' "$_sources" | grep -qE '_proxy|^EnvironmentFiles?=.'
}

# agent_is_outdated: whether a restart would give the agent another proxy.
agent_is_outdated() {
	find_agent || return 1
	_present=$(agent_proxy) _written=$(launcher_proxy)
	[ "$_present" != "$_written" ] || return 1
	has_other_source || return 0
	# The agent may have further variables then, but must have all those of the file.
	[ -n "$_written" ] && [ "$(printf '%s\n' "$_present" "$_written" | sort -u)" != "$_present" ]
}
