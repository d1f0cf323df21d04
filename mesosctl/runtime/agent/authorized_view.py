"""Applies a caller's permissions (a `Permit`) to the HTTP API of an agent.

`make_authorized_view` hides the frameworks, executors and tasks that the access control lists (ACLs) do not let the
caller see. The `check_…` functions decide which containers the caller may use or launch.
"""

from __future__ import annotations

from collections import deque
from copy import copy

from mesosctl.runtime.agent.core import Agent
from mesosctl.runtime.agent.nested.containers import root_of
from mesosctl.runtime.agent.records import ExecutorRecord, FrameworkRecord, TaskRecord, app_of
from mesosctl.runtime.agent.statistics import list_running_executors
from mesosctl.runtime.authorization import Permit
from mesosctl.runtime.container_info import runs_in_docker
from mesosctl.runtime.http.authentication import Principal
from mesosctl.runtime.process.user import is_root
from mesosctl.runtime.protocol.basics import ContainerID
from mesosctl.runtime.protocol.containers import CommandInfo
from mesosctl.runtime.protocol.errors import Refusal
from mesosctl.shared.acls import Acls

_VIEW_ACTIONS = ("view_frameworks", "view_tasks", "view_executors")


def make_authorized_view(agent: Agent, permit: Permit) -> Agent:
    """Return a shallow copy of the agent with only the records that the caller may see.

    If the ACLs hide nothing, return the agent itself. Use the result at once and do not keep it. The copy shares
    records with the live agent, which may change those records.
    """
    if permit.acls is None:
        return agent
    if permit.acls.permissive and not any(action in permit.acls.rules for action in _VIEW_ACTIONS):
        # No rule is about viewing, and permissive ACLs allow whatever no rule covers.
        return agent

    view = copy(agent)
    view.registry = copy(agent.registry)
    view.registry.frameworks = _copy_visible_frameworks(agent.registry.frameworks, permit)
    view.registry.completed_frameworks = _copy_visible_frameworks(agent.registry.completed_frameworks, permit)
    return view


def list_visible_executors(agent: Agent, permit: Permit) -> list[ExecutorRecord]:
    """Return the running executors whose containers the caller may see."""
    return [executor for executor in list_running_executors(agent) if may_view_container(agent, permit, executor)]


def may_view_container(agent: Agent, permit: Permit, executor: ExecutorRecord) -> bool:
    framework_and_executor = agent.registry.find_container(executor.container_id)
    return framework_and_executor is not None and permit.allows("view_containers", user_of(*framework_and_executor))


def user_of(framework: FrameworkRecord, executor: ExecutorRecord) -> str:
    """Return the Unix user of an executor's container. ACL rules about the container are matched against this user."""
    command = executor.info.command
    return (command.user if command else None) or framework.info.user


def check_access_to_task(agent: Agent, permit: Permit, container_id: ContainerID, user: str | None) -> None:
    """Raise Refusal (403) unless the caller, who is not an administrator, may run a command in a task's container.

    The command would run in the nested container `container_id`, as the Unix user `user`. The caller needs an account
    of the kind `deploy`. The task's app must be in one of that account's Marathon groups. And the command must not be
    able to act as root on the host.
    """
    _, executor = agent.registry.find_container(root_of(container_id).value) or (None, None)
    if container_id.parent is None or executor is None or not permit.may_deploy(app_of(executor)):
        raise permit.make_refusal("enter a container that is not a task of its groups")

    if runs_in_docker(executor.info.container):
        # Imported only when needed, because many agents do not use Docker.
        from mesosctl.runtime.agent.docker_entry import reaches_host_as_root

        if reaches_host_as_root(executor):
            raise permit.make_refusal("enter a Docker container in which it could act as root on the host")
    elif is_root(user):
        raise permit.make_refusal("enter a container whose processes run as root on the host")


def check_container_action(
    agent: Agent,
    permit: Permit,
    caller: Principal | None,
    container_id: ContainerID,
    action: str,
    standalone_action: str | None = None,
) -> None:
    """Raise Refusal (403) unless the caller may perform the ACL action `action` on a container.

    An executor may only act within its own container. For other callers, the ACLs must allow the action for the Unix
    user of the container's executor.

    A top-level container without an executor is called "standalone". For such a container, the ACL action
    `standalone_action` is checked instead, unless that argument is None.
    """
    root = root_of(container_id)
    if caller and caller.container_id:
        if caller.container_id != root.value:
            raise Refusal(403, "403 Forbidden.")
    elif framework_and_executor := agent.registry.find_container(root.value):
        permit.require(action, [user_of(*framework_and_executor)])
    elif standalone_action and not container_id.parent:
        permit.require(standalone_action)
    else:
        permit.require(action)


def check_launch(
    agent: Agent,
    permit: Permit,
    caller: Principal | None,
    container_id: ContainerID,
    command: CommandInfo | None,
    action: str,
) -> None:
    """Raise Refusal (403) unless the caller may launch a container with this command.

    `action` is a prefix such as `launch_nested_containers`, from which the names of two ACL actions are built.
    `ACTION_under_parent_with_user` is checked for the Unix user of the parent container. `ACTION_as_user` is checked
    for the Unix user of the command.
    """
    under_parent, as_user = f"{action}_under_parent_with_user", f"{action}_as_user"
    check_container_action(agent, permit, caller, container_id, under_parent, "launch_standalone_containers")

    user = command.user if command else None
    if caller and caller.container_id:
        _check_executor_launch(agent, permit.acls, container_id, user)
    elif user:
        permit.require(as_user, [user])


def _check_executor_launch(agent: Agent, acls: Acls | None, container_id: ContainerID, user: str | None) -> None:
    """Raise Refusal (403) if an executor would gain rights on the host by launching this container as `user`.

    An executor may launch containers as its own user, or as the user of one of its tasks. An executor that runs as root
    may choose any user. Any other choice needs a rule for the action `run_tasks` that allows it to this framework.
    Permissive ACLs are not enough.
    """
    framework_and_executor = agent.registry.find_container(root_of(container_id).value)
    if framework_and_executor is None or container_id.parent is None:
        raise Refusal(403, "An executor may only launch containers within its own")
    framework, executor = framework_and_executor
    if runs_in_docker(executor.info.container):
        raise Refusal(403, "An executor in a Docker container may not launch containers: they would run on the host")

    own_users = {executor.user, *map(executor.user_of, executor.tasks())}
    if not user or user in own_users or is_root(executor.user):
        return
    if not (acls and acls.decide("run_tasks", framework.info.principal, user)):
        raise Refusal(403, f"Not authorized to launch as user '{user}'")


def _copy_visible_frameworks(frameworks: dict[str, FrameworkRecord], permit: Permit) -> dict[str, FrameworkRecord]:
    return {
        framework.id: _copy_visible_executors(framework, permit)
        for framework in frameworks.values()
        if permit.allows("view_frameworks", framework.info.user)
    }


def _copy_visible_executors(framework: FrameworkRecord, permit: Permit) -> FrameworkRecord:
    """Return a copy of a framework's record with only the executors and tasks that the caller may see."""

    def is_visible(executor: ExecutorRecord) -> bool:
        return permit.allows("view_executors", user_of(framework, executor))

    view = copy(framework)
    view.executors = {
        key: _copy_visible_tasks(framework, record, permit)
        for key, record in framework.executors.items()
        if is_visible(record)
    }
    view.completed = deque(
        _copy_visible_tasks(framework, record, permit) for record in framework.completed if is_visible(record)
    )
    return view


def _copy_visible_tasks(framework: FrameworkRecord, executor: ExecutorRecord, permit: Permit) -> ExecutorRecord:
    """Return a copy of an executor's record with only the tasks that the caller may see."""

    def is_visible(task: TaskRecord) -> bool:
        # A task's user comes from its command, or else from its executor's command, or else from the framework.
        commands = (task.info.command, task.info.executor and task.info.executor.command)
        users = (command.user for command in commands if command and command.user)
        return permit.allows("view_tasks", next(users, None) or framework.info.user)

    view = copy(executor)
    view.queued = {key: task for key, task in executor.queued.items() if is_visible(task)}
    view.launched = {key: task for key, task in executor.launched.items() if is_visible(task)}
    view.terminated = {key: task for key, task in executor.terminated.items() if is_visible(task)}
    view.completed = deque(task for task in executor.completed if is_visible(task))
    return view
