"""What an agent holds for itself on a disk that its tasks fill."""

from __future__ import annotations

import errno
import os
import shutil
from pathlib import Path
from types import SimpleNamespace

import pytest

from mesosctl.runtime.agent.checkpoint import META
from mesosctl.runtime.agent.journal import Journal, replay
from mesosctl.runtime.agent.recovery import find
from mesosctl.runtime.agent.reserve import ENOUGH, SIZE, Reserve
from mesosctl.runtime.agent.sandbox_gc import empty_abandoned
from tests.unit.agent.restarts import first_agent, run_journal
from tests.unit.agent_bench import task


def disk(monkeypatch: pytest.MonkeyPatch, *free: int) -> None:
    """How much is free, one look after the other."""
    looks = iter(free)
    monkeypatch.setattr(shutil, "disk_usage", lambda _: SimpleNamespace(free=next(looks)))


def test_it_is_given_up_bit_by_bit(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    tmp_path.joinpath(META).mkdir()
    file = tmp_path / META / "reserve"
    reserve = Reserve(str(tmp_path))
    disk(monkeypatch, ENOUGH - 1, ENOUGH, ENOUGH)
    assert not reserve.fill()
    assert reserve.fill()
    assert file.stat().st_blocks * 512 >= SIZE

    def write(needed: int) -> str:
        if file.stat().st_size > SIZE - needed:
            raise OSError(errno.ENOSPC, "No space left on device")
        return "written"

    assert reserve.spend(lambda: write(1)) == "written"
    assert SIZE / 2 < file.stat().st_size < SIZE
    with pytest.raises(OSError, match="No space left"):
        reserve.spend(lambda: write(SIZE + 1))
    assert file.stat().st_size == 0
    assert reserve.fill()
    assert file.stat().st_size == SIZE
    with pytest.raises(PermissionError):
        reserve.spend(_forbidden)
    assert file.stat().st_size == SIZE


def _forbidden() -> None:
    raise PermissionError


def test_a_line_that_a_full_disk_cut_off_is_written_again(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    tmp_path.joinpath(META).mkdir()
    assert Reserve(str(tmp_path)).fill()
    sync, failures = os.fdatasync, [errno.ENOSPC, errno.EDQUOT]

    def fdatasync(file: int) -> None:
        if failures:
            raise OSError(failures.pop(), "full")
        sync(file)

    async def use(journal: Journal) -> None:
        monkeypatch.setattr(os, "fdatasync", fdatasync)
        journal.put("a", b"1")

    run_journal(tmp_path, use)
    assert failures == []
    folder = tmp_path / META / "slaves" / "A"
    assert folder.joinpath("journal").read_bytes().count(b"\n") == 1
    replay(folder)
    assert folder.joinpath("a").read_bytes() == b"1"


def test_a_reboot_is_known_until_all_is_written(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    first_agent(tmp_path).run(task("a"))

    def full(folder: Path) -> None:
        raise OSError(errno.ENOSPC, "No space left on device")

    with monkeypatch.context() as patched:
        patched.setattr("mesosctl.runtime.agent.recovery.checkpoint_reader.replay", full)
        with pytest.raises(OSError, match="No space left"):
            find(str(tmp_path), strict=True, boot_id="next")
    assert find(str(tmp_path), strict=True, boot_id="next").rebooted
    assert not find(str(tmp_path), strict=True, boot_id="next").rebooted


def test_sandboxes_in_which_nothing_runs_make_room(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    runs = tmp_path / "slaves" / "s" / "frameworks" / "f" / "executors" / "e" / "runs"
    outside = tmp_path / "outside"
    outside.mkdir()
    outside.joinpath("kept").touch()
    for age, name in enumerate(("newest", "live", "old", "oldest")):
        run = runs / name
        run.joinpath("folder").mkdir(parents=True)
        run.joinpath("folder", "file").touch()
        run.joinpath("link").symlink_to(outside)
        os.utime(run, (1000 - age, 1000 - age))
    monkeypatch.setattr("mesosctl.runtime.agent.sandbox_gc.sandboxed", lambda: [(None, str(runs / "live"))])
    disk(monkeypatch, 0, 0, ENOUGH)
    empty_abandoned(str(tmp_path))
    assert {run.name: len(list(run.iterdir())) for run in runs.iterdir()} == {
        "newest": 2,
        "live": 2,
        "old": 0,
        "oldest": 0,
    }
    assert outside.joinpath("kept").exists()
