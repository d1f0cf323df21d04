"""`app apply` against Marathon's real API and core with fake agents: who undoes a release, and who may send one."""

import asyncio
from contextlib import closing
from pathlib import Path

import pytest

from mesosctl.apps.definitions.files import Definition
from mesosctl.apps.inspection import waiting
from mesosctl.apps.inspection.connection import ClusterConnection, MarathonSelection
from mesosctl.apps.operations.apply import ApplyApps
from mesosctl.apps.operations.events import DeploymentSent, RollbackBegan
from mesosctl.apps.operations.tracking import WaitOptions
from mesosctl.clients.marathon import MarathonClient
from mesosctl.errors import MesosctlError
from mesosctl.shared.marathon_model import walk
from mesosctl.shared.marathon_model.answers.release import StartupCheck
from tests.helpers.runtime.marathon_api import Api, serving
from tests.unit.marathon.logins import VOLUME, Run, app, ask, flags, pod, run

__all__ = ["flags", "run"]  # fixtures

HUGE = app("/shop/huge", cpus=64)
DATABASE = app("/db", container={"type": "MESOS", "volumes": [VOLUME]})
POD = pod("/pod") | {"scaling": {"kind": "fixed", "instances": 0}}  # the fake agents start no pods
RELEASE = [app("/web", cmd="v2"), app("/shop/new"), HUGE]
IMPATIENT = WaitOptions(patience=0, stable=0)
RESERVES = ("--mesos_role", "marathon", "--mesos_authentication_principal", "marathon")


class Killed(BaseException):
    pass


@pytest.fixture(autouse=True)
def isolated(monkeypatch: pytest.MonkeyPatch, tmp_path: Path) -> None:
    monkeypatch.chdir(tmp_path)
    monkeypatch.setattr(waiting, "POLL_SECONDS", 0.05)
    monkeypatch.setattr("mesosctl.runtime.marathon.core.releases.STABLE_SECONDS", 0)


def apply(definitions: list[dict], options: WaitOptions = IMPATIENT, *, is_killed: bool = False) -> tuple[dict, dict]:
    """Apply a release that fails. Return the commands of the remaining apps, and the reported results, by id."""
    results = {}

    def observe(event: object) -> None:
        if is_killed and isinstance(event, DeploymentSent):
            raise Killed
        if isinstance(event, RollbackBegan):
            results.update(event.results)

    def carry_out(url: str) -> None:
        operation = ApplyApps(definitions=[Definition("a.json", body) for body in definitions], options=options)
        with closing(ClusterConnection(MarathonSelection(url=url))) as connection:
            if not options.wait:
                operation.apply(operation.plan(connection), connection, observe)
                return
            with pytest.raises(Killed if is_killed else MesosctlError):
                operation.apply(operation.plan(connection), connection, observe)

    async def serve() -> dict:
        async with serving(*RESERVES) as api, asyncio.timeout(120):
            marathon = api.context.marathon
            await api("POST", "/v2/apps", app("/web", cmd="v1"))
            await api.settle()

            command = asyncio.create_task(asyncio.to_thread(carry_out, api.url))
            is_unattended = is_killed or not options.wait
            while not command.done() or (is_unattended and marathon.deployments):
                await api.settle()
                await asyncio.sleep(0.02)
            await command
            return {id: getattr(spec, "cmd", "pod") for id, spec in marathon.specs.items()}

    return asyncio.run(serve()), results


def test_the_client_only_reports_the_rollback(monkeypatch: pytest.MonkeyPatch) -> None:
    writes, send = [], MarathonClient._send_request

    def record(self, method, path, *arguments, **options):
        if method != "GET":
            writes.append(path)
        return send(self, method, path, *arguments, **options)

    monkeypatch.setattr(MarathonClient, "_send_request", record)
    remaining, results = apply([*RELEASE, POD])
    assert writes == ["/v2/verdict", "/v2/releases"]
    assert remaining == {"/web": "v1"}
    assert results == {"/web": "restored"} | dict.fromkeys(["/shop/new", "/shop/huge", "/pod"], "destroyed")


@pytest.mark.parametrize("is_killed", [True, False], ids=["killed", "no-wait"])
def test_the_end_is_the_same_without_the_client(is_killed: bool) -> None:
    options = WaitOptions(wait=is_killed, patience=0, stable=0)
    assert apply([*RELEASE, POD], options, is_killed=is_killed)[0] == {"/web": "v1"}


def test_a_timeout_of_the_command_cancels_the_release_and_keeps_volumes() -> None:
    remaining, results = apply([HUGE, DATABASE], WaitOptions(patience=600, stable=30, timeout=0.2))
    assert (sorted(remaining), results) == (["/db", "/web"], {"/shop/huge": "destroyed", "/db": "suspended"})


class TestOtherMarathons:
    @pytest.fixture(autouse=True)
    def without_the_route(self, monkeypatch: pytest.MonkeyPatch) -> None:
        monkeypatch.setattr("mesosctl.shared.marathon_model.answers.release.PATH", "/v2/unknown")

    @pytest.fixture
    def without_checks(self, monkeypatch: pytest.MonkeyPatch) -> None:
        monkeypatch.setattr(StartupCheck, "to_query", lambda self: {})

    def test_the_previous_release_rolls_back_its_changed_apps(self) -> None:
        remaining, results = apply(RELEASE)
        assert (remaining["/web"], sorted(remaining)) == ("v1", ["/shop/huge", "/shop/new", "/web"])
        assert results == {"/web": "restored", "/shop/new": "kept", "/shop/huge": "kept"}

    def test_a_failed_deployment_of_apache_marathon_is_cancelled(self, without_checks: None) -> None:
        remaining, results = apply(RELEASE)
        assert (remaining, results["/shop/new"]) == ({"/web": "v1"}, "destroyed")

    def test_a_deployment_that_has_created_a_volume_is_never_cancelled(self, without_checks: None) -> None:
        remaining, results = apply([HUGE, DATABASE])
        assert (sorted(remaining), set(results.values())) == (["/db", "/shop/huge", "/web"], {"kept"})


def test_a_release_is_refused_as_a_whole(run: Run) -> None:
    async def test(api: Api) -> None:
        root, own = api.context.marathon.root, {"apps": [app("/shop/web")]}
        for login, body, status in (
            ("read", own, 403),
            ("deploy", {"apps": [app("/shop/web"), app("/bank/web")]}, 403),
            ("deploy", own | {"pods": [pod("/bank/other")]}, 403),
            ("deploy", own | {"pods": [pod("/shop/pod", user="root")]}, 403),
            ("deploy", own | {"groups": [{"id": "/bank", "dependencies": ["/shop"]}]}, 403),
            ("deploy", own | {"restarts": ["/bank/web"]}, 403),
            ("deploy", own | {"basedOn": {"/shop/web": "2020-01-01T00:00:00.000Z"}}, 412),
            ("admin", own | {"removals": ["/bank/web"]}, 422),
            ("admin", own | {"jobs": [{"id": "a"}]}, 422),
            ("admin", own | {"groups": [{"id": "/bank", "apps": []}]}, 422),
            ("admin", own | {"pods": [pod("/shop/web")]}, 409),
            ("admin", {"apps": [app("/bank/web")], "createOnly": True}, 409),
            ("admin", {"apps": [{"cmd": "without an id"}]}, 400),
            ("admin", {"app": []}, 400),
        ):
            assert (await ask(api, login, "POST", "/v2/releases", body)).status == status, body
        assert api.context.marathon.root is root

        body = own | {"pods": [pod("/shop/pod")], "groups": [{"id": "/shop/empty"}], "basedOn": {"/shop/web": ""}}
        id = (await ask(api, "deploy", "POST", "/v2/releases", body)).json["deploymentId"]
        assert sorted((await ask(api, "read", "GET", f"/v2/releases/{id}")).json["apps"]) == ["/shop/pod", "/shop/web"]
        assert (await ask(api, "read", "GET", "/v2/releases/unknown")).status == 404

        assert (await ask(api, "deploy", "DELETE", f"/v2/deployments/{id}")).status == 200
        assert [group.id for group in walk(api.context.marathon.root)] == ["/", "/bank"]

    run(test)
