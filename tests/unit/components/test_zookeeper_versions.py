"""What is refused because of ZooKeeper's release."""

from dataclasses import replace

import pytest

from mesosctl.model.distribution import Tarball
from mesosctl.tasks.zookeeper import snapshots
from tests.unit.components.ensembles import DATA, NEW, member, refused

THREE = [1, 2, 3]


@pytest.mark.parametrize("members", [[1, 2, 3, 4], [1, 2], THREE])
@pytest.mark.parametrize(
    ("version", "stalls"),
    [(version, True) for version in ("3.5.0", "3.5.8", "3.6.0", "3.6.1")]
    + [(version, False) for version in ("", "3.4.13", "3.5.9", "3.5.10", "3.6.2", "3.9.3")],
)
def test_members_do_not_change_on_a_release_that_would_stall(version: str, stalls: bool, members: list[int]) -> None:
    facts = {number: member(number, THREE, version=version) if number < 4 else NEW for number in members}
    assert refused(members, facts) == (["zookeeper-version"] if stalls and members != THREE else [])


@pytest.mark.parametrize(("mode", "ids"), [("follower", ["zookeeper-version"]), ("silent", [])])
def test_the_release_that_the_run_installs_counts_unless_all_are_stopped(mode: str, ids: list[str]) -> None:
    facts = {**{number: member(number, THREE, mode) for number in THREE}, 4: NEW}
    assert refused([1, 2, 3, 4], facts, tarball=Tarball("/apache-zookeeper-3.5.8-bin.tar.gz", "0" * 64)) == ids


@pytest.mark.parametrize(
    ("version", "os_version", "settings", "noted", "ids"),
    [
        ("3.4.13", "12", {}, True, []),
        ("", "11", {}, False, []),
        ("", "12", {}, False, ["zookeeper-snapshot"]),
        ("3.8.0", "12", {}, False, ["zookeeper-snapshot"]),
        ("", "12", {snapshots.SETTING: "true"}, False, []),
    ],
)
def test_a_log_without_a_snapshot_is_trusted_only_if_34_serves_it(
    version: str, os_version: str, settings: dict[str, str], noted: bool, ids: list[str]
) -> None:
    facts = member(1, [1], "leader" if version else "silent", version=version, without_snapshot=frozenset({DATA}))
    facts = replace(facts, os_id="debian", os_version=os_version)
    assert refused([1], {1: facts}, settings=settings) == ids
    assert bool(snapshots.resources(facts)) == noted
