"""A change that names the version which its author saw is refused if the app or pod has changed since."""

from __future__ import annotations

import asyncio
from typing import Any

import pytest

from tests.helpers.runtime.marathon_api import Api
from tests.unit.marathon.logins import Run, app, ask, flags, pod, run

__all__ = ["flags", "run"]  # fixtures

APP, POD = "/shop/web", "/shop/pod"


def version_of(api: Api, id: str) -> str:
    return api.context.marathon.specs[id].version


async def store(api: Api, **labels: str) -> None:
    """Create the app and the pod, or give them other labels."""
    is_new = POD not in api.context.marathon.specs
    method, path = ("POST", "/v2/pods") if is_new else ("PUT", f"/v2/pods{POD}?force=true")
    assert (await ask(api, "admin", method, path, pod(POD) | {"labels": labels})).status < 300
    assert (await ask(api, "admin", "PUT", f"/v2/apps{APP}?force=true", app(APP, labels=labels))).status < 300


@pytest.mark.parametrize(
    ("id", "method", "path", "body"),
    [
        (APP, "PUT", f"/v2/apps{APP}", {"mem": 48}),
        (APP, "PATCH", f"/v2/apps{APP}", {"instances": 3}),
        (APP, "PUT", "/v2/apps", [{"id": APP, "mem": 48}]),
        (APP, "POST", f"/v2/apps{APP}/restart", None),
        (APP, "DELETE", f"/v2/apps{APP}", None),
        (POD, "PUT", f"/v2/pods{POD}", pod(POD)),
        (POD, "DELETE", f"/v2/pods{POD}", None),
    ],
)
def test_only_the_current_version_is_accepted(run: Run, id: str, method: str, path: str, body: Any) -> None:
    async def test(api: Api) -> None:
        await store(api)
        seen = version_of(api, id)
        await store(api, by="anna")
        root, current = api.context.marathon.root, version_of(api, id)

        for version in (seen, "", "yesterday"):
            refused = await ask(api, "admin", method, f"{path}?force=true&basedOn={version}", body)
            assert refused.status == 412
            assert id in refused.json["message"]
        assert api.context.marathon.root is root

        assert (await ask(api, "admin", method, f"{path}?force=true&basedOn={current}", body)).status < 300
        assert api.context.marathon.root is not root

    run(test)


def test_one_of_many_simultaneous_changes_wins(run: Run) -> None:
    async def test(api: Api) -> None:
        await store(api)
        path = f"/v2/apps{APP}?force=true&basedOn={version_of(api, APP)}"
        answers = await asyncio.gather(*(ask(api, "admin", "PUT", path, {"mem": 100 + n}) for n in range(8)))

        statuses = [answer.status for answer in answers]
        assert sorted(statuses) == [200, *[412] * 7]
        assert api.context.marathon.apps[APP].mem == 100 + statuses.index(200)

    run(test)


def test_a_destroyed_app_is_not_created_again(run: Run) -> None:
    async def test(api: Api) -> None:
        await store(api)
        path = f"/v2/apps{APP}?force=true"
        seen = version_of(api, APP)
        await ask(api, "admin", "DELETE", path)

        assert (await ask(api, "admin", "PUT", f"{path}&basedOn={seen}", app(APP))).status == 412
        assert (await ask(api, "admin", "PUT", f"{path}&basedOn=", app(APP))).status == 201

    run(test)


def test_the_refusal_reveals_nothing_about_another_group(run: Run) -> None:
    async def test(api: Api) -> None:
        await ask(api, "admin", "POST", "/v2/apps", app("/bank/web"))
        assert (await ask(api, "deploy", "PUT", "/v2/apps/bank/web?basedOn=", {"mem": 48})).status == 403

    run(test)


def test_a_dry_run_lists_each_outdated_id(run: Run) -> None:
    async def test(api: Api) -> None:
        await store(api)
        versions = {APP: version_of(api, APP), POD: version_of(api, POD), "/shop/new": ""}
        apps = [app(APP, mem=48), app("/shop/new")]
        change = {"apps": apps, "restarts": [APP], "removals": [POD], "force": True, "basedOn": versions}
        assert (await ask(api, "admin", "POST", "/v2/verdict", change)).json["refusals"] == []

        await store(api, by="anna")
        refusals = (await ask(api, "admin", "POST", "/v2/verdict", change)).json["refusals"]
        found = [(refusal["id"], refusal["code"], refusal["status"]) for refusal in refusals]
        assert found == [(APP, "outdated", 412), (POD, "outdated", 412)]

        mistyped = await ask(api, "admin", "POST", "/v2/verdict", change | {"basedOn": {"/shop/wbe": ""}})
        assert mistyped.status == 400
        assert "/shop/wbe" in mistyped.json["details"]

    run(test)
