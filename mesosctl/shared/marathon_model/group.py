"""The tree of groups, apps and pods: ids, look-up, changes and dependencies.

A tree is never changed: functions return a new one, which shares everything that is the same. Ids are paths such as
`/group/app`, absolute or relative to a group.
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
"""An app or a pod: what instances run."""
_replace = msgspec.structs.replace
_NAME = re.compile(r"[a-z0-9]([a-z0-9.-]*[a-z0-9])?")


def absolute(id: str, base: str = ROOT) -> str:
    """The id as an absolute path without `.` and `..`; a relative one starts from `base`."""
    steps: list[str] = []
    for step in (id if id.startswith("/") else f"{base}/{id}").split("/"):
        if step == "..":
            del steps[-1:]
        elif step not in ("", "."):
            steps.append(step)
    return "/" + "/".join(steps)


def parent(id: str) -> str:
    """The id of the group that an app, pod or group is in."""
    return id.rsplit("/", 1)[0] or ROOT


def below(group: str, id: str) -> bool:
    """Whether an id is in that group or in a group below it."""
    return id != group and id.startswith(group if group == ROOT else group + "/")


def child_of(group: str, id: str) -> str | None:
    """The id of the group's direct child on the way to `id`: from `/a` to `/a/b/c` it is `/a/b`."""
    if not below(group, id):
        return None
    base = "" if group == ROOT else group
    return base + "/" + id[len(base) + 1 :].split("/", 1)[0]


def well_formed(id: str) -> bool:
    """Whether each step of an id, absolute or relative, is a valid name: digits, lower-case letters, and, except at its
    ends, dots and dashes. Relative ids may have `..`."""
    return all(step in ("", ".", "..") or _NAME.fullmatch(step) for step in id.split("/"))


class Group(msgspec.Struct, frozen=True):
    """A group. The tree's root is the group `/`."""

    id: str = "/"
    apps: dict[str, App] = {}
    pods: dict[str, Pod] = {}
    groups: dict[str, Group] = {}
    """All three by absolute id."""
    dependencies: tuple[str, ...] = ()
    """Ids of the groups and apps that must be up before anything in this group is started."""
    version: str = ""


def walk(group: Group) -> Iterator[Group]:
    """The group and all groups below it, parents first."""
    yield group
    for below in group.groups.values():
        yield from walk(below)


def apps(group: Group) -> dict[str, App]:
    """All apps in the group and below it, by id."""
    return {id: app for below in walk(group) for id, app in below.apps.items()}


def pods(group: Group) -> dict[str, Pod]:
    """All pods in the group and below it, by id."""
    return {id: pod for below in walk(group) for id, pod in below.pods.items()}


def run_specs(group: Group) -> dict[str, RunSpec]:
    """All apps and pods in the group and below it, by id."""
    return {**apps(group), **pods(group)}


def find_spec(root: Group, id: str) -> RunSpec | None:
    """The app or pod with this id."""
    return find_app(root, id) or find_pod(root, id)


def with_instances(spec: RunSpec, count: int) -> RunSpec:
    """The app or pod with another number of instances."""
    if isinstance(spec, Pod):
        return _replace(spec, scaling=_replace(spec.scaling, instances=count))
    return _replace(spec, instances=count)


def find_group(root: Group, id: str) -> Group | None:
    """The group with this id, at `root` or below it."""
    while root.id != id:
        step = child_of(root.id, id)
        below = root.groups.get(step) if step else None
        if below is None:
            return None
        root = below
    return root


def find_app(root: Group, id: str) -> App | None:
    """The app with this id."""
    group = find_group(root, parent(id))
    return group.apps.get(id) if group else None


def find_pod(root: Group, id: str) -> Pod | None:
    """The pod with this id."""
    group = find_group(root, parent(id))
    return group.pods.get(id) if group else None


def put(root: Group, item: App | Pod | Group) -> Group:
    """The tree with this app, pod or group, in place of an older one. Missing groups above it are created."""
    if item.id == root.id and isinstance(item, Group):
        return item
    if parent(item.id) != root.id:
        step = child_of(root.id, item.id)
        if step is None:
            raise ValueError(f"{item.id} is not below {root.id}")
        below = put(root.groups.get(step) or Group(step, version=item.version), item)
        return _replace(root, groups={**root.groups, step: below})
    if isinstance(item, App):
        return _replace(root, apps={**root.apps, item.id: item})
    if isinstance(item, Pod):
        return _replace(root, pods={**root.pods, item.id: item})
    return _replace(root, groups={**root.groups, item.id: item})


def put_all(root: Group, specs: Iterable[RunSpec]) -> Group:
    """The same for many apps and pods below `root`, without copying a group once for each of them."""
    own_apps, own_pods = dict(root.apps), dict(root.pods)
    deeper: dict[str, list[RunSpec]] = {}
    for spec in specs:
        step = child_of(root.id, spec.id)
        if step is None:
            raise ValueError(f"{spec.id} is not below {root.id}")
        if step != spec.id:
            deeper.setdefault(step, []).append(spec)
        elif isinstance(spec, App):
            own_apps[spec.id] = spec
        else:
            own_pods[spec.id] = spec
    changed = {
        id: put_all(root.groups.get(id) or Group(id, version=members[0].version), members)
        for id, members in deeper.items()
    }
    return _replace(root, apps=own_apps, pods=own_pods, groups=root.groups | changed)


def touched(old: Group, new: Group) -> dict[str, tuple[RunSpec | None, RunSpec | None]]:
    """The apps and pods that two trees do not share, by id, before and after. They may still be equal."""
    before, after = dict(_unshared(old, new)), dict(_unshared(new, old))
    return {id: (before.get(id), after.get(id)) for id in sorted(before.keys() | after.keys())}


def _unshared(group: Group, other: Group) -> Iterator[tuple[str, RunSpec]]:
    """The apps and pods of a tree that are not the same objects in another tree."""
    if group is not other:
        yield from ((id, app) for id, app in group.apps.items() if id not in other.apps or other.apps[id] is not app)
        yield from ((id, pod) for id, pod in group.pods.items() if id not in other.pods or other.pods[id] is not pod)
        for id, child in group.groups.items():
            yield from _unshared(child, other.groups.get(id) or Group(id))


def remove(root: Group, id: str) -> Group:
    """The tree without the app, pod or group with this id."""
    return Group(root.id) if id == root.id else remove_all(root, [id])


def remove_all(root: Group, ids: Collection[str]) -> Group:
    """The same for many ids below `root`, without copying a group once for each of them."""
    own, deeper = set[str](), dict[str, list[str]]()
    for id in ids:
        step = child_of(root.id, id)
        if step == id:
            own.add(id)
        elif step and step in root.groups:
            deeper.setdefault(step, []).append(id)
    if not own and not deeper:
        return root
    groups = root.groups | {step: remove_all(root.groups[step], inside) for step, inside in deeper.items()}
    return _replace(root, apps=_without(root.apps, own), pods=_without(root.pods, own), groups=_without(groups, own))


def _without(items: dict[str, _Item], ids: set[str]) -> dict[str, _Item]:
    return {id: item for id, item in items.items() if id not in ids}


# Dependencies. If a group depends on something, so does everything in it; and to depend on a group means to depend on
# everything in it. Pods have no dependencies of their own.


def dependencies(root: Group) -> dict[str, frozenset[str]]:
    """For each app, the apps that it waits for. Unknown ids are ignored, as Marathon does."""
    ids_of = {id: frozenset(app.dependencies) for id, app in apps(root).items()}
    ids_of.update((id, frozenset()) for id in pods(root))
    for group in walk(root):
        if group.dependencies:
            for id in (*apps(group), *pods(group)):
                ids_of[id] |= frozenset(group.dependencies)
    targets = {target for ids in ids_of.values() for target in ids}
    members = {target: _members(root, target) for target in targets}
    resolved = {ids: frozenset(other for target in ids for other in members[target]) for ids in set(ids_of.values())}
    return {id: resolved[ids] for id, ids in ids_of.items()}


def dependency_order(root: Group) -> list[tuple[str, ...]]:
    """The ids of all apps in the order of their deployment; those that may be deployed together share a tuple.

    Apps in a cycle are left out; `cycle` finds them.
    """
    if not _has_dependencies(root):
        ids = tuple(run_specs(root))
        return [ids] if ids else []
    return _order(dependencies(root))


def cycle(root: Group) -> list[str]:
    """The ids of apps that wait for each other, sorted; empty if all can be started."""
    if not _has_dependencies(root):
        return []
    waits_for = dependencies(root)
    done = {id for together in _order(waits_for) for id in together}
    stuck = {id: waits_for[id] - done for id in waits_for.keys() - done}
    while free := stuck.keys() - {other for others in stuck.values() for other in others}:
        stuck = {id: others for id, others in stuck.items() if id not in free}
    return sorted(stuck)


def _has_dependencies(root: Group) -> bool:
    declared = attrgetter("dependencies")
    return any(group.dependencies or any(map(declared, group.apps.values())) for group in walk(root))


def _order(waits_for: dict[str, frozenset[str]]) -> list[tuple[str, ...]]:
    missing = {id: len(others) for id, others in waits_for.items()}
    followers: dict[str, list[str]] = {}
    for id, others in waits_for.items():
        for other in others:
            followers.setdefault(other, []).append(id)
    order = []
    ready = tuple(id for id, count in missing.items() if not count)
    while ready:
        order.append(ready)
        freed = []
        for follower in (follower for id in ready for follower in followers.get(id, ())):
            missing[follower] -= 1
            if not missing[follower]:
                freed.append(follower)
        ready = tuple(freed)
    return order


def _members(root: Group, id: str) -> tuple[str, ...]:
    """The apps and pods that a dependency on this id stands for."""
    if find_spec(root, id):
        return (id,)
    group = find_group(root, id)
    return tuple(run_specs(group)) if group else ()
