"""A cluster of one host on loopback that can be backed up: ZooKeeper, Marathon, master, agent and sshd."""

import json
import os
import shlex
import signal
from collections.abc import Iterator
from contextlib import ExitStack, contextmanager
from dataclasses import dataclass
from pathlib import Path
from typing import Any

import pytest

from mesosctl.errors import ExitCode
from mesosctl.inventory.load import load_inventory
from mesosctl.model.state import ClusterState
from mesosctl.operations.parts import secret_key_file
from mesosctl.operations.storage.volume_data import fill_volume
from tests import strict_mesos
from tests.helpers import forked
from tests.helpers.logs import assert_no_traceback
from tests.helpers.recordings import recorded
from tests.helpers.sites.open_inventory import format_open_inventory
from tests.integration.marathon import Marathon
from tests.integration.programs import Programs
from tests.integration.resident_app import DATABASE, ROLE
from tests.integration.sshd import Sshd, make_key
from tests.integration.zookeeper import ZooKeeper

RESERVING = {"mesos_role": ROLE, "mesos_authentication_principal": "marathon"}
SMALL = {"cpus": 0.01, "mem": 16}
VOLUMES = [{"containerPath": name, "mode": "RW", "persistent": {"size": 16}} for name in ("data", "log")]
STARTS = 'echo "$(cat data/rows) $PASSWORD" >>data/starts; exec sleep 1000'
"""Each task notes what it has found in its volume."""
POD = {
    "containers": [
        {
            "name": "main",
            "exec": {"command": {"shell": STARTS}},
            "resources": SMALL,
            "volumeMounts": [{"name": "store", "mountPath": "data"}],
        }
    ],
    "volumes": [{"name": "store", "persistent": {"size": 16}}],
}
CHEAP_PASSPHRASE = {"mesosctl.operations.backup.sealed.SCRYPT_COST": 2}
"""For the backups that a test makes. Recorded ones open only with the real cost, which is part of the format."""
KILLED = 9


def fill_volume_and_die(*arguments: Any, **options: Any) -> None:
    fill_volume(*arguments, **options)
    os._exit(KILLED)


@dataclass
class Site:
    marathon: Marathon
    folder: Path

    @property
    def environment(self) -> dict[str, str]:
        return {**os.environ, "PHRASE": recorded.PASSPHRASE, "MESOSCTL_STATE": str(self.folder / "state")}

    def words(self, line: str) -> list[str]:
        has_file = line.startswith(("backup", "restore"))
        return shlex.split(f"{line} --passphrase env:PHRASE --yes" if has_file else line)

    def run(
        self, line: str, code: int = ExitCode.OK, stdin: str = "", constants: dict[str, object] | None = None
    ) -> str:
        if str(recorded.FOLDER) not in line:
            constants = CHEAP_PASSPHRASE | (constants or {})
        done = forked.mesosctl(
            self.words(line), self.folder, self.environment, stdin=stdin, constants=constants, timeout=300
        )
        print(f"$ mesosctl {line}\n{done.stdout}{done.stderr}")
        assert done.returncode == code
        return done.stdout if "-o json" in line else " ".join((done.stdout + done.stderr).split())

    def kill_after_one_volume(self, line: str) -> None:
        self.run(line, KILLED, constants={"mesosctl.operations.backup.volumes.fill_volume": fill_volume_and_die})

    def apply(self, *definitions: dict[str, Any]) -> None:
        self.run("app apply - --stable 0", stdin=json.dumps(definitions))

    def set_secret(self, name: str, value: str) -> None:
        assert self.marathon.request("PUT", f"/v2/secrets/{name}", {"value": value}).status < 300

    def destroy(self, group: str) -> None:
        self.marathon.change("DELETE", f"/v2/groups{group}?force=true")
        self.marathon.until_deployed()
        self.marathon.until(lambda: not list(self._root.glob(f"{group[1:]}_*")))

    def residents(self, app: str) -> list[dict[str, Any]]:
        return [instance for instance in self.marathon.get("/v2/volumes").json["instances"] if instance["app"] == app]

    def volumes(self, app: str, name: str = "data") -> list[Path]:
        """Those of running instances come first."""
        residents = sorted(self.residents(app), key=lambda instance: instance["suspended"])
        volumes = (volume for instance in residents for volume in instance["site"]["volumes"])
        return [self._root / volume["id"] for volume in volumes if volume["path"] == name]

    def write(self, app: str, *texts: str, name: str = "data") -> None:
        for volume, text in zip(self.volumes(app, name), texts, strict=True):
            (volume / "rows").write_text(text)

    def rows(self, app: str, name: str = "data") -> list[str]:
        return [(volume / "rows").read_text() for volume in self.volumes(app, name)]

    def last_starts(self, app: str, name: str = "data") -> list[str]:
        return [(volume / "starts").read_text().splitlines()[-1].strip() for volume in self.volumes(app, name)]

    def trashed_rows(self) -> list[str]:
        return [path.read_text() for path in self.folder.glob("agent/volumes/trash/*/rows")]

    def app(self, id: str) -> dict[str, Any]:
        return self.marathon.get(f"/v2/apps{id}").json.get("app")

    def tasks(self, app: str) -> set[str]:
        return {task["id"] for task in self.marathon.running(app)}

    @property
    def _root(self) -> Path:
        return self.folder / "agent/volumes/roles" / ROLE


def database(id: str, **fields: Any) -> dict[str, Any]:
    return {**DATABASE, **SMALL, "id": id, "cmd": STARTS, **fields}


def with_password(source: str) -> dict[str, Any]:
    return {"secrets": {"password": {"source": source}}, "env": {"PASSWORD": {"secret": "password"}}}


@contextmanager
def running(folder: Path, *, is_apache: bool = False) -> Iterator[Site]:
    """With `is_apache`, master and agent are the strict stand-in for Apache Mesos."""
    folder.chmod(0o755)
    key, programs, zookeeper = make_key(folder / "key"), Programs(folder), ZooKeeper(folder)
    with ExitStack() as stack:
        sshd = Sshd(folder / "sshd", key)
        stack.callback(sshd.stop)
        stack.callback(zookeeper.kill)
        zookeeper.start()

        stack.callback(programs.stop)
        stack.callback(programs.kill, "agent", signal.SIGUSR1)  # its tasks with it
        if is_apache:
            programs.prefix = strict_mesos.prefix(folder / "strict")
        programs.start_master()
        programs.start_agent("--hostname=h1", *(() if is_apache else ["--volume_retention=7days"]))

        marathon = Marathon(folder, f"127.0.0.1:{programs.master_port}", zookeeper.url("marathon"), 30)
        roles = ["zookeeper", "master", "marathon", "agent"]
        document = {
            "name": "store",
            "distribution": "preinstalled" if is_apache else "bundled",
            "ssh": {"port": sshd.port, "key": str(key)},
            "hosts": {
                "h1": {"address": "127.0.0.1", "roles": roles, "zookeeper_id": 1, "host_keys": [sshd.public_key]}
            },
            "zookeeper": {"client_port": zookeeper.port},
            "mesos": {"master": {"port": programs.master_port}, "agent": {"port": programs.agent_port}},
            "marathon": {"port": marathon.port, "secrets": True, "flags": RESERVING},
        }
        (folder / "inventory.yaml").write_text(format_open_inventory(document))

        flags = [f"--{name}={value}" for name, value in RESERVING.items()]
        stack.callback(marathon.kill)
        marathon.start(*flags, f"--secret_keys={_new_key(folder)}", *(["--apache_mesos"] if is_apache else ()))
        marathon.until(lambda: marathon.get("/v2/info").json.get("frameworkId"))
        yield Site(marathon, folder)
        assert_no_traceback(marathon.log.read_text())


@pytest.fixture(scope="module")
def module_site(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Site]:
    with running(tmp_path_factory.mktemp("restore")) as site:
        yield site


@pytest.fixture
def cluster(module_site: Site) -> Iterator[Site]:
    yield module_site
    module_site.marathon.change("DELETE", "/v2/groups?force=true")
    module_site.marathon.until_deployed()
    module_site.marathon.until(lambda: not list(module_site.folder.glob(f"agent/volumes/roles/{ROLE}/*")))
    for secret in module_site.marathon.get("/v2/secrets").json["secrets"]:
        module_site.marathon.request("DELETE", f"/v2/secrets/{secret['name']}")


def _new_key(folder: Path) -> Path:
    """The control machine's file of the key for secrets, which Marathon shares here."""
    with pytest.MonkeyPatch.context() as patch:
        patch.setenv("MESOSCTL_STATE", str(folder / "state"))
        state = ClusterState(load_inventory(folder / "inventory.yaml").state_dir)
    secret_key_file.store_secret_keys(state, (), create=True)
    return state.secret_keys
