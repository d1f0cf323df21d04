"""The dry run of a change: it agrees with the real run, and no ordinary mistake passes it silently."""

from __future__ import annotations

import asyncio
from collections.abc import Iterator
from typing import Any

import msgspec
import pytest
from hypothesis import HealthCheck, given, settings
from hypothesis import strategies as st

from mesosctl.runtime.marathon.api.verdict import MAX_REQUESTS
from mesosctl.shared.marathon_model import Setup, app_json, collect_run_specs, parse_app, same_config
from mesosctl.shared.marathon_model.answers.verdict import (
    PATH,
    Change,
    Consequences,
    GainedAndLost,
    Verdict,
    VolumeChange,
)
from mesosctl.shared.marathon_model.consequences import ClusterServices
from mesosctl.shared.marathon_model.edits import split_into_requests
from mesosctl.shared.marathon_model.ingress import IngressFacts
from mesosctl.shared.marathon_model.preview import preview_change
from tests.helpers.cases import limit_cases
from tests.helpers.runtime.marathon_api import Api, serving
from tests.unit.marathon.logins import Run, app, ask, flags, pod, run
from tests.unit.marathon.previews import LABELS, SERVICES, Json, previewed, web

__all__ = ["flags", "run"]  # fixtures

DATA = {"containerPath": "db-data", "mode": "RW", "persistent": {"size": 32}}
VIP = {"VIP_0": "/shop/web:80"}


def labelled(**labels: str) -> Json:
    return web(labels=LABELS | labels)


def mount(host_path: str, mode: str = "RW") -> Json:
    return {"containerPath": "/data", "hostPath": host_path, "mode": mode}


async def changes_to_validate(api: Api, login: str, change: Change) -> Verdict:
    answer = await ask(api, login, "POST", PATH, msgspec.json.encode(change))
    assert answer.status == 200
    return msgspec.json.decode(answer.body, type=Verdict)


@pytest.mark.parametrize(
    ("definition", "code", "field", "advice"),
    [
        (web(replicas=3), "unknown-field", "/replicas", "instances"),
        (web(team="shop"), "unknown-field", "/team", "as a comment"),
        (web(replicas=0), "unknown-field", "/replicas", "instances"),
        (web(memory=64), "unknown-field", "/memory", "mem"),
        (web(image="redis"), "unknown-field", "/image", "container.docker.image"),
        (web(command="nginx"), "unknown-field", "/command", "cmd"),
        (web(environment={"A": "b"}), "unknown-field", "/environment", "env"),
        (web(volumes=["data:/data"]), "unknown-field", "/volumes", "container.volumes"),
        (web(depends_on=["db"]), "unknown-field", "/depends_on", "dependencies"),
        (web(env_file=".env"), "unknown-field", "/env_file", "list the variables"),
        (web(restart="no"), "unknown-field", "/restart", "a job"),
        (web(livenessProbe={"httpGet": {}}), "unknown-field", "/livenessProbe", "healthChecks"),
        (web(health_check=[{}]), "unknown-field", "/health_check", "healthChecks"),
        (web(portMappings=[{}]), "unknown-field", "/portMappings", "container.portMappings"),
        (web({"env": {"A": "b"}}), "unknown-field", "/container/env", "env"),
        (web({"docker": {"image": "a", "tag": "2"}}), "unknown-field", "/container/docker/tag", "image"),
        (web({"portMappings": [{"port": 80}]}), "unknown-field", "/container/portMappings(0)/port", "containerPort"),
        (web(healthChecks=[{"retries": 9}]), "unknown-field", "/healthChecks(0)/retries", "maxConsecutiveFailures"),
        (web(healthChecks=[{"periodSeconds": 5}]), "unknown-field", "/healthChecks(0)/periodSeconds", "intervalSec"),
        (pod("/p") | {"replicas": 2}, "unknown-field", "/replicas", "scaling.instances"),
        (pod("/p", env={"A": "b"}), "unknown-field", "/containers(0)/env", "environment"),
        (web(networks=None), "dropped-field", "/container/portMappings", "container/bridge"),
        (web({"portMappings": []}, networks=None, ports=[80], labels={}), "dropped-field", "/ports", "portMappings"),
        (web(portDefinitions=[{"labels": VIP}]), "dropped-field", "/portDefinitions(0)/labels", "portMappings"),
        (web(healthChecks=[{"command": {"value": "x"}}]), "dropped-field", "/healthChecks(0)/command", "COMMAND"),
        (labelled(HAPROXY_GROUP="externl"), "not-served", "/labels(HAPROXY_GROUP)", "did you mean external?"),
        (labelled(HAPROXY_GROUP="External"), "not-served", "/labels(HAPROXY_GROUP)", "did you mean external?"),
        (labelled(HAPROXY_GROUP="public"), "not-served", "/labels(HAPROXY_GROUP)", "external or internal"),
        (labelled(HAPROXY_0_STICKY="ture"), "not-served", "/labels(HAPROXY_0_STICKY)", "did you mean true?"),
        (labelled(HAPROXY_0_VHOST="https://a.org/"), "not-served", "/labels(HAPROXY_0_VHOST)", "mean a.org?"),
        (labelled(HAPROXY_0_PORT="6379"), "not-served", "/labels(HAPROXY_0_PORT)", "10000-19999"),
        (pod("/p") | {"labels": LABELS}, "not-served", "/labels", "as an app"),
        (labelled(HAPROXY_0_AUTH=f"r:anna:$6$salt${'a' * 81}"), "not-served", "/labels(HAPROXY_0_AUTH)", ""),
        (labelled(HAPROXY_0_BACKEND_PROTOCOL="https"), "not-served", "/labels(HAPROXY_0_BACKEND_PROTOCOL)", ""),
        (labelled(HAPROXY_VHOST="a"), "unknown-label", "/labels(HAPROXY_VHOST)", "HAPROXY_0_VHOST"),
        (labelled(HAPROXY_1_PATH="/a"), "unknown-label", "/labels(HAPROXY_1_PATH)", "HAPROXY_0_PATH"),
        (labelled(HAPROXY_80_PATH="/a"), "unknown-label", "/labels(HAPROXY_80_PATH)", "HAPROXY_0_PATH"),
        (labelled(HAPROXY_0_DOMAIN="a"), "unknown-label", "/labels(HAPROXY_0_DOMAIN)", "HAPROXY_0_VHOST"),
        (labelled(HAPROXY_GRUOP="a"), "unknown-label", "/labels(HAPROXY_GRUOP)", "HAPROXY_GROUP"),
        (labelled(haproxy_0_auth="a"), "unknown-label", "/labels(haproxy_0_auth)", "HAPROXY_0_AUTH"),
        (labelled(HAPROXI_0_PATH="/a"), "unknown-label", "/labels(HAPROXI_0_PATH)", "HAPROXY_0_PATH"),
        (labelled(**VIP), "unknown-label", "/labels(VIP_0)", "of the port"),
        (web(env={"HAPROXY_0_PATH": "/a"}), "unknown-label", "/env(HAPROXY_0_PATH)", "labels of the app"),
        (web({"volumes": [DATA, mount("db_data")]}), "unknown-volume", "/container/volumes(1)/hostPath", "db-data"),
        (web({"volumes": [mount("db-data")]}), "unknown-volume", "/container/volumes(0)/hostPath", "persistent"),
        (web({"volumes": [mount("./a.conf", "RO")]}), "unknown-volume", "/container/volumes(0)/hostPath", "secret"),
        (web({"volumes": [DATA]}), "unknown-volume", "/container/volumes(0)/containerPath", "absolute path"),
        (app("/a", cmd="serve $PORT1"), "unknown-reference", "/cmd", "$PORT0"),
        (web(env={"KEY": "${API_KEY}"}), "unknown-reference", "/env(KEY)", "secret"),
        (web(env={"DB": "redis://:${PASSWORD}@db"}), "unknown-reference", "/env(DB)", "PASSWORD is not substituted"),
        (web({"docker": {"image": "web:${TAG}"}}), "unknown-reference", "/container/docker/image", "${var.TAG} and"),
        (web(fetch=[{"uri": "/srv/a"}, {"uri": "~/app.py"}]), "unknown-reference", "/fetch(1)/uri", "absolute path"),
        (web(fetch=[{"uri": "./app.py"}]), "unknown-reference", "/fetch(0)/uri", "absolute path"),
        (web({"docker": {"image": "web:{{ .tag }}"}}), "unknown-reference", "/container/docker/image", "{{ .tag }}"),
        (web({"docker": {"image": "web:"}}), "unknown-reference", "/container/docker/image", "variable is empty"),
        (web(healthChecks=[{"path": "/", "port": 80}]), "unknown-reference", "/healthChecks(0)/port", "portIndex: 0"),
        (web(dependencies=["databse"]), "unknown-reference", "/dependencies", "/shop/database"),
    ],
)
def test_a_probable_mistake_is_named_with_its_cure(definition: Json, code: str, field: str, advice: str) -> None:
    verdict = previewed(definition, app("/shop/database"))
    assert not verdict.refusals
    (mistake,) = verdict.mistakes
    assert (mistake.code, mistake.id, mistake.field) == (code, definition["id"], field)
    assert advice in f"{mistake.message} {mistake.fix}"
    assert field in verdict.consequences[0].without_effect
    assert not verdict.list_unaccepted_mistakes((code,))


@pytest.mark.parametrize(
    ("definition", "field", "advice"),
    [
        (web(mem="512Mi"), "/mem", "MB"),
        (web(cpus="500m"), "/cpus", "cores"),
        (web(ports=["8080:80"]), "/ports(0)", "portMappings"),
        (web(env=["A=b"]), "/env", "quotes"),
        (web(env={"WORKERS": 4}), "/env(WORKERS)", "quotes"),
        (web(env={"KEY": {"valueFrom": {}}}), "/env/secret", "{secret: NAME}"),
        (web(cmd=["nginx"]), "/cmd", "args"),
        (web({"volumes": ["data:/data"]}), "/container/volumes(0)", "persistent"),
        (web(killSelection="OLD"), "/killSelection", "OLDEST_FIRST, YOUNGEST_FIRST"),
    ],
)
def test_a_value_in_another_tools_form_is_refused_with_ours(definition: Json, field: str, advice: str) -> None:
    (refusal,) = previewed(definition).refusals
    assert (refusal.code, refusal.field, refusal.status) == ("unreadable", field, 400)
    assert advice in f"{refusal.message} {refusal.fix}"


@pytest.mark.parametrize(
    ("definition", "warned"),
    [
        (web(_note="a comment", dependencies=["database"], env={"HOME": "/srv"}), []),
        (web({"volumes": [DATA, mount("./db-data/pg")]}), []),
        (web({"volumes": [DATA]}, cmd="serve $MESOS_SANDBOX/db-data"), []),
        (web({"volumes": [mount("a.conf", "RO")]}, fetch=[{"uri": "https://example.com/a.conf"}]), []),
        (web(ports=[10000], portDefinitions=[{"port": 10000}]), []),  # as Marathon 1.4 exports it
        (web(env={"SCRIPT": "echo ${GREETING} twice"}), []),
        (web() | {"team": None}, ["/team"]),
        (web(replicas=1, restart="always"), ["/replicas", "/restart"]),
        (web(dependencies=["/later"]), ["/dependencies"]),
        (web(env={"SERVER_PORT": "${PORT0}"}), ["/env(SERVER_PORT)"]),
        (labelled(HAPROXY_0_BACKEND_HEAD="backend x"), ["/labels(HAPROXY_0_BACKEND_HEAD)"]),
    ],
)
def test_what_changes_nothing_is_at_most_a_warning(definition: Json, warned: list[str]) -> None:
    verdict = previewed(definition, app("/shop/database"))
    assert (verdict.refusals, verdict.mistakes) == ((), ())
    assert [warning.field for warning in verdict.warnings] == warned


def test_only_a_mistake_that_the_change_introduces_is_held_against_it() -> None:
    wrong = web({"volumes": [mount("nothing")]}, portDefinitions=[{"port": 80, "labels": {"a": "b"}}])
    stored = app_json(parse_app(wrong))
    unchanged, upgraded = previewed(wrong, stored), previewed(wrong | {"cpus": 2}, stored)
    assert (unchanged.mistakes, len(unchanged.warnings), unchanged.consequences[0].action) == ((), 2, "none")
    assert [mistake.field for mistake in upgraded.mistakes] == ["/portDefinitions(0)/labels"]


def test_a_volume_that_grows_and_moves_is_neither_created_nor_released() -> None:
    stored = web({"volumes": [{"containerPath": "/old", "persistent": {"size": 8}}]}, mem=64)
    changed = web({"volumes": [{"containerPath": "/new", "persistent": {"size": 16}}]}, mem=256)
    (effect,) = previewed(changed, stored).consequences
    assert (effect.volumes, effect.changed_volumes) == (GainedAndLost(), (VolumeChange("/old", "/new", 8, 16),))


@pytest.mark.parametrize(
    ("volume", "constraints", "warns"),
    [
        (mount("/srv/data"), [], True),
        (mount("/srv/data"), [["hostname", "LIKE", "h1|h2"]], True),
        (mount("/srv/data"), [["hostname", "UNIQUE"]], True),
        (mount("/srv/data"), [["hostname", "IS", "h1"]], False),
        (mount("/srv/data", "RO"), [], False),
        (mount("/var/run/app.sock"), [], False),
    ],
)
def test_a_writable_host_path_of_an_app_that_can_move_is_a_warning(volume: Json, constraints: Any, warns: bool) -> None:
    verdict = previewed(web({"volumes": [volume]}, constraints=constraints))
    assert [warning.code for warning in verdict.warnings] == (["unpinned-host-path"] if warns else [])
    assert (verdict.mistakes, verdict.consequences[0].without_effect) == ((), ())


@pytest.mark.parametrize(
    ("instances", "change", "is_refused"),
    [
        (1, {"id": "/shop/renamed"}, True),
        (1, {"instances": 2}, True),
        (1, {"mem": 512}, False),
        (1, {"instances": 0}, False),
        (2, {"instances": 3}, False),
        (3, {"instances": 2}, False),
    ],
)
def test_an_empty_volume_behind_a_vip_with_data(instances: int, change: Json, is_refused: bool) -> None:
    ports = [{"containerPort": 80, "labels": VIP}]
    stored = web({"volumes": [DATA, mount("db-data")], "portMappings": ports}, labels={}, instances=instances)
    verdict = previewed(stored | change, stored)
    assert ([mistake.code for mistake in verdict.mistakes], verdict.warnings) == (["split-data"] * is_refused, ())


@pytest.mark.parametrize(
    ("labels", "is_refused"), [(LABELS, True), ({}, False), ({"HAPROXY_0_ENABLED": "false"}, False)]
)
def test_an_empty_volume_behind_the_ingress(labels: Json, is_refused: bool) -> None:
    stored = web({"volumes": [DATA, mount("db-data")]}, labels=labels, instances=1)
    verdict = previewed(stored | {"instances": 2}, stored)
    assert [mistake.code for mistake in verdict.mistakes] == ["split-data"] * is_refused


def test_a_url_may_be_removed_but_not_lost_through_an_ignored_label() -> None:
    lost = GainedAndLost(lost=("https://web.example.com/",))
    removed = previewed(web(labels={"HAPROXY_GROUP": "external"}), web())
    assert (removed.mistakes, removed.warnings, removed.consequences[0].urls) == ((), (), lost)
    moved = previewed(labelled(HAPROXY_GROUP="edge"), web(), services=ClusterServices(IngressFacts()))
    assert [mistake.code for mistake in moved.mistakes] == ["not-served"]
    assert "web.example.com/ would no longer be served" in moved.mistakes[0].message


def test_the_unknown_field_behind_a_refusal_is_named_too() -> None:
    verdict = previewed({"id": "/a", "image": "nginx"})
    assert [refusal.status for refusal in verdict.refusals] == [422]
    assert [mistake.suggestion for mistake in verdict.mistakes] == ["container.docker.image"]


def test_the_apps_in_a_group_are_judged_like_single_ones() -> None:
    def verdict(**fields: object) -> Verdict:
        return preview_change(Change(groups=({"id": "/shop", "mem": 64, "apps": [app("a", **fields)]},)), [], Setup())

    assert [(mistake.id, mistake.field) for mistake in verdict(replicas=2).mistakes] == [
        ("/shop", "/mem"),
        ("/shop/a", "/replicas"),
    ]
    (refusal,) = verdict(instances=10**6).refusals
    assert (refusal.code, refusal.field) == ("over-limit", "/apps(0)/instances")


def test_apaches_marathon_decides_itself_what_it_refuses() -> None:
    external = {"containerPath": "/a", "mode": "RW", "external": {"name": "a"}}
    verdict = preview_change(
        Change(apps=(web({"volumes": [external]}, replicas=2), labelled(HAPROXY_0_BALANCE="uri"))), []
    )
    assert (verdict.refusals, [mistake.field for mistake in verdict.mistakes]) == ((), ["/replicas"])


def test_one_entry_with_an_absolute_path_is_a_mounted_volume() -> None:
    short = web({"volumes": [{"containerPath": "/var/lib/db", "persistent": {"size": 8}}]}, instances=2)
    assert app_json(parse_app(short))["container"]["volumes"] == [
        {"containerPath": "var-lib-db", "mode": "RW", "persistent": {"size": 8, "type": "root"}},
        {"containerPath": "/var/lib/db", "mode": "RW", "hostPath": "var-lib-db"},
    ]
    assert previewed(short, app_json(parse_app(short))) == Verdict(
        consequences=(Consequences("/shop/web", "app", "none", 2, 2),)
    )


def test_consequences_list_what_is_gained_and_lost() -> None:
    port = {"containerPort": 80, "servicePort": 10007, "labels": VIP}
    stored = web({"portMappings": [port], "volumes": [DATA, mount("db-data")]}, instances=3)
    (outcome,) = preview_change(Change(removals=("/shop",)), [stored], Setup(), SERVICES).consequences
    assert outcome == Consequences(
        id="/shop/web",
        kind="app",
        action="destroy",
        instances_before=3,
        urls=GainedAndLost(lost=("https://web.example.com/",)),
        ports=GainedAndLost(lost=("10007",)),
        names=GainedAndLost(lost=("web-shop.marathon.mesos", "web.shop.marathon.mesos")),
        vips=GainedAndLost(lost=("shopweb.marathon.l4lb.thisdcos.directory:80",)),
        volumes=GainedAndLost(lost=("db-data",)),
    )


def job(id: str, **task: object) -> Json:
    return {"id": id, "run": {"cpus": 0.1, "mem": 32, "cmd": "true", **task}}


def test_a_dry_run_reports_the_refusals_of_all_files_with_the_callers_rights(run: Run) -> None:
    async def test(api: Api) -> None:
        twins = [app(f"/shop/{name}", labels={"HAPROXY_0_VHOST": "a.example"}) for name in "ab"]
        apps = (app("/bank/web", cpus=-1), app("/shop/bad", cpus=-1), app("/shop/root", user="root"), *twins)
        nightly = {"id": "a", "cron": "0 0 * * *", "concurrencyPolicy": "REPLACE"}
        jobs = (job("shop.a", image="nginx"), job("shop.b") | {"schedules": [nightly]})
        verdict = await changes_to_validate(api, "deploy", Change(apps=apps, jobs=jobs))
        assert [(refusal.id, refusal.code, refusal.field) for refusal in verdict.refusals] == [
            ("/bank/web", "forbidden", "/id"),
            ("/shop/bad", "invalid", "/cpus"),
            ("/shop/root", "forbidden", "/user"),
            ("/shop/a", "name-taken", "/labels"),
            ("/shop/b", "name-taken", "/labels"),
            ("shop.a", "unknown-field", "/run/image"),
            ("shop.b", "unreadable", "/schedules(0)/concurrencyPolicy"),
        ]
        assert "run.docker.image" in verdict.refusals[-2].fix
        assert "ALLOW, FORBID" in verdict.refusals[-1].message

    run(test)


def test_a_dry_run_is_limited_in_size(run: Run) -> None:
    async def test(api: Api) -> None:
        assert (await ask(api, "deploy", "POST", PATH, {"pods": [{}] * (MAX_REQUESTS + 1)})).status == 422
        assert (await ask(api, "deploy", "POST", PATH, {"aps": []})).status == 400

    run(test)


def test_an_ambiguous_schedule_is_a_warning(run: Run) -> None:
    async def test(api: Api) -> None:
        monthly = job("shop.bill") | {"schedules": [{"id": "a", "cron": "0 9 1-7 * 1"}]}
        verdict = await changes_to_validate(api, "deploy", Change(jobs=(monthly,)))
        assert [(warning.id, warning.code) for warning in verdict.warnings] == [("shop.bill", "ambiguous-schedule")]
        assert verdict.consequences == (Consequences("shop.bill", "job", "create"),)

    run(test)


# The dry run and the real run agree.

_STORED = ["/shop/a", "/shop/b", "/shop/a", "/shop/b", "/shop/stuck", "/bank/web"]
_IDS = st.sampled_from([*_STORED, "/shop/c", "/shop/d", "/shop/a/x", "/shop/p", "/a-shop"])
_POD_IDS = st.sampled_from(["/shop/p", "/shop/q", "/shop/p", "/shop/q", "/shop/a", "/bank/p"])
_HARMLESS: list[Json] = [
    {},
    {"cmd": "sleep 1"},
    {"instances": 2},
    {"replicas": 2},
    {"labels": {"HAPROXY_0_VHOST": "b.example"}},
    {"dependencies": ["/shop/b"]},
]
_RISKY: list[Json] = [
    {"mem": "1G"},
    {"mem": 0},
    {"cpus": -1},
    {"user": "root"},
    {"instances": 10**6},
    {"labels": {"HAPROXY_0_VHOST": "a.example"}},
    {"labels": {"HAPROXY_0_STICKY": "ture"}},
    {"portDefinitions": [{"labels": {"VIP_0": "/bank/db:1"}}]},
    {"secrets": {"a": {"source": "shop/missing"}}},
    {"container": {"volumes": [DATA]}},
]
_APPS = st.builds(lambda id, fields: app(id) | fields, _IDS, st.sampled_from(_HARMLESS * 3 + _RISKY))
_PODS = st.builds(
    lambda id, fields: pod(id, **fields), _POD_IDS, st.sampled_from([{}, {"name": "b"}, {"user": "root"}])
)
_GROUPS = st.builds(
    lambda id, fields: {"id": id} | fields,
    st.sampled_from(["/shop", "/shop/new", "/shop/new", "/shop/a", "/bank"]),
    st.sampled_from([{}, {"dependencies": ["/bank"]}, {"scaleBy": 2}, {"apps": [app("c")]}]),
)
_JOBS = st.builds(
    lambda id, fields: job(id, **fields),
    st.sampled_from(["shop.dump", "shop.dump", "bank.dump", "Shop"]),
    st.sampled_from([{}, {}, {"user": "root"}, {"mem": 1}]),
)


def _some(items: st.SearchStrategy[Any], most: int) -> st.SearchStrategy[tuple[Any, ...]]:
    return st.just(()) | st.lists(items, min_size=1, max_size=most).map(tuple)


_CHANGES = st.builds(
    Change,
    groups=_some(_GROUPS, 1),
    apps=_some(_APPS, 3),
    pods=_some(_PODS, 2),
    restarts=_some(st.sampled_from([*_STORED, "/shop/p"]), 1),
    removals=_some(st.sampled_from([*_STORED, "/shop/p"]), 1),
    jobs=_some(_JOBS, 2),
    partial=st.booleans(),
    force=st.booleans(),
).filter(lambda change: any(split_into_requests(change)) or change.jobs)


def _requests(api: Api, change: Change) -> Iterator[tuple[str, str, object]]:
    """The real requests of a change, each chosen once the one before it has been answered."""
    marathon, query = api.context.marathon, f"?force={change.force}&partialUpdate={change.partial}"
    for group in change.groups:
        yield "PUT", f"/v2/groups{query}", group
    if change.apps or change.pods:
        release = Change(apps=change.apps, pods=change.pods, partial=change.partial, force=change.force)
        yield "POST", "/v2/releases", msgspec.to_builtins(release)
    for id in change.restarts:
        yield "POST", f"/v2/apps{id}/restart{query}", None
    for id in change.removals:
        kind = "apps" if id in marathon.apps else "pods" if id in marathon.specs else "groups"
        yield "DELETE", f"/v2/{kind}{id}{query}", None
    for raw in change.jobs:
        path = "/v0/scheduled-jobs"
        yield ("PUT", f"{path}/{raw['id']}", raw) if marathon.jobs.get(raw["id"]) else ("POST", path, raw)


async def _furnish(api: Api) -> None:
    api.context.marathon.note_ingress()
    api.context.marathon.note_names()
    stuck = app("/shop/stuck", constraints=[["hostname", "IS", "nowhere"]])
    for raw in (app("/shop/a", labels={"HAPROXY_0_VHOST": "a.example"}), app("/shop/b"), app("/bank/web"), stuck):
        assert (await ask(api, "admin", "POST", "/v2/apps", raw)).status == 201
    await api.settle()


async def _real_run(api: Api, login: str, change: Change) -> int | None:
    """The status of the first refusal. Like the commands, it lets a deployment end before it sends the next."""
    marathon = api.context.marathon
    earlier = {progress.deployment.id for progress in marathon.deployments}
    for method, path, body in _requests(api, change):
        answer = await ask(api, login, method, path, body)
        if answer.status >= 400:
            return answer.status
        await api.settle()
        for id in {progress.deployment.id for progress in marathon.deployments} - earlier:
            marathon.cancel(id, force=True)  # it cannot end, and this leaves its definitions
    return None


@settings(max_examples=limit_cases(60), suppress_health_check=list(HealthCheck))
@given(login=st.sampled_from(["admin", "deploy"]), change=_CHANGES)
def test_the_dry_run_and_the_real_run_agree(flags: tuple[str, ...], login: str, change: Change) -> None:
    async def test() -> None:
        async with serving(*flags) as api:
            await _furnish(api)
            marathon = api.context.marathon
            root, jobs, deployments = marathon.root, marathon.jobs.jobs, marathon.deployments
            verdict = await changes_to_validate(api, login, change)
            assert (marathon.root, marathon.jobs.jobs, marathon.deployments) == (root, jobs, deployments)

            status = await _real_run(api, login, change)
            assert status == (verdict.refusals[0].status if verdict.refusals else None)
            if status is None:
                before, after = collect_run_specs(root), marathon.specs
                foreseen = {outcome.id: outcome for outcome in verdict.consequences if outcome.kind != "job"}
                for id in before.keys() | after.keys():
                    old, new = before.get(id), after.get(id)
                    outcome = foreseen.get(id)
                    assert outcome or old == new
                    if outcome:
                        assert outcome.instances_after == (new.instances if new else 0)
                        assert (outcome.action == "create", outcome.action == "destroy") == (not old, not new)
                        assert (outcome.action == "replace") == bool(old and new and not same_config(old, new))

    asyncio.run(test())


@pytest.mark.parametrize(
    ("labels", "is_hidden"),
    [
        ({"HAPROXY_0_BACKEND_WEIGHT": "5"}, True),
        ({"HAPROXY_0_BACKEND_WEIGHT": "5", "HAPROXY_0_PATH": "/admin"}, True),
        ({"HAPROXY_0_BACKEND_WEIGHT": "5", "HAPROXY_0_PATH": "/admin/users/new /ad"}, False),
        ({"HAPROXY_0_BACKEND_WEIGHT": "5", "HAPROXY_0_VHOST": "example.com"}, False),
        ({"HAPROXY_0_BACKEND_WEIGHT": "1"}, False),
    ],
)
def test_a_weight_that_takes_the_path_of_another_app_is_a_mistake(labels: dict[str, str], is_hidden: bool) -> None:
    admin = web(id="/shop/admin", labels=LABELS | {"HAPROXY_0_PATH": "/admin/users"})
    verdict = previewed(labelled(**labels), admin)
    told = "is higher than that of /shop/admin, whose requests for web.example.com/admin/users would go to this app"
    assert not verdict.refusals
    assert [mistake.message for mistake in verdict.mistakes] == ([told] if is_hidden else [])


@pytest.mark.parametrize(("name", "is_warned"), [("a.example", False), ("b.a.example", True), ("192.0.2.1", False)])
def test_a_host_name_without_a_certificate_gets_a_warning(name: str, is_warned: bool) -> None:
    services = ClusterServices(IngressFacts(has_https=True, certified=("*.example",)))
    warnings = previewed(labelled(HAPROXY_0_VHOST=name), services=services).warnings
    assert any("no certificate" in warning.message for warning in warnings) is is_warned


@pytest.mark.parametrize(("apache_mesos", "warnings"), [(False, []), (True, ["no-effect"])])
def test_a_vip_gets_a_warning_where_none_can_be_served(apache_mesos: bool, warnings: list[str]) -> None:
    definition = web({"portMappings": [{"containerPort": 80, "labels": VIP}]}, labels={})
    verdict = previewed(definition, services=ClusterServices(apache_mesos=apache_mesos))
    assert not verdict.mistakes
    assert [warning.code for warning in verdict.warnings] == warnings


@pytest.mark.parametrize("name", ["db.marathon.mesos", "db.marathon.l4lb.thisdcos.directory"])
def test_a_name_of_an_app_gets_a_warning_where_none_resolves(name: str) -> None:
    definition = {"id": "/client", "args": ["x"], "env": {"DATABASE": f"{name}:5432"}}
    assert not previewed(definition, services=ClusterServices()).warnings
    (warning,) = previewed(definition, services=ClusterServices(apache_mesos=True)).warnings
    assert warning.code == "no-effect"


def test_a_secret_of_a_command_gets_a_warning_on_apache_mesos() -> None:
    definition = {"id": "/client", "args": ["x"], "secrets": {"pw": {"source": "pw"}}, "env": {"PW": {"secret": "pw"}}}
    assert not previewed(definition, services=ClusterServices()).warnings
    verdict = previewed(definition, services=ClusterServices(apache_mesos=True))
    assert ([warning.code for warning in verdict.warnings], verdict.mistakes) == (["exposed-secret"], ())
