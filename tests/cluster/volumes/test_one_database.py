"""One database is restored while others are written to, and nothing else notices. `pytest -s` shows the figures."""

import json
import socket
import struct
import threading
import time
from collections.abc import Iterator
from contextlib import contextmanager
from dataclasses import dataclass, field
from itertools import count, pairwise

import pytest
import yaml

from tests.cluster.conftest import Cluster
from tests.cluster.shop import EXAMPLE, IMAGES, load_image
from tests.cluster.volumes.conftest import ROLES
from tests.helpers.waiting import eventually

pytestmark = [pytest.mark.hosts, pytest.mark.slow]

IMAGE = "postgres:15"
PORTS = {"first": 31001, "second": 31002, "third": 31003}
HOSTS = {"first": "h2", "second": "h2", "third": "h1"}
SERVICES = "zookeeper mesos-master mesos-agent marathon docker"
TRUST = "echo host all all all trust >$PGDATA/pg_hba.conf && echo local all all trust >>$PGDATA/pg_hba.conf"
PROTOCOL = 3 << 16


@pytest.fixture
def cluster(empty_cluster):
    load_image(empty_cluster.lab, IMAGE, IMAGES[IMAGE])
    return empty_cluster


def definition(name: str) -> dict[str, object]:
    """The shop's database, at a fixed address, and open to the test's clients without a password."""
    app = yaml.safe_load((EXAMPLE / "db.yaml").read_text())
    app["env"]["SCHEMA"] = f"CREATE TABLE orders (item int PRIMARY KEY);\n\\! {TRUST}"
    app["secrets"]["password"]["source"] = f"{name}/password"
    app["container"]["portMappings"] = [{"containerPort": 5432, "hostPort": PORTS[name]}]
    return {**app, "id": f"/{name}/db", "constraints": [["hostname", "IS", HOSTS[name]]]}


def set_password(cluster: Cluster, name: str, value: str) -> None:
    cluster.mesosctl("api", "-X", "PUT", f"/v2/secrets/{name}/password", "--data", json.dumps({"value": value}))


def deploy(cluster: Cluster, *names: str) -> None:
    file = cluster.inventory.with_name("databases.yaml")
    file.write_text(yaml.safe_dump([definition(name) for name in names]))
    for name in names:
        set_password(cluster, name, "correct horse")
    cluster.mesosctl("app", "apply", str(file), "--stable", "0")


@dataclass
class Database:
    """A client that speaks just enough of PostgreSQL's protocol for one statement a connection."""

    address: tuple[str, int]
    commits: dict[int, float] = field(default_factory=dict)
    """The time at which each row was confirmed."""

    def query(self, statement: str) -> list[str]:
        """Return the first column. Raises OSError."""
        login = struct.pack(">I", PROTOCOL) + b"user\0shop\0\0"
        text = statement.encode() + b"\0"
        with socket.create_connection(self.address, 5) as connection, connection.makefile("rb") as answers:
            connection.sendall(struct.pack(">I", len(login) + 4) + login)
            self._until_ready(answers)
            connection.sendall(b"Q" + struct.pack(">I", len(text) + 4) + text)
            return self._until_ready(answers)

    def _until_ready(self, answers) -> list[str]:
        values = []
        while len(head := answers.read(5)) == 5:
            kind, size = struct.unpack(">cI", head)
            body = answers.read(size - 4)
            if kind == b"E":
                raise ConnectionError(body)
            if kind == b"D":
                values.append(body[6:].decode())
            if kind == b"Z":
                return values
        raise ConnectionResetError

    def rows(self) -> set[int]:
        return set(map(int, self.query("SELECT item FROM orders")))

    @contextmanager
    def writing(self) -> Iterator[None]:
        """Up to five rows a second."""
        ended = threading.Event()

        def write() -> None:
            for item in count():
                if ended.wait(0.2):
                    return
                try:
                    self.query(f"INSERT INTO orders VALUES ({item})")
                except OSError:
                    continue
                self.commits[item] = time.monotonic()

        thread = threading.Thread(target=write)
        thread.start()
        try:
            yield
        finally:
            ended.set()
            thread.join()

    def await_more(self) -> set[int]:
        """Return all confirmed rows, once there are twenty more."""
        before = len(self.commits)
        eventually(lambda: len(self.commits) >= before + 20, 120)
        return set(self.commits)

    def longest_gap(self, since: float) -> float:
        times = [since, *(at for at in list(self.commits.values()) if at > since)]
        return max(later - earlier for earlier, later in pairwise(times))


def everything_else(cluster: Cluster) -> dict[str, object]:
    """The process ids of the servers and the other databases, and what Marathon stores about those."""
    state: dict[str, object] = {}
    for host in ROLES:
        for service in SERVICES.split():
            state[f"{service} on {host}"] = int(cluster.sh(host, f"systemctl show -p MainPID --value {service}"))
    for name in ("second", "third"):
        container = f"$(docker ps --quiet --filter publish={PORTS[name]})"
        state[name] = int(cluster.sh(HOSTS[name], f"docker inspect --format '{{{{.State.Pid}}}}' {container}"))
    apps = json.loads(cluster.mesosctl("api", "/v2/apps").stdout)["apps"]
    secrets = json.loads(cluster.mesosctl("api", "/v2/secrets").stdout)["secrets"]
    state |= {app["id"]: app["version"] for app in apps if app["id"] != "/first/db"}
    state |= {secret["name"]: secret["changedAt"] for secret in secrets if secret["name"] != "first/password"}
    return {name: value for name, value in state.items() if value}


@pytest.mark.timeout(1800)
def test_one_database_comes_back_twice_and_nothing_else_is_touched(cluster, tmp_path, monkeypatch):
    monkeypatch.setenv("PASSPHRASE", "battery staple")
    backup = (str(tmp_path / "nightly.backup"), "--passphrase", "env:PASSPHRASE", "--yes")
    first, second, third = (Database((cluster.lab.host(HOSTS[name]).address, port)) for name, port in PORTS.items())
    deploy(cluster, "first", "second")

    def restore(*options: str) -> str:
        began = time.monotonic()
        screen = cluster.mesosctl("restore", *backup, "--app", "/first/db", *options).stdout
        took = time.monotonic() - began
        first.await_more()
        print(f"$ mesosctl restore nightly.backup --app /first/db {' '.join(options)}\n{screen}")
        print(f"--- took {took:.1f} s; seconds without a commit:", end=" ")
        print(f"first {first.longest_gap(began):.1f}, second {second.longest_gap(began):.1f}")

        rows = first.rows()
        print(f"--- rows from before the backup: {len(saved & rows)} of {len(saved)}")
        print(f"--- rows from after it: {len(unsaved & rows)} of {len(unsaved)}")
        print(f"--- everything else: {everything_else(cluster)}", flush=True)
        assert saved <= rows
        assert not unsaved & rows
        assert everything_else(cluster) == others
        return " ".join(screen.split())

    with first.writing(), second.writing():
        saved = first.await_more()
        cluster.mesosctl("backup", "--volumes", *backup)
        early = first.await_more()

        set_password(cluster, "second", "another horse")
        cluster.mesosctl("app", "update", "/second/db", "mem=320", "--stable", "0")
        deploy(cluster, "third")
        third.query("INSERT INTO orders VALUES (1)")
        unsaved = first.await_more() - early
        first.query(f"DELETE FROM orders WHERE item <= {max(saved)}")
        assert not saved & first.rows()
        others = everything_else(cluster)
        print(f"--- everything else: {others}")

        assert "will go to the trash" in restore("--replace-volume")

        cluster.mesosctl("app", "destroy", "/first/db", "--yes")
        cluster.mesosctl("secret", "remove", "first/password", "--yes")
        eventually(
            lambda: {"trashed"} == {v["state"] for v in cluster.report("volume", "list", "/first/db")["volumes"]}
        )
        cluster.mesosctl("volume", "purge", "--all", "--yes")
        assert "the secret first/password is missing" in restore()

    print(f"--- rows of the second database: {len(second.rows() & set(second.commits))} of {len(second.commits)}")
    assert set(second.commits) <= second.rows()
    assert third.rows() == {1}
