"""What a first installation does about a host's bridges, routes, unsaved firewall rules and Java."""

from __future__ import annotations

from dataclasses import replace
from ipaddress import IPv4Network
from pathlib import Path

import pytest

from mesosctl.facts import docker_start, make_typical_facts
from mesosctl.facts.answer import PrintedValues
from mesosctl.facts.java import JavaFacts
from mesosctl.facts.network import IpRoute, parse_interface
from mesosctl.model import Cluster, Host, Role
from mesosctl.resources.types import File, Packages
from mesosctl.tasks.docker import bridge, engine, first_start, removal
from mesosctl.tasks.system import java

HOST = Host(name="h", address="10.0.0.1", roles=frozenset({Role.AGENT, Role.ZOOKEEPER}), zookeeper_id=1)
CLUSTER = Cluster(name="c", path=Path("i"), state_dir=Path("s"), hosts=(HOST,))
DEBIAN, REDHAT = make_typical_facts("debian"), make_typical_facts("redhat")

GUESTS, FILTERED, ROUTES = "bridge br0 2", "filters_bridges 1", "routes 1"
DROPS, SITE_RULE = "forward_rule -P FORWARD DROP", "forward_rule -A FORWARD -s 10.1.0.0/16 -j DROP"
RULE, MODULE = "physdev", "modprobe"


def read_facts(*lines, settings=None):
    answer = PrintedValues("n")
    for line in lines:
        answer.add_line(f"n {line}")
    docker = replace(DEBIAN.docker_engine, settings=settings)
    return replace(DEBIAN, docker_start=docker_start.read(answer), docker_engine=docker)


def list_refusals(module, facts):
    refusals = list(module.find_refusals(CLUSTER, {"h": facts}))
    assert all(refusal.may_be_accepted for refusal in refusals)
    return refusals


def render_drop_in(facts):
    return "".join(
        item.content for item in first_start.build_protection(CLUSTER, HOST, facts) if isinstance(item, File)
    )


@pytest.mark.parametrize(
    ("facts", "protection", "is_refused"),
    [
        (read_facts(), None, False),
        (read_facts("bridge docker0 2", "bridge br-0123456789ab 2"), None, False),
        (read_facts(GUESTS), MODULE, False),
        (read_facts(GUESTS, DROPS, SITE_RULE, "firewalld_runs 1"), MODULE, False),
        (read_facts(GUESTS, settings='{"icc": false}'), None, True),
        (read_facts(GUESTS, FILTERED), RULE, False),
        (read_facts(GUESTS, FILTERED, "forward_rule -A FORWARD -j LIBVIRT_FWX"), RULE, False),
        (read_facts(GUESTS, FILTERED, DROPS), None, False),
        (
            read_facts(GUESTS, FILTERED, DROPS, f"forward_rule -A FORWARD -i br0 {first_start.BRIDGED_RULE}"),
            RULE,
            False,
        ),
        (read_facts(GUESTS, FILTERED, "forwarding_at_boot 1"), None, False),
        (read_facts(GUESTS, FILTERED, SITE_RULE), None, True),
        (read_facts(GUESTS, FILTERED, "forward_rule unreadable"), None, True),
        (read_facts("bridge br0 1", FILTERED, SITE_RULE), None, False),
        (replace(read_facts(GUESTS), init="script"), None, True),
        (read_facts(ROUTES), None, True),
        (read_facts(ROUTES, "forwarding_at_boot 1", "forwarding_at_boot 0"), None, True),
        (read_facts(ROUTES, "forwarding_at_boot 0", "forwarding_at_boot 1"), None, False),
        (read_facts(ROUTES, DROPS), None, False),
        (read_facts(ROUTES, settings='{"ip-forward": false}'), None, False),
    ],
)
def test_forwarded_traffic_is_protected_or_the_run_is_refused(facts, protection, is_refused):
    assert [word for word in (RULE, MODULE) if word in render_drop_in(facts)] == ([protection] if protection else [])
    assert [refusal.id for refusal in list_refusals(first_start, facts)] == ["docker-forwarding"] * is_refused


def test_a_router_with_guests_learns_of_both_dangers_before_it_accepts_them():
    routing, bridging = list_refusals(first_start, read_facts(ROUTES, GUESTS, FILTERED, SITE_RULE))
    assert "routes traffic" in routing.text
    assert "guests on br0" in bridging.text


def test_the_drop_in_is_written_before_the_package_starts_docker():
    first, *others = engine.resources(CLUSTER, HOST, read_facts(GUESTS))
    assert first.id.endswith("mesosctl-bridges.conf")
    assert [item.may_go_early for item in others if isinstance(item, Packages)] == [False]


def test_an_edited_drop_in_is_kept():
    assert render_drop_in(read_facts(GUESTS, "bridges_drop_in bWluZQ==")) == "mine"


@pytest.mark.parametrize("is_ours", [True, False])
def test_reset_deletes_the_drop_in_only_together_with_the_engine(is_ours):
    resources = first_start.build_protection(CLUSTER, HOST, read_facts(GUESTS))
    undone = removal.adjust_resources(resources, replace(DEBIAN.docker_engine, running=True, ours=is_ours))
    assert any(isinstance(item, File) for item in undone) == is_ours


def read_firewalld(*running):
    saved = ("  services: ssh", "  ports: 80/tcp", "  rich rules: ")
    lines = ("public (active)", "  interfaces: eth0", *saved, *running, "%permanent", "public", *saved)
    return read_facts(*(f"reloaded_zone {line}" for line in lines))


def test_saved_rules_cause_neither_a_refusal_nor_a_warning():
    assert list_refusals(first_start, read_firewalld()) == []
    assert first_start.build_protection(CLUSTER, HOST, read_firewalld()) == []


def test_an_unsaved_port_is_refused_with_the_command_that_saves_it():
    [refusal] = list_refusals(first_start, read_firewalld("work", "  ports: 80/tcp"))
    assert "`sudo firewall-cmd --permanent --zone=work --add-port=80/tcp`" in refusal.fix


def test_a_port_that_is_open_to_one_client_counts_too():
    rule = 'rule family="ipv4" source address="10.9.9.9" port port="22" protocol="tcp" accept'
    [refusal] = list_refusals(first_start, read_firewalld(f"\t{rule}"))
    assert f"--add-rich-rule='{rule}'" in refusal.fix


@pytest.mark.parametrize(
    ("route", "enabled", "chosen"),
    [
        ("172.16.0.0/14", (), IPv4Network("172.20.0.0/16")),
        ("172.17.0.0/16", (), IPv4Network("172.18.0.0/16")),
        ("172.17.0.0/16", ("mesos-agent",), None),
        ("10.5.0.0/16", (), None),
        ("128.0.0.0/1", (), None),
    ],
)
def test_a_new_bridge_avoids_static_routes(route, enabled, chosen):
    routes = (IpRoute(IPv4Network(route), "eth0", direct=False),)
    network = replace(DEBIAN.network, interfaces=(parse_interface("10.0.0.1/24 eth0"),), routes=routes)
    facts = replace(DEBIAN, network=network, enabled=frozenset(enabled))
    assert bridge.choose_bridge_network(CLUSTER, HOST, facts) == chosen


def test_an_unsaved_ban_causes_only_a_warning():
    facts = read_firewalld('\trule family="ipv4" source address="10.9.9.9" reject')
    [note] = first_start.build_protection(CLUSTER, HOST, facts)
    assert "10.9.9.9" in note.check
    assert list_refusals(first_start, facts) == []


def test_a_firewalld_that_does_not_answer_is_refused():
    assert [item.id for item in list_refusals(first_start, read_facts("firewalld_unreadable 1"))] == [
        "firewall-unsaved"
    ]


def add_java(facts, version, **fields):
    return replace(facts, java=JavaFacts(path="/usr/bin/java", version=version, **fields))


INSTALLED = replace(DEBIAN, enabled=frozenset({"zookeeper"}))
OUR_HOME = "/usr/lib/jvm/default-java"


@pytest.mark.parametrize(
    ("facts", "has_package", "home", "is_refused"),
    [
        (DEBIAN, True, "", False),
        (add_java(DEBIAN, "11.0.2", replaceable="/j"), False, "", False),
        (add_java(REDHAT, "1.8.0_392", replaceable="/j"), False, "", False),
        (add_java(REDHAT, "", replaceable="/j"), True, "/usr/lib/jvm/jre-17-openjdk", True),
        (add_java(DEBIAN, "1.8.0_392", replaceable="/j"), True, OUR_HOME, True),
        (add_java(DEBIAN, "1.8.0_392"), True, OUR_HOME, False),
        (INSTALLED, True, "", False),
        (add_java(INSTALLED, "1.8.0_392", replaceable="/j"), False, "", False),
        (add_java(INSTALLED, "", zookeeper_home=OUR_HOME), True, OUR_HOME, False),
        (add_java(replace(INSTALLED, installed_packages=frozenset({"default-jre-headless"})), ""), True, "", False),
    ],
)
def test_a_host_keeps_its_java(facts, has_package, home, is_refused):
    assert bool(java.resources(CLUSTER, HOST, facts)) == has_package
    assert java.find_java_home(CLUSTER, HOST, facts) == home
    assert [refusal.id for refusal in list_refusals(java, facts)] == ["java-replaced"] * is_refused
