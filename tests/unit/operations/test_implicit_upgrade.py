"""A `bootstrap` that changes the version keeps a rollback and uses a canary, and refuses nothing for that."""

import dataclasses
from pathlib import Path
from unittest.mock import Mock

import pytest
import yaml

from mesosctl.engine.run import ApplyingRun
from mesosctl.facts.mesos import MesosFacts, ServiceConfiguration
from mesosctl.inspection.status import status
from mesosctl.model.report import Action, Result, Status
from mesosctl.operations.setup.bootstrap import BootstrapPlan
from mesosctl.operations.upgrade import steps
from mesosctl.resources.types import Archive
from mesosctl.tasks.status import HostStatus
from mesosctl.tasks.zookeeper.package import HOME
from tests.helpers.toolkit.fake_hosts import FakeHosts
from tests.helpers.toolkit.snapshots import set_up_once

KEPT = "backup of the current version"
SERVERS = ("m1", "m2", "m3")


@pytest.fixture
def former(monkeypatch):
    former = Mock(return_value=steps.Former(releases={}, zookeepers={}, packages={}, obstacles=[]))
    monkeypatch.setattr(steps, "gather_former_version", former)
    return former


@pytest.fixture
def hosts(cli, former, monkeypatch):
    """A cluster with ZooKeeper 3.8.4 whose inventory names 3.9.3."""
    hosts = FakeHosts(monkeypatch)
    monkeypatch.setattr("mesosctl.distribution.tarball.ensure_declared", Mock())
    monkeypatch.setattr(
        status, "gather_status", lambda run: Mock(hosts=[HostStatus(host=host.name) for host in run.hosts])
    )
    monkeypatch.setattr(steps, "list_irreversible_changes", Mock(return_value=[]))
    monkeypatch.setattr("mesosctl.tasks.safety_checks.run_checks", lambda *_, **__: [])
    declare("3.8.4", "a")
    set_up_once(__name__, Path.cwd(), hosts, lambda: cli("bootstrap -y"))
    for name in SERVERS:
        has(hosts[name], releases=frozenset({(HOME, "a" * 64)}), running=frozenset({"zookeeper"}))
    declare("3.9.3", "b")
    return hosts


@pytest.fixture
def mesosctl(cli, hosts):
    return cli


def has(host, **facts):
    host.facts = dataclasses.replace(host.facts, **facts)


def declare(version, digit, **more):
    document = yaml.safe_load(Path("inventory.yaml").read_text())
    document["zookeeper"] = {"tarball": {"location": f"https://example.org/zk-{version}.tar.gz", "sha256": digit * 64}}
    Path("inventory.yaml").write_text(yaml.safe_dump(document | more))


def test_the_canary_has_the_new_version_before_another_host_is_touched(mesosctl, hosts, monkeypatch):
    apply, of_canary = ApplyingRun.apply, {}

    def watched(*arguments, **options):
        of_canary[len(hosts.written)] = dict(hosts["m1"].resources)
        apply(*arguments, **options)

    monkeypatch.setattr(ApplyingRun, "apply", watched)
    screen = mesosctl("bootstrap -y").out
    assert "→ 3.9.3" in screen
    assert "Canary: m1." in screen
    of_the_record, later = hosts.written[: len(SERVERS)], hosts.written[len(SERVERS) :]
    assert sorted(of_the_record) == sorted(SERVERS), "every run stores the cluster's record first"
    others_begin = next(step for step, name in enumerate(later) if name != "m1")
    archives = {item for item in hosts["m1"].resources.values() if isinstance(item, Archive)}
    assert not archives.issubset(of_canary[len(SERVERS)].values())
    assert archives.issubset(of_canary[len(SERVERS) + others_begin].values())
    assert all(KEPT in hosts[name].resources for name in SERVERS)
    assert hosts.locked == []


def test_the_plan_says_so_too(mesosctl, hosts):
    assert "Canary: m1." in mesosctl("plan", 2).out
    assert hosts.written == []


def test_without_another_version_nothing_is_kept(mesosctl, hosts):
    declare("3.8.4", "a")
    assert "version" not in mesosctl("bootstrap -y").out
    assert not any(KEPT in host.resources for host in hosts.values())


def another_port(hosts):
    has(hosts["m1"], mesos=MesosFacts(master=ServiceConfiguration(flags={"port": "5055"})))


@pytest.mark.parametrize(
    ("change", "options", "code", "reason"),
    [
        (lambda hosts: None, "--no-canary", 0, "--no-canary is given"),
        (lambda hosts: None, "--limit packages", 0, "--limit selects stages"),
        (lambda hosts: declare("3.9.3", "b", secure=True), "", 0, "passwords or TLS"),
        (another_port, "", 0, "ports"),
        (lambda hosts: steps.list_irreversible_changes.return_value.append("m4 joins"), "", 0, "roles, members"),
        (lambda hosts: setattr(hosts["m3"], "is_up", False), "", 1, "a server cannot be reached"),
    ],
)
def test_where_a_canary_cannot_work_the_rollback_is_still_kept(change, options, code, reason, mesosctl, hosts):
    change(hosts)
    [line] = [line for line in mesosctl(f"bootstrap -y {options}", code).out.splitlines() if "anary" in line]
    assert line.startswith("No canary: ")
    assert reason in line
    assert {KEPT, f"archive {HOME}"} <= hosts["m2"].resources.keys()


@pytest.mark.parametrize(("implicit", "code"), [(SERVERS, 0), ((), 4)])
def test_only_an_upgrade_that_somebody_asked_for_has_to_be_finalized(
    implicit, code, mesosctl, hosts, former, monkeypatch
):
    releases = dict.fromkeys(SERVERS, "")
    former.return_value = dataclasses.replace(former(), releases=releases, complete=SERVERS, implicit=implicit)
    upgraded = [HostStatus(host=name, former_version="0.1.0") for name in SERVERS]
    monkeypatch.setattr(status, "gather_status", lambda run: Mock(hosts=upgraded))
    assert "can no longer be rolled back" in mesosctl("plan", 2).out
    mesosctl("upgrade -y", code)


@pytest.mark.parametrize("line", ["remove m3 --force -n", "replace m3 m4=192.0.2.9 --force -n"])
def test_a_change_of_hosts_announces_another_version(line, cli, hosts, monkeypatch):
    monkeypatch.setattr("mesosctl.operations.hosts.replace.scan", lambda *_: [])
    monkeypatch.setattr("mesosctl.apps.operations.drain.Drain._fetch_workloads", lambda drain: {})
    assert "This also changes the version" in cli(line, 2).out
    declare("3.8.4", "a")
    assert "changes the version" not in cli(line, 2).out


@pytest.mark.parametrize("options", ["", "--no-canary"])
@pytest.mark.parametrize(
    "change", [another_port, lambda hosts: steps.list_irreversible_changes.return_value.append("m4 joins")]
)
def test_no_rollback_is_promised_after_a_change_that_can_prevent_it(change, options, mesosctl, hosts):
    change(hosts)
    screen = mesosctl(f"bootstrap -y {options}").out
    assert "can prevent a rollback" in screen
    assert screen.endswith(("Next: mesosctl status\n", "Next: mesosctl start-cluster\n"))


@pytest.mark.parametrize(("service", "needs_start"), [("zookeeper", False), ("marathon", True)])
def test_an_enabled_service_needs_start_cluster_only_if_it_is_stopped(service, needs_start, hosts):
    plan = BootstrapPlan(changes=(Mock(context=Mock(facts={"m1": hosts["m1"].facts})),))
    result = Result(resource="service", status=Status.CHANGED, subject=service, actions=frozenset({Action.ENABLE}))
    assert plan.leaves_services_stopped(Mock(results=lambda: [("m1", result)])) is needs_start
