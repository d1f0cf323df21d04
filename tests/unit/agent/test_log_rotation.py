"""Rotation of a task's logs, in a sandbox that the task can change."""

from __future__ import annotations

import errno
import os
from pathlib import Path

import pytest

from mesosctl.runtime.agent.log_rotation import Limit, make_equal_limits, rotate


@pytest.fixture
def sandbox(tmp_path: Path) -> Path:
    path = tmp_path / "executors" / "e" / "runs" / "c1"
    path.mkdir(parents=True)
    return path


def contents(folder: Path) -> dict[str, bytes]:
    return {path.name: path.read_bytes() for path in folder.iterdir()}


def test_the_number_of_files_includes_the_current_one(sandbox: Path) -> None:
    limit = make_equal_limits(4, 3)["stdout"]
    with (sandbox / "stdout").open("ab", buffering=0) as output:
        for text in (b"aaaa", b"bbbb", b"cc", b"ccc", b"d"):
            output.write(text)
            rotate(sandbox / "stdout", limit)
    assert contents(sandbox) == {"stdout": b"d", "stdout.1": b"ccccc", "stdout.2": b"bbbb"}


def test_of_a_burst_only_the_end_is_kept(sandbox: Path) -> None:
    (sandbox / "stdout").write_bytes(b"x" * 1000 + b"the last")
    rotate(sandbox / "stdout", Limit(4, 1))
    assert contents(sandbox) == {"stdout": b"", "stdout.1": b"the last"}


def test_a_log_is_truncated_on_a_full_disk(sandbox: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    def full(*arguments: object) -> int:
        raise OSError(errno.ENOSPC, "No space left on device")

    monkeypatch.setattr(os, "sendfile", full)
    (sandbox / "stdout").write_bytes(b"noise")
    with pytest.raises(OSError, match="No space"):
        rotate(sandbox / "stdout", Limit(4, 1))
    assert (sandbox / "stdout").read_bytes() == b""


def test_links_in_the_sandbox_are_not_followed(sandbox: Path, tmp_path: Path) -> None:
    outside = tmp_path / "outside" / "c2"
    outside.mkdir(parents=True)
    (outside / "stdout").write_bytes(b"precious")
    (sandbox / "stdout").symlink_to(outside / "stdout")
    (sandbox / "stderr").write_bytes(b"noise")
    (sandbox / "stderr.1").symlink_to(outside / "stdout")
    (sandbox / "containers").symlink_to(outside.parent)
    rotate(sandbox / "stdout", Limit(4, 1))
    rotate(sandbox / "stderr", Limit(4, 1))
    with pytest.raises(NotADirectoryError):
        rotate(sandbox / "containers" / "c2" / "stdout", Limit(4, 1))
    assert contents(outside) == {"stdout": b"precious"}
    assert (sandbox / "stderr.1").read_bytes() == b"noise"
