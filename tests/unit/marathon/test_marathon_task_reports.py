"""What Marathon learns from tasks and agents: host names, image volumes, forced kills, and changed or absent agents."""

from __future__ import annotations

import json
from typing import Any

import pytest
import yaml
from msgspec.structs import replace

from mesosctl.runtime.marathon.api.task_warnings import list_task_warnings, warn_of_short_grace
from mesosctl.runtime.marathon.core.structs import Snapshot
from mesosctl.runtime.marathon.options import Options
from mesosctl.runtime.protocol.basics import DurationInfo, Label, Labels
from mesosctl.runtime.protocol.cluster import AgentInfo
from mesosctl.runtime.protocol.containers import KillPolicy
from mesosctl.runtime.protocol.tasks import TaskState, TaskStatus
from mesosctl.runtime.task_labels import CHECK_HOST, KILLED_AFTER, label_value
from mesosctl.shared.marathon_model.validation import check_host_violations
from mesosctl.support.snippets import is_snippet_line
from tests.helpers.runtime.marathon_core import World

OPTIONS = Options(role="store", principal="marathon")
INSPECTED = json.dumps([{"Config": {"Hostname": "81d4e09f04c4", "Volumes": {"/var/lib/mq/": {}}}}]).encode()
WEB = {"id": "/web", "cmd": "run"}


def broker(path: str = "/var/lib/mq", mode: str = "container/bridge", **parameters: str) -> dict[str, Any]:
    docker = {"image": "mq", "parameters": [{"key": key, "value": value} for key, value in parameters.items()]}
    volume = {"containerPath": path, "mode": "RW", "persistent": {"size": 64}}
    container = {"type": "DOCKER", "docker": docker, "volumes": [volume]}
    return {"id": "/blog/mq", "networks": [{"mode": mode}], "container": container}


def running(app: dict[str, Any]) -> tuple[World, str]:
    """A Marathon with this app, and the id of its task."""
    world = World(OPTIONS)
    world.put(app)
    (task,) = world.offer()
    world.status(task.task_id.value, data=INSPECTED)
    return world, task.task_id.value


@pytest.mark.parametrize(
    ("app", "names"),
    [
        (broker(), ["mq-blog-0", "mq-blog-1"]),
        (broker(hostname="own"), [None, None]),
        (broker(mode="host"), [None, None]),
        (broker(uts="host"), [None, None]),
    ],
)
def test_resident_containers_are_numbered_unless_they_have_a_name(app: dict[str, Any], names: list[str | None]) -> None:
    world = World(OPTIONS)
    world.put(app | {"instances": 2})
    assert [task.container.hostname for task in world.offer() if task.container] == names


def test_a_container_of_an_earlier_release_keeps_its_random_name() -> None:
    earlier, task_id = running(broker())
    stored = tuple(replace(instance, hostname=None) for instance in earlier.marathon.instances())
    world = World(OPTIONS, snapshot=Snapshot(earlier.marathon.root, stored))
    world.status(task_id, TaskState.TASK_FAILED)
    assert [(each.task, each.hostname) for each in world.marathon.instances()] == [(None, "81d4e09f04c4")]


@pytest.mark.parametrize(("path", "count"), [("/var/lib/mq", 0), ("/var/lib/mq/db", 0), ("/var/lib", 1), ("/data", 1)])
def test_an_uncovered_volume_of_the_image_gets_a_warning(path: str, count: int) -> None:
    world, task_id = running(broker(path))
    world.status(task_id)
    codes = [warning.code for warning in list_task_warnings(world.marathon, world.marathon.specs["/blog/mq"])]
    assert codes == ["uncovered-volume"] * count


@pytest.mark.parametrize(("disposable", "count"), [("", 1), ("/cache", 1), ("/cache, /var/lib/mq/", 0)])
def test_an_app_without_volumes_is_told_the_lines_that_keep_its_data(disposable: str, count: int) -> None:
    app = broker() | {"labels": {"MESOSCTL_DISPOSABLE_VOLUMES": disposable}}
    app["container"]["volumes"] = []
    world, task_id = running(app)
    world.status(task_id)
    warnings = list(list_task_warnings(world.marathon, world.marathon.specs["/blog/mq"]))
    assert len(warnings) == count

    for warning in warnings:
        volumes, labels = (yaml.safe_load(line) for line in warning.fix.splitlines() if is_snippet_line(line))
        for fields in ({"container": app["container"] | {"volumes": volumes}}, {"labels": labels}):
            corrected, _ = running(app | fields)
            assert not list(list_task_warnings(corrected.marathon, corrected.marathon.specs["/blog/mq"]))


@pytest.mark.parametrize(
    ("app", "default", "granted", "is_warned"),
    [
        (broker(), 60, 60, False),
        (broker() | {"taskKillGracePeriodSeconds": 0}, 60, 0, False),
        (broker() | {"taskKillGracePeriodSeconds": 90}, None, 90, False),
        (broker(), None, None, True),
        (WEB, 60, None, False),
        (WEB, None, None, False),
    ],
)
def test_an_app_with_a_volume_gets_longer_to_stop(
    app: dict[str, Any], default: int | None, granted: int | None, is_warned: bool
) -> None:
    world = World(replace(OPTIONS, volume_grace_period=default))
    world.put(app)
    (task,) = world.offer()
    world.status(task.task_id.value)
    stored = world.marathon.apps[app["id"]]
    world.put({"id": app["id"], "instances": 0})

    # The agent uses the task's own policy for a shutdown of the host, and the master for a drain.
    policy = None if granted is None else KillPolicy(DurationInfo(granted * 10**9))
    assert (task.kill_policy, world.effects.kills[0][2]) == (policy, policy)
    assert stored.taskKillGracePeriodSeconds == app.get("taskKillGracePeriodSeconds")
    assert [warning.code for warning in warn_of_short_grace(world.marathon, stored)] == ["short-grace"] * is_warned


def test_a_kill_after_the_grace_period_is_reported_until_the_next_change() -> None:
    world, task_id = running(WEB)
    world.put({"id": "/web", "instances": 0})
    world.clock.advance(30)
    world.status(task_id, TaskState.TASK_KILLED, labels=Labels((Label(KILLED_AFTER, "30"),)))
    (warning,) = list_task_warnings(world.marathon, world.marathon.specs["/web"])
    assert warning.message == "an instance on a1 did not stop within its grace period of 30 s, and was killed"
    world.clock.advance(1)
    world.put({"id": "/web", "instances": 1})
    assert not list(list_task_warnings(world.marathon, world.marathon.specs["/web"]))


def test_the_warning_about_a_killed_container_names_the_stop_signal() -> None:
    world, task_id = running(broker())
    world.clock.advance(3)
    world.status(task_id, TaskState.TASK_KILLED, labels=Labels((Label(KILLED_AFTER, "3"),)))
    (warning,) = list_task_warnings(world.marathon, world.marathon.specs["/blog/mq"])
    assert "stop-signal" in warning.fix


@pytest.mark.parametrize(("old", "new", "granted"), [(None, 30, 30), (10, 30, 30), (30, 10, 30), (None, 1, None)])
def test_a_release_grants_the_longer_grace_period(old: int | None, new: int, granted: int | None) -> None:
    world, task_id = running(WEB | ({"taskKillGracePeriodSeconds": old} if old else {}))
    world.put(WEB | {"taskKillGracePeriodSeconds": new})
    (successor,) = world.offer()
    world.status(successor.task_id.value)
    policy = KillPolicy(DurationInfo(granted * 10**9)) if granted else None
    assert world.effects.kills == [(task_id, "agent-a1", policy)]


def test_a_task_is_not_counted_while_the_new_master_says_nothing_about_it() -> None:
    world, task_id = running(WEB)
    world.marathon.on_connected()
    world.clock.advance(5)
    assert world.marathon.diagnose_all()[0].status == "running"
    world.clock.advance(10)
    (absent,) = world.marathon.diagnose_all()
    assert (absent.status, absent.instances.running, absent.hosts) == ("waiting", 0, ("a1",))
    assert world.offer("a2") == [], "it may still be running"
    world.status(task_id)
    assert world.marathon.diagnose_all()[0].status == "running"


def test_instances_follow_a_renamed_agent() -> None:
    world, _ = running(WEB)
    world.marathon.agents.on_agent_described("agent-a1", AgentInfo(hostname="renamed"))
    world.clock.advance(1)
    assert [instance.agent.host for instance in world.running("/web") if instance.agent] == ["renamed"]


def test_checks_send_their_host_name_and_show_an_early_failure() -> None:
    checks = [{"protocol": protocol, "host": "shop.test"} for protocol in ("MESOS_HTTP", "HTTP")]
    world, task_id = running(WEB | {"healthChecks": checks})
    world.clock.advance(5)
    assert label_value(world.effects.tasks()[0].labels, CHECK_HOST) == world.effects.probes[0].host_name == "shop.test"
    world.status(task_id, message="400 Bad Request", reason=TaskStatus.Reason.REASON_TASK_HEALTH_CHECK_STATUS_UPDATED)
    (diagnosis,) = world.marathon.diagnose_all()
    assert diagnosis.deploying
    assert (diagnosis.status, diagnosis.deploying.health_error) == ("deploying", "400 Bad Request")


@pytest.mark.parametrize("host", ["", "https://shop.test", "shop.test\r\nCookie: a", "shop.test\n"])
def test_the_host_of_a_check_must_be_a_name(host: str) -> None:
    assert [violation.path for violation in check_host_violations(host, "/check")] == ["/check/host"]
