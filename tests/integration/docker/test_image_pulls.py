"""`mesosctl app` deploys images from a slow, stalling or changing registry, with a real agent and Docker engine."""

import json
import subprocess
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path

import pytest

from mesosctl.errors import ExitCode
from tests.helpers.logs import assert_no_traceback
from tests.integration.docker_engine import make_image
from tests.integration.image_apps import define, run_app
from tests.integration.image_registry import Registry, registry
from tests.integration.marathon import Marathon, alone, site
from tests.integration.resident_app import FLAGS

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


def list_builds(marathon: Marathon, id: str) -> list[str]:
    """Return the image id of each running instance."""
    containers = docker("ps", "-q")
    details = json.loads(subprocess.run(["docker", "inspect", *containers], capture_output=True, check=False).stdout)
    variables = {f"MESOS_TASK_ID={task['id']}" for task in marathon.running(id)}
    return [container["Image"] for container in details if variables.intersection(container["Config"]["Env"] or ())]


def relaunch(marathon: Marathon, id: str) -> list[str]:
    """Kill an app's tasks, and return the image ids of their successors."""
    old = {task["id"] for task in marathon.running(id)}
    marathon.request("DELETE", f"/v2/apps{id}/tasks")
    marathon.until(lambda: len({task["id"] for task in marathon.running(id)} - old) == len(old))
    return list_builds(marathon, id)


def test_latest_is_pulled_for_releases_only(tmp_path: Path, images: Registry) -> None:
    name = images.push("latest").removesuffix(":latest")
    web, database = define(name, instances=2), define(name, "/db")
    database["container"] = {
        "docker": {"image": name},
        "volumes": [{"containerPath": "/db", "persistent": {"size": 8}}],
    }
    with cluster(tmp_path, "--image_retention=1secs", marathon_flags=("--pull_latest", *FLAGS[1:])) as marathon:
        run_app(marathon, "apply", "-", "--stable=0", definition=[web, database])
        (first,) = list_builds(marathon, "/db")

        # Neither an unchanged file nor a relaunch asks the registry.
        images.push("latest")
        requests = images.requests
        run_app(marathon, "apply", "-", definition=web)
        assert (relaunch(marathon, "/web"), images.requests) == ([first] * 2, requests)

        run_app(marathon, "restart", "web", "--stable=0")
        (second,) = set(list_builds(marathon, "/web"))
        assert second != first

        # The database keeps its image, although the tag has moved on its agent.
        assert "will not be pulled again" in run_app(marathon, "restart", "db", "--stable=0")
        assert list_builds(marathon, "/db") == [first]

        images.push("latest")
        run_app(marathon, "update", "web", "env.MODE=fast", "--stable=0")
        assert not {first, second}.intersection(list_builds(marathon, "/web"))
        images.answers.clear()
        run_app(marathon, "rollback", "web", "--stable=0")
        assert list_builds(marathon, "/web") == [second] * 2
        run_app(marathon, "rollback", "web", "--stable=0")
        assert list_builds(marathon, "/web") == [first] * 2

        output = run_app(marathon, "restart", "web", "--stable=0")
        assert list_builds(marathon, "/web") == [first] * 2
        assert f"warning: it runs a cached copy of {name}, which may be outdated" in output
        assert "no progress for 10 s (waiting for the server)" in output


def test_a_restart_with_a_broken_image_is_rolled_back(tmp_path: Path, images: Registry) -> None:
    name = images.push("latest")
    with cluster(tmp_path, marathon_flags=("--pull_latest",)) as marathon:
        # Only images with a layer of their own have the file /release.
        run_app(marathon, "apply", "-", "--stable=0", definition=define(name, cmd="[ ! -e /release ] && sleep 1000"))
        first = list_builds(marathon, "/web")

        images.push("latest", megabytes=1)
        assert "/web is rolled back" in run_app(marathon, "restart", "web", status=1)
        assert relaunch(marathon, "/web") == first


def test_a_loaded_image_causes_no_request_and_its_volume_a_refusal(tmp_path: Path, images: Registry) -> None:
    make_image(name := f"127.0.0.1:{images.server_port}/web:latest", "VOLUME /var/lib/db")
    with cluster(tmp_path, marathon_flags=("--pull_latest",)) as marathon:
        output = run_app(marathon, "apply", "-", "--stable=0", definition=define(name))
        assert "- {containerPath: /var/lib/db, mode: RW, persistent: {size: 1024}}" in output
        first = list_builds(marathon, "/web")

        make_image(name, "ENV BUILD=2")
        assert relaunch(marathon, "/web") == first
        assert "--accept uncovered-volume" in run_app(marathon, "restart", "web", status=ExitCode.REFUSED)
        run_app(marathon, "restart", "web", "--stable=0", "--accept=uncovered-volume")
        assert list_builds(marathon, "/web") == docker("images", "-q", "--no-trunc", name) != first
        assert images.requests == 0


def test_a_pinned_image_that_the_agent_lacks_is_pulled_by_its_digest(tmp_path: Path, images: Registry) -> None:
    name = images.push("latest")
    with cluster(tmp_path, marathon_flags=("--pull_latest",)) as marathon:
        marathon.change("POST", "/v2/apps", define(name))
        marathon.until_deployed()
        first = list_builds(marathon, "/web")
        marathon.change("PUT", "/v2/apps/web", {"instances": 0})
        marathon.until(lambda: not docker("ps", "-aq", "--filter", f"ancestor={first[0]}"))
        docker("rmi", "-f", *first)

        images.push("latest")
        marathon.change("PUT", "/v2/apps/web", {"instances": 1})
        marathon.until_deployed()
        assert list_builds(marathon, "/web") == first
