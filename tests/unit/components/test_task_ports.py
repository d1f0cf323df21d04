"""Where task ports are private, and what the operator is told.

tests/integration/networks/test_task_port_rules.py sends packets at the rules.
"""

from dataclasses import replace
from pathlib import Path

import pytest

from mesosctl.distribution.offline import requirements
from mesosctl.facts import Facts, firewall, make_typical_facts
from mesosctl.facts.answer import PrintedValues
from mesosctl.inspection.check import HostView
from mesosctl.inspection.check.clock import ClockOffset
from mesosctl.inspection.check.firewall import check_task_ports
from mesosctl.inventory.load import read_bytes
from mesosctl.model import Cluster
from mesosctl.resources.types import Resource
from mesosctl.tasks.firewall import task_port_filter
from mesosctl.tasks.firewall import task_port_policy as policy

SERVICE = "service mesos-task-ports"
NOT_PRIVATE = "task_ports: {private: null}"
UNMANAGED = f"{NOT_PRIVATE}\nfirewall: unmanaged"


def cluster_of(more: str = "", address: str = "203.0.113.5", agent: str = "roles: [agent]") -> Cluster:
    text = (
        "name: c\nhosts:\n  m1: {address: 192.0.2.1, roles: [zookeeper, master, marathon]}\n"
        f"  a1: {{address: '{address}', {agent}}}\n{more}\n"
    )
    loaded = read_bytes(text.encode(), Path("/nonexistent/inventory.yaml"), require_secrets=False)
    assert loaded.cluster, loaded.errors
    return loaded.cluster


def facts_of(*lines: str) -> Facts:
    answer = PrintedValues("n")
    for line in lines:
        answer.add_line(f"n {line}")
    return replace(make_typical_facts("debian"), firewall=firewall.read(answer))


def resources_of(cluster: Cluster, *lines: str, host: str = "a1") -> dict[str, Resource]:
    return {item.id: item for item in task_port_filter.resources(cluster, cluster.host(host), facts_of(*lines))}


@pytest.mark.parametrize(
    ("address", "interface", "is_filtered"),
    [
        ("203.0.113.5", "10.0.0.5/24 eth0", True),
        ("2001:db8::5", "fe80::5/64 eth0", True),
        ("10.0.0.5", "203.0.113.5/24 eth1", True),
        ("10.0.0.5", "2001:db8::5/64 eth0", True),
        ("10.0.0.5", "203.0.113.5", True),
        ("10.0.0.5", "100.64.0.5/32 tailscale0", False),
        ("10.0.0.5", "198.19.240.1/30 mesos-names", False),
        ("10.0.0.5", "198.51.100.1/24 docker0", False),
        ("fd00::5", "::1/128 lo", False),
    ],
)
def test_any_public_address_of_an_agent_counts(address: str, interface: str, is_filtered: bool) -> None:
    assert (SERVICE in resources_of(cluster_of(address=address), f"interface {interface}")) is is_filtered


def test_a_public_address_in_front_of_nat_counts_or_can_be_stated() -> None:
    assert SERVICE in resources_of(cluster_of(address="10.0.0.5", agent="roles: [agent], ssh: {address: 203.0.113.5}"))
    assert SERVICE in resources_of(cluster_of("task_ports: {private: always}", address="10.0.0.5"))


@pytest.mark.parametrize("more", [UNMANAGED, NOT_PRIVATE, "task_ports: {private: false}"])
def test_a_cluster_without_private_ports_gets_nothing_and_loses_the_rules(more: str) -> None:
    assert resources_of(cluster_of(more)) == {}
    assert list(resources_of(cluster_of(more), "task_port_rules ")) == [
        SERVICE,
        "no nftables table mesosctl_task_ports",
        f"file {task_port_filter.UNIT}",
        f"file {task_port_filter.RULES}",
    ]


def test_a_host_without_an_agent_gets_nothing() -> None:
    assert resources_of(cluster_of(), host="m1") == {}


def test_the_plan_says_who_is_admitted() -> None:
    purpose = resources_of(cluster_of())[f"file {task_port_filter.RULES}"].purpose

    assert purpose.action == "admit only the cluster's hosts and private networks to the task ports 31000-32000"
    assert not purpose.brief, "a long plan would hide it"


def test_an_unmanaged_firewall_gets_only_a_note() -> None:
    [note] = resources_of(cluster_of("firewall: unmanaged")).values()

    assert "31000-32000 are open to everybody" in note.check
    assert note.apply == ":"


def test_the_ports_of_the_hosts_services_and_of_the_web_stay_open() -> None:
    cluster = cluster_of(agent="roles: [agent, ingress], ssh: {port: 2222}, resources: {ports: '[79-9999]'}")
    ranges = policy.list_private_ranges(cluster, cluster.host("a1"))

    assert policy.format_ranges(ranges) == "79, 81-442, 444-2221, 2223-5050, 5052-9999"


def test_only_public_hosts_are_listed_so_that_a_private_one_joins_without_a_change() -> None:
    assert policy.list_admitted_networks(cluster_of(address="10.0.0.5")) == (*policy.PRIVATE_NETWORKS, "192.0.2.1")


def test_a_host_whose_address_is_unknown_gets_a_note() -> None:
    resources = resources_of(cluster_of(address="a1.example"), "interface 203.0.113.5/24 eth0")

    assert "do not admit a1" in resources["note about the task ports"].check


@pytest.mark.parametrize(
    ("more", "address", "advice"),
    [
        (NOT_PRIVATE, "203.0.113.5", "set `task_ports: {private: true}`"),
        (UNMANAGED, "203.0.113.5", "with `firewall: managed`"),
        ("firewall: unmanaged", "203.0.113.5", "block them in front of the host"),
        (NOT_PRIVATE, "10.0.0.5", None),
        ("", "203.0.113.5", None),
        ("task_ports: {private: false}", "203.0.113.5", None),
    ],
)
def test_check_warns_of_open_ports_unless_they_were_chosen(more: str, address: str, advice: str | None) -> None:
    cluster = cluster_of(more, address)
    results = check_task_ports(HostView(cluster, cluster.host("a1"), {"a1": facts_of()}, ClockOffset()))

    assert [advice in result.fix for result in results] == ([True] if advice else [])


@pytest.mark.parametrize(
    ("more", "address", "endpoint", "start"),
    [
        ("", "203.0.113.5", "203.0.113.5:31007", "203.0.113.5:31007 admits only the cluster's hosts"),
        ("", "2001:db8::5", "[2001:db8::5]:31007", "[2001:db8::5]:31007 admits only"),
        ("firewall: unmanaged", "203.0.113.5", "203.0.113.5:31007", "203.0.113.5:31007 is open"),
        ("", "203.0.113.5", "203.0.113.5:80", ""),
        ("", "10.0.0.5", "10.0.0.5:31007", ""),
        (NOT_PRIVATE, "203.0.113.5", "203.0.113.5:31007", ""),
    ],
)
def test_a_release_says_who_can_reach_a_public_address(more: str, address: str, endpoint: str, start: str) -> None:
    note = policy.describe_public_endpoints(cluster_of(more, address), [endpoint])

    assert note.startswith(start)
    assert bool(note) is bool(start)


@pytest.mark.parametrize(("more", "is_bundled"), [(NOT_PRIVATE, False), ("", True)])
def test_a_bundle_has_nftables_in_case_an_agent_has_a_second_address(more: str, is_bundled: bool) -> None:
    system = requirements.detect_system(make_typical_facts("debian"))
    components = requirements.add_required_packages(cluster_of(more, "10.0.0.5"), system).components

    assert (("nftables",) in components.values()) is is_bundled
