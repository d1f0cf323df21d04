"""What the checks protect, which facts they get, and what accepting a refusal covers."""

from dataclasses import replace
from ipaddress import IPv4Network
from pathlib import Path

import pytest

from mesosctl.facts import make_typical_facts
from mesosctl.facts.extras import Extra, mark_not_gathered
from mesosctl.facts.mesos import MesosFacts, ServiceConfiguration
from mesosctl.facts.network import IpRoute, LocalNameServer, NetworkFacts
from mesosctl.inventory.load import load_inventory
from mesosctl.problems import Problem
from mesosctl.tasks import COMPONENT_NAMES, safety_checks
from mesosctl.tasks.safety_checks.check import SafetyCheck, SurveyedRun, components_of_stages
from tests.helpers.toolkit.fake_workload import FakeWorkload

DNSMASQ = NetworkFacts(name_servers=(LocalNameServer("0.0.0.0", "dnsmasq"),))


@pytest.fixture
def workload(cli, monkeypatch):
    return FakeWorkload(monkeypatch)


@pytest.fixture
def mesosctl(cli, workload):
    return cli


def give(workload, name, **facts):
    workload.hosts[name].facts = replace(workload.hosts[name].facts, **facts)


def refuse_with(monkeypatch, find):
    monkeypatch.setattr(safety_checks, "CHECKS", [SafetyCheck("test", find, components_of_stages("configure"))])


def ending_tasks(*hosts):
    return [Problem("agent-work-dir", hosts, "tasks would end", "drain", may_be_accepted=True)]


def test_every_check_protects_known_components_and_reads_only_the_facts_that_it_declares(workload):
    cluster = load_inventory(Path("inventory.yaml"))
    for check in safety_checks.CHECKS:
        assert set() < check.protects <= set(COMPONENT_NAMES), check.name
        facts = {
            name: mark_not_gathered(host.facts, *set(Extra).difference(check.needs))
            for name, host in workload.hosts.items()
        }
        assert list(check.find(SurveyedRun(cluster=cluster, hosts=cluster.hosts, facts=facts, servers={}))) == []


@pytest.mark.parametrize("read", [bool, list, str, lambda fact: fact == (), lambda fact: fact.removed])
def test_a_fact_that_was_not_gathered_cannot_be_read(read):
    with pytest.raises(RuntimeError, match="the fact packages was not gathered"):
        read(mark_not_gathered(make_typical_facts("debian"), Extra.PACKAGES).packages)


def test_fake_hosts_report_no_fact_that_a_check_has_not_declared(mesosctl, monkeypatch, tmp_path):
    monkeypatch.setattr("tempfile.tempdir", str(tmp_path))
    refuse_with(monkeypatch, lambda survey: list(survey.facts["a1"].occupants))
    assert "the fact occupants was not gathered" in mesosctl("plan", 70).err


def test_a_start_installs_nothing_and_starts_everything_else(mesosctl, workload):
    give(workload, "a1", enabled=frozenset({"mesos-agent"}), network=DNSMASQ)
    assert "[port-foreign]" in mesosctl("bootstrap -y", 4).err
    assert "mesos-names was not started" in "".join(mesosctl("start-cluster", 1))
    assert list(workload.hosts["a1"].resources) == ["service mesos-agent"]
    assert list(workload.hosts["a2"].resources) == ["service mesos-names", "service mesos-agent"]


def test_a_start_does_not_take_over_a_foreign_service(mesosctl, workload):
    give(
        workload, "a1", enabled=frozenset(), mesos=MesosFacts(foreign_services={"mesos-agent": "7 mesos-slave.service"})
    )
    mesosctl("start-cluster", 1)
    assert "a1" not in workload.hosts.written


@pytest.mark.parametrize("line", ["stop-cluster -y", "restart mesos-names -y", "bootstrap -y --limit access"])
def test_a_check_of_an_installation_blocks_nothing_else(line, mesosctl, workload):
    give(workload, "a1", network=DNSMASQ)
    mesosctl(line)
    assert "a1" in workload.hosts.written


def test_names_do_not_hide_a_network_of_the_host(mesosctl, workload):
    give(workload, "a1", network=NetworkFacts(routes=(IpRoute(IPv4Network("198.19.244.0/24"), "eth1", True),)))
    assert "overlaps 198.19.244.0/24 on eth1 [names-network]" in mesosctl("bootstrap -y", 4).err


@pytest.mark.parametrize(
    ("id", "reason"), [("names-network", "this refusal cannot be overridden"), ("names-netwrok", "there is no such id")]
)
def test_a_refusal_says_why_accepting_did_not_help(id, reason, mesosctl, workload):
    give(workload, "a1", network=NetworkFacts(routes=(IpRoute(IPv4Network("198.19.244.0/24"), "eth1", True),)))
    error = mesosctl(f"bootstrap -y --accept {id} --accept no-room", 4).err
    assert f"--accept {id} has no effect: {reason}" in error
    assert "no-room" not in error


def test_a_run_on_some_members_is_judged_with_the_data_of_the_others(mesosctl, workload):
    master = ServiceConfiguration(runtime="apache", flags={"work_dir": "/var/lib/mesos", "quorum": "1"})
    give(workload, "m1", mesos=MesosFacts(master=master, registry_paths=frozenset({"/var/lib/mesos/replicated_log"})))
    assert "one master would become 3" in mesosctl("bootstrap -y --limit m2", 4).err
    assert sorted(workload.hosts.gathered) == ["m1", "m2", "m3"]


@pytest.mark.parametrize("id", ["agent-removed", "marathon-zk-path", "no-such-id"])
def test_an_id_that_matches_nothing_has_no_effect(id, mesosctl, workload):
    workload.on_question = lambda number: workload.hosts.written and workload.stop("/db")
    error = mesosctl(f"bootstrap -y --accept {id}", 1).err
    assert f"warning: --accept {id} matched no refusal" in error
    assert "worked before and do not now:\n  - /db" in error


def test_accepting_exempts_only_the_apps_on_the_listed_hosts(mesosctl, workload, monkeypatch):
    refuse_with(monkeypatch, lambda survey: ending_tasks("a1"))
    workload.on_question = lambda number: workload.hosts.written and workload.stop("/db", "/plain")
    error = mesosctl("bootstrap -y --accept agent-work-dir", 1).err
    assert "warning: a1: tasks would end" in error
    assert "- /plain:" in error
    assert "- /db:" not in error
    assert "matched no refusal" not in error


def test_accepting_does_not_cover_a_host_that_the_plan_did_not_list(mesosctl, workload, monkeypatch):
    answers = iter([ending_tasks("a1"), ending_tasks("a1", "a2")])
    refuse_with(monkeypatch, lambda survey: next(answers))
    # As after a question: only new facts are judged again.
    monkeypatch.setattr("mesosctl.operations.runner._ask_operator", lambda _, context, yes: context.survey.expire())
    assert "[agent-work-dir]" in mesosctl("bootstrap -y --accept agent-work-dir", 4).err
    assert workload.hosts.written == []
