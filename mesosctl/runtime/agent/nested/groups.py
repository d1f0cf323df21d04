"""Creates and reads the control groups (cgroups) of nested containers.

The groups are managed by the isolators of the Mesos containerizer, each of which enforces one kind of limit, such as
CPU or memory. This module passes each request to all isolators and combines their answers.
"""

from __future__ import annotations

from collections.abc import Sequence
from contextlib import suppress

from mesosctl.runtime.agent.containerizer.base import AllocatedResources, Isolator, Json
from mesosctl.runtime.agent.containerizer.cgroups import NESTED
from mesosctl.runtime.protocol.basics import ContainerID


class NestedGroups:
    """Access to the control groups of nested containers. If there are no isolators, containers have no groups."""

    def __init__(self, isolators: Sequence[Isolator] = ()) -> None:
        self._isolators = isolators

    def create(self, container_id: ContainerID, own_limits: AllocatedResources | None) -> None:
        """Create the groups of a container. Raises OSError.

        `own_limits` has the container's CPUs and memory. It is None if the container has no limits of its own, and
        shares its parent's.
        """
        for isolator in self._isolators:
            isolator.prepare_nested(_make_group_name(container_id), own_limits)

    def directories(self, container_id: ContainerID) -> list[str]:
        """Return the directories of the control groups that a new process of a container must join."""
        name = _make_group_name(container_id)
        return list(dict.fromkeys(path for isolator in self._isolators for path in isolator.list_cgroups(name)))

    def processes(self, container_id: ContainerID) -> set[int] | None:
        """Return the pids of all processes of a container, or None if the container has no group of its own."""
        answers = (isolator.list_processes(_make_group_name(container_id)) for isolator in self._isolators)
        return next((pids for pids in answers if pids is not None), None)

    def usage(self, container_id: ContainerID) -> Json:
        """Return the fields of ResourceStatistics that can be read from the container's own control groups.

        This blocks, so do not call it on the event loop.
        """
        fields: Json = {}
        for isolator in self._isolators:
            with suppress(OSError):  # the container has no such group of its own, and shares its parent's
                fields |= isolator.read_usage(_make_group_name(container_id))
        return fields


def _make_group_name(container_id: ContainerID) -> str:
    """Return the name of a container's control group, such as `PARENT/nested-CHILD`."""
    if container_id.parent is None:
        return container_id.value
    return f"{_make_group_name(container_id.parent)}/{NESTED}{container_id.value}"
