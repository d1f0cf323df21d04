"""Replacing a file in one step, as the agent, the ingress and the names do."""

import os
import stat
from pathlib import Path
from unittest.mock import Mock

import pytest

from mesosctl.runtime.atomic_files import write_atomically


@pytest.mark.parametrize(("mode", "expected"), [(None, 0o640), (0o644, 0o644), (0o600, 0o600)])
def test_the_umask_decides_unless_a_mode_is_given(tmp_path: Path, mode: int | None, expected: int) -> None:
    previous = os.umask(0o027)
    try:
        write_atomically(tmp_path / "file", b"content", mode=mode)
    finally:
        os.umask(previous)
    assert stat.S_IMODE((tmp_path / "file").stat().st_mode) == expected


def test_a_failed_write_keeps_the_old_content(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    file = tmp_path / "routes.json"
    write_atomically(file, b"old")
    with monkeypatch.context() as patch:
        patch.setattr(os, "fsync", Mock(side_effect=OSError("the disk is full")))
        with pytest.raises(OSError, match="the disk is full"):
            write_atomically(file, b"long and new")
    assert file.read_bytes() == b"old"
    # The toolkit knows this name as an entry of the ingress's data directory.
    assert sorted(os.listdir(tmp_path)) == [".routes.json.new", "routes.json"]

    write_atomically(file, b"new")
    assert (file.read_bytes(), os.listdir(tmp_path)) == (b"new", ["routes.json"])
