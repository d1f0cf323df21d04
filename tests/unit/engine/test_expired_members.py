"""The order of restarts in every ensemble of two to five servers whose certificates may have expired."""

from itertools import combinations_with_replacement

import pytest

from mesosctl.engine.rolling import RollingMember, check_quorum_for_restart, plan_restart_order
from mesosctl.resources.types import MEMBER_EXPIRED, MEMBER_RENEWABLE
from mesosctl.tasks.quorum import Quorum
from mesosctl.tasks.status import majority

MODES = ("follower", "", MEMBER_EXPIRED, MEMBER_RENEWABLE)
STATES = [RollingMember(mode, restarts) for mode in MODES for restarts in (False, True)]


def list_restarts(members):
    """Return the groups of members that restart, in order, without those that are refused."""
    together, one_by_one = plan_restart_order(members, majority(len(members)))
    members = members | {name: members[name].assume_applied() for name in together}
    groups = [{name for name in together if members[name].restarts}]
    groups += [{name} for name in one_by_one if not check_quorum_for_restart(name, members, Quorum(len(members)))]
    return [group for group in groups if group]


@pytest.mark.parametrize("size", [2, 3, 4, 5])
def test_every_restarted_member_finds_a_quorum_and_a_full_renewal_is_never_refused(size):
    for states in combinations_with_replacement(STATES, size):
        members = {f"h{number}": state for number, state in enumerate(states)}
        valid = {name for name, member in members.items() if member.mode in ("follower", "")}
        working = {name for name, member in members.items() if member.mode == "follower"}
        groups = list_restarts(members)

        for group in groups:
            valid |= {name for name in group if members[name].mode == MEMBER_RENEWABLE}
            assert group <= valid, members
            assert len(valid) >= majority(size), members
            if len(working) >= majority(size):
                assert len(group & working) <= 1, members

        if not any(member.stays_expired for member in states):
            assert set().union(*groups) == {name for name, member in members.items() if member.restarts}, members


def test_a_member_that_is_down_starts_before_any_restart_although_another_has_expired():
    members = {name: RollingMember("follower", True) for name in ("h1", "h2", "h3")}
    members |= {"expired": RollingMember(MEMBER_EXPIRED, False), "down": RollingMember("", True)}
    assert list_restarts(members) == [{"down"}, {"h1"}, {"h2"}, {"h3"}]
