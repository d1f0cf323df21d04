"""Marathon's part in reading, filling and moving volumes: holds, spare sites, and giving a volume up."""

from __future__ import annotations

import msgspec
import pytest

from mesosctl.runtime.marathon.core.effects import ProbeResult
from mesosctl.runtime.marathon.core.residents import ResidentConflict
from mesosctl.runtime.marathon.core.structs import Condition, Hold, Instance
from mesosctl.runtime.marathon.store.archive import Archive
from mesosctl.runtime.protocol.tasks import TaskState, TaskStatus
from mesosctl.runtime.task_labels import CHECK_STARTS_EARLY, label_value
from mesosctl.shared.marathon_model.answers.release import find_release_failure
from mesosctl.shared.marathon_model.answers.residents import MoveStage, Resident
from tests.helpers.runtime.marathon_api import Api, api_test
from tests.unit.marathon.residents import Site, database, deployed, next_leader, running, volume_of

EXPORT = Hold("volume export", 60)


def only(site: Site) -> Instance:
    (instance,) = site.marathon.instances("/db")
    return instance


def view(site: Site) -> Resident:
    return site.marathon.residents.describe(only(site))


def settle(site: Site) -> None:
    """Reservations without a task need a second offer."""
    site.settle()
    site.settle()


def hosts_with_volumes(site: Site) -> list[str]:
    return sorted(host for host, reservations in site.reserved.items() for _ in reservations)


def switch(site: Site, stopped: Resident) -> None:
    assert stopped.spare
    site.marathon.residents.switch(only(site), stopped.incarnation, stopped.spare.agent_id)


def ready_to_switch() -> Site:
    site = deployed()
    site.marathon.residents.move(only(site), "a2")
    site.marathon.residents.hold(only(site), Hold("move"))
    settle(site)
    return site


def test_a_held_instance_stops_is_not_replaced_and_returns_to_its_volume() -> None:
    site = deployed()
    before = running(site)
    site.marathon.residents.hold(before, EXPORT)
    settle(site)
    assert only(site).task is None
    diagnosis = site.marathon.diagnose(before.app)
    assert (diagnosis.cause, diagnosis.message) == ("held", "it is held stopped for volume export")
    site.marathon.residents.release(only(site))
    settle(site)
    assert running(site).reservation == before.reservation
    incidents = site.marathon.history.get_history("/db").incidents
    assert [event.message for event in incidents] == ["instance on a1 stopped for volume export"]


def test_a_held_instance_can_take_a_host_name_that_no_other_has() -> None:
    site = Site()
    container = {**database()["container"], "type": "DOCKER", "docker": {"image": "mq"}}
    site.put(database(instances=2, container=container, networks=[{"mode": "container/bridge"}]))
    settle(site)
    residents, (first, second) = site.marathon.residents, site.marathon.instances("/db")
    with pytest.raises(ResidentConflict, match="not held"):
        residents.set_hostname(first, "db-7")

    residents.hold(first, EXPORT)
    settle(site)
    with pytest.raises(ResidentConflict, match="another instance"):
        residents.set_hostname(residents.get(first.id), second.hostname)
    residents.set_hostname(residents.get(first.id), "db-7")
    residents.release(residents.get(first.id))
    settle(site)
    assert site.effects.tasks()[-1].container.hostname == residents.describe(residents.get(first.id)).hostname == "db-7"


def test_a_hold_ends_unless_it_is_renewed_and_then_cannot_be_renewed() -> None:
    site = deployed()
    site.marathon.residents.hold(only(site), EXPORT)
    settle(site)
    incarnation = only(site).incarnation
    for _ in range(3):
        site.clock.advance(50)
        site.marathon.residents.hold(only(site), EXPORT, incarnation)
    assert site.offer("a1") == []
    site.clock.advance(61)
    settle(site)
    with pytest.raises(ResidentConflict, match="has been started again"):
        site.marathon.residents.hold(running(site), EXPORT, incarnation)


def test_a_move_whose_client_is_gone_leaves_no_reservation() -> None:
    site = deployed()
    site.marathon.residents.move(only(site))
    site.marathon.residents.hold(only(site), Hold("move", 60))
    settle(site)
    assert view(site).move is MoveStage.RESERVED
    site.clock.advance(61)
    settle(site)
    assert (running(site).move, hosts_with_volumes(site)) == (None, ["a1"])


def test_a_hold_outlasts_scaling_new_versions_and_leaders() -> None:
    site = deployed()
    site.marathon.residents.hold(only(site), Hold("restore"))
    site = next_leader(site)
    for change in ({"instances": 0}, {"instances": 1}, {"cmd": "run better"}):
        site.put({"id": "/db", **change}, force=True)
        settle(site)
        assert only(site).task is None
    assert site.effects.tasks() == []


def test_a_hold_belongs_to_one_reason_and_needs_a_reachable_task() -> None:
    site = deployed()
    site.status(running(site).task_id, TaskState.TASK_UNREACHABLE)
    with pytest.raises(ResidentConflict, match="unreachable"):
        site.marathon.residents.hold(only(site), EXPORT)
    site.status(only(site).task_id)
    site.marathon.residents.hold(only(site), EXPORT)
    with pytest.raises(ResidentConflict, match="already held for volume export"):
        site.marathon.residents.hold(only(site), Hold("move"))
    site.marathon.residents.release(only(site), "move")
    assert only(site).hold == EXPORT


def test_an_added_instance_gets_volumes_without_a_task_and_serves_the_next_scale_up() -> None:
    site = deployed(instances=0)
    app = site.marathon.apps["/db"]
    site.marathon.residents.add_held_instance(site.marathon.new_instance_id(app), app, EXPORT)
    settle(site)
    placed = view(site).site
    assert placed
    site.marathon.residents.release(only(site))
    settle(site)
    assert (site.effects.tasks(), only(site).condition) == ([], Condition.RESERVED)
    site.put({"id": "/db", "instances": 1})
    settle(site)
    assert [volume_of(task) for task in site.effects.tasks()] == [placed.volumes[0].id]


@pytest.mark.parametrize("host", ["a1", "a2"])
def test_an_added_instance_gets_its_volumes_on_the_host_that_is_named(host: str) -> None:
    site = deployed(instances=0)
    app = site.marathon.apps["/db"]
    site.marathon.residents.add_held_instance(site.marathon.new_instance_id(app), app, Hold("restore", host=host))
    settle(site)
    assert hosts_with_volumes(site) == [host]


def test_a_reservation_that_the_master_lost_is_made_again() -> None:
    site = deployed()
    site.marathon.residents.move(only(site))
    site.offer("a2")
    site.reserved["a2"].clear()
    site.offer("a2")
    assert view(site).move is MoveStage.PLACING
    site.clock.advance(11)
    settle(site)
    assert (view(site).move, hosts_with_volumes(site)) == (MoveStage.RESERVED, ["a1", "a2"])


def test_a_move_keeps_the_original_until_the_copy_is_healthy() -> None:
    site = ready_to_switch()
    stopped = view(site)
    assert stopped.spare
    switch(site, stopped)
    site = next_leader(site)
    with pytest.raises(ResidentConflict, match="not healthy"):
        site.marathon.residents.finish(only(site))
    settle(site)
    assert [volume_of(task) for task in site.effects.tasks()] == [stopped.spare.volumes[0].id]
    assert hosts_with_volumes(site) == ["a1", "a2"]
    switch(site, stopped)
    with pytest.raises(ResidentConflict, match="has run on the copy"):
        site.marathon.residents.cancel(only(site))
    site.marathon.residents.finish(only(site))
    settle(site)
    assert hosts_with_volumes(site) == ["a2"]


def end_launch_on_copy(site: Site, state: TaskState, reason: TaskStatus.Reason | None) -> None:
    site.clock.advance(30)
    site.offer("a2")
    assert only(site).task
    site.status(only(site).task_id, state, reason=reason, message="Failed to pull image")


def test_an_instance_returns_to_its_original_after_launches_that_started_no_process() -> None:
    site = ready_to_switch()
    original = only(site).reservation
    switch(site, view(site))
    end_launch_on_copy(site, TaskState.TASK_FAILED, TaskStatus.Reason.REASON_COMMAND_EXECUTOR_FAILED)
    end_launch_on_copy(site, TaskState.TASK_FAILED, TaskStatus.Reason.REASON_CONTAINER_LAUNCH_FAILED)
    site = next_leader(site)
    assert (view(site).awaits_first_start, view(site).launch_error) == (True, "Failed to pull image")
    site.marathon.residents.cancel(only(site))
    site.clock.advance(30)
    settle(site)
    assert (running(site).reservation, hosts_with_volumes(site)) == (original, ["a1"])


@pytest.mark.parametrize("state", [TaskState.TASK_FAILED, TaskState.TASK_GONE, TaskState.TASK_KILLED])
def test_a_task_that_may_have_written_to_the_copy_rules_out_a_return(state: TaskState) -> None:
    site = ready_to_switch()
    switch(site, view(site))
    end_launch_on_copy(site, state, None)
    end_launch_on_copy(site, TaskState.TASK_FAILED, TaskStatus.Reason.REASON_CONTAINER_LAUNCH_FAILED)
    with pytest.raises(ResidentConflict, match="has run on the copy"):
        site.marathon.residents.cancel(only(site))


def test_a_release_waits_for_a_copy_however_long_that_takes() -> None:
    site = deployed()
    site.marathon.residents.hold(only(site), Hold("move", 600))
    settle(site)
    site.put({"id": "/db", "cmd": "run better"})
    site.clock.advance(500)
    app = site.marathon.apps["/db"]
    assert find_release_failure(site.marathon.diagnose(app).symptoms) is None
    site.marathon.residents.release(only(site))
    site.clock.advance(6)
    assert find_release_failure(site.marathon.diagnose(app).symptoms) is None
    settle(site)
    assert running(site).app.cmd == "run better"


def test_a_copy_is_refused_once_a_task_has_used_the_original_again() -> None:
    site = ready_to_switch()
    stopped = view(site)
    site.marathon.residents.release(only(site))
    settle(site)
    site.marathon.residents.hold(only(site), Hold("move"))
    settle(site)
    with pytest.raises(ResidentConflict, match="has been started again"):
        switch(site, stopped)


def test_moving_instances_keep_their_constraints() -> None:
    site = Site()
    site.put(database(instances=2, constraints=[["hostname", "UNIQUE"]]))
    site.settle(("a1", "a2"))
    for instance in site.marathon.instances("/db"):
        site.marathon.residents.move(instance)
    settle(site)
    assert hosts_with_volumes(site) == ["a1", "a2", "a3"]


@pytest.mark.parametrize(("lost", "stays"), [("a1", "a2"), ("a2", "a1")])
def test_losing_either_end_after_an_unused_switch_keeps_the_other(lost: str, stays: str) -> None:
    site = ready_to_switch()
    before = only(site).id
    switch(site, view(site))
    site.marathon.residents.give_up(only(site), lost)
    settle(site)
    assert (running(site).id, hosts_with_volumes(site)) == (before, [stays])


def test_an_app_whose_volume_is_given_up_starts_on_an_empty_one() -> None:
    site = deployed()
    site.status(running(site).task_id, TaskState.TASK_KILLED)
    site.marathon.residents.give_up(only(site), "a1")
    site.marathon.reconcile_soon()
    site.clock.advance(0)
    site.settle(("a2",))
    first, second = site.effects.tasks()
    assert (second.agent_id.value, volume_of(second) != volume_of(first)) == ("agent-a2", True)
    assert site.effects.suppressed == 2, "Marathon still asks for the offer of an agent that is gone"


def test_an_instance_starts_over_only_once_its_task_is_out_of_sight_and_then_waits_for_its_data() -> None:
    site = deployed()
    before, restore = running(site), Hold("restore")
    with pytest.raises(ResidentConflict, match="still has a task on a1"):
        site.marathon.residents.start_over(before, "a1", restore)

    site.status(before.task_id, TaskState.TASK_UNREACHABLE)
    for _ in range(2):  # a repeated request must not give up the new volume
        site.marathon.residents.start_over(only(site), "a1", restore)
        site.settle(("a2",))
        site.settle(("a2",))
    assert (only(site).id, only(site).task, hosts_with_volumes(site)) == (before.id, None, ["a1", "a2"])

    site.status(before.task_id)
    assert before.task_id in [task_id for task_id, _, _ in site.effects.kills]


@pytest.mark.parametrize(("delay", "expected"), [({}, [None, "true", None]), ({"delaySeconds": 30}, [None] * 3)])
def test_only_the_start_after_a_hold_is_checked_during_the_default_delay(delay, expected) -> None:
    site = Site()
    site.put(database(healthChecks=[{"protocol": "COMMAND", "command": {"value": "true"}, **delay}]))
    settle(site)
    site.marathon.residents.hold(only(site), EXPORT)
    settle(site)
    site.marathon.residents.release(only(site))
    settle(site)
    site.status(only(site).task_id, TaskState.TASK_KILLED)
    settle(site)
    assert [label_value(task.labels, CHECK_STARTS_EARLY) for task in site.effects.tasks()] == expected


def test_after_a_hold_an_instance_has_to_pass_its_readiness_checks_again() -> None:
    site = Site()
    site.put(database(portDefinitions=[{"port": 0, "name": "http-api"}], readinessChecks=[{}]))
    settle(site)
    site.marathon.residents.hold(only(site), EXPORT)
    settle(site)
    site.marathon.residents.release(only(site))
    site.effects.probes.clear()
    settle(site)
    assert (view(site).ready, view(site).awaits_readiness) == (True, True)

    site.clock.advance(0)
    for probe in list(site.effects.probes):
        site.marathon.handle_probe_result(probe, ProbeResult(connected=True, status=200))
    assert not view(site).awaits_readiness


def test_destroying_an_app_releases_both_ends_of_its_move() -> None:
    site = ready_to_switch()
    site.delete("/db")
    settle(site)
    assert hosts_with_volumes(site) == []


def test_the_previous_release_finds_the_valid_site_in_its_own_fields() -> None:
    class EarlierInstance(msgspec.Struct):
        agent: dict[str, object]
        reservation: dict[str, object]

    site = ready_to_switch()
    switch(site, view(site))
    stored = Archive({}, 50).record(site.effects.changes)[f"instance:{only(site).id}"]
    assert stored
    earlier = msgspec.json.decode(stored, type=EarlierInstance)
    assert (earlier.agent["host"], earlier.reservation["confirmed"]) == ("a2", True)


@api_test
async def test_calls_for_what_has_no_volumes_or_with_wrong_fields_are_refused(api: Api) -> None:
    await api("POST", "/v2/apps", {"id": "/web", "cmd": "run"})
    await api.settle()
    (instance,) = api.context.marathon.instances()
    assert (await api("GET", "/v2/volumes")).json == {
        "instances": [],
        "addsOnHost": True,
        "startsOver": True,
        "holdsLost": True,
    }
    assert (await api("POST", f"/v2/volumes/{instance.id}/hold", {"reason": "export"})).status == 404
    assert (await api("POST", "/v2/volumes", {"app": "/web", "reason": "import"})).status == 409
    assert (await api("POST", "/v2/volumes", {"app": "/none", "reason": "import"})).status == 404
    for call in ([], {}, {"reason": ""}, {"reason": "x", "seconds": 0}, {"reason": "x", "second": 5}):
        assert (await api("POST", f"/v2/volumes/{instance.id}/hold", call)).status == 400
