"""Which instances a restore holds for the volumes of its backup, checked with the runtime's own records."""

from collections.abc import Collection
from typing import Any

import pytest
from msgspec.structs import replace

from mesosctl.operations.backup import instances, trees
from mesosctl.operations.backup.contents import Data
from mesosctl.operations.backup.volumes import is_selected
from mesosctl.runtime.marathon.core.structs import (
    Condition,
    Goal,
    Hold,
    InstanceTask,
    Relocation,
    Reservation,
    ReservationSite,
    TaskAgent,
    VolumeRecord,
)
from mesosctl.runtime.marathon.store import records
from mesosctl.runtime.marathon.store.records import StoredInstance
from mesosctl.shared.marathon_model.answers.residents import LOST_VOLUME_HOLD
from tests.unit.operations.stored_trees import cluster

REASON = instances.format_hold_reason(0.0)
HELD = Hold(REASON)
LOST = Hold(LOST_VOLUME_HOLD, host="h1")


def site(host: str) -> ReservationSite:
    return ReservationSite(
        TaskAgent(f"agent-{host}", host), Reservation(host, (VolumeRecord("data", f"on-{host}"),), True)
    )


def on(host: str, **changes: Any) -> StoredInstance:
    running = StoredInstance(
        app=("/db", "v1"),
        since=1.0,
        condition=Condition.RUNNING,
        goal=Goal.RUNNING,
        incarnation=1,
        agent=site(host).agent,
        reservation=site(host).reservation,
        task=InstanceTask(f"task-{host}", 1.0),
    )
    return replace(running, **changes)


def state(instance: StoredInstance | None) -> Data:
    stored = {f"{records.INSTANCE}db.1": records.encode_value(instance)} if instance else {}
    return cluster(("agent-h1", "agent-h2"), {}, {records.FRAMEWORK: b'"F1"', **stored})


def restored(
    then: StoredInstance, now: StoredInstance | None, live: Collection[str], *, saved: bool = True, asked: bool = False
) -> StoredInstance | None:
    """The instance that Marathon starts with, if the hosts in `live` have a volume of it."""
    on_agents = trees.OnAgents(volumes=frozenset(f"on-{host}" for host in live), asked=frozenset({"h1", "h2"}))
    filling = instances.Filling(reason=REASON, saved={"db.1"} if saved else (), replaced={"db.1"} if asked else ())
    nodes = trees.build_marathon_nodes(
        instances.fit_instances(state(then), state(now), on_agents, filling), state(now), on_agents
    )
    return next(
        (records.decode_value(node.data, StoredInstance) for path, node in nodes.items() if "db.1" in path), None
    )


@pytest.mark.parametrize(
    ("goal", "condition"), [(Goal.RUNNING, Condition.SCHEDULED), (Goal.STOPPED, Condition.RESERVED)]
)
def test_an_instance_whose_volume_is_lost_is_held_for_a_new_one(goal: Goal, condition: Condition) -> None:
    expected = StoredInstance(app=("/db", "v1"), since=1.0, condition=condition, goal=goal, incarnation=2, hold=HELD)
    assert restored(on("h1", goal=goal), None, live=()) == expected


@pytest.mark.parametrize("goal", [Goal.RUNNING, Goal.STOPPED])
def test_without_its_data_such_an_instance_stays_stopped(goal: Goal) -> None:
    held = restored(on("h1", goal=goal), None, live=(), saved=False)
    assert (held.hold, held.goal, held.reservation, held.task) == (LOST, goal, None, None)
    assert restored(on("h1", goal=goal), held, live=(), saved=False).hold == LOST
    assert restored(on("h1", goal=goal), held, live=()).hold == HELD


def test_an_instance_that_was_being_deleted_or_never_had_a_volume_is_left_out() -> None:
    unconfirmed = replace(site("h1").reservation, confirmed=False)
    for instance in (on("h1", goal=Goal.DECOMMISSIONED), on("h1", reservation=unconfirmed)):
        assert restored(instance, None, live=(), saved=False) is None


def test_a_live_volume_is_filled_only_on_request() -> None:
    assert restored(on("h1"), on("h1"), live={"h1"}) == on("h1")
    assert restored(on("h1"), on("h1"), live={"h1"}, asked=True) == on("h1", hold=HELD)


@pytest.mark.parametrize("saved", [True, False])
def test_a_volume_that_has_moved_since_the_backup_is_kept(saved: bool) -> None:
    assert restored(on("h1"), on("h2"), live={"h2"}, saved=saved) == on("h2")
    updated = on("h2", app=("/db", "v2"), incarnation=7)
    expected = on("h2", condition=Condition.SCHEDULED, task=None, incarnation=8)
    assert restored(on("h1"), updated, live={"h2"}, saved=saved) == expected


def test_a_volume_that_an_interrupted_restore_has_not_filled_is_not_taken_for_live_data() -> None:
    unfilled = on("h2", condition=Condition.SCHEDULED, task=None, hold=Hold(instances.format_hold_reason(5.0)))
    assert restored(on("h1"), unfilled, live={"h2"}) == replace(unfilled, hold=HELD)
    assert restored(on("h1"), unfilled, live={"h2"}, saved=False).hold == LOST


def test_a_hold_or_a_move_in_the_backup_does_not_begin_again() -> None:
    busy = on("h1", hold=Hold("volume export"), move=Relocation(), spare=site("h2"))
    assert restored(busy, None, live={"h1"}) == on("h1")


def test_a_group_selects_the_apps_in_it() -> None:
    names = ["/", "shop", "/shop/", "/shop/db", "/sho", "/shop/db/x"]
    assert [name for name in names if is_selected("/shop/db", [name])] == names[:4]


def test_an_instance_that_awaits_a_restore_stays_held_unless_somebody_has_its_data() -> None:
    hold = Hold(LOST_VOLUME_HOLD, host="h1")
    held = on("h1", condition=Condition.SCHEDULED, agent=None, reservation=None, task=None, hold=hold)
    for then, now in ((held, held), (held, None), (on("h1"), held)):
        assert restored(then, now, (), saved=False).hold == hold
    assert restored(on("h1"), held, ()).hold == HELD
    assert restored(held, on("h2"), ["h2"], saved=False) == on("h2")
