"""A command never overwrites a change that someone else has made between its plan and its request."""

import io
import json
from collections.abc import Callable
from pathlib import Path
from typing import Any

import pytest

from mesosctl.apps.inspection.connection import ClusterConnection
from mesosctl.apps.operations.apply import ApplyApps
from mesosctl.apps.operations.rollback import RollBackApp
from mesosctl.apps.operations.update import ScaleApp, UpdateApp
from mesosctl.clients import specs
from mesosctl.errors import ExitCode
from tests.helpers.runtime.marathon_api import Api
from tests.unit.apps.operations.typed_commands import Cli, cli, flags, login_flags
from tests.unit.marathon.logins import Run, app, ask, pod, run

__all__ = ["cli", "flags", "login_flags", "run"]  # fixtures

WEB = app("/shop/web", instances=0, env={"MODE": "slow"})
POD = pod("/shop/web") | {"scaling": {"kind": "fixed", "instances": 0}}

type Overtake = Callable[..., None]


@pytest.fixture
def overtake(monkeypatch: pytest.MonkeyPatch) -> Overtake:
    """Makes a colleague add a label to an app or a pod right after each of the first plans of an operation."""

    def arrange(operation: type[Any], *, times: int = 1, id: str = "/shop/web") -> None:
        make_plan, names = operation.plan, [f"colleague{number}" for number in range(times)]

        def plan_and_be_overtaken(self: Any, connection: ClusterConnection) -> Any:
            plan = make_plan(self, connection)
            if names:
                spec = specs.fetch_definition(connection.marathon, id)
                labels = {**specs.labels_of(spec), names.pop(0): "yes"}
                specs.update(connection.marathon, spec, {"labels": labels}, force=True)
            return plan

        monkeypatch.setattr(operation, "plan", plan_and_be_overtaken)

    return arrange


async def create(api: Api, *definitions: dict[str, Any]) -> None:
    for definition in definitions:
        path = "/v2/pods" if specs.is_pod(definition) else "/v2/apps"
        assert (await ask(api, "admin", "POST", path, definition)).status == 201
    await api.settle()


def read_labels(api: Api, id: str = "/shop/web") -> set[str]:
    return set(api.context.marathon.specs[id].labels)


@pytest.mark.parametrize(("definition", "words"), [(WEB, ""), (WEB, "cmd=serve env-"), (POD, "")])
def test_an_update_tries_again_and_keeps_both_changes(
    run: Run, cli: Cli, overtake: Overtake, definition: dict[str, Any], words: str
) -> None:
    async def test(api: Api) -> None:
        await create(api, definition)
        overtake(UpdateApp, times=2)
        result = await cli(api, f"app update /shop/web labels.mine=yes {words} --force --no-wait --output json")

        assert result.code == ExitCode.OK, result
        assert json.loads(result.out)["error"] is None
        assert read_labels(api) == {"colleague0", "colleague1", "mine"}

    run(test)


def test_an_update_reads_its_pipe_only_once(
    run: Run, cli: Cli, overtake: Overtake, monkeypatch: pytest.MonkeyPatch
) -> None:
    async def test(api: Api) -> None:
        await create(api, WEB)
        overtake(UpdateApp)
        monkeypatch.setattr("sys.stdin", io.TextIOWrapper(io.BytesIO(b'{"mem": 48}')))
        result = await cli(api, "app update /shop/web - --force --no-wait")

        assert result.code == ExitCode.OK, result
        assert "trying again" in " ".join(result.err.split())
        assert (api.context.marathon.apps["/shop/web"].mem, read_labels(api)) == (48, {"colleague0"})

    run(test)


def test_an_update_gives_up_in_the_end(run: Run, cli: Cli, overtake: Overtake) -> None:
    async def test(api: Api) -> None:
        await create(api, WEB)
        overtake(UpdateApp, times=UpdateApp.retries + 2)
        result = await cli(api, "app update /shop/web labels.mine=yes --force --no-wait")

        assert result.code == ExitCode.REFUSED, result
        assert read_labels(api) == {f"colleague{number}" for number in range(UpdateApp.retries + 1)}

    run(test)


def test_scaling_a_pod_keeps_the_other_change(run: Run, cli: Cli, overtake: Overtake) -> None:
    async def test(api: Api) -> None:
        await create(api, POD)
        overtake(ScaleApp)
        result = await cli(api, "app scale /shop/web 2 --force --no-wait")

        assert result.code == ExitCode.OK, result
        assert (api.context.marathon.specs["/shop/web"].instances, read_labels(api)) == (2, {"colleague0"})

    run(test)


def test_a_rollback_is_refused_because_it_would_now_undo_something_else(run: Run, cli: Cli, overtake: Overtake) -> None:
    async def test(api: Api) -> None:
        await create(api, WEB)
        await ask(api, "admin", "PUT", "/v2/apps/shop/web", {"mem": 48})
        await api.settle()
        overtake(RollBackApp)
        result = await cli(api, "app rollback /shop/web --force --no-wait")

        assert result.code == ExitCode.REFUSED, result
        assert "/shop/web has changed since" in " ".join(result.err.split())
        assert (api.context.marathon.apps["/shop/web"].mem, read_labels(api)) == (48, {"colleague0"})

    run(test)


@pytest.mark.parametrize("id", ["/shop/web", "/shop/old", "/shop/same"])
def test_the_answer_to_a_question_holds_only_for_the_versions_in_the_plan(
    run: Run, cli: Cli, overtake: Overtake, id: str
) -> None:
    async def test(api: Api) -> None:
        same = WEB | {"id": "/shop/same"}
        await create(api, WEB, POD | {"id": "/shop/old"}, same)
        Path("shop.json").write_text(json.dumps([WEB | {"mem": 48}, same, WEB | {"id": "/shop/new"}]))
        overtake(ApplyApps, id=id)
        result = await cli(api, "app apply shop.json --prune --group /shop --yes")

        is_in_plan = id != "/shop/same"
        assert result.code == (ExitCode.REFUSED if is_in_plan else ExitCode.OK), result
        assert read_labels(api, id) == {"colleague0"}
        assert ("/shop/old" in api.context.marathon.specs) == is_in_plan

    run(test)
