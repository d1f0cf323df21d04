"""Converts between Marathon's tree of groups and the flat tables in which the tree is stored.

In memory, groups contain apps, pods and other groups. In the store, each app, pod and group has its own entry, so that
an edit writes only what differs. A `TreeChange` lists the old and the new value of each entry that differs between two
trees. This module computes such changes, applies and undoes them on the tables, and assembles a tree from its parts.
"""

from __future__ import annotations

from collections.abc import Iterator, Mapping
from dataclasses import dataclass, field
from typing import TypeVar

from mesosctl.runtime.marathon.store.records import GroupNode, TreeChange
from mesosctl.shared.marathon_model import App, Group, Pod
from mesosctl.shared.marathon_model.group import ROOT, parent

Item = TypeVar("Item", App, Pod)
T = TypeVar("T")


@dataclass
class Tables:
    """A tree in flat form, as three tables by id.

    `apps` and `pods` have the version of each app and pod. `groups` has each group's own fields, without the apps, pods
    and groups inside it.
    """

    apps: dict[str, str] = field(default_factory=dict)
    pods: dict[str, str] = field(default_factory=dict)
    groups: dict[str, GroupNode] = field(default_factory=dict)

    def copy(self) -> Tables:
        return Tables(dict(self.apps), dict(self.pods), dict(self.groups))

    def undo(self, change: TreeChange) -> None:
        for id, (old, _) in change.apps.items():
            set_or_delete(self.apps, id, old)
        for id, (old, _) in change.pods.items():
            set_or_delete(self.pods, id, old)
        for id, (node, _) in change.groups.items():
            set_or_delete(self.groups, id, node)

    def apply(self, change: TreeChange) -> None:
        for id, (_, new) in change.apps.items():
            set_or_delete(self.apps, id, new)
        for id, (_, new) in change.pods.items():
            set_or_delete(self.pods, id, new)
        for id, (_, node) in change.groups.items():
            set_or_delete(self.groups, id, node)


def diff_trees(old: Group, new: Group) -> tuple[TreeChange, list[App | Pod]]:
    """Return the change from `old` to `new`, and the apps and pods that are new or changed in `new`."""
    change = TreeChange(previous=old.version)
    added: list[App | Pod] = []
    for before, after in _pair_differing_groups(old, new):
        old_node, new_node = _to_node(before), _to_node(after)
        # At least one of `before` and `after` exists. The final `or new` is never reached, but satisfies the type
        # checker.
        id = (after or before or new).id
        if old_node != new_node:
            change.groups[id] = old_node, new_node
        added += _diff_items(before.apps if before else {}, after.apps if after else {}, change.apps)
        added += _diff_items(before.pods if before else {}, after.pods if after else {}, change.pods)
    return change, added


def merge_changes(first: TreeChange, second: TreeChange) -> TreeChange:
    """Return a single change that has the same effect as two consecutive changes."""
    return TreeChange(
        previous=first.previous,
        apps=_merge_pairs(first.apps, second.apps),
        pods=_merge_pairs(first.pods, second.pods),
        groups=_merge_pairs(first.groups, second.groups),
    )


def _merge_pairs(first: Mapping[str, tuple[T, T]], second: Mapping[str, tuple[T, T]]) -> dict[str, tuple[T, T]]:
    """Merge two consecutive maps of (old, new) pairs, leaving out the ids that end up unchanged."""
    # For an id that is in both maps, take the old value from the first and the new value from the second.
    olds = {id: old for id, (old, _) in {**second, **first}.items()}
    news = {id: new for id, (_, new) in {**first, **second}.items()}
    return {id: (old, news[id]) for id, old in olds.items() if old != news[id]}


def assemble_tree(groups: Mapping[str, GroupNode], apps: Mapping[str, App], pods: Mapping[str, Pod]) -> Group:
    """Build a tree from its groups, apps and pods, which are given by id, and return its root."""
    apps_by_group: dict[str, dict[str, App]] = {}
    for id, app in apps.items():
        apps_by_group.setdefault(parent(id), {})[id] = app
    pods_by_group: dict[str, dict[str, Pod]] = {}
    for id, pod in pods.items():
        pods_by_group.setdefault(parent(id), {})[id] = pod

    subgroups_by_group: dict[str, dict[str, Group]] = {}

    def make_group(id: str, node: GroupNode) -> Group:
        return Group(
            id=id,
            apps=apps_by_group.get(id, {}),
            pods=pods_by_group.get(id, {}),
            groups=subgroups_by_group.get(id, {}),
            dependencies=node.dependencies,
            version=node.version,
        )

    # Build the deepest groups first, because a group can only be built from finished subgroups.
    for id in sorted((id for id in groups if id != ROOT), key=lambda id: id.count("/"), reverse=True):
        subgroups_by_group.setdefault(parent(id), {})[id] = make_group(id, groups[id])
    return make_group(ROOT, groups.get(ROOT, GroupNode()))


def _pair_differing_groups(old: Group | None, new: Group | None) -> Iterator[tuple[Group | None, Group | None]]:
    """Yield the old and the new form of each group that may have changed.

    The old or the new form is None if the group exists in only one tree. Trees are immutable, so a subtree that is the
    same Python object in both trees is unchanged, and is skipped.
    """
    if old is new:
        return
    yield old, new
    before = old.groups if old else {}
    after = new.groups if new else {}
    for id in before.keys() | after.keys():
        yield from _pair_differing_groups(before.get(id), after.get(id))


def _diff_items(
    old: Mapping[str, Item], new: Mapping[str, Item], changes: dict[str, tuple[str | None, str | None]]
) -> list[Item]:
    """Enter each added, changed or deleted app or pod into `changes`, and return the added and changed ones."""
    added = []
    for id in old.keys() | new.keys():
        before, after = old.get(id), new.get(id)
        if before is after:
            continue
        old_version = before.version if before else None
        new_version = after.version if after else None
        if old_version == new_version:
            continue

        changes[id] = old_version, new_version
        if after:
            added.append(after)
    return added


def _to_node(group: Group | None) -> GroupNode | None:
    return GroupNode(group.version, group.dependencies) if group else None


def set_or_delete(table: dict[str, T], id: str, value: T | None) -> None:
    if value is None:
        table.pop(id, None)
    else:
        table[id] = value
