"""Chooses the task in which `mesosctl app exec` runs a command, and how to connect to that task.

The command normally goes through the API of the task's Mesos agent. If the cluster's Mesos cannot run commands in
Docker tasks, the command goes over SSH to the Docker engine on the agent's host.
"""

from collections.abc import Callable
from functools import partial

from mesosctl.apps.inspection.agent_access import make_agent_client_factory
from mesosctl.apps.inspection.connection import ClusterConnection
from mesosctl.apps.inspection.lookup import find_app_or_pod
from mesosctl.clients import specs
from mesosctl.clients.task_session import (
    SHELL,
    AttachableSession,
    CannotRunError,
    ContainerId,
    SessionError,
    TaskAgent,
    TaskSession,
    choose_instance,
    choose_task,
)
from mesosctl.model import DeclaredCluster, Role
from mesosctl.model.distribution import Capability
from mesosctl.support.frozen import frozen
lazy from mesosctl.clients.docker_session import DockerSession
lazy from mesosctl.engine import command
lazy from mesosctl.inventory.resolve import resolve_cluster
lazy from mesosctl.tasks.common import agent_hostname
lazy from mesosctl.tasks.mesos.flags import agent_flags
lazy from mesosctl.transport.pool import open_transport

__all__ = ["SHELL", "CannotRunError", "ExecTarget", "find_exec_target"]


@frozen(kw_only=True)
class ExecTarget:
    """The container in which a command will run."""

    place: str
    """A description for the user, such as `container db of /shop, instance 3f41f5bb on h1`."""
    has_alternatives: bool
    """Whether the app has several instances or containers to choose from."""
    open: Callable[[], AttachableSession]
    """A function that opens a session in the container."""


def find_exec_target(
    connection: ClusterConnection, name: str, *, instance: str | None, container: str | None, agent_user: str | None
) -> ExecTarget:
    """Choose a running container of the app or pod `name`. Raise MesosctlError if no container is running.

    `instance` and `container` narrow the choice, if the user has given them. `agent_user` is the user name for the
    agent's API. Nothing is changed.
    """
    app = specs.state_of(connection.marathon, find_app_or_pod(connection, name))
    see_why = f"see why: {connection.format_command(f'show {app.id}')}"
    if not app.instances:
        raise SessionError(f"{app.id} has no instances", fix=see_why)

    chosen_instance = choose_instance(app, instance)
    agent = TaskAgent(make_agent_client_factory(connection, chosen_instance, agent_user), chosen_instance.host)
    containers_by_task = agent.running_containers()
    task, container_name = choose_task(app.id, chosen_instance, container, containers_by_task)
    place = f"{app.id}, instance {chosen_instance.short} on {chosen_instance.host}"
    if container_name:
        place = f"container {container_name} of {place}"
    if task not in containers_by_task:
        raise SessionError(f"{place} is not running", fix=see_why)

    has_alternatives = len(app.instances) > 1 or len(chosen_instance.tasks) > 1
    cluster = connection.cluster  # None if the user has no inventory
    if cluster and not cluster.can(Capability.DOCKER_EXEC) and agent.runs_in_docker(task):
        open_session = _make_ssh_opener(cluster, chosen_instance.host, containers_by_task[task])
    else:
        open_session = partial(TaskSession, agent, containers_by_task[task])
    return ExecTarget(place=place, has_alternatives=has_alternatives, open=open_session)


def _make_ssh_opener(
    cluster: DeclaredCluster, hostname: str, container: ContainerId
) -> Callable[[], AttachableSession]:
    """Return a function that opens a session over SSH, through the Docker engine on an agent's host."""
    host = next((host for host in cluster.with_role(Role.AGENT) if agent_hostname(cluster, host) == hostname), None)
    if host is None:
        raise SessionError(
            f"a Docker task of {cluster.mesos_kind.value} is entered over SSH, and the inventory lacks its agent",
            where=hostname,
            fix="add that host to the inventory, or choose another instance with --instance",
        )

    flags = agent_flags(resolve_cluster(cluster), host)
    socket = flags.get("docker_socket", "/var/run/docker.sock")
    # The command line that runs the Docker client on the host, with the same program and socket that the agent uses.
    docker = ["env", f"PATH={command.PATH}", flags.get("docker", "docker"), "--host", f"unix://{socket}"]
    return lambda: DockerSession(open_transport(cluster), host, f"mesos-{container['value']}", docker=docker)
