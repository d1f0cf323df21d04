"""Marathon's core with apps that have persistent volumes."""

from __future__ import annotations

from typing import Any

import msgspec

from mesosctl.runtime.marathon.core.structs import Instance
from mesosctl.runtime.marathon.options import Options
from mesosctl.runtime.marathon.store.archive import Archive
from mesosctl.runtime.protocol.offers import Offer
from mesosctl.runtime.protocol.resources import Resource
from mesosctl.runtime.protocol.tasks import TaskInfo
from tests.helpers.runtime.marathon_core import World, offer

OPTIONS = Options(role="store", principal="marathon")
FRAMEWORK = "framework-1"
_Type = Offer.Operation.Type


def database(**fields: Any) -> dict[str, Any]:
    volume = {"containerPath": "data", "mode": "RW", "persistent": {"size": 64}}
    return {
        "id": "/db",
        "cmd": "run",
        "cpus": 1,
        "mem": 128,
        "container": {"type": "MESOS", "volumes": [volume]},
        **fields,
    }


class Site(World):
    """Agents that keep what is reserved on them."""

    def __init__(self, options: Options = OPTIONS, **more: Any) -> None:
        super().__init__(options, **more)
        self.marathon.on_connected(None, FRAMEWORK)
        self.reserved: dict[str, dict[str, tuple[Resource, ...]]] = {}
        """By host and label."""
        self._seen = 0

    def offer(self, host: str = "a1", **more: Any) -> list[TaskInfo]:
        """One offer of what is free on the host. Gives the tasks launched on it."""
        tasks = {task.id for each in self.marathon.instances() for task in each.tasks if not task.condition.terminal}
        used = {
            each.reservation.id
            for each in self.marathon.instances()
            if each.reservation and any(task.id in tasks for task in each.tasks)
        }
        kept = self.reserved.setdefault(host, {})
        plain = offer(host)
        self._seen += 1
        free = tuple(each for label, resources in kept.items() if label not in used for each in resources)
        made = msgspec.structs.replace(
            plain, id=msgspec.structs.replace(plain.id, value=f"s{self._seen}"), resources=(*plain.resources, *free)
        )
        before = len(self.effects.accepted)
        self.marathon.handle_offers([made])
        launched = []
        for operation in self.effects.accepted[before:]:
            match operation.type:
                case _Type.RESERVE if operation.reserve:
                    kept[label(operation.reserve.resources[0])] = operation.reserve.resources
                case _Type.CREATE if operation.create:
                    name = label(operation.create.volumes[0])
                    disks = [each for each in kept[name] if each.name == "disk"][-len(operation.create.volumes) :]
                    others = tuple(each for each in kept[name] if each not in disks)
                    kept[name] = (*others, *operation.create.volumes)
                case _Type.UNRESERVE if operation.unreserve:
                    del kept[label(operation.unreserve.resources[0])]
                case _Type.LAUNCH if operation.launch:
                    launched += operation.launch.task_infos
        return launched


def label(resource: Resource) -> str:
    assert resource.reservation
    assert resource.reservation.labels
    return next(each.value or "" for each in resource.reservation.labels.labels if each.key == "marathon_task_id")


def volume_of(task: TaskInfo) -> str:
    (id,) = [each.disk.persistence.id for each in task.resources if each.disk and each.disk.persistence]
    return id


def running(site: Site) -> Instance:
    (instance,) = site.running("/db")
    return instance


def deployed(**fields: Any) -> Site:
    site = Site()
    site.put(database(**fields))
    site.settle()
    assert not site.marathon.deployments
    return site


def next_leader(site: Site) -> Site:
    archive = Archive({}, 50)
    archive.record(site.effects.changes)
    leader = Site(snapshot=archive.snapshot(), start=site.clock.now() + 1, seed=len(site.effects.changes))
    leader.reserved, leader.effects.changes[:0] = site.reserved, site.effects.changes
    return leader
