"""Marathon shows the downloads that agents report, and its default timeouts wait for them."""

from __future__ import annotations

from types import SimpleNamespace
from typing import Any

import pytest

from mesosctl.apps.inspection.download_watch import DownloadWatch
from mesosctl.runtime.download_reports import DownloadReport
from mesosctl.runtime.marathon.options import Options
from mesosctl.runtime.protocol.tasks import TaskState
from tests.helpers.runtime.marathon_core import World


def launch(options: Options) -> tuple[World, str]:
    world = World(options)
    world.put({"id": "/web", "cmd": "run"})
    (task,) = world.offer()
    return world, task.task_id.value


def download(world: World, task_id: str, seconds: int, work_bytes: int = 1) -> None:
    report = DownloadReport(task_ids=(task_id,), subject="image web:2", state="12 of 80 MB", work_bytes=work_bytes)
    for _ in range(seconds // 2):
        world.marathon.downloads.receive([report])
        world.clock.advance(2)


@pytest.mark.parametrize("is_confirmed", [False, True])
def test_the_default_timeouts_count_from_the_end_of_a_download(is_confirmed: bool) -> None:
    world, task_id = launch(Options())
    if is_confirmed:
        world.status(task_id, TaskState.TASK_STAGING)
    download(world, task_id, seconds=1000)
    (diagnosis,) = world.marathon.diagnose_all()
    assert diagnosis.deploying
    assert diagnosis.deploying.reason == "downloading image web:2 on a1: 12 of 80 MB"

    world.clock.advance(280)
    assert (world.effects.kills, world.offer()) == ([], [])
    assert world.marathon.diagnose_all()[0].downloads == ()
    world.clock.advance(50)
    assert world.effects.kills[0][0] == task_id


def test_a_launch_timeout_that_the_operator_has_set_includes_downloads() -> None:
    world, task_id = launch(Options(launch_timeout=100, is_launch_timeout_explicit=True))
    download(world, task_id, seconds=130)
    assert world.effects.kills[0][0] == task_id
    (diagnosis,) = world.marathon.diagnose_all()
    assert "after 100 s (task_launch_timeout), still downloading image web:2: 12 of 80 MB" in diagnosis.message


def test_a_download_that_starts_over_does_not_prolong_a_commands_wait() -> None:
    world, task_id = launch(Options())
    watch, advances = DownloadWatch(), []
    for work_bytes in (0, 5, 5, 9, 2, 9, 10):
        download(world, task_id, seconds=2, work_bytes=work_bytes)
        app: Any = SimpleNamespace(id="/web", diagnosis=world.marathon.diagnose_all()[0])
        advances.append(watch.has_advanced([app]))
    assert advances == [False, True, False, True, False, False, True]
