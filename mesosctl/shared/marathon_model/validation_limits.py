"""Checks definitions, and the whole tree of groups, against the size limits in `field_table`.

These checks take time linear in the size of their input, and run before any other validation. Later checks can
therefore assume that a definition is within the limits. The functions with `excess` in their names return a list of
violations, which is empty if nothing is too large.

A stored definition may already be over a limit, for example because the limit was lowered. Such a definition can still
be changed and scaled down, but cannot grow further.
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
from mesosctl.shared.marathon_model.group import Group, RunSpec, collect_run_specs, find_touched_specs, parent, walk
from mesosctl.shared.marathon_model.job import JobSpec
from mesosctl.shared.marathon_model.pod import Pod

Limited = App | Pod | Group | JobSpec

_KINDS: dict[type, str] = {App: "app", Pod: "pod", Group: "group", JobSpec: "job"}
_PATTERN_OPERATORS = ("LIKE", "UNLIKE")
_MAX_REPORTED = 10
_SHOWN_CHARACTERS = 80
_encode = msgspec.json.encode
_replace = msgspec.structs.replace


class _Measurement(NamedTuple):
    """A measured size in a definition, together with the limit that applies to it.

    An "overrun" is a measurement that is above its limit.
    """

    limit: InputLimit
    amount: int
    place: str
    """The path of the value in Marathon's notation, such as `/healthChecks(0)/path`."""
    field: str
    """The path without list indexes. It is used to find the corresponding size in the old definition."""


def find_excess(new: Limited, limits: ServerLimits, old: Limited | None = None) -> list[Violation]:
    """Return a violation for each size in `new` that is both over its limit and larger than it was in `old`.

    `old` is the stored definition, if any. For a group, only its own fields are checked, and not its apps, pods or
    subgroups.
    """
    if next(_find_overruns(new, limits), None) is None:
        return []

    tolerated: dict[tuple[InputLimit, str], int] = {}
    old_overruns = _find_overruns(old, limits) if old else ()
    for overrun in old_overruns:
        key = overrun.limit, overrun.field
        tolerated[key] = max(overrun.amount, tolerated.get(key, 0))

    grown = (
        candidate
        for candidate in _find_overruns(new, limits)
        if candidate.amount > tolerated.get((candidate.limit, candidate.field), 0)
    )
    return [_make_violation(candidate, limits) for candidate in islice(grown, _MAX_REPORTED)]


def tree_excess(old: Group, new: Group, limits: ServerLimits) -> list[Violation]:
    """Return the limit violations of a change from the tree `old` to the tree `new`.

    If a total, such as the number of apps, is too large, only the totals are reported. Otherwise each changed app, pod
    and group is checked.
    """
    if new is old:
        return []
    if total_violations := _find_total_excess(old, new, limits):
        return total_violations
    return list(islice(_find_excess_in_changes(old, new, limits), _MAX_REPORTED))


def change_excess(old: Group, new: Group, limits: ServerLimits) -> list[Violation]:
    """Return a violation if a change creates or alters too many apps, pods or groups to store in one step.

    Definitions are compared by identity, so an unchanged definition must be the same object in both trees. Removals do
    not count, so that whatever is stored can always be deleted.
    """
    changed_specs = sum(after is not None for _, after in find_touched_specs(old, new).values())
    old_dependencies = {group.id: group.dependencies for group in walk(old)}
    changed_groups = sum(old_dependencies.get(group.id) != group.dependencies for group in walk(new))

    size, limit = max(changed_specs, changed_groups), field_table.CHANGE_SIZE
    if size <= limits.get_value(limit):
        return []
    return [
        Violation(
            "/", f"this change {limits.describe_excess(limit, size)}", Code.OVER_LIMIT, "make it in several parts"
        )
    ]


def check_room_for_one_more(limit: InputLimit, count: int, limits: ServerLimits) -> list[Violation]:
    """Return a violation if adding one job or secret to `count` existing ones would exceed the limit."""
    return [_make_total_violation(limit, count + 1, limits)] if count >= limits.get_value(limit) else []


def job_pattern_excess(job: JobSpec, stored: Iterable[JobSpec], limits: ServerLimits) -> list[Violation]:
    """Return a violation if this job would raise the total size of all jobs' regular expressions above the limit."""
    if not any(_list_patterns(job)):
        return []
    jobs = list(stored)
    total = _measure_patterns([job, *(other for other in jobs if other.id != job.id)])
    if total > limits.get_value(field_table.TOTAL_PATTERNS) and total > _measure_patterns(jobs):
        return [_make_total_violation(field_table.TOTAL_PATTERNS, total, limits)]
    return []


def find_overlong_volumes(spec: RunSpec) -> list[Violation]:
    """Return a violation for each persistent volume whose directory name would be too long for an agent to create."""
    limit = field_table.VOLUME_NAME
    overlong = (size for size in _measure_volume_names(spec) if size.amount > limit.default)
    return [_make_violation(size, ServerLimits()) for size in overlong]


def definition_size(item: RunSpec | JobSpec) -> int:
    """Return the size of a definition as JSON, in bytes.

    Scaling changes the instance count and the version. These fields are left out, so that a definition at or over the
    size limit can still be scaled.
    """
    if isinstance(item, JobSpec):
        return len(_encode(item))
    if isinstance(item, App):
        return len(_encode(_replace(item, instances=0, version="", versionInfo=None)))
    # When a pod is launched, its variables and labels are copied to each container. Count those copies too.
    repeated = (len(item.containers) - 1) * len(_encode((item.environment, item.labels)))
    return repeated + len(_encode(_replace(item, scaling=None, version="", versionInfo=None)))


def _make_violation(overrun: _Measurement, limits: ServerLimits) -> Violation:
    return Violation(overrun.place, limits.describe_excess(overrun.limit, overrun.amount), code=Code.OVER_LIMIT)


# The limits of one definition.


@dataclass
class _LimitedField:
    """A node in the tree of a definition's fields, with the limits that apply to that field."""

    path: str = ""
    entries: InputLimit | None = None
    """The limit on the number of entries, if the field is a list or a map."""
    value: InputLimit | None = None
    """The limit on a number or on the length of a string. In a list, it applies to each item."""
    children: dict[str, _LimitedField] = field(default_factory=dict)


@cache
def _build_limit_tree(kind: str) -> _LimitedField:
    """Return the limits for one kind of definition ("app", "pod", "group" or "job") as a tree of fields."""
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


def _find_overruns(item: Limited, limits: ServerLimits) -> Iterator[_Measurement]:
    """Yield each size in a definition that is over its limit."""
    yield from _find_field_overruns(item, _build_limit_tree(_KINDS[type(item)]), "", limits)
    yield from (size for size in _measure_combined_sizes(item) if size.amount > limits.get_value(size.limit))


def _find_field_overruns(
    value: object, node: _LimitedField, place: str, limits: ServerLimits
) -> Iterator[_Measurement]:
    """Yield each size over a limit in `value`, including its nested fields.

    `node` has the limits for `value`, and `place` is the path of `value` in the definition.
    """
    if isinstance(value, msgspec.Struct):
        for name, child in node.children.items():
            if content := getattr(value, name):
                yield from _find_field_overruns(content, child, f"{place}/{name}", limits)
    elif isinstance(value, tuple | dict):
        yield from _check_amount(node.entries, len(value), place, node, limits)
        yield from _find_entry_overruns(value, node, place, limits)
    elif isinstance(value, str):
        yield from _check_amount(node.value, len(value), place, node, limits)
    elif isinstance(value, int):
        yield from _check_amount(node.value, value, place, node, limits)


def _find_entry_overruns(
    entries: tuple[object, ...] | dict[str, object], node: _LimitedField, place: str, limits: ServerLimits
) -> Iterator[_Measurement]:
    """Yield the sizes over a limit in the items of a list, or in the keys and values of a map."""
    if isinstance(entries, tuple):
        for index, item in enumerate(entries):
            yield from _find_field_overruns(item, node, f"{place}({index})", limits)
        return
    for name, item in entries.items():
        entry_place = f"{place}({name[:_SHOWN_CHARACTERS]})"
        yield from _check_amount(field_table.NAME_LENGTH, len(name), entry_place, node, limits)
        # In the limit table, `*` stands for any key of a map.
        yield from _find_field_overruns(item, node.children["*"], entry_place, limits)


def _check_amount(
    limit: InputLimit | None, amount: int, place: str, node: _LimitedField, limits: ServerLimits
) -> list[_Measurement]:
    """Return a list with one overrun if there is a limit and `amount` is above it, or else an empty list."""
    return [_Measurement(limit, amount, place, node.path)] if limit and amount > limits.get_value(limit) else []


def _measure_combined_sizes(item: Limited) -> Iterator[_Measurement]:
    """Yield the sizes that depend on several fields together, whether or not they are over their limits."""
    if isinstance(item, Group):
        return
    yield _Measurement(field_table.DEFINITION_SIZE, definition_size(item), "/", "/")
    yield _Measurement(field_table.TOTAL_PATTERNS, _measure_patterns([item]), "/", "/")
    if isinstance(item, Pod):
        yield _Measurement(field_table.PORTS, len(item.endpoints), "/containers", "/containers")
    if not isinstance(item, JobSpec):
        yield from _measure_volume_names(item)


def _measure_volume_names(spec: RunSpec) -> Iterator[_Measurement]:
    """Yield a measurement for each persistent volume, whether or not it is over the limit.

    The amount is the number of bytes in the id of the app or pod, plus the number of bytes in the volume's name.
    """
    if isinstance(spec, Pod):
        names = {f"/volumes({i})/name": volume.name for i, volume in enumerate(spec.volumes) if volume.persistent}
    else:
        names = {
            f"/container/volumes({i})/containerPath": volume.containerPath
            for i, volume in enumerate(spec.volumes)
            if volume.persistent
        }
    for place, name in names.items():
        yield _Measurement(field_table.VOLUME_NAME, len(f"{spec.id}{name}".encode(errors="replace")), place, "/volumes")


def _measure_patterns(items: Iterable[RunSpec | JobSpec]) -> int:
    """Return the total length of the distinct regular expressions in these definitions.

    A newly elected Marathon leader compiles all the expressions, which blocks its event loop. The length is an estimate
    of that work. Even a short expression has a cost, so each counts as at least `SHORTEST_PATTERN` characters.
    """
    different = {pattern for item in items for pattern in _list_patterns(item)}
    return sum(max(len(pattern), field_table.SHORTEST_PATTERN) for pattern in different)


def _list_patterns(item: RunSpec | JobSpec) -> list[str]:
    """Return the regular expressions in a definition's constraints, including the constraints of its volumes."""
    if isinstance(item, JobSpec):
        rules = item.run.placement.constraints
        return [rule.value for rule in rules if rule.value and rule.operator in _PATTERN_OPERATORS]
    constraints = list(item.constraints)
    for volume in item.volumes:
        if volume.persistent:
            constraints += volume.persistent.constraints
    return [rule.value for rule in constraints if rule.value and rule.operator in _PATTERN_OPERATORS]


# The limits of the whole tree.


def _find_excess_in_changes(old: Group, new: Group, limits: ServerLimits) -> Iterator[Violation]:
    """Yield the violations of each changed app, pod and group in the tree `new`, compared with the tree `old`."""
    if new is old:
        return
    # A group without a version has not been stored yet, so it is checked as a new group, and no excess is tolerated.
    if new.dependencies != old.dependencies or not old.version:
        yield from _add_id_to_violations(new, find_excess(new, limits, old if old.version else None))

    stored: Mapping[str, RunSpec] = {**old.apps, **old.pods}
    specs: list[RunSpec] = [*new.apps.values(), *new.pods.values()]
    for spec in specs:
        if spec is not stored.get(spec.id):
            yield from _add_id_to_violations(spec, find_excess(spec, limits, stored.get(spec.id)))

    for id, group in new.groups.items():
        yield from _find_excess_in_changes(old.groups.get(id) or Group(id), group, limits)


def _add_id_to_violations(item: RunSpec | Group, violations: list[Violation]) -> Iterator[Violation]:
    for violation in violations:
        yield _replace(violation, message=f"in {item.id}: {violation.message}", id=item.id)


def _find_total_excess(old: Group, new: Group, limits: ServerLimits) -> list[Violation]:
    """Return a violation for each total of the tree that is over its limit and has grown."""
    over = {limit: total for limit, total in _compute_totals(new, limits).items() if total > limits.get_value(limit)}
    before = _compute_totals(old, limits) if over else {}
    return [_make_total_violation(limit, total, limits) for limit, total in over.items() if total > before[limit]]


def _make_total_violation(limit: InputLimit, total: int, limits: ServerLimits) -> Violation:
    return Violation("/", f"with this change Marathon {limits.describe_excess(limit, total)}", code=Code.OVER_LIMIT)


def _compute_totals(root: Group, limits: ServerLimits) -> dict[InputLimit, int]:
    """Return the amount that counts towards each limit on the whole tree, such as the number of apps."""
    specs, groups = collect_run_specs(root), list(walk(root))
    most_instances = limits.get_value(field_table.INSTANCES)
    # Skip apps without constraints and without a container. Only constraints have regular expressions, and only a
    # container has volumes with constraints of their own.
    constrained = [spec for spec in specs.values() if type(spec) is not App or spec.constraints or spec.container]
    return {
        field_table.TOTAL_APPS: len(specs),
        field_table.TOTAL_GROUPS: len(groups) - 1,  # The root does not count.
        # A stored app may be far above the limit for one app. Count it only up to that limit, so that it does not use
        # up the total and block all other apps.
        field_table.TOTAL_INSTANCES: sum(min(spec.instances, most_instances) for spec in specs.values()),
        field_table.TOTAL_DEPENDENCIES: _estimate_dependency_pairs(groups),
        field_table.TOTAL_PATTERNS: _measure_patterns(constrained),
    }


def _estimate_dependency_pairs(groups: list[Group]) -> int:
    """Return an upper bound for the number of pairs of apps in which one app depends on the other.

    Listing the pairs could take quadratic time, so they are only counted. `groups` must be all groups of the tree, with
    parents before their children.
    """
    dependents: list[App | Group] = [group for group in groups if group.dependencies]
    dependents += [app for group in groups for app in group.apps.values() if app.dependencies]
    if not dependents:
        return 0

    # Count the apps and pods in and below each group, children first.
    root = groups[0]
    member_counts: Counter[str] = Counter()
    for group in reversed(groups):
        member_counts[group.id] += len(group.apps) + len(group.pods)
        if group is not root:
            member_counts[parent(group.id)] += member_counts[group.id]

    # A dependency between two groups makes each app in the first group wait for each app in the second, so the counts
    # are multiplied. A single app is not in `member_counts`, and `max` counts it as 1.
    return sum(
        max(1, member_counts[item.id]) * sum(max(1, member_counts[id]) for id in item.dependencies)
        for item in dependents
    )
