"""Every list and text of a definition has a limit, on every route. GOLDEN=update writes docs/reference/limits.md."""

# ruff: noqa: E501 - the manual's lines are longer

from __future__ import annotations

import asyncio
from collections.abc import Iterable, Iterator
from functools import partial
from pathlib import Path

import msgspec.inspect as types
import pytest

from mesosctl.runtime.http import request_limits
from mesosctl.runtime.marathon.api import conventions
from mesosctl.runtime.marathon.core.job_runner import MAX_ACTIVE_RUNS
from mesosctl.shared import patterns
from mesosctl.shared.limits import InputLimit, LimitUnit, ServerLimits, parse_limits
from mesosctl.shared.marathon_model import MAX_SECRET_BYTES, App, Group, Pod, parse_app, put, with_instances
from mesosctl.shared.marathon_model.field_table import LIMIT_TABLES, MARATHON_LIMITS
from mesosctl.shared.marathon_model.job import JobSpec
from mesosctl.shared.marathon_model.validation_limits import find_excess
from mesosctl.shared.master_limits import MASTER_LIMITS
from tests.helpers import at_limits
from tests.helpers.calls import calls
from tests.helpers.recordings.expected_files import assert_same
from tests.helpers.runtime.marathon_api import Api, api_test, serving

DEFAULTS = {limit.name: limit.default for limit in MARATHON_LIMITS}
STORED_FORMS = {"app": App, "pod": Pod, "job": JobSpec}
SET_BY_MARATHON = ("version", "versionInfo")
COSTLESS_NUMBERS = {
    *("port", "portIndex", "containerPort", "hostPort", "servicePort", "httpStatusCodesForReady"),
    *("gpus", "size", "maxSize", "maxInstances", "maxConsecutiveFailures", "maxLaunchDelay"),
}
"""Whole numbers whose size does not change the work. Durations are such numbers too."""


def sized_fields(form: types.Type, path: str = "") -> Iterator[tuple[str, LimitUnit]]:
    """The paths of all lists, texts and counts, with the unit that measures each."""
    name = path.rpartition(".")[2]
    if isinstance(form, types.UnionType):
        for alternative in form.types:
            yield from sized_fields(alternative, path)
    elif isinstance(form, types.StructType):
        for field in form.fields:
            if field.name not in SET_BY_MARATHON:
                yield from sized_fields(field.type, f"{path}.{field.name}".lstrip("."))
    elif isinstance(form, types.VarTupleType):
        yield from [(path, LimitUnit.ITEMS), *sized_fields(form.item_type, path)]
    elif isinstance(form, types.DictType):
        yield from [(path, LimitUnit.ITEMS), *sized_fields(form.value_type, f"{path}.*")]
    elif isinstance(form, types.StrType):
        yield path, LimitUnit.CHARACTERS
    elif isinstance(form, types.IntType) and name not in COSTLESS_NUMBERS and not name.endswith("Seconds"):
        yield path, LimitUnit.INSTANCES


def limited_fields(kind: str) -> list[tuple[str, LimitUnit]]:
    table = LIMIT_TABLES[kind].items()
    return [(path, limit.unit) for limit, paths in table for path in paths.split() if limit.unit != LimitUnit.SECONDS]


@pytest.mark.parametrize("kind", STORED_FORMS)
def test_every_list_text_and_count_has_exactly_one_limit(kind: str) -> None:
    assert sorted(limited_fields(kind)) == sorted(sized_fields(types.type_info(STORED_FORMS[kind])))


def test_a_group_has_limits_for_its_own_fields() -> None:
    own = set(Group.__struct_fields__) - {"apps", "pods", "groups", *SET_BY_MARATHON}
    assert {path for path, _ in limited_fields("group")} == own


@pytest.mark.parametrize("name", at_limits.APP_FIELDS)
def test_an_app_is_refused_only_beyond_a_limit(name: str) -> None:
    beyond = DEFAULTS[name] + (8192 if name == "definition_size" else 1)
    assert find_excess(parse_app(at_limits.app_at(name, DEFAULTS[name])), ServerLimits()) == []
    (violation,) = find_excess(parse_app(at_limits.app_at(name, beyond)), ServerLimits())
    assert f"the limit '{name}' is {DEFAULTS[name]}" in violation.message


def test_a_stored_app_over_a_limit_can_shrink_but_not_grow() -> None:
    stored = parse_app({**at_limits.app_at("ports", 300), "instances": 20_000})
    assert find_excess(with_instances(stored, 15_000), ServerLimits(), stored) == []
    assert [wrong.path for wrong in find_excess(with_instances(stored, 20_001), ServerLimits(), stored)] == [
        "/instances"
    ]


@api_test
async def test_every_route_that_changes_the_instances_applies_their_limit(api: Api) -> None:
    app, many = {**at_limits.APP, "id": "/g/a"}, {"instances": 10**6}
    assert (await api("POST", "/v2/apps", app)).status == 201
    pod = {**at_limits.pod_at(1), "scaling": many}
    for method, path, body in [
        ("POST", "/v2/apps", {**at_limits.APP, **many}),
        ("PUT", "/v2/apps/g/a", many),
        ("PATCH", "/v2/apps/g/a", many),
        ("PUT", "/v2/apps", [{**app, **many}]),
        ("POST", "/v2/groups", {"id": "/h", "apps": [{**app, **many, "id": "a"}]}),
        ("PUT", "/v2/groups/g", {"scaleBy": 10**6}),
        ("POST", "/v2/pods", pod),
    ]:
        answer = await api(method, f"{path}?force=true", body)
        assert (answer.status, b"the limit 'instances' is 10000" in answer.body) == (422, True), (method, path)


@pytest.mark.parametrize("name", at_limits.GROUPS)
def test_a_total_is_applied_to_the_whole_tree(name: str) -> None:
    async def check() -> None:
        async with serving("--limits", f"{name}=100") as api:
            refused = await api("PUT", "/v2/groups", at_limits.GROUPS[name](200))
            assert (refused.status, f"the limit '{name}' is 100".encode() in refused.body) == (422, True)
            assert (await api("PUT", "/v2/groups", at_limits.GROUPS[name](100))).status == 200

    asyncio.run(check())


def test_only_what_a_request_creates_or_changes_counts_as_its_size() -> None:
    async def check() -> None:
        async with serving("--limits", "change_size=10") as api:
            for count in (10, 20, 30):
                assert (await api("PUT", "/v2/groups?force=true", at_limits.GROUPS["total_apps"](count))).status == 200
            refused = await api("PUT", "/v2/groups?force=true", at_limits.GROUPS["total_groups"](13))
            assert (refused.status, b"the limit 'change_size' is 10" in refused.body) == (422, True)
            assert (await api("DELETE", "/v2/groups/g?force=true")).status == 200

    asyncio.run(check())


def test_a_request_with_too_many_values_is_refused_before_it_is_decoded() -> None:
    async def check() -> None:
        async with serving("--limits", "request_values=100") as api:
            refused = await api("POST", "/v2/apps", {**at_limits.APP, "_x": [[]] * 50})
            assert (refused.status, b"the limit 'request_values' is 100" in refused.body) == (422, True)
            assert (await api("POST", "/v2/apps", {**at_limits.APP, "_x": [[]] * 40})).status == 201

    asyncio.run(check())


def test_the_event_loop_only_skims_the_stored_apps_when_one_is_added() -> None:
    """Checking and planning take dozens of calls for each of them, which would keep `/ping` waiting."""

    async def calls_in_the_loop(stored: int) -> int:
        async with serving() as api:
            assert (await api("PUT", "/v2/groups", at_limits.GROUPS["total_apps"](stored))).status == 200
            marathon, added = api.context.marathon, parse_app({**at_limits.APP, "id": "/g/new"})
            planned = marathon.plan_update(marathon.root, put(marathon.root, added))
            return calls(partial(marathon.commit_update, planned, force=False))

    asyncio.run(calls_in_the_loop(1))  # fills caches
    assert asyncio.run(calls_in_the_loop(900)) - asyncio.run(calls_in_the_loop(100)) < 3 * 800


@pytest.mark.parametrize("kind", ["app", "pod", "job"])
def test_the_regular_expressions_of_all_definitions_have_a_total(kind: str) -> None:
    def request(id: str, pattern: str) -> tuple[str, at_limits.Json]:
        rule = {"operator": "LIKE", "value": pattern}
        if kind == "job":
            job = at_limits.job(id)
            job["run"]["placement"] = {"constraints": [{"attribute": "hostname", **rule}]}
            return "/v1/jobs", job
        if kind == "pod":
            placement = {"constraints": [{"fieldName": "hostname", **rule}]}
            return "/v2/pods", {**at_limits.pod_at(1), "id": id, "scheduling": {"placement": placement}}
        return "/v2/apps", {**at_limits.APP, "id": id, "constraints": [["hostname", "UNLIKE", pattern]]}

    async def check() -> None:
        async with serving("--limits", "total_patterns=100") as api:
            for id, pattern in [("long", "a" * 68), ("same", "a" * 68), ("short", "b")]:
                assert (await api("POST", *request(id, pattern))).status == 201
            refused = await api("POST", *request("more", "c"))
            assert (refused.status, b"132 characters; the limit 'total_patterns'" in refused.body) == (422, True)

    asyncio.run(check())


def test_a_definition_with_too_many_regular_expressions_is_refused_before_they_are_compiled() -> None:
    constraints = [["hostname", "LIKE", f"{number}{'(b|c)' * 800}"] for number in range(32)]
    volume = {"containerPath": "data", "mode": "RW", "persistent": {"size": 1, "constraints": constraints}}
    for fields in ({"constraints": constraints}, {"container": {"type": "MESOS", "volumes": [volume]}}):
        (violation,) = find_excess(parse_app({**at_limits.APP, **fields}), ServerLimits())
        assert "the limit 'total_patterns'" in violation.message


@pytest.mark.parametrize("text", ["instance=5", "instances", "instances=0", "instances=-1", "volume_name=300"])
def test_the_flag_takes_only_numbers_for_adjustable_limits(text: str) -> None:
    with pytest.raises(ValueError, match="instances"):
        parse_limits(text, MARATHON_LIMITS)


# The manual.

MANUAL = """# Limits

<!-- Generated by tests/unit/marathon/test_limit_tables.py from the tables of limits. CONTRIBUTING.md says how. -->

mesosctl limits the files that it reads, and the bundled runtime limits what clients send. A refusal states the limit. For a
task's CPU and memory, see [the page on tasks](tasks.md#cpu-and-memory-limits).

To raise a named limit, add it to `marathon.limits` or `mesos.master.limits` in the inventory, and run `mesosctl bootstrap`:

```yaml
marathon:
  limits: {{instances: 20000}}
```

## Files

These limits also apply to standard input, and cannot be raised.

| input | limit |
| --- | --- |
| an inventory, a file with definitions, or another file with settings | 16 MiB |
| JSON or YAML, in a file or in a value | 40 levels, 50,000 items in a list or mapping, and 2,000,000 values, including those that aliases stand for |
| text that a file's aliases, or its `--var` values, expand to | 33,554,432 characters |
| a range or a list of hosts | 10,000 hosts |
| a chain of `extends` | 40 shared files |
| a folder with definitions | 25,000 files, 128 MiB, 40 levels |
| a password or a secret | 64 KiB |
| keys and certificates, except `--ca-file` | 16 MiB |
| a known_hosts file | 64 MiB |
| the body of `api --data` | 32 MiB |
| a bundle's manifest and tar headers | 32 MiB |
| a backup or a state export, without its volumes | 2 GiB |
| one line of the audit log | 128 MiB |

Volume archives, the volumes in a backup and the packages in a bundle are streamed, so their size has no limit.

## Requests

These limits apply to every route, before a body is decoded. Only `request_values` can be raised.

| what | Marathon | master and agent | status |
| --- | --- | --- | --- |
| body, unpacked | {body} MiB | {call} MiB | 413 |
| levels of JSON | {marathon_depth} | {calls.depth} | 400 |
| values in JSON | `request_values` | {calls.values:,} | 422 |
| fields in protobuf | | {protobuf:,} | 422 |
| form | | {form} MiB, {form_fields} fields | 413, 422 |
| URL or header | {line:,} bytes | {line:,} bytes | 400 |
| number of headers | {headers} | {headers} | 400 |

An agent's registration may have {registration} MiB and {registrations.values:,} values. A client that reads events too slowly is
disconnected once 64 MiB are queued for it (Marathon: 128 MiB or 10,000 events).

`/files/browse` lists the first 10,000 entries of a directory, and then sets the header `Content-Range`. `LIST_FILES` refuses a
larger directory.

## Marathon

A change beyond a limit gets the status 422. An app that already exceeds a limit keeps running, but cannot grow.

{marathon}

These limits are fixed: 198 characters for an id, {secret} KiB for a secret, {runs} active runs of one job, and 5,000 groups, pods and
jobs in one dry run.

A stored definition or deployment must fit into `--zk_max_node_size` (1,024,000 bytes, compressed). Before you raise it, raise
`jute.maxbuffer` on all ZooKeeper servers.

Regular expressions in constraints have the syntax of Python's `re`. Counted repetitions may expand to {parts:,} parts. A match
that takes more than {budget:g} ms satisfies neither `LIKE` nor `UNLIKE`.

## Master

A call of a framework or an operator beyond a limit gets the status 422.

{master}

The name of a stored role or machine may have 1,024 bytes, and the id of a persistent volume 255.

## Items that are set aside

A server skips a stored item that it cannot use, and `mesosctl doctor` lists it. Change or destroy such an app, pod or job as
usual. To remove an unreadable record, send `DELETE` with `?record=ID` to Marathon's `/v2/set-aside` or the master's `/set-aside`.

Marathon does not start if its record of an app, a group, an instance or its framework id is damaged.
[Restore a backup](../recovery.md) in that case.
"""


def table(limits: Iterable[InputLimit]) -> str:
    rows = ["| name | default | applies to |", "| --- | --- | --- |"]
    for limit in limits:
        unit = "" if limit.unit in (LimitUnit.ITEMS, LimitUnit.INSTANCES) else f" {limit.unit}"
        fixed = ", fixed" if limit.is_fixed else ""
        rows.append(f"| `{limit.name}` | {limit.default:,}{unit}{fixed} | {limit.subject} |")
    return "\n".join(rows)


def test_the_manual_lists_the_limits() -> None:
    text = MANUAL.format(
        marathon=table(MARATHON_LIMITS),
        master=table(MASTER_LIMITS),
        body=conventions.MAX_BODY_BYTES // 2**20,
        marathon_depth=conventions.make_request_limits(ServerLimits()).depth,
        calls=request_limits.CALL_LIMITS,
        call=request_limits.CALL_LIMITS.size // 2**20,
        registrations=request_limits.AGENT_MESSAGE_LIMITS,
        registration=request_limits.AGENT_MESSAGE_LIMITS.size // 2**20,
        protobuf=request_limits.MAX_PROTOBUF_FIELDS,
        form=request_limits.MAX_FORM_BYTES // 2**20,
        form_fields=request_limits.MAX_FORM_FIELDS,
        line=request_limits.MAX_LINE_BYTES,
        headers=request_limits.MAX_HEADERS,
        secret=MAX_SECRET_BYTES // 1024,
        runs=MAX_ACTIVE_RUNS,
        parts=patterns.MAX_ADDED_PARTS,
        budget=1000 * patterns.BUDGET_SECONDS,
    )
    assert_same(text, Path(__file__).parents[3] / "docs/reference/limits.md")
