"""Builds the JSON entries for tasks and executors in the master's `/state` and `/tasks` endpoints.

`select_tasks` does the filtering, sorting and paging of `/tasks`.
"""

from __future__ import annotations

from collections.abc import Callable, Iterable
from heapq import merge
from itertools import islice

from mesosctl.runtime.http.pieces import LazyList, batches, map_in_turns, run_in_turn
from mesosctl.runtime.master.records import MasterExecutor, MasterTask
from mesosctl.runtime.resources import summarize_resources
from mesosctl.runtime.secret_values import redact_secrets
from mesosctl.runtime.views import Json, task_view

_BATCH_SIZE = 1000
"""How many tasks are sorted in one step. Other requests can be served between steps."""


def make_task_view(task: MasterTask) -> Json:
    return task_view(task.info, task.framework_id, task.executor_id, task.state, task.resources, task.statuses)


def make_executor_view(executor: MasterExecutor) -> Json:
    """Return an executor's entry in `/state`, without the values of its secrets."""
    info = redact_secrets(executor.info)
    view: Json = {
        "executor_id": executor.id,
        "name": info.name or "",
        "framework_id": executor.framework_id,
        "slave_id": executor.agent_id,
        "resources": summarize_resources(executor.resources),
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
) -> LazyList[MasterTask]:
    """Filter and sort the tasks, and return one page of them as a list that is converted to JSON lazily.

    Tasks are ordered by the time of their first status update, the newest first unless `ascending`. A `limit` of -1
    means no limit. `framework_id`, `task_id` and `matches` are optional filters.
    """

    def is_requested(task: MasterTask) -> bool:
        if framework_id not in (None, "", "*", task.framework_id):
            return False
        if task_id not in (None, "", task.id):
            return False
        return matches is None or matches(task)

    def filter_and_sort(tasks: Iterable[MasterTask]) -> list[MasterTask]:
        return sorted(filter(is_requested, tasks), key=_get_first_status_time, reverse=not ascending)

    # Sort in batches and merge them, because one sort of all tasks would delay other requests. `run_in_turn` and
    # `map_in_turns` let those requests be served between the steps.
    all_tasks = await run_in_turn(lambda: tuple(tasks))
    sorted_batches = await map_in_turns(filter_and_sort, batches(all_tasks, _BATCH_SIZE))
    ordered = merge(*sorted_batches, key=_get_first_status_time, reverse=not ascending)

    end = None if limit == -1 else offset + limit
    # Merge only up to the end of the page. But a negative offset or end counts back from the last task, and then all
    # tasks must be merged.
    needs_all = end is None or min(offset, end) < 0
    needed_count = None if needs_all else end
    # `merge` is lazy: the merging happens while its result is read. `map_in_turns` with an identity function reads that
    # result in small steps.
    first_tasks = await map_in_turns(lambda task: task, islice(ordered, needed_count))
    return LazyList(make_task_view, first_tasks[offset:end])


def _get_first_status_time(task: MasterTask) -> float:
    return (task.statuses[0].timestamp or 0.0) if task.statuses else 0.0
