"""`upgrade --finalize` applies the rest of a release, unless that would stop tasks or is not part of the upgrade."""

from dataclasses import replace
from pathlib import Path
from unittest.mock import Mock

import pytest

from mesosctl.errors import ExitCode
from mesosctl.inspection.status import status
from mesosctl.tasks.components import COMPONENTS
from mesosctl.tasks.proxy.docker import DROP_IN
from mesosctl.tasks.status import HostStatus
from tests.helpers.toolkit.fake_hosts import FakeHosts
from tests.helpers.toolkit.snapshots import set_up_once

WGETRC, DOCKER_PROXY = "block proxy in /etc/wgetrc", f"file {DROP_IN}"
DISCARDED = "removal of the files kept for a rollback"


def bootstrap_and_enable(cli, hosts):
    cli("bootstrap -y")
    for host in hosts.values():
        services = {component.service for component in COMPONENTS if f"service {component.service}" in host.resources}
        host.facts = replace(host.facts, enabled=frozenset(services))
    cli("bootstrap -y")


@pytest.fixture
def hosts(cli, monkeypatch):
    """An upgraded cluster, whose agent a1 still has the previous release's files for wget and Docker."""

    def gather_status(run):
        return Mock(hosts=[HostStatus(host=host.name, version="2", former_version="1") for host in run.hosts])

    hosts = FakeHosts(monkeypatch)
    monkeypatch.setattr(status, "gather_status", gather_status)
    monkeypatch.setattr("mesosctl.tasks.safety_checks.run_checks", lambda *_: [])
    monkeypatch.setattr("mesosctl.operations.record.compute_next_revision", lambda *_, **__: None)
    set_up_once(__name__, Path.cwd(), hosts, lambda: bootstrap_and_enable(cli, hosts))
    del hosts["a1"].resources[WGETRC], hosts["a1"].resources[DOCKER_PROXY]
    return hosts


def test_the_other_settings_are_applied(cli, hosts):
    assert "/etc/wgetrc" in cli("upgrade --finalize --dry-run", ExitCode.CHANGES_PENDING).out
    assert "left to" not in cli("upgrade --finalize -y").err
    assert {WGETRC, DOCKER_PROXY, DISCARDED} <= hosts["a1"].resources.keys()


def test_a_change_that_stops_tasks_is_left_to_bootstrap(cli, hosts):
    agent = hosts["a1"]
    engine = replace(agent.facts.docker_engine, running=True, settings='{"live-restore": false}')
    agent.facts = replace(agent.facts, docker_engine=engine)

    assert f"{DOCKER_PROXY} on a1" in cli("upgrade --finalize -y").err
    assert {WGETRC, DOCKER_PROXY, DISCARDED} - agent.resources.keys() == {DOCKER_PROXY}


def test_a_further_change_of_the_services_is_not_made_without_a_canary(cli, hosts):
    del hosts["m1"].resources["file /etc/zookeeper/conf/zoo.cfg"]

    assert "the inventory or mesosctl has changed" in cli("upgrade --finalize -y").err
    assert {WGETRC, DISCARDED} - hosts["a1"].resources.keys() == {WGETRC}
