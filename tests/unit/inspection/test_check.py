"""The preflight check: tables of facts, and what is found in them."""

import os
import re
import shutil
import subprocess
import time
from dataclasses import replace
from ipaddress import IPv4Network
from pathlib import Path
from typing import Any

import pytest

from mesosctl import engine
from mesosctl.engine import deep_facts
from mesosctl.engine.deep_facts import list_data_folders
from mesosctl.engine.gather import FactsReader
from mesosctl.facts import Facts, ListeningPort, Mount, make_typical_facts
from mesosctl.facts.docker import DockerFacts
from mesosctl.facts.extras import Extra, mark_not_gathered
from mesosctl.facts.firewall import FirewallFacts
from mesosctl.facts.java import JavaFacts
from mesosctl.facts.network import Interface, IpRoute, NetworkFacts
from mesosctl.facts.ownership import OwnershipFacts
from mesosctl.facts.package_sources import SourceFacts, SourceResult
from mesosctl.facts.proxy import ProxyFacts, ProxyOverride, ProxyTrial, TrialResult
from mesosctl.facts.root_login import RootLogin
from mesosctl.facts.ssh import SshFacts
from mesosctl.facts.zookeeper import DataDirectory, ZooKeeperFacts
from mesosctl.inspection.check import CHECKS, get_check_id, repair
from mesosctl.inspection.check.all_checks import run_all_checks, run_fault_checks
from mesosctl.inspection.doctor import causes
from mesosctl.model import (
    Authentication,
    Cluster,
    Credentials,
    DockerSettings,
    Host,
    Java,
    MarathonSettings,
    Mesos,
    MesosAgent,
    MesosMaster,
    Proxy,
    ProxyUrl,
    Role,
    Secret,
    SelinuxMode,
    TaskLimits,
    Zookeeper,
)
from mesosctl.model.report import HostFailure
from mesosctl.problems import Problem, Severity
from mesosctl.problems.ids import preflight
from mesosctl.resources.types import Block, Packages, Service
from mesosctl.support.expiry import Expiry
from mesosctl.tasks import ports, safety_checks

SERVER = frozenset({Role.ZOOKEEPER, Role.MASTER, Role.MARATHON})
HOSTS = (
    Host(name="m1", address="10.0.0.1", roles=SERVER, zookeeper_id=1),
    Host(name="m2", address="10.0.0.2", roles=SERVER, zookeeper_id=2),
    Host(name="a1", address="10.0.0.3", roles=frozenset({Role.AGENT})),
)
NAMES = {host.name: (host.address,) for host in HOSTS}
GOOD = replace(
    make_typical_facts("debian"),
    memory_mb=8192,
    disk_free_mb={"/": 50000},
    java=JavaFacts(path="/usr/bin/java", version="17.0.9"),
    docker="20.10.24",
    cgroup="v2",
    time_synchronised=True,
    time_service="chronyd active",
    names=NAMES,
    sources=SourceFacts(own=(SourceResult(address="http://mirror.example/debian"),)),
    listeners=(ListeningPort(22, "0.0.0.0", "sshd", 10),),
)

OF_THE_CLUSTER = (
    "proxy-notes",
    "authentication",
    "zookeeper-tls",
    "hardening-keys",
    "mixed-roles",
    "agent-secrets",
    "volume-trash",
    "defaults",
)


def cluster(**changes: Any) -> Cluster:
    return Cluster(name="c", hosts=HOSTS, path=Path("inventory.yaml"), state_dir=Path("state"), **changes)


def look(host: str, made: Cluster | None = None, **changes: Any) -> dict[str, list[Problem]]:
    """The findings on a host whose facts differ from good ones, by check."""
    everyone = {item.name: GOOD for item in HOSTS} | {host: replace(GOOD, **changes)}
    found: dict[str, list[Problem]] = {}
    for finding in run_all_checks(made or cluster(), everyone, {}):
        if finding.where == host:
            found.setdefault(get_check_id(finding), []).append(finding)
    return found


def test_good_hosts_have_nothing_but_ok_in_the_order_of_the_checks() -> None:
    found = [finding for finding in run_all_checks(cluster(), {host.name: GOOD for host in HOSTS}, {}) if finding.where]
    assert {finding.severity for finding in found} == {Severity.OK}
    of_hosts = [check for check in CHECKS if check not in (*OF_THE_CLUSTER, "proxy", "proxy-override")]
    assert [finding.id for finding in found if finding.where == "m1"] == of_hosts


def test_package_sources_are_reported_as_untested_on_every_host_after_a_refused_login() -> None:
    proxied = replace(cluster(), proxy=Proxy(http=ProxyUrl(scheme="http", host="proxy", port=3128)))
    facts = {host.name: replace(GOOD, sources=SourceFacts()) for host in HOSTS}
    facts["m1"] = replace(facts["m1"], **tried(TrialResult.REFUSED))

    results = [result for result in run_all_checks(proxied, facts, {}) if result.id == "package-source"]
    assert ["not tested" in result.text for result in results] == [True] * len(HOSTS)


def test_doctor_gets_all_its_findings_without_the_prerequisites() -> None:
    whole = {host.name: GOOD for host in HOSTS}
    fewer = {name: mark_not_gathered(GOOD, Extra.PREREQUISITES, Extra.SOURCES) for name in whole}
    of_doctor = causes.CHECK_TITLES.keys() - {"ssh", "sudo"}  # these fail only where there are no facts
    assert set(run_fault_checks(cluster(), fewer, {})) == {
        finding for finding in run_all_checks(cluster(), whole, {}) if finding.id in of_doctor
    }


@pytest.mark.parametrize(("hosts_ahead", "said"), [(-7200.0, "2 h ahead of"), (600.0, "10 min behind"), (30.0, None)])
def test_the_control_machines_clock_is_compared_with_the_hosts(hosts_ahead: float, said: str | None) -> None:
    everyone = {host.name: replace(GOOD, clock=hosts_ahead) for host in HOSTS}
    results = [result for result in run_all_checks(cluster(), everyone, {}) if result.id == "clock-skew"]
    wrong = [(result.severity, result.text.partition(" the hosts")[0]) for result in results if not result.hosts]
    assert wrong == ([(Severity.WARNING, f"this machine's clock is {said}")] if said else [])
    assert {result.severity for result in results if result.hosts} == {Severity.OK}


class TestAuthentication:
    SECRET = Secret("env:S", "s")

    def finding(self, **changes: Any) -> Problem:
        found = run_all_checks(cluster(**changes), {host.name: GOOD for host in HOSTS}, {})
        return next(finding for finding in found if finding.id == "authentication")

    def test_an_open_cluster(self) -> None:
        found = self.finding()
        assert (found.where, found.severity) == ("", Severity.WARNING)
        assert "2181 (ZooKeeper's clients) can change any app" in found.text
        assert "5050 (the master), 5051 (the agent) or 8080 (Marathon) can run commands" in found.text

    def test_only_open_ports_are_named(self) -> None:
        mesos = Mesos(authentication=Authentication(credentials={"ops": self.SECRET}))
        zookeeper = Zookeeper(credentials=Credentials("mesos", self.SECRET))
        found = self.finding(mesos=mesos, zookeeper=zookeeper)
        assert re.findall(r"\d{4,}", found.text) == ["8080"]
        closed = self.finding(
            mesos=mesos, zookeeper=zookeeper, marathon=MarathonSettings(flags={"http_credentials": "ops:secret"})
        )
        assert closed.severity is Severity.OK


HELD = (*GOOD.listeners, ListeningPort(8080, "*", "nginx", 99))
EXPIRES = int(time.time()) + 86_400
OTHER_ID = ZooKeeperFacts(
    config="read",
    ours=True,
    settings={"dataDir": "/var/lib/zookeeper"},
    directories={"/var/lib/zookeeper": DataDirectory(path="/var/lib/zookeeper", snapshots=True, myid="7")},
)
NOEXEC = Mount("/srv", frozenset({"rw", "noexec"}))
BRIDGED = {
    "docker_engine": DockerFacts(running=True),
    "network": NetworkFacts(routes=(IpRoute(IPv4Network("10.0.0.0/16"), "docker0", True),)),
}
OVERRIDE = ProxyOverride(tool="apt", path="/etc/apt/apt.conf", message="apt.conf wins", fix="edit it")


def at(*addresses: str) -> NetworkFacts:
    return NetworkFacts(interfaces=tuple(Interface("eth0", address, 24) for address in addresses))


def tried(result: TrialResult) -> dict[str, Any]:
    return {"proxy": ProxyFacts(trials=(ProxyTrial(proxy="p", result=result, message="the answer", fix="the fix"),))}


def with_operator_key(login_method: str, **sshd_settings: str) -> dict[str, object]:
    return {
        "ssh": SshFacts(login_method=login_method, operator_keys={"root": ("ssh-ed25519 AAAAanna",)}),
        "root_login": RootLogin({keyword: (value,) for keyword, value in sshd_settings.items()}),
    }


TABLE: list[tuple[str, str, dict[str, Any], Severity, str]] = [
    # check, host, facts that differ, severity, what the message says
    ("lock", "m1", {"lock": f"R1 C {EXPIRES} 1 ann@box"}, Severity.WARNING, "ann@box is working on it"),
    ("lock", "m1", {"lock": "R1 C 1000 1 ann@box"}, Severity.OK, "expired"),
    ("address", "m1", {"network": at("10.9.0.1")}, Severity.OK, "reach it at 10.9.0.1"),
    ("address", "m1", {"network": at("10.9.0.1", "10.8.0.1")}, Severity.ERROR, "it has 10.9.0.1, 10.8.0.1"),
    ("docker-network", "a1", BRIDGED, Severity.ERROR, "m1 (10.0.0.1)"),
    ("mounts", "m1", {"mounts": {"/usr": Mount("/usr", frozenset({"ro"}))}}, Severity.ERROR, "read-only"),
    ("mounts", "a1", {"mounts": {"/opt": NOEXEC}}, Severity.ERROR, "installed in /opt"),
    ("mounts", "a1", {"mounts": {"/var/lib/mesos/agent": NOEXEC}}, Severity.WARNING, "status 126"),
    ("mounts", "m1", {"mounts": {"/var/lib/mesos": NOEXEC}}, Severity.OK, "writable"),
    ("sudo", "m1", {"sudo_logs_input": True}, Severity.WARNING, "log_input"),
    ("certificates", "m1", {"certificates": (Expiry("host", EXPIRES + 90 * 86_400),)}, Severity.OK, "valid until"),
    (
        "certificates",
        "m1",
        {"certificates": (Expiry("authority", EXPIRES),)},
        Severity.WARNING,
        "authority expires",
    ),
    ("certificates", "a1", {"certificates": (Expiry("host", 1000),)}, Severity.ERROR, "expired on 1970-01-01"),
    ("python", "a1", {"replaced_python": "/usr/bin/python3.10"}, Severity.ERROR, "python3.10, was removed"),
    ("names", "m1", {"cloud_init_hosts": True}, Severity.WARNING, "cloud-init rewrites"),
    ("names", "m1", {"names": {"m1": ()}, "enabled": frozenset({"marathon"})}, Severity.ERROR, "m1 no longer"),
    ("names", "m1", {"names": {"a1": ()}, "enabled": frozenset({"marathon"})}, Severity.OK, "not resolve yet"),
    ("os", "m1", {"family": "", "os_id": "arch"}, Severity.ERROR, "arch"),
    ("os", "m1", {"os_id": "centos", "os_version": "7"}, Severity.WARNING, "mirrors"),
    ("os", "m1", {"package_manager": ""}, Severity.ERROR, "no apt, dnf or yum"),
    ("tools", "a1", {"missing_programs": frozenset({"tar"})}, Severity.WARNING, "not installed yet: tar"),
    ("hardening", "a1", {"hardening": frozenset({"fapolicyd", "fips"})}, Severity.WARNING, "FIPS mode is on"),
    ("python", "a1", {"pythons": ()}, Severity.WARNING, "python3.11 is not installed yet"),
    ("python", "a1", {"os_version": "11", "pythons": (("/usr/bin/python3.9", "3.9.2"),)}, Severity.ERROR, "3.9.2"),
    ("python", "a1", {"pythons": (("/opt/python3.13", "3.13.1"),)}, Severity.OK, "3.13.1"),
    ("java", "m1", {"java": JavaFacts()}, Severity.OK, "will be installed"),
    ("java", "m1", {"java": JavaFacts(path="/usr/bin/java")}, Severity.OK, "beside the host's own"),
    (
        "java",
        "m1",
        {"java": JavaFacts(path="/usr/bin/java"), "enabled": frozenset({"zookeeper"})},
        Severity.WARNING,
        "does not start",
    ),
    ("java", "a1", {"java": JavaFacts(version="1.7.0_80")}, Severity.OK, "not needed"),
    ("docker", "a1", {"docker": ""}, Severity.OK, "will be installed"),
    ("docker", "m1", {"docker": ""}, Severity.OK, "not needed"),
    ("memory", "m1", {"memory_mb": 1024}, Severity.WARNING, "1024 MB; the host's roles need about 2176 MB"),
    ("memory", "a1", {"memory_mb": 1024}, Severity.OK, "768"),
    ("disk", "m1", {"disk_free_mb": {"/": 50000, "/var": 300}}, Severity.ERROR, "300 MB free in /var"),
    ("disk", "m1", {"disk_free_mb": {"/": 1500}}, Severity.WARNING, "1500 MB"),
    ("disk", "m1", {"disk_free_mb": {}}, Severity.WARNING, "does not report"),
    ("cgroups", "a1", {"cgroup": ""}, Severity.ERROR, "no control groups"),
    ("cgroups", "m1", {"cgroup": ""}, Severity.OK, "not needed"),
    ("cgroups", "a1", {}, Severity.OK, "v2"),
    ("cgroups", "a1", {"memory_cgroup": False}, Severity.OK, "v2"),
    ("operator-key", "a1", with_operator_key("certificate"), Severity.WARNING, "uses a certificate"),
    ("operator-key", "a1", with_operator_key("second-factor"), Severity.WARNING, "uses a second factor"),
    ("operator-key", "a1", with_operator_key("key", trustedusercakeys="/ca"), Severity.WARNING, "uses a certificate"),
    ("operator-key", "a1", with_operator_key("key", gssapiauthentication="yes", keytab=""), Severity.WARNING, "Kerb"),
    ("operator-key", "a1", with_operator_key("key", gssapiauthentication="yes"), Severity.OK, "logs in as root"),
    ("operator-key", "a1", with_operator_key("shared-connection"), Severity.OK, "logs in as root"),
    (
        "operator-key",
        "a1",
        with_operator_key("second-factor", authenticationmethods="publickey,keyboard-interactive"),
        Severity.OK,
        "logs in as root",
    ),
    (
        "docker-mtu",
        "a1",
        {
            "network": NetworkFacts(default_route_devices=frozenset({"eth0"}), mtu_by_device={"eth0": 1400}),
            "docker_engine": DockerFacts(settings="{}"),
        },
        Severity.WARNING,
        "eth0 has 1400",
    ),
    ("start-scripts", "a1", {"root_login": RootLogin({"permitrootlogin": ("no",)})}, Severity.WARNING, "will not work"),
    ("firewall", "a1", {"firewall": FirewallFacts(ufw=True)}, Severity.WARNING, "31000-32000 (the tasks)"),
    ("selinux", "m1", {"selinux": "enforcing"}, Severity.WARNING, "enforcing, not permissive"),
    ("selinux", "m1", {"selinux": "disabled"}, Severity.WARNING, "needs a reboot"),
    ("selinux", "m1", {"selinux": "permissive"}, Severity.OK, "permissive"),
    ("clock-skew", "m1", {"clock": 3.5}, Severity.ERROR, "3.5 s ahead of the median of 3 hosts; the limit is 2 s"),
    ("clock-skew", "m1", {"clock": -90.0}, Severity.ERROR, "90.0 s behind"),
    ("clock-skew", "m1", {"clock": 1.9}, Severity.OK, "1.9 s"),
    (
        "time-sync",
        "m1",
        {"time_synchronised": False},
        Severity.WARNING,
        "chronyd is running, but the clock is not synchronised",
    ),
    ("time-sync", "m1", {"time_synchronised": False, "container": True}, Severity.OK, "container"),
    ("time-sync", "m1", {"time_synchronised": None, "time_service": ""}, Severity.WARNING, "no time service"),
    (
        "time-sync",
        "m1",
        {"time_synchronised": None, "time_service": "ntp failed"},
        Severity.WARNING,
        "ntp is failed",
    ),
    ("time-sync", "m1", {"time_synchronised": None}, Severity.OK, "chronyd runs"),
    ("names", "m1", {"names": NAMES | {"a1": ("10.6.6.6",)}}, Severity.WARNING, "a1 is 10.6.6.6 here, 10.0.0.3"),
    ("names", "m1", {"names": NAMES | {"a1": ("10.6.6.6", "10.0.0.3")}}, Severity.WARNING, "a1 is 10.6.6.6"),
    ("names", "m1", {"names": NAMES | {"m1": ("127.0.1.1",)}}, Severity.OK, "all 3"),
    ("names", "m1", {"names": NAMES | {"a1": ()}}, Severity.OK, "bootstrap will add"),
    ("ports", "m1", {"listeners": HELD}, Severity.ERROR, "8080 (Marathon) is in use by nginx, process 99"),
    ("ports", "a1", {"listeners": HELD}, Severity.OK, "5051 free"),
    (
        "ports",
        "m1",
        {"listeners": (ListeningPort(5050, "00000000", "", 0),)},
        Severity.WARNING,
        "an unknown process",
    ),
    (
        "ports",
        "m1",
        {"listeners": (ListeningPort(22, "*", "dropbear", 7),)},
        Severity.ERROR,
        "22 (sshd) is in use by dropbear",
    ),
    (
        "node-ports",
        "a1",
        {"port_probes": {("10.0.0.1", 2181): "silent"}},
        Severity.ERROR,
        "no connection to m1:2181",
    ),
    ("node-ports", "a1", {"port_probes": {("10.0.0.1", 2181): "refused"}}, Severity.OK, "0 connections"),
    (
        "node-ports",
        "m1",
        {"port_probes": {("10.0.0.3", 22): "refused"}},
        Severity.ERROR,
        "although a program is listening",
    ),
    ("node-ports", "m1", {"port_probes": {("10.0.0.3", 22): "open"}}, Severity.OK, "1 connection"),
    ("proxy", "m1", tried(TrialResult.REFUSED), Severity.ERROR, "the answer"),
    ("proxy", "m1", tried(TrialResult.UNSUPPORTED), Severity.ERROR, "the answer"),
    ("proxy", "m1", tried(TrialResult.BLOCKED), Severity.ERROR, "the answer"),
    ("proxy", "m1", tried(TrialResult.WRONG_SCHEME), Severity.ERROR, "the answer"),
    ("proxy", "m1", tried(TrialResult.UNREACHABLE), Severity.WARNING, "the answer"),
    ("proxy-override", "m1", {"proxy": ProxyFacts(overrides=(OVERRIDE,))}, Severity.WARNING, "apt.conf wins"),
    ("package-source", "m1", {"sources": SourceFacts()}, Severity.WARNING, "no package sources"),
    (
        "package-source",
        "m1",
        {"sources": SourceFacts(own=(SourceResult(address="http://m/x", error="Connection refused"),))},
        Severity.ERROR,
        "Connection refused",
    ),
    ("safety", "m1", {"zookeeper": OTHER_ID}, Severity.ERROR, "has the id 7 in /var/lib/zookeeper/myid"),
]


@pytest.mark.parametrize(("check", "host", "facts", "severity", "says"), TABLE)
def test_findings_follow_from_facts(
    check: str, host: str, facts: dict[str, Any], severity: Severity, says: str
) -> None:
    found = [finding for finding in look(host, **facts)[check] if finding.severity is severity]
    assert len(found) == 1
    assert says in found[0].text
    assert bool(found[0].fix) == (severity is not Severity.OK)


def test_every_check_has_a_case_that_is_not_in_order() -> None:
    tried = {check for check, _, _, severity, _ in TABLE if severity is not Severity.OK}
    assert tried == set(CHECKS) - {"ssh", "docker", *OF_THE_CLUSTER}


class TestSafety:
    """The safety checks of bootstrap, whichever there are."""

    def findings(self, monkeypatch: pytest.MonkeyPatch, *refusals: Problem, **changes: Any) -> list[Problem]:
        monkeypatch.setattr(safety_checks, "find_refusals", lambda *_, **__: list(refusals))
        everyone = {host.name: replace(GOOD, **changes) for host in HOSTS}
        return [finding for finding in run_all_checks(cluster(), everyone, {}) if get_check_id(finding) == "safety"]

    def test_each_host_that_is_named_has_a_finding(self, monkeypatch: pytest.MonkeyPatch) -> None:
        found = self.findings(monkeypatch, Problem("some-rule", ("m2", "a1"), "its data would go", "keep it"))
        assert [(finding.where, finding.severity, finding.id) for finding in found] == [
            ("m1", Severity.OK, "safety"),
            ("m2", Severity.ERROR, "some-rule"),
            ("a1", Severity.ERROR, "some-rule"),
        ]
        assert (found[1].text, found[1].fix) == ("its data would go", "keep it")

    def test_findings_about_the_cluster_have_no_host(self, monkeypatch: pytest.MonkeyPatch) -> None:
        refusal = Problem("some-rule", (), "all would go", "wait", may_be_accepted=True)
        [finding] = self.findings(monkeypatch, refusal)
        assert (finding.where, finding.fix) == ("", "wait; to do it anyway: mesosctl bootstrap --accept some-rule")

    def test_a_limited_check_knows_of_the_other_members(self, monkeypatch: pytest.MonkeyPatch) -> None:
        monkeypatch.setattr(
            safety_checks,
            "find_refusals",
            lambda cluster, facts, servers, changes_members: [
                Problem("seen", (), " ".join(sorted({**servers, **facts})), "x")
            ],
        )
        found = run_all_checks(cluster(), {"m2": GOOD}, {}, {"m1": GOOD})
        assert {finding.where for finding in found} == {"m2", ""}
        assert found[-1].text == "m1 m2"

    def test_an_error_is_reported_once(self) -> None:
        found = look("a1", os_version="11", pythons=(("/usr/bin/python3.9", "3.9.2"),))
        assert found["python"][0].severity is Severity.ERROR
        assert "safety" not in found


def test_a_port_is_fine_with_the_clusters_own_service() -> None:
    mine = (ListeningPort(2181, "*", "java", 7), ListeningPort(5050, "*", "mesos-master", 8), *GOOD.listeners)
    ours = OwnershipFacts(own_ports=frozenset({2181, 5050}))
    assert [finding.severity for finding in look("m1", listeners=mine, ownership=ours)["ports"]] == [Severity.OK]
    other = look("m1", listeners=mine, ownership=OwnershipFacts(own_ports=frozenset({5050})))["ports"]
    assert "2181 (ZooKeeper's clients) is in use by java, process 7" in other[0].text


def test_a_loopback_listener_is_not_mistaken_for_a_firewall() -> None:
    everyone = {host.name: GOOD for host in HOSTS}
    everyone["a1"] = replace(GOOD, listeners=(ListeningPort(5051, "127.0.0.1", "mesos-agent", 5),))
    everyone["m1"] = replace(GOOD, port_probes={("10.0.0.3", 5051): "refused"})
    found = [item for item in run_all_checks(cluster(), everyone, {}) if (item.id, item.where) == ("node-ports", "m1")]
    assert [item.severity for item in found] == [Severity.OK]


@pytest.mark.parametrize(
    ("made", "host", "facts", "check", "says"),
    [
        (cluster(java=Java(package="none")), "m1", {"java": JavaFacts()}, "java", "java.package is none"),
        (cluster(java=Java(package="none")), "m1", {"java": JavaFacts(version="1.7.0_80")}, "java", "too old"),
        (cluster(docker=DockerSettings(source="none")), "a1", {"docker": ""}, "docker", "docker.source is none"),
        (cluster(hosts_file=False), "m1", {"names": {"a1": ()}}, "names", "a1 cannot be resolved"),
    ],
)
def test_contradictions_to_the_inventory_are_errors(
    made: Cluster, host: str, facts: dict[str, Any], check: str, says: str
) -> None:
    [finding] = look(host, made, **facts)[check]
    assert finding.severity is Severity.ERROR
    assert says in finding.text


def test_an_agent_without_the_docker_containerizer_needs_none() -> None:
    made = cluster(docker=DockerSettings(source="none"), mesos=Mesos(agent=MesosAgent(containerizers=("mesos",))))
    assert look("a1", made, docker="")["docker"][0].severity is Severity.OK


@pytest.mark.parametrize(
    ("cause", "checks"), [("refused", ["ssh"]), ("host-key-changed", ["ssh"]), ("sudo-password", ["ssh", "sudo"])]
)
def test_a_host_that_cannot_be_asked(cause: str, checks: list[str]) -> None:
    failure = HostFailure(cause=cause, message="what was seen", fix="what to do")
    found = [item for item in run_all_checks(cluster(), {"m2": GOOD}, {"m1": failure}) if item.where == "m1"]
    assert [item.id for item in found] == checks
    assert found[-1].severity is Severity.ERROR
    assert found[-1].text == f"{cause}: what was seen"
    assert found[-1].fix == "what to do"


def test_a_host_that_is_down_is_not_blamed_on_a_firewall() -> None:
    facts = replace(GOOD, port_probes={("10.0.0.2", 2888): "silent"})
    found = run_all_checks(cluster(), {"m1": facts}, {"m2": HostFailure(cause="timeout", message="")})
    assert [item.severity for item in found if item.id == "node-ports"] == [Severity.OK]


def test_java_releases() -> None:
    assert [JavaFacts(version=text).release for text in ("1.8.0_392", "17.0.21.1", "11", "odd")] == [8, 17, 11, 0]


def test_callers_of_the_ports() -> None:
    made = cluster()
    assert {(other.name, port.number) for other, port in ports.list_outgoing_connections(made, HOSTS[2])} == {
        (name, number) for name in ("m1", "m2") for number in (2181, 5050)
    }
    assert {port.number for other, port in ports.list_outgoing_connections(made, HOSTS[0]) if other.name == "m2"} == {
        22, 2181, 2888, 3888, 5050, 8080,
    }  # fmt: skip


class TestRepair:
    def resources(self, host: str, made: Cluster | None = None, **changes: Any) -> list[object]:
        made = made or cluster()
        facts = {host: replace(GOOD, **changes)}
        step = repair.plan_repairs(made, facts, run_all_checks(made, facts, {}))
        return list(step.resources(made, made.host(host), facts[host])) if step else []

    def test_nothing_to_do(self) -> None:
        assert self.resources("m1") == []

    def test_python_is_installed_through_the_proxy(self) -> None:
        proxy = Proxy(http=ProxyUrl("http", "proxy", 8080))
        [packages] = self.resources("m1", cluster(proxy=proxy), pythons=())
        assert isinstance(packages, Packages)
        assert packages.names == ("python3",)
        assert dict(packages.proxy)["http_proxy"] == "http://proxy:8080/"

    def test_a_time_service_is_installed_and_started(self) -> None:
        packages, service = self.resources("m1", time_service="", time_synchronised=None)
        assert isinstance(packages, Packages)
        assert isinstance(service, Service)
        assert (packages.names, service.name) == (("systemd-timesyncd",), "systemd-timesyncd")
        assert self.resources("m1", time_service="ntp inactive", time_synchronised=None) == [Service(name="ntp")]
        assert self.resources("m1", time_synchronised=False) == []

    def test_names(self) -> None:
        wrong = {"names": NAMES | {"a1": ("10.6.6.6",)}}
        [block] = self.resources("m1", **wrong)
        assert isinstance(block, Block)
        assert "10.0.0.3" in block.content
        assert self.resources("m1", cluster(hosts_file=False), **wrong) == []

    def test_selinux_where_no_reboot_is_needed(self) -> None:
        assert self.resources("m1", selinux="enforcing", selinux_config="enforcing")
        assert self.resources("m1", selinux="disabled", selinux_config="disabled") == []
        assert self.resources("m1", cluster(selinux=SelinuxMode.DISABLED), selinux="enforcing") == []

    def test_the_list_of_checks_says_what_is_repairable(self) -> None:
        assert {row.ids[0] for row in preflight.IDS if "check --fix" in row.advice} == set(repair._REPAIRS)


class TestProbes:
    def read(self, *lines: str) -> Facts:
        reader = FactsReader("N")
        for line in ("noise of the login", "N os debian|12|bookworm|", *(f"N {line}" for line in lines)):
            reader.add_line(line)
        return reader.build_facts()

    def test_lines_become_facts(self) -> None:
        facts = self.read(
            "knock 10.0.0.1 2181 open",
            "name m1 10.0.0.1 fe80::1 ",
            "name m2 ",
            "time_service chronyd active",
            "container docker",
            "held R C 5 6 ann@box",
        )
        assert facts.port_probes == {("10.0.0.1", 2181): "open"}
        assert facts.names == {"m1": ("10.0.0.1", "fe80::1"), "m2": ()}
        assert facts.time_service == "chronyd active"
        assert facts.container
        assert facts.lock == "R C 5 6 ann@box"

    def test_the_package_manager_is_that_of_the_family(self) -> None:
        def manager(system: str, *managers: str) -> str:
            reader = FactsReader("N")
            for line in (f"os {system}", *(f"manager {name}" for name in managers)):
                reader.add_line(f"N {line}")
            return reader.build_facts().package_manager

        assert manager("fedora|41||", "apt", "dnf", "yum") == "dnf"
        assert manager("debian|12|bookworm|", "apt", "dnf", "yum") == "apt"
        assert manager("centos|7||rhel fedora", "yum") == "yum"
        assert manager("rocky|9.4||rhel centos fedora") == ""

    def test_a_machine_is_no_container(self) -> None:
        assert not self.read("container none").container
        assert not self.read().container

    def room(self, folder: Path, *folders: Path) -> Facts:
        """The facts about the room in some folders, with the programs in `folder` before the system's."""
        functions = (Path(engine.__path__[0]) / "free_space.sh").read_text()
        names = "\n".join(map(str, folders))
        command = ["sh", "-c", f'{functions}\nn=N\nprintf "%s\\n" "$0" | room', names]
        path = f"{folder}:{os.environ['PATH']}"
        done = subprocess.run(command, capture_output=True, text=True, check=True, env={"PATH": path})
        return self.read(*(line.removeprefix("N ") for line in done.stdout.splitlines()))

    def test_the_room_is_that_of_the_file_system_below_a_folder(self, tmp_path: Path) -> None:
        free = self.room(tmp_path, Path("/dev/shm/not/made yet"), Path("/dev/shm"), tmp_path).disk_free_mb
        assert len(free) == 2
        assert free["/dev/shm"] == pytest.approx(shutil.disk_usage("/dev/shm").free / 2**20, abs=100)

    def test_a_file_system_without_inodes_is_full(self, tmp_path: Path) -> None:
        (tmp_path / "df").write_text(
            "#!/bin/sh\necho Avail IFree Inodes Mounted on\necho 9000000 12 65536 /srv/my data\n"
        )
        (tmp_path / "df").chmod(0o755)
        facts = self.room(tmp_path, tmp_path)
        assert facts.disk_free_mb == {"/srv/my data (12 inodes left)": 0}

    def test_folders_of_each_role(self) -> None:
        """All directories of the inventory that the host's roles write to."""
        made = cluster(
            zookeeper=Zookeeper(data_dir="/z/data", data_log_dir="/z/log", log_dir="/z/messages"),
            mesos=Mesos(
                log_dir="/m/log", master=MesosMaster(work_dir="/m/master"), agent=MesosAgent(work_dir="/m/agent")
            ),
        )
        server = ["/var/lib/mesosctl", "/z/data", "/z/log", "/z/messages", "/m/master", "/m/log"]
        assert list_data_folders(made, HOSTS[0]) == server
        assert list_data_folders(made, HOSTS[2]) == ["/var/lib/mesosctl", "/m/agent", "/m/log"]


def test_the_program_reads_every_variable_of_its_head() -> None:
    made = cluster()
    text = deep_facts.build_program(made, made.host("m2"))
    names = set(re.findall(r"^([a-z_]+)=", text, re.MULTILINE))
    assert {"names", "knocks", "data_folders"} <= names
    assert not [name for name in names if not re.search(rf"\$\{{?{name}\b", text)]


@pytest.mark.parametrize(
    ("agent", "severity"),
    [
        ({}, Severity.ERROR),
        ({"containerizers": ("mesos",), "flags": {"systemd_enable_support": "false"}}, Severity.OK),
    ],
)
def test_apache_mesos_needs_cgroup_v1(agent: dict[str, Any], severity: Severity) -> None:
    mesos = cluster().mesos
    its = cluster(distribution="preinstalled", mesos=replace(mesos, agent=replace(mesos.agent, **agent)))
    everyone = {host.name: GOOD for host in HOSTS}
    assert [
        found.severity for found in run_all_checks(its, everyone, {}) if (found.id, found.where) == ("cgroups", "a1")
    ] == [severity]


def test_a_host_that_cannot_enforce_mem_is_named() -> None:
    enforcing = cluster(tasks=TaskLimits(enforce_mem=True))
    (result,) = look("a1", enforcing, memory_cgroup=False)["cgroups"]
    assert result.severity is Severity.WARNING
    assert "`tasks.enforce_mem` has no effect on this host" in result.text
    assert look("a1", enforcing)["cgroups"][0].severity is Severity.OK


def test_cloud_init_may_rewrite_a_hosts_file_into_which_no_name_is_written() -> None:
    by_address = replace(cluster(), hosts=tuple(replace(host, name=host.address) for host in HOSTS))
    facts = replace(GOOD, names={}, cloud_init_hosts=True)
    results = run_fault_checks(by_address, {host.name: facts for host in by_address.hosts}, {})
    assert {result.severity for result in results if result.id == "names"} == {Severity.OK}
