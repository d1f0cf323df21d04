"""No field of an app, a pod or a group is dropped silently."""

from __future__ import annotations

from collections.abc import Iterator
from pathlib import Path
from typing import Any

import msgspec.inspect as types
import pytest

from mesosctl.shared.marathon_model import (
    Setup,
    ValidationError,
    app_json,
    find_unknown_fields,
    parse_app,
    parse_pod,
    pod_json,
)
from mesosctl.shared.marathon_model.admission import admit, find_refused_fields
from mesosctl.shared.marathon_model.field_table import TABLES, Implemented, RefusedField
from tests.unit.marathon.fields import FORMS, MINIMAL, VALUES, children, samples, with_field

ROOT = Path(__file__).parents[3]
UPSTREAM = [tuple(line.split()) for line in (ROOT / "tests/data/marathon-names/fields.txt").read_text().splitlines()]


def is_covered(kind: str, path: str) -> bool:
    """By an entry of its own, or by one above it that is not implemented."""
    table = TABLES[kind]
    above = (entry for entry, treatment in table.items() if not isinstance(treatment, Implemented))
    return path in table or any(path.startswith(f"{entry}.") for entry in above)


def leaves(form: types.Type, prefix: str = "") -> Iterator[str]:
    for name, child in children(form).items():
        if name == "*" or not children(child):
            yield prefix + name
        yield from leaves(child, f"{prefix}{name}.")


def entries(*treatments: type) -> list[tuple[str, str]]:
    return [(kind, path) for kind, table in TABLES.items() for path in table if isinstance(table[path], treatments)]


def test_every_field_of_the_last_release_is_in_a_table() -> None:
    assert len(UPSTREAM) > 200
    assert [(kind, path) for kind, path in UPSTREAM if not is_covered(kind, path)] == []


@pytest.mark.parametrize("kind", FORMS)
def test_the_parser_and_the_table_know_the_same_fields(kind: str) -> None:
    parsed = set(leaves(FORMS[kind]))
    assert {path for path in parsed if not is_covered(kind, path)} == set()
    assert {path for owner, path in entries(Implemented) if owner == kind} - parsed == set()


# Implemented fields are kept.


def value_at(definition: Any, path: str) -> Any:
    for name in path.split("."):
        definition = (definition[0] if isinstance(definition, list) else definition)[name]
    return definition


@pytest.mark.parametrize("kind", ["app", "pod"])
def test_every_implemented_field_is_shown_as_it_was_sent(kind: str) -> None:
    for path in (path for owner, path in entries(Implemented) if owner == kind and path != "version"):
        form: types.Type = FORMS[kind]
        for name in path.split("."):
            form = children(form)[name]
        pairs = [VALUES[path]] if path in VALUES else [(value, value) for value in samples(form)]
        assert pairs, path
        for sent, expected in pairs:
            raw = with_field(kind, path, sent)
            assert (find_refused_fields(kind, raw, Setup()), list(find_unknown_fields(kind, raw))) == ([], []), path
            shown = app_json(parse_app(raw)) if kind == "app" else pod_json(parse_pod(raw))
            if (path, sent) != ("healthChecks.ipProtocol", "IPv4"):  # Marathon 1.5 does not show this default
                assert value_at(shown, TABLES[kind][path].becomes or path) == expected, path


# The others are refused by name.


def admitted(kind: str, raw: dict[str, Any], setup: Setup = Setup(), old: Any = None) -> Any:  # noqa: B008 - frozen
    return admit(kind, raw, lambda: parse_app(raw) if kind == "app" else parse_pod(raw), setup, old)


def refused_paths(kind: str, raw: dict[str, Any], *more: Any) -> list[str]:
    with pytest.raises(ValidationError) as raised:
        admitted(kind, raw, *more)
    return [violation.path for violation in raised.value.violations]


@pytest.mark.parametrize(("kind", "path"), entries(RefusedField))
def test_a_refused_field_is_named_unless_it_is_empty(kind: str, path: str) -> None:
    (violation,) = find_refused_fields(kind, with_field(kind, path, {"any": "thing"}), Setup())
    assert violation.path.replace("(0)", "").replace("(*)", "/*") == "/" + path.replace(".", "/")
    assert "; " in violation.message, "it says what to do instead"
    for empty in (None, False, [], {}, {"seccomp": {"unconfined": False}}):
        assert find_refused_fields(kind, with_field(kind, path, empty), Setup()) == []


@pytest.mark.parametrize("kind", ["app", "pod"])
def test_a_role_is_accepted_only_if_it_changes_nothing(kind: str) -> None:
    for role in ("web", "*"):
        assert admitted(kind, {**MINIMAL[kind], "role": role}, Setup(role="web")) == admitted(kind, MINIMAL[kind])
    assert refused_paths(kind, {**MINIMAL[kind], "role": "prod"}, Setup(role="web")) == ["/role"]


def test_a_csi_volume_is_refused_by_name_although_it_cannot_be_read() -> None:
    volume = {"containerPath": "d", "external": {"provider": "csi", "options": {"capability": {"accessType": "mount"}}}}
    raw = {**MINIMAL["app"], "cpus": "much", "container": {"volumes": [volume]}}
    assert refused_paths("app", raw) == ["/container/volumes(0)/external", "/cpus"]


def with_volume(path: str) -> dict[str, Any]:
    volume = {"containerPath": path, "mode": "RW", "persistent": {"size": 1}}
    return {"container": {"type": "MESOS", "volumes": [volume]}}


def with_mount(path: str) -> dict[str, Any]:
    container = {**MINIMAL["pod"]["containers"][0], "volumeMounts": [{"name": "v", "mountPath": path}]}
    return {"volumes": [{"name": "v"}], "containers": [container]}


IMAGE = {"type": "MESOS", "docker": {"image": "i"}}
IMPOSSIBLE = [
    ("app", {"id": "/celery/tasks"}, "/id"),
    ("app", {"acceptedResourceRoles": ["slave_public"]}, "/acceptedResourceRoles"),
    ("app", {"env": {"A=B": "c"}}, "/env(A=B)"),
    ("app", {"env": {"A": "\0"}}, "/env(A)"),
    ("app", {"env": {"A": "x" * 2**17}}, "/env(A)"),
    ("pod", {"environment": {"A=B": "c"}}, "/environment(A=B)"),
    ("app", {"cmd": "echo \0"}, "/cmd"),
    ("app", {"cmd": "é" * 2**16}, "/cmd"),
    ("app", {"cmd": None, "args": ["echo", "x" * 2**17]}, "/args(1)"),
    ("app", {"user": "a\0"}, "/user"),
    ("app", {"labels": {"a": "\0"}}, "/labels(a)"),
    ("app", {"healthChecks": [{"protocol": "COMMAND", "command": {"value": "\0"}}]}, "/healthChecks(0)/command/value"),
    ("app", with_volume("a\0"), "/container/volumes(0)/containerPath"),
    ("app", with_volume("stdout"), "/container/volumes(0)/containerPath"),
    ("pod", with_mount("a\0"), "/containers(0)/volumeMounts(0)/mountPath"),
    ("pod", with_mount("stderr"), "/containers(0)/volumeMounts(0)/mountPath"),
    (
        "app",
        {"healthChecks": [{"protocol": "COMMAND", "command": {"value": "x"}}, {"protocol": "MESOS_TCP"}]},
        "/healthChecks",
    ),
]
ONLY_ON_APACHE_MESOS = [
    ("app", {"networks": [{"mode": "container/bridge"}]}, "/networks"),
    ("app", {"container": IMAGE, "networks": [{"name": "a"}, {"name": "b"}]}, "/networks"),
    ("app", {"container": {**IMAGE, "docker": {"image": "i", "privileged": True}}}, "/container/docker/privileged"),
    ("app", {"container": {"appc": {"image": "i"}}}, "/container/appc"),
    ("pod", {"networks": [{"name": "a"}]}, "/networks"),
    ("pod", {"containers": [{"name": "c", "image": {"kind": "DOCKER", "id": "i"}}]}, "/containers(0)/image"),
]


@pytest.mark.parametrize(("kind", "fields", "path"), IMPOSSIBLE + ONLY_ON_APACHE_MESOS, ids=lambda each: str(each)[:30])
def test_what_cannot_run_is_refused_unless_it_is_already_stored(kind: str, fields: Any, path: str) -> None:
    raw = {**MINIMAL[kind], **fields}
    assert refused_paths(kind, raw) == [path]
    stored = parse_app(raw) if kind == "app" else parse_pod(raw)
    assert admitted(kind, {**raw, "labels": {"a": "b"}}, Setup(), stored).labels == {"a": "b"}


@pytest.mark.parametrize(("kind", "fields", "path"), ONLY_ON_APACHE_MESOS)
def test_apache_mesos_keeps_its_images_and_networks(kind: str, fields: Any, path: str) -> None:
    assert admitted(kind, {**MINIMAL[kind], **fields}, Setup(apache_mesos=True)).id == MINIMAL[kind]["id"]


@pytest.mark.parametrize(
    ("fields", "path"),
    [
        ({"mem": 64, "resourceLimits": {"mem": 63}}, "/resourceLimits/mem"),
        ({"mem": 0, "resourceLimits": {"mem": "unlimited"}}, "/resourceLimits/mem"),
        ({"resourceLimits": {"cpus": 1e300}}, "/resourceLimits/cpus"),
        ({"check": {"tcp": {"port": 0}}}, "/check/tcp/port"),
        ({"check": {"http": {"port": 80, "portIndex": 1}}}, "/check/http/port"),
    ],
)
def test_limits_and_ports_of_checks_are_validated(fields: Any, path: str) -> None:
    assert refused_paths("app", {**MINIMAL["app"], **fields}) == [path]
