"""What belongs to a group: its names, its share of memory, and its own volumes."""

from __future__ import annotations

from typing import Any

import msgspec
import pytest

from mesosctl.runtime.marathon.api.unprivileged import find_excessive_memory, find_privileged_fields
from mesosctl.shared.marathon_model import App, Group, app_json, collect_apps, parse_app, parse_pod, put, stamp_versions
from mesosctl.shared.marathon_model.app import AppVersionInfo
from mesosctl.shared.marathon_model.names import (
    DOMAIN,
    app_names,
    find_lost_names,
    find_taken_names,
    names_of,
    task_name,
)
from tests.helpers.runtime.marathon_api import Api
from tests.unit.marathon.logins import CONFINED, VOLUME, Run, app, ask, docker, flags, pod, run

__all__ = ["flags", "run"]  # fixtures

LONG = "customer-facing-services/recommendation-engine/feature-extraction-worker"
CUT = "feature-extraction-worker-recommendation-engine-customer-facing"
THEN = "2026-01-01T00:00:00.000Z"


def stored_earlier(id: str) -> App:
    return msgspec.structs.replace(parse_app(app(id)), version=THEN, versionInfo=AppVersionInfo(THEN, THEN))


def test_shortened_names_differ_and_end_with_their_top_group() -> None:
    ids = [f"/staging/{LONG}", f"/production/{LONG}", f"/production/x/{LONG}", f"/a/api-b{'-' * 70}x"]
    names = [app_names(id)[0] for id in ids]
    assert len(set(names)) == len(ids)
    assert [name.rpartition("-")[2] for name in names] == ["staging", "production", "production", "a"]
    assert max(map(len, names)) == 63


def test_only_an_app_of_an_earlier_release_keeps_the_name_that_was_cut_off() -> None:
    old, new = stored_earlier(f"/staging/{LONG}"), parse_app(app(f"/production/{LONG}"))
    assert not list(find_taken_names([(None, new)], [old, new], lambda _: True))
    root = put(Group(version=THEN), old)
    for version, cmd in (("2026-02-01T00:00:00.000Z", "a"), ("2026-03-01T00:00:00.000Z", "b")):
        changed = put(put(root, parse_app(app(old.id, cmd=cmd))), parse_app(app(new.id, cmd=cmd)))
        root = msgspec.json.decode(msgspec.json.encode(stamp_versions(root, changed, version)), type=Group)
        assert [CUT in names_of(spec) for spec in collect_apps(root).values()] == [True, False]
    assert not find_lost_names(collect_apps(root).values())
    assert app_json(collect_apps(root)[new.id])["versionInfo"].keys() == {"lastScalingAt", "lastConfigChangeAt"}


def test_no_app_gets_the_name_of_another_groups_task() -> None:
    victim, name = parse_app(app("/b/web")), task_name("/b/web", "task", "agent-S1")
    stored = stored_earlier(f"/a/{name}{'-' * 70}x")
    assert find_lost_names([victim, stored]) == {stored.id: {f"{name}.{DOMAIN}": victim.id}}
    new = parse_app(app(f"/s1/{name.removesuffix('-s1')}"))
    assert [holder for _, _, holder in find_taken_names([(None, new)], [victim, new], lambda _: True)] == [victim.id]


def test_deploy_gets_new_vips_only_in_its_groups_and_keeps_those_it_has(run: Run) -> None:
    async def test(api: Api) -> None:
        async def status(login: str, id: str, vip: str, **fields: object) -> int:
            definition = app(id, portDefinitions=[{"labels": {"VIP_0": vip}}], **fields)
            return (await ask(api, login, "PUT", f"/v2/apps{id}?force=true", definition)).status

        assert await status("deploy", "/shop/a", "/bank/db:5432") == 403
        assert await status("deploy", "/shop/a", "bankdb:5432") == 403
        assert await status("deploy", "/shop/a", "/teams/a/db:5432") == 201
        assert await status("deploy", "/shop/b", "shopb:5432") == 201
        assert await status("admin", "/shop/c", "/db:5432") == 201
        assert await status("deploy", "/shop/c", "/db:5432", cmd="sleep 1") == 200

    run(test)


@pytest.mark.parametrize(
    ("before", "after", "field"),
    [
        (None, {"mem": 0}, "/mem"),
        (None, {"mem": 0.0001}, "/mem"),
        (None, {"resourceLimits": {"mem": "unlimited"}}, "/resourceLimits/mem"),
        (None, {"resourceLimits": {"mem": 65}}, "/resourceLimits/mem"),
        (None, {"resourceLimits": {"mem": 64, "cpus": "unlimited"}}, None),
        ({"resourceLimits": {"mem": "unlimited"}}, {"resourceLimits": {"mem": "unlimited"}, "cmd": "new"}, None),
        ({"resourceLimits": {"mem": 100}}, {"resourceLimits": {"mem": 200}}, "/resourceLimits/mem"),
    ],
)
def test_only_an_admin_lifts_a_memory_limit(before: Any, after: dict[str, Any], field: str | None) -> None:
    old = parse_app(app("/a") | before) if before else None
    violations = find_excessive_memory(old, parse_app(app("/a") | after))
    assert [violation.path for violation in violations] == ([field] if field else [])


def test_the_limit_on_memory_holds_for_pods_and_through_the_api(run: Run) -> None:
    async def test(api: Api) -> None:
        unlimited = pod("/shop/p", resourceLimits={"mem": "unlimited"})
        refused = await ask(api, "deploy", "POST", "/v2/pods", unlimited)
        assert (refused.status, refused.json["details"][0]["path"]) == (403, "/containers(0)/resourceLimits/mem")
        assert (await ask(api, "admin", "POST", "/v2/pods", unlimited)).status == 201

    run(test)


@pytest.mark.parametrize(
    ("host_path", "is_allowed"),
    [("data", True), ("./data/db", True), ("other", False), ("data/../..", False), ("/data", False), (".", False)],
)
def test_deploy_may_mount_only_the_apps_own_volume(host_path: str, is_allowed: bool) -> None:
    mount = {"containerPath": "/var/lib/db", "hostPath": host_path, "mode": "RW"}
    spec = parse_app(docker([VOLUME, mount], parameters=CONFINED) | {"user": "tasks"})
    refused = [violation.path for violation in find_privileged_fields(spec, "tasks")]
    assert refused == ([] if is_allowed else ["/container/volumes(1)/hostPath"])


def test_a_pod_may_not_name_root_even_if_its_containers_do_not_use_it() -> None:
    spec = parse_pod(pod("/a", user="tasks") | {"user": "root"})
    assert [violation.path for violation in find_privileged_fields(spec, "tasks")] == ["/user"]
