"""Finds changes to apps and pods that would separate clients from their data.

There are two cases. First, an instance writes to a directory of its host, but may restart on another host. Second, a
VIP (a virtual IP) balances clients over instances that have data in persistent volumes. If a change adds an instance
with a new, empty volume to that VIP, some clients would no longer see the data. `marathon_model.review` runs these
checks, and shows each resulting `Notice` to the user.
"""

from __future__ import annotations

from collections.abc import Callable, Iterator
from functools import cached_property
from pathlib import PurePosixPath

from mesosctl.shared.marathon_model.answers.verdict import Code
from mesosctl.shared.marathon_model.app import App, Constraint
from mesosctl.shared.marathon_model.group import Group, RunSpec, collect_run_specs
from mesosctl.shared.marathon_model.mistakes.notice import Notice
from mesosctl.shared.marathon_model.names import vip_labels

_NOT_DATA = ("/dev", "/proc", "/sys", "/run", "/var/run")
"""Host directories for devices and runtime state. They contain no data that could be left behind."""


def check_host_paths(spec: RunSpec) -> Iterator[Notice]:
    """Yield a notice for each writable host directory that an instance would leave behind if it changed hosts."""
    # Persistent volumes and hostname constraints both keep an instance on its agent.
    if spec.resident or any(map(_pins_to_one_host, spec.constraints)):
        return

    for field, path in _list_writable_host_paths(spec):
        is_data = not path.endswith(".sock") and not any(map(PurePosixPath(path).is_relative_to, _NOT_DATA))
        if path.startswith("/") and is_data:
            message = f"what is written to {path} stays behind when an instance restarts on another agent"
            fix = "unless all agents share that path, use a persistent volume, which stays with its instance"
            yield Notice(Code.UNPINNED_HOST_PATH, field, message, fix)


def _list_writable_host_paths(spec: RunSpec) -> Iterator[tuple[str, str]]:
    """Yield the field and the host path of each volume that an app or a pod mounts for writing."""
    if isinstance(spec, App):
        for index, mount in enumerate(spec.volumes):
            if mount.hostPath and mount.mode == "RW":
                yield f"/container/volumes({index})/hostPath", mount.hostPath
        return

    writable_volumes = {use.name for container in spec.containers for use in container.volumeMounts if not use.readOnly}
    for index, volume in enumerate(spec.volumes):
        if volume.host and volume.name in writable_volumes:
            yield f"/volumes({index})/host", volume.host


def _pins_to_one_host(constraint: Constraint) -> bool:
    """Return whether a placement constraint allows only a single host."""
    if constraint.fieldName not in ("hostname", "@hostname") or not constraint.value:
        return False
    if constraint.operator == "LIKE":
        # A regular expression without special characters matches only one name. Dots are not counted as special,
        # because they are normal in host names.
        return set(constraint.value.replace("\\.", ".")).isdisjoint("|*+?[{\\")
    return constraint.operator in ("IS", "CLUSTER")


class DataBehindVips:
    """Warns when a change puts an empty volume behind a VIP that already serves data.

    `root` is the tree of groups before the change. `with_volumes` is a function that counts the instances of an app or
    a pod that already have volumes.
    """

    def __init__(self, root: Group, with_volumes: Callable[[RunSpec], int]) -> None:
        self._root = root
        self._count_instances_with_volumes = with_volumes

    def check_new_volumes(self, before: RunSpec | None, after: RunSpec) -> Iterator[Notice]:
        """Yield a notice for each VIP with existing data that would send clients to an instance with a new, empty
        volume.

        `before` and `after` are the old and the new definition. `before` is None for a new app or pod.
        """
        instances_with_volumes = self._count_instances_with_volumes(before) if before and before.resident else 0
        if not after.resident or after.instances <= instances_with_volumes:
            return

        for vip in _list_vips(after):
            owners = self._data_owners_by_vip.get(vip, [])
            if after.id in owners:
                message = f"each new instance gets an empty volume, and the VIP {vip} sends it a share of the clients"
                fix = "unless the instances replicate their data, give each its own app and VIP"
                yield Notice(Code.EMPTY_VOLUME, "/", message, fix)
            elif owners:
                message = f"the VIP {vip} serves the data of {owners[0]}, and would lead to a new, empty volume"
                fix = f"keep the id {owners[0]}, or choose another VIP; to rename an app, export and import its volume"
                yield Notice(Code.SPLIT_DATA, "/", message, fix)

    @cached_property
    def _data_owners_by_vip(self) -> dict[str, list[str]]:
        """For each VIP, the ids of the apps and pods behind it that already have persistent volumes."""
        owners: dict[str, list[str]] = {}
        for spec in collect_run_specs(self._root).values():
            if spec.resident and self._count_instances_with_volumes(spec):
                for vip in _list_vips(spec):
                    owners.setdefault(vip, []).append(spec.id)
        return owners


def _list_vips(spec: RunSpec) -> list[str]:
    """Return the VIPs of an app or a pod, each as `name:port`."""
    valid_vips, _error_messages = vip_labels(spec)
    return [f"{vip.name}:{vip.port}" for vip in valid_vips]
