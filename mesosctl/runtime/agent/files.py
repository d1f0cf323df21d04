"""Determines which files the agent's `/files` endpoints serve, and who may read them.

The endpoints serve the agent's log, and the sandboxes of running and recently completed executors. Clients request
these by paths that need not exist on the host, such as `/slave/log`. As in Apache Mesos, a file or sandbox is said to
be "attached" at such a path.
"""

from __future__ import annotations

from pathlib import PurePosixPath

from mesosctl.runtime.agent.authorized_view import user_of
from mesosctl.runtime.agent.core import Agent
from mesosctl.runtime.agent.records import ExecutorRecord, FrameworkRecord, app_of
from mesosctl.runtime.agent.sandbox import LATEST
from mesosctl.runtime.http.files import RequiredPermission

LOG = "/slave/log"


def list_attached_files(agent: Agent, log: str | None) -> dict[str, str]:
    """Map each path that clients can request to the real path on the host.

    `log` is the agent's log file, or None if the agent has none. Each sandbox is attached at three paths:

        WORK_DIR/…/executors/EXECUTOR/runs/CONTAINER         its real path
        WORK_DIR/…/executors/EXECUTOR/runs/latest
        /frameworks/FRAMEWORK/executors/EXECUTOR/runs/latest
    """
    attached = {} if log is None else {LOG: log}
    frameworks = (*agent.registry.completed_frameworks.values(), *agent.registry.frameworks.values())
    for framework in frameworks:
        for executor in (*framework.completed, *framework.executors.values()):
            for path in _list_sandbox_paths(framework, executor):
                attached[path] = executor.directory
    return attached


def find_required_permission(agent: Agent, path: str) -> RequiredPermission:
    """Return the permission that is needed to read an attached path, as an ACL action and the action's object."""
    owner = _find_owner(agent, path)
    return ("access_sandboxes", user_of(*owner)) if owner else ("access_mesos_logs", None)


def find_app_of_path(agent: Agent, path: str) -> str | None:
    """Return the id of the Marathon app or pod whose sandbox is attached at `path`, or None."""
    _, executor = _find_owner(agent, path) or (None, None)
    return app_of(executor) if executor else None


def _find_owner(agent: Agent, path: str) -> tuple[FrameworkRecord, ExecutorRecord] | None:
    """Return the framework and the executor whose sandbox is attached at `path`, or None."""
    for framework in (*agent.registry.frameworks.values(), *agent.registry.completed_frameworks.values()):
        for executor in (*framework.executors.values(), *framework.completed):
            if path in _list_sandbox_paths(framework, executor):
                return framework, executor
    return None


def _list_sandbox_paths(framework: FrameworkRecord, executor: ExecutorRecord) -> tuple[str, ...]:
    runs = PurePosixPath(executor.directory).parent
    virtual = f"/frameworks/{framework.id}/executors/{executor.id}/runs/{LATEST}"
    return executor.directory, str(runs / LATEST), virtual
