# shellcheck shell=sh disable=SC2016,SC2154
# The proxy of a host's running agent, which its fetcher and every new command task inherit. The head sets profile,
# the file of login shells.

# proxy_variables: prints the proxy's variables of the environment on standard input, as sorted lines.
proxy_variables() { grep -zE '^(https?|ftp|no)_proxy=.' | tr '\0' '\n' | sort; }

# find_agent: sets agent to its process id, or fails if it is not running.
find_agent() {
	if [ -d /run/systemd/system ]; then
		agent=$(systemctl show -p MainPID mesos-agent.service 2>/dev/null)
		agent=${agent#MainPID=}
	else
		agent=$(/etc/init.d/mesos-agent status 2>/dev/null | sed -n 's/.* runs as process \([0-9]*\).*/\1/p')
	fi
	[ -r "/proc/${agent:-0}/environ" ]
}

agent_hides_login() { grep -qz '^MESOSCTL_PRIVATE_PROXY_LOGIN=.' "/proc/$agent/environ"; }

# agent_proxy: prints the agent's variables. One with runtime/agent/no_proxy.py takes no_proxy from its file.
agent_proxy() {
	_source=$(sed -zn 's/^MESOSCTL_PROXY_FILE=//p' "/proc/$agent/environ" | tr -d '\0')
	if ls /opt/mesos/current/lib/mesosctl/lib/python*/site-packages/mesosctl/runtime/agent/no_proxy.py >/dev/null 2>&1 &&
		_reread=$(proxy_of_file "$_source" | grep '^no_proxy='); then
		{ proxy_variables <"/proc/$agent/environ" | grep -v '^no_proxy='; printf '%s\n' "$_reread"; } | sort
	else
		proxy_variables <"/proc/$agent/environ"
	fi
}

# proxy_of_file PATH: prints the proxy's variables that a shell gets from reading the file.
proxy_of_file() {
	[ ! -r "$1" ] || env -i PATH="$PATH" sh -c '. "$0" >/dev/null 2>&1; exec env -0' "$1" </dev/null | proxy_variables
}

profile_proxy() { proxy_of_file "$profile"; }
