"""Applies the limits of `field_table` to definitions and to the tree of groups, in time linear in their size.

Other checks may assume that a definition is within the limits, so these come first. What a stored definition already
has is tolerated: an app that is over a limit can be changed and scaled down, but cannot grow further.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Iterable, Iterator, Mapping
from dataclasses import dataclass, field
from functools import cache
from itertools import islice
from typing import NamedTuple

import msgspec

from mesosctl.shared.limits import InputLimit, LimitUnit, ServerLimits
from mesosctl.shared.marathon_model import field_table
from mesosctl.shared.marathon_model.answers.verdict import Code
from mesosctl.shared.marathon_model.app import App
from mesosctl.shared.marathon_model.errors import Violation
from mesosctl.shared.marathon_model.group import Group, RunSpec, parent, run_specs, touched, walk
from mesosctl.shared.marathon_model.job import JobSpec
from mesosctl.shared.marathon_model.pod import Pod

Limited = App | Pod | Group | JobSpec

_KINDS: dict[type, str] = {App: "app", Pod: "pod", Group: "group", JobSpec: "job"}
_PATTERN_OPERATORS = ("LIKE", "UNLIKE")
_MOST_REPORTED = 10
_SHOWN_CHARACTERS = 80
_encode = msgspec.json.encode
_replace = msgspec.structs.replace


class _Overrun(NamedTuple):
    limit: InputLimit
    amount: int
    place: str
    """In Marathon's notation: `/healthChecks(0)/path`."""
    field: str
    """The same for every item of a list, to compare two definitions."""


def excess(new: Limited, limits: ServerLimits, old: Limited | None = None) -> list[Violation]:
    """Where a definition is over a limit, and larger than the stored one. Of a group, only its own fields."""
    if next(_overruns(new, limits), None) is None:
        return []
    tolerated: dict[tuple[InputLimit, str], int] = {}
    for overrun in _overruns(old, limits) if old else ():
        key = overrun.limit, overrun.field
        tolerated[key] = max(overrun.amount, tolerated.get(key, 0))
    grown = (over for over in _overruns(new, limits) if over.amount > tolerated.get((over.limit, over.field), 0))
    return [_violation(over, limits) for over in islice(grown, _MOST_REPORTED)]


def tree_excess(old: Group, new: Group, limits: ServerLimits) -> list[Violation]:
    """The same for a change of the tree: for its totals, and for each app, pod and group that has changed."""
    if new is old:
        return []
    return _total_excess(old, new, limits) or list(islice(_changed_excess(old, new, limits), _MOST_REPORTED))


def change_excess(old: Group, new: Group, limits: ServerLimits) -> list[Violation]:
    """The violation, if any, of storing this change in one step. What is unchanged must be the same object in both.

    Removals do not count: whatever is stored can be deleted.
    """
    specs = sum(after is not None for _, after in touched(old, new).values())
    known = {group.id: group.dependencies for group in walk(old)}
    groups = sum(known.get(group.id) != group.dependencies for group in walk(new))
    size, limit = max(specs, groups), field_table.CHANGE_SIZE
    if size <= limits.of(limit):
        return []
    return [Violation("/", f"this change {limits.refusal(limit, size)}", Code.OVER_LIMIT, "make it in several parts")]


def request_excess(body: bytes, limits: ServerLimits) -> list[Violation]:
    """The violation, if any, of decoding this JSON, which nothing can interrupt."""
    values, limit = sum(map(body.count, (b",", b"[", b"{"))), field_table.REQUEST_VALUES
    if values <= limits.of(limit):
        return []
    return [Violation("/", f"this request {limits.refusal(limit, values)}", code=Code.OVER_LIMIT)]


def room_for_one_more(limit: InputLimit, count: int, limits: ServerLimits) -> list[Violation]:
    """The violation, if any, of adding a job or a secret to `count` others."""
    return [_total_violation(limit, count + 1, limits)] if count >= limits.of(limit) else []


def job_pattern_excess(job: JobSpec, stored: Iterable[JobSpec], limits: ServerLimits) -> list[Violation]:
    """The violation, if any, of adding this job's regular expressions to those of the stored jobs."""
    if not any(_patterns(job)):
        return []
    jobs = list(stored)
    total = _pattern_total([job, *(other for other in jobs if other.id != job.id)])
    if total > limits.of(field_table.TOTAL_PATTERNS) and total > _pattern_total(jobs):
        return [_total_violation(field_table.TOTAL_PATTERNS, total, limits)]
    return []


def overlong_volumes(spec: RunSpec) -> list[Violation]:
    """The persistent volumes that no agent can create."""
    limit = field_table.VOLUME_NAME
    overlong = (size for size in _volume_names(spec) if size.amount > limit.default)
    return [_violation(size, ServerLimits()) for size in overlong]


def definition_size(item: RunSpec | JobSpec) -> int:
    """Its bytes as JSON, without what scaling changes: a definition at or over the limit can still be scaled."""
    if isinstance(item, JobSpec):
        return len(_encode(item))
    if isinstance(item, App):
        return len(_encode(_replace(item, instances=0, version="", versionInfo=None)))
    # A launch repeats the variables and labels of a pod for each of its containers.
    repeated = (len(item.containers) - 1) * len(_encode((item.environment, item.labels)))
    return repeated + len(_encode(_replace(item, scaling=None, version="", versionInfo=None)))


def _violation(overrun: _Overrun, limits: ServerLimits) -> Violation:
    return Violation(overrun.place, limits.refusal(overrun.limit, overrun.amount), code=Code.OVER_LIMIT)


# One definition.


@dataclass
class _LimitedField:
    path: str = ""
    entries: InputLimit | None = None
    value: InputLimit | None = None
    """For a number or a text, also in a list."""
    children: dict[str, _LimitedField] = field(default_factory=dict)


@cache
def _limited_fields(kind: str) -> _LimitedField:
    """The table as a tree."""
    root = _LimitedField()
    for limit, paths in field_table.LIMIT_TABLES[kind].items():
        for path in paths.split():
            node = root
            for name in path.split("."):
                node = node.children.setdefault(name, _LimitedField(f"{node.path}/{name}"))
            if limit.unit is LimitUnit.ITEMS:
                node.entries = limit
            else:
                node.value = limit
    return root


def _overruns(item: Limited, limits: ServerLimits) -> Iterator[_Overrun]:
    yield from _field_overruns(item, _limited_fields(_KINDS[type(item)]), "", limits)
    yield from (size for size in _combined_sizes(item) if size.amount > limits.of(size.limit))


def _field_overruns(value: object, node: _LimitedField, place: str, limits: ServerLimits) -> Iterator[_Overrun]:
    if isinstance(value, msgspec.Struct):
        for name, child in node.children.items():
            if content := getattr(value, name):
                yield from _field_overruns(content, child, f"{place}/{name}", limits)
    elif isinstance(value, tuple | dict):
        yield from _over(node.entries, len(value), place, node, limits)
        yield from _entry_overruns(value, node, place, limits)
    elif isinstance(value, str):
        yield from _over(node.value, len(value), place, node, limits)
    elif isinstance(value, int):
        yield from _over(node.value, value, place, node, limits)


def _entry_overruns(
    entries: tuple[object, ...] | dict[str, object], node: _LimitedField, place: str, limits: ServerLimits
) -> Iterator[_Overrun]:
    if isinstance(entries, tuple):
        for index, item in enumerate(entries):
            yield from _field_overruns(item, node, f"{place}({index})", limits)
        return
    for name, item in entries.items():
        named = f"{place}({name[:_SHOWN_CHARACTERS]})"
        yield from _over(field_table.NAME_LENGTH, len(name), named, node, limits)
        yield from _field_overruns(item, node.children["*"], named, limits)


def _over(
    limit: InputLimit | None, amount: int, place: str, node: _LimitedField, limits: ServerLimits
) -> list[_Overrun]:
    return [_Overrun(limit, amount, place, node.path)] if limit and amount > limits.of(limit) else []


def _combined_sizes(item: Limited) -> Iterator[_Overrun]:
    """The sizes that several fields make up together, whether or not they are over their limits."""
    if isinstance(item, Group):
        return
    yield _Overrun(field_table.DEFINITION_SIZE, definition_size(item), "/", "/")
    yield _Overrun(field_table.TOTAL_PATTERNS, _pattern_total([item]), "/", "/")
    if isinstance(item, Pod):
        yield _Overrun(field_table.PORTS, len(item.endpoints), "/containers", "/containers")
    if not isinstance(item, JobSpec):
        yield from _volume_names(item)


def _volume_names(spec: RunSpec) -> Iterator[_Overrun]:
    if isinstance(spec, Pod):
        names = {f"/volumes({i})/name": volume.name for i, volume in enumerate(spec.volumes) if volume.persistent}
    else:
        names = {
            f"/container/volumes({i})/containerPath": volume.containerPath
            for i, volume in enumerate(spec.volumes)
            if volume.persistent
        }
    for place, name in names.items():
        yield _Overrun(field_table.VOLUME_NAME, len(f"{spec.id}{name}".encode(errors="replace")), place, "/volumes")


def _pattern_total(items: Iterable[RunSpec | JobSpec]) -> int:
    """A measure of the time that a new leader needs to compile their regular expressions, in its event loop."""
    different = {pattern for item in items for pattern in _patterns(item)}
    return sum(max(len(pattern), field_table.SHORTEST_PATTERN) for pattern in different)


def _patterns(item: RunSpec | JobSpec) -> list[str]:
    if isinstance(item, JobSpec):
        rules = item.run.placement.constraints
        return [rule.value for rule in rules if rule.value and rule.operator in _PATTERN_OPERATORS]
    constraints = list(item.constraints)
    for volume in item.volumes:
        if volume.persistent:
            constraints += volume.persistent.constraints
    return [rule.value for rule in constraints if rule.value and rule.operator in _PATTERN_OPERATORS]


# The tree.


def _changed_excess(old: Group, new: Group, limits: ServerLimits) -> Iterator[Violation]:
    if new is old:
        return
    if new.dependencies != old.dependencies or not old.version:
        yield from _naming(new, excess(new, limits, old if old.version else None))
    stored: Mapping[str, RunSpec] = {**old.apps, **old.pods}
    specs: list[RunSpec] = [*new.apps.values(), *new.pods.values()]
    for spec in specs:
        if spec is not stored.get(spec.id):
            yield from _naming(spec, excess(spec, limits, stored.get(spec.id)))
    for id, group in new.groups.items():
        yield from _changed_excess(old.groups.get(id) or Group(id), group, limits)


def _naming(item: RunSpec | Group, violations: list[Violation]) -> Iterator[Violation]:
    for violation in violations:
        yield _replace(violation, message=f"in {item.id}: {violation.message}", id=item.id)


def _total_excess(old: Group, new: Group, limits: ServerLimits) -> list[Violation]:
    over = {limit: total for limit, total in _totals(new, limits).items() if total > limits.of(limit)}
    before = _totals(old, limits) if over else {}
    return [_total_violation(limit, total, limits) for limit, total in over.items() if total > before[limit]]


def _total_violation(limit: InputLimit, total: int, limits: ServerLimits) -> Violation:
    return Violation("/", f"with this change Marathon {limits.refusal(limit, total)}", code=Code.OVER_LIMIT)


def _totals(root: Group, limits: ServerLimits) -> dict[InputLimit, int]:
    specs, groups = run_specs(root), list(walk(root))
    most_instances = limits.of(field_table.INSTANCES)
    # An app has patterns only in its own constraints, and in those of its container's volumes.
    constrained = [spec for spec in specs.values() if type(spec) is not App or spec.constraints or spec.container]
    return {
        field_table.TOTAL_APPS: len(specs),
        field_table.TOTAL_GROUPS: len(groups) - 1,
        # One stored app with a million instances must not leave the others without room.
        field_table.TOTAL_INSTANCES: sum(min(spec.instances, most_instances) for spec in specs.values()),
        field_table.TOTAL_DEPENDENCIES: _dependency_pairs(groups),
        field_table.TOTAL_PATTERNS: _pattern_total(constrained),
    }


def _dependency_pairs(groups: list[Group]) -> int:
    """An upper bound that is computed without listing the pairs. `groups` has parents first."""
    dependents: list[App | Group] = [group for group in groups if group.dependencies]
    dependents += [app for group in groups for app in group.apps.values() if app.dependencies]
    if not dependents:
        return 0
    members: Counter[str] = Counter()
    for group in reversed(groups):
        members[group.id] += len(group.apps) + len(group.pods)
        if group is not groups[0]:
            members[parent(group.id)] += members[group.id]
    return sum(max(1, members[item.id]) * sum(max(1, members[id]) for id in item.dependencies) for item in dependents)
