"""Definitions as clients send them, and what becomes of them: one small file a case under `marathon/`.

What is expected of an app is what differs from the output of the least app (`marathon/default.json`), null being a
field that is not there: so each file says all of it, shortly. A new case needs no code.
"""

from __future__ import annotations

import json
from pathlib import Path
from typing import Any

import msgspec
import pytest

from mesosctl.shared.marathon_model import (
    App,
    Group,
    InvalidJson,
    Setup,
    ValidationError,
    app_json,
    dependency_order,
    parse_app,
    parse_pod,
    pod_json,
    update_app,
    validate_group,
)
from mesosctl.shared.marathon_model.admission import admit
from mesosctl.shared.marathon_model.group_parser import update_group
from mesosctl.shared.marathon_model.validation import validate_app
from tests.helpers.runtime.marathon_model import needs_restart, only_scales, parse_group

CASES = Path(__file__).parents[1] / "cases" / "marathon"
DEFAULT = json.loads((CASES / "default.json").read_text())

Json = dict[str, Any]


def cases(folder: str) -> list[Any]:
    paths = sorted((CASES / folder).glob("*.json"))
    assert paths
    return [pytest.param(json.loads(path.read_text()), id=path.stem) for path in paths]


def differing(app: Json) -> Json:
    """What of an app is not as by default."""
    names = dict.fromkeys([*DEFAULT, *app])
    return {name: app.get(name) for name in names if app.get(name) != DEFAULT.get(name)}


@pytest.mark.parametrize("case", cases("apps"))
def test_an_app_is_normalized_and_reads_back(case: Json) -> None:
    app = parse_app(case["input"], network_name=case.get("network_name"))
    assert validate_app(app, features=case.get("features", ())) == []
    assert differing(app_json(app)) == case["expected"]
    again = parse_app(app_json(app))
    assert again == app
    assert msgspec.json.decode(msgspec.json.encode(app), type=App) == app
    assert json.loads(json.dumps(app_json(app))) == app_json(again)


@pytest.mark.parametrize(
    "fields",
    [
        {"healthChecks": [{"protocol": "HTTP", "path": ""}]},
        {"check": {"http": {"path": ""}}},
        {"readinessChecks": [{"portName": "default", "path": ""}]},
        {"readinessChecks": [{"portName": "default", "httpStatusCodesForReady": []}]},
        {"container": {"docker": {"image": "nginx", "parameters": [{"key": "entrypoint", "value": ""}]}}},
        {"fetch": [{"uri": "http://example.com/a.tgz", "destPath": ""}]},
        {"cmd": "", "args": ["run"]},
    ],
    ids=str,
)
def test_an_empty_value_of_an_app_reads_back(fields: Json) -> None:
    app = parse_app({"id": "/app", "cmd": "run", **fields})
    assert parse_app(app_json(app)) == app


def test_an_empty_value_of_a_pod_reads_back() -> None:
    container = {
        "name": "web",
        "resources": {"cpus": 0.1, "mem": 32},
        "endpoints": [{"name": "http", "hostPort": 0}],
        "healthCheck": {"http": {"endpoint": "http", "path": ""}},
    }
    pod = parse_pod({"id": "/pod", "containers": [container]})
    assert parse_pod(pod_json(pod)) == pod


APACHE = Setup(apache_mesos=True)


@pytest.mark.parametrize("case", cases("wrong_apps"))
def test_wrong_app(case: Json) -> None:
    with pytest.raises((InvalidJson, ValidationError)) as raised:
        admit("app", case["input"], lambda: parse_app(case["input"]), APACHE)
    assert raised.value.body() == case["expected"]


def meaning(old: App, new: App) -> str:
    if only_scales(old, new):
        return "scales"
    return "restarts" if needs_restart(old, new) else "nothing"


def updated(case: Json) -> Json:
    old = parse_app(case["app"])
    try:
        new = update_app(old, case["update"], partial=case.get("partial", True))
    except (InvalidJson, ValidationError) as error:
        return {"refused": error.body()}
    if wrong := validate_app(new):
        return {"refused": ValidationError(*wrong).body()}
    before, after = app_json(old), app_json(new)
    names = dict.fromkeys([*before, *after])
    changes = {name: after.get(name) for name in names if before.get(name) != after.get(name)}
    return {"changes": changes, "means": meaning(old, new)}


@pytest.mark.parametrize("case", cases("updates"))
def test_an_update_has_the_expected_result(case: Json) -> None:
    assert updated(case) == case["expected"]


def outline(group: Group) -> Json:
    """What of a tree the cases are about."""
    found: Json = {
        id: {"instances": app.instances, "cmd": app.cmd, "dependencies": list(app.dependencies)}
        for id, app in group.apps.items()
    }
    for below in group.groups.values():
        found[below.id + "/"] = {"dependencies": list(below.dependencies), **outline(below)}
    return found


def regrouped(case: Json) -> Json:
    try:
        root = update_group(parse_group(case["root"]), case["id"], case["update"])
    except (InvalidJson, ValidationError) as error:
        return {"refused": error.body()}
    if wrong := validate_group(root):
        return {"refused": ValidationError(*wrong).body()}
    return {"root": outline(root), "order": [list(together) for together in dependency_order(root)]}


@pytest.mark.parametrize("case", cases("groups"))
def test_a_group_has_the_expected_result(case: Json) -> None:
    assert regrouped(case) == case["expected"]


def podded(case: Json) -> Json:
    try:
        raw = case["input"]
        pod = admit("pod", raw, lambda: parse_pod(raw, network_name=case.get("network_name")), APACHE)
    except (InvalidJson, ValidationError) as error:
        return {"refused": error.body()}
    assert parse_pod(pod_json(pod)) == pod
    return {"pod": pod_json(pod)}


@pytest.mark.parametrize("case", cases("pods"))
def test_a_pod_has_the_expected_result(case: Json) -> None:
    assert podded(case) == case["expected"]
