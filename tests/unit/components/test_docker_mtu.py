"""A new Docker engine gets the MTU of the host's uplink, and `check` warns about any other engine."""

import json
from dataclasses import replace
from ipaddress import IPv4Network
from pathlib import Path

import pytest

from mesosctl.facts import make_typical_facts
from mesosctl.facts.docker import DockerFacts
from mesosctl.facts.network import IpRoute, NetworkFacts
from mesosctl.inspection.check import HostView, clock
from mesosctl.inspection.check.addresses import check_docker_mtu
from mesosctl.model import Cluster, Host, Role
from mesosctl.model.shared_files import DAEMON_JSON
from mesosctl.problems import Severity
from mesosctl.tasks.docker import daemon_change, mtu
from tests.unit.components.daemon_plans import list_written

AGENT = Host(name="a1", address="10.0.0.2", roles=frozenset({Role.AGENT}))
CLUSTER = Cluster(name="c", hosts=(AGENT,), path=Path("inventory.yaml"), state_dir=Path("state"))
ROUTES = (IpRoute(IPv4Network("10.0.0.0/24"), "data", True), IpRoute(IPv4Network("10.8.0.0/24"), "vpn", True))
NO_ENGINE = DockerFacts()


def make_facts(mtus=None, engine=NO_ENGINE, daemon_json=None, **network):
    engine = replace(engine, settings=daemon_json)
    mtus = mtus or {"eth0": 1400}
    network = NetworkFacts(routes=ROUTES, default_route_devices=frozenset({"eth0"}), mtu_by_device=mtus, **network)
    return replace(make_typical_facts("debian"), network=network, docker_engine=engine)


def list_written_settings(facts, cluster=CLUSTER):
    return list_written(cluster, AGENT, facts)


def check(facts, cluster=CLUSTER):
    return check_docker_mtu(HostView(cluster, AGENT, {"a1": facts}, clock.compute_median_offset({"a1": facts})))


@pytest.mark.parametrize(
    ("mtus", "written"),
    [
        ({"eth0": 1500}, []),
        ({"eth0": 9000}, []),
        ({"eth0": 1460}, [{"mtu": 1460}]),
        ({"eth0": 1460, "data": 1400}, [{"mtu": 1400}]),
        ({"eth0": 1500, "vpn": 1280}, []),
    ],
)
def test_a_new_engine_gets_the_lowest_mtu_of_the_default_route_and_the_clusters_network(mtus, written):
    assert list_written_settings(make_facts(mtus)) == written
    assert check(make_facts(mtus)).severity is Severity.OK


@pytest.mark.parametrize(
    ("cluster", "text"), [(CLUSTER, '{"debug": true}'), (replace(CLUSTER, unmanaged_files=(DAEMON_JSON,)), None)]
)
def test_the_owner_of_another_file_is_told_the_line(cluster, text):
    facts = make_facts(daemon_json=text)
    [note] = mtu.build_notes(cluster, AGENT, facts)
    assert note.apply == ":"
    assert '"mtu": 1400' in note.check
    assert check(facts, cluster).severity is Severity.WARNING


@pytest.mark.parametrize("network", [{"daemon_json": '{"mtu": 1300}'}, {"has_mtu_flag": True}])
def test_the_operators_mtu_stays(network):
    assert list_written_settings(make_facts(**network)) == []
    assert check(make_facts(**network)).severity is Severity.OK


@pytest.mark.parametrize(("bridge_mtu", "severity"), [(1500, Severity.WARNING), (1400, Severity.OK)])
def test_an_existing_engine_is_only_checked(bridge_mtu, severity):
    facts = make_facts(engine=DockerFacts(path="/usr/bin/dockerd", running=True, bridge_mtu=bridge_mtu))
    assert list_written_settings(facts) == []
    assert check(facts).severity is severity


@pytest.mark.parametrize(
    ("text", "stays"),
    [('{"mtu": 1400}', False), ('{"mtu": 1400, "debug": true}', True), ('{"registry-mirrors": ["https://m"]}', True)],
)
def test_reset_empties_the_file_unless_somebody_has_taken_it_over(text, stays):
    change = daemon_change.plan_reset(CLUSTER, DockerFacts(ours=True, settings=text, is_config_ours=True))
    assert change.new.settings == (json.loads(text) if stays else {})
