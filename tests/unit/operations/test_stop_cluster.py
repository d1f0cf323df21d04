"""`stop-cluster` says what stops serving, and names a deadline only where tasks have one."""

from dataclasses import replace
from pathlib import Path

import pytest

from mesosctl.facts import make_typical_facts
from mesosctl.facts.mesos import MesosFacts, ServiceConfiguration
from mesosctl.inventory.load import load_inventory
from mesosctl.operations.hosts.while_stopped import describe_deadlines, describe_outages
from mesosctl.tasks.mesos.patience import FOREVER_SECONDS
from tests.helpers.toolkit.without_defaults import with_defaults_off
from tests.unit.operations.every_operation import hosts, master, mesosctl

__all__ = ["hosts", "master", "mesosctl"]  # fixtures

INVENTORY = with_defaults_off("""
name: demo
hosts:
  m1: {address: 192.0.2.1, roles: [zookeeper, master]}
  m2: {address: 192.0.2.2, roles: [marathon, ingress]}
  a1: {address: 192.0.2.3, roles: [agent]}
names: {enabled: true}
""")


@pytest.fixture
def cluster(tmp_path: Path):
    (tmp_path / "inventory.yaml").write_text(INVENTORY)
    return load_inventory(tmp_path / "inventory.yaml")


def facts(**mesos):
    return replace(make_typical_facts("debian"), mesos=MesosFacts(**mesos))


def test_a_whole_cluster_stops_serving_urls_and_vips(cluster):
    text = " ".join(describe_outages(cluster, cluster.hosts))
    assert "The ingress on m2 will stop serving" in text
    assert "VIPs will stop working on a1" in text
    assert "Marathon will start no task" in text
    assert "unreachable" not in text


def test_an_agent_that_stops_alone_has_its_instances_replaced(cluster):
    text = " ".join(describe_outages(cluster, [cluster.host("a1")]))
    assert "The agents on a1 will become unreachable" in text
    assert "ingress" not in text


@pytest.mark.parametrize(
    ("flag", "recorded", "deadline"),
    [
        ("5200weeks", {"t": FOREVER_SECONDS}, None),
        ("5200weeks", {}, "15 min"),  # of an earlier release, on an upgraded agent
        (None, {}, "15 min"),  # of Apache Mesos
        ("2hrs", {}, "2 h"),
        ("5200weeks", {"t": 300.0}, "5 min"),  # the flag has changed since the task's start
    ],
)
def test_the_deadline_of_a_task_is_the_one_that_it_started_with(cluster, flag, recorded, deadline):
    agent = ServiceConfiguration(flags={"recovery_timeout": flag} if flag else {})
    said = describe_deadlines(
        cluster, cluster.hosts, {"a1": facts(agent=agent, tasks=("t",), recovery_timeouts=recorded)}
    )
    assert [line.partition(" without")[0] for line in said] == (
        [f"1 task on a1 will end after {deadline}"] if deadline else []
    )


@pytest.mark.parametrize(
    ("flags", "stopping", "deadline"),
    [
        ({"failover_timeout": str(FOREVER_SECONDS)}, ["m2"], None),
        ({}, ["m2"], "After 7 d"),
        ({"failover_timeout": "60"}, ["m2"], "After 1 min"),
        ({"failover_timeout": "60"}, ["m1", "m2"], None),
    ],
)
def test_marathon_has_a_deadline_only_while_a_master_leads(cluster, flags, stopping, deadline):
    said = describe_deadlines(
        cluster, list(map(cluster.host, stopping)), {"m2": facts(marathon=ServiceConfiguration(flags=flags))}
    )
    assert [line.partition(" without")[0] for line in said] == ([deadline] if deadline else [])


def test_the_command_tells_both_even_with_yes(mesosctl, hosts):
    hosts["a1"].facts = facts(tasks=("t",))
    printed = mesosctl("stop-cluster -y")
    assert "Stopped agents will not check" in printed.out
    assert "warning: 1 task on a1 will end after 15 min" in printed.err
