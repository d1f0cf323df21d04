"""Which rules a firewall gets and loses. tests/cluster/networks/test_firewall.py tries them with the real programs."""

import errno
import re
import subprocess
from dataclasses import replace
from importlib.resources import files
from pathlib import Path
from unittest.mock import Mock

import pytest

from mesosctl import tasks
from mesosctl.errors import MesosctlError
from mesosctl.facts import Facts, firewall, make_typical_facts
from mesosctl.facts.answer import PrintedValues
from mesosctl.facts.firewall import FirewallRule
from mesosctl.inspection.check.all_checks import run_all_checks
from mesosctl.inventory.initial import generate_inventory, parse_given_hosts
from mesosctl.inventory.load import read_bytes
from mesosctl.model import LISTED_ROLES, Cluster, FirewallMode, Role, learned
from mesosctl.model.addresses import AddressKind, ClusterAddress
from mesosctl.model.origins import Learned
from mesosctl.problems import Severity
from mesosctl.resources.types import Command
from mesosctl.tasks import ports
from mesosctl.tasks.common.source_addresses import list_source_addresses
from mesosctl.tasks.firewall import closing, edit, opening, rules
from mesosctl.tasks.safety_checks.check import SurveyedRun
from mesosctl.tasks.safety_checks.firewall import find_refusals
from mesosctl.transport.http.client import HttpClient
from tests.helpers.tiers import needs

INVENTORY = """\
name: c
names: {enabled: false}
hosts:
  m1: {address: 10.0.0.1, roles: [zookeeper, master, marathon], zookeeper_id: 1}
  m2: {address: 10.0.0.2, roles: [zookeeper, master, marathon], zookeeper_id: 2}
  a1: {address: 10.0.0.3, roles: [agent]}
"""
UFW = ("ufw 1", "ufw_ipv6 1")
FIREWALLD = ("firewalld public", "firewalld   target: default", "device 10.0.0.1 eth0")


def cluster_of(text: str = INVENTORY) -> Cluster:
    loaded = read_bytes(text.encode(), Path("/nonexistent/inventory.yaml"), require_secrets=False)
    assert loaded.cluster, loaded.errors
    return loaded.cluster


def facts_of(*lines: str) -> Facts:
    answer = PrintedValues("n")
    for line in lines:
        answer.add_line(f"n {line}")
    return replace(make_typical_facts("debian"), firewall=firewall.read(answer))


def missing(*lines: str, host: str = "m1", text: str = INVENTORY) -> list[FirewallRule]:
    cluster = cluster_of(text)
    return rules.list_missing_rules(cluster, cluster.host(host), facts_of(*lines))


def test_the_documented_table_has_every_port() -> None:
    hosts = f"hosts:\n  h: {{roles: [{', '.join(LISTED_ROLES)}], zookeeper_id: 1}}\n"
    cluster = cluster_of(hosts + "name: c\nnames: {enabled: true}\n")
    rows = [
        f"| {port.span} | {port.what} | `{'.'.join(map(str, port.path))}` | "
        f"{', '.join(role for role in Role if role in port.callers)} | {'yes' if port.for_users else 'no'} |"
        for port in ports.list_incoming_ports(cluster, cluster.hosts[0])
    ]
    page = (Path(__file__).parents[3] / "docs/networks.md").read_text()
    assert re.findall(r"^\| \d.*", page, re.MULTILINE) == rows


def test_agents_are_admitted_to_each_others_tasks_without_a_probe_for_each_pair() -> None:
    text = INVENTORY.replace("enabled: false", "enabled: true") + "  a2: {address: 10.0.0.4, roles: [agent]}\n"
    needed = missing(*FIREWALLD, "firewalld internal", "firewalld   sources: 10.0.0.0/24", host="a1", text=text)
    assert FirewallRule("runtime", "internal", "31000-32000", "10.0.0.4") in needed

    cluster = cluster_of(text)
    assert {other.name for other, _ in ports.list_outgoing_connections(cluster, cluster.host("a2"))} == {"m1", "m2"}


def test_the_firewall_is_managed_unless_the_inventory_says_otherwise() -> None:
    assert cluster_of(generate_inventory("c", parse_given_hosts(["10.0.0.1"]))).firewall is FirewallMode.MANAGED
    assert missing(*UFW, text=INVENTORY + "firewall: unmanaged\n") == []


def test_a_host_without_an_active_firewall_has_no_resources() -> None:
    cluster = cluster_of()
    for component in (opening, closing):
        assert component.resources(cluster, cluster.host("m1"), facts_of()) == []


@pytest.mark.needs(needs.NO_FIREWALL)
def test_looking_for_a_firewall_starts_no_program(tmp_path: Path) -> None:
    script = files("mesosctl.facts").joinpath("firewall.sh").read_text()
    head = f"PATH={tmp_path} S={tmp_path} firewall=1 firewall_names=h.example; set -x\n"
    trace = subprocess.run(["sh", "-c", head + script], capture_output=True, text=True, check=True).stderr
    assert {line.split()[1] for line in trace.splitlines() if not line.endswith("=")} == {"[", "firewalld_runs"}


@pytest.mark.parametrize("active", [UFW, FIREWALLD])
def test_internal_ports_are_opened_only_for_their_callers(active: tuple[str, ...]) -> None:
    assert rules.summarize_rules(missing(*active)) == (
        "22, 2888, 3888 for 10.0.0.2; 2181 for 10.0.0.2, 10.0.0.3; 5050, 8080 for everybody"
    )


def test_services_without_a_password_are_not_opened_for_everybody() -> None:
    text = INVENTORY + "secure: false\n"
    assert rules.summarize_rules(missing(*UFW, host="a1", text=text)) == (
        "22, 5051 for 10.0.0.1, 10.0.0.2; 31000-32000 for everybody"
    )


def test_an_agent_opens_its_own_ranges() -> None:
    text = INVENTORY.replace("[agent]", '[agent], resources: {ports: "[80-80,4000-4100]"}')
    assert rules.summarize_rules(missing(*UFW, host="a1", text=text)).endswith("5051, 80, 4000-4100 for everybody")


def test_addresses_are_spelled_as_the_firewall_lists_them() -> None:
    text = INVENTORY.replace("10.0.0.3", "a1.example") + "lost_hosts: [10.0.0.9]\n"
    place = ClusterAddress(
        entry="a1.example", ip="FD00:0::3", further_ips=("10.0.0.9", "127.0.1.1"), kind=AddressKind.NAME
    )
    cluster = learned.apply_learned(cluster_of(text), Learned(places=(place,)))
    assert list_source_addresses(cluster, cluster.host("a1")) == ["fd00::3"]


@pytest.mark.parametrize(
    ("zone", "expected"),
    [
        (["interfaces: eth0"], {"other"}),
        (["interfaces: eth1"], {"public"}),
        (["sources: 10.0.0.0/24"], {"other"}),
        (["sources: 10.0.1.0/24"], {"public"}),
        (["sources: ipset:office"], {"other", "public"}),
        (["interfaces: eth0", "target: ACCEPT"], set()),
    ],
)
def test_a_rule_goes_into_the_zone_that_decides(zone: list[str], expected: set[str]) -> None:
    lines = (*FIREWALLD, "firewalld other (active)", *(f"firewalld   {line}" for line in zone))
    assert {rule.zone for rule in missing(*lines) if rule.ports == "2181"} == expected


def test_a_runtime_rule_of_the_operator_is_only_added_permanently() -> None:
    rule = 'firewalld \trule family="ipv4" source address="10.0.0.2" port port="2888" protocol="tcp" accept'
    lines = (*FIREWALLD, rule, "firewalld %permanent", "firewalld public")
    assert [rule.store for rule in missing(*lines) if rule.ports == "2888"] == ["permanent"]


def test_a_denial_in_ufw_is_reported_and_not_replaced() -> None:
    lines = (*UFW, "ufw_rule deny tcp 2888 0.0.0.0/0 any 10.0.0.2 in comment=6e6f")
    assert "2888" not in {rule.ports for rule in missing(*lines)}
    cluster = cluster_of()
    [(problem, _)] = opening.find_firewall_problems(cluster, cluster.host("m1"), facts_of(*lines))
    assert problem == "ufw has a rule that denies 2888 for 10.0.0.2"


def test_only_our_obsolete_rules_are_closed() -> None:
    cluster = cluster_of()
    records = ("firewall_added ufw - 2181 10.0.0.3", "firewall_added ufw - 2181 10.0.0.4")
    facts = facts_of(*UFW, *records, "ufw_rule allow tcp 2181 0.0.0.0/0 any 10.0.0.5 in")
    assert [item.id for item in closing.resources(cluster, cluster.host("m1"), facts)] == [
        "ufw: close 2181 for 10.0.0.4"
    ]
    named = cluster_of(INVENTORY.replace("10.0.0.3", "unresolved.example"))
    assert closing.resources(named, named.host("m1"), facts) == []


def test_reset_removes_our_rules_from_an_inactive_and_unmanaged_firewall() -> None:
    cluster = replace(cluster_of(), firewall=FirewallMode.UNMANAGED)
    [command] = opening.resources(cluster, cluster.host("m1"), facts_of("firewall_added ufw - 2181 10.0.0.3"))
    assert isinstance(command, Command)
    assert command.revert.endswith("remove_rules ufw - 2181,10.0.0.3")


def test_a_firewalld_that_does_not_answer_fails_the_host() -> None:
    cluster = cluster_of()
    command = opening.resources(cluster, cluster.host("m1"), facts_of("firewalld_error status 254: no bus"))[0]
    assert isinstance(command, Command)
    done = subprocess.run(["sh", "-c", command.apply], capture_output=True, text=True)
    assert done.returncode == 1
    assert "firewall-cmd failed with status 254: no bus" in done.stdout


def test_ports_open_before_and_close_after_everything_that_uses_them() -> None:
    names = [name for stage in tasks.STAGES for name in stage.components]
    assert "firewall" in tasks.get_stage("prepare").components
    assert names[-1] == "firewall_cleanup"


def test_firewall_cmd_is_called_twice_for_any_number_of_rules(tmp_path: Path) -> None:
    agents = "".join(f"  b{number}: {{address: 10.0.1.{number}, roles: [agent]}}\n" for number in range(1, 200))
    program = edit.build_program("add_rules", missing(*FIREWALLD, text=INVENTORY + agents))
    head = f'S={tmp_path} limit=1\ntimeout() {{ echo "$2"; }}\n'
    calls = subprocess.run(["sh"], input=head + program, capture_output=True, text=True, check=True).stdout
    assert calls.split() == ["firewall-cmd"] * 2


@pytest.mark.parametrize("mode", FirewallMode)
def test_check_lists_all_blocked_ports_unless_bootstrap_will_open_them(mode: FirewallMode) -> None:
    cluster = replace(cluster_of(), firewall=mode)
    probes = {
        (other.address, port.number): "silent"
        for other, port in ports.list_outgoing_connections(cluster, cluster.host("m1"))
    }
    facts = {host.name: replace(facts_of(*UFW), port_probes=probes) for host in cluster.hosts}
    results = {result.id: result for result in run_all_checks(cluster, facts, {}) if result.where == "m1"}
    if mode is FirewallMode.MANAGED:
        assert results["node-ports"].severity is results["firewall"].severity is Severity.OK
    else:
        assert results["node-ports"].text == (
            "no connection to m2:22, m2:2181, m2:2888, m2:3888, m2:5050, m2:8080, a1:22, a1:5051, a1:31000-32000"
        )
        assert "firewall: managed" in results["firewall"].fix


COCKPIT = ("firewalld   services: cockpit ssh", "firewalld_service cockpit 9090", "firewalld_service ssh 22")


@pytest.mark.parametrize(
    ("lines", "culprit"),
    [
        ((*FIREWALLD, *COCKPIT), "the service cockpit in firewalld's zone public"),
        ((*FIREWALLD, "firewalld   ports: 9000-9099/tcp"), "9000-9099/tcp in firewalld's zone public"),
        ((*UFW, "ufw_rule allow tcp 9090 0.0.0.0/0 any 0.0.0.0/0 in"), "a rule of ufw for 9090"),
        ((*FIREWALLD, "firewalld dmz", *COCKPIT), None),
        ((*FIREWALLD, "firewalld   ports: 9090/udp 5050/tcp"), None),
        ((*UFW, "ufw_rule allow tcp 9090 0.0.0.0/0 any 10.0.0.9 in"), None),
        ((*UFW, "ufw_rule deny tcp 9090 0.0.0.0/0 any 0.0.0.0/0 in"), None),
    ],
)
def test_check_warns_of_an_internal_port_that_is_open_to_everybody(lines: tuple[str, ...], culprit: str | None) -> None:
    cluster = cluster_of(INVENTORY.replace("marathon], zookeeper_id: 1", "marathon, monitoring], zookeeper_id: 1"))
    results = [result for result in run_all_checks(cluster, {"m1": facts_of(*lines)}, {}) if result.id == "firewall"]
    warnings = [result.text for result in results if result.severity is not Severity.OK]
    message = f"{culprit} admits everybody to port 9090 (Prometheus), which is for the cluster only"
    assert warnings == ([message] if culprit else [])


@pytest.mark.parametrize("is_let_in", [False, True])
def test_a_new_host_needs_the_firewalls_outside_the_limit(is_let_in: bool) -> None:
    cluster, new = cluster_of(), "10.0.0.3"
    lines = [f"ufw_rule allow tcp 5050 {anybody} any {anybody} in" for anybody in ("0.0.0.0/0", "::/0")]
    lines += [f"ufw_rule allow tcp 2181 0.0.0.0/0 any {new} in"] * is_let_in
    servers = {"m1": facts_of(*UFW, "firewall_added ufw - 5050 ::/0", *lines), "m2": facts_of()}
    survey = SurveyedRun(cluster=cluster, hosts=[cluster.host("a1")], facts={"a1": facts_of()}, servers=servers)
    expected = [] if is_let_in else ["the firewall of m1 does not admit a1 yet"]
    assert [problem.text for problem in find_refusals(survey)] == expected


def test_a_rejected_request_suggests_ssh() -> None:
    server = HttpClient("http://127.0.0.1:1", dial=Mock(side_effect=OSError(errno.EHOSTUNREACH, "No route to host")))
    with pytest.raises(MesosctlError) as raised:
        server.get("/")
    assert "--via-ssh" in str(raised.value.fix)
