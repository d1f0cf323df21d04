"""Which of the site's services the rules for the task ports would harm, and the advice that avoids it."""

from dataclasses import replace
from pathlib import Path

import pytest

from mesosctl.facts import firewall, make_typical_facts, site_listeners
from mesosctl.facts.answer import PrintedValues
from mesosctl.inventory.load import read_bytes
from mesosctl.tasks.firewall import site_services

API = "listener tcp *:31443 api"
PUBLIC, PRIVATE = "203.0.113.5", "10.0.0.5"
ZONE = ("firewalld public (active)", "firewalld   target: default")


def judge(address, *lines, more=""):
    """Return the refusals and the warnings for an agent whose scripts print these lines."""
    text = f"name: c\nmasters: [10.0.0.1]\nagents: [{address}]\n{more}"
    loaded = read_bytes(text.encode(), Path("/nonexistent/inventory.yaml"), require_secrets=False)
    assert loaded.cluster, loaded.errors
    answer = PrintedValues("n")
    for line in (f"interface {address}/24 eth0", *lines):
        answer.add_line(f"n {line}")

    told = replace(firewall.read(answer), site_listeners=site_listeners.read(answer))
    survey = loaded.cluster, {address: replace(make_typical_facts("debian"), firewall=told)}
    refusals = [*site_services.refuse_cutting_off(*survey), *site_services.refuse_exposing(*survey)]
    return refusals, list(site_services.find_warnings(*survey))


@pytest.mark.parametrize(
    ("address", "lines"),
    [
        (PUBLIC, [API]),
        (PUBLIC, ["listener udp [::]:31000 ", "listener tcp [::ffff:203.0.113.5]:32000 java"]),
        (PUBLIC, ["container shop 0.0.0.0:31500-31501->80-81/tcp, :::31500->80/tcp, 443/tcp"]),
        (PUBLIC, [API, "ufw 1", "ufw_rule allow tcp 31443 0.0.0.0/0 any 0.0.0.0/0 in"]),
        (PRIVATE, [API, "ufw 1"]),
        (PRIVATE, [API, "ufw 1", "ufw_rule allow tcp 31443 0.0.0.0/0 any 10.0.0.9 in"]),
        (PRIVATE, [API, *ZONE]),
    ],
)
def test_harm_is_refused_until_the_inventory_has_the_line_and_only_before_the_rules_exist(address, lines):
    (refusal,), warnings = judge(address, *lines)
    assert not warnings
    assert judge(address, *lines, more=f"host_settings:\n{refusal.fix.splitlines()[-1]}") == ([], [])

    refusals, warnings = judge(address, *lines, "task_port_rules ", "firewall_added ufw - 31000-32000 0.0.0.0/0")
    assert (len(refusals), len(warnings)) == (0, 1)


@pytest.mark.parametrize(
    ("address", "lines"),
    [
        (PRIVATE, [API]),
        (PUBLIC, ["listener tcp 127.0.0.53%lo:31443 a", "listener tcp [::1]:31443 b", "listener tcp 10.0.0.5:31443 c"]),
        (PUBLIC, ["container wiki 0.0.0.0:8088->31443/tcp"]),
        (PUBLIC, ["task_container mesos-1 0.0.0.0:31443->80/tcp", "listener tcp 0.0.0.0:31443 docker-proxy"]),
        (PUBLIC, ["client_ports 1024\t65535", "listener udp *:31443 dig"]),
        (PRIVATE, ["ufw 1", "container shop 0.0.0.0:31500->80/tcp", "listener udp *:31443 vpn"]),
        (PRIVATE, [API, "ufw 1", "ufw_rule allow any 31443 0.0.0.0/0 any 0.0.0.0/0 in"]),
        (PRIVATE, [API, "ufw 1", "ufw_rule deny tcp 80,31400:31500 0.0.0.0/0 any 0.0.0.0/0 in"]),
        (PRIVATE, [API, "ufw 1", "ufw_accepts_all 1"]),
        (PRIVATE, [API, *ZONE, "firewalld   ports: 31443/tcp"]),
    ],
)
def test_a_listener_that_the_rules_do_not_affect_is_not_mentioned(address, lines):
    assert judge(address, *lines) == ([], [])


def test_the_line_keeps_reserved_ports_and_the_hosts_other_resources():
    resources = '{cpus: 2, ports: "[31000-31099]", ports(db): "[31400-31499]"}'
    (refusal,), _ = judge(PUBLIC, API, more=f"host_settings: {{{PUBLIC}: {{resources: {resources}}}}}")
    assert '{cpus: "2", ports: "[31000-31099]", ports(db): "[31400-31442,31444-31499]"}' in refusal.fix


def test_the_line_fits_beside_that_of_another_host():
    settings = "host_settings:\n    10.0.0.1: {zone: a}\n"
    (refusal,), _ = judge(PUBLIC, API, more=settings)
    assert judge(PUBLIC, API, more=settings + refusal.fix.splitlines()[-1]) == ([], [])
