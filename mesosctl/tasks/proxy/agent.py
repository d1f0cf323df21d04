"""Passes the proxy settings on to Mesos tasks.

The fetcher and command tasks inherit the proxy variables from the agent. `agent_environment.py` writes the file that
the agent reads them from. This module restarts an agent that still runs with other variables.

Docker tasks get the variables from `CONTAINER_PROXY_FILE`. Only mesosctl's own implementation of the agent reads this
file. That agent rereads the file each time it launches a task, and so needs no restart.
"""

from __future__ import annotations

import functools
import json

from mesosctl.facts import Facts
from mesosctl.model import Cluster, Host, Role
from mesosctl.model.cluster_cache import once_per_cluster
from mesosctl.resources.program import read_compact_script
from mesosctl.resources.types import Command, File, FileReverted, Resource
from mesosctl.tasks.common import proxy_url, runtime_programs
from mesosctl.tasks.proxy.agent_environment import AGENT_PROXY_FILE
from mesosctl.tasks.proxy.shells import PROFILE
from mesosctl.tasks.proxy.tools.tool import (
    ProxyTool,
)

SERVICE = runtime_programs.AGENT.service
CONTAINER_PROXY_FILE = "/etc/mesos-container-proxy.json"
CONTAINERS_MODULE = "runtime/agent/container_proxy.py"
"""The module of mesosctl's own agent that reads `CONTAINER_PROXY_FILE`.

mesosctl looks for this module in a host's installed release, to tell whether that release supports the file.
"""
_RUNNING_AGENT_RESOURCE = "proxy of the running agent"
RESOURCE_IDS = (f"file {PROFILE}", f"file {AGENT_PROXY_FILE}", f"file {CONTAINER_PROXY_FILE}", _RUNNING_AGENT_RESOURCE)
"""The ids of the resources that affect the proxy settings of new tasks."""


def resources(cluster: Cluster, host: Host, facts: Facts) -> list[Resource]:
    """Return a host's `CONTAINER_PROXY_FILE`, and a command that restarts an agent with outdated proxy variables."""
    desired: list[Resource] = []
    if host.has(Role.AGENT) and cluster.proxy.configured and cluster.proxy.tools.containers:
        desired.append(
            File(
                path=CONTAINER_PROXY_FILE,
                content=_render_container_variables(cluster),
                mode="0600",
                reread_by=(SERVICE,),
            )
        )
    elif CONTAINER_PROXY_FILE in facts.ownership.paths:  # mesosctl has written the file earlier
        desired.append(FileReverted(path=CONTAINER_PROXY_FILE))

    if host.has(Role.AGENT) and SERVICE in facts.enabled:
        # mesosctl up to 0.4 changed `PROFILE` without restarting the agent, so a running agent may have old variables.
        # The check fails for such an agent, and `notify` then restarts the agent. `apply` is the shell's no-op. The
        # check passes if a restart is already pending. mesosctl marks a pending restart with a file in `$S/dirty`,
        # where `$S` is its state directory on the host.
        check = f"known_agent={facts.agent_pid}\n"
        check += f'{read_shell_functions()}[ -e "$S/dirty/{SERVICE}" ] || ! agent_is_outdated'
        desired.append(Command(name=_RUNNING_AGENT_RESOURCE, check=check, apply=":", notify=(SERVICE,)))
    return desired


@functools.cache
def read_shell_functions() -> str:
    """Return the shell functions of agent.sh, such as `agent_is_outdated`.

    That function compares the proxy variables of the running agent with the variables that a restart would give it.
    """
    return f"profile={PROFILE} agent_file={AGENT_PROXY_FILE}\n{read_compact_script('tasks/proxy/agent.sh')}"


@once_per_cluster
def _render_container_variables(cluster: Cluster) -> str:
    return json.dumps(dict(proxy_url.list_variables(cluster)), indent=2) + "\n"


# Registers this module under the inventory's switch `proxy.tools.containers`. Unlike the `ProxyTool` of wget or git,
# this entry has no code for `mesosctl proxy show`. `proxy_processes.py` reads the settings from the running agent
# instead.
TOOL = ProxyTool(switch="containers", role=Role.AGENT, resources=resources)
