"""Marathon's API as existing clients use it, where they do otherwise than its documentation says."""

from __future__ import annotations

import re

import pytest

from tests.helpers.runtime.marathon_api import Api, api_test

APP = {"id": "/g/a", "cmd": "sleep 1", "cpus": 0.1}


@pytest.mark.parametrize("path", ["/v2/apps", "/v2/apps/g/*", "/v2/groups/g", "/v2/groups/g/apps"])
@pytest.mark.parametrize("prefix", ["group.apps.", "apps.", "app.", ""])
def test_embed_takes_every_prefix(path: str, prefix: str) -> None:
    async def check(api: Api) -> None:
        await api("POST", "/v2/apps", APP)
        await api.settle()
        found = (await api("GET", f"{path}?embed={prefix}tasks&embed={prefix}counts")).json
        apps = found if isinstance(found, list) else found.get("apps", found.get("*"))
        assert [(len(app["tasks"]), app["tasksRunning"]) for app in apps] == [(1, 1)]

    api_test(check)()


@pytest.mark.parametrize(
    "path",
    ["/v2/tasks/", "/v2//tasks", "/v2/info/", "/v2/queue/", "/v2/deployments/", "/v2/leader/", "/ping/", "/metrics/"],
)
def test_slashes_do_not_count(path: str) -> None:
    async def check(api: Api) -> None:
        assert (await api("GET", path)).status == 200

    api_test(check)()


@api_test
async def test_unknown_paths_below_known_ones(api: Api) -> None:
    for path in ("/v2/info/more", "/v2", "/v2/nothing/"):
        assert (await api("GET", path)).status == 404


@api_test
async def test_events_are_found_with_a_slash(api: Api) -> None:
    async with api.session.get(f"{api.url}/v2/events/", headers={"Accept": "text/event-stream"}) as answer:
        assert (answer.status, answer.content_type) == (200, "text/event-stream")


@api_test
async def test_console_lists_the_endpoints(api: Api) -> None:
    for path in ("/help", "/api-console", "/api-console/index.html"):
        async with api.session.get(api.url + path) as answer:
            assert (answer.status, answer.url.path) == (200, "/api-console/")
            page = await answer.text()
    links = re.findall(r'href="\.\.(/[^"]+)"', page)
    assert len(links) > 10
    for link in links:
        assert (await api("GET", link)).status == 200, link


@api_test
async def test_schema_of_apps(api: Api) -> None:
    schema = (await api("GET", "/v2/schemas/app")).json
    assert {"id", "cmd", "container"} <= schema["$defs"]["AppForm"]["properties"].keys()


@api_test
async def test_root_group_has_a_version_from_the_start(api: Api) -> None:
    assert (await api("GET", "/v2/groups")).json["version"] == "1970-01-01T00:00:00.000Z"


@api_test
async def test_killed_instances_of_pods_are_told_as_marathon_does(api: Api) -> None:
    container = {"name": "web", "resources": {"cpus": 0.1, "mem": 32}, "exec": {"command": {"shell": "sleep 1"}}}
    await api("POST", "/v2/pods", {"id": "/p", "containers": [container], "scaling": {"kind": "fixed", "instances": 2}})
    await api.settle()
    one, other = (each["id"] for each in (await api("GET", "/v2/pods/p::status")).json["instances"])
    killed = (await api("DELETE", f"/v2/pods/p::instances/{one}")).json
    assert (killed["id"], killed["instanceId"]) == (one, {"idString": one})
    assert killed["agentInfo"]["host"] == killed["agentHostname"]
    (task,) = killed["tasksMap"].values()
    assert task["status"]["condition"] == killed["state"]["condition"] == {"str": "created"}
    assert [
        each["instanceId"]["idString"] for each in (await api("DELETE", "/v2/pods/p::instances", [other])).json
    ] == [other]


@pytest.mark.parametrize(
    ("path", "body"), [("/v2/apps/g/a?partialUpdate=false", APP), ("/v2/groups/g", {"apps": [APP]})]
)
def test_launch_delay_of_earlier_releases_stays(path: str, body: object) -> None:
    """Its default was 300 seconds: an app that was made then does not restart because it is sent again."""

    async def check(api: Api) -> None:
        await api("POST", "/v2/apps", {**APP, "maxLaunchDelaySeconds": 300})
        await api.settle()
        (before,) = (await api("GET", "/v2/tasks")).json["tasks"]
        assert (await api("PUT", path, body)).status == 200
        await api.settle()
        assert (await api("GET", "/v2/tasks")).json["tasks"] == [before]
        assert (await api("GET", "/v2/apps/g/a")).json["app"]["maxLaunchDelaySeconds"] == 300
        assert (await api("POST", "/v2/apps", {**APP, "id": "/new"})).json["maxLaunchDelaySeconds"] == 3600

    api_test(check)()


@api_test
async def test_launch_delay_of_pods_stays(api: Api) -> None:
    container = {"name": "web", "resources": {"cpus": 0.1, "mem": 32}, "exec": {"command": {"shell": "sleep 1"}}}
    pod = {"id": "/p", "containers": [container]}
    made = (await api("POST", "/v2/pods", {**pod, "scheduling": {"backoff": {"maxLaunchDelay": 300}}})).json
    changed = (await api("PUT", "/v2/pods/p?force=true", pod)).json
    assert (changed["version"], changed["scheduling"]) == (made["version"], made["scheduling"])


@api_test
async def test_documented_metrics(api: Api) -> None:
    await api("POST", "/v2/apps", APP)
    metrics = (await api("GET", "/metrics")).json
    prefix = "service.mesosphere.marathon"
    gauges = {name.removeprefix(f"{prefix}."): gauge["value"] for name, gauge in metrics["gauges"].items()}
    assert (gauges["app.count"], gauges["group.count"]) == (1, 2)
    assert {"uptime", "leaderDuration"} <= gauges.keys()
    for name in ("state.GroupManager", "core.task.update.impl.ThrottlingTaskStatusUpdateProcessor"):
        assert (gauges[f"{name}.queued"], gauges[f"{name}.processing"]) == (0, 0)
    assert metrics["timers"]["org.eclipse.jetty.servlet.ServletContextHandler.dispatches"]["count"] == 2
