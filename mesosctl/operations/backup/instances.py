"""Fits the instances of a backup to where their volumes are now, before a restore writes them.

Marathon gives a held instance volumes but no task. So one whose data come from the backup is written with a hold, which
names the backup and outlasts an interrupted restore, and is released when its volumes have been filled.
"""

from __future__ import annotations

import json
import time
from collections.abc import Collection, Iterator, Mapping, Sequence
from dataclasses import dataclass
from typing import Any

from msgspec.structs import replace

from mesosctl.operations.backup import trees
from mesosctl.operations.backup.contents import Contents, Data, UnsavedInstance, Znode

Record = Mapping[str, Any]
RESTORE = "the restore of the backup made "
IN_PROGRESS = ("hold", "move", "spare")
"""The fields of an instance that belong to a command that is at work."""
PLACE = ("agent", "reservation")
TASKS = ("task", "others", "crashes")


@dataclass(frozen=True, slots=True)
class OwnedVolume:
    """A volume as Marathon's state has it."""

    app: str
    instance: str
    path: str
    id: str
    host: str
    """The agent's hostname."""


@dataclass(frozen=True, slots=True, kw_only=True)
class Filling:
    """What a restore may fill."""

    reason: str = ""
    """That of its holds."""
    saved: Collection[str] = ()
    """The instances whose volumes the backup has."""
    replaced: Collection[str] = ()
    """Those of them that are filled even if their volumes still exist."""


def hold_reason(made: float) -> str:
    return RESTORE + time.strftime("%Y-%m-%d %H:%M:%S UTC", time.gmtime(made))


def volumes(data: Data) -> Iterator[OwnedVolume]:
    """The volumes of the bundled Marathon's instances."""
    for _, id, instance in trees.instances(data):
        if instance["goal"] != "Decommissioned" and _has_volumes(instance):
            for volume in instance["reservation"]["volumes"]:
                yield OwnedVolume(
                    app=instance["app"][0],
                    instance=id,
                    path=volume["path"],
                    id=volume["id"],
                    host=instance["agent"]["host"],
                )


def hosts_by_app(data: Data) -> dict[str, list[str]]:
    """The agent's hostname of each instance that is meant to run, and has a task or volumes."""
    hosts: dict[str, list[str]] = {}
    for _, _, instance in trees.instances(data):
        if instance["goal"] == "Running" and (host := (instance.get("agent") or {}).get("host")):
            hosts.setdefault(instance["app"][0], []).append(host)
    return hosts


def omitted(contents: Contents) -> list[OwnedVolume]:
    """The volumes whose data a backup lacks."""
    saved = {volume.id for volume in contents.volumes}
    return [volume for volume in volumes(contents.data) if volume.id not in saved] if contents.data else []


def starting_empty(
    unsaved: Sequence[UnsavedInstance], restored: Data, present: Data, on_agents: trees.OnAgents
) -> list[UnsavedInstance]:
    """Return those of the instances that a partial backup lacks which will find no volumes after its restore."""
    known = trees.agents(present)
    keeping = {
        id
        for _, id, instance in trees.instances(restored)
        if _has_volumes(instance) and trees.stays(instance, known, on_agents)
    }
    return [instance for instance in unsaved if instance.instance not in keeping]


def unfilled(data: Data, reason: str = RESTORE) -> set[str]:
    """The instances that are held for a restore; by default for any."""
    return {id for _, id, instance in trees.instances(data) if _held_for(instance).startswith(reason)}


def fitted(backup: Data, present: Data, on_agents: trees.OnAgents, filling: Filling) -> Data:
    """The backup, whose instances have their present volumes, and are held if those are to be filled."""
    is_same_framework = trees.framework_after(backup, present, on_agents) == trees.framework_id(present)
    current = {id: instance for _, id, instance in trees.instances(present)} if is_same_framework else {}
    known, nodes = trees.agents(present), dict(backup.marathon)
    for path, id, stored in trees.instances(backup):
        instance = _without(stored, *IN_PROGRESS)
        now = current.get(id, {})
        is_unfilled = _held_for(now).startswith(RESTORE)
        is_usable = id in filling.saved or not is_unfilled
        if _has_moved(instance, now) and is_usable and trees.stays(now, known, on_agents):
            instance = _at_present_place(instance, now)
        is_lost = not trees.stays(instance, known, on_agents)
        if id in filling.saved and (is_lost or is_unfilled or id in filling.replaced):
            instance = {**(_unplaced(instance, now) if is_lost else instance), "hold": {"reason": filling.reason}}
        if instance != stored:
            nodes[path] = Znode(json.dumps(instance).encode())
    return replace(backup, marathon=nodes)


def _has_volumes(instance: Record) -> bool:
    """An unconfirmed reservation may never have been made."""
    return bool((instance.get("reservation") or {}).get("confirmed"))


def _held_for(instance: Record) -> str:
    return str((instance.get("hold") or {}).get("reason", ""))


def _has_moved(instance: Record, now: Record) -> bool:
    """Whether it has other volumes by now: it has left a host, or an earlier restore has filled new ones."""
    return _has_volumes(now) and now["goal"] != "Decommissioned" and now["reservation"] != instance.get("reservation")


def _at_present_place(instance: Record, now: Record) -> Record:
    """Its present task stays if it runs the definition of the backup."""
    if (now["app"], now["goal"]) == (instance["app"], instance["goal"]):
        return _without(now, *IN_PROGRESS)
    return {**_unplaced(instance, now), **{field: now[field] for field in PLACE}}


def _unplaced(instance: Record, now: Record) -> Record:
    """Without a task and volumes. Its next task gets an id that none has had."""
    return {
        **_without(instance, *PLACE, *TASKS),
        "condition": "Reserved" if instance["goal"] == "Stopped" else "Scheduled",
        "incarnation": max(instance["incarnation"], now.get("incarnation", 0)) + 1,
    }


def _without(instance: Record, *fields: str) -> Record:
    return {field: value for field, value in instance.items() if field not in fields}
