"""The control groups of nested containers, which the isolators of the mesos containerizer keep."""

from __future__ import annotations

from collections.abc import Sequence
from contextlib import suppress

from mesosctl.runtime.agent.containerizer.base import Holding, Isolator, Json
from mesosctl.runtime.agent.containerizer.cgroups import group_name
from mesosctl.runtime.protocol.basics import ContainerID


class NestedGroups:
    def __init__(self, isolators: Sequence[Isolator] = ()) -> None:
        self._isolators = isolators

    def create(self, container_id: ContainerID, held: Holding | None) -> None:
        """Create the groups of a container, with limits of its own if `held` is given. Raises OSError."""
        for isolator in self._isolators:
            isolator.nest(_name(container_id), held)

    def directories(self, container_id: ContainerID) -> list[str]:
        """Return the groups that a new process of a container joins."""
        name = _name(container_id)
        return list(dict.fromkeys(path for isolator in self._isolators for path in isolator.cgroups(name)))

    def processes(self, container_id: ContainerID) -> set[int] | None:
        """Return all processes of a container, or None if it has no group of its own."""
        answers = (isolator.processes(_name(container_id)) for isolator in self._isolators)
        return next((pids for pids in answers if pids is not None), None)

    def usage(self, container_id: ContainerID) -> Json:
        """Return the fields of ResourceStatistics that the container's own groups have. Not for an event loop."""
        fields: Json = {}
        for isolator in self._isolators:
            with suppress(OSError):  # it shares its parent's
                fields |= isolator.usage(_name(container_id))
        return fields


def _name(container_id: ContainerID) -> str:
    ids = [container_id.value]
    while container_id.parent:
        container_id = container_id.parent
        ids.insert(0, container_id.value)
    return group_name(ids)
