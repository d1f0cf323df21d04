"""`mesosctl app` deploys images from a slow, stalling or changing registry, with a real agent and Docker engine."""

from __future__ import annotations

import json
import subprocess
import sys
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path

import pytest

from tests.integration.image_registry import Registry, registry
from tests.integration.marathon import Marathon, alone, site
from tests.logs import assert_no_traceback

pytestmark = pytest.mark.slow


def docker(*arguments: str) -> list[str]:
    return subprocess.run(["docker", *arguments], capture_output=True, text=True, check=True).stdout.split()


@pytest.fixture
def images(docker_engine: None) -> Iterator[Registry]:
    with registry() as server:
        yield server
        for id in set(docker("images", "-q", f"127.0.0.1:{server.server_port}/web")):
            subprocess.run(["docker", "rmi", "-f", id], capture_output=True, check=False)


@contextmanager
def cluster(folder: Path, *agent_flags: str, marathon_flags: tuple[str, ...] = ()) -> Iterator[Marathon]:
    with (
        site(folder, "--containerizers=docker,mesos", "--docker_remove_delay=0secs", *agent_flags) as programs,
        alone(folder, programs, "--disable_ha", *marathon_flags) as marathon,
    ):
        yield marathon
        assert_no_traceback((folder / "agent.log").read_text())


def run_app(marathon: Marathon, *arguments: str, definition: object = None, status: int = 0) -> str:
    """Run `mesosctl app`, with a definition on standard input, and return its output on one line."""
    command = [sys.executable, "-m", "mesosctl", "app", *arguments, "--marathon", f"http://{marathon.address}"]
    text = json.dumps(definition)
    result = subprocess.run(
        command, input=text, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True, check=False
    )
    print(result.stdout)
    assert result.returncode == status
    return " ".join(result.stdout.split())


def define(image: str, id: str = "/web", **fields: object) -> dict[str, object]:
    container = {"type": "DOCKER", "docker": {"image": image}}
    return {"id": id, "cmd": "sleep 1000", "cpus": 0.01, "mem": 32, "container": container, **fields}


def test_a_pull_of_three_minutes_succeeds_with_default_settings(tmp_path: Path, images: Registry) -> None:
    image = images.push("slow", megabytes=12, is_compressible=False)
    images.bytes_per_second = 12 * 2**20 / 180
    with cluster(tmp_path) as marathon:
        output = run_app(marathon, "apply", "-", definition=define(image))

        assert output.count(f"downloading image {image} on ") >= 4
        assert "lastTaskFailure" not in marathon.get("/v2/apps/web").json["app"]


def test_a_stalled_pull_fails_the_release_with_a_message_about_it(tmp_path: Path, images: Registry) -> None:
    image = images.push("stalled", megabytes=4, is_compressible=False)
    images.sends_layers.clear()
    with cluster(tmp_path, "--fetcher_stall_timeout=3secs") as marathon:
        output = run_app(marathon, "apply", "-", definition=define(image), status=1)

        assert f"The download of image {image} stalled: no progress for 3 s" in output


def test_timeouts_that_a_user_has_set_end_a_pull_that_makes_progress(tmp_path: Path, images: Registry) -> None:
    image = images.push("limited", megabytes=8, is_compressible=False)
    images.bytes_per_second = 2**15
    with cluster(tmp_path, "--executor_registration_timeout=8secs") as marathon:
        output = run_app(marathon, "apply", "-", "--timeout=14", definition=define(image), status=1)

        assert f"the download of image {image} had not finished" in output
        assert "timed out after 14 s" in output


def test_a_slow_file_shows_its_progress_and_leaves_nothing_in_the_sandbox(tmp_path: Path, images: Registry) -> None:
    images.files["/data.bin"] = bytes(2**20)
    images.bytes_per_second = 2**20 / 12
    fetch = [{"uri": f"http://127.0.0.1:{images.server_port}/data.bin"}]
    with cluster(tmp_path, "--fetcher_stall_timeout=4secs") as marathon:
        output = run_app(marathon, "apply", "-", definition={"id": "/web", "cmd": "sleep 1000", "fetch": fetch})

        assert "downloading file data.bin on " in output
        (file,) = (path for path in tmp_path.rglob("data.bin") if "latest" not in path.parts)
        assert file.stat().st_size == 2**20
        assert not list(file.parent.glob(".mesos-fetcher*"))
