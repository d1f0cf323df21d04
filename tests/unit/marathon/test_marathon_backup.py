"""`DELETE /v2/leader?backup=…&restore=…`: what the next leader does before anything else."""

from __future__ import annotations

import asyncio
import io
import tarfile
from pathlib import Path
from urllib.parse import quote

import pytest

from mesosctl.runtime.coordination.registry import MemoryStorage
from mesosctl.runtime.marathon.store.backup import read_backup, write_backup
from mesosctl.runtime.marathon.store.writer import Writer
from tests.helpers.runtime.marathon_api import Api, serving


def app(id: str) -> dict[str, object]:
    return {"id": id, "cmd": "x", "instances": 0, "labels": {"long": "x" * 10_000}}


async def ids(api: Api) -> list[str]:
    return [each["id"] for each in (await api("GET", "/v2/apps")).json["apps"]]


def test_a_leader_goes_back_to_a_backup(tmp_path: Path) -> None:
    file = tmp_path / "a backup.tar"
    uri = file.as_uri()

    async def check() -> None:
        storage = MemoryStorage()
        async with serving(storage=storage) as api:
            await api("POST", "/v2/apps", app("/kept"))
            await api("PUT", "/v2/apps/kept", {"cmd": "y"})
            versions = (await api("GET", "/v2/apps/kept/versions")).json
            done = await api("DELETE", f"/v2/leader?backup={uri}")
            assert (done.status, done.json) == (200, {"message": "Leadership abdicated"})
        assert not file.exists()
        async with serving(storage=storage) as api:
            assert file.stat().st_mode & 0o777 == 0o600
            await api("DELETE", "/v2/apps/kept")
            await api("POST", "/v2/apps", app("/lost"))
            await api("DELETE", f"/v2/leader?restore={uri}")
        async with serving(storage=storage) as api:
            assert await ids(api) == ["/kept"]
            assert (await api("GET", "/v2/apps/kept/versions")).json == versions
            await api("POST", "/v2/apps", app("/later"))
        async with serving(storage=storage) as api:
            assert await ids(api) == ["/kept", "/later"]

    asyncio.run(check())


@pytest.mark.parametrize("content", [None, b"", b"no tar file"])
def test_a_file_that_is_no_backup_changes_nothing(tmp_path: Path, content: bytes | None) -> None:
    file = tmp_path / "none.tar"

    async def check() -> None:
        storage = MemoryStorage()
        async with serving(storage=storage) as api:
            await api("POST", "/v2/apps", app("/kept"))
            await api("DELETE", f"/v2/leader?restore={file.as_uri()}&backup={tmp_path.as_uri()}/first.tar")
        if content is not None:
            file.write_bytes(content)  # only the next leader's host has it
        for _ in range(2):
            async with serving(storage=storage) as api:
                assert await ids(api) == ["/kept"]
                assert (tmp_path / "first.tar").exists()
                (tmp_path / "first.tar").touch()

    asyncio.run(check())


@pytest.mark.parametrize("uri", ["s3://bucket/file", "/tmp/file", "file://host/tmp/file", "file:///tmp/", "", "%00"])
def test_what_is_no_file(uri: str) -> None:
    async def check() -> None:
        async with serving() as api:
            refused = await api("DELETE", f"/v2/leader?restore={uri}")
            assert (refused.status, refused.json["details"][0]["path"]) == (422, "/restore")
            assert (await api("GET", "/v2/leader")).status == 200

    asyncio.run(check())


def without_checksum(file: Path, values: dict[str, bytes]) -> None:
    """Write a backup as releases before 0.3.0 did."""
    with tarfile.open(file, "w") as tar:
        for key, value in sorted(values.items()):
            member = tarfile.TarInfo(quote(key, safe=""))
            member.size = len(value)
            tar.addfile(member, io.BytesIO(value))


async def stored(*app_ids: str) -> dict[str, bytes]:
    storage = MemoryStorage()
    async with serving(storage=storage) as api:
        for id in app_ids:
            await api("POST", "/v2/apps", app(id))
    return await storage.take_over()


@pytest.mark.parametrize("write", [lambda file, values: write_backup(str(file), values), without_checksum])
def test_a_backup_is_read_whole_or_not_at_all_wherever_it_is_truncated(tmp_path, write):
    file, values = tmp_path / "backup.tar", asyncio.run(stored("/a", "/b"))
    write(file, values)
    assert read_backup(str(file)) == values
    content = file.read_bytes()
    for size in range(0, len(content.rstrip(b"\0")) + 1024, 128):
        file.write_bytes(content[:size])
        with pytest.raises(tarfile.TarError):
            read_backup(str(file))


def test_a_changed_value_fails_the_checksum(tmp_path):
    file = tmp_path / "backup.tar"
    write_backup(str(file), {"framework": b'"right"'})
    file.write_bytes(file.read_bytes().replace(b"right", b"wrong"))
    with pytest.raises(tarfile.TarError, match="checksum"):
        read_backup(str(file))


def test_earlier_releases_find_no_further_member_in_a_backup(tmp_path):
    write_backup(str(tmp_path / "backup.tar"), {"framework": b'"id"'})
    with tarfile.open(tmp_path / "backup.tar") as tar:
        assert tar.getnames() == ["framework"]


@pytest.mark.parametrize(
    ("values", "status"), [({}, 422), ({"etc/passwd": b"root"}, 422), ({"app:/a": b'"2026-01-01T00:00:00.000Z"'}, 200)]
)
def test_an_unrelated_or_inconsistent_tar_file_changes_nothing(tmp_path, values, status):
    without_checksum(tmp_path / "other.tar", values)

    async def check():
        storage = MemoryStorage()
        async with serving(storage=storage) as api:
            await api("POST", "/v2/apps", app("/kept"))
            assert (await api("DELETE", f"/v2/leader?restore={tmp_path.as_uri()}/other.tar")).status == status
        for _ in range(2):
            async with serving(storage=storage) as api:
                assert await ids(api) == ["/kept"]

    asyncio.run(check())


@pytest.mark.parametrize("writes", range(6))
def test_the_next_leader_finishes_a_restore_that_was_interrupted(tmp_path, writes):
    class Dying(MemoryStorage):
        left = -1

        async def apply(self, changes):
            for key, value in changes.items():
                if self.left == 0:
                    self.left = -1
                    raise OSError("the host lost power")
                self.left -= 1
                await super().apply({key: value})

    async def check():
        write_backup(str(tmp_path / "old.tar"), await stored("/a", "/b"))
        storage = Dying()
        async with serving(storage=storage) as api:
            await api("POST", "/v2/apps", app("/new"))
            await api("DELETE", f"/v2/leader?restore={tmp_path.as_uri()}/old.tar&backup={tmp_path.as_uri()}/new.tar")
        storage.left = writes
        with pytest.raises(OSError, match="lost power"):
            await Writer(storage, max_versions=10).open()
        async with serving(storage=storage) as api:
            assert await ids(api) == ["/a", "/b"]
        assert {"app:/new", "app:/a"} & read_backup(str(tmp_path / "new.tar")).keys() == {"app:/new"}

    asyncio.run(check())


def test_values_of_all_kinds(tmp_path: Path) -> None:
    values = {"app:/a/b@2026": b"\0\xff", "x" * 300: b"", "ü/../..": b"y" * 100_000}
    write_backup(str(tmp_path / "b"), values)
    assert read_backup(str(tmp_path / "b")) == values
    assert [each.name for each in tmp_path.iterdir()] == ["b"]
