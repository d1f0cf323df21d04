"""Adapts the Marathon instances in a backup to the cluster's present state, before a restore writes the instances.

An instance's `goal` is "Running", "Stopped" or "Decommissioned" (being deleted). Since the backup was made, an
instance's persistent volumes may have moved or been lost. Lost volumes must be created again and "filled" with the data
from the backup, before any task starts on them.

An instance that needs filling is therefore written with a "hold": Marathon creates its volumes, but starts no task
until the restore releases the hold. The hold's `reason` is a text that identifies the backup, so an interrupted restore
can recognize its holds later. If the backup lacks the data of a lost volume, the instance gets the same hold as one
whose host was removed, and stays stopped after the restore.

In this module, `backup` is the state from the backup file, and `present` is the cluster's current state. `on_agents`
lists the volumes and tasks that the agents report.
"""

import json
import time
from collections.abc import Collection, Iterator, Mapping
from dataclasses import dataclass
from typing import Any

from msgspec.structs import replace

from mesosctl.operations.backup import trees
from mesosctl.operations.backup.contents import Contents, Data, Znode
from mesosctl.shared.marathon_model.answers.residents import LOST_VOLUME_HOLD

Record = Mapping[str, Any]
"""An instance as Marathon stores it. Its field `app` is a pair of the app's id and version."""
HOLD_REASON_PREFIX = "the restore of the backup made "
"""The beginning of the `reason` of every hold that a restore sets."""
IN_PROGRESS_FIELDS = ("hold", "move", "spare")
"""The fields of an instance that exist only while a command, such as a volume move, is working on the instance."""
PLACEMENT_FIELDS = ("agent", "reservation")
"""The fields that say where an instance and its volumes are."""
TASK_FIELDS = ("task", "others", "crashes")
"""The fields about an instance's current and earlier tasks."""


@dataclass(frozen=True, slots=True)
class OwnedVolume:
    """A persistent volume, as Marathon's state describes it."""

    app: str
    instance: str
    path: str
    id: str
    host: str
    """The agent's hostname."""


@dataclass(frozen=True, slots=True, kw_only=True)
class Filling:
    """Which instances a restore may fill with volume data from the backup."""

    reason: str = ""
    """The `reason` for the holds of the instances that are filled."""
    saved: Collection[str] = ()
    """The ids of the instances whose volumes are in the backup."""
    replaced: Collection[str] = ()
    """The ids of the saved instances that are filled even if their volumes still exist."""


def format_hold_reason(made: float) -> str:
    """Return the `reason` for the holds of a restore. `made` is the time of the backup, and identifies the backup."""
    return HOLD_REASON_PREFIX + time.strftime("%Y-%m-%d %H:%M:%S UTC", time.gmtime(made))


def list_volumes(data: Data) -> Iterator[OwnedVolume]:
    """Yield the volumes of all instances that are neither decommissioned nor waiting for a restore.

    This works only for the Marathon that mesosctl ships. The original Marathon stores its state in another format.
    """
    for _, id, instance in trees.iter_instances(data):
        if instance["goal"] != "Decommissioned" and _has_volumes(instance) and not awaits_restore(instance):
            for volume in instance["reservation"]["volumes"]:
                yield OwnedVolume(
                    app=instance["app"][0],
                    instance=id,
                    path=volume["path"],
                    id=volume["id"],
                    host=instance["agent"]["host"],
                )


def list_hosts_by_app(data: Data) -> dict[str, list[str]]:
    """Return, for each app, the agent hostname of every instance that should be running and is placed on an agent."""
    hosts: dict[str, list[str]] = {}
    for _, _, instance in trees.iter_instances(data):
        if instance["goal"] == "Running" and (host := (instance.get("agent") or {}).get("host")):
            hosts.setdefault(instance["app"][0], []).append(host)
    return hosts


def find_omitted_volumes(contents: Contents) -> list[OwnedVolume]:
    """Return the volumes that a backup's Marathon state lists, but whose data the backup does not include."""
    saved = {volume.id for volume in contents.volumes}
    return [volume for volume in list_volumes(contents.data) if volume.id not in saved] if contents.data else []


def find_apps_awaiting_restore(data: Data) -> dict[str, str]:
    """Return the app of each instance that is held because its volumes were lost, by the instance's id."""
    return {
        id: instance["app"][0]
        for _, id, instance in trees.iter_instances(data)
        if instance["goal"] != "Decommissioned" and awaits_restore(instance)
    }


def find_unfilled_instances(data: Data, reason: str = HOLD_REASON_PREFIX) -> set[str]:
    """Return the ids of the instances that a restore has put on hold.

    If `reason` is given, only the holds with that reason count. By default, the holds of all restores count.
    """
    return {id for _, id, instance in trees.iter_instances(data) if _get_hold_reason(instance).startswith(reason)}


def fit_instances(backup: Data, present: Data, on_agents: trees.OnAgents, filling: Filling) -> Data:
    """Return the backup with its instances adapted to the present cluster.

    If an instance has moved to other volumes since the backup, the result refers to its present volumes. An instance
    whose volumes are in the backup is put on hold for filling in three cases: its volumes are lost, an earlier restore
    left them unfilled, or `filling.replaced` lists the instance. An instance whose volumes are neither in the backup
    nor in the cluster is held until the operator restores it or starts it empty.
    """
    # Instances belong to Marathon's framework id in Mesos. If Marathon gets another id through the restore, its present
    # instances are of no use.
    is_same_framework = trees.choose_framework_id(backup, present, on_agents) == trees.find_framework_id(present)
    present_instances = {id: instance for _, id, instance in trees.iter_instances(present)} if is_same_framework else {}
    known_agents = trees.list_agent_ids(present)
    nodes = dict(backup.marathon)

    for path, id, stored in trees.iter_instances(backup):
        instance = _drop_fields(stored, *IN_PROGRESS_FIELDS)
        present_instance = present_instances.get(id, {})
        # An interrupted restore may have left the present volumes unfilled. Such volumes are usable only if this backup
        # has the data to fill them.
        is_unfilled = _get_hold_reason(present_instance).startswith((HOLD_REASON_PREFIX, LOST_VOLUME_HOLD))
        can_use_present_volumes = id in filling.saved or not is_unfilled
        if (
            _has_moved(stored, present_instance)
            and can_use_present_volumes
            and trees.can_stay(present_instance, known_agents, on_agents)
        ):
            instance = _move_to_present_place(instance, present_instance)
        elif id not in filling.saved and (held := next(filter(awaits_restore, (present_instance, stored)), None)):
            # Neither the backup nor the cluster has the instance's data, so it must not start.
            instance = {**_strip_placement(instance, present_instance), "hold": held["hold"]}

        is_lost = not trees.can_stay(instance, known_agents, on_agents)
        needs_filling = is_lost or is_unfilled or id in filling.replaced
        if id in filling.saved and needs_filling:
            if is_lost:
                instance = _strip_placement(instance, present_instance)
            instance = {**instance, "hold": {"reason": filling.reason}}
        elif is_lost and _has_volumes(instance) and instance["goal"] != "Decommissioned":
            # If the instance were left out, Marathon would replace it by one with empty volumes.
            hold = {"reason": LOST_VOLUME_HOLD, "host": instance["agent"]["host"]}
            instance = {**_strip_placement(instance, present_instance), "hold": hold}

        if instance != stored:
            nodes[path] = Znode(json.dumps(instance).encode())
    return replace(backup, marathon=nodes)


def awaits_restore(instance: Record) -> bool:
    """Return whether an instance is held because its volumes were lost."""
    return _get_hold_reason(instance) == LOST_VOLUME_HOLD


def _has_volumes(instance: Record) -> bool:
    """Return whether an instance has a confirmed reservation. An unconfirmed reservation may never have been made."""
    return bool((instance.get("reservation") or {}).get("confirmed"))


def _get_hold_reason(instance: Record) -> str:
    return str((instance.get("hold") or {}).get("reason", ""))


def _has_moved(instance: Record, present_instance: Record) -> bool:
    """Return whether the instance now has other volumes than in the backup.

    That happens if the instance has moved to another host, or if an earlier restore has filled new volumes.
    """
    return (
        _has_volumes(present_instance)
        and present_instance["goal"] != "Decommissioned"
        and (awaits_restore(instance) or present_instance["reservation"] != instance.get("reservation"))
    )


def _move_to_present_place(instance: Record, present_instance: Record) -> Record:
    """Return the backup's instance with its present agent and volumes.

    The present task is kept too, if the app's version and the instance's goal are the same as in the backup.
    """
    if (present_instance["app"], present_instance["goal"]) == (instance["app"], instance["goal"]):
        return _drop_fields(present_instance, *IN_PROGRESS_FIELDS)
    return {
        **_strip_placement(instance, present_instance),
        **{field: present_instance[field] for field in PLACEMENT_FIELDS},
    }


def _strip_placement(instance: Record, present_instance: Record) -> Record:
    """Return the instance without its agent, volumes and tasks, so that Marathon places it anew.

    The `incarnation` is a counter that is part of each task id. The counter is raised above both the saved and the
    present value, so that task ids stay unique.
    """
    return {
        **_drop_fields(instance, *PLACEMENT_FIELDS, *TASK_FIELDS),
        "condition": "Reserved" if instance["goal"] == "Stopped" else "Scheduled",
        "incarnation": max(instance["incarnation"], present_instance.get("incarnation", 0)) + 1,
    }


def _drop_fields(instance: Record, *fields: str) -> Record:
    return {field: value for field, value in instance.items() if field not in fields}
