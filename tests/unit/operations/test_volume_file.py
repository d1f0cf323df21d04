"""The file of `volume export`: any tar reads it, and `volume import` notices any damage."""

import hashlib
import io
import tarfile
from pathlib import Path

import pytest

from mesosctl.errors import MesosctlError, RefusedError
from mesosctl.operations.storage import volume_file
from mesosctl.operations.storage.volume_file import BLOCK_SIZE, TarSource, TarTarget
from tests.unit.operations.sample_volumes import ROWS, plain_tar


def exported() -> bytes:
    file, tar = io.BytesIO(), plain_tar()
    summary = volume_file.write(file, [tar[:700], tar[700:]])
    assert (summary.size, summary.sha256) == (file.tell(), hashlib.sha256(file.getvalue()).hexdigest())
    return file.getvalue()


def test_an_export_is_an_ordinary_tar_file() -> None:
    with tarfile.open(fileobj=io.BytesIO(exported())) as archive:
        assert [(member.name, member.size) for member in archive] == [("rows", len(ROWS))]


@pytest.mark.parametrize("has_checksum", [True, False])
def test_a_whole_file_is_passed_on_unchanged(has_checksum: bool) -> None:
    data = exported() if has_checksum else plain_tar()
    source = TarSource("file", io.BytesIO(data))
    assert b"".join(source.chunks()) == data
    assert source.summary == volume_file.FileSummary(len(data), hashlib.sha256(data).hexdigest(), has_checksum)


@pytest.mark.parametrize("position", [0, 257, 530, 1024, 2**20, -BLOCK_SIZE - 1, -BLOCK_SIZE, -480, -1])
def test_a_changed_byte_is_noticed_anywhere(position: int) -> None:
    data = bytearray(exported())
    data[position] ^= 1
    with pytest.raises(RefusedError):
        list(TarSource("file", io.BytesIO(data)).chunks())


@pytest.mark.parametrize("kept", [0, 100, BLOCK_SIZE, 2 * BLOCK_SIZE, 3 * BLOCK_SIZE, 2**20, -BLOCK_SIZE, -1])
def test_a_truncated_export_is_not_taken_for_a_file_without_a_checksum(kept: int) -> None:
    with pytest.raises(RefusedError, match=r"truncated|not a tar file"):
        list(TarSource("file", io.BytesIO(exported()[:kept])).chunks())


def test_a_truncated_tar_file_from_elsewhere_is_refused() -> None:
    with pytest.raises(RefusedError, match="truncated"):
        list(TarSource("file", io.BytesIO(plain_tar()[: 2**20])).chunks())


def test_an_export_replaces_only_a_tar_file_and_only_once_it_is_complete(tmp_path: Path) -> None:
    path = tmp_path / "db.tar"
    target = TarTarget(str(path))
    assert not target.check_overwrites()
    path.write_text("name: prod\n")
    with pytest.raises(RefusedError, match="is not a tar file"):
        target.check_overwrites()
    path.write_bytes(plain_tar())
    assert target.check_overwrites()
    with pytest.raises(MesosctlError, match="No space left"), target.open_for_writing():
        raise OSError(28, "No space left on device")
    assert (list(tmp_path.iterdir()), path.read_bytes()) == ([path], plain_tar())
