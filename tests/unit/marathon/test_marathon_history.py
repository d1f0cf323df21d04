"""The history of apps and pods, and what a new leader keeps of it."""

from __future__ import annotations

import msgspec

from mesosctl.runtime.marathon.core import history
from mesosctl.runtime.marathon.core.effects import HistoryChanged, RootChanged
from mesosctl.runtime.marathon.store import records
from mesosctl.runtime.marathon.store.archive import Archive
from mesosctl.runtime.protocol.basics import Label, Labels
from mesosctl.runtime.protocol.tasks import TaskState
from mesosctl.runtime.task_labels import HOST_SHUTDOWN
from mesosctl.shared.marathon_model import Group
from tests.helpers.runtime.marathon_api import Api, api_test
from tests.helpers.runtime.marathon_core import World
from tests.unit.marathon import pods
from tests.unit.marathon.diagnoses import APP, CHECK, crash, crash_loop, launch, told


def changes(world: World) -> list[str]:
    return [event.message for event in world.marathon.history.get_history("/a").changes]


def incidents(world: World) -> list[tuple[str, str, int]]:
    return [(event.kind, event.message, event.count) for event in world.marathon.history.get_history("/a").incidents]


def stored(world: World) -> dict[str, bytes]:
    values = Archive({}, 50).record([RootChanged(Group(), Group(version="1")), *world.effects.changes])
    return {key: value for key, value in values.items() if value is not None}


def next_leader(world: World) -> World:
    return World(snapshot=Archive(stored(world), 50).snapshot(), start=world.clock.now())


def test_changes_name_fields_but_only_the_values_of_numbers_and_images() -> None:
    world = World()
    image = {"type": "DOCKER", "docker": {"image": "shop:1"}}
    world.put(APP | {"env": {"TOKEN": "hunter2", "SAME": "1"}, "container": image})
    world.settle()
    image = {"type": "DOCKER", "docker": {"image": "shop:2"}}
    world.put({"id": "a", "env": {"TOKEN": "hunter3", "SAME": "1"}, "cmd": "x hunter4", "mem": 20, "container": image})
    world.put({"id": "a", "instances": 2}, force=True)
    assert changes(world) == [
        "created with 1 instance",
        "deployment finished after 1 s",
        "changed cmd, container.docker.image (shop:1 → shop:2), env.TOKEN, mem (10 → 20)",
        "deployment overridden by a newer one",
        "scaled from 1 to 2",
    ]
    assert b"hunter" not in msgspec.json.encode(world.marathon.history.get_history("/a"))


def test_restarts_rollbacks_and_kills_say_who_asked() -> None:
    world = World()
    world.put(APP)
    world.marathon.kill([launch(world)], by="kim")
    world.settle()
    restart = world.marathon.update_root(lambda root: root, restart=["/a"], by="ann")
    world.marathon.cancel(restart.id, force=True, by="bob")
    world.marathon.cancel(world.put({"id": "a", "cmd": "y"}).id, by="eve")
    kept = world.marathon.history.get_history("/a")
    assert [(event.kind, event.by) for event in (*kept.incidents, *kept.changes) if event.by] == [
        *(("killed", "kim"), ("restarted", "ann"), ("cancelled", "bob"), ("cancelled", "eve"), ("rolled-back", "eve"))
    ]
    assert len(kept.incidents) == 1


def test_unhealthy_lost_and_drained_instances_are_events() -> None:
    world = World()
    world.put(APP | {"backoffSeconds": 0, "healthChecks": [CHECK | {"maxConsecutiveFailures": 1}]})
    task = launch(world)
    world.clock.advance(5)
    world.answer(503)
    world.status(task, TaskState.TASK_KILLED)
    world.status(launch(world), TaskState.TASK_KILLED, message="Agent is draining")
    world.status(launch(world), TaskState.TASK_UNREACHABLE)
    assert incidents(world) == [
        ("unhealthy", "instance killed as unhealthy on a1: HTTP status 503", 1),
        ("killed", "instance on a1 was killed by Mesos: Agent is draining", 1),
        ("lost", "instance on a1 became unreachable: the master lost contact with its agent", 1),
    ]


def test_each_outage_of_each_host_is_an_event() -> None:
    world = World()
    world.put(APP | {"cpus": 0.1, "instances": 2, "unreachableStrategy": "disabled"})
    on_a1 = [task.task_id.value for task in world.offer()]
    for task in on_a1:
        world.status(task)
    world.put({"id": "a", "instances": 3}, force=True)
    on_a2 = launch(world, host="a2")

    for task in (*on_a1, on_a2):
        world.status(task, TaskState.TASK_UNREACHABLE)
    for task in (*on_a1, on_a2):
        world.status(task)
    world.status(on_a2, TaskState.TASK_UNREACHABLE)
    world.clock.advance(60)
    for task in on_a1:
        world.status(task, TaskState.TASK_UNREACHABLE)

    outages = [(message.split()[2], count) for _, message, count in incidents(world)]
    assert outages == [("a1", 2), ("a2", 1), ("a2", 1), ("a1", 2)]


def test_a_crash_loop_of_many_instances_is_one_event_and_few_small_writes() -> None:
    world = World()
    world.put(APP | {"instances": 100, "cpus": 0.01, "backoffSeconds": 0, "portDefinitions": []})
    world.effects.changes.clear()
    crashes = 0
    for _ in range(10):
        for task in world.offer():
            crash(world, task.task_id.value)
            crashes += 1
        world.clock.advance(1)
    assert crashes >= 50
    assert incidents(world) == [("crashed", "instance crashed on a1, exit status 3", crashes)]
    writes = [each.history for each in world.effects.changes if isinstance(each, HistoryChanged)]
    assert len(writes) == 3
    assert len(records.encode_value(writes[-1])) < 4096


def test_causes_and_hosts_stay_apart_but_ids_and_ports_do_not_matter() -> None:
    world = World()
    world.put(APP | {"backoffSeconds": 0})
    for host, message in [
        ("a1", "Port 31001 of mesos-0a1b2c3d is taken"),
        ("a1", "No such image"),
        ("a2", "No such image"),
        ("a1", "Port 31002 of mesos-4e5f6a7b is taken"),
    ]:
        crash(world, launch(world, host=host), message)
    assert [(message.partition(" on ")[2], count) for _, message, count in incidents(world)] == [
        ("a1: No such image", 1),
        ("a2: No such image", 1),
        ("a1: Port 31002 of mesos-4e5f6a7b is taken", 2),
    ]


def test_a_crash_loop_on_many_hosts_leaves_room_for_other_causes() -> None:
    world = World()
    world.put(APP | {"backoffSeconds": 0})
    crash(world, launch(world), "No such image")
    for number in range(history.MAX_INCIDENTS):
        crash(world, launch(world, host=f"b{number}"))
    assert len(incidents(world)) == 1 + history.MAX_INCIDENTS_PER_CAUSE
    assert "No such image" in incidents(world)[0][1]


def test_the_events_of_the_servers_are_bounded_and_reach_the_next_leader() -> None:
    world = World()
    messages = [f"Marathon on m{number} became the leader" for number in range(history.MAX_INCIDENTS + 1)]
    for message in messages:
        world.marathon.history.record_server_event(message)
    inherited = next_leader(world).marathon.history
    assert [event.message for event in inherited.server_events] == messages[1:]
    assert not inherited.ids()


def test_incidents_do_not_push_out_changes_and_both_are_bounded() -> None:
    world = World()
    world.put(APP | {"backoffSeconds": 0})
    for status in range(history.MAX_INCIDENTS + 5):
        crash(world, launch(world), f"Command exited with status {status}")
    assert (len(incidents(world)), changes(world)[0]) == (history.MAX_INCIDENTS, "created with 1 instance")
    for number in range(history.MAX_CHANGES):
        world.put({"id": "a", "cmd": str(number)}, force=True)
    assert len(changes(world)) == history.MAX_CHANGES


def test_a_new_leader_has_the_history_and_continues_the_crash_count() -> None:
    world = crash_loop(3)
    world.clock.advance(history.WRITE_INTERVAL_SECONDS)
    successor = next_leader(world)
    assert successor.marathon.history.get_history("/a").changes == world.marathon.history.get_history("/a").changes
    assert told(successor) == ("failing", "crash", "crashed 3 times in 55 s, exit status 3")
    crash(successor, launch(successor))
    assert told(successor)[2].startswith("crashed 4 times")
    assert incidents(successor) == [("crashed", "instance crashed on a1, exit status 3", 4)]


def test_a_leader_that_goes_down_with_the_host_has_stored_every_shutdown() -> None:
    world = World()
    world.put(APP | {"instances": 2})
    for task in [task.task_id.value for task in world.offer()]:
        world.status(task)
        world.status(task, TaskState.TASK_KILLED, labels=Labels((Label(HOST_SHUTDOWN, "true"),)))
    assert incidents(next_leader(world)) == [("shutdown", "instance on a1 was stopped for a shutdown of its host", 2)]


def test_only_the_histories_of_the_last_removed_apps_are_kept() -> None:
    world = World()
    for number in range(history.MAX_REMOVED_APPS + 1):
        world.clock.advance(1)
        world.put(APP | {"id": f"a{number}", "instances": 0})
        world.delete(f"/a{number}")
    assert f"{records.HISTORY}/a0" not in stored(world)
    successor = next_leader(world)
    assert successor.marathon.history.get_history("/a1").changes[-1].kind == "removed"
    successor.put(APP | {"instances": 0})
    successor.delete("/a")
    assert {"/a1", "/a2", "/a"} & set(successor.marathon.history.ids()) == {"/a2", "/a"}


@api_test
async def test_the_route_lists_an_app_a_pod_or_a_group_from_the_oldest_event(api: Api) -> None:
    await api("POST", "/v2/apps", APP | {"id": "/team/a"})
    await api("POST", "/v2/pods", pods.shop())
    await api("PUT", "/v2/apps/team/a?force=true", {"instances": 0})
    await api.settle(hosts=())

    async def kinds(query: str) -> list[tuple[str, str]]:
        return [(each["id"], each["kind"]) for each in (await api("GET", f"/v2/history{query}")).json["events"]]

    assert await kinds("?id=shop") == [("/shop", "created")]
    assert [kind for _, kind in await kinds("?id=/team")] == ["created", "cancelled", "scaled", "deployed"]
    assert await kinds("?limit=1") == [("/team/a", "deployed")]
    assert len(await kinds("")) == 5
    assert [(await api("GET", f"/v2/history?{query}")).status for query in ("id=/tea", "limit=-1")] == [404, 422]


def test_the_end_of_the_last_forgotten_task_is_known() -> None:
    world = World()
    world.put(APP)
    world.settle()
    (instance,) = world.marathon.instances("/a")
    first_end = world.clock.now()
    for _ in range(history.MAX_ENDED_TASKS + 1):
        assert world.marathon.history.find_last_forgotten_end("/a") == 0
        world.marathon.history.record_ended_tasks(instance)
        world.clock.advance(1)
    assert world.marathon.history.find_last_forgotten_end("/a") == first_end
