"""Marathon's tree of groups, apps and pods, with functions to search it, change it and order its deployment.

An id is a path such as `/shop/web`. It is either absolute or relative to a group. A tree is immutable: a function that
changes it returns a new tree, which shares all unchanged objects with the old one.
"""

from __future__ import annotations

import re
from collections.abc import Collection, Iterable, Iterator
from operator import attrgetter
from typing import TypeAlias, TypeVar

import msgspec

from mesosctl.shared.marathon_model.app import App
from mesosctl.shared.marathon_model.pod import Pod

ROOT = "/"
_Item = TypeVar("_Item")
RunSpec: TypeAlias = App | Pod
"""The definition of an app or a pod. Marathon runs instances of these."""
_replace = msgspec.structs.replace
_NAME = re.compile(r"[a-z0-9]([a-z0-9.-]*[a-z0-9])?")


def make_absolute(id: str, base: str = ROOT) -> str:
    """Return the id as an absolute path without `.` and `..`. A relative id is resolved against the group `base`."""
    steps: list[str] = []
    path = id if id.startswith("/") else f"{base}/{id}"
    for step in path.split("/"):
        if step == "..":
            del steps[-1:]  # Unlike `pop`, this does nothing at the root.
        elif step not in ("", "."):
            steps.append(step)
    return "/" + "/".join(steps)


def parent(id: str) -> str:
    """Return the id of the group that directly contains this app, pod or group."""
    return id.rsplit("/", 1)[0] or ROOT


def is_below(group: str, id: str) -> bool:
    """Return whether an id is inside `group`, at any depth."""
    return id != group and id.startswith(group if group == ROOT else group + "/")


def child_of(group: str, id: str) -> str | None:
    """Return the id of the direct child of `group` that is or contains `id`, or None if `id` is outside the group.

    For the group `/a` and the id `/a/b/c`, the result is `/a/b`.
    """
    if not is_below(group, id):
        return None
    prefix = ROOT if group == ROOT else group + "/"
    child_name = id.removeprefix(prefix).partition("/")[0]
    return prefix + child_name


def is_well_formed(id: str) -> bool:
    """Return whether each segment of an absolute or relative id is a valid name, `.` or `..`.

    A name consists of digits, lower-case letters, dots and dashes. It cannot begin or end with a dot or a dash.
    """
    return all(step in ("", ".", "..") or _NAME.fullmatch(step) for step in id.split("/"))


class Group(msgspec.Struct, frozen=True):
    """A group of apps, pods and other groups. The root of the tree is the group `/`."""

    id: str = "/"
    apps: dict[str, App] = {}
    pods: dict[str, Pod] = {}
    groups: dict[str, Group] = {}
    """The direct subgroups. Like `apps` and `pods`, they are keyed by absolute id."""
    dependencies: tuple[str, ...] = ()
    """Ids of the groups and apps that must be up before anything in this group is started."""
    version: str = ""


def walk(group: Group) -> Iterator[Group]:
    """Yield the group and all groups below it, parents first."""
    yield group
    for subgroup in group.groups.values():
        yield from walk(subgroup)


def collect_apps(group: Group) -> dict[str, App]:
    """Return all apps in the group and below it, by id."""
    return {id: app for subgroup in walk(group) for id, app in subgroup.apps.items()}


def collect_pods(group: Group) -> dict[str, Pod]:
    """Return all pods in the group and below it, by id."""
    return {id: pod for subgroup in walk(group) for id, pod in subgroup.pods.items()}


def collect_run_specs(group: Group) -> dict[str, RunSpec]:
    """Return all apps and pods in the group and below it, by id."""
    return {**collect_apps(group), **collect_pods(group)}


def find_spec(root: Group, id: str) -> RunSpec | None:
    """Return the app or pod with this id, or None."""
    return find_app(root, id) or find_pod(root, id)


def with_instances(spec: RunSpec, count: int) -> RunSpec:
    """Return a copy of the app or pod with another number of instances."""
    if isinstance(spec, Pod):
        return _replace(spec, scaling=_replace(spec.scaling, instances=count))
    return _replace(spec, instances=count)


def find_group(root: Group, id: str) -> Group | None:
    """Return the group with this id, which may be `root` itself, or None."""
    while root.id != id:
        child_id = child_of(root.id, id)
        subgroup = root.groups.get(child_id) if child_id else None
        if subgroup is None:
            return None
        root = subgroup
    return root


def find_app(root: Group, id: str) -> App | None:
    group = find_group(root, parent(id))
    return group.apps.get(id) if group else None


def find_pod(root: Group, id: str) -> Pod | None:
    group = find_group(root, parent(id))
    return group.pods.get(id) if group else None


def put(root: Group, item: App | Pod | Group) -> Group:
    """Return the tree with this app, pod or group added, or replaced if its id exists already.

    Missing parent groups are created.
    """
    if item.id == root.id and isinstance(item, Group):
        return item

    if parent(item.id) != root.id:
        child_id = child_of(root.id, item.id)
        if child_id is None:
            raise ValueError(f"{item.id} is not below {root.id}")
        subgroup = put(root.groups.get(child_id) or Group(child_id, version=item.version), item)
        return _replace(root, groups={**root.groups, child_id: subgroup})

    if isinstance(item, App):
        return _replace(root, apps={**root.apps, item.id: item})
    if isinstance(item, Pod):
        return _replace(root, pods={**root.pods, item.id: item})
    return _replace(root, groups={**root.groups, item.id: item})


def put_all(root: Group, specs: Iterable[RunSpec]) -> Group:
    """Return the tree with all these apps and pods added or replaced. Missing parent groups are created.

    Unlike repeated calls of `put`, this copies each group only once. Raise ValueError if an id is not below `root`.
    """
    own_apps, own_pods = dict(root.apps), dict(root.pods)
    specs_by_subgroup: dict[str, list[RunSpec]] = {}
    for spec in specs:
        child_id = child_of(root.id, spec.id)
        if child_id is None:
            raise ValueError(f"{spec.id} is not below {root.id}")
        if child_id != spec.id:
            specs_by_subgroup.setdefault(child_id, []).append(spec)
        elif isinstance(spec, App):
            own_apps[spec.id] = spec
        else:
            own_pods[spec.id] = spec

    changed_groups = {
        id: put_all(root.groups.get(id) or Group(id, version=members[0].version), members)
        for id, members in specs_by_subgroup.items()
    }
    return _replace(root, apps=own_apps, pods=own_pods, groups=root.groups | changed_groups)


def find_touched_specs(old: Group, new: Group) -> dict[str, tuple[RunSpec | None, RunSpec | None]]:
    """Return the old and the new definition of each app and pod that may differ between two trees, by id.

    None stands for a definition that is missing from that tree. Definitions are compared only by identity (`is`), so
    the result may include a pair of definitions that are equal.
    """
    before, after = dict(_find_unshared_specs(old, new)), dict(_find_unshared_specs(new, old))
    return {id: (before.get(id), after.get(id)) for id in sorted(before.keys() | after.keys())}


def _find_unshared_specs(group: Group, other: Group) -> Iterator[tuple[str, RunSpec]]:
    """Yield the id and the definition of each app and pod below `group`, unless `other` has the very same object."""
    if group is not other:
        yield from ((id, app) for id, app in group.apps.items() if id not in other.apps or other.apps[id] is not app)
        yield from ((id, pod) for id, pod in group.pods.items() if id not in other.pods or other.pods[id] is not pod)
        for id, child in group.groups.items():
            yield from _find_unshared_specs(child, other.groups.get(id) or Group(id))


def remove(root: Group, id: str) -> Group:
    """Return the tree without the app, pod or group with this id. Removing the root leaves an empty group."""
    return Group(root.id) if id == root.id else remove_all(root, [id])


def remove_all(root: Group, ids: Collection[str]) -> Group:
    """Return the tree without the apps, pods and groups with these ids, copying each group only once."""
    direct_ids: set[str] = set()
    ids_by_subgroup: dict[str, list[str]] = {}
    for id in ids:
        child_id = child_of(root.id, id)
        if child_id == id:
            direct_ids.add(id)
        elif child_id and child_id in root.groups:
            ids_by_subgroup.setdefault(child_id, []).append(id)
    if not direct_ids and not ids_by_subgroup:
        return root

    groups = root.groups | {
        child_id: remove_all(root.groups[child_id], inner_ids) for child_id, inner_ids in ids_by_subgroup.items()
    }
    return _replace(
        root,
        apps=_without(root.apps, direct_ids),
        pods=_without(root.pods, direct_ids),
        groups=_without(groups, direct_ids),
    )


def _without(items: dict[str, _Item], ids: set[str]) -> dict[str, _Item]:
    return {id: item for id, item in items.items() if id not in ids}


# Dependencies. Everything in a group inherits the group's dependencies. To depend on a group means to depend on
# everything in that group. Pods cannot declare dependencies of their own.


def resolve_dependencies(root: Group) -> dict[str, frozenset[str]]:
    """Return, for each app and pod, the ids of the apps and pods that it must wait for.

    Dependencies that are inherited from enclosing groups are included. A dependency on a group is expanded to
    everything in that group. Unknown ids are ignored, as in the original Marathon.
    """
    declared_by_id = {id: frozenset(app.dependencies) for id, app in collect_apps(root).items()}
    declared_by_id.update((id, frozenset()) for id in collect_pods(root))
    for group in walk(root):
        if group.dependencies:
            for id in (*collect_apps(group), *collect_pods(group)):
                declared_by_id[id] |= frozenset(group.dependencies)

    # A "target" is an id in a list of `dependencies`. Many apps have the same targets. To save time, expand each target
    # to its apps and pods only once, and also each distinct set of targets.
    all_targets = {target for targets in declared_by_id.values() for target in targets}
    members_by_target = {target: _expand_dependency(root, target) for target in all_targets}
    members_by_target_set = {
        targets: frozenset(member for target in targets for member in members_by_target[target])
        for targets in set(declared_by_id.values())
    }
    return {id: members_by_target_set[targets] for id, targets in declared_by_id.items()}


def dependency_order(root: Group) -> list[tuple[str, ...]]:
    """Return the ids of all apps and pods in batches, in the order in which they must be deployed.

    The members of one batch may be deployed together. An app is left out if it is in a dependency cycle, or depends on
    an app in a cycle. `find_dependency_cycle` reports the cycles.
    """
    if not _has_dependencies(root):
        ids = tuple(collect_run_specs(root))
        return [ids] if ids else []
    return _sort_topologically(resolve_dependencies(root))


def find_dependency_cycle(root: Group) -> list[str]:
    """Return the sorted ids of the apps that wait for each other, or an empty list if all apps can be started."""
    if not _has_dependencies(root):
        return []

    waits_for = resolve_dependencies(root)
    startable = {id for batch in _sort_topologically(waits_for) for id in batch}
    stuck = {id: waits_for[id] - startable for id in waits_for.keys() - startable}

    # An app may be stuck only because it waits for a cycle, without being part of the cycle. In a cycle, every app is
    # waited for by another stuck app. So repeatedly drop the apps that no stuck app waits for.
    while not_waited_for := stuck.keys() - {other for others in stuck.values() for other in others}:
        stuck = {id: others for id, others in stuck.items() if id not in not_waited_for}
    return sorted(stuck)


def _has_dependencies(root: Group) -> bool:
    get_dependencies = attrgetter("dependencies")
    return any(group.dependencies or any(map(get_dependencies, group.apps.values())) for group in walk(root))


def _sort_topologically(waits_for: dict[str, frozenset[str]]) -> list[tuple[str, ...]]:
    """Return the ids in batches, so that each id comes in a later batch than all ids that it waits for.

    This is Kahn's algorithm. Ids that are in a cycle, or depend on a cycle, never become ready and are left out.
    """
    unmet_counts = {id: len(others) for id, others in waits_for.items()}
    dependents: dict[str, list[str]] = {}
    for id, others in waits_for.items():
        for other in others:
            dependents.setdefault(other, []).append(id)

    order = []
    ready = tuple(id for id, count in unmet_counts.items() if not count)
    while ready:
        order.append(ready)
        freed = []
        for dependent in (dependent for id in ready for dependent in dependents.get(id, ())):
            unmet_counts[dependent] -= 1
            if not unmet_counts[dependent]:
                freed.append(dependent)
        ready = tuple(freed)
    return order


def _expand_dependency(root: Group, id: str) -> tuple[str, ...]:
    """Return the ids of the apps and pods that a dependency on this id stands for, or nothing if the id is unknown."""
    if find_spec(root, id):
        return (id,)
    group = find_group(root, id)
    return tuple(collect_run_specs(group)) if group else ()
