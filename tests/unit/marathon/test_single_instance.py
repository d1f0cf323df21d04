"""A new single-instance app is not replaced while its host is lost. An existing one keeps its strategy."""

from __future__ import annotations

import asyncio
from typing import Any

import msgspec
import pytest

from mesosctl.runtime.protocol.tasks import TaskState
from mesosctl.shared.marathon_model import SINGLE_INSTANCE, UnreachableStrategy, app_json, parse_app, update_app
from mesosctl.shared.marathon_model.answers.verdict import PATH, Verdict
from tests.helpers.runtime.marathon_api import Api, serving
from tests.helpers.runtime.marathon_core import World
from tests.unit.marathon.diagnoses import launch, told

PLAIN = {"id": "/single", "cmd": "serve", "upgradeStrategy": {"minimumHealthCapacity": 0, "maximumOverCapacity": 0}}
SINGLE = PLAIN | {"labels": {SINGLE_INSTANCE: "true"}}
AT_ONCE = {"unreachableStrategy": {"inactiveAfterSeconds": 0, "expungeAfterSeconds": 0}}


def test_only_a_new_app_without_a_strategy_gets_disabled() -> None:
    assert parse_app(SINGLE).unreachableStrategy == "disabled"
    assert parse_app(SINGLE | AT_ONCE).unreachableStrategy == UnreachableStrategy()
    assert parse_app(PLAIN | {"labels": {SINGLE_INSTANCE: "false"}}).unreachableStrategy == UnreachableStrategy()


@pytest.mark.parametrize("stored", [SINGLE, SINGLE | AT_ONCE, PLAIN])
def test_an_existing_app_keeps_its_strategy(stored: dict[str, Any]) -> None:
    old = parse_app(stored)
    later = [
        update_app(old, SINGLE, partial=True),
        update_app(old, SINGLE, partial=False),
        parse_app(SINGLE, present={old.id: old}),  # as a member of a group
        parse_app(app_json(old)),  # as a restore or a rollback sends it
    ]
    assert {app.unreachableStrategy for app in later} == {old.unreachableStrategy}


def test_a_release_says_what_the_loss_of_the_host_does() -> None:
    async def warn(api: Api, app: dict[str, Any]) -> list[str]:
        answer = await api("POST", PATH, {"apps": [app]})
        return [finding.code for finding in msgspec.json.decode(answer.body, type=Verdict).warnings]

    async def check() -> None:
        async with serving() as api:
            assert await warn(api, SINGLE) == ["not-replaced"]
            assert await warn(api, PLAIN) == []

            assert (await api("POST", "/v2/apps", SINGLE | AT_ONCE)).status == 201
            await api.settle()
            assert await warn(api, SINGLE) == ["may-run-twice"]
            assert await warn(api, SINGLE | {"cmd": "serve better"}) == ["may-run-twice"]
            assert await warn(api, SINGLE | {"unreachableStrategy": "disabled"}) == []

    asyncio.run(check())


def test_a_change_that_replaces_an_unreachable_task_warns_of_a_second_copy() -> None:
    async def warn(api: Api, change: dict[str, Any]) -> list[tuple[str, str]]:
        verdict = msgspec.json.decode((await api("POST", PATH, change)).body, type=Verdict)
        assert not verdict.refusals
        return [(finding.code, finding.message) for finding in verdict.warnings]

    async def check() -> None:
        async with serving() as api:
            await api("POST", "/v2/apps", SINGLE)
            await api.settle()
            restart, release = {"restarts": ["/single"]}, {"apps": [SINGLE | {"cmd": "serve better"}]}
            assert await warn(api, restart) == []

            (task,) = (await api("GET", "/v2/apps/single/tasks")).json["tasks"]
            api.status(task["id"], TaskState.TASK_UNREACHABLE)
            for change in (restart, release):
                ((code, message),) = await warn(api, change)
                assert code == "may-run-twice"
                assert message.startswith(f"{task['host']} is unreachable, and its task there may still be running")

            assert await warn(api, {"apps": [SINGLE]}) == []
            assert await warn(api, {"apps": [SINGLE | {"cmd": "serve better", "instances": 0}]}) == []

    asyncio.run(check())


def test_the_diagnosis_says_what_would_start_a_second_copy() -> None:
    world = World()
    world.put(SINGLE)
    world.status(launch(world, host="a3"), TaskState.TASK_UNREACHABLE)
    assert told(world)[2] == (
        "it ran on a3, which is unreachable; its task may still be running there, "
        "and a restart, release or kill would then start a second copy"
    )
