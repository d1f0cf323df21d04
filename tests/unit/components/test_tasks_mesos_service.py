"""The questions that hosts put to masters and agents, asked of a small server here."""

import subprocess
import threading
from collections.abc import Iterator, Mapping
from dataclasses import replace
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from pathlib import Path

import pytest

from mesosctl.engine.failure_causes import classify_failure
from mesosctl.facts import make_typical_facts
from mesosctl.model import Cluster, Host, Mesos, MesosAgent, MesosMaster, Role
from mesosctl.model.report import Result, Status
from mesosctl.tasks.mesos import service as mesos_service


class Master(BaseHTTPRequestHandler):
    status, head = 503, ""
    bodies: Mapping[str, str] = {}
    """By path; any other path has none."""

    def do_GET(self) -> None:
        self.send_response(self.status)
        if self.head:
            self.send_header("Location", self.head)
        self.end_headers()
        self.wfile.write(self.bodies.get(self.path, "").encode())

    def log_message(self, *args: object) -> None: ...


@pytest.fixture
def master() -> Iterator[tuple[type[Master], Cluster]]:
    """A server that answers as the class says, and the cluster whose only master it is."""
    handler = type("Handler", (Master,), {})
    server = ThreadingHTTPServer(("127.0.0.1", 0), handler)
    threading.Thread(target=server.serve_forever, args=(0.01,), daemon=True).start()
    host = Host(name="m1", address="127.0.0.1", roles=frozenset({Role.MASTER, Role.AGENT}))
    mesos = Mesos(master=MesosMaster(port=server.server_port))
    yield handler, Cluster(name="c", hosts=(host,), path=Path("i"), state_dir=Path("s"), mesos=mesos)
    server.shutdown()
    server.server_close()


def needs(cluster: Cluster, *, is_worth_waiting: bool = False) -> str:
    """What the agent of a cluster says that it waits for."""
    service = mesos_service.agent_service(cluster, cluster.hosts[0], make_typical_facts("debian"))
    result = subprocess.run(["sh", "-c", service.needs], capture_output=True, text=True, check=False)
    assert result.returncode == (75 if is_worth_waiting else 0)
    return result.stdout.strip()


def test_an_agent_that_no_master_leads(master: tuple[type[Master], Cluster]) -> None:
    handler, cluster = master
    assert needs(cluster, is_worth_waiting=True) == "no-master not ready: the masters are running, but none leads"
    handler.status, handler.head = 307, "//127.0.0.1:5050"
    assert needs(cluster) == ""


def test_an_agent_that_reaches_no_master(master: tuple[type[Master], Cluster]) -> None:
    _, cluster = master
    deaf = Cluster(
        name="c", hosts=cluster.hosts, path=Path("i"), state_dir=Path("s"), mesos=Mesos(master=MesosMaster(port=1))
    )
    cause, _, message = needs(deaf).partition(" ")
    assert message == "not ready: no master answers at 127.0.0.1:1"
    result = Result(resource="service mesos-agent", status=Status.FAILED, message=message, cause=cause)
    error = classify_failure("a1", result)
    assert (error.cause, "--limit zookeeper,master" in str(error.fix)) == ("no-master", True)


class TestWhetherAnAgentIsRegistered:
    """An agent of Apache Mesos says so itself as soon as it has found a master."""

    @pytest.fixture
    def both(self, master: tuple[type[Master], Cluster], tmp_path: Path) -> tuple[type[Master], Cluster]:
        """The server is the agent too, which has registered as S7 before."""
        handler, cluster = master
        latest = tmp_path / "meta/slaves/latest"
        latest.parent.mkdir(parents=True)
        latest.symlink_to("/elsewhere/meta/slaves/S7")
        mesos = replace(cluster.mesos, agent=MesosAgent(port=cluster.mesos.master.port, work_dir=str(tmp_path)))
        handler.status = 200
        return handler, replace(cluster, mesos=mesos)

    def ready(self, cluster: Cluster) -> bool:
        service = mesos_service.agent_service(cluster, cluster.hosts[0], make_typical_facts("debian"))
        return subprocess.run(["sh", "-c", service.ready]).returncode == 0

    @pytest.mark.parametrize(
        ("listed", "registered"),
        [
            ('{"id":"S7","attributes":{"active":"true"},"active":true,"deactivated":false}', True),
            ('{"id":"S7","attributes":{"active":"true"},"active":false,"deactivated":false}', False),
            ('{"id":"S7","active":false,"deactivated":true}', True),
            ("", False),
        ],
        ids=["connected", "refused", "drained", "unknown"],
    )
    def test_the_master_says(self, both: tuple[type[Master], Cluster], listed: str, registered: bool) -> None:
        handler, cluster = both
        handler.bodies = {
            "/metrics/snapshot": '{"slave/registered":1.0}',
            "/slaves?slave_id=S7": f'{{"slaves":[{listed}],"recovered_slaves":[]}}',
        }
        assert self.ready(cluster) is registered

    def test_the_id_is_read_from_the_work_dir_of_the_agent_itself(self, both):
        handler, cluster = both
        handler.bodies = {"/metrics/snapshot": '{"slave/registered":1.0}', "/slaves?slave_id=S7": '{"active":true}'}
        first = Host(name="a1", address="127.0.0.1", roles=frozenset({Role.AGENT}), work_dir="/nonexistent")
        cluster = replace(cluster, hosts=(first, *cluster.hosts))

        checks = [
            mesos_service.agent_service(cluster, host, make_typical_facts("debian")).ready for host in cluster.hosts
        ]

        assert [subprocess.run(["sh", "-c", check]).returncode for check in checks] == [1, 0]

    def test_one_that_looks_for_a_master_is_not(self, both: tuple[type[Master], Cluster]) -> None:
        handler, cluster = both
        handler.bodies = {"/metrics/snapshot": '{"slave/registered":0.0}', "/slaves?slave_id=S7": '{"active":true}'}
        assert not self.ready(cluster)

    def test_its_own_word_counts_if_the_master_does_not_answer_the_host(
        self, both: tuple[type[Master], Cluster]
    ) -> None:
        handler, cluster = both
        handler.status = 401
        handler.bodies = {"/metrics/snapshot": '{"slave/registered":1.0}'}
        assert self.ready(cluster)
