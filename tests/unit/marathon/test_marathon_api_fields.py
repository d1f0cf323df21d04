"""Fields of later Marathons, and unknown ones, through the API and down to the launched task."""

from __future__ import annotations

from mesosctl.runtime.protocol.tasks import UNLIMITED
from mesosctl.shared.marathon_model import parse_app, put
from tests.helpers.runtime.marathon_api import Api, api_test

APP = {"id": "/a", "cmd": "x", "cpus": 0.1, "mem": 32}
CONTAINER = {"name": "c", "exec": {"command": {"shell": "x"}}, "resources": {"cpus": 0.1, "mem": 32}}
POD = {"id": "/g/p", "containers": [CONTAINER]}
LIMITS = {"cpus": "unlimited", "mem": 512}


@api_test
async def test_limits_and_the_port_of_a_check_reach_the_task(api: Api) -> None:
    await api("POST", "/v2/apps", {**APP, "resourceLimits": LIMITS, "check": {"tcp": {"port": 81}}})
    await api.settle()
    (task,) = api.effects.tasks()
    assert {name: limit.value for name, limit in task.limits.items()} == {"cpus": UNLIMITED, "mem": 512}
    assert task.check.tcp.port == 81
    await api("PUT", "/v2/apps/a", {"resourceLimits": {}})
    assert "resourceLimits" not in (await api("GET", "/v2/apps/a")).json["app"]


@api_test
async def test_a_pod_with_limits_gives_each_container_its_own_cgroups(api: Api) -> None:
    await api(
        "POST", "/v2/pods", {**POD, "containers": [{**CONTAINER, "resourceLimits": LIMITS}, {**CONTAINER, "name": "d"}]}
    )
    await api.settle()
    (group,) = [each.launch_group.task_group for each in api.effects.accepted]
    tasks = [(sorted(task.limits), task.container.linux_info.share_cgroups) for task in group.tasks]
    assert tasks == [(["cpus", "mem"], False), ([], False)]


@api_test
async def test_marathon_python_sees_limits_only_on_request(api: Api) -> None:
    labels = {"resourceLimits": ',"resourceLimits":{"mem":1}'}
    await api("POST", "/v2/apps", {**APP, "resourceLimits": LIMITS, "labels": labels})
    library = {"User-Agent": "python-requests/2.32", "Accept": "application/json", "Content-Type": "application/json"}

    async def shown(query: str, headers: dict[str, str]) -> dict[str, object]:
        async with api.session.get(f"{api.url}/v2/apps{query}", headers=headers) as answer:
            return (await answer.json())["apps"][0]

    whole = await shown("", {"User-Agent": library["User-Agent"]})
    assert whole["resourceLimits"] == LIMITS
    assert await shown("?embed=apps.resourceLimits", library) == whole
    assert {**await shown("", library), "resourceLimits": LIMITS} == whole
    assert "resourceLimits" not in await shown("", library)


@api_test
async def test_unknown_fields_are_accepted_with_a_warning(api: Api) -> None:
    answer = await api(
        "POST", "/v2/groups", {"id": "/g", "apps": [{**APP, "id": "a", "cpu": 1, "_why": "", "a\r\n": 1}]}
    )
    assert answer.status == 201
    assert answer.headers.getall("Warning") == [
        '299 - "unknown field apps[0].cpu is ignored"',
        '299 - "unknown field apps[0].a%0D%0A is ignored"',
    ]


@api_test
async def test_a_group_takes_its_own_export_but_no_other_pods(api: Api) -> None:
    await api("POST", "/v2/pods", POD)
    await api.settle()
    export = (await api("GET", "/v2/groups/g")).json
    del export["version"]
    assert (await api("PUT", "/v2/groups/g", {**export, "enforceRole": False})).status == 200
    for change, path in (
        ({"pods": [{**POD, "scaling": {"instances": 2}}]}, "/pods(0)"),
        ({"pods": [{**POD, "id": "/g/new"}]}, "/pods(0)"),
        ({"enforceRole": True}, "/enforceRole"),
        ({"scaleBy": 2, "apps": [{**APP, "id": "b"}]}, "/scaleBy"),
    ):
        answer = await api("PUT", "/v2/groups/g", change)
        assert (answer.status, [each["path"] for each in answer.json["details"]]) == (422, [path])


@api_test
async def test_a_stored_app_with_a_reserved_id_stays_usable(api: Api) -> None:
    assert (await api("POST", "/v2/apps", {**APP, "id": "/celery/tasks"})).status == 422
    api.context.marathon.update_root(lambda root: put(root, parse_app({**APP, "id": "/celery/tasks"})))
    await api.settle()
    path = "/v2/apps/celery/tasks"
    assert (await api("GET", path)).json["app"]["id"] == "/celery/tasks"
    assert len((await api("GET", f"{path}/tasks")).json["tasks"]) == 1
    (version,) = (await api("GET", f"{path}/versions")).json["versions"]
    for method, below, body in (
        ("PUT", "", {"instances": 2}),
        ("POST", "/restart", None),
        ("PUT", "", {"version": version}),
        ("DELETE", "", None),
    ):
        assert (await api(method, f"{path}{below}?force=true", body)).status == 200
    assert (await api("GET", "/v2/apps")).json["apps"] == []
    assert (await api("GET", f"{path}/worker")).status == 404


@api_test
async def test_a_slash_may_come_before_a_pods_subresource(api: Api) -> None:
    await api("POST", "/v2/pods", POD)
    assert (await api("GET", "/v2/pods/g/p/::status")).json["id"] == "/g/p"
    assert len((await api("GET", "/v2/pods/g/p/::versions")).json) == 1
