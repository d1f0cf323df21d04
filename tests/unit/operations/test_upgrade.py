"""Upgrades: which hosts go first, when one has failed, and what is refused."""

from dataclasses import replace
from pathlib import Path
from unittest.mock import Mock

import pytest

from mesosctl.cli.output import versions
from mesosctl.errors import RefusedError
from mesosctl.facts import make_typical_facts
from mesosctl.model import Cluster, Host, Role
from mesosctl.model.report import HostReport, Report, Result, StageResult, Status
from mesosctl.operations.upgrade import forward
from mesosctl.operations.upgrade.canary import merge_canary_report
from mesosctl.operations.upgrade.steps import (
    Former,
    choose_canaries,
    find_services_meant_to_run,
    refuse_unfinalized,
    refuse_upgrade,
)
from mesosctl.tasks.mesos.agent import AgentState
from mesosctl.tasks.status import HostStatus, ServiceState
from mesosctl.tasks.zookeeper.component import ZooKeeperMember

ALL = frozenset({Role.ZOOKEEPER, Role.MASTER, Role.MARATHON, Role.AGENT})
SERVICES = frozenset({"zookeeper", "mesos-master", "mesos-agent", "marathon"})
DECLARED = Cluster(name="c", hosts=(), path=Path("inventory.yaml"), state_dir=Path("state"))


def host(name: str, roles: frozenset[Role] = ALL) -> Host:
    return Host(name=name, address="10.0.0.1", roles=roles, zookeeper_id=1 if Role.ZOOKEEPER in roles else None)


def first(hosts: list[Host], *, leader: str = "", begun: str = "") -> list[str]:
    found = {
        each.name: HostStatus(
            host=each.name,
            standings={Role.ZOOKEEPER: ZooKeeperMember(mode="leader" if each.name == leader else "follower")},
            former_version="0.1.0" if each.name == begun else "",
        )
        for each in hosts
    }
    return [each.name for each in choose_canaries(hosts, found)]


def test_one_host_with_all_roles_goes_first_and_does_not_lead() -> None:
    assert first([host("h1"), host("h2"), host("h3")], leader="h1") == ["h2"]
    assert first([host("h1")], leader="h1") == ["h1"]


def test_an_interrupted_upgrade_continues_where_it_began() -> None:
    assert first([host("h1"), host("h2"), host("h3")], leader="h3", begun="h3") == ["h3"]


def test_every_role_is_tried_before_the_other_hosts_follow() -> None:
    masters = [host(f"m{number}", ALL - {Role.AGENT}) for number in (1, 2, 3)]
    agents = [host(f"a{number}", frozenset({Role.AGENT})) for number in range(100)]
    assert first([*agents, *masters], leader="m1") == ["m2", "a0"]


def agent(state: str, *, registered: bool) -> HostStatus:
    services = (ServiceState(name="mesos-agent", state=state),)
    return HostStatus(host="h1", services=services, standings={Role.AGENT: AgentState(registered)})


def test_a_rollback_starts_what_keeps_exiting_and_not_what_was_stopped() -> None:
    assert find_services_meant_to_run([agent("activating", registered=False)]) == {"h1": {"mesos-agent"}}
    assert find_services_meant_to_run([agent("inactive", registered=False)]) == {"h1": frozenset()}


def test_an_upgrade_adds_no_services() -> None:
    declared = Cluster(name="c", hosts=(host("h1"),), path=Path("inventory.yaml"), state_dir=Path("state"))
    facts = replace(make_typical_facts("debian"), enabled=SERVICES)
    refuse_upgrade(declared, {"h1": facts})
    with pytest.raises(RefusedError, match="h1: marathon not installed yet"):
        refuse_upgrade(declared, {"h1": replace(facts, enabled=SERVICES - {"marathon"})})


def test_an_upgrade_continues_but_another_one_has_to_wait() -> None:
    kept = Former(releases={"h1": "0.1.0", "h2": "0.1.0"}, zookeepers={}, packages={}, obstacles=(), complete=["h1"])
    refuse_unfinalized(kept, {"h2"})
    with pytest.raises(RefusedError, match="mesosctl rollback"):
        refuse_unfinalized(kept, {"h1", "h2"})
    with pytest.raises(RefusedError, match=r"--finalize\. Then"):
        refuse_unfinalized(replace(kept, obstacles=["different TLS settings"]), {"h2"})


def test_the_summary_counts_the_changes_of_the_first_host() -> None:
    def report(**statuses: Status) -> Report:
        found = Report(run_id="r", cluster="c", action="upgrade", seconds=1)
        for name, each in statuses.items():
            stage = StageResult(stage="s", results=[Result(resource="r", status=each)])
            found.hosts[name] = HostReport(host=name, stages=[stage])
        return found

    whole = merge_canary_report(report(h1=Status.CHANGED, h2=Status.OK), report(h2=Status.CHANGED))
    assert (whole.count(Status.CHANGED), whole.seconds) == (2, 2)

    # The canary's record may change again in the second run.
    whole = merge_canary_report(report(h1=Status.CHANGED, h2=Status.CHANGED), report(h2=Status.CHANGED))
    assert whole.hosts["h2"].count(Status.CHANGED) == 2


def test_status_names_the_versions_of_zookeeper() -> None:
    hosts = [
        HostStatus(host=name, standings={Role.ZOOKEEPER: ZooKeeperMember(mode="follower", version=version)})
        for name, version in (("h1", "3.8.0"), ("h2", "3.9.2"))
    ]
    assert list(versions.format_current_versions(DECLARED, hosts)) == ["Version of ZooKeeper: 3.8.0 on h1; 3.9.2 on h2"]


def test_status_does_not_pass_off_the_bundled_runtimes_version_as_one_of_apache_mesos() -> None:
    hosts = [HostStatus(host="h1", version="0.3.0", release="0.3.0-1f0c33e9")]
    assert list(versions.format_current_versions(DECLARED, hosts)) == [
        "Version of Mesos: bundled runtime 0.3.0 (Mesos 1.x API)"
    ]
    hosts = [HostStatus(host="h1", version="1.11.0")]
    assert list(versions.format_current_versions(replace(DECLARED, distribution="preinstalled"), hosts)) == [
        "Version of Mesos: 1.11.0"
    ]


@pytest.mark.parametrize(
    ("version", "volumes", "is_required", "hosts"),
    [("0.12.0", 1, True, [["a1"]]), ("0.13.0", 1, True, []), ("0.12.0", 0, True, []), ("0.12.0", 1, False, [])],
)
def test_an_upgrade_says_if_scheduled_backups_may_fail(monkeypatch, version, volumes, is_required, hosts) -> None:
    monkeypatch.setattr(forward, "find_runtime_version", lambda *_: version)
    context = Mock(
        facts={"a1": Mock(**{"mesos.volume_paths": ("/volume",) * volumes})},
        **{"cluster.backups.require_volumes": is_required},
    )
    context.facts["outside the limit"], context.limit.hosts = context.facts["a1"], [host("a1"), host("silent")]
    assert list(forward._note_stricter_backups(context).values()) == hosts
