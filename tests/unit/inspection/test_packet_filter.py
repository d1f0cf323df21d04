"""What `check` says about plain iptables and nftables rules."""

import json
from dataclasses import replace
from pathlib import Path
from typing import Any

import pytest

from mesosctl.facts import make_typical_facts
from mesosctl.facts.firewall import FirewallFacts
from mesosctl.inspection.check.all_checks import run_all_checks
from mesosctl.inventory.load import read_bytes

INVENTORY = b"""\
name: c
secure: false
names: {enabled: false}
hosts:
  m1: {address: 10.0.0.1, roles: [zookeeper, master, marathon], zookeeper_id: 1}
  a1: {address: 10.0.0.3, roles: [agent]}
"""
ALL = [2181, 5050, 8080]
REJECT = "-A INPUT -j REJECT --reject-with icmp-host-prohibited"


def check(**firewall: Any) -> list[str]:
    cluster = read_bytes(INVENTORY, Path("/nonexistent/inventory.yaml"), require_secrets=False).cluster
    assert cluster
    devices = {"127.0.0.1": "lo", "10.0.0.1": "eth0"}
    facts = replace(make_typical_facts("debian"), firewall=FirewallFacts(devices=devices, **firewall))
    return [result.text for result in run_all_checks(cluster, {"m1": facts}, {}) if result.id == "firewall"]


def list_blocked(**firewall: Any) -> list[int]:
    return [int(word) for text in check(**firewall) if " blocks " in text for word in text.split() if word.isdigit()]


@pytest.mark.parametrize(
    ("lines", "blocked"),
    [
        (["-A INPUT -m state --state RELATED,ESTABLISHED -j ACCEPT", "-A INPUT -i lo -j ACCEPT", REJECT], ALL),
        ([":INPUT DROP [0:0]", "-A INPUT -p udp -j ACCEPT", "-A INPUT -j LOG"], ALL),
        (["-A INPUT -p tcp -m multiport --dports 2181,5000:5100 -j ACCEPT", REJECT], [8080]),
        (['-A INPUT -p tcp -m tcp ! --dport 8080 -m comment --comment "no -j ACCEPT" -j DROP'], [2181, 5050]),
        (["-A INPUT -s 10.0.0.0/24 -i eth+ -j ACCEPT", REJECT], []),
        (["-A INPUT -s 10.0.1.0/24 -j ACCEPT", REJECT], [2181, 5050]),
        (["-A INPUT -j own", REJECT, "-A own -p tcp -m tcp --dport 5050 -j RETURN", "-A own -j ACCEPT"], [5050]),
        (["-A INPUT -p tcp -m tcp --tcp-flags FIN,SYN,RST,ACK SYN -j DROP"], ALL),
        (["-A INPUT -g own", REJECT], []),
        (["-A INPUT -m set --match-set friends src -j ACCEPT", REJECT], []),
        (["-A INPUT -m set --match-set banned src -j DROP", "-A FORWARD -j DROP"], []),
    ],
)
def test_iptables_rules_are_followed(lines: list[str], blocked: list[int]) -> None:
    assert list_blocked(iptables={"iptables": [":INPUT ACCEPT [0:0]", *lines]}) == blocked


def test_with_ufw_only_the_rules_in_front_of_it_count() -> None:
    policy, jump = ":INPUT DROP [0:0]", "-A INPUT -j ufw-before-input"
    assert list_blocked(ufw=True, iptables={"iptables": [policy, jump]}) == []
    assert list_blocked(ufw=True, iptables={"iptables": [policy, REJECT, jump]}) == ALL


def list_ruleset(statements: list[Any], table: str = "filter", family: str = "inet") -> str:
    place = {"family": family, "table": table}
    entries = [
        {"set": {**place, "name": "web", "elem": [8080]}},
        {"chain": {**place, "name": "input", "hook": "input", "policy": "drop"}},
        {"rule": {**place, "chain": "input", "expr": statements}},
    ]
    return json.dumps({"nftables": entries})


def accept_port(protocol: str, ports: Any) -> list[Any]:
    left = {"payload": {"protocol": protocol, "field": "dport"}}
    return [{"match": {"op": "==", "left": left, "right": ports}}, {"accept": None}]


@pytest.mark.parametrize(
    ("statements", "blocked"),
    [
        (accept_port("tcp", {"set": [2181, {"range": [5000, 5100]}]}), [8080]),
        (accept_port("tcp", "@web"), [2181, 5050]),
        (accept_port("udp", 8080), ALL),
        ([{"vmap": {"key": {"ct": {"key": "state"}}, "data": {"set": [["new", {"accept": None}]]}}}], []),
    ],
)
def test_nftables_rules_are_followed(statements: list[Any], blocked: list[int]) -> None:
    assert list_blocked(nftables=list_ruleset(statements)) == blocked


def test_the_tables_of_firewalld_and_of_the_other_address_family_are_ignored() -> None:
    assert list_blocked(nftables=list_ruleset([], table="firewalld")) == []
    assert list_blocked(nftables=list_ruleset([], family="ip6"), iptables={"ip6tables": [":INPUT DROP [0:0]"]}) == []


def test_the_needed_ports_are_listed_if_the_rules_cannot_be_read() -> None:
    [text] = check(nftables=list_ruleset([])[:-9])
    assert "may block some connections" in text
    assert "8080 (Marathon)" in text
