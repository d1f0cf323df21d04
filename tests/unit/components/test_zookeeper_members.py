"""In which steps the ZooKeeper ensemble gets to its declared members."""

import pytest

from mesosctl.facts import Facts
from mesosctl.model import Cluster, Role
from mesosctl.tasks import safety_checks
from mesosctl.tasks.zookeeper.members import majorities_meet, plan_changes
from tests.unit.components.ensembles import NEW, cluster, member, with_others


def steps(declared: Cluster, facts: dict[int, Facts]) -> list[str]:
    """The changes; each must be one that the safety checks allow after the one before."""
    known = {f"z{number}": its for number, its in facts.items()}
    found = plan_changes(declared, known)
    for change in found:
        before, after = (
            {host.zookeeper_id or 0 for host in each.with_role(Role.ZOOKEEPER)}
            for each in (change.before, change.after)
        )
        assert majorities_meet(before, after)
    assert not found or found[-1].after.with_role(Role.ZOOKEEPER) == declared.with_role(Role.ZOOKEEPER)
    assert not safety_checks.find_refusals(declared, known, changes_members=True)
    return [str(change) for change in found]


@pytest.mark.parametrize(
    ("old", "new", "expected"),
    [
        ([], [1, 2, 3], []),
        ([1, 2, 3], [1, 2, 3], []),
        ([1], [1, 2, 3], ["+z2", "+z3"]),
        ([1, 2, 3], [1, 2, 3, 4, 5], ["+z4", "+z5"]),
        ([1, 2, 3, 4, 5], [1, 2, 3], ["-z5", "-z4"]),
        ([1, 2, 3], [1], ["-z3", "-z2"]),
        ([1, 2, 3], [1, 2, 4], ["+z4", "-z3"]),
        ([1, 2, 3], [3, 4, 5], ["+z4", "+z5", "-z2", "-z1"]),
    ],
)
def test_one_server_joins_or_leaves_at_a_time(old: list[int], new: list[int], expected: list[str]) -> None:
    facts = {number: member(number, old) if number in old else NEW for number in {*old, *new}}
    assert steps(with_others(new, *sorted(set(old) - set(new))), facts) == expected


@pytest.mark.parametrize("others", [(), (3,)])
def test_a_lost_server_leaves_before_another_joins(others: tuple[int, ...]) -> None:
    """Whether or not the inventory still has its host."""
    facts = {1: member(1, [1, 2, 3]), 2: member(2, [1, 2, 3]), 4: NEW}
    [first, second] = steps(with_others([1, 2, 4], *others), facts)
    assert (first, second) == ("-z3" if others else "-10.0.0.3", "+z4")


def test_servers_that_nobody_can_stop_may_not_be_a_majority() -> None:
    """Two of three could go on without the one that stays."""
    found = safety_checks.find_refusals(with_others([1], 2, 3), {"z1": member(1, [1, 2, 3])}, changes_members=True)
    assert [refusal.id for refusal in found] == ["zookeeper-members"]


def test_an_interrupted_change_is_finished_first() -> None:
    new, old = [1, 2, 3, 4], [1, 2, 3]
    facts = {1: member(1, new), 2: member(2, old), 3: member(3, old, "leader"), 4: member(4, new), 5: NEW}
    assert steps(cluster([1, 2, 3, 4, 5]), facts) == ["+z4", "+z5"]
    smaller = {1: member(1, [1, 2]), 2: member(2, old), 3: member(3, old, "leader")}
    assert steps(with_others([1], 2, 3), smaller) == ["-z3", "-z2"]


@pytest.mark.parametrize("in_steps", [True, False])
@pytest.mark.parametrize(("peers", "mode"), [([3], "leader"), ([3], ""), ([], "standalone")])
def test_the_majority_does_not_join_a_stray_server(peers: list[int], mode: str, in_steps: bool) -> None:
    facts = {"z1": member(1, [1, 2, 3]), "z2": member(2, [1, 2, 3], "leader"), "z3": member(3, peers, mode)}
    [found] = safety_checks.find_refusals(cluster([1, 2, 3]), facts, changes_members=in_steps)
    assert (found.where, found.may_be_accepted) == ("z3", False)
    assert "mesosctl exec --limit z3" in found.fix


def test_no_side_of_a_split_is_chosen_without_a_majority() -> None:
    facts = {"z1": member(1, [1, 2, 3], ""), "z3": member(3, [3], "leader")}
    [found] = safety_checks.find_refusals(cluster([1, 2, 3]), facts, changes_members=True)
    assert "find out which server" in found.fix
