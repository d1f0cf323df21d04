"""Stored data of a later release: each program says what it found, and changes nothing."""

import asyncio
import io
import tarfile
import zlib
from pathlib import Path

import msgspec
import pytest

from mesosctl.runtime.agent.recovery.checkpoint_reader import read_checkpoints
from mesosctl.runtime.atomic_files import write_durably
from mesosctl.runtime.coordination.registry import FILE_NAME, FileStorage, MemoryStorage
from mesosctl.runtime.marathon.store.writer import Writer
from mesosctl.runtime.stored_data import UnknownFormatError, read_counter

MARKER = b'{"format":2,"release":"9.1"}'
REFUSED = (
    r" is in format 2; this program knows format 1\. Nothing was changed\. Install mesosctl 9\.1, or a newer one\."
)


def files(folder: Path) -> dict[str, bytes]:
    return {str(path.relative_to(folder)): path.read_bytes() for path in folder.rglob("*") if path.is_file()}


def test_a_registry_in_a_file(tmp_path: Path) -> None:
    path = tmp_path / FILE_NAME
    path.write_bytes(b"%08x %b\nunheard of" % (zlib.crc32(MARKER), MARKER))
    before = path.read_bytes()
    with pytest.raises(UnknownFormatError, match=str(path) + REFUSED):
        asyncio.run(FileStorage(str(tmp_path)).take_over())
    assert path.read_bytes() == before


def test_numbers_with_a_marker_behind_them() -> None:
    """In ZooKeeper, and of an agent's starts."""
    assert [read_counter(content, "node") for content in (b"", b"7", b"7\n")] == [0, 7, 7]
    with pytest.raises(UnknownFormatError, match="^node" + REFUSED):
        read_counter(b"7 " + MARKER, "node")
    with pytest.raises(UnknownFormatError, match=r"an unknown format, marked b'gibberish'; .* the release of mesosctl"):
        read_counter(b"7 gibberish", "node")


def test_releases_that_look_for_no_marker_stop_at_one() -> None:
    """What 0.1.0 does with the first thing it reads: it must fail, before it writes."""
    with pytest.raises(ValueError, match="invalid literal"):
        int(b"7 " + MARKER)
    with pytest.raises(msgspec.DecodeError):
        msgspec.json.decode(b"7 " + MARKER, type=int)
    with pytest.raises(msgspec.ValidationError):
        msgspec.json.decode(MARKER, type=dict[str, bytes | None])


def test_a_backup_is_not_restored(tmp_path: Path, caplog: pytest.LogCaptureFixture) -> None:
    backup = tmp_path / "backup"
    with tarfile.open(backup, "w") as tar:
        member = tarfile.TarInfo("format")
        member.size = len(MARKER)
        tar.addfile(member, io.BytesIO(MARKER))

    async def check() -> None:
        storage = MemoryStorage()
        await storage.apply({"framework": b'"kept"', "handover": msgspec.json.encode({"restore": str(backup)})})
        writer = Writer(storage, 10)
        await writer.open()
        assert writer.archive.framework_id == "kept"
        assert await storage.take_over() == {"framework": b'"kept"'}

    asyncio.run(check())
    assert f"{backup} is in format 2" in caplog.text


@pytest.mark.parametrize("strict", [True, False])
def test_checkpoints_of_a_later_release_are_refused_and_left_untouched(tmp_path: Path, strict: bool) -> None:
    write_durably(tmp_path / "meta/starts", b"7 " + MARKER)
    write_durably(tmp_path / "meta/boot_id", b"one")
    before = files(tmp_path)
    with pytest.raises(UnknownFormatError, match="meta/starts" + REFUSED):
        read_checkpoints(str(tmp_path), strict=strict, boot_id="another")
    assert files(tmp_path) == before
