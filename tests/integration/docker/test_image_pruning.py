"""A real agent prunes the images of a real Docker engine, and asks a real Marathon which ones its apps need."""

import json
import signal
import subprocess
from collections.abc import Iterator
from pathlib import Path

import pytest

from mesosctl.operations.bundles.offline import _protect_from_pruning
from tests.helpers.logs import assert_no_traceback
from tests.helpers.waiting import eventually
from tests.integration.image_registry import Registry, registry
from tests.integration.marathon import Marathon, alone, site

FLAGS = ("--containerizers=docker,mesos", "--docker_remove_delay=0secs", "--task_log_size=1MB", "--task_log_files=3")
PRUNING = (*FLAGS, "--image_retention=1secs")


def docker(*arguments: str) -> list[str]:
    return subprocess.run(["docker", *arguments], capture_output=True, text=True, check=True).stdout.split()


def tags(images: Registry) -> list[str]:
    """Of the engine's images from this registry, in order. An image that has lost its tag is `<none>`."""
    return sorted(docker("images", "--format", "{{.Tag}}", f"127.0.0.1:{images.server_port}/web"))


@pytest.fixture
def images(docker_engine: None) -> Iterator[Registry]:
    with registry() as server:
        yield server
        for id in set(docker("images", "-q", f"127.0.0.1:{server.server_port}/web")):
            for container in docker("ps", "-aq", "--filter", f"ancestor={id}"):
                subprocess.run(["docker", "rm", "-f", container], capture_output=True, check=False)
            docker("rmi", "-f", id)


def deploy(marathon: Marathon, id: str, image: str, **options: object) -> None:
    container = {"type": "DOCKER", "docker": {"image": image, **options}}
    app = {"id": id, "cmd": "exec sleep 1000", "cpus": 0.01, "mem": 32, "container": container}
    marathon.change("PUT", f"/v2/apps/{id}", {**app, "taskKillGracePeriodSeconds": 0, "portDefinitions": []})
    marathon.until_deployed()


def destroy(marathon: Marathon, id: str) -> None:
    marathon.change("DELETE", f"/v2/apps/{id}")
    marathon.until_deployed()


def test_only_unneeded_images_that_the_agent_pulled_are_removed(tmp_path: Path, images: Registry) -> None:
    with site(tmp_path, *PRUNING) as programs, alone(tmp_path, programs, "--disable_ha") as marathon:
        docker("pull", earlier := images.push("earlier"))
        deploy(marathon, "short-lived", earlier, forcePullImage=True)
        deploy(marathon, "short-lived", bundled := images.push("bundled"))
        mark = _protect_from_pruning("docker", bundled)
        codes = [
            subprocess.run(["sh", "-c", line], check=False).returncode for line in (mark.check, mark.apply, mark.check)
        ]
        assert codes == [1, 0, 0]
        deploy(marathon, "short-lived", held := images.push("held"))
        (bystander,) = docker("create", held, "sleep", "1")
        destroy(marathon, "short-lived")

        for version in ("v1", "v2", "v3"):
            deploy(marathon, "web", images.push(version))
        (container,) = docker("ps", "-q", "--filter", f"ancestor=127.0.0.1:{images.server_port}/web:v3")
        (logs,) = docker("inspect", "--format", "{{json .HostConfig.LogConfig}}", container)
        assert json.loads(logs) == {"Type": "json-file", "Config": {"max-size": "1048576", "max-file": "3"}}
        marathon.change("PUT", "/v2/apps/web", {"instances": 0})
        marathon.until_deployed()

        # This image expires after all others, so they have been judged when it is gone.
        deploy(marathon, "short-lived", images.push("last"))
        destroy(marathon, "short-lived")
        marathon.until(lambda: not {"v1", "last"} & set(tags(images)))
        assert tags(images) == ["bundled", "earlier", "held", "v2", "v3"]

        programs.kill("agent", signal.SIGKILL)
        destroy(marathon, "web")
        docker("rm", bystander)
        programs.start_agent(*PRUNING)
        marathon.until(lambda: tags(images) == ["bundled", "earlier"])
        assert_no_traceback((tmp_path / "agent.log").read_text())


@pytest.mark.slow
def test_a_moving_tag_keeps_its_current_and_previous_image(tmp_path: Path, images: Registry) -> None:
    with site(tmp_path, *PRUNING) as programs, alone(tmp_path, programs, "--disable_ha") as marathon:
        ids = []
        for build in range(3):
            label = {"key": "label", "value": f"build={build}"}
            deploy(marathon, "web", name := images.push("latest"), forcePullImage=True, parameters=[label])
            ids += docker("images", "-q", "--no-trunc", name)
        marathon.until(lambda: ids[0] not in docker("images", "-q", "--no-trunc"))
        assert len(set(ids)) == 3
        assert set(ids[1:]) <= set(docker("images", "-q", "--no-trunc"))


@pytest.mark.slow
def test_images_stay_while_marathon_does_not_answer(tmp_path: Path, images: Registry) -> None:
    with site(tmp_path, *PRUNING) as programs, alone(tmp_path, programs, "--disable_ha") as marathon:
        deploy(marathon, "web", images.push("v1"))
        marathon.change("PUT", "/v2/apps/web", {"instances": 0})
        marathon.until_deployed()
        marathon.kill(signal.SIGTERM)
        log = tmp_path / "agent.log"
        eventually(lambda: log.read_text().count("does not say whether it needs them") >= 2)
        assert tags(images) == ["v1"]
