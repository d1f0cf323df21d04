"""Hides the frameworks, tasks and executors that a caller of the master's API is not authorized to see.

The master's access control lists (ACLs) say which callers may see the frameworks, tasks and executors of each Unix
user. A `Permit` applies the ACLs to one caller. The read-only endpoints use `filter_state`, and the operator API's
event stream uses `may_see_change`.
"""

from __future__ import annotations

from collections import deque
from copy import copy

from mesosctl.runtime.authorization import Permit, user_of_task
from mesosctl.runtime.master.actions import (
    Change,
    FrameworkAdded,
    FrameworkRemoved,
    FrameworkUpdated,
    TaskAdded,
    TaskUpdated,
)
from mesosctl.runtime.master.records import Framework, MasterExecutor, MasterTask
from mesosctl.runtime.master.state import State

_VIEW_ACTIONS = ("view_frameworks", "view_tasks", "view_executors")


def filter_state(state: State, permit: Permit) -> State:
    """Return a copy of the state with only what the caller may see, or the state itself if no ACL restricts viewing.

    Use the copy at once, and do not keep it. The copy is shallow, so some later changes to the state would show in it
    and others would not.
    """
    acls = permit.acls
    # Permissive ACLs allow every action for which they have no rules.
    everything_visible = acls is None or (acls.permissive and not any(action in acls.rules for action in _VIEW_ACTIONS))
    if everything_visible:
        return state

    filtered = copy(state)
    filtered.frameworks = {
        framework.id: _filter_framework(framework, permit)
        for framework in state.frameworks.values()
        if _may_see_framework(permit, framework)
    }
    filtered.completed = {
        framework.id: _filter_framework(framework, permit)
        for framework in state.completed.values()
        if _may_see_framework(permit, framework)
    }
    return filtered


def may_see_change(state: State, permit: Permit, change: Change) -> bool:
    """Return whether a caller may receive the event for a change.

    Only events of tasks and frameworks are restricted.
    """
    match change:
        case TaskAdded(task) | TaskUpdated(task, _):
            framework = state.frameworks.get(task.framework_id) or state.completed.get(task.framework_id)
            return (
                framework is not None
                and _may_see_framework(permit, framework)
                and _may_see_task(permit, framework, task)
            )
        case FrameworkAdded(framework) | FrameworkUpdated(framework) | FrameworkRemoved(framework):
            return _may_see_framework(permit, framework)
    return True


def _filter_framework(framework: Framework, permit: Permit) -> Framework:
    """Return a shallow copy of a framework that has only the tasks and executors that the caller may see."""
    filtered = copy(framework)
    filtered.tasks = {key: task for key, task in framework.tasks.items() if _may_see_task(permit, framework, task)}
    filtered.unreachable = {
        key: task for key, task in framework.unreachable.items() if _may_see_task(permit, framework, task)
    }
    filtered.completed = deque(task for task in framework.completed if _may_see_task(permit, framework, task))
    filtered.executors = {
        key: executor for key, executor in framework.executors.items() if _may_see_executor(permit, framework, executor)
    }
    return filtered


def _may_see_framework(permit: Permit, framework: Framework) -> bool:
    return permit.allows("view_frameworks", framework.info.user)


def _may_see_task(permit: Permit, framework: Framework, task: MasterTask) -> bool:
    return permit.allows("view_tasks", user_of_task(task.info, framework.info))


def _may_see_executor(permit: Permit, framework: Framework, executor: MasterExecutor) -> bool:
    command = executor.info.command
    return permit.allows("view_executors", (command.user if command else None) or framework.info.user)
