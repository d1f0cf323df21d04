"""Builds shell code that finds the Docker containers of an agent of Apache Mesos.

The Docker tasks of such an agent fail when the Docker engine restarts. Their executor watches an attached `docker run`,
and that process exits together with the daemon. If Docker's `live-restore` is on, the container then keeps running
without a task, and still occupies its ports and volumes. Such a container is called a "stray".

The shell functions are in `containers.sh`. `read_script` also loads the other shell files of this package.
"""

from __future__ import annotations

import functools
import importlib.resources

from mesosctl.model import Cluster, Host, Role
from mesosctl.model.distribution import Capability
from mesosctl.resources.program import without_comments
from mesosctl.templates.filters import sh


def has_tasks_that_fail_on_restart(cluster: Cluster, host: Host) -> bool:
    """Whether the host may have tasks that do not survive a restart of Docker."""
    has_docker_tasks = host.has(Role.AGENT) and "docker" in cluster.agent(host).containerizers
    # Only some distributions of Mesos keep Docker tasks running through a restart of the engine.
    return has_docker_tasks and not cluster.can(Capability.DOCKER_RESTART)


def build_shell_functions(work_dir: str) -> str:
    """Return the functions of containers.sh, set up for the agent with this work directory."""
    return f"work_dir={sh(work_dir)}\n{read_script('containers.sh')}"


def build_stray_listing(cluster: Cluster, host: Host) -> str:
    """Return a shell command that prints the agent's running containers that no longer have a task."""
    agent = cluster.agent(host)
    # Ask Docker only if dockerd runs, because a request to its socket would start a stopped engine.
    list_strays = "! grep -qs ^dockerd /proc/[0-9]*/comm || stray_containers 2>/dev/null"
    return f"docker={sh(agent.flags.get('docker', 'docker'))} {build_shell_functions(agent.work_dir)}{list_strays}"


@functools.cache
def read_script(name: str) -> str:
    """Return the text of a shell file in this package, without its comments."""
    return without_comments(importlib.resources.files(__package__).joinpath(name).read_text())
