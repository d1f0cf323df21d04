"""What `app apply` will do: compares definitions with what Marathon has, and checks all of them. Changes nothing."""

from __future__ import annotations

from collections.abc import Iterator, Mapping, Sequence
from dataclasses import replace
from typing import Any

from mesosctl.clients import specs
from mesosctl.clients.errors import MarathonError
from mesosctl.clients.marathon import MarathonClient
from mesosctl.definitions.files import Definition
from mesosctl.errors import RefusedError, UsageError
from mesosctl.frozen import frozen
from mesosctl.inspection.apps.diff import check, differences
from mesosctl.inspection.apps.fields import group_problems
from mesosctl.marathon_model import absolute, parent

Json = dict[str, Any]

_KINDS = {"app": "an app", "pod": "a pod", "group": "a group"}


@frozen()
class SpecChange:
    """An app or a pod of the files."""

    id: str
    before: Json | None
    """None if it is new."""
    after: Json
    fields: tuple[str, ...] = ()
    """The fields that differ."""

    @property
    def kind(self) -> str:
        """`create`, `update`, `scale` or `none`."""
        if self.before is None:
            return "create"
        if not self.fields:
            return "none"
        rescaled = specs.with_instances(self.after, specs.instances_of(self.before))
        return "update" if differences(rescaled, self.before, whole=True) else "scale"


@frozen()
class GroupChange:
    """A group that is new and empty, or whose dependencies change. Marathon creates all others with their apps."""

    id: str
    before: tuple[str, ...] | None
    """Its dependencies; None if it is new."""
    after: tuple[str, ...]


@frozen()
class ApplyPlan:
    specs: tuple[SpecChange, ...]
    groups: tuple[GroupChange, ...]
    pruned: tuple[Json, ...]
    """The apps and pods to destroy."""
    waves: tuple[tuple[SpecChange, ...], ...] = ()
    """The changes in the order in which they are sent. Each wave must be ready before the next one."""

    @property
    def changes(self) -> list[SpecChange]:
        return [each for each in self.specs if each.before is None or each.fields]

    @property
    def pending(self) -> bool:
        return bool(self.changes or self.groups or self.pruned)


def prune_scope(definitions: Sequence[Definition], groups: Sequence[str]) -> list[str]:
    """The groups in which `--prune` destroys: those that are named, or else those that the files define.

    Raises UsageError if there is none, or if the files have nothing in one: they are probably the wrong files.
    """
    defined = [each.id for each in definitions if each.is_group and each.id != "/"]
    scope = list(dict.fromkeys(absolute(each) for each in groups or defined))
    if not scope:
        raise UsageError("--prune needs a scope, but the files define no group", fix="add --group GROUP")
    ids = [each.id for definition in definitions for each in definition.members]
    for group in scope:
        if group not in defined and not any(_is_below(id, group) for id in ids):
            raise UsageError(
                f"the files define nothing in {group}, so --prune would destroy all of it",
                fix=f"if you mean that: mesosctl app destroy --group {group}",
            )
    return scope


def plan(marathon: MarathonClient, definitions: Sequence[Definition], scope: Sequence[str] = ()) -> ApplyPlan:
    """`scope`: the groups to prune. Raises UsageError, RefusedError, and MarathonError with every invalid field."""
    present = {each.id: each for each in specs.members(marathon.group("/"))}
    members = [each for definition in definitions for each in definition.members]
    desired = _by_id(members)
    for member in members:
        _refuse_conflict(member, present, desired)
    changes, problems = [], group_problems(marathon, definitions)
    for id, member in desired.items():
        before = present[id].body if id in present else None
        after = specs.replacement(before, member.body) if before else member.body
        fields = tuple(each.field for each in differences(after, before, whole=True)) if before else ()
        try:
            if fields or not before:
                check(marathon, before or {"id": id}, after, whole=True)
        except MarathonError as error:
            problems.append(f"{member.source}: {id}: {error.what}")
        changes.append(SpecChange(id, before, after, fields))
    if problems:
        raise MarathonError("\n".join(problems), fix="nothing was changed")
    others = (present[id].body for id in sorted(present) if id not in desired and not present[id].is_group)
    pruned = tuple(spec for spec in others if any(_is_below(spec["id"], group) for group in scope))
    planned = ApplyPlan(tuple(changes), tuple(_group_changes(members, present)), pruned)
    groups = {each.id: _dependencies(each) for each in (*present.values(), *members) if each.is_group}
    return replace(planned, waves=_waves(planned.changes, groups))


def _waves(changes: Sequence[SpecChange], groups: Mapping[str, Sequence[str]]) -> tuple[tuple[SpecChange, ...], ...]:
    """Marathon follows dependencies only within a deployment, and a pod has its own. `groups` has theirs, by id."""
    edges = []
    for change in changes:
        targets = [absolute(str(each), parent(change.id)) for each in change.after.get("dependencies") or ()]
        targets += [each for id, listed in groups.items() if _is_below(change.id, id) for each in listed]
        for target in targets:
            needed = (each for each in changes if each.id == target or _is_below(each.id, target))
            edges += [(change.id, each.id, specs.is_pod(change.after) or specs.is_pod(each.after)) for each in needed]
    wave = dict.fromkeys((each.id for each in changes), 0)
    for _ in changes if any(has_pod for _, _, has_pod in edges) else ():  # ends even in a cycle, which Marathon refuses
        for id, other, has_pod in edges:
            wave[id] = max(wave[id], wave[other] + has_pod)
    return tuple(tuple(each for each in changes if wave[each.id] == number) for number in sorted(set(wave.values())))


def _by_id(members: Sequence[Definition]) -> dict[str, Definition]:
    """The apps and pods. Raises UsageError if two have the same id."""
    desired: dict[str, Definition] = {}
    for each in (each for each in members if not each.is_group):
        if each.id in desired:
            sources = " and ".join(dict.fromkeys((desired[each.id].source, each.source)))
            raise UsageError(f"{each.id} is defined twice, in {sources}", fix="remove one; nothing was changed")
        desired[each.id] = each
    return desired


def _refuse_conflict(member: Definition, present: Mapping[str, Definition], desired: Mapping[str, Definition]) -> None:
    """Raises RefusedError if its id, or that of a group above it, belongs to something of another kind."""
    id, kind = member.id, member.kind
    while id != "/":
        for other in (present.get(id), desired.get(id)):
            if other and other.kind != kind:
                destroy = f", or first: mesosctl app destroy {'--group ' * other.is_group}{id}" * (id in present)
                what = f"{id} is {_KINDS[other.kind]}, and cannot become {_KINDS[kind]}"
                raise RefusedError(what, where=member.source, fix=f"choose another id{destroy}")
        id, kind = parent(id), "group"


def _group_changes(members: Sequence[Definition], present: Mapping[str, Definition]) -> Iterator[GroupChange]:
    for group in (each for each in members if each.is_group):
        before, after = _dependencies(present[group.id]) if group.id in present else None, _dependencies(group)
        if after != (before or ()) or (before is None and not any(_is_below(each.id, group.id) for each in members)):
            yield GroupChange(group.id, before, after)


def _dependencies(group: Definition) -> tuple[str, ...]:
    listed = group.body.get("dependencies") or []
    if not isinstance(listed, list):
        raise UsageError(f"the dependencies of {group.id} must be a list of ids", where=group.source)
    return tuple(sorted({absolute(str(each), group.id) for each in listed}))


def _is_below(id: str, group: str) -> bool:
    return id.startswith(group.rstrip("/") + "/")
