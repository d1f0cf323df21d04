"""Marathon gets another principal while its tasks run on Apache Mesos."""

import json
import subprocess
import threading
from collections.abc import Callable, Iterator, Sequence
from dataclasses import replace
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from pathlib import Path
from typing import cast

import pytest

from mesosctl.engine.run import ApplyingRun
from mesosctl.facts import Facts, make_typical_facts
from mesosctl.facts.mesos import MesosFacts, ServiceConfiguration
from mesosctl.model import Cluster, Host, MarathonSettings, Mesos, MesosMaster, Role
from mesosctl.model.report import HostFailure, HostReport, Report, Result, StageResult, Status
from mesosctl.operations.parts import principal as engine
from mesosctl.resources.program import Mode
from mesosctl.resources.reader import ResultReader
from mesosctl.resources.types import Resource
from mesosctl.tasks import safety_checks
from mesosctl.tasks.marathon import principal

FLAGS = {"mesos_authentication_principal": "new"}


def host(name: str, *roles: Role) -> Host:
    return Host(name=name, address="127.0.0.1", roles=frozenset(roles))


M1 = host("m1", Role.MASTER, Role.MARATHON)
CLUSTER = Cluster(
    name="c",
    path=Path("i"),
    state_dir=Path("s"),
    hosts=(M1, host("m2", Role.MASTER, Role.MARATHON, Role.AGENT), host("a1", Role.AGENT)),
    distribution="preinstalled",
    marathon=MarathonSettings(flags=FLAGS),
)


def framework(name: str, principal: str, *, connected: bool) -> dict[str, object]:
    """As Apache's masters list it, with a task that has the name of another framework."""
    known = {"principal": principal} if principal else {}
    head = {"id": f"{name}-0", "name": name, "connected": connected, "failover_timeout": 9.0, **known}
    return {**head, "tasks": [{"id": "t", "name": "marathon", "framework_id": f"{name}-0"}]}


class TestWhatTheMasterSays:
    @pytest.fixture
    def cluster(self) -> Iterator[Cluster]:
        """One whose only master leads, and answers with `self.frameworks`."""
        test = self

        class Master(BaseHTTPRequestHandler):
            def do_GET(self) -> None:
                self.send_response(307 if self.path == "/redirect" else 200)
                self.send_header("Location", f"//127.0.0.1:{server.server_port}")
                self.end_headers()
                if self.path == "/frameworks":
                    past = [framework("marathon", "former", connected=False)]
                    answer = {"frameworks": test.frameworks, "completed_frameworks": past}
                    self.wfile.write(json.dumps(answer, separators=(",", ":")).encode())

            def log_message(self, *args: object) -> None: ...

        server = ThreadingHTTPServer(("127.0.0.1", 0), Master)
        threading.Thread(target=server.serve_forever, args=(0.01,), daemon=True).start()
        yield replace(CLUSTER, hosts=(M1,), mesos=Mesos(master=MesosMaster(port=server.server_port)))
        server.shutdown()
        server.server_close()

    frameworks: Sequence[dict[str, object]] = ()

    @pytest.mark.parametrize(
        ("before", "connected", "declared", "forgotten", "registered"),
        [
            ("", True, "new", False, False),
            ("old", False, "new", False, False),
            ("new", False, "new", True, False),
            ("new", True, "new", True, True),
            ("old", True, "", False, False),
            ("", True, "", True, True),
        ],
    )
    def test_a_framework(
        self, cluster: Cluster, before: str, connected: bool, declared: str, forgotten: bool, registered: bool
    ) -> None:
        self.frameworks = [
            framework("spark", "another", connected=True),
            framework("marathon", before, connected=connected),
        ]
        flags = {"mesos_authentication_principal": declared} if declared else {}
        asked = replace(cluster, marathon=MarathonSettings(flags=flags))
        found = [
            principal.build_forget_command(asked, M1, make_typical_facts("debian")),
            principal.build_registration_wait(asked, M1),
        ]
        assert [subprocess.run(["sh", "-c", item.check]).returncode == 0 for item in found] == [forgotten, registered]

    def test_another_marathon_that_this_one_runs(self, cluster: Cluster) -> None:
        self.frameworks = [framework("marathon", each, connected=True) for each in ("another", "new")]
        asked = principal.build_forget_command(cluster, M1, make_typical_facts("debian"))
        assert subprocess.run(["sh", "-c", asked.check]).returncode == 0

    def test_no_framework(self, cluster: Cluster) -> None:
        self.frameworks = [framework("spark", "another", connected=True)]
        found = [
            principal.build_forget_command(cluster, M1, make_typical_facts("debian")),
            principal.build_registration_wait(cluster, M1),
        ]
        assert [subprocess.run(["sh", "-c", item.check]).returncode == 0 for item in found] == [True, False]


class Played:
    """Stands for a run. `turns` has what was done side by side, as `host: resource`."""

    def __init__(self, known: Status, *, failed: str = "") -> None:
        self.cluster = CLUSTER
        self.facts = dict.fromkeys((each.name for each in CLUSTER.hosts), make_typical_facts("debian"))
        self.report = Report(run_id="r", cluster="c", action="a")
        self.report.hosts = {each.name: HostReport(host=each.name) for each in CLUSTER.hosts}
        self.turns: list[list[str]] = []
        self._known = known
        if failed:
            self.report.hosts[failed].failure = HostFailure(cause="resource", message="it does not start")

    @property
    def alive(self) -> list[Host]:
        return [each for each in self.cluster.hosts if not self.report.hosts[each.name].failure]

    def fail(self, host: Host, stage: str, failure: HostFailure) -> None:
        self.report.hosts[host.name].failure = failure

    def stage_report(self, host: Host, stage: str) -> StageResult:
        self.report.hosts[host.name].stages.append(StageResult(stage=stage))
        return self.report.hosts[host.name].stages[-1]

    def on_hosts(self, stage: str, hosts: Sequence[Host], work: Callable[[Host], None], *, shown: bool = True) -> None:
        if shown:
            self.turns.append([])
        for each in hosts:
            work(each)

    def apply(self, host: Host, stage: str, resources: Sequence[Resource], mode: Mode, *, unlock: bool) -> None:
        self.turns[-1] += [f"{host.name}: {item.id}" for item in resources if "releases" not in item.id]

    def dry_run(self, host: Host, resources: Sequence[Resource]) -> ResultReader:
        reader = ResultReader(resources, "n", mask=str)
        reader.results[0] = Result(resource=resources[0].id, status=self._known)
        return reader


def test_marathon_registers_while_the_agents_are_away() -> None:
    played = Played(Status.PENDING)
    run = cast(ApplyingRun, played)
    assert engine.needs_change(run, CLUSTER)
    engine.change_principal(run, CLUSTER)
    forgotten = "removal of Marathon's old principal from mesos-master"
    assert played.turns == [
        [
            "m1: shutdown of marathon",
            "m2: shutdown of marathon",
            "m2: shutdown of mesos-agent",
            "a1: shutdown of mesos-agent",
        ],
        [
            *(f"m1: {each}" for each in (forgotten, "service mesos-master")),
            *(f"m2: {each}" for each in (forgotten, "service mesos-master")),
        ],
        ["m1: service marathon", "m2: service marathon"],
        ["m1: Marathon is registered", "m2: Marathon is registered"],
        [
            *("m2: mesos-agent comes back", "m2: service mesos-agent"),
            *("a1: mesos-agent comes back", "a1: service mesos-agent"),
        ],
    ]


def test_nothing_is_due_where_the_master_knows_the_principal() -> None:
    assert not engine.needs_change(cast(ApplyingRun, Played(Status.OK)), CLUSTER)


@pytest.mark.parametrize(("running", "due"), [({"mesos-master"}, True), (set(), False)], ids=["runs", "is stopped"])
def test_it_is_due_in_a_cluster_that_runs_whatever_its_master_answers(running: set[str], due: bool) -> None:
    played = Played(Status.OK)
    its = MesosFacts(marathon=ServiceConfiguration(started=True, flags={"mesos_authentication_principal": "old"}))
    played.facts["m1"] = replace(make_typical_facts("debian"), mesos=its, running=frozenset(running))
    assert engine.needs_change(cast(ApplyingRun, played), CLUSTER) is due


def test_the_plan_says_so() -> None:
    played = Played(Status.PENDING)
    engine.announce_change(cast(ApplyingRun, played), CLUSTER)
    [result] = played.report.hosts["m1"].stages[0].results
    assert (result.resource, result.status) == ("Marathon's principal", Status.PENDING)
    assert result.message.startswith("becomes new: Marathons and agents will stop, ")
    assert not played.report.hosts["a1"].stages


def test_marathon_stays_as_it_is_if_an_agent_is_missing() -> None:
    played = Played(Status.PENDING, failed="a1")
    engine.change_principal(cast(ApplyingRun, played), CLUSTER)
    assert played.turns == []
    failure = played.report.hosts["m1"].failure
    assert failure
    assert failure.cause == "held-back"
    assert "a1 is missing" in failure.message


@pytest.mark.parametrize(
    ("runtime", "hosts", "refused"),
    [("apache", 3, False), ("apache", 2, True), ("bundled", 3, True)],
    ids=["all hosts", "some hosts", "bundled"],
)
def test_the_safety_check_leaves_it_to_a_run_with_all_hosts(runtime: str, hosts: int, refused: bool) -> None:
    its = MesosFacts(
        master=ServiceConfiguration(runtime=runtime, started=True),
        marathon=ServiceConfiguration(runtime="bundled", started=True, zk_path=CLUSTER.marathon.zk_path),
    )
    facts: dict[str, Facts] = {
        each.name: replace(make_typical_facts("debian"), mesos=its) for each in CLUSTER.hosts[:hosts]
    }
    found = [refusal.id for refusal in safety_checks.find_refusals(CLUSTER, facts)]
    assert ("marathon-principal" in found) is refused
