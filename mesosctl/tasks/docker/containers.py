"""The Docker containers of Apache's agents, whose tasks fail when the engine restarts.

Their executor watches an attached `docker run`, which ends with the daemon. Under live-restore the container then runs
on without a task, and keeps its ports and volumes.
"""

from __future__ import annotations

import functools
import importlib.resources

from mesosctl.model import Cluster, Host, Role
from mesosctl.model.distribution import Capability
from mesosctl.resources.program import without_comments
from mesosctl.templates.filters import sh


def fail_with_engine(cluster: Cluster, host: Host) -> bool:
    """Whether the host may have tasks that do not survive a restart of Docker."""
    has_docker_tasks = host.has(Role.AGENT) and "docker" in cluster.agent(host).containerizers
    return has_docker_tasks and not cluster.can(Capability.DOCKER_RESTART)


def functions(work_dir: str) -> str:
    """The text of containers.sh, for the agent with that directory."""
    return f"work_dir={sh(work_dir)}\n{script('containers.sh')}"


def strays(cluster: Cluster, host: Host) -> str:
    """A sh command that prints the agent's running containers that have no task."""
    agent = cluster.agent(host)
    # A request would start a stopped engine through its socket.
    ask = "! grep -qs ^dockerd /proc/[0-9]*/comm || stray_containers 2>/dev/null"
    return f"docker={sh(agent.flags.get('docker', 'docker'))} {functions(agent.work_dir)}{ask}"


@functools.cache
def script(name: str) -> str:
    """A shell file of this package, without its comments."""
    return without_comments(importlib.resources.files(__package__).joinpath(name).read_text())
