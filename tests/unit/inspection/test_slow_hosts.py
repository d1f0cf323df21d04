"""A slow answer is not a wrong one: clocks, ports and elections on overloaded hosts."""

from dataclasses import replace
from pathlib import Path
from types import SimpleNamespace

import click
import pytest

from mesosctl.cli.diagnose import doctor
from mesosctl.engine import gather
from mesosctl.facts import ListeningPort, make_typical_facts
from mesosctl.inspection.check import second_look
from mesosctl.inspection.check.all_checks import run_fault_checks
from mesosctl.inspection.doctor.run import Examination
from mesosctl.inspection.overload import find_overloaded
from mesosctl.inspection.status import status
from mesosctl.inspection.status.status import ClusterStatus
from mesosctl.model import Cluster, Host, Role
from mesosctl.problems import Severity
from mesosctl.tasks.mesos.master import MastersHealth
from mesosctl.tasks.status import HostStatus, ServiceState

MASTER = Host(name="m1", address="192.0.2.1", roles=frozenset({Role.ZOOKEEPER, Role.MASTER}), zookeeper_id=1)
AGENTS = [Host(name=f"a{number}", address=f"192.0.2.1{number}", roles=frozenset({Role.AGENT})) for number in (1, 2)]
CLUSTER = Cluster(name="c", hosts=(MASTER, *AGENTS), path=Path("inventory.yaml"), state_dir=Path("state"))
QUICK = replace(
    make_typical_facts("debian"), clock_uncertainty=0.1, listeners=(ListeningPort(5050, "0.0.0.0", "python", 7),)
)


def errors(facts, id):
    results = run_fault_checks(CLUSTER, facts, {})
    return [result.where for result in results if result.id == id and result.severity is not Severity.OK]


def with_a1(**changes):
    return {"m1": QUICK, "a1": replace(QUICK, **changes), "a2": QUICK}


@pytest.fixture
def look_again(monkeypatch):
    """Takes the second look at hosts that print these lines. Returns the facts, and the number of programs run."""

    def look(facts, *lines):
        asked = []

        def ask_one(run, host, body, answer_of, timeout):
            asked.append(host.name)
            answer = answer_of("N")
            for line in lines:
                answer.add_line(f"N {line}")
            return answer

        monkeypatch.setattr(second_look, "ask_one", ask_one)
        run = SimpleNamespace(
            cluster=CLUSTER,
            facts=facts,
            alive=CLUSTER.hosts,
            options=SimpleNamespace(host_timeout=1),
            on_hosts=lambda stage, hosts, work, shown: list(map(work, hosts)),
        )
        second_look.confirm_findings(run)
        return facts, len(asked)

    return look


def test_the_time_until_the_answer_is_the_uncertainty_of_a_clock(monkeypatch):
    monkeypatch.setattr(gather, "time", SimpleNamespace(time=iter([100.0, 104.0]).__next__))
    reader = gather.FactsReader("N")
    for line in ("N clock 101.0", "N load 30.5 2"):
        reader.add_line(line)
    facts = reader.build_facts()
    assert (facts.clock, facts.clock_uncertainty, facts.load_per_cpu) == (-3.0, 4.0, 15.25)


@pytest.mark.parametrize(
    ("least", "uncertainty", "is_wrong"),
    [(-2.6, 3.0, False), (-2.6, 0.1, True), (-9.0, 3.0, True), (2.6, 3.0, True), (1.0, 9.0, False)],
)
def test_a_clock_is_wrong_only_beyond_the_uncertainty(least, uncertainty, is_wrong):
    assert errors(with_a1(clock=least, clock_uncertainty=uncertainty), "clock-skew") == (["a1"] if is_wrong else [])


def test_a_quick_host_is_not_ahead_of_slow_ones():
    slow = replace(QUICK, clock=-5.0, clock_uncertainty=5.5)
    assert errors({"m1": QUICK, "a1": slow, "a2": slow}, "clock-skew") == []


def test_a_doubtful_clock_is_read_again(look_again, monkeypatch):
    monkeypatch.setattr(gather, "time", SimpleNamespace(time=lambda: 100.0))
    exact = replace(QUICK, clock_uncertainty=0.0)
    facts, _ = look_again({"m1": exact, "a1": replace(QUICK, clock=-4, clock_uncertainty=5), "a2": exact}, "clock 97")
    assert errors(facts, "clock-skew") == ["a1"]


def test_nothing_is_asked_again_if_all_is_well(look_again):
    assert look_again(with_a1(port_probes={(MASTER.address, 5050): "open"}))[1] == 0


@pytest.mark.parametrize(
    ("first", "load", "second", "process", "is_blocked"),
    [
        ("refused", 0, "open", 7, False),
        ("refused", 0, "refused", 7, True),
        ("refused", 0, "refused", 8, False),
        ("refused", 0, "refused", None, False),
        ("silent", 20, "open", 7, False),
        ("silent", 20, "silent", 7, True),
        ("silent", 0, "open", 7, True),
    ],
)
def test_a_firewall_is_blamed_only_after_a_second_look(look_again, first, load, second, process, is_blocked):
    lines = [f"knock {MASTER.address} 5050 {second}"]
    if process:
        lines.append(f'listener 0.0.0.0:5050 users:(("python",pid={process},fd=3))')
    facts, _ = look_again(with_a1(port_probes={(MASTER.address, 5050): first}, load_per_cpu=load), *lines)
    assert errors(facts, "node-ports") == (["a1"] if is_blocked else [])


def test_doctor_reports_a_load_and_stays_healthy():
    result = Examination(ClusterStatus(hosts=()), (), (), overloaded=find_overloaded(with_a1(load_per_cpu=44.04)))
    lines = list(map(click.unstyle, doctor._summarize(CLUSTER, result)))
    assert lines == ["Overloaded: a1, with a load of up to 44 per processor", "doctor c: healthy"]


def masters(service_state, leaders, agents):
    counts = {"agents": agents, "agents_declared": 2, "tasks": 0, "frameworks": 0}
    health = MastersHealth(leaders=leaders, followers=(), missing=(), address="", drained=(), draining=(), **counts)
    host = HostStatus(host="m1", services=(ServiceState(name="mesos-master", state=service_state, enabled=True),))
    return ClusterStatus(hosts=(host,), healths={"masters": health})


def test_the_status_after_a_start_waits_out_an_election_only_while_a_master_runs(monkeypatch):
    monkeypatch.setattr(status, "wait_until", lambda attempt, **_: next(filter(None, iter(attempt, False))))
    electing, elected, complete = masters("active", (), 0), masters("active", ("m1",), 1), masters("active", ("m1",), 2)
    assert status.wait_until_settled(iter([electing, elected, complete]).__next__) is complete

    stopped = masters("inactive", (), 0)
    assert status.wait_until_settled(iter([electing, stopped, complete]).__next__) is stopped
