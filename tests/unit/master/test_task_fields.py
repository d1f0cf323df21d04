"""Every field of a task is implemented, harmless or refused by name, and secrets are not shown."""

from __future__ import annotations

import json
import math
from typing import Any

import msgspec
import pytest

from mesosctl.runtime.container_info import limit_of
from mesosctl.runtime.master.operator.messages import build_executor_message
from mesosctl.runtime.master.records import MasterExecutor
from mesosctl.runtime.master.validation.tasks import _validate_command
from mesosctl.runtime.master.views.tasks import make_executor_view
from mesosctl.runtime.protocol.basics import FrameworkID
from mesosctl.runtime.protocol.codec import decode, encode
from mesosctl.runtime.protocol.containers import CommandInfo
from mesosctl.runtime.protocol.tasks import ExecutorInfo, TaskInfo, TaskState
from mesosctl.runtime.protocol.wire import WireMessage, fields
from mesosctl.runtime.resources import Resources
from mesosctl.runtime.task_fields import FIELDS, Place, Support, describe_unsupported_field, place_of
from mesosctl.runtime.views import make_task_message, task_view

Json = dict[str, Any]
IMAGE = {"type": "MESOS", "mesos": {"image": {"type": "DOCKER", "docker": {"name": "nginx"}}}}
DOCKER = {"type": "DOCKER", "docker": {"image": "nginx"}}
VALUE = {"type": "VALUE", "value": {"data": "aHVudGVyMg=="}}
REFERENCE = {"type": "REFERENCE", "reference": {"name": "db"}}


def task(**given: Any) -> TaskInfo:
    return decode(
        TaskInfo, json.dumps({"name": "a", "task_id": {"value": "a"}, "agent_id": {"value": "a"}} | given).encode()
    )


def volume(**source: Any) -> Json:
    return {"volumes": [{"mode": "RO", "container_path": "data", "source": source}]}


def test_the_table_has_every_field_at_every_depth() -> None:
    reached: set[type[WireMessage]] = set()
    waiting: list[type[WireMessage]] = [TaskInfo, ExecutorInfo]
    while waiting:
        message = waiting.pop()
        if message in reached or not fields(message):
            continue
        reached.add(message)
        rules = FIELDS[message]
        assert rules.keys() == {field.name for field in fields(message)}, message
        assert all(rule.note for rule in rules.values() if rule.support is not Support.IMPLEMENTED)
        waiting += [
            field.type
            for field in fields(message)
            if field.kind == "message" and rules[field.name].support in (Support.IMPLEMENTED, Support.PARTLY)
        ]
    assert reached == FIELDS.keys()


@pytest.mark.parametrize(
    ("container", "field"),
    [
        ({"hostname": "db"}, "hostname"),
        ({"docker": {"image": "nginx"}}, "docker"),
        ({"mesos": {"image": {"type": "APPC", "appc": {"name": "a"}}}}, "mesos.image.type"),
        ({"network_infos": [{"name": "overlay"}]}, "network_infos[overlay].name"),
        ({"linux_info": {"seccomp": {"profile_name": "a"}}}, "linux_info.seccomp.profile_name"),
        ({"linux_info": {"effective_capabilities": {}}}, "linux_info.effective_capabilities"),
        ({"linux_info": {"ipc_mode": "PRIVATE"}}, "linux_info.ipc_mode"),
        ({"linux_info": {"shm_size": 64}}, "linux_info.shm_size"),
        (volume(type="SECRET", secret=REFERENCE), "volumes[data].source.secret.reference"),
        (volume(type="DOCKER_VOLUME", docker_volume={"name": "a"}), "volumes[data].source.type"),
        (IMAGE | {"linux_info": {"seccomp": {"unconfined": True}}}, "linux_info.seccomp.unconfined"),
        (DOCKER | {"network_infos": [{"name": "overlay"}]}, "network_infos"),
        # These change nothing, or are implemented in that place.
        ({"network_infos": [{"ip_addresses": [{}], "labels": {}}], "mesos": {}}, None),
        ({"linux_info": {"seccomp": {"unconfined": True}, "ipc_mode": "SHARE_PARENT"}}, None),
        (volume(type="SECRET", secret=VALUE), None),
        (IMAGE | {"hostname": "db", "network_infos": [{"name": "overlay"}], "linux_info": {"shm_size": 64}}, None),
        (DOCKER | volume(type="DOCKER_VOLUME", docker_volume={"name": "a", "driver_options": {}}), None),
    ],
)
def test_what_cannot_be_honoured_is_refused_by_name(container: Json, field: str | None) -> None:
    info = task(container={"type": "MESOS"} | container)
    problem = describe_unsupported_field(info, place_of(info.container), "TaskInfo")
    assert (problem and problem.partition(" is not supported: ")[0]) == (field and f"'TaskInfo.container.{field}'")


def test_a_container_of_a_pod_cannot_have_an_image() -> None:
    assert "'TaskInfo.container.mesos.image'" in (
        describe_unsupported_field(task(container=IMAGE), Place.POD, "TaskInfo") or ""
    )


def test_a_reference_to_a_secret_is_refused_with_the_name_of_its_variable() -> None:
    info = task(command={"environment": {"variables": [{"name": "PW", "type": "SECRET", "secret": REFERENCE}]}})
    assert "variables[PW].secret.reference'" in (describe_unsupported_field(info, Place.HOST, "TaskInfo") or "")


@pytest.mark.parametrize(
    ("variable", "problem"),
    [
        ({"name": "A=B", "value": ""}, "'A=B' has a name that"),
        ({"name": "A", "value": "\0"}, "'A' contains a NUL"),
        ({"name": "A", "value": "x" * 131_070}, "'A' has 131070 bytes"),
        ({"name": "A", "type": "SECRET", "secret": {"value": {"data": "/w=="}}}, "'A' has a secret that is not UTF-8"),
        ({"name": "A", "type": "SECRET", "secret": {"type": "VALUE"}}, "'A' has a secret without a value"),
    ],
    ids=lambda value: value if isinstance(value, str) else "",
)
def test_an_unusable_variable_is_named(variable: Json, problem: str) -> None:
    command = decode(CommandInfo, json.dumps({"environment": {"variables": [variable]}}).encode())
    assert problem in (_validate_command(command) or "")


def test_an_infinite_limit_survives_json() -> None:
    sent = encode(task(limits={"cpus": {"value": "Infinity"}, "mem": {"value": 64}}))
    limits = decode(TaskInfo, sent).limits
    assert [limit_of(limits, name) for name in ("cpus", "mem", "disk")] == [math.inf, 64, None]


def test_secrets_and_logins_are_removed_at_every_depth() -> None:
    command = {
        "uris": [{"value": "https://me:hunter2@files/a"}],
        "environment": {"variables": [{"name": "PW", "type": "SECRET", "secret": VALUE}]},
    }
    docker = {"name": "nginx", "config": VALUE, "credential": {"principal": "me", "secret": "hunter2"}}
    container = {"type": "MESOS", "mesos": {"image": {"type": "DOCKER", "docker": docker}}}
    info = task(
        executor={"executor_id": {"value": "a"}, "command": command},
        container=container | volume(type="SECRET", secret=VALUE),
        health_check={"command": command},
    )
    assert info.executor is not None
    executor, state = MasterExecutor(info.executor, "f", "a", Resources()), TaskState.TASK_RUNNING
    views = (
        task_view(info, "f", None, state, Resources(), ()),
        make_task_message(info, FrameworkID("f"), None, state, (), (), None),
        make_executor_view(executor),
        build_executor_message(executor),
    )
    shown = msgspec.json.encode(views).decode()
    assert [text for text in ("hunter2", "aHVudGVyMg") if text in shown] == []
    assert (shown.count('"https://files/a"'), shown.count('"PW"')) == (4, 4)
