"""What a first installation does about a host's bridges, routes, services, containers, limits and Java."""

import json
import subprocess
from dataclasses import replace
from ipaddress import IPv4Network
from pathlib import Path

import pytest

from mesosctl.facts import PackageFacts, docker, docker_start, make_typical_facts
from mesosctl.facts.answer import PrintedValues
from mesosctl.facts.java import JavaFacts
from mesosctl.facts.network import IpRoute, parse_interface
from mesosctl.model import Cluster, Host, Role
from mesosctl.model.system import Java
from mesosctl.resources.types import Command, File, Packages
from mesosctl.tasks.docker import bridge, engine, first_start, removal
from mesosctl.tasks.safety_checks import packages
from mesosctl.tasks.system import java, limits

HOST = Host(name="h", address="10.0.0.1", roles=frozenset({Role.AGENT, Role.ZOOKEEPER}), zookeeper_id=1)
CLUSTER = Cluster(name="c", path=Path("i"), state_dir=Path("s"), hosts=(HOST,))
DEBIAN, REDHAT = make_typical_facts("debian"), make_typical_facts("redhat")

GUESTS, FILTERED, ROUTES = "bridge br0 2", "filters_bridges 1", "routes 1"
DROPS, SITE_RULE = "forward_rule -P FORWARD DROP", "forward_rule -A FORWARD -s 10.1.0.0/16 -j DROP"
RULE, MODULE = "physdev", "modprobe"


def make_answer(*lines):
    answer = PrintedValues("n")
    for line in lines:
        answer.add_line(f"n {line}")
    return answer


def read_facts(*lines, settings=None, is_first=True):
    start = replace(docker_start.read(make_answer(*lines)), is_first=is_first)
    return replace(DEBIAN, docker_start=start, docker_engine=replace(DEBIAN.docker_engine, settings=settings))


def list_refusals(module, facts, cluster=CLUSTER):
    refusals = list(module.find_refusals(cluster, {"h": facts}))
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
        (read_facts(GUESTS, settings='{"userland-proxy": false}'), None, True),
        (read_facts(settings='{"firewall-backend": "nftables"}'), None, True),
        (read_facts(GUESTS, FILTERED, "firewalld_runs 1"), None, True),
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


@pytest.mark.parametrize(("path", "reloads"), [("/usr/bin/dockerd", ["systemctl daemon-reload"]), ("", [])])
def test_systemd_reads_the_drop_in_before_an_installed_docker_first_starts(path, reloads):
    facts = read_facts(GUESTS)
    resources = first_start.build_protection(
        CLUSTER, HOST, replace(facts, docker_engine=replace(facts.docker_engine, path=path))
    )
    assert [item.apply for item in resources if isinstance(item, Command)] == reloads


def test_an_edited_drop_in_is_kept():
    assert render_drop_in(read_facts(GUESTS, "bridges_drop_in bWluZQ==")) == "mine"


@pytest.mark.parametrize("is_running", [True, False])
@pytest.mark.parametrize(
    ("is_installed", "is_removable", "is_deleted"), [(False, False, True), (True, True, True), (True, False, False)]
)
def test_reset_keeps_the_drop_in_as_long_as_docker_is_installed(is_running, is_installed, is_removable, is_deleted):
    facts = read_facts(GUESTS)
    resources = first_start.build_protection(CLUSTER, HOST, facts)
    installed = replace(facts.docker_engine, path="/bin/sh" if is_installed else "/absent", running=is_running)
    undone = removal.adjust_resources(resources, replace(facts, docker_engine=installed))

    prelude = f"recorded() {{ :; }}; unpackages() {{ differs={'1' if is_removable else ''}; }}; "
    [reverted] = [item for item in undone if subprocess.run(["sh", "-c", prelude + item.check]).returncode == 0]
    assert reverted.revert.startswith("rm -f ") == is_deleted


def test_a_stuck_iptables_cannot_keep_docker_from_starting():
    [line] = [line for line in render_drop_in(read_facts(GUESTS, FILTERED)).splitlines() if "iptables" in line]
    assert line.startswith("ExecStartPre=-")
    assert line.count("timeout 10 iptables") == line.count("iptables") == 2


@pytest.mark.parametrize(("devices", "is_refused"), [(["eth0"], False), (["eth0", "wg0"], True)])
def test_a_host_that_routes_only_for_podman_is_protected_instead_of_refused(devices, is_refused):
    facts = read_facts(ROUTES, "bridge podman0 1", "forward_rule -A FORWARD -m comment --comment x -j NETAVARK_FORWARD")
    routes = tuple(IpRoute(IPv4Network("10.88.0.0/16"), name, direct=True) for name in ("podman0", *devices))
    facts = replace(facts, network=replace(facts.network, routes=routes))
    assert len(list_refusals(first_start, facts)) == is_refused
    assert ("-o podman0 -j ACCEPT" in render_drop_in(facts)) != is_refused


NFTABLES, AT_BOOT = {"firewall-backend": "nftables"}, "forwarding_at_boot 1"


@pytest.mark.parametrize(
    ("lines", "before", "after", "complaints"),
    [
        ([GUESTS], {}, {"icc": False}, ["with `icc: false`"]),
        ([GUESTS, "bridges_drop_in bWluZQ=="], {}, {"userland-proxy": False}, ["with `userland-proxy: false`"]),
        ([GUESTS], {}, {"log-level": "warn"}, []),
        ([GUESTS], {"icc": False}, {"log-level": "warn"}, []),
        ([GUESTS, FILTERED, DROPS], {}, {"icc": False}, []),
        (["bridge docker0 3"], {}, {"icc": False}, []),
        ([ROUTES], {}, {"log-level": "warn"}, []),
        ([ROUTES], {"ip-forward": False}, {"ip-forward": True}, ["routes traffic"]),
        ([DROPS], {}, NFTABLES, ["does not start", "policy DROP"]),
        ([AT_BOOT, DROPS], {}, NFTABLES, ["policy DROP"]),
        ([AT_BOOT], {}, NFTABLES, []),
        ([DROPS], NFTABLES, {"log-level": "warn"}, []),
    ],
)
def test_a_later_edit_is_refused_only_for_the_harm_that_it_adds(lines, before, after, complaints):
    cluster = replace(CLUSTER, docker=replace(CLUSTER.docker, settings=after))
    facts = read_facts(*lines, settings=json.dumps(before), is_first=False)
    refusals = list_refusals(first_start, facts, cluster)
    assert len(refusals) == len(complaints)
    assert all(words in refusal.text for words, refusal in zip(complaints, refusals, strict=True))


def test_a_later_edit_writes_no_drop_in():
    assert render_drop_in(read_facts(GUESTS, is_first=False)) == ""


def format_container(policy, name="retired", **changes):
    fields = {"Running": "false", "ExitCode": 0, "Name": f"/{name}", "RestartCount": 0, "HasBeenStartedBefore": "true"}
    fields |= {"HasBeenManuallyStopped": "false", "RestartPolicy": policy, "MaximumRetryCount": 0, **changes}
    words = " ".join(f"{key}:{value}" for key, value in fields.items())
    return f"stored_container {words} HostPort:8081 HostPort: File:/data root/hostconfig.json"


@pytest.mark.parametrize(
    ("line", "starts"),
    [
        (format_container("always", HasBeenManuallyStopped="true"), True),
        (format_container("always", HasBeenStartedBefore="false"), False),
        (format_container("always", name="mesos-0123abcd-0123-4567"), False),
        (format_container("unless-stopped"), True),
        (format_container("unless-stopped", HasBeenManuallyStopped="true"), False),
        (format_container("on-failure"), False),
        (format_container("on-failure", Running="true"), True),
        (format_container("on-failure", ExitCode=1), True),
        (format_container("on-failure", ExitCode=1, MaximumRetryCount=3, RestartCount=3), False),
    ],
)
def test_an_engine_whose_containers_would_start_is_refused(line, starts):
    refusals = list_refusals(first_start, read_facts(line))
    assert [refusal.id for refusal in refusals] == ["docker-dormant"] * starts
    for refusal in refusals:
        assert refusal.text.endswith("retired (port 8081, a random port)")
        assert "'/data root/hostconfig.json'" in refusal.fix


def test_woken_containers_are_not_the_sites_reason_to_keep_docker():
    answer = make_answer("docker_name retired", "docker_name new", "docker_woken retired other")
    assert docker.read(answer).site_containers == ("new",)


def test_a_service_that_a_package_would_replace_is_refused():
    files = (("haproxy", "/etc/init.d/haproxy"), ("haproxy", "/usr/sbin/haproxy"))
    [refusal] = list_refusals(packages, replace(DEBIAN, packages=PackageFacts(replaced_files=files)))
    assert refusal.id == "service-foreign"
    assert refusal.text.endswith("haproxy: /etc/init.d/haproxy, /usr/sbin/haproxy")


@pytest.mark.parametrize(("stated", "written"), [((), {"nproc"}), (("limits.nofile",), {"nofile", "nproc"})])
def test_a_sites_limit_stays_unless_the_inventory_states_it(stated, written):
    cluster = replace(CLUSTER, origins=replace(CLUSTER.origins, stated=frozenset(stated)))
    [file] = limits.resources(cluster, HOST, replace(DEBIAN, site_limits={"nofile": "/etc/security/limits.conf"}))
    assert {line.split()[2] for line in file.content.splitlines() if not line.startswith("#")} == written
    assert ("# Keeps nofile from /etc/security/limits.conf" in file.content) == (not stated)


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


JAVA_8 = add_java(DEBIAN, "1.8.0_392", replaceable="/j")
WITH_SECOND_JAVA = add_java(INSTALLED, "", zookeeper_home=OUR_HOME)


@pytest.mark.parametrize(
    ("package", "facts", "home", "advice"),
    [
        ("openjdk-17-jre-headless", WITH_SECOND_JAVA, "/usr/lib/jvm/java-17-openjdk-amd64", ""),
        ("temurin-17-jre", WITH_SECOND_JAVA, OUR_HOME, ""),
        ("none", WITH_SECOND_JAVA, "", ""),
        ("none", JAVA_8, "", ""),
        ("openjdk-17-jre-headless", add_java(INSTALLED, ""), "", ""),
        ("openjdk-17-jre-headless", DEBIAN, "", ""),
        ("openjdk-17-jre-headless", JAVA_8, "/usr/lib/jvm/java-17-openjdk-amd64", "update-alternatives"),
        ("temurin-17-jre", JAVA_8, "", "set java.package"),
        ("java-21-openjdk-headless", add_java(REDHAT, ""), "/usr/lib/jvm/jre-21-openjdk", ""),
    ],
)
def test_a_named_package_gets_the_same_protection(package, facts, home, advice):
    cluster = replace(CLUSTER, java=Java(package=package))
    assert java.find_java_home(cluster, HOST, facts) == home
    assert [advice in refusal.fix for refusal in list_refusals(java, facts, cluster)] == [True] * bool(advice)


def test_the_refusal_quotes_a_java_that_fails():
    [refusal] = list_refusals(java, add_java(DEBIAN, "", replaceable="/j", error="Module java.naming not found"))
    assert "Module java.naming not found" in refusal.text
