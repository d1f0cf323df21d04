"""An agent does not offer the memory that the servers on its host need."""

from dataclasses import replace
from pathlib import Path
from unittest.mock import patch

import pytest

from mesosctl.facts import Facts, make_typical_facts
from mesosctl.facts.answer import PrintedValues
from mesosctl.facts.mesos import MESOS_FLAGS, MesosFacts, ServiceConfiguration
from mesosctl.inspection.check import HostView
from mesosctl.inspection.check.clock import ClockOffset
from mesosctl.inspection.check.memory import check_memory
from mesosctl.inventory.load import read_bytes
from mesosctl.model import Cluster, Role
from mesosctl.operations.agents.agent_changes import find_agent_change
from mesosctl.problems import Severity
from mesosctl.runtime.agent import host as agent_host
from mesosctl.shared.marathon_model.answers.set_aside import RESOURCE, SetAside
from mesosctl.shared.offered_memory import compute_offered_mb
from mesosctl.tasks.mesos import agent
from mesosctl.tasks.mesos.flags import agent_flags
from mesosctl.tasks.status import HostStatus

EVERYTHING = "zookeeper, master, marathon, agent, ingress"
NO_RESERVE = "tasks: {reserve_server_memory: null}"
TUTORIAL_MB = 4 * 64
"""The tutorial's two instances, and their replacements during a release."""


def cluster_of(more: str) -> Cluster:
    hosts = f"  h1: {{address: 10.0.0.1, roles: [{EVERYTHING}]}}\n  h2: {{address: 10.0.0.2, roles: [agent, ingress]}}"
    loaded = read_bytes(f"name: c\nhosts:\n{hosts}\n{more}\n".encode(), Path("/nonexistent/inventory.yaml"))
    assert loaded.cluster, loaded.errors
    return loaded.cluster


@pytest.mark.parametrize(
    ("more", "host", "reserve"),
    [
        ("", "h1", "2912MB"),
        ("zookeeper: {heap: 1024}", "h1", "3552MB"),
        ("tasks: {reserve_server_memory: true}", "h1", "2912MB"),
        ("", "h2", None),
        (NO_RESERVE, "h1", None),
        ("tasks: {reserve_server_memory: false}", "h1", None),
        ("mesos: {agent: {resources: {mem: 3000}}}", "h1", None),
        ("mesos: {agent: {flags: {reconfiguration_policy: additive}}}", "h1", None),
        ("distribution: preinstalled", "h1", None),
    ],
)
def test_only_an_agent_beside_servers_gets_a_reserve(more: str, host: str, reserve: str | None) -> None:
    cluster = cluster_of(more)
    assert agent_flags(cluster, cluster.host(host)).get("reserved_memory") == reserve


@pytest.mark.parametrize(("total", "usual", "reduced"), [(950, 475, 475), (2900, 1876, 512), (3900, 2876, 988)])
def test_a_small_host_still_runs_the_tutorial(total: int, usual: int, reduced: int) -> None:
    assert (compute_offered_mb(total), compute_offered_mb(total, 2912)) == (usual, reduced)
    assert reduced >= TUTORIAL_MB


@pytest.mark.parametrize(("flag", "offered"), [(None, 5280), ("mem:8000", 8000)])
def test_the_agent_subtracts_the_reserve_only_from_what_it_detects(monkeypatch, tmp_path, flag, offered) -> None:
    monkeypatch.setattr(agent_host, "_detect_memory_mb", lambda: 8192)
    resources = agent_host.detect_resources(flag, str(tmp_path), reserved_memory=2912 * 2**20).to_messages()

    assert [resource.scalar.value for resource in resources if resource.name == "mem"] == [offered]


def facts_of_running_agent(cluster: Cluster) -> Facts:
    flags = {name: value for name, value in agent_flags(cluster, cluster.host("h1")).items() if name in MESOS_FLAGS}
    return replace(
        make_typical_facts("debian"), mesos=MesosFacts(agent=ServiceConfiguration(started=True, flags=flags))
    )


def test_a_new_reserve_is_announced_and_needs_no_drain() -> None:
    before, after = cluster_of(NO_RESERVE), cluster_of("")
    facts = facts_of_running_agent(before)

    assert find_agent_change(after, after.host("h1"), facts) is None
    note, _service = agent.resources(after, after.host("h1"), facts)
    assert "keeps up to 2912 MB" in note.check
    assert len(agent.resources(after, after.host("h1"), facts_of_running_agent(after))) == 1, "only once"


@pytest.mark.parametrize(("more", "failures", "warnings"), [(NO_RESERVE, 1, 0), ("", 0, 1)])
def test_tasks_that_hold_the_reserve_are_only_a_warning(more: str, failures: int, warnings: int) -> None:
    cluster, probe, answer = cluster_of(more), agent.COMPONENT.probe, PrintedValues("n")
    if "tell reserves_memory yes" in probe.ask(cluster, cluster.host("h1")):
        answer.add_line("n reserves_memory yes")
    shortfall = SetAside(RESOURCE, "mem", "tasks need 2500 MB")
    with patch("mesosctl.tasks.common.set_aside.parse_items", return_value=(shortfall,)):
        state = probe.read(answer)

    assert len(state.set_aside) == failures
    assert len(list(probe.problems(state))) == failures
    assert len(list(agent.find_memory_warnings([HostStatus(host="h1", standings={Role.AGENT: state})]))) == warnings


@pytest.mark.parametrize(
    ("more", "total", "advice"),
    [
        (NO_RESERVE, 4096, "set `tasks: {reserve_server_memory: true}`"),
        ("distribution: preinstalled", 4096, "set `resources: {mem: 1280}` for this host"),
        (NO_RESERVE, 65536, ""),
        ("", 4096, ""),
        ("tasks: {reserve_server_memory: false}", 4096, ""),
        (f"{NO_RESERVE}\nmesos: {{agent: {{resources: {{mem: 1000}}}}}}", 4096, ""),
    ],
)
def test_check_warns_if_much_memory_is_promised_twice(more: str, total: int, advice: str) -> None:
    cluster, facts = cluster_of(more), replace(make_typical_facts("debian"), memory_mb=total)
    result = check_memory(HostView(cluster, cluster.host("h1"), {"h1": facts}, ClockOffset()))

    assert (result.severity, result.fix) == (Severity.WARNING if advice else Severity.OK, advice)
