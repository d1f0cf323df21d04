"""Tasks and executors as the older endpoints show them."""

from __future__ import annotations

from collections.abc import Callable, Iterable
from heapq import merge
from itertools import islice
from typing import Any

from mesosctl.runtime import views
from mesosctl.runtime.http.pieces import Later, batches, in_turn, in_turns
from mesosctl.runtime.master.records import MasterExecutor, MasterTask
from mesosctl.runtime.resources import summary
from mesosctl.runtime.secret_values import redacted

Json = dict[str, Any]
_TOGETHER = 1000
"""Tasks that are sorted in one step."""


def task_view(task: MasterTask) -> Json:
    return views.task_view(task.info, task.framework_id, task.executor_id, task.state, task.resources, task.statuses)


def executor_view(executor: MasterExecutor) -> Json:
    info = redacted(executor.info)
    view: Json = {
        "executor_id": executor.id,
        "name": info.name or "",
        "framework_id": executor.framework_id,
        "slave_id": executor.agent_id,
        "resources": summary(executor.resources),
    }
    for name in ("type", "command", "source", "container", "discovery"):
        if (value := getattr(info, name)) is not None:
            view[name] = value
    if info.labels:
        view["labels"] = info.labels.labels
    return view


async def select_tasks(
    tasks: Iterable[MasterTask],
    *,
    limit: int = 100,
    offset: int = 0,
    ascending: bool = False,
    framework_id: str | None = None,
    task_id: str | None = None,
    matches: Callable[[MasterTask], bool] | None = None,
) -> Later[MasterTask]:
    """A page of tasks by the time of their first status, the newest first unless `ascending`. `limit` -1: no limit."""

    def asked_for(task: MasterTask) -> bool:
        if framework_id not in (None, "", "*", task.framework_id) or task_id not in (None, "", task.id):
            return False
        return matches is None or matches(task)

    def run(tasks: Iterable[MasterTask]) -> list[MasterTask]:
        """Return the requested ones of some tasks, in order."""
        return sorted(filter(asked_for, tasks), key=_began, reverse=not ascending)

    everyone = await in_turn(lambda: tuple(tasks))
    runs = await in_turns(run, batches(everyone, _TOGETHER))
    ordered = merge(*runs, key=_began, reverse=not ascending)
    end = None if limit == -1 else offset + limit
    needed = None if end is None or min(offset, end) < 0 else end  # negative ones count from the last task
    first_tasks = await in_turns(lambda task: task, islice(ordered, needed))
    return Later(task_view, first_tasks[offset:end])


def _began(task: MasterTask) -> float:
    return (task.statuses[0].timestamp or 0.0) if task.statuses else 0.0
