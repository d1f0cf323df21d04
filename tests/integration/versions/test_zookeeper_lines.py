"""Each release line of ZooKeeper that can be had here runs with the files and the readiness probe of mesosctl.

The servers listen on loopback. Their files are the rendered ones, moved to a folder of the test. A package's jars name
each other by absolute paths, so each server sees them at /usr/share/java, in its own mount namespace.
"""

import asyncio
import subprocess
from collections.abc import Iterator
from contextlib import contextmanager
from dataclasses import replace
from pathlib import Path

import pytest
from kazoo.client import KazooClient

from mesosctl.facts import Facts, make_typical_facts
from mesosctl.facts import zookeeper as zookeeper_facts
from mesosctl.facts.answer import PrintedValues
from mesosctl.inventory.load import load_inventory
from mesosctl.model import Cluster, Host
from mesosctl.model.distribution import Tarball
from mesosctl.resources.types import File, Service
from mesosctl.runtime.coordination.registry_zookeeper import READS_AT_ONCE, ZooKeeperStorage
from mesosctl.tasks.safety_checks import zookeeper_versions
from mesosctl.tasks.zookeeper import configuration, package, scripts, service, snapshots, tls
from tests.helpers.ports import free_port
from tests.helpers.sites.open_inventory import format_open_inventory
from tests.helpers.waiting import wait_until_started
from tests.integration.zookeeper_jars import DEBIAN, LINES, install_java, jars
from tests.integration.zookeeper_session import connected
from tests.unit.engine.zookeeper_facts import FUNCTIONS

pytestmark = pytest.mark.slow

INVENTORY = """\
name: zookeeper-lines
secure: true
zookeeper: {{client_port: {}, peer_port: {}, election_port: {}, heap: 128}}
hosts:
  z1: {{address: 127.0.0.1, roles: [zookeeper, master, agent], zookeeper_id: 1}}
"""
SECONDS = 240
TRUST = "snapshot.trust.empty=true"


class Server:
    def __init__(self, cluster: Cluster, host: Host, folder: Path) -> None:
        self.host, self.folder = host, folder
        self.data = folder / "data"
        settings = {"clientPortAddress": host.address}
        zookeeper = replace(cluster.zookeeper, data_dir=str(self.data), log_dir=str(folder), settings=settings)
        self.cluster = replace(cluster, zookeeper=zookeeper)
        self.process: subprocess.Popen[bytes] | None = None
        self.data.mkdir(parents=True)
        (folder / "cli").mkdir()

    def start(self, line: str, *, with_tls: bool) -> None:
        tarball = None if line in DEBIAN else Tarball(f"apache-zookeeper-{line}.tar.gz", "")
        self.cluster = replace(self.cluster, zookeeper=replace(self.cluster.zookeeper, tarball=tarball, tls=with_tls))
        facts = replace(make_typical_facts("debian"), os_version="13")
        for resource in configuration.resources(self.cluster, self.host, facts):
            if isinstance(resource, File):
                path = self.data if resource.path.endswith("/myid") else self.folder
                if resource.path.startswith(scripts.CLIENT_CONF):
                    path = self.folder / "cli"
                (path / Path(resource.path).name).write_text(self._moved(resource.content))
        command = self.build_command(line, "zookeeper-server")
        with (self.folder / "output").open("w") as output:
            self.process = subprocess.Popen(command, stdout=output, stderr=output)

    def build_command(self, line: str, name: str, *arguments: str) -> list[str]:
        """Return the command that runs one of the server's scripts with the jars of a release line."""
        script = 'mount --bind "$0" /usr/share/java && JVMFLAGS=-XX:TieredStopAtLevel=1 exec bash "$@"'
        return ["unshare", "--mount", "sh", "-c", script, str(jars(line)), str(self.folder / name), *arguments]

    def stop(self) -> None:
        if self.process:
            self.process.terminate()
            self.process.wait()

    def wait_until_ready(self) -> None:
        [unit] = service.resources(self.cluster, self.host, make_typical_facts("debian"))
        assert isinstance(unit, Service)
        assert self.process
        wait_until_started(self.process, lambda: self.sh(unit.ready).returncode == 0, self.log)

    def log(self) -> str:
        return "".join(
            path.read_text()[-3000:] for path in (*self.folder.glob("zookeeper.log"), self.folder / "output")
        )

    def command_line(self) -> str:
        assert self.process
        return Path(f"/proc/{self.process.pid}/cmdline").read_text()

    def facts(self) -> Facts:
        script = f"""tell() {{ echo "n $*"; }}\nnl='\n'\n{FUNCTIONS}
            zk_read {self.folder}/zoo.cfg; tell zookeeper_config read ours; tell zookeeper_setting dataDir "$_data"
            tell zookeeper_answer "$(zk_answer 5)"; zk_directory "$_data"
        """
        answer = PrintedValues("n")
        for line in self.sh(script).stdout.splitlines():
            answer.add_line(line)
        return replace(make_typical_facts("debian"), zookeeper=zookeeper_facts.read(answer))

    def sh(self, script: str) -> subprocess.CompletedProcess[str]:
        return subprocess.run(["sh", "-c", self._moved(script)], capture_output=True, text=True)

    @contextmanager
    def client(self) -> Iterator[KazooClient]:
        client = KazooClient(f"{self.host.address}:{self.cluster.zookeeper.client_port}", timeout=40)
        client.start(SECONDS)
        try:
            yield client
        finally:
            client.stop()
            client.close()

    def _moved(self, text: str) -> str:
        text = text.replace(f"{package.HOME}/lib", "/usr/share/java")
        return text.replace(zookeeper_facts.CONF, str(self.folder)).replace(scripts.CLIENT_CONF, f"{self.folder}/cli")


@pytest.fixture
def servers(request: pytest.FixtureRequest, tmp_path: Path, state_home: Path) -> Iterator[list[Server]]:
    inventory = INVENTORY.format(free_port(""), free_port(""), free_port(""))
    for number in range(2, getattr(request, "param", 3) + 1):
        inventory += f"  z{number}: {{address: 127.0.0.{number}, roles: [zookeeper], zookeeper_id: {number}}}\n"
    (tmp_path / "inventory.yaml").write_text(format_open_inventory(inventory))
    cluster = load_inventory(tmp_path / "inventory.yaml")
    ensemble = [Server(cluster, host, tmp_path / host.name) for host in cluster.hosts]
    yield ensemble
    for server in ensemble:
        server.stop()


def start_and_write(servers: list[Server], line: str) -> None:
    for server in servers:
        server.start(line, with_tls=not tls.is_too_old(line))
    for server in servers:
        server.wait_until_ready()
    with servers[0].client() as client:
        client.create("/mesos/log/replicas/1", b"kept", makepath=True)  # enough nodes for the probe to open a session


@pytest.mark.parametrize("line", LINES)
def test_an_ensemble_starts_and_opens_sessions(line: str, servers: list[Server], monkeypatch) -> None:
    if line == "3.4":  # its client cannot connect with Java 14 or newer
        monkeypatch.setenv("JAVA_HOME", str(install_java(11)))
    start_and_write(servers, line)
    for server in servers:
        with server.client() as client:
            client.sync("/")
            assert client.get("/mesos/log/replicas/1")[0] == b"kept"
        refuses_sessions = service.build_session_refusal_test(server.cluster)
        probe = f"_srvr=$({service.build_srvr_command(server.cluster)}); ! {refuses_sessions}"
        before = server.sh(service.build_srvr_command(server.cluster)).stdout.partition("Zxid: ")[2].split()[0]
        assert server.sh(probe).returncode == 0
        after = server.sh(service.build_srvr_command(server.cluster)).stdout.partition("Zxid: ")[2].split()[0]
        assert int(after, 16) > int(before, 16), "the probe's session is a transaction"
        assert server.facts().zookeeper.version.startswith(f"{line}.")
        assert ("forceSnapshotSync" in server.command_line()) == (server.facts().zookeeper.version == "3.9.3")
        assert (server.folder / "zookeeper.log").stat().st_size, server.log()

    def run(*words: str) -> str:
        command = servers[1].build_command(line, *words)
        done = subprocess.run(command, capture_output=True, text=True, check=True, timeout=SECONDS)
        assert "WARN" not in done.stderr
        assert "ERROR" not in done.stderr
        return done.stdout

    assert "mesos" in run("zkCli.sh", "ls", "/")
    assert run("zkServer.sh", "status") in ("Mode: leader\n", "Mode: follower\n")
    assert f"{line}." in run("zkServer.sh", "version")


@pytest.mark.parametrize("line", LINES)
def test_a_large_registry_is_read_whether_or_not_the_servers_can_read_many_nodes_at_once(
    line: str, servers: list[Server]
) -> None:
    async def scenario() -> None:
        addresses = ",".join(f"{server.host.address}:{server.cluster.zookeeper.client_port}" for server in servers)
        async with connected(f"zk://{addresses}/large") as session:
            storage, before = ZooKeeperStorage(session, "/large"), session.id
            await storage.take_over()
            values = {f"instances/{number}": b"%d" % number for number in range(3 * READS_AT_ONCE)}
            await storage.apply(values)
            assert await ZooKeeperStorage(session, "/large").take_over() == values
            assert session.id == before

    start_and_write(servers, line)
    asyncio.run(scenario())


def test_a_server_of_34_without_a_snapshot_starts_with_a_newer_release(servers: list[Server]) -> None:
    start_and_write(servers, "3.4")
    server = next(server for server in servers if server.facts().zookeeper.lacks_snapshot)

    server.stop()
    [refusal] = zookeeper_versions.find_refusals(server.cluster, {server.host.name: server.facts()})
    assert refusal.id == "zookeeper-snapshot"
    server.start("3.9", with_tls=False)
    with pytest.raises(AssertionError, match="No snapshot found"):
        server.wait_until_ready()

    server.start("3.4", with_tls=False)
    server.wait_until_ready()
    assert not list(zookeeper_versions.find_refusals(server.cluster, {server.host.name: server.facts()}))
    [note] = snapshots.resources(server.facts())
    assert server.sh(f"! {note.check} && {note.apply} && {note.check}").returncode == 0
    server.stop()
    assert not list(zookeeper_versions.find_refusals(server.cluster, {server.host.name: server.facts()}))
    server.start("3.9", with_tls=False)
    server.wait_until_ready()
    assert TRUST in server.command_line()

    server.stop()
    server.start("3.9", with_tls=False)
    server.wait_until_ready()
    assert TRUST not in server.command_line()
    assert not (server.data / snapshots.MARKER).exists()
    with server.client() as client:
        assert client.get("/mesos/log/replicas/1")[0] == b"kept"


@pytest.mark.parametrize("servers", [5], indirect=True)
def test_overlapping_outages_lose_no_commits(servers: list[Server]) -> None:
    """Without snapshots, 3.9.3 does not pass on the commits that the new leader got while it caught up."""

    def bring_back(server: Server) -> None:
        server.start("3.9", with_tls=True)
        server.wait_until_ready()

    start_and_write(servers, "3.9")
    leader = next(server for server in servers if server.facts().zookeeper.mode == "leader")
    *_, long_absent, next_leader = (server for server in servers if server is not leader)
    with leader.client() as client:
        for server in (long_absent, next_leader):
            server.stop()
            for _ in range(10):
                client.create("/apps/app-", sequence=True, makepath=True)
        bring_back(next_leader)
    leader.stop()
    bring_back(leader)
    bring_back(long_absent)

    for server in servers:
        with server.client() as client:
            client.sync("/")
            assert len(client.get_children("/apps")) == 20
