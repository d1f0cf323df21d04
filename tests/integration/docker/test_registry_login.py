"""An agent pulls a private image from a real registry, with the file that `docker.logins` makes."""

import json
import os
import socket
import subprocess
from collections.abc import Iterator
from pathlib import Path

import bcrypt
import pytest

from mesosctl.inventory.load import load_inventory
from mesosctl.tasks.mesos import registry_logins
from tests.helpers.ports import free_port
from tests.helpers.sites.open_inventory import format_open_inventory
from tests.helpers.waiting import eventually
from tests.integration.agent import running_agent
from tests.integration.containers import Docker, container, ended, remove_containers_of
from tests.integration.docker_engine import make_image
from tests.integration.fake_master import FakeMaster

pytestmark = pytest.mark.slow
USER, PASSWORD = "deploy", 'a "token": 4711'


def is_listening(port: int) -> bool:
    with socket.socket() as probe:
        return probe.connect_ex(("127.0.0.1", port)) == 0


@pytest.fixture(scope="module")
def image(docker_engine: None, tmp_path_factory: pytest.TempPathFactory) -> Iterator[str]:
    """The name of an image that only the registry has."""
    folder, port = tmp_path_factory.mktemp("registry"), free_port()
    address = f"127.0.0.1:{port}"
    (folder / "htpasswd").write_text(f"{USER}:{bcrypt.hashpw(PASSWORD.encode(), bcrypt.gensalt(4)).decode()}\n")
    settings = {
        "version": "0.1",
        "storage": {"filesystem": {"rootdirectory": str(folder / "data")}},
        "http": {"addr": address},
        "auth": {"htpasswd": {"realm": "test", "path": str(folder / "htpasswd")}},
    }
    (folder / "registry.yml").write_text(json.dumps(settings))

    def docker(*arguments: str, given: str = "") -> None:
        environment = os.environ | {"DOCKER_CONFIG": str(folder / "client")}
        subprocess.run(["docker", *arguments], input=given, text=True, env=environment, check=True)

    name = f"{address}/private:1"
    with subprocess.Popen(["docker-registry", "serve", str(folder / "registry.yml")]) as server:
        try:
            eventually(lambda: is_listening(port))
            make_image(name, programs=["sh"])
            docker("login", "--username", USER, "--password-stdin", address, given=PASSWORD)
            docker("push", name)
            docker("rmi", name)
            yield name
            docker("rmi", "--force", name)
        finally:
            server.kill()


@pytest.mark.parametrize(
    ("password", "state", "message"),
    [("wrong-4711", "TASK_FAILED", "unauthorized"), (PASSWORD, "TASK_FINISHED", "exited with status 0")],
)
def test_a_private_image_is_pulled_only_with_the_right_login(
    image: str, password: str, state: str, message: str, master: FakeMaster, tmp_path: Path
) -> None:
    (tmp_path / "password").write_text(password)
    (tmp_path / "password").chmod(0o600)
    inventory = {
        "name": "private",
        "hosts": {"h1": {"address": "127.0.0.1", "roles": ["zookeeper", "master", "agent"]}},
        "docker": {"logins": {image.partition("/")[0]: {"username": USER, "password": f"file:{tmp_path}/password"}}},
    }
    (tmp_path / "inventory.yaml").write_text(format_open_inventory(inventory))
    cluster = load_inventory(tmp_path / "inventory.yaml")
    (tmp_path / "logins").write_text(registry_logins.files(cluster, cluster.host("h1"))[registry_logins.FILE])
    flags = "--containerizers=docker,mesos", f"--docker_config=file://{tmp_path}/logins"
    with running_agent(master, tmp_path, *flags) as agent:
        try:
            master.run("a", "true", container=container(Docker(image, force_pull_image=True)))
            status = ended(master)
        finally:
            remove_containers_of(agent)
        assert (status.state, message in str(status.message)) == (state, True), status.message
        shown = [agent.log.read_text(), str(agent.get("/flags")), agent.sandbox("a").joinpath("stderr").read_text()]
        assert not any('": 4711' in text or "wrong-4711" in text for text in (*shown, str(status.message)))
