"""What differs with Docker 29, against a fake engine and a fake client."""

from __future__ import annotations

import gzip
import os
import resource
import subprocess
from importlib.resources import files
from pathlib import Path

import pytest

from mesosctl.distribution.offline import images
from mesosctl.errors import MesosctlError
from mesosctl.runtime.docker import open_files
from tests.unit.executors.fake_engine import FakeEngine, Json, with_engine

OWN = {"Name": "nofile", "Soft": 10, "Hard": 20}
CORE = {"Name": "core", "Soft": 0, "Hard": 0}
AGENTS = {"Name": "nofile", "Soft": 65536, "Hard": 524288}


@pytest.mark.parametrize(
    ("api", "agent", "settings", "asked", "expected"),
    [
        ("1.51", 65536, "", [], []),
        ("1.52", 65536, "", [], [AGENTS]),
        ("1.56", 65536, '{"bip": "172.18.0.1/16"}', [CORE], [CORE, AGENTS]),
        ("1.52", 1000000, "", [], [{"Name": "nofile", "Soft": 1000000, "Hard": 1000000}]),
        ("1.52", 1024, "", [], []),
        ("1.52", 65536, "", [OWN], [OWN]),
        ("1.52", 65536, '{"default-ulimits": {"nofile": {}}}', [], []),
    ],
)
def test_containers_get_the_agents_limit_of_open_files(
    api: str, agent: int, settings: str, asked: list[Json], expected: list[Json], tmp_path: Path, monkeypatch
) -> None:
    (tmp_path / "daemon.json").write_text(settings)
    monkeypatch.setattr(open_files, "DAEMON_JSON", tmp_path / "daemon.json")
    monkeypatch.setattr(resource, "getrlimit", lambda which: (agent, agent))
    fake = FakeEngine(api)
    with_engine(tmp_path, fake, lambda engine: engine.create("c", {"HostConfig": {"Ulimits": asked}}))
    assert [body for _, body in fake.asked] == [{"HostConfig": {"Ulimits": expected}}]


def fake_client(folder: Path, monkeypatch: pytest.MonkeyPatch, script: str) -> None:
    (folder / "docker").write_text(f"#!/bin/sh\n{script}\n")
    (folder / "docker").chmod(0o755)
    monkeypatch.setenv("PATH", f"{folder}:{os.environ['PATH']}")


CONTAINERD = "echo '/srv/docker|[[driver-type io.containerd.snapshotter.v1]]'"


@pytest.mark.parametrize(
    ("client", "settings", "folders"),
    [
        ("echo '/srv/docker|[[Backing Filesystem extfs]]'", "", ["/srv/docker"]),
        (CONTAINERD, '#root = "/no"\n[plugins]\n  root = "/no"\n', ["/srv/docker", "/var/lib/containerd"]),
        (CONTAINERD, "version = 3\nroot = '/srv/containerd'\n", ["/srv/docker", "/srv/containerd"]),
        ("echo '|[]'; exit 1", "", ["/var/lib/docker", "/var/lib/containerd"]),
        ("exit 127", "", ["/var/lib/docker", "/var/lib/containerd"]),
    ],
)
def test_the_disk_of_the_images_is_checked(
    client: str, settings: str, folders: list[str], tmp_path: Path, monkeypatch
) -> None:
    fake_client(tmp_path, monkeypatch, client)
    (tmp_path / "config.toml").write_text(settings)
    functions = files("mesosctl.engine").joinpath("prerequisites.sh").read_text().partition('\nif [ "$docker" = 1 ]')[0]
    script = f"{functions}\ndocker_folders {tmp_path}/config.toml"
    assert subprocess.run(["sh", "-c", script], capture_output=True, text=True).stdout.split() == folders


def test_a_bundle_takes_the_variant_for_the_hosts(tmp_path: Path, monkeypatch) -> None:
    client = """case $* in
    save*) echo "$*" ;;
    *"--platform linux/arm64"*) echo arm64 its layers ;;
    *--platform*) exit 1 ;;
    *) echo amd64 other layers ;;
    esac"""
    fake_client(tmp_path, monkeypatch, client)
    image, path = images.fetch("web:1", "arm64", tmp_path)
    assert (image.layers, gzip.decompress(path.read_bytes())) == ("its layers", b"save --platform linux/arm64 web:1\n")
    assert gzip.decompress(images.fetch("web:1", "amd64", tmp_path)[1].read_bytes()) == b"save web:1\n"
    with pytest.raises(MesosctlError, match="is for amd64, and the hosts are s390x") as error:
        images.fetch("web:1", "s390x", tmp_path)
    assert error.value.fix == "docker pull --platform linux/s390x web:1"
