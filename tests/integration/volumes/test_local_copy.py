"""The copy that ends a pause before the transfer, on small ext4, XFS and btrfs disks, with real servers and sshd."""

import fcntl
import os
import shutil
import signal
import subprocess
import time
from collections.abc import Iterator
from contextlib import ExitStack, contextmanager
from dataclasses import replace
from pathlib import Path

import pytest

from mesosctl.clients.residents import Residents
from mesosctl.clients.trash import StoredVolume
from mesosctl.errors import ExitCode
from mesosctl.operations.storage import local_copy, volume_file
from mesosctl.operations.storage.local_copy import CopyError, LocalCopy
from mesosctl.operations.storage.volume_data import read_volume
from mesosctl.operations.storage.volume_reading import VolumeReader
from mesosctl.shared.disk_space import COPY_PREFIX, DiskSpace
from mesosctl.shared.marathon_model.answers.residents import Resident
from tests.helpers import processes
from tests.helpers.waiting import eventually
from tests.integration.resident_app import DATABASE
from tests.integration.small_disks import FORMATS, MB, mounted
from tests.integration.volume_store import Store, described, plant, store_in

pytestmark = pytest.mark.slow

ROWS = 48 * MB
"""More than pipes and the window of SSH hold, so that a transfer waits for its reader."""
CLONING = ("xfs", "btrfs")


@pytest.fixture(scope="module")
def store(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Store]:
    """Its work directory is on ext4."""
    folder = tmp_path_factory.mktemp("store")
    with mounted("ext4", folder / "agent"), store_in(folder) as store:
        yield store


@pytest.fixture(params=FORMATS)
def disk(request: pytest.FixtureRequest, tmp_path: Path) -> Iterator[Path]:
    """It is named after its file system."""
    with mounted(request.param, tmp_path / request.param) as place:
        yield place


def volume_on(disk: Path, *, is_whole: bool = False) -> StoredVolume:
    """A volume that no agent knows, as the copy needs none."""
    path = disk if is_whole else disk / "volumes/roles/store/db#data#1"
    path.mkdir(parents=True, exist_ok=True)
    (path / "table").write_bytes(os.urandom(ROWS))
    return StoredVolume("h1", "/db", "db#data#1", str(path), "data", "store", 64.0)


@contextmanager
def copied(store: Store, volume: StoredVolume) -> Iterator[LocalCopy]:
    with LocalCopy.start_script(store.context, volume) as copy:
        copy.measure()
        copy.make()
        yield copy


def free(disk: Path) -> int:
    subprocess.run(["sync", "-f", disk], check=True)
    return DiskSpace.measure(disk).free_bytes


def folders(disk: Path) -> list[Path]:
    return list(disk.glob(f"volumes/{COPY_PREFIX}*"))


def until_gone(disk: Path, free_before: int) -> None:
    eventually(lambda: not folders(disk) and free(disk) > free_before - ROWS // 4)


@contextmanager
def filled_to(disk: Path, used_part: float) -> Iterator[None]:
    """Another writer takes its room in an instant."""
    space = DiskSpace.measure(disk)
    with (disk / "filler").open("wb") as filler:
        os.posix_fallocate(filler.fileno(), 0, round(space.free_bytes - (1 - used_part) * space.total_bytes))
    try:
        yield
    finally:
        (disk / "filler").unlink()


def unpacked(stream: bytes, folder: Path) -> Path:
    folder.mkdir()
    extract = ["tar", "-x", "--numeric-owner", "--xattrs", "--xattrs-include=*", "-C", folder]
    subprocess.run(extract, input=stream, check=True)
    return folder


def attributes(volume: Path) -> dict[tuple[str, str], bytes]:
    return {
        (path.name, name): os.getxattr(path, name, follow_symlinks=False)
        for path in volume.iterdir()
        for name in os.listxattr(path, follow_symlinks=False)
    }


# The copy itself


@pytest.mark.parametrize("is_whole", [False, True], ids=["shared", "whole"])
def test_a_copy_sends_what_the_volume_held(store: Store, disk: Path, tmp_path: Path, is_whole: bool) -> None:
    volume = volume_on(disk, is_whole=is_whole)
    path = Path(volume.path)
    plant(path)
    (path / "table").chmod(0o4750)
    os.setxattr(path / "table", "security.capability", bytes.fromhex("01000002" + "00040000" + "00" * 12))
    acl = "02000000" + "01000600ffffffff" + "0200040048000000" + "04000400ffffffff" + "10000400ffffffff"
    os.setxattr(path / "sparse", "system.posix_acl_access", bytes.fromhex(acl + "20000000ffffffff"))
    direct = unpacked(b"".join(read_volume(store.context, volume)), tmp_path / "direct")
    before = free(disk)

    with copied(store, volume) as copy:
        is_clone = disk.name in CLONING and not is_whole
        assert round((before - free(disk)) / ROWS) == (0 if is_clone else 1)
        assert [(folder.stat().st_mode & 0o777, folder.owner()) for folder in folders(disk)] in ([], [(0o700, "root")])
        assert described(path).keys() == described(direct).keys()

        with (path / "table").open("r+b") as table:
            table.write(b"newer")
        (path / "rows").unlink()
        sent = unpacked(b"".join(copy.read()), tmp_path / "sent")

    assert described(sent) == described(direct)
    assert attributes(sent) == attributes(direct)
    assert len(attributes(sent)) == 4
    until_gone(disk, before)


def test_a_copy_yields_to_another_writer(store: Store, disk: Path) -> None:
    volume = volume_on(disk)
    before = free(disk)
    with copied(store, volume) as copy:
        stream = copy.read()
        next(stream)
        with filled_to(disk, 0.87):
            eventually(lambda: not folders(disk))
        with pytest.raises(CopyError, match="filling up"):
            list(stream)
    until_gone(disk, before)


def test_a_clone_needs_no_room_for_the_data(store: Store, disk: Path) -> None:
    volume = volume_on(disk)
    with filled_to(disk, 0.75), LocalCopy.start_script(store.context, volume) as copy:
        demand = copy.measure()
    assert (demand.needed <= demand.room) == (disk.name in CLONING)


def test_a_volume_that_has_outgrown_the_room_is_not_copied(store: Store, tmp_path: Path) -> None:
    with (
        mounted("ext4", tmp_path / "disk") as disk,
        LocalCopy.start_script(store.context, volume := volume_on(disk)) as copy,
    ):
        copy.measure()
        Path(volume.path, "newer").write_bytes(b"x" * 3 * ROWS)
        with pytest.raises(CopyError):
            copy.make()
        assert not folders(disk)


def test_a_disk_without_spare_inodes_has_no_room(store: Store, tmp_path: Path) -> None:
    with mounted("ext4", tmp_path / "disk") as disk:
        volume = volume_on(disk)
        for number in range(3400):
            Path(volume.path, str(number)).touch()
        with LocalCopy.start_script(store.context, volume) as copy:
            assert copy.measure().room == 0


def test_a_copy_goes_when_its_client_falls_silent(store: Store, disk: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(local_copy, "SILENCE_SECONDS", 3.0)
    volume = volume_on(disk)
    before = free(disk)
    with copied(store, volume) as copy:
        stream = copy.read()
        next(stream)
        time.sleep(4)  # a slow reader is not a silent one
        assert folders(disk)

        with copy._order_lock:
            until_gone(disk, before)
        with pytest.raises(CopyError, match="silent"):
            list(stream)


def test_the_next_copy_removes_the_clone_of_a_killed_script(store: Store, tmp_path: Path) -> None:
    with mounted("xfs", tmp_path / "disk") as disk, ExitStack() as copies:
        volume = volume_on(disk)
        copies.enter_context(copied(store, volume))
        (leftover,) = folders(disk)
        processes.kill(*processes.processes_of(volume.path))
        copies.enter_context(copied(store, volume))
        (in_use,) = set(folders(disk)) - {leftover}
        for folder in (leftover, in_use):
            os.utime(folder, (0, 0))

        copies.enter_context(copied(store, volume))
        assert (leftover.exists(), in_use.exists()) == (False, True)


# Exports


@pytest.fixture
def app(store: Store) -> Iterator[str]:
    """It runs, and its volume has ROWS."""
    app = f"/app{time.monotonic_ns()}"
    store.deploy(app)
    store.task(app)
    table = Path(store.volumes(app)[0].path, "table")
    table.write_bytes(os.urandom(ROWS))
    yield app
    table.unlink()
    store.marathon.change("DELETE", f"/v2/apps{app}")


@contextmanager
def waiting_export(store: Store, app: str) -> Iterator[subprocess.Popen[bytes]]:
    """An export whose reader has stopped after the first bytes."""
    with store.start(f"export {app} - -y") as export:
        try:
            assert export.stdout.read(len(volume_file.HEADER)) == volume_file.HEADER
            yield export
        finally:
            export.kill()


def instance_of(store: Store, app: str) -> Resident:
    with store.context.apis() as apis:
        return next(instance for instance in Residents(apis.marathon).list() if instance.app == app)


def work_dir(store: Store) -> Path:
    return store.inventory.parent / "agent"


@pytest.mark.parametrize("end", [signal.SIGKILL, signal.SIGTERM])
def test_the_app_runs_during_the_transfer_and_no_copy_outlives_mesosctl(store: Store, app: str, end: int) -> None:
    task, before = store.task(app), free(work_dir(store))
    with waiting_export(store, app) as export:
        assert store.task(app) != task
        assert free(work_dir(store)) < before - ROWS // 2
        export.send_signal(end)
        export.stdout.read()
        until_gone(work_dir(store), before)


def test_without_ample_room_the_app_waits_for_the_transfer(store: Store, app: str) -> None:
    with filled_to(work_dir(store), 0.7), waiting_export(store, app) as export:
        assert not store.marathon.running(app)
        assert len(export.stdout.read()) > ROWS
        assert export.wait() == ExitCode.OK
        assert "stopped for the whole transfer, because h1 cannot keep a local copy" in export.stderr.read().decode()


def test_a_pipe_that_loses_its_copy_fails_and_the_trash_stays(store: Store, app: str) -> None:
    store.deploy("/destroyed")
    store.task("/destroyed")
    Path(store.volumes("/destroyed")[0].path, "table").write_bytes(bytes(32 * MB))
    store.marathon.change("DELETE", "/v2/apps/destroyed")
    entry = eventually(lambda: next((path for path in store.trash() if (path / "table").exists()), None))

    with waiting_export(store, app) as export:
        # The agent notices the short disk first, and deleting the entry would relieve it.
        scripts = processes.processes_of(store.volumes(app)[0].path)
        processes.kill(*scripts, number=signal.SIGSTOP)
        with filled_to(work_dir(store), 0.93):
            time.sleep(3)
            processes.kill(*scripts, number=signal.SIGCONT)
            eventually(lambda: not folders(work_dir(store)))
        export.stdout.read()
        assert export.wait() == ExitCode.FAILED
        assert "--no-local-copy" in export.stderr.read().decode()
    assert entry in store.trash()
    (entry / "table").unlink()


def test_the_agent_removes_a_leftover_from_a_filling_disk(store: Store) -> None:
    leftover, in_use = (work_dir(store) / "volumes" / f"{COPY_PREFIX}{name}" for name in ("leftover", "is_alive"))
    in_use.mkdir(parents=True)
    lock = os.open(in_use, os.O_RDONLY)
    fcntl.flock(lock, fcntl.LOCK_EX)
    (leftover / "data").mkdir(parents=True)
    with filled_to(work_dir(store), 0.99):
        eventually(lambda: not leftover.exists())
    assert in_use.exists()
    shutil.rmtree(in_use)
    os.close(lock)


def test_a_file_that_loses_its_copy_is_written_again_without_one(store: Store, app: str) -> None:
    reader = VolumeReader(replace(store.context, action="backup"))

    def write() -> int:
        with reader.open_streams(instance_of(store, app), store.volumes(app), is_live=False) as (stream,):
            if folders(work_dir(store)):
                with filled_to(work_dir(store), 0.87):
                    eventually(lambda: not folders(work_dir(store)))
            return sum(map(len, stream))

    assert reader.retry_on_lost_copy(write) > ROWS
    assert [pause.local_copy for pause in reader.pauses] == [True, False]
    reader.stopper.await_return(done="")


@pytest.mark.parametrize(("used_part", "is_copied"), [(0.4, True), (0.6, False)])
def test_the_volumes_of_an_instance_are_copied_in_one_pause_if_all_fit(
    store: Store, used_part: float, is_copied: bool
) -> None:
    app, (data,) = f"/pair-{is_copied}".lower(), DATABASE["container"]["volumes"]
    store.deploy(app, container={"type": "MESOS", "volumes": [data, {**data, "containerPath": "log"}]})
    store.task(app)
    volumes = store.volumes(app)
    for volume in volumes:
        Path(volume.path, "table").write_bytes(os.urandom(ROWS))

    reader = VolumeReader(replace(store.context, action="backup"))
    with (
        filled_to(work_dir(store), used_part),
        reader.open_streams(instance_of(store, app), volumes, is_live=False) as both,
    ):
        assert instance_of(store, app).held_for == ("" if is_copied else "backup")
        assert [sum(map(len, stream)) // ROWS for stream in both] == [1, 1]
    assert [pause.local_copy for pause in reader.pauses] == [is_copied]
    reader.stopper.await_return(done="")
    for volume in volumes:
        Path(volume.path, "table").unlink()
