"""A real agent, Marathon and Docker engine. The work directory and the engine's root are two small file systems."""

import os
import signal
import subprocess
from collections.abc import Iterator
from contextlib import contextmanager
from dataclasses import dataclass
from pathlib import Path

import pytest

from mesosctl.shared.disk_space import DiskSpace
from tests.helpers.logs import assert_no_traceback
from tests.helpers.waiting import eventually
from tests.integration.docker_engine import own_engine
from tests.integration.image_registry import Registry, registry
from tests.integration.marathon import Marathon, alone, site

pytestmark = pytest.mark.slow

FLAGS = ("--containerizers=docker,mesos", "--volume_retention=7days", "--disk_watch_interval=1secs")
PRUNING = (*FLAGS, "--image_retention=7days")
MEGABYTES = 200


@dataclass
class Host:
    work: Path
    docker_root: Path
    images: Registry
    marathon: Marathon

    def release(self, tag: str, megabytes: int, command: str = "", **docker: object) -> None:
        container = {"type": "DOCKER", "docker": {"image": self.images.push(tag, megabytes), **docker}}
        self.deploy("web", f"{command}exec sleep 1000", container)

    def deploy(self, id: str, command: str, container: object) -> None:
        app = {"cmd": command, "cpus": 0.01, "mem": 64, "container": container, "portDefinitions": []}
        self.marathon.change("PUT", f"/v2/apps/{id}", {**app, "id": id, "taskKillGracePeriodSeconds": 0})
        self.marathon.until_deployed()

    def put_into_trash(self, id: str, megabytes: int) -> None:
        volume = {"containerPath": "data", "mode": "RW", "persistent": {"size": 32}}
        command = f"head -c {megabytes}M /dev/zero >data/part && mv data/part data/{id} && exec sleep 1000"
        self.deploy(id, command, {"type": "MESOS", "volumes": [volume]})
        eventually(lambda: any(self.work.glob(f"volumes/roles/*/*/{id}")))
        self.marathon.change("DELETE", f"/v2/apps/{id}")
        eventually(lambda: id in self.trash())

    def trash(self) -> set[str]:
        return {file.name for file in self.work.glob("volumes/trash/*/*")}

    def tags(self) -> set[str]:
        return set(docker("images", "--format", "{{.Tag}}"))


def docker(*arguments: str) -> list[str]:
    return subprocess.run(["docker", *arguments], capture_output=True, text=True, check=True).stdout.split()


def fill(disk: Path, percent: int) -> None:
    """Somebody else fills the disk up to there."""
    space = DiskSpace.measure(disk)
    with disk.joinpath(f"other-{percent}").open("wb") as file:
        os.posix_fallocate(file.fileno(), 0, space.free_bytes - space.total_bytes * (100 - percent) // 100)


@contextmanager
def small_disk(path: Path) -> Iterator[Path]:
    path.mkdir(parents=True)
    subprocess.run(["mount", "-t", "tmpfs", "-o", f"size={MEGABYTES}m,mode=755", "none", path], check=True)
    try:
        yield path
    finally:
        subprocess.run(["umount", "--lazy", path], capture_output=True, check=False)  # the engine's is gone already


@contextmanager
def host_with(folder: Path, *flags: str) -> Iterator[Host]:
    with (
        small_disk(folder / "agent") as work,
        small_disk(folder / "engine" / "data") as docker_root,
        own_engine(folder / "engine"),
        registry() as images,
        site(folder, *flags) as programs,
        alone(
            folder, programs, "--disable_ha", "--mesos_role", "apps", "--mesos_authentication_principal", "apps"
        ) as marathon,
    ):
        try:
            yield Host(work, docker_root, images, marathon)
        finally:
            marathon.kill(signal.SIGTERM)
        assert_no_traceback(folder.joinpath("agent.log").read_text())


def test_each_disk_loses_only_what_is_on_it(tmp_path: Path) -> None:
    with host_with(tmp_path, *PRUNING) as host:
        docker("pull", theirs := host.images.push("theirs", 1))
        (bystander,) = docker("create", theirs, "sleep", "1")
        host.put_into_trash("small", 1)
        for tag in ("v1", "v2", "v3", "v4"):
            host.release(tag, 20)

        # Our things cannot bring this disk back to 90 %, and the images are not on it.
        fill(host.work, 94)
        host.release("v5", 20)
        assert host.trash() == {"small"}
        assert host.tags() == {"theirs", "v1", "v2", "v3", "v4", "v5"}

        fill(host.docker_root, 97)
        eventually(lambda: host.tags() == {"theirs", "v3", "v4", "v5"})
        fill(host.docker_root, 98)
        eventually(lambda: host.tags() == {"theirs", "v4", "v5"})
        assert bystander in docker("ps", "--all", "--quiet", "--no-trunc")

        host.work.joinpath("other-94").unlink()
        host.put_into_trash("large", 30)
        fill(host.work, 94)  # on so small a disk, that counts as full
        eventually(lambda: not host.trash())
        assert host.tags() == {"theirs", "v4", "v5"}


def test_an_image_that_is_larger_than_the_free_space_gets_room(tmp_path: Path) -> None:
    """The finished containers have data in anonymous volumes, and hold their images."""
    volume = [{"key": "volume", "value": "/scratch"}]
    with host_with(tmp_path, *PRUNING) as host:
        for tag in ("v1", "v2", "v3", "v4"):
            host.release(tag, 30, "echo data >/scratch/file; ", parameters=volume)
        assert len(docker("volume", "ls", "--quiet")) == 4

        host.release("v5", 90)
        assert "v1" not in host.tags()
        assert {"v4", "v5"} <= host.tags()


def test_images_stay_without_a_retention(tmp_path: Path) -> None:
    with host_with(tmp_path, *FLAGS) as host:
        for tag in ("v1", "v2", "v3"):
            host.release(tag, 20, parameters=[{"key": "volume", "value": "/scratch"}])
        fill(host.docker_root, 95)
        eventually(lambda: len(docker("ps", "--all", "--quiet")) == 1)
        host.release("v4", 1)
        assert host.tags() == {"v1", "v2", "v3", "v4"}
