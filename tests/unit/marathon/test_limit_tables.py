"""Every list and text of a definition has a limit, on every route. GOLDEN=update writes docs/reference/limits.md."""

# ruff: noqa: E501 - the manual's lines are longer

from __future__ import annotations

import asyncio
from collections.abc import Iterable, Iterator
from functools import partial
from pathlib import Path

import msgspec.inspect as types
import pytest

from mesosctl.runtime.http import server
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

Marathon and the master of the bundled runtime limit the size and number of the things that clients send them. A request
that exceeds a limit is refused with the status 422, and the message has the limit's name. For a task's CPU and memory,
see [the page on tasks](tasks.md#cpu-and-memory-limits) instead.

## Raise a limit

Add the limit's name to `marathon.limits` or `mesos.master.limits` in the inventory, and run `mesosctl bootstrap`:

```yaml
marathon:
  limits: {{instances: 20000}}
```

These keys become the servers' flag `--limits`. The [benchmarks](../../tests/bench/README.md#cost-at-the-limits) show
how much time and memory the servers need at each default.

## Marathon

An app that already exceeds a limit keeps running. You can change it and scale it down, but it cannot grow further.

{marathon}

You cannot change the following limits: {body} MiB for a request, 198 characters for an id, {secret} KiB for a secret,
and {runs} active runs of one job. Every port of an app also uses one service port, from the range between Marathon's
`--local_port_min` and `--local_port_max`.

One large app cannot hold up the others. Marathon runs a limited number of health checks at once. One app gets at most
half of them, and a quarter is kept for apps that have no check running. Apps take turns to launch and kill tasks. Jobs
take turns to use the resources that the apps leave.

## Master

These apply to the calls of frameworks and operators. A request may have {call} MiB, and the id of a persistent volume 255 bytes.

{master}

## Messages and records

These limits apply to single messages on the network, and to single records that the servers store.

| what | limit | HTTP status or result if it is exceeded |
| --- | --- | --- |
| the body of a request | as above | 413 |
| groups, pods and jobs in one dry run | 5,000 | 422 |
| a message of libmesos' driver | 32 MiB | its connection is closed |
| a record of a stream to an agent's operator API (`ATTACH_CONTAINER_INPUT`) | 32 MiB | 400 |
| a message of an agent to its master | 128 MiB | 400 when it registers, otherwise it is disconnected |
| the name of a role or machine that a master stores | 1,024 bytes of UTF-8 | 400, nothing is changed |
| what a master stores of one role, machine or agent | 512 KiB | 400; an agent is refused, and the master's log says why |
| events that a master or an agent queues for a slow client or driver, not counting the one being read | 64 MiB | it is disconnected |
| events queued for a slow reader of Marathon's `/v2/events` | 128 MiB, or 10,000 events | it is disconnected |
| an app, pod or deployment as stored in ZooKeeper (JSON, compressed above 8 KB) | `--zk_max_node_size`, 1,024,000 bytes | 422 |

To raise `--zk_max_node_size`, first raise `jute.maxbuffer` on all ZooKeeper servers.

## Definition files

mesosctl reads every `.yaml`, `.yml` and `.json` file below a folder once. It follows links, and skips names that begin
with a dot. A file may have 16 MiB, 40 levels, 50,000 items in one list or mapping, and two million values, including
those that aliases stand for.

Where YAML would silently change what you wrote, as with `mem: 0100`, a repeated key or `PASSWORD: #abc`, mesosctl
exits with 64 and prints the line and column.

A definition cannot read an `env_file`, and `${{var.NAME}}` has no defaults, conditions or loops.

## DNS lookups

The [DNS service](../names.md) on each agent handles at most 2,000 lookups of outside names at once, and waits 15 s for
each. It accepts at most 200 TCP connections.

## Regular expressions

The regular expressions in constraints have the syntax of Python's `re`, including lookahead. An expression is refused if
expanding its counted repetitions would add more than {parts:,} parts to it.

A match may use {budget:g} ms of CPU time. A match that takes longer satisfies neither `LIKE` nor `UNLIKE`, and is not
tried again for that value. Marathon logs it, and shows it as the reason why the app is waiting.

## Items that are set aside

If a server cannot use something that it has stored, it keeps that item but skips it, so that everything else keeps
working. `mesosctl status` and `mesosctl doctor` list these items as "set aside". The routes for them are Marathon's
`GET /v2/set-aside` and the master's `GET /set-aside`.

| item | what happens | to remove it |
| --- | --- | --- |
| An app, pod or job that cannot be launched, or that causes an error in Marathon | Its tasks keep running. After an error Marathon tries again in a minute. | Change or destroy it as usual. |
| A record that cannot be read | The server works without it. | Write it again, or send `DELETE` to the same route with `?record=ID`, as an admin. |

Marathon does not start if its record of an app, a group, an instance or its framework id is damaged, because it would kill tasks and destroy
volumes that it no longer knows. [Restore a backup](../recovery.md) in that case.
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
        call=server.CALL_LIMITS.size // 2**20,
        secret=MAX_SECRET_BYTES // 1024,
        runs=MAX_ACTIVE_RUNS,
        parts=patterns.MAX_ADDED_PARTS,
        budget=1000 * patterns.BUDGET_SECONDS,
    )
    assert_same(text, Path(__file__).parents[3] / "docs/reference/limits.md")
