"""The state of services: what hosts answer, and the verdict on the ensemble."""

import base64
import gzip
import json
import subprocess
from dataclasses import replace
from pathlib import Path

import pytest

from mesosctl import tasks
from mesosctl.cli.output import status_table
from mesosctl.facts import make_typical_facts
from mesosctl.facts.answer import PrintedValues
from mesosctl.inspection.status.status import ClusterStatus, parse_host_status
from mesosctl.model import Cluster, Host, Role
from mesosctl.model.report import HostFailure
from mesosctl.operations.parts import services
from mesosctl.problems import Problem
from mesosctl.resources.types import Command, Service
from mesosctl.support.text import versions_text
from mesosctl.tasks.components import COMPONENTS
from mesosctl.tasks.marathon import service as marathon_service
from mesosctl.tasks.marathon.component import MarathonState
from mesosctl.tasks.marathon.component import judge_marathons as judge_marathons
from mesosctl.tasks.mesos.agent import AgentState
from mesosctl.tasks.mesos.master import MasterState
from mesosctl.tasks.mesos.master import judge_masters as judge_masters
from mesosctl.tasks.status import HostStatus, ServiceState
from mesosctl.tasks.zookeeper.component import EnsembleVerdict, ZooKeeperMember, judge_ensemble

HOSTS = tuple(
    Host(name=f"z{number}", address=f"10.0.0.{number}", roles=frozenset({Role.ZOOKEEPER}), zookeeper_id=number)
    for number in (1, 2, 3)
)
AGENT = Host(name="a1", address="10.0.0.9", roles=frozenset({Role.AGENT}))
CLUSTER = Cluster(name="c", hosts=(*HOSTS, AGENT), path=Path("inventory.yaml"), state_dir=Path("state"))
RUNS = ServiceState(name="zookeeper", state="active", enabled=True)

SRVR = """\
Zookeeper version: 3.8.0-5a02a05eddb59aee6ac762f7ea82e92a68eb9c0f, built on 2022-02-25 08:49 UTC
Latency min/avg/max: 0/0.3333/1
Received: 4
Sent: 3
Connections: 3
Outstanding: 0
Zxid: 0x200000004
Mode: leader
Node count: 5
Proposal sizes last/min/max: -1/-1/-1"""


def answer(*lines: str) -> PrintedValues:
    made = PrintedValues("N")
    for line in lines:
        made.add_line(f"N {line}")
    return made


def statuses(*modes: str | None) -> list[HostStatus]:
    """Statuses of the members: a mode, "" for one that takes no part, None for one that is down."""
    down = HostFailure(cause="timeout", message="")
    return [
        HostStatus(host=host.name, failure=down)
        if mode is None
        else HostStatus(host=host.name, services=(RUNS,), standings={Role.ZOOKEEPER: ZooKeeperMember(mode=mode)})
        for host, mode in zip(HOSTS, modes, strict=True)
    ]


class TestRead:
    def test_a_member_that_runs(self) -> None:
        unit = "LoadState=loaded ActiveState=active SubState=running UnitFileState=enabled MainPID=646 NRestarts=2"
        lines = ("uptime 100.50", f"unit zookeeper {unit} ActiveEnterTimestampMonotonic=40000000")
        found = parse_host_status(answer(*lines, *(f"srvr {line}" for line in SRVR.splitlines())), HOSTS[0])
        assert found.services == (
            ServiceState(name="zookeeper", state="active", enabled=True, seconds=60.5, pid=646, restarts=2),
        )
        assert found.standings[Role.ZOOKEEPER] == ZooKeeperMember(
            mode="leader", version="3.8.0", zxid="0x200000004", connections=2, latency="0/0.3333/1", nodes=5
        )

    @pytest.mark.parametrize(
        ("unit", "state"),
        [
            ("LoadState=not-found ActiveState=inactive", "missing"),
            ("LoadState=loaded ActiveState=failed UnitFileState=enabled ActiveEnterTimestampMonotonic=9", "failed"),
            ("LoadState=loaded ActiveState=activating UnitFileState=disabled", "activating"),
        ],
    )
    def test_one_that_does_not(self, unit: str, state: str) -> None:
        found = parse_host_status(answer("uptime 5", f"unit zookeeper {unit}"), HOSTS[0])
        assert found.services[0].state == state
        assert found.services[0].seconds is None
        assert found.standings[Role.ZOOKEEPER] == ZooKeeperMember(mode="")

    def test_one_that_is_enabled_only_until_the_next_boot_is_not_enabled(self) -> None:
        unit = "unit zookeeper LoadState=loaded ActiveState=active UnitFileState=enabled-runtime"
        assert not parse_host_status(answer("uptime 5", unit), HOSTS[0]).services[0].enabled

    def test_a_server_outside_of_a_quorum_names_no_mode(self) -> None:
        text = "srvr This ZooKeeper instance is not currently serving requests"
        assert parse_host_status(answer("uptime 5", text), HOSTS[0]).standings[Role.ZOOKEEPER] == ZooKeeperMember(
            mode=""
        )

    def test_a_host_without_zookeeper_has_no_member(self) -> None:
        assert parse_host_status(answer("uptime 5"), AGENT) == HostStatus(
            host="a1", standings={Role.AGENT: AgentState(False)}
        )

    def test_a_leading_master_counts(self) -> None:
        host = replace(HOSTS[0], roles=frozenset({Role.MASTER, Role.AGENT}))
        metrics = {"slaves_active": 3.0, "frameworks_active": 2.0, "tasks_running": 5.0, "tasks_staging": 1.0}
        lines = [f"metric master/{name} {value}" for name, value in metrics.items()]
        found = parse_host_status(answer("uptime 5", "standing leader", *lines, "registered yes"), host)
        assert found.standings[Role.MASTER] == MasterState(standing="leader", agents=3, frameworks=2, tasks=6)
        assert found.standings[Role.AGENT] == AgentState(True)
        assert Role.ZOOKEEPER not in found.standings

    def test_an_agent_is_draining_until_its_last_task_has_ended(self) -> None:
        agents = [
            {"hostname": "a1", "deactivated": True},
            {"hostname": "a2", "deactivated": True, "drain_info": {"state": "DRAINING"}},
            {"hostname": "a3", "deactivated": True, "drain_info": {"state": "DRAINED"}},
            {"hostname": "a4"},
        ]
        packed = base64.b64encode(gzip.compress(json.dumps({"slaves": agents}).encode())).decode()
        host = replace(HOSTS[0], roles=frozenset({Role.MASTER}))
        found = parse_host_status(answer("uptime 5", "standing leader", f"slaves {packed}"), host).standings[
            Role.MASTER
        ]
        assert (found.draining, found.drained) == (("a1", "a2"), ("a3",))

    def test_a_master_that_knows_of_no_leader(self) -> None:
        host = replace(HOSTS[0], roles=frozenset({Role.MASTER}))
        assert parse_host_status(answer("uptime 5", "standing "), host).standings[Role.MASTER] == MasterState(
            standing=""
        )

    def test_full_disks_and_why_services_keep_exiting(self) -> None:
        lines = (
            "uptime 5",
            "space 16000 9000000 500000 600000 /var/lib/zookeeper",
            "space 16000000 9000000 - - /",
            "exits zookeeper",
            "complaint zookeeper \tSuppressed: java.io.IOException: No space left on device",
            "complaint zookeeper 2026-12-21 07:14:54,472 ERROR Exiting JVM with code 10",
            "exits mesos-agent",
            "complaint mesos-agent Failed to load flag 'x': password=pass-1234",
            "exits marathon",
        )
        disk, zookeeper, agent, marathon = parse_host_status(
            answer(*lines), HOSTS[0], lambda text: text.replace("pass-1234", "***")
        ).problems
        assert (disk.id, disk.text) == ("no-space", "15 MB free in /var/lib/zookeeper")
        assert (zookeeper.id, zookeeper.fix) == (disk.id, disk.fix)
        assert zookeeper.text.endswith("keeps exiting: Suppressed: java.io.IOException: No space left on device")
        assert agent.id == marathon.id == "keeps-ending"
        assert agent.text.endswith(": Failed to load flag 'x': password=***")
        assert marathon.text == "service marathon: the service keeps exiting"

    def test_a_process_that_a_signal_has_stopped(self) -> None:
        (problem,) = parse_host_status(answer("uptime 5", "stopped mesos-master"), HOSTS[0]).problems
        assert problem.text.startswith("service mesos-master: its process was stopped by a signal")
        assert problem.fix.endswith("--signal=CONT mesos-master")


class TestJudge:
    @pytest.mark.parametrize(
        ("modes", "verdict", "to_lose"),
        [
            (("leader", "follower", "follower"), EnsembleVerdict.HEALTHY, 1),
            (("leader", "follower", None), EnsembleVerdict.DEGRADED, 0),
            (("", "follower", "leader"), EnsembleVerdict.DEGRADED, 0),
            (("", "follower", None), EnsembleVerdict.UNKNOWN, 0),
            (("", "", None), EnsembleVerdict.NO_QUORUM, 0),
            (("follower", "follower", ""), EnsembleVerdict.NO_QUORUM, 0),
            (("leader", "", None), EnsembleVerdict.UNKNOWN, 0),
            ((None, None, None), EnsembleVerdict.UNKNOWN, 0),
            (("leader", "leader", "follower"), EnsembleVerdict.SPLIT, 1),
            (("standalone", "standalone", "standalone"), EnsembleVerdict.SPLIT, 1),
        ],
    )
    def test_verdicts(self, modes: tuple[str | None, ...], verdict: EnsembleVerdict, to_lose: int) -> None:
        ensemble = judge_ensemble(CLUSTER, statuses(*modes))
        assert ensemble is not None
        assert ensemble.verdict is verdict
        assert ensemble.tolerated_failures == to_lose
        assert ensemble.missing == tuple(host.name for host, mode in zip(HOSTS, modes, strict=True) if not mode)

    def test_not_all_members_asked_gives_no_verdict(self) -> None:
        assert judge_ensemble(CLUSTER, statuses("leader", "follower", "follower")[:2]) is None

    def test_a_single_server_is_an_ensemble(self) -> None:
        one = replace(CLUSTER, hosts=HOSTS[:1])
        ensemble = judge_ensemble(one, statuses("standalone", "", "")[:1])
        assert ensemble is not None
        assert ensemble.verdict is EnsembleVerdict.HEALTHY


class TestMasters:
    MASTERS = tuple(replace(host, roles=frozenset({Role.MASTER, Role.AGENT})) for host in HOSTS)
    MESOS = replace(CLUSTER, hosts=MASTERS)

    def statuses(self, *standings: str | None, agents: int = 3, registered: bool = True) -> list[HostStatus]:
        down = HostFailure(cause="timeout", message="")
        return [
            HostStatus(host=host.name, failure=down)
            if standing is None
            else HostStatus(
                host=host.name,
                standings={
                    Role.AGENT: AgentState(registered),
                    Role.MASTER: MasterState(standing=standing, agents=agents if standing == "leader" else 0),
                },
            )
            for host, standing in zip(self.MASTERS, standings, strict=True)
        ]

    def green(self, hosts: list[HostStatus]) -> bool:
        masters = judge_masters(self.MESOS, hosts)
        return ClusterStatus(hosts=tuple(hosts), healths={"masters": masters}).green

    def test_one_leads(self) -> None:
        found = judge_masters(self.MESOS, self.statuses("follower", "leader", "follower"))
        assert found is not None
        assert (found.leaders, found.followers, found.missing) == (("z2",), ("z1", "z3"), ())
        assert (found.address, found.agents, found.agents_declared) == ("http://10.0.0.2:5050", 3, 3)
        assert found.healthy
        assert self.green(self.statuses("follower", "leader", "follower"))

    def test_who_takes_no_part(self) -> None:
        found = judge_masters(self.MESOS, self.statuses("", "leader", None))
        assert found is not None
        assert found.describe(frozenset({"z3"})).missing == ("z1", "z3")

    @pytest.mark.parametrize(
        "standings", [("follower", "leader", ""), ("leader", "leader", "follower"), ("", "", ""), (None, "leader", "")]
    )
    def test_masters_that_do_not_agree_or_are_gone(self, standings: tuple[str | None, ...]) -> None:
        assert not self.green(self.statuses(*standings))

    def test_an_agent_that_is_not_registered(self) -> None:
        assert not self.green(self.statuses("leader", "follower", "follower", agents=2))
        assert not self.green(self.statuses("leader", "follower", "follower", registered=False))

    def test_not_all_masters_asked_gives_no_verdict(self) -> None:
        assert judge_masters(self.MESOS, self.statuses("leader", "follower", "follower")[:2]) is None


class TestMarathon:
    HOSTS = tuple(replace(host, roles=frozenset({Role.MARATHON})) for host in HOSTS)
    CLUSTER = replace(CLUSTER, hosts=HOSTS)

    def statuses(self, *standings: str) -> list[HostStatus]:
        return [
            HostStatus(host=host.name, standings={Role.MARATHON: MarathonState(standing=standing, apps=2, tasks=5)})
            for host, standing in zip(self.HOSTS, standings, strict=True)
        ]

    def test_one_leads(self) -> None:
        hosts = self.statuses("follower", "leader", "follower")
        found = judge_marathons(self.CLUSTER, hosts)
        assert found is not None
        assert (found.leaders, found.followers, found.missing) == (("z2",), ("z1", "z3"), ())
        assert (found.address, found.apps, found.tasks) == ("http://10.0.0.2:8080", 2, 5)
        assert ClusterStatus(hosts=tuple(hosts), healths={"marathon": found}).green

    @pytest.mark.parametrize("standings", [("follower", "leader", ""), ("leader", "leader", "follower"), ("", "", "")])
    def test_not_green_if_marathons_disagree_or_are_missing(self, standings: tuple[str, ...]) -> None:
        hosts = self.statuses(*standings)
        found = judge_marathons(self.CLUSTER, hosts)
        assert not ClusterStatus(hosts=tuple(hosts), healths={"marathon": found}).green

    def test_no_verdict_for_undeclared_services(self) -> None:
        assert judge_marathons(CLUSTER, statuses("leader", "follower", "follower")) is None

    def test_what_the_leading_one_says(self) -> None:
        prefix = "metric service.mesosphere.marathon"
        found = parse_host_status(
            answer("uptime 5", "marathon leader", f"{prefix}.app.count 2", f"{prefix}.task.running.count 5.0"),
            self.HOSTS[0],
        )
        assert found.standings[Role.MARATHON] == MarathonState(standing="leader", apps=2, tasks=5)

    @pytest.mark.parametrize(
        ("metrics", "subscribed"),
        [
            (["frameworks_active 1.0", "frameworks/marathon/f-0/subscribed 1.0"], True),
            (
                ["frameworks_active 1.0", "frameworks/marathon/f-0/subscribed 0.0", "frameworks/a%20b/1/subscribed 1"],
                False,
            ),
            (["frameworks_active 0.0"], False),
            (["frameworks_active 1.0"], None),  # Mesos before 1.9
            ([], None),
        ],
    )
    def test_its_framework_has_to_be_subscribed(self, metrics: list[str], subscribed: bool | None) -> None:
        host = replace(self.HOSTS[0], roles=frozenset({Role.MASTER, Role.MARATHON}))
        cluster = replace(self.CLUSTER, hosts=(host,))
        lines = ("standing leader", "marathon leader", *(f"metric master/{metric}" for metric in metrics))
        hosts = (parse_host_status(answer("uptime 5", *lines), host),)
        found = judge_marathons(cluster, hosts)
        assert found is not None
        assert found.subscribed is subscribed
        assert ClusterStatus(hosts=hosts, healths={"marathon": found}).green is (subscribed is not False)

    @pytest.mark.parametrize(
        ("answer", "standing"),
        [
            ('{"leader":"10.0.0.1:8080"}', "leader"),
            ('{ "leader" : "10.0.0.12:8080" }', "follower"),
            ('{"message":"Could not determine the current leader"}', ""),
            ("", ""),
        ],
    )
    def test_the_leader_follows_from_the_answers(self, answer: str, standing: str) -> None:
        ask = marathon_service.build_leadership_query(self.CLUSTER, self.HOSTS[0])
        script = "printf 'HTTP/1.0 200 OK\\n\\n%s' \"$ANSWER\" | " + ask[ask.index("sed -n") :]
        done = subprocess.run(
            ["dash", "-c", script], env={"ANSWER": answer}, capture_output=True, text=True, check=True
        )
        assert done.stdout.strip() == standing

    def test_tls_and_credentials_where_the_flags_ask_for_them(self) -> None:
        flags = {"disable_http": "", "https_port": "9443", "http_credentials": "anna:secret"}
        cluster = replace(self.CLUSTER, marathon=replace(CLUSTER.marathon, flags=flags))
        asked = marathon_service.build_get_command(cluster, self.HOSTS[0], "/metrics")
        assert "openssl s_client -quiet -connect 10.0.0.1:9443" in asked
        assert ". /usr/local/marathon/conf/credentials.env; " in asked
        assert "secret" not in asked
        assert marathon_service.build_url(cluster, self.HOSTS[0]) == "https://10.0.0.1:9443"


class TestGreen:
    def status(self, *hosts: HostStatus) -> bool:
        return ClusterStatus(hosts=hosts, healths={"ensemble": judge_ensemble(CLUSTER, hosts)}).green

    def test_all_well(self) -> None:
        assert self.status(*statuses("leader", "follower", "follower"))

    @pytest.mark.parametrize("modes", [("leader", "follower", ""), ("leader", "follower", None), ("", "", "")])
    def test_a_member_is_missing(self, modes: tuple[str | None, ...]) -> None:
        assert not self.status(*statuses(*modes))

    def test_one_that_would_not_come_back_after_a_reboot(self) -> None:
        hosts = statuses("leader", "follower", "follower")
        hosts[0] = replace(hosts[0], services=(replace(RUNS, enabled=False),))
        assert not self.status(*hosts)

    def test_a_limited_look_judges_its_hosts(self) -> None:
        assert self.status(statuses("follower", "", "")[0])
        assert not self.status(statuses("", "", "")[0])


def test_stopping_asks_the_init_of_the_host() -> None:
    steps = services.make_stop_steps()
    assert [step.stage.name for step in steps][-5:] == [
        "marathon",
        "mesos-agent",
        "mesos-names",
        "mesos-master",
        "zookeeper",
    ]
    systemd = steps[-1].resources(CLUSTER, HOSTS[0], make_typical_facts("debian"))[0]
    plain = steps[-1].resources(CLUSTER, HOSTS[0], replace(make_typical_facts("debian"), init="script"))[0]
    assert isinstance(systemd, Command)
    assert isinstance(plain, Command)
    assert systemd.apply == "systemctl stop zookeeper.service"
    assert plain.apply == "/etc/init.d/zookeeper stop"
    assert list(steps[-1].resources(CLUSTER, AGENT, make_typical_facts("debian"))) == []


def test_bootstrap_leaves_the_start_of_mesos_to_start_cluster() -> None:
    stage = tasks.get_stage("agents")
    enabled, *_ = tasks.resources_of(stage, CLUSTER, AGENT, make_typical_facts("debian"))
    started, *_ = services.make_start_steps()[3].resources(CLUSTER, AGENT, make_typical_facts("debian"))
    assert isinstance(enabled, Service)
    assert not enabled.start
    assert started == replace(enabled, start=True)


def test_every_service_has_a_stage_of_bootstrap() -> None:
    assert [step.stage.name for step in services.make_start_steps()] == [service.stage for service in COMPONENTS]


def test_versions_are_told_by_host_if_they_differ() -> None:
    assert versions_text({"h1": "0.2.0", "h2": "0.2.0"}) == "0.2.0"
    assert versions_text({"h1": "0.1.0", "h2": "0.2.0", "h3": "0.2.0"}) == "0.1.0 on h1; 0.2.0 on h2-h3"


def test_problems_keep_the_fields_that_each_place_of_the_document_was_released_with() -> None:
    problem = Problem("id", ("m1",), "text", "fix", title="title")
    master = MasterState(standing="leader", set_aside=(problem,))
    host = HostStatus(host="m1", standings={Role.MASTER: master}, problems=(problem,))
    document = ClusterStatus(hosts=(host,), out_of_date=problem, disasters=(problem,)).to_document()
    assert document["out_of_date"] == {"id": "id", "what": "text", "fix": "fix"}
    assert document["disasters"] == [{"id": "id", "what": "title", "hosts": ("m1",), "evidence": "text", "fix": "fix"}]
    [of_host] = document["hosts"]
    assert of_host["problems"] == of_host["master"]["set_aside"] == [{"cause": "id", "message": "text", "fix": "fix"}]


@pytest.mark.parametrize(("asked", "verdict"), [(4, "green"), (2, "green (only 2 of 4 hosts checked)")])
def test_the_verdict_says_if_it_leaves_hosts_out(asked: int, verdict: str, capsys: pytest.CaptureFixture[str]) -> None:
    hosts = tuple(HostStatus(host=host.name) for host in CLUSTER.hosts[:asked])
    status_table.show_status(CLUSTER, ClusterStatus(hosts=hosts))
    assert capsys.readouterr().out.splitlines()[-1] == f"status c: {verdict}"


def make_agents(names: list[str], **changes: object) -> tuple[HostStatus, ...]:
    service = replace(ServiceState(name="mesos-agent", state="active", enabled=True), **changes)
    standings = {Role.AGENT: AgentState(registered=True)}
    return tuple(
        HostStatus(host=name, services=(replace(service, seconds=5 + number, pid=number),), standings=standings)
        for number, name in enumerate(names)
    )


def print_table(hosts: tuple[HostStatus, ...], capsys: pytest.CaptureFixture[str], verbose: bool = False) -> list[str]:
    status_table.show_status(CLUSTER, ClusterStatus(hosts=hosts), verbose=verbose)
    return [" ".join(line.split()) for line in capsys.readouterr().out.partition("\n\n")[0].splitlines()[1:]]


@pytest.mark.parametrize(("pattern", "listed"), [("a{}", "a0-a599"), ("rack-{}0-node", "rack-00-node … (600 hosts)")])
def test_equal_hosts_share_a_row(pattern: str, listed: str, capsys: pytest.CaptureFixture[str]) -> None:
    hosts = make_agents([pattern.format(number) for number in range(600)])
    assert print_table(hosts, capsys) == [f"{listed} mesos-agent active yes 5 s registered"]
    assert len(print_table(hosts, capsys, verbose=True)) == 600


@pytest.mark.parametrize("difference", [{"state": "failed"}, {"enabled": False}, {"restarts": 1}])
def test_every_host_that_differs_is_listed(difference: dict[str, object], capsys: pytest.CaptureFixture[str]) -> None:
    odd = [f"rack-{number}0-node" for number in range(20)]
    down = HostStatus(host="lost", failure=HostFailure(cause="timeout", message="no answer"))
    first, *others, last = print_table(
        (*make_agents(["a1", "a2", "a3"]), down, *make_agents(odd, **difference)), capsys
    )
    assert first.startswith("a1-a3 mesos-agent active yes")
    assert set(odd) <= set(" ".join(others).replace(",", "").split())
    assert last == "lost down: timeout"


def test_a_disabled_service_is_named_as_the_reason(capsys: pytest.CaptureFixture[str]) -> None:
    hosts = (*make_agents(["a1"]), *make_agents(["a2"], enabled=False))
    status_table.show_status(CLUSTER, ClusterStatus(hosts=hosts), verbose=False)
    assert "Would not start after a reboot: mesos-agent on a2\n" in capsys.readouterr().out
