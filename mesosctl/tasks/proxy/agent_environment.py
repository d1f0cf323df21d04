"""Writes the file from which the Mesos agent gets its proxy variables. Its fetcher and command tasks inherit them.

The variables always have the credentials, which the fetcher of any Mesos needs. The file also tells the bundled agent
whether to keep the credentials from tasks (see `runtime/agent/proxy_login.py`).

The agent has a file of its own, because configuration managers often purge /etc/profile.d. Where this file does not
exist, the agent's launcher reads /etc/profile.d/proxy.sh instead. So an operator who has turned off
`proxy.tools.profile`, and maintains that file by other means, still gives the agent a proxy.
"""

import hashlib
import re

from mesosctl.facts import Facts
from mesosctl.model import Cluster, Host, Role
from mesosctl.model.cluster_cache import once_per_cluster
from mesosctl.resources.types import File, FileReverted, Resource
from mesosctl.tasks.common import no_proxy, proxy_url, runtime_programs
from mesosctl.tasks.proxy.tools.tool import ProxyTool
from mesosctl.templates import render

AGENT_PROXY_FILE = "/etc/mesos-agent-proxy.sh"
_WITHOUT_PROXY = "# Written by mesosctl. The agent gets no proxy, because proxy.tools.agent is false.\n"


def resources(cluster: Cluster, host: Host, facts: Facts) -> list[Resource]:
    """Return the desired state of the agent's file. Any change restarts the agent, except one that it rereads."""
    tools = cluster.proxy.tools
    notify = (runtime_programs.AGENT.service,) if host.has(Role.AGENT) else ()

    # If only login shells get the proxy, the agent needs an empty file, or its launcher would fall back on theirs.
    if host.has(Role.AGENT) and cluster.proxy.configured and (tools.profile or tools.agent):
        own_names = no_proxy.list_own_names(cluster, facts.proxy_files)
        content = _render_variables(cluster, own_names) if tools.configures_agent else _WITHOUT_PROXY
        if facts.proxy_files.agent_digest == _digest_without_no_proxy(content):
            return [File(path=AGENT_PROXY_FILE, content=content, mode="0600", reread_by=notify, postponed=notify)]
        return [File(path=AGENT_PROXY_FILE, content=content, mode="0600", notify=notify)]

    may_have_file = host.has(Role.AGENT) or AGENT_PROXY_FILE in facts.ownership.paths
    return [FileReverted(path=AGENT_PROXY_FILE, notify=notify)] if may_have_file else []


def _digest_without_no_proxy(content: str) -> str:
    return hashlib.sha256(re.sub(r"(?m)^export no_proxy=.*\n", "", content).encode()).hexdigest()


@once_per_cluster
def _render_variables(cluster: Cluster, own_names: tuple[str, ...]) -> str:
    return render(
        AGENT_PROXY_FILE,
        proxy_url.make_urls(cluster.proxy),
        no_proxy=no_proxy.format_for_environment(cluster, own_names),
        hides_login=cluster.proxy.hides_login_from_tasks,
    )


# `proxy show` reads these variables from the running agent, in `proxy_processes.py`. So this entry has no reader.
TOOL = ProxyTool(switch="agent", title="tasks", role=Role.AGENT, resources=resources)
