"""Sandboxes of containers that ended long ago."""

from __future__ import annotations

import asyncio
import os
from collections import deque
from pathlib import Path
from unittest.mock import Mock

import pytest

from mesosctl.runtime.agent.checkpoint import META
from mesosctl.runtime.agent.garbage import Kind
from mesosctl.runtime.agent.sandbox import create_sandbox
from mesosctl.runtime.agent.sandbox_gc import SandboxGc, mark_ended
from mesosctl.runtime.protocol.tasks import TaskState
from tests.helpers.runtime.agent_bench import AGENT_ID, CUSTOM, FRAMEWORK_ID, task
from tests.unit.agent.restarts import Disk, first_agent, next_agent

WEEK = 7 * 24 * 3600.0


def test_old_sandboxes_are_removed(tmp_path: Path) -> None:
    bench = first_agent(tmp_path)
    clock = bench.clock
    collector = SandboxGc(str(tmp_path), WEEK, clock, bench.agent.registry, Disk(tmp_path))
    executors = tmp_path / "slaves" / AGENT_ID.value / "frameworks" / FRAMEWORK_ID.value / "executors"
    checkpoints = tmp_path / META / "slaves" / AGENT_ID.value / "frameworks" / FRAMEWORK_ID.value / "executors"

    def sandbox(name: str, container_id: str) -> Path:
        path = executors / name / "runs" / container_id
        create_sandbox(str(path), None)
        path.joinpath("stdout").write_text("x")
        os.utime(path, (clock.now(), clock.now()))
        return path

    bench.run(task("a"))
    bench.run(task("b"), executor=CUSTOM)
    ended, live = (sandbox(each.id, each.container_id) for each in bench.launched)
    volume = tmp_path / "volume"
    volume.mkdir()
    volume.joinpath("kept").touch()
    ended.joinpath("data").symlink_to(volume)
    os.utime(ended, (clock.now(), clock.now()))
    old = tmp_path / "slaves" / "old" / "frameworks" / "f" / "executors" / "e" / "runs" / "c"
    create_sandbox(str(old), None)
    os.utime(old, (clock.now(), clock.now()))
    tmp_path.joinpath(META, "slaves", "old").mkdir()
    bench.subscribe(0)
    bench.update("a", TaskState.TASK_FINISHED, 0)
    bench.acknowledge_all()
    bench.exit(0)

    clock.advance(WEEK - 60)
    asyncio.run(collector.expire())
    assert ended.exists()
    assert checkpoints.joinpath("a").exists()
    clock.advance(120)
    asyncio.run(collector.expire())
    assert not executors.joinpath("a").exists()
    assert not checkpoints.joinpath("a").exists()
    assert volume.joinpath("kept").exists()
    assert live.joinpath("stdout").exists()
    assert checkpoints.joinpath("custom").exists()
    assert not tmp_path.joinpath("slaves", "old").exists()
    assert not tmp_path.joinpath(META, "slaves", "old").exists()


def test_the_sandboxes_of_the_agent_before_go_too(tmp_path: Path) -> None:
    first = first_agent(tmp_path)
    for name in ("ended", "lives"):
        first.run(task(name))
        first.subscribe()
    first.update("ended", TaskState.TASK_FINISHED, 0)
    first.acknowledge_all()
    first.exit(0)
    executors = tmp_path / "slaves" / AGENT_ID.value / "frameworks" / FRAMEWORK_ID.value / "executors"
    for executor in first.launched:
        path = executors / executor.id / "runs" / executor.container_id
        create_sandbox(str(path), None)
        os.utime(path, (first.clock.now(), first.clock.now()))
    second = next_agent(tmp_path)
    collector = SandboxGc(str(tmp_path), WEEK, second.clock, second.agent.registry, Disk(tmp_path))
    second.clock.advance(WEEK)
    asyncio.run(collector.expire())
    assert [path.name for path in executors.iterdir()] == ["lives"]
    assert collector.metrics() == {
        "gc/path_removals_succeeded": 1,
        "gc/path_removals_failed": 0,
        "gc/path_removals_pending": 0,
        "slave/executor_directory_max_allowed_age_secs": WEEK,
    }
    third = next_agent(tmp_path)
    assert [each.id for each in third.adopted] == ["lives"]
    assert third.agent.registry.frameworks[FRAMEWORK_ID.value].completed == deque()


def test_a_starting_agent_empties_only_sandboxes_in_which_nothing_runs(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    bench = first_agent(tmp_path)
    runs = tmp_path / "slaves" / "s" / "frameworks" / "f" / "executors" / "e" / "runs"
    outside = tmp_path / "outside"
    outside.mkdir()
    outside.joinpath("kept").touch()
    for name, age in {"recent": 60, "live": 3600, "old": 3600, "oldest": 7200}.items():
        run = runs / name
        run.joinpath("folder").mkdir(parents=True)
        run.joinpath("folder", "file").touch()
        run.joinpath("link").symlink_to(outside)
        os.utime(run, (bench.clock.now() - age,) * 2)
    monkeypatch.setattr(
        "mesosctl.runtime.agent.sandbox_gc.iter_sandboxed_processes", lambda: [(None, str(runs / "live"))]
    )
    sandboxes = SandboxGc(str(tmp_path), WEEK, bench.clock, bench.agent.registry, Disk(tmp_path))

    old, recent = (asyncio.run(sandboxes.list_garbage(kind)) for kind in (Kind.OLD_SANDBOX, Kind.RECENT_SANDBOX))
    assert [Path(garbage.name).name for garbage in (*old, *recent)] == ["oldest", "old", "recent"]
    assert len(recent) == 1

    for garbage in old:
        asyncio.run(garbage.remove())
    assert {run.name for run in runs.iterdir() if not any(run.iterdir())} == {"old", "oldest"}
    assert outside.joinpath("kept").exists()


def test_the_end_of_a_container_is_marked(tmp_path: Path) -> None:
    os.utime(tmp_path, (1, 1))
    mark_ended(str(tmp_path))
    assert tmp_path.stat().st_mtime > 1e9
    mark_ended(str(tmp_path / "gone"))


@pytest.mark.parametrize(
    ("recent", "deleted"),
    [
        ("f/executors/e/runs/recent", "f/executors/e/runs/old"),
        ("f/executors/other/runs/recent", "f/executors/e"),
        ("other/executors/e/runs/recent", "f"),
    ],
)
@pytest.mark.parametrize("agent_id", [AGENT_ID.value, "former"])
def test_a_remaining_sandbox_keeps_its_checkpoint(tmp_path: Path, agent_id: str, recent: str, deleted: str) -> None:
    bench = first_agent(tmp_path)
    sandboxes, checkpoints = (root / "slaves" / agent_id / "frameworks" for root in (tmp_path, tmp_path / META))
    for run, age in {"f/executors/e/runs/old": WEEK + 60, recent: 60}.items():
        create_sandbox(str(sandboxes / run), None)
        os.utime(sandboxes / run, (bench.clock.now() - age,) * 2)
        (checkpoints / run).mkdir(parents=True)

    asyncio.run(SandboxGc(str(tmp_path), WEEK, bench.clock, bench.agent.registry, Disk(tmp_path)).expire())

    assert (sandboxes / recent).exists()
    assert (checkpoints / recent).exists()
    assert not (sandboxes / deleted).exists()
    # The checkpoint of a former id is deleted as a whole, with its last sandbox.
    assert (checkpoints / deleted).exists() is (agent_id == "former")


def test_a_sandbox_that_cannot_be_deleted_keeps_its_checkpoint(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    bench = first_agent(tmp_path)
    run = f"slaves/{AGENT_ID.value}/frameworks/f/executors/e/runs/old"
    sandbox, checkpoint = tmp_path / run, tmp_path / META / run
    create_sandbox(str(sandbox), None)
    os.utime(sandbox, (bench.clock.now() - 2 * WEEK,) * 2)
    checkpoint.mkdir(parents=True)
    collector = SandboxGc(str(tmp_path), WEEK, bench.clock, bench.agent.registry, Disk(tmp_path))

    with monkeypatch.context() as patch:
        patch.setattr("mesosctl.runtime.agent.sandbox_gc.delete_tree", Mock(side_effect=OSError("busy")))
        asyncio.run(collector.expire())
    assert checkpoint.exists()

    asyncio.run(collector.expire())
    assert (sandbox.exists(), checkpoint.exists()) == (False, False)
