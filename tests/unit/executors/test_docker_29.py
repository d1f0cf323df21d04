"""What differs with Docker 29, against a fake client."""

from __future__ import annotations

import gzip
import os
import subprocess
from importlib.resources import files
from pathlib import Path

import pytest

from mesosctl.distribution.offline import images
from mesosctl.errors import MesosctlError


def fake_client(folder: Path, monkeypatch: pytest.MonkeyPatch, script: str) -> None:
    (folder / "docker").write_text(f"#!/bin/sh\n{script}\n")
    (folder / "docker").chmod(0o755)
    monkeypatch.setenv("PATH", f"{folder}:{os.environ['PATH']}")


def list_docker_folders(folder: Path, engine_pid: int) -> list[str]:
    functions = files("mesosctl.engine").joinpath("prerequisites.sh").read_text().partition('\nif [ "$docker" = 1 ]')[0]
    script = f"{functions}\ndocker_main_pid={engine_pid}\ndocker_folders {folder}/config.toml"
    return subprocess.run(["sh", "-c", script], capture_output=True, text=True).stdout.split()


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
    assert list_docker_folders(tmp_path, engine_pid=700) == folders


def test_a_stopped_engine_is_not_asked_for_its_folders(tmp_path: Path, monkeypatch) -> None:
    fake_client(tmp_path, monkeypatch, f"touch {tmp_path}/woken")
    assert list_docker_folders(tmp_path, engine_pid=0) == ["/var/lib/docker", "/var/lib/containerd"]
    assert not (tmp_path / "woken").exists()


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
