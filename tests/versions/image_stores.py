"""`mesosctl app` on two agents with real engines: one has containerd's image store, and the other the classic one.

`test_versions.py` runs this module in the system that has the newest Docker.
"""

import shutil
import signal
import subprocess
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack
from dataclasses import dataclass
from pathlib import Path

import msgspec
import pytest

from mesosctl.inspection.doctor.work_causes import find_broken_runtimes
from mesosctl.shared.marathon_model.answers.diagnosis import DiagnosesAnswer
from tests.helpers.logs import assert_no_traceback
from tests.helpers.waiting import eventually
from tests.integration.docker_engine import OwnEngine, own_bridge, root_file_system
from tests.integration.image_apps import define, run_app
from tests.integration.image_registry import Registry, registry
from tests.integration.marathon import Marathon, alone, site
from tests.integration.programs import Programs

pytestmark = [pytest.mark.slow, pytest.mark.timeout(900)]

DISK_MEGABYTES = 100
ON_BOTH = {"instances": 2, "constraints": [["store", "GROUP_BY", "2"]]}
ON_CONTAINERD = {"constraints": [["store", "IS", "containerd"]]}


def docker(engine: OwnEngine, *arguments: str, input: bytes = b"") -> bytes:
    command = ["docker", f"--host=unix://{engine.socket}", *arguments]
    return subprocess.run(command, input=input, stdout=subprocess.PIPE, check=True).stdout


@dataclass
class Cluster:
    marathon: Marathon
    registry: Registry
    containerd: OwnEngine
    classic: OwnEngine

    def run(self, *arguments: str, definition: object = None, status: int = 0) -> str:
        return run_app(self.marathon, *arguments, "--stable=0", definition=definition, status=status)

    def list_builds(self) -> list[str]:
        """Return the label `build` of each running container, first those in containerd's store."""
        outputs = (docker(engine, "ps", '--format={{.Label "build"}}') for engine in (self.containerd, self.classic))
        return b"".join(outputs).decode().split()

    def load(self, name: str, build: str) -> bytes:
        """Give both engines a new image, and return its archive."""
        changes = [f"--change={change}" for change in (f"LABEL build={build}", f"ENV BUILD={build}", "EXPOSE 80")]
        docker(self.classic, "import", *changes, "-", name, input=root_file_system(("sh", "sleep")))
        archive = docker(self.classic, "save", name)
        docker(self.containerd, "load", input=archive)
        return archive

    def remove_unused_images(self, engine: OwnEngine) -> None:
        eventually(lambda: len(docker(engine, "ps", "-aq").split()) <= 1)
        docker(engine, "image", "prune", "-f")


def start_engine(folder: Path, stack: ExitStack, *options: str) -> OwnEngine:
    """Start an engine on a small disk, which disappears with the system's mount namespace."""
    (folder / "data").mkdir(parents=True)
    subprocess.run(["mount", "-t", "tmpfs", "-o", f"size={DISK_MEGABYTES}m", "tmpfs", folder / "data"], check=True)
    engine = OwnEngine(folder, options)
    stack.callback(engine.stop)
    with pytest.MonkeyPatch.context() as environment:
        environment.setenv("DOCKER_HOST", f"unix://{engine.socket}")
        engine.start()
    return engine


def list_agent_flags(engine: OwnEngine, store: str) -> list[str]:
    own = [f"--docker_socket={engine.socket}", f"--attributes=store:{store}"]
    return [*own, "--containerizers=docker,mesos", "--docker_remove_delay=0secs"]


@pytest.fixture
def cluster(tmp_path: Path) -> Iterator[Cluster]:
    with ExitStack() as stack:
        images = stack.enter_context(registry())
        stack.enter_context(own_bridge())
        containerd = start_engine(
            tmp_path / "a", stack, "--feature=containerd-snapshotter=true", "--add-runtime=broken=/bin/false"
        )
        classic = start_engine(tmp_path / "b", stack, "--feature=containerd-snapshotter=false")

        programs = stack.enter_context(site(tmp_path, *list_agent_flags(containerd, "containerd")))
        second = Programs(tmp_path / "b")
        second.master_port = programs.master_port
        stack.callback(second.kill, "agent", signal.SIGUSR1)
        second.start_agent(*list_agent_flags(classic, "classic"), "--hostname=127.0.0.2")

        marathon = stack.enter_context(alone(tmp_path, programs, "--disable_ha", "--pull_latest"))
        yield Cluster(marathon, images, containerd, classic)
        for agent in (programs, second):
            assert_no_traceback((agent.folder / "agent.log").read_text())


def test_pushed_builds_are_released_and_rolled_back_in_both_stores(cluster: Cluster) -> None:
    name = cluster.registry.push("latest")
    docker(cluster.classic, "pull", name)
    cluster.run("apply", "-", definition=define(name, **ON_BOTH))
    (first,) = set(cluster.list_builds())

    cluster.registry.push("latest")
    assert "build" not in cluster.run("restart", "web")
    (second,) = set(cluster.list_builds())
    assert second != first
    version = cluster.marathon.get("/v2/apps/web").json["app"]["version"]

    cluster.remove_unused_images(cluster.containerd)
    cluster.run("rollback", "web")
    assert cluster.list_builds() == [first] * 2
    cluster.run("rollback", "web", f"--to={version}")
    assert cluster.list_builds() == [second] * 2


def test_an_image_pulled_by_hand_is_pulled_again_or_kept_with_a_warning(cluster: Cluster) -> None:
    name = cluster.registry.push("latest")
    docker(cluster.containerd, "pull", name)
    knows_origin = b'"Identity"' in docker(cluster.containerd, "image", "inspect", name)
    cluster.run("apply", "-", definition=define(name, **ON_CONTAINERD))
    before = cluster.list_builds(), cluster.registry.requests

    cluster.registry.push("latest")
    output = cluster.run("restart", "web")
    if knows_origin:
        assert cluster.list_builds() != before[0]
    else:
        assert (cluster.list_builds(), cluster.registry.requests) == before
        assert "no registry was asked" in output


def test_a_loaded_build_is_rolled_back_everywhere_or_the_rollback_fails(cluster: Cluster) -> None:
    name = f"127.0.0.1:{cluster.registry.server_port}/web:latest"
    archive = cluster.load(name, "1")
    assert "another build" not in cluster.run("apply", "-", definition=define(name, **ON_BOTH))
    cluster.load(name, "2")
    cluster.run("restart", "web")
    assert cluster.list_builds() == ["2", "2"]
    cluster.run("rollback", "web")
    assert cluster.list_builds() == ["1", "1"]

    cluster.run("restart", "web")
    cluster.remove_unused_images(cluster.classic)
    for _ in range(2):
        assert "on 127.0.0.2 have not returned to the earlier build" in cluster.run("rollback", "web", status=1)
        assert cluster.list_builds() == ["1", "2"]

    docker(cluster.classic, "load", input=archive)
    cluster.run("rollback", "web")
    assert (cluster.list_builds(), cluster.registry.requests) == (["1", "1"], 0)


def test_an_automatic_rollback_without_the_earlier_build_is_incomplete(cluster: Cluster) -> None:
    name = f"127.0.0.1:{cluster.registry.server_port}/web:latest"
    app = define(name, upgradeStrategy={"minimumHealthCapacity": 0, "maximumOverCapacity": 0}, **ON_CONTAINERD)
    cluster.load(name, "1")
    cluster.run("apply", "-", definition=app)
    cluster.load(name, "2")

    # This release stops the old instance, and then finds no room for its second one.
    with ThreadPoolExecutor() as pool:
        release = pool.submit(cluster.run, "update", "web", "cpus=2", "instances=2", "--rollback", status=1)
        eventually(lambda: cluster.list_builds() == ["2"], 120)
        cluster.remove_unused_images(cluster.containerd)
    assert "the rollback did not complete: /web: its instances on" in release.result()


def test_a_cancelled_pull_gives_way_to_the_next_release(cluster: Cluster, tmp_path: Path) -> None:
    # The first of these images loses its tag, so a real pruning would remove it.
    for build in ("1", "2"):
        cluster.load("bystander", build)
    bystanders = set(docker(cluster.containerd, "images", "-aq").split())

    large = cluster.registry.push("large", megabytes=110, is_compressible=False)
    cluster.registry.sends_layers.clear()
    cluster.marathon.change("POST", "/v2/apps", define(large, "/large", **ON_CONTAINERD))
    eventually(lambda: shutil.disk_usage(tmp_path / "a/data").used > 55 * 2**20, 120)
    cluster.marathon.change("DELETE", "/v2/apps/large?force=true")
    cluster.marathon.until_deployed()
    cluster.registry.sends_layers.set()

    small = cluster.registry.push("small", megabytes=25, is_compressible=False)
    cluster.run("apply", "-", definition=define(small, **ON_CONTAINERD))
    assert "the partial pull layers" in (tmp_path / "agent.log").read_text()
    assert bystanders < set(docker(cluster.containerd, "images", "-aq").split())


def test_doctor_tells_a_broken_runtime_from_a_missing_program(cluster: Cluster) -> None:
    name = cluster.registry.push("1")
    broken = {"docker": {"image": name, "parameters": [{"key": "runtime", "value": "broken"}]}}
    cluster.marathon.change("POST", "/v2/apps", define(name, container=broken, **ON_CONTAINERD))
    cluster.marathon.change("POST", "/v2/apps", define(name, "/typo", cmd=None, args=["slep"]))

    def fetch_diagnoses():
        return msgspec.convert(cluster.marathon.get("/v2/diagnoses").json, DiagnosesAnswer).diagnoses

    eventually(lambda: [app.status for app in fetch_diagnoses()] == ["failing"] * 2, 120)
    assert [cause.apps for cause in find_broken_runtimes(fetch_diagnoses())] == [("/web",)]
