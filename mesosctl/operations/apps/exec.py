"""`app exec`: chooses the task in which a command runs."""

from __future__ import annotations

import shlex

from mesosctl.clients import specs
from mesosctl.clients.task_session import (
    SHELL,
    CannotRunError,
    ContainerId,
    SessionError,
    TaskAgent,
    TaskSession,
    choose_instance,
    choose_task,
)
from mesosctl.inspection.apps.connection import ClusterConnection
from mesosctl.inspection.apps.lookup import find
from mesosctl.model.distribution import Capability
from mesosctl.support.frozen import frozen

__all__ = ["SHELL", "CannotRunError", "ExecTarget", "exec_target"]


@frozen(kw_only=True)
class ExecTarget:
    place: str
    """`container db of /shop, instance 3f41f5bb on h1`."""
    had_choice: bool
    agent: TaskAgent
    container: ContainerId

    def open(self) -> TaskSession:
        return TaskSession(self.agent, self.container)


def exec_target(
    connection: ClusterConnection, name: str, *, instance: str | None, container: str | None, agent_user: str | None
) -> ExecTarget:
    """Changes nothing. Raises MesosctlError."""
    app = specs.state_of(connection.marathon, find(connection, name))
    see_why = f"see why: {connection.command(f'show {app.id}')}"
    if not app.instances:
        raise SessionError(f"{app.id} has no instances", fix=see_why)
    chosen = choose_instance(app, instance)
    agent = TaskAgent(connection.agent_of(chosen, agent_user), chosen.host)
    running = agent.running_containers()
    task, container_name = choose_task(app.id, chosen, container, running.__contains__)
    place = f"{app.id}, instance {chosen.short} on {chosen.host}"
    if container_name:
        place = f"container {container_name} of {place}"
    if task not in running:
        raise SessionError(f"{place} is not running", fix=see_why)
    cluster = connection.cluster
    if cluster and not cluster.can(Capability.DOCKER_EXEC) and agent.runs_in_docker(task):
        docker_name = shlex.quote(f"mesos-{running[task]['value']}")
        raise SessionError(
            f"the agents of {cluster.mesos_kind.value} cannot run a command in a Docker task",
            where=place,
            fix=f"log in to {chosen.host}, and run as root: docker exec -it {docker_name} sh",
        )
    had_choice = len(app.instances) > 1 or len(chosen.tasks) > 1
    return ExecTarget(place=place, had_choice=had_choice, agent=agent, container=running[task])
