"""What each kind of login may do with Marathon's API."""

from __future__ import annotations

import asyncio
import json
import logging
from collections.abc import Iterator
from pathlib import Path
from typing import Any

import aiohttp
import msgspec
import pytest
from aiohttp import web
from aiohttp.test_utils import make_mocked_request

from mesosctl.runtime.http.logins import set_login
from mesosctl.runtime.marathon.api import paths, rights, unprivileged
from mesosctl.runtime.marathon.api.server import create_application
from mesosctl.shared.logins import LoginEntry
from mesosctl.shared.marathon_model import App, Group, parse_app, parse_pod
from tests.helpers.runtime.marathon_api import Api, serving
from tests.unit.marathon.logins import CONFINED, KINDS, SECRET, VOLUME, Run, app, ask, docker, flags, header, pod, run

__all__ = ["flags", "run"]  # fixtures


def route_names(router: web.UrlDispatcher) -> Iterator[str]:
    """The names of all routes, some of them repeatedly. Paths with ids are not in aiohttp's table, but behind it."""
    for route in router.routes():
        if below := paths._find_dispatcher(route):
            yield from (
                below._format_route_name(method, pattern)
                for pattern, handlers in below._patterns
                for method in handlers
            )
        elif route.resource:
            yield f"{paths._normalize_method(route.method)} {route.resource.canonical}"


def routes(api: Api) -> Iterator[tuple[str, str, str]]:
    """Name, method and a path of each route, for the other team's app or pod."""
    proxy = type("Proxy", (), {"middleware": lambda _: rights.authorize})
    version = api.context.marathon.root.version
    for name in dict.fromkeys(route_names(create_application(api.context, proxy()).router)):
        method, template = name.split()
        id = "bank/pod" if "/pods" in template else "bank/web"
        at = api.context.marathon.apps["/bank/web"].version if "/apps/" in template else version
        values = {"app": id, "group": "bank", "name": at, "path": "bank/web/delay"}
        yield name, method, template.format_map(type("Values", (dict,), {"__missing__": lambda *_: "x"})(values))


def test_every_route_refuses_strangers_and_the_kinds_that_the_table_does_not_list(run: Run) -> None:
    async def test(api: Api) -> None:
        names = [name for name, _, _ in routes(api)]
        assert rights.RIGHTS.keys() <= set(names)
        assert "DELETE /v2/leader" in set(names) - rights.RIGHTS.keys()
        for name, method, path in routes(api):
            assert (await api(method, path)).status == 401, name
            assert method == "GET" or "read" not in rights.RIGHTS.get(name, ()), name
            for kind in set(KINDS) - rights.RIGHTS.get(name, rights.ADMIN):
                assert (await ask(api, kind, method, path)).status == 403, (name, kind)

    run(test)


def test_a_balancer_confirms_only_for_itself(run: Run) -> None:
    async def test(api: Api) -> None:
        async def confirm(login: str, kind: str, **changes: object) -> int:
            body = {"host": "ingress", "address": "127.0.0.1", "port": 80, "epoch": "1", "serial": 0, **changes}
            return (await ask(api, login, "POST", f"/v2/{kind}/confirmations", body)).status

        assert await confirm("ingress", "ingress") == await confirm("names", "names") == 204
        assert await confirm("ingress", "names") == await confirm("names", "ingress") == 403
        assert await confirm("ingress", "ingress", host="other") == await confirm("deploy", "names") == 403
        assert await confirm("names", "names", host="a\nb") == await confirm("names", "names", port=-1) == 422

    run(test)


def test_a_group_cannot_take_the_host_name_of_another(run: Run) -> None:
    async def test(api: Api) -> None:
        async def post(login: str, id: str, **labels: str) -> int:
            body = app(id, labels={"HAPROXY_0_VHOST": "bank.example", **labels})
            return (await ask(api, login, "POST", "/v2/apps", body)).status

        assert await post("admin", "/bank/site") == 201
        assert await post("deploy", "/shop/a") == await post("deploy", "/shop/a", HAPROXY_0_PATH="/login") == 422
        assert await post("admin", "/bank/twin") == 201, "another load balancer may have other rules"
        routes = json.loads((await ask(api, "ingress", "GET", "/v2/ingress?after=")).body)
        assert [route["app"] for route in routes["routes"] if "hosts" in route] == ["/bank/site"]
        assert routes["problems"] == {"/bank/twin": ["host name bank.example is not served: it belongs to /bank/site"]}
        assert await post("admin", "/bank/third") == 422
        typo = {"labels": {"HAPROXY_0_VHOST": "bank.example", "HAPROXY_0_STICKY": "ture"}}
        refusal = await ask(api, "admin", "PUT", "/v2/apps/bank/site?force=true", typo)
        assert (refusal.status, "HAPROXY_0_STICKY must be" in str(refusal.body)) == (422, True)

    run(test)


def test_no_route_shows_secrets_of_other_groups(run: Run) -> None:
    async def test(api: Api) -> None:
        waiting = docker(parameters=[{"key": "env", "value": f"A={SECRET}"}]) | {"id": "/bank/big", "cpus": 999}
        assert (await ask(api, "admin", "POST", "/v2/apps", waiting)).status == 201
        await api.settle()
        revealing = set()
        for name, method, path in routes(api):
            for kind in rights.RIGHTS.get(name, ()) if method == "GET" else ():
                if SECRET.encode() in (await ask(api, kind, method, path)).body:
                    assert kind == "admin", name
                    revealing.add(name)
        assert {"GET /v2/apps", "GET /v2/queue", "GET /v2/pods/::status", "GET /v2/groups/{group}"} <= revealing
        assert (await ask(api, "read", "GET", "/v2/apps/bank/web")).json["app"]["env"] == {"PASSWORD": "****"}
        await ask(api, "deploy", "POST", "/v2/apps", app("/shop/web", env={"OWN": "value"}))
        shown = (await ask(api, "deploy", "GET", "/v2/apps")).json["apps"]
        assert [each.get("env") for each in shown] == [None, {"PASSWORD": "****"}, {"OWN": "value"}]

    run(test)


@pytest.mark.parametrize("encoding", ["gzip", "identity"])
def test_long_answers_are_redacted(run: Run, encoding: str) -> None:
    async def test(api: Api) -> None:
        env = {f"A{number}": SECRET * 1000 for number in range(50)}
        await ask(api, "admin", "POST", "/v2/apps", app("/bank/long", env=env))
        shown = await ask(api, "read", "GET", "/v2/apps?id=long", Accept_Encoding=encoding)
        assert shown.json["apps"][0]["env"] == dict.fromkeys(env, "****")

    run(test)


def test_events_are_redacted(run: Run) -> None:
    async def test(api: Api) -> None:
        headers = {"Accept": "text/event-stream", "Authorization": header("read")}
        async with api.session.get(f"{api.url}/v2/events", headers=headers) as stream:
            await ask(api, "admin", "PUT", "/v2/apps/bank/web", {"instances": 2})
            seen = b""
            while b"deployment_step_success" not in seen:
                await api.settle()
                seen += await stream.content.readany()
        assert b'"PASSWORD":"****"' in seen
        assert SECRET.encode() not in seen

    run(test)


def test_deploy_changes_nothing_outside_its_groups(run: Run) -> None:
    async def test(api: Api) -> None:
        marathon = api.context.marathon
        both = [app("/shop/web"), app("/bank/new")]
        running = (await ask(api, "admin", "PUT", "/v2/apps", both)).json["deploymentId"]
        root, task = marathon.root, marathon.instances("/bank/web")[0].task_id
        by_path = [(method, path, {}) for name, method, path in routes(api) if method != "GET" and "bank" in path]
        for method, path, body in (
            *by_path,
            ("POST", "/v2/apps", app("/shopping/web")),
            ("POST", "/v2/apps", app("/shop/../web")),
            ("POST", "/v2/pods", pod("/bank/other")),
            ("PUT", "/v2/apps", [app("/shop/b"), app("/bank/b")]),
            ("PATCH", "/v2/apps", [{"id": "/bank/web", "env": {"PASSWORD": SECRET}}]),
            ("PUT", "/v2/apps/shop/web?force=true", {"instances": 3}),
            ("POST", "/v2/apps/shop/web/restart?force=true", None),
            ("DELETE", "/v2/apps/*/tasks", None),
            ("POST", "/v2/tasks/delete", {"ids": [task]}),
            ("PUT", "/v2/groups", {"id": "/", "apps": [app("/shop/b")]}),
            ("PUT", "/v2/groups/shop?dryRun=true", {"id": "../bank", "scaleBy": 2}),
            ("PUT", "/v2/groups/teams", {"dependencies": ["/shop"]}),
            ("DELETE", "/v2/groups", None),
            ("DELETE", f"/v2/deployments/{running}", None),
            ("DELETE", f"/v2/deployments/{running}?force=true", None),
        ):
            assert (await ask(api, "deploy", method, path, body)).status == 403, (method, path)
        assert marathon.root is root
        assert not api.effects.kills
        assert marathon.list_deployment_ids("/bank/new") == (running,)

    run(test)


def test_deploy_neither_adds_nor_removes_an_empty_group_of_others() -> None:
    request = make_mocked_request("PUT", "/v2/groups")
    set_login(request, LoginEntry("ci", "deploy", ("/shop",)))
    empty = Group(id="/")
    with_own, with_foreign = (Group(id="/", groups={id: Group(id=id)}) for id in ("/shop", "/bank"))

    rights.require_own_changes(request, empty, with_own)
    for old, new in ((empty, with_foreign), (with_foreign, empty)):
        with pytest.raises(rights.ForbiddenChange):
            rights.require_own_changes(request, old, new)


def test_deploy_has_the_whole_life_of_its_own_apps(run: Run) -> None:
    async def test(api: Api) -> None:
        first = (await ask(api, "deploy", "POST", "/v2/apps", app("/teams/a/web"))).json["deployments"][0]["id"]
        for method, path, body in (
            ("DELETE", f"/v2/deployments/{first}", None),
            ("POST", "/v2/groups", {"id": "/shop", "apps": [app("web")]}),
            ("POST", "/v2/pods", pod("/shop/pod")),
            ("PUT", "/v2/apps/shop/web", {"instances": 2}),
            ("POST", "/v2/apps/shop/web/restart", None),
            ("DELETE", "/v2/apps/shop/*/tasks", None),
            ("PUT", "/v2/groups/shop", {"scaleBy": 2}),
            ("DELETE", "/v2/groups/shop?force=true", None),
        ):
            answer = await ask(api, "deploy", method, path, body)
            assert answer.status < 300, answer.body
            await api.settle()

    run(test)


def test_deploy_may_scale_a_privileged_app_but_neither_edit_it_nor_bring_it_back(run: Run) -> None:
    async def test(api: Api) -> None:
        version = (await ask(api, "admin", "POST", "/v2/apps", app("/shop/web", user="root"))).json["version"]
        await api.settle()
        assert (await ask(api, "deploy", "PATCH", "/v2/apps/shop/web", {"cmd": "id"})).status == 403
        assert (await ask(api, "deploy", "PATCH", "/v2/apps/shop/web", {"instances": 2})).status == 200
        await api.settle()
        fixing = (await ask(api, "admin", "PUT", "/v2/apps/shop/web", {"user": "nobody"})).json["deploymentId"]
        for method, path, body in (
            ("DELETE", f"/v2/deployments/{fixing}", None),
            ("PUT", "/v2/apps/shop/web?force=true", {"version": version}),
            ("PUT", "/v2/groups/shop?force=true", {"version": version}),
        ):
            answer = await ask(api, "deploy", method, path, body)
            assert (answer.status, answer.json["details"][0]["path"]) == (403, "/user")

    run(test)


@pytest.mark.parametrize(
    ("definition", "field"),
    [
        (app("/a", user="root"), "/user"),
        (app("/a", user="zookeeper"), "/user"),
        (app("/a", executor="./mine"), "/executor"),
        (app("/a", env={"LD_PRELOAD": "a.so"}), "/env(LD_PRELOAD)"),
        (app("/a", env={"PYTHONPATH": "."}), "/env(PYTHONPATH)"),
        (app("/a", uris=["file:///etc/shadow"]), "/fetch(0)/uri"),
        (app("/a", fetch=[{"uri": "/etc/shadow"}]), "/fetch(0)/uri"),
        (docker(privileged=True), "/container/docker/privileged"),
        (docker(parameters=[{"key": "pid", "value": "host"}]), "/container/docker/parameters(0)/key"),
        (docker(parameters=[*CONFINED, {"key": "-u", "value": "0"}]), "/container/docker/parameters(1)/key"),
        (docker([{"containerPath": "/h", "hostPath": "/", "mode": "RO"}]), "/container/volumes(0)/hostPath"),
        (docker([VOLUME]), "/container/volumes(0)/persistent"),
        (docker(networks=[{"mode": "host"}]), "/networks"),
        (docker(networks=[{"mode": "container", "name": "host"}]), "/networks(0)/name"),
        (docker(parameters=CONFINED) | {"fetch": [{"uri": "https://example.com/a"}]}, "/fetch(0)/uri"),
        (pod("/a", user="root"), "/containers(0)/user"),
        (pod("/a") | {"user": "root"}, "/containers(0)/user"),
        (pod("/a", [{"name": "v", "host": "/"}]), "/volumes(0)/host"),
        (
            pod("/a", [{"name": "v"}], volumeMounts=[{"name": "v", "mountPath": "link/v"}]),
            "/containers(0)/volumeMounts(0)/mountPath",
        ),
        (pod("/a", environment={"MESOS_X": "1"}), "/containers(0)/environment(MESOS_X)"),
        (app("/a", env={"PYTHONUNBUFFERED": "1"}, executor="//cmd", container={"volumes": [VOLUME]}), None),
        (app("/a", healthChecks=[{"protocol": "COMMAND", "command": {"value": "true"}}]), None),
        (json.loads(Path("examples/nginx.json").read_text()), None),
        (docker([VOLUME], [{"mode": "host"}], parameters=CONFINED) | {"user": "tasks"}, None),
        (pod("/a", [{"name": "v"}], volumeMounts=[{"name": "v", "mountPath": "v"}]), None),
    ],
)
def test_a_refusal_names_the_privileged_field(definition: dict[str, Any], field: str | None) -> None:
    spec = parse_pod(definition) if "containers" in definition else parse_app(definition)
    assert [each.path for each in unprivileged.find_privileged_fields(spec, "tasks")] == ([field] if field else [])


@pytest.mark.parametrize("task_user", [None, "root"])
def test_a_command_must_name_nobody_where_root_is_the_default(task_user: str | None) -> None:
    assert [each.path for each in unprivileged.find_privileged_fields(parse_app(app("/a")), task_user)] == ["/user"]
    assert not unprivileged.find_privileged_fields(parse_app(app("/a", user="nobody")), task_user)


def test_a_new_field_is_closed(monkeypatch: pytest.MonkeyPatch) -> None:
    grown: Any = msgspec.defstruct("Grown", [("hostPid", bool, False)], bases=(App,), frozen=True)
    monkeypatch.setitem(unprivileged._ALLOWED_FIELDS, grown, unprivileged._ALLOWED_FIELDS[App])
    assert not unprivileged.find_privileged_fields(grown("/a"), "tasks")
    assert [each.path for each in unprivileged.find_privileged_fields(grown("/a", hostPid=True), "tasks")] == [
        "/hostPid"
    ]


def test_a_forwarded_request_is_logged_once_with_the_callers_own_address(
    flags: tuple[str, ...], caplog: pytest.LogCaptureFixture, monkeypatch: pytest.MonkeyPatch
) -> None:
    async def test() -> None:
        async with serving(*flags) as leader, serving(*flags, leads=False) as follower:
            monkeypatch.setattr(type(follower.context.leadership), "leader", leader.url.removeprefix("http://"))
            forged = {"X-Forwarded-For": "192.0.2.1", "X-Marathon-Client": "192.0.2.1 00"}
            async with aiohttp.ClientSession(connector=aiohttp.TCPConnector(local_addr=("127.0.0.9", 0))) as session:
                for url, id in ((follower.url, "/shop/a"), (follower.url, "/bank/a"), (leader.url, "/shop/b")):
                    headers = {"Authorization": header("deploy"), **forged}
                    (await session.post(f"{url}/v2/apps", json=app(id), headers=headers)).release()

    with caplog.at_level(logging.INFO):
        asyncio.run(test())
    lines = [json.loads(text[6:]) for text in caplog.messages if text.startswith("audit ")]
    assert [(line["login"], line["address"], line["object"], line["result"]) for line in lines] == [
        ("deploy", "127.0.0.9", "/v2/apps (/shop/a)", "done"),
        ("deploy", "127.0.0.9", "/v2/apps (/bank/a)", "refused"),
        ("deploy", "127.0.0.9", "/v2/apps (/shop/b)", "done"),
    ]


@pytest.mark.parametrize(("user", "rolls_back"), [("root", False), ("nobody", True)])
def test_marathon_rolls_back_only_to_what_the_caller_may_deploy(run: Run, user: str, rolls_back: bool) -> None:
    async def test(api: Api) -> None:
        await ask(api, "admin", "POST", "/v2/apps", app("/shop/web", user=user))
        await api.settle()
        path = "/v2/apps/shop/web?stableSeconds=5&rollback=true"
        assert (await ask(api, "deploy", "PUT", path, {"user": "nobody", "cmd": "false"})).status == 200
        (diagnosis,) = (await ask(api, "deploy", "GET", "/v2/diagnoses?id=/shop/web")).json["diagnoses"]
        assert diagnosis["release"]["rollsBack"] is rolls_back

    run(test)
