"""What `doctor` and `check` make of the probes of clients, and of another program on port 53."""

import json
from dataclasses import replace
from pathlib import Path

import pytest

from mesosctl.facts import make_typical_facts, network
from mesosctl.facts.answer import PrintedValues
from mesosctl.inspection.doctor.client_ways import ClientProbeResults
from mesosctl.inspection.probes.probe_clients import parse_name_results, parse_url_results
from mesosctl.inventory.load import read_bytes
from mesosctl.tasks.names import component, service

INVENTORY = b"{name: c, hosts: {h: {roles: [zookeeper, master, marathon, agent]}}, names: {enabled: true}}"
CLUSTER = read_bytes(INVENTORY, Path("inventory.yaml")).cluster


def printed(key, value):
    values = PrintedValues("N")
    values.add_line(f"N {key} {value}")
    return values


def urls(**faults):
    results = [
        {"app": f"/{app}", "host": f"{app}.example.com", "path": "/", "fault": fault, "message": "why"}
        for app, fault in faults.items()
    ]
    return ClientProbeResults(urls=tuple(parse_url_results("h1", json.dumps({"names": results}))))


def test_a_url_fails_doctor_unless_its_app_is_suspended_or_listed_already():
    ways = urls(good="", suspended="no-task", crashing="task", blocked="task", wrong="certificate")
    assert [cause.text for cause in ways.find_causes(troubled_apps={"/crashing", "/wrong"})] == [
        "h1: blocked.example.com/ of /blocked: why",
        "h1: wrong.example.com/ of /wrong: why",
    ]


def test_a_probe_without_a_result_is_a_failure_and_a_runtime_without_the_probe_is_none():
    assert [probe.fault for probe in parse_url_results("h1", "")] == ["connection"]
    assert parse_url_results("h1", "{}") == []


def test_only_the_agents_whose_clients_fail_are_named():
    probes = (
        *parse_name_results("a1", "command passed\ncontainer no-vip"),
        *parse_name_results("a2", "command passed-without-vip\ncontainer no-container"),
    )
    (cause,) = ClientProbeResults(names=probes).find_causes(troubled_apps=())
    assert (cause.id, cause.hosts, cause.text) == (
        "names-unusable",
        ("a1",),
        "a1: containers cannot connect to VIPs",
    )


@pytest.mark.parametrize(("container", "advice"), [("passed", "nsswitch.conf"), ("no-name", "restart mesos-names")])
def test_the_host_s_own_lookups_are_suspected_if_only_command_tasks_lack_names(container, advice):
    probes = tuple(parse_name_results("a1", f"command no-name\ncontainer {container}"))
    (cause,) = ClientProbeResults(names=probes).find_causes(troubled_apps=())
    assert advice in cause.fix


def test_status_has_every_finding_with_its_code():
    report = {"apps": 0, "vips": 0, "problems": [], "trouble": "a"}
    findings = [{"code": "container-vips", "message": "a"}, {"code": "marathon", "message": "b"}]
    current = component.parse_status(printed("names", json.dumps(report | {"findings": findings})))
    assert [finding.code for finding in current.findings] == ["container-vips", "marathon"]


@pytest.mark.parametrize(
    ("address", "is_refused"),
    [("0.0.0.0", True), ("*", True), ("[::]", True), ("198.19.240.1", True), ("127.0.0.53%lo", False)],
)
def test_a_program_on_port_53_is_refused_only_if_it_has_the_resolvers_address(address, is_refused):
    facts = network.read(printed("name_server", f'{address}:53 users:(("dnsmasq",pid=7,fd=4))'))
    refusals = service.find_refusals(CLUSTER, CLUSTER.hosts[0], replace(make_typical_facts("debian"), network=facts))
    conflicts = [refusal.text for refusal in refusals if refusal.id == "port-foreign"]
    assert ["dnsmasq (process 7)" in what for what in conflicts] == ([True] if is_refused else [])
