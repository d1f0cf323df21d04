"""Tests the fork server's warm-up runs, which make later executors start faster."""

from __future__ import annotations

import asyncio

from mesosctl.runtime.executor.warm_up import run_one_executor
from mesosctl.runtime.protocol.tasks import TaskState


def test_a_rehearsed_executor_runs_its_task_to_the_end() -> None:
    assert asyncio.run(run_one_executor()) == [TaskState.TASK_STARTING, TaskState.TASK_RUNNING, TaskState.TASK_FINISHED]
