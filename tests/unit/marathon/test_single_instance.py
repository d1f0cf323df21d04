"""A single-instance app is not replaced while its host is lost, unless it has a strategy of its own."""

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
LATER = {"unreachableStrategy": {"inactiveAfterSeconds": 60, "expungeAfterSeconds": 600}}


def test_only_a_new_app_without_a_strategy_gets_disabled() -> None:
    assert parse_app(SINGLE).unreachableStrategy == "disabled"
    assert parse_app(SINGLE | AT_ONCE).unreachableStrategy == UnreachableStrategy()
    assert parse_app(PLAIN | {"labels": {SINGLE_INSTANCE: "false"}}).unreachableStrategy == UnreachableStrategy()


@pytest.mark.parametrize("partial", [True, False])
def test_adding_the_label_is_enough(partial: bool) -> None:
    assert update_app(parse_app(PLAIN), SINGLE, partial=partial).unreachableStrategy == "disabled"


@pytest.mark.parametrize("stored", [SINGLE, SINGLE | AT_ONCE, PLAIN | LATER])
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


def test_the_diagnosis_says_why_the_app_waits() -> None:
    world = World()
    world.put(SINGLE)
    world.status(launch(world, host="a3"), TaskState.TASK_UNREACHABLE)
    assert told(world)[2] == (
        "it ran on a3, which is unreachable; its task may still be running there, "
        "so it waits until the host returns or is removed"
    )
