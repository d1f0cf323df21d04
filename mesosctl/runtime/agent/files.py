"""Says which files operators can read: the log of the agent, and the sandboxes of the executors that it remembers."""

from __future__ import annotations

from pathlib import PurePosixPath

from mesosctl.runtime.agent.authorized_view import user_of
from mesosctl.runtime.agent.core import Agent
from mesosctl.runtime.agent.records import ExecutorRecord, FrameworkRecord, app_of
from mesosctl.runtime.agent.sandbox import LATEST
from mesosctl.runtime.http.files import Needed

LOG = "/slave/log"


def attached_files(agent: Agent, log: str | None) -> dict[str, str]:
    """Map the paths that operators use to those of the host.

    A sandbox has three: its own, that of the latest run of its executor, and the latter below `/frameworks`. `log` is
    None if there is no log file.
    """
    attached = {} if log is None else {LOG: log}
    frameworks = (*agent.registry.completed_frameworks.values(), *agent.registry.frameworks.values())
    for framework in frameworks:
        for executor in (*framework.completed, *framework.executors.values()):
            for path in _paths(framework, executor):
                attached[path] = executor.directory
    return attached


def needed_for(agent: Agent, path: str) -> Needed:
    """Return what access control lists must allow a caller who reads one of these paths."""
    owner = _owner(agent, path)
    return ("access_sandboxes", user_of(*owner)) if owner else ("access_mesos_logs", None)


def app_at(agent: Agent, path: str) -> str | None:
    """Return the app or pod of Marathon whose sandbox one of these paths is."""
    owner = _owner(agent, path)
    return app_of(owner[1]) if owner else None


def _owner(agent: Agent, path: str) -> tuple[FrameworkRecord, ExecutorRecord] | None:
    for framework in (*agent.registry.frameworks.values(), *agent.registry.completed_frameworks.values()):
        for executor in (*framework.executors.values(), *framework.completed):
            if path in _paths(framework, executor):
                return framework, executor
    return None


def _paths(framework: FrameworkRecord, executor: ExecutorRecord) -> tuple[str, ...]:
    runs = PurePosixPath(executor.directory).parent
    virtual = f"/frameworks/{framework.id}/executors/{executor.id}/runs/{LATEST}"
    return executor.directory, str(runs / LATEST), virtual
