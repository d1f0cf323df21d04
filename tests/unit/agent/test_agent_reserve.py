"""What an agent holds for itself on a disk that its tasks fill."""

from __future__ import annotations

import errno
import os
from pathlib import Path

import pytest

from mesosctl.runtime.agent.checkpoint import META
from mesosctl.runtime.agent.journal import Journal, replay_journal
from mesosctl.runtime.agent.recovery.checkpoint_reader import read_checkpoints
from mesosctl.runtime.agent.reserve import RESERVED_BYTES, RESERVED_INODES, Reserve
from mesosctl.shared.disk_space import DiskSpace
from tests.helpers.runtime.agent_bench import task
from tests.unit.agent.restarts import first_agent, run_journal


def disk(monkeypatch: pytest.MonkeyPatch, *free: int) -> None:
    """How much is free, one look after the other."""
    looks = iter(free)
    monkeypatch.setattr(DiskSpace, "measure", lambda _: DiskSpace(next(looks), 2**30))


def test_it_is_given_up_bit_by_bit(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    tmp_path.joinpath(META).mkdir()
    file, inodes = tmp_path / META / "reserve", tmp_path / META / "reserve.inodes"
    reserve = Reserve(str(tmp_path))
    disk(monkeypatch, 2**20, 2**29, 2**29)
    assert not reserve.fill()
    assert reserve.fill()
    assert file.stat().st_blocks * 512 >= RESERVED_BYTES

    def write(needed: int) -> str:
        if file.stat().st_size > RESERVED_BYTES - needed:
            raise OSError(errno.ENOSPC, "No space left on device")
        return "written"

    assert reserve.spend(lambda: write(1)) == "written"
    assert RESERVED_BYTES / 2 < file.stat().st_size < RESERVED_BYTES
    assert RESERVED_INODES / 2 < len(os.listdir(inodes)) < RESERVED_INODES
    with pytest.raises(OSError, match="No space left"):
        reserve.spend(lambda: write(RESERVED_BYTES + 1))
    assert (file.stat().st_size, os.listdir(inodes)) == (0, [])
    assert reserve.fill()
    assert len(os.listdir(inodes)) == RESERVED_INODES
    assert file.stat().st_size == RESERVED_BYTES
    with pytest.raises(PermissionError):
        reserve.spend(_forbidden)
    assert file.stat().st_size == RESERVED_BYTES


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
    replay_journal(folder)
    assert folder.joinpath("a").read_bytes() == b"1"


def test_a_reboot_is_known_until_all_is_written(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    first_agent(tmp_path).run(task("a"))

    def full(folder: Path) -> None:
        raise OSError(errno.ENOSPC, "No space left on device")

    with monkeypatch.context() as patched:
        patched.setattr("mesosctl.runtime.agent.recovery.checkpoint_reader.replay_journal", full)
        with pytest.raises(OSError, match="No space left"):
            read_checkpoints(str(tmp_path), strict=True, boot_id="next")
    assert read_checkpoints(str(tmp_path), strict=True, boot_id="next").rebooted
    assert not read_checkpoints(str(tmp_path), strict=True, boot_id="next").rebooted
