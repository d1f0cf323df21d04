"""Builds shell code that finds the Docker containers which an agent's tasks have left behind.

The Docker tasks of an agent of Apache Mesos fail when the Docker engine restarts. Their executor watches an attached
`docker run`, and that process exits together with the daemon. If Docker's `live-restore` is on, the container then
keeps running without a task, and still occupies its ports and volumes. Such a container is called a "stray".

The shell functions are in `containers.sh`.
"""

from mesosctl.facts import Facts
from mesosctl.model import Cluster, Host, Role
from mesosctl.model.distribution import Capability
from mesosctl.resources.program import read_compact_script
from mesosctl.resources.types import Command, Resource
from mesosctl.templates.filters import sh


def has_tasks_that_fail_on_restart(cluster: Cluster, host: Host) -> bool:
    """Whether the host may have tasks that do not survive a restart of Docker."""
    has_docker_tasks = host.has(Role.AGENT) and "docker" in cluster.agent(host).containerizers
    # Only some distributions of Mesos keep Docker tasks running through a restart of the engine.
    return has_docker_tasks and not cluster.can(Capability.DOCKER_RESTART)


def build_shell_functions(work_dir: str) -> str:
    """Return the functions of containers.sh, set up for the agent with this work directory."""
    return f"work_dir={sh(work_dir)}\n{read_compact_script('tasks/docker/containers.sh')}"


def build_stray_listing(cluster: Cluster, host: Host) -> str:
    """Return a shell command that prints the agent's running containers that no longer have a task."""
    agent = cluster.agent(host)
    # Ask Docker only if dockerd runs, because a request to its socket would start a stopped engine.
    list_strays = "! grep -qs ^dockerd /proc/[0-9]*/comm || stray_containers 2>/dev/null"
    return f"docker={sh(agent.flags.get('docker', 'docker'))} {build_shell_functions(agent.work_dir)}{list_strays}"


def list_exited_container_cleanup(facts: Facts) -> list[Resource]:
    """Return the command with which `reset --data` deletes the exited containers of the bundled agent's tasks.

    The agent keeps such containers for some hours. After a reset, no agent is left to delete them.
    """
    engine, agent = facts.docker_engine, facts.mesos.agent
    if not (engine.running and engine.client and agent and agent.flags.get("work_dir")):
        return []

    docker, label = sh(engine.client), sh(f"label=mesos.agent.work_dir={agent.flags['work_dir']}")
    list_exited = f"timeout 20 {docker} ps --quiet --filter status=exited --filter status=created --filter {label}"
    cleanup = Command(
        name="exited containers of tasks",
        check=f'[ -n "$({list_exited} 2>/dev/null)" ]',
        apply="false",
        revert=f"{list_exited} | xargs -r {docker} rm >/dev/null",
    )
    return [cleanup]
