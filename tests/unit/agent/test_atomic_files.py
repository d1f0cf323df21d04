"""Replacing a file in one step, as the agent, the ingress, the names and the toolkit do."""

import os
import stat
from collections.abc import Callable
from pathlib import Path
from unittest.mock import Mock

import pytest

from mesosctl.runtime.atomic_files import write_atomically, write_durably
from mesosctl.support import atomic_files as toolkit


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


@pytest.fixture
def synced(monkeypatch: pytest.MonkeyPatch) -> list[Path]:
    """What `os.fsync` was called for, by the names that it had then."""
    paths: list[Path] = []
    monkeypatch.setattr(os, "fsync", lambda descriptor: paths.append(Path(f"/proc/self/fd/{descriptor}").readlink()))
    return paths


@pytest.mark.parametrize("write", [write_atomically, toolkit.write_atomically])
def test_the_content_is_synced_before_the_rename_and_the_folder_after_it(
    tmp_path: Path, synced: list[Path], write: Callable[[Path, bytes], None]
) -> None:
    write(tmp_path / "key", b"content")
    temporary, folder = synced
    assert (temporary.name.startswith(".key."), folder) == (True, tmp_path)


def test_new_folders_are_synced_too(tmp_path: Path, synced: list[Path]) -> None:
    write_durably(tmp_path / "a/b/file", b"content")
    assert [path for path in synced if path.is_dir()] == [tmp_path, tmp_path / "a", tmp_path / "a/b"]


def test_a_large_file_deletes_what_killed_writers_left_but_not_what_another_still_writes(tmp_path):
    path, killed, unrelated = tmp_path / "b[1]", tmp_path / ".b[1].0123abcd", tmp_path / ".b[1].old"
    killed.write_text("half")
    unrelated.write_text("kept")
    with toolkit.replacing_large(path, mode=0o600) as slow:
        slow.write(b"slow")
        slow.flush()
        with toolkit.replacing_large(path, mode=0o600) as fast:
            fast.write(b"fast")
    assert (path.read_text(), set(tmp_path.iterdir())) == ("slow", {path, unrelated})
