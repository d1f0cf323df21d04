"""The versions of an upgrade: which ones `--to` chooses, what is refused, and what people read before they agree."""

from dataclasses import replace
from pathlib import Path

import pytest

from mesosctl import __version__
from mesosctl.cli.output import versions
from mesosctl.errors import RefusedError, UsageError
from mesosctl.facts import make_typical_facts
from mesosctl.facts.answer import PrintedValues
from mesosctl.model import Cluster, Host, Role
from mesosctl.model.distribution import MesosPackages, MesosTarball, Tarball
from mesosctl.model.report import HostReport, Report, Result, StageResult, Status
from mesosctl.operations.upgrade import choice
from mesosctl.operations.upgrade.package_versions import (
    HostPackages,
    PackageVersion,
    list_changes_in_stage,
    parse_answer,
    split_package_version,
)
from mesosctl.operations.upgrade.steps import Former, upgrade_steps
from mesosctl.resources.types import Packages, PackageVersions, Resource, Service
from mesosctl.tasks.status import HostStatus
from mesosctl.tasks.zookeeper.component import ZooKeeperMember

HOST = Host(
    name="h1",
    address="10.0.0.1",
    roles=frozenset({Role.ZOOKEEPER, Role.MASTER, Role.AGENT}),
    zookeeper_id=1,
)
CLUSTER = Cluster(name="c", hosts=(HOST,), path=Path("inventory.yaml"), state_dir=Path("state"))
ZOOKEEPER = "libzookeeper-java"


def of(distribution: MesosPackages | MesosTarball | str, tarball: str = "") -> Cluster:
    zookeeper = replace(CLUSTER.zookeeper, tarball=Tarball(tarball, "a" * 64) if tarball else None)
    return replace(CLUSTER, distribution=distribution, zookeeper=zookeeper)


def package(name: str, installed: str, wanted: str, *offered: str) -> PackageVersion:
    return PackageVersion(name=name, installed=installed, wanted=wanted, offered=offered)


def test_to_chooses_among_the_packages_that_the_inventory_leaves_open() -> None:
    assert choice.parse_target_versions(of(MesosPackages(("mesos",))), ["1.11.0"]) == {"mesos": "1.11.0"}
    assert choice.parse_target_versions(of("bundled"), ["zookeeper=3.9"]) == {"zookeeper": "3.9"}


@pytest.mark.parametrize(
    ("cluster", "word"),
    [
        (of("bundled"), __version__),
        (of(MesosPackages(("mesos=1.11.0-2",))), "1.11"),
        (of(MesosTarball("/srv/mesos-1.11.0-el9.tar.gz", "a" * 64)), "mesos=1.11.0"),
        (of("bundled", "https://mirror/apache-zookeeper-3.9.3-bin.tar.gz"), "zookeeper=3.9.3"),
    ],
)
def test_to_agrees_with_the_version_that_is_named_elsewhere(cluster: Cluster, word: str) -> None:
    assert choice.parse_target_versions(cluster, [word]) == {}


@pytest.mark.parametrize(
    ("cluster", "word", "edit"),
    [
        (of("bundled"), "9.9.9", "install mesosctl 9.9.9"),
        (of(MesosPackages(("mesos=1.11.0-2",))), "1.1", "distribution.packages"),
        (of(MesosTarball("/srv/mesos-1.11.0-el9.tar.gz", "a" * 64)), "1.12.0", "distribution.tarball"),
        (of("bundled", "apache-zookeeper-3.9.3-bin.tar.gz"), "zookeeper=3.9.4", "zookeeper.tarball"),
        (of("preinstalled"), "1.11.0", "preinstalled"),
        (of("bundled"), "marathon=1.5", "zookeeper=VERSION"),
        (of("bundled"), "zookeeper=", "zookeeper=VERSION"),
    ],
)
def test_where_to_cannot_choose_it_says_what_to_edit(cluster: Cluster, word: str, edit: str) -> None:
    with pytest.raises(UsageError, match=edit):
        choice.parse_target_versions(cluster, [word])


def test_a_version_that_no_package_source_has_is_refused() -> None:
    found = {"h1": HostPackages(versions=(package(ZOOKEEPER, "3.8.0-11", "", "3.8.0-12", "3.8.0-11"),))}
    with pytest.raises(RefusedError, match=r"of h1 have no zookeeper 3\.9\n.*3\.8\.0-12, 3\.8\.0-11"):
        choice.refuse_unavailable(found, {"zookeeper": "3.9"})
    with pytest.raises(RefusedError, match=r"the package sources have no zookeeper 3\.9"):
        choice.refuse_unavailable({}, {"zookeeper": "3.9"})
    choice.refuse_unavailable(found, {})


def test_no_other_package_is_upgraded() -> None:
    found = HostPackages(
        versions=(package(ZOOKEEPER, "3.8.0-11", "3.9.3-1", "3.9.3-1"),), also_changed=("libnetty-java",)
    )
    with pytest.raises(RefusedError, match="libnetty-java"):
        choice.refuse_unavailable({"h1": found}, {})


def test_operators_are_told_if_there_is_no_way_back() -> None:
    def notes(*offered: str) -> dict[str, list[str]]:
        found = HostPackages(versions=(package(ZOOKEEPER, "3.8.0-11", "3.9.3-1", *offered),))
        return choice.collect_warnings({"h1": found, "h2": found})

    assert notes("3.9.3-1", "3.8.0-11") == {}
    [(note, hosts)] = notes("3.9.3-1").items()
    assert "cannot reinstall libzookeeper-java 3.8.0-11" in note
    assert hosts == ["h1", "h2"]


@pytest.mark.parametrize(
    ("word", "manager", "expected"),
    [
        ("mesos=1.11.0-2", "apt", ("mesos", "1.11.0-2")),
        ("mesos", "apt", ("mesos", "")),
        ("mesos-1.11.0-2.el9", "dnf", ("mesos", "1.11.0-2.el9")),
        ("mesos-devel-1.11.0", "dnf", ("mesos-devel", "1.11.0")),
        ("mesos-devel", "dnf", ("mesos-devel", "")),
    ],
)
def test_a_package_of_the_inventory_has_a_name_and_maybe_a_version(
    word: str, manager: str, expected: tuple[str, str]
) -> None:
    assert split_package_version(word, manager) == expected


def test_the_answer_of_a_host() -> None:
    answer = PrintedValues("x")
    for line in ("version mesos 1.10-1 - 1.11-1 1.10-1", "besides libevent", "unread Failed to fetch x", "end"):
        answer.add_line(f"x {line}")
    expected = package("mesos", "1.10-1", "", "1.11-1", "1.10-1")
    assert parse_answer(answer) == HostPackages(
        versions=(expected,), also_changed=("libevent",), read_error="Failed to fetch x"
    )


def test_packages_change_when_the_first_service_that_runs_from_them_restarts() -> None:
    cluster, facts = of(MesosPackages(("mesos=1.11.0-2",))), make_typical_facts("debian")
    changes = (package("mesos", "1.10.0-1", "1.11.0-2"), package(ZOOKEEPER, "3.8.0-11", "3.8.0-12"))
    found = {"h1": HostPackages(versions=changes)}
    steps = {step.stage.name: step.resources(cluster, HOST, facts) for step in upgrade_steps(found)}

    def kinds(stage: str) -> list[type[Resource]]:
        return [type(item) for item in steps[stage] if isinstance(item, PackageVersions | Service)]

    assert kinds("zookeeper") == kinds("masters") == [PackageVersions, Service], "right before the restart"
    assert kinds("agents") == [Service]
    assert "mesos=1.11.0-2" not in [
        name for item in steps["packages"] if isinstance(item, Packages) for name in item.names
    ], "not on all hosts at once"
    [mesos] = list_changes_in_stage("masters", cluster, HOST, facts, found)
    assert mesos.notify == ("mesos-master", "mesos-agent")


def status(version: str, release: str, former: str = "") -> HostStatus:
    member = ZooKeeperMember(mode="follower", version="3.8.0")
    return HostStatus(
        host="h1", version=version, release=release, former_version=former, standings={Role.ZOOKEEPER: member}
    )


def plan(*pending: tuple[str, str]) -> Report:
    results = [Result(resource=name, status=Status.PENDING, subject=subject) for name, subject in pending]
    report = Report(run_id="r", cluster="c", action="upgrade")
    report.hosts = {"h1": HostReport(host="h1", stages=[StageResult(stage="packages", results=results)])}
    return report


def test_an_upgrade_names_what_changes() -> None:
    cluster = of("bundled", "apache-zookeeper-3.9.3-bin.tar.gz")
    found = {"h1": status("0.1.0", "0.1.0-aaaaaaaa")}
    pending = [("link /opt/mesos/current", "0.2.0-bbbbbbbb"), ("archive /opt/zookeeper", "unpack")]
    assert [*versions.format_upgrade_changes(cluster, plan(*pending), found, {})] == [
        "Mesos: 0.1.0 → 0.2.0",
        "ZooKeeper: 3.8.0 → 3.9.3",
    ]
    assert [
        *versions.format_upgrade_changes(cluster, plan(("file /etc/zookeeper/conf/zoo.cfg", "change")), found, {})
    ] == []


def test_another_build_of_a_version_is_told_from_it() -> None:
    found = {"h1": status("0.2.0", "0.2.0-bbbbbbbb", former="0.2.0")}
    former = Former(releases={"h1": "0.2.0-aaaaaaaa"}, zookeepers={}, packages={}, obstacles=())
    assert [*versions.format_rollback_changes(found, former)] == ["Mesos: 0.2.0-bbbbbbbb → 0.2.0-aaaaaaaa"]
    same = replace(former, releases={"h1": "0.2.0-bbbbbbbb"}, zookeepers={"h1": "3.8.4"})
    assert [*versions.format_rollback_changes(found, same)] == ["ZooKeeper: 3.8.0 → 3.8.4"]


def test_a_rollback_says_which_package_stays() -> None:
    packages = {"h1": HostPackages(versions=(package(ZOOKEEPER, "3.9.3-1", "", "3.9.3-1"),))}
    former = Former(releases={"h1": ""}, zookeepers={}, packages=packages, obstacles=())
    [line] = versions.format_rollback_changes({"h1": status("", "")}, former)
    assert "libzookeeper-java will stay at 3.9.3-1" in line
