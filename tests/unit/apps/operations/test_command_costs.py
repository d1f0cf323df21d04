"""A command does no work whose result nobody sees. These tests count calls and requests."""

import json
from collections.abc import Callable
from pathlib import Path
from typing import Any
from unittest.mock import Mock

import pytest

from mesosctl.apps.inspection import diff
from mesosctl.clients.marathon import MarathonClient
from mesosctl.clients.specs import MAX_SINGLE_LOOKUPS
from mesosctl.errors import ExitCode
from tests.helpers.runtime.marathon_api import Api
from tests.unit.apps.operations.typed_commands import Cli, cli, flags, login_flags
from tests.unit.marathon.logins import Run, app, ask, run

__all__ = ["cli", "flags", "login_flags", "run"]  # fixtures

IDS = [f"/shop/g{number}/web" for number in range(MAX_SINGLE_LOOKUPS + 2)]


def make_apps(**env: str) -> list[dict[str, Any]]:
    return [app(id, instances=0, env=env) for id in IDS]


async def create_apps(api: Api, **env: str) -> None:
    assert (await ask(api, "admin", "PUT", "/v2/apps", make_apps(**env))).status == 200
    await api.settle()


def count_calls(monkeypatch: pytest.MonkeyPatch, name: str) -> Mock:
    monkeypatch.setattr(diff, name, spy := Mock(wraps=getattr(diff, name)))
    return spy


def test_only_a_dry_run_makes_diffs(run: Run, cli: Cli, tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    async def test(api: Api) -> None:
        await create_apps(api, MODE="old")
        (file := tmp_path / "apps.json").write_text(json.dumps(make_apps(MODE="new")))
        diffs, comparisons = count_calls(monkeypatch, "make_masked_diff"), count_calls(monkeypatch, "_simulate_update")

        assert (await cli(api, f"app apply {file} --dry-run")).out.count("(changed)") == len(IDS)
        assert diffs.call_count == len(IDS)

        diffs.reset_mock()
        comparisons.reset_mock()
        assert (await cli(api, f"app apply {file} --no-wait")).code == ExitCode.OK
        assert (diffs.call_count, comparisons.call_count) == (0, len(IDS))

    run(test)


@pytest.mark.parametrize(("awaited", "requests_per_poll"), [(IDS[:2], 2), (IDS, 1)])
def test_a_wait_fetches_only_its_apps_and_many_of_them_at_once(
    run: Run, cli: Cli, monkeypatch: pytest.MonkeyPatch, awaited: list[str], requests_per_poll: int
) -> None:
    listings: list[list[str]] = []
    list_apps: Callable[..., Any] = MarathonClient.apps

    def record_listing(self: MarathonClient, **query: Any) -> Any:
        apps = list_apps(self, **query)
        listings.append([app.id for app in apps])
        return apps

    async def test(api: Api) -> None:
        await create_apps(api)
        monkeypatch.setattr(MarathonClient, "apps", record_listing)
        assert (await cli(api, f"app wait {' '.join(awaited)} --stable 0")).code == ExitCode.OK
        assert {id for listing in listings for id in listing} == set(awaited)
        assert {len(listing) for listing in listings} == {len(awaited) // requests_per_poll}

    run(test)


def test_an_app_that_is_exported_as_yaml_is_applied_unchanged(run: Run, cli: Cli, tmp_path: Path) -> None:
    async def test(api: Api) -> None:
        await create_apps(api, TEXT="a\x85b\u2028c\u2029d\ufeff\xa0\r\n\té😀 ", NUMBER="1.10", WORD="no")
        (file := tmp_path / "app.yaml").write_text((await cli(api, f"app show {IDS[0]} -o yaml")).out)
        result = await cli(api, f"app apply {file} --dry-run")
        assert (result.code, "is unchanged" in result.out) == (ExitCode.OK, True), result

    run(test)
