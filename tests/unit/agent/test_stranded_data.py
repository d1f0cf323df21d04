"""An agent rescues what a Docker task of 0.2 wrote to its sandbox instead of its volume."""

import errno
import os
import time
from pathlib import Path

import msgspec
import pytest

from mesosctl.runtime.agent import stranded_data
from mesosctl.runtime.agent.checkpoint import RunInfo
from mesosctl.runtime.agent.recovery.checkpoint_reader import (
    RecoveredFramework,
    RecoveredRun,
    RecoveredState,
    RecoveredTask,
)
from mesosctl.runtime.agent.volumes import volume_path
from mesosctl.runtime.protocol.resources import Resource
from mesosctl.runtime.protocol.tasks import TaskInfo, TaskStatus

VOLUME_JSON = {
    "name": "disk",
    "type": "SCALAR",
    "scalar": {"value": 16},
    "reservations": [{"type": "DYNAMIC", "role": "apps"}],
    "disk": {"persistence": {"id": "pg#data#1"}, "volume": {"container_path": "data", "mode": "RW"}},
}
VOLUME = msgspec.convert(VOLUME_JSON, Resource)
LONG_AGO = 1000.0


class AgentDisk:
    def __init__(self, work_dir):
        self.work_dir, self.runs = work_dir, []
        self.volume = volume_path(str(work_dir), VOLUME)
        self.volume.mkdir(parents=True)

    def ran(self, host_path="data", started=LONG_AGO):
        """Returns the directory that the task's agent has mounted, with a file."""
        sandbox = self.work_dir / f"sandbox{len(self.runs)}"
        (sandbox / host_path).mkdir(parents=True)
        (sandbox / host_path / "rows").write_text(sandbox.name)
        mount = {"container_path": "/db", "host_path": host_path, "mode": "RW"}
        container = {"type": "DOCKER", "docker": {"image": "pg"}, "volumes": [mount]}
        ids = {"task_id": {"value": "pg.1"}, "agent_id": {"value": "a"}}
        info = msgspec.convert({"name": "pg", **ids, "resources": [VOLUME_JSON], "container": container}, TaskInfo)
        status = msgspec.convert({**ids, "state": "TASK_STARTING", "timestamp": started}, TaskStatus)
        run = RunInfo(str(sandbox), None, True, launched_at=len(self.runs))
        self.runs.insert(0, RecoveredRun(None, "c", run, None, False, [RecoveredTask(info, [status])], 0.0))
        return sandbox / host_path

    def start_agent(self):
        state = RecoveredState(None, [RecoveredFramework(None, self.runs)], (VOLUME,), rebooted=False)
        stranded_data.rescue(str(self.work_dir), state)

    def launch(self):
        stranded_data.deliver_rescued_data(str(self.work_dir), [VOLUME])

    def files(self):
        return {str(path.relative_to(self.volume)): path.read_text() for path in self.volume.rglob("rows")}


@pytest.fixture
def disk(tmp_path):
    return AgentDisk(tmp_path)


@pytest.fixture
def other_file_system(disk, monkeypatch):
    rename = Path.rename

    def within_one(source, target):
        if target == disk.volume:
            raise OSError(errno.EXDEV, "Invalid cross-device link")
        return rename(source, target)

    monkeypatch.setattr(Path, "rename", within_one)


@pytest.mark.parametrize(("host_path", "file"), [("data", "rows"), ("data/pg", "pg/rows")])
def test_the_directory_that_the_container_has_mounted_becomes_the_volume(disk, host_path, file):
    mounted = disk.ran(host_path).stat().st_ino
    disk.start_agent()
    disk.start_agent()
    assert disk.files() == {file: "sandbox0"}
    assert (disk.volume / file).parent.stat().st_ino == mounted
    assert os.listdir(disk.work_dir / stranded_data.RESCUED) == []


def test_only_the_last_task_has_the_present_data(disk):
    disk.ran(), disk.ran()
    disk.start_agent()
    assert disk.files() == {"rows": "sandbox1"}


def test_files_that_were_fetched_before_the_task_started_stay(disk):
    fetched = disk.ran(started=time.time() + 3600)
    disk.start_agent()
    assert (disk.files(), os.listdir(fetched)) == ({}, ["rows"])


def test_a_volume_with_data_is_never_overwritten(disk, caplog):
    stranded = disk.ran()
    (disk.volume / "rows").write_text("own")
    disk.start_agent()
    disk.launch()
    (kept,) = (disk.work_dir / stranded_data.RESCUED).iterdir()
    assert (disk.files(), os.listdir(kept), stranded.exists()) == ({"rows": "own"}, ["rows"], False)
    assert str(kept) in caplog.text


def test_a_link_in_the_sandbox_does_not_become_the_volume(disk):
    mounted = disk.ran()
    mounted.symlink_to(mounted.rename(disk.work_dir / "elsewhere"))
    disk.start_agent()
    assert (disk.files(), disk.volume.is_symlink()) == ({}, False)


@pytest.mark.usefixtures("other_file_system")
def test_a_volume_on_another_disk_is_filled_before_its_next_task(disk):
    stranded = disk.ran()
    disk.start_agent()
    assert (disk.files(), stranded.exists()) == ({}, False), "out of reach of the garbage collection"
    disk.launch()
    assert disk.files() == {"rows": "sandbox0"}
    (disk.volume / "rows").write_text("newer")
    disk.launch()
    assert disk.files() == {"rows": "newer"}


@pytest.mark.usefixtures("other_file_system")
def test_no_task_starts_on_an_unfinished_copy(disk):
    disk.ran()
    disk.start_agent()

    def fail_halfway(command, **_):
        (disk.volume / "rows").write_text("sand")
        return stranded_data.subprocess.CompletedProcess(command, 1, "", "No space left on device")

    with pytest.MonkeyPatch.context() as patch:
        patch.setattr(stranded_data.subprocess, "run", fail_halfway)
        with pytest.raises(OSError, match="No space left"):
            disk.launch()
    disk.launch()
    assert disk.files() == {"rows": "sandbox0"}


@pytest.mark.usefixtures("other_file_system")
def test_a_volume_that_got_data_since_the_rescue_is_not_overwritten_by_the_copy(disk):
    disk.ran()
    disk.start_agent()
    (disk.volume / "rows").write_text("own")

    with pytest.raises(OSError, match="is not empty"):
        disk.launch()
    (rescued,) = (disk.work_dir / stranded_data.RESCUED).rglob("rows")
    assert (disk.files(), rescued.read_text()) == ({"rows": "own"}, "sandbox0")


def test_a_directory_that_becomes_a_link_during_the_rescue_is_dropped_without_its_target(disk, monkeypatch):
    mounted, elsewhere = disk.ran(), disk.work_dir / "elsewhere"

    def replace_by_link_and_rename(source, target):
        os.rename(mounted, elsewhere)
        mounted.symlink_to(elsewhere)
        os.rename(source, target)

    monkeypatch.setattr(Path, "rename", replace_by_link_and_rename)
    disk.start_agent()

    assert (disk.files(), disk.volume.is_symlink(), os.listdir(elsewhere)) == ({}, False, ["rows"])
    assert not any(path.is_symlink() for path in disk.work_dir.rglob("*"))
