"""Finds changes to apps and pods that would separate clients from their data.

There are two cases. First, an instance writes to a directory of its host, but may restart on another host. Second, a
VIP (a virtual IP) or the ingress balances clients over instances that have data in persistent volumes. If a change adds
an instance with a new, empty volume, some clients would no longer see the data. `marathon_model.review` runs these
checks, and shows each resulting `Notice` to the user.
"""

from __future__ import annotations

from collections.abc import Callable, Iterator
from functools import cached_property
from pathlib import PurePosixPath

from mesosctl.shared.marathon_model.answers.verdict import Code
from mesosctl.shared.marathon_model.app import App, Constraint
from mesosctl.shared.marathon_model.consequences import ClusterServices
from mesosctl.shared.marathon_model.group import Group, RunSpec, collect_run_specs
from mesosctl.shared.marathon_model.ingress import has_labels
from mesosctl.shared.marathon_model.mistakes.notice import Notice
from mesosctl.shared.marathon_model.names import list_valid_vips
from mesosctl.shared.marathon_model.own_labels import BY_RESTORE, SUSPENDED
from mesosctl.shared.marathon_model.succession import list_routes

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


class SharedData:
    """Finds changes that put an empty volume behind an address that already serves data.

    `root` is the tree of groups before the change. `with_volumes` is a function that counts the instances of an app or
    a pod that already have volumes.
    """

    def __init__(self, root: Group, services: ClusterServices, with_volumes: Callable[[RunSpec], int]) -> None:
        self._root = root
        self._services = services
        self._count_instances_with_volumes = with_volumes

    def check_new_volumes(self, before: RunSpec | None, after: RunSpec) -> Iterator[Notice]:
        """Yield a notice for each address with existing data that would send clients to a new, empty volume.

        `before` and `after` are the old and the new definition. `before` is None for a new app or pod.
        """
        instances_with_volumes = self._count_instances_with_volumes(before) if before and before.resident else 0
        if not after.resident or after.instances <= instances_with_volumes:
            return

        # An app that has had several instances is assumed to replicate its data. So is one that a restore brings back.
        was_single = before and instances_with_volumes == 1 and before.instances <= 1
        is_restored = before and before.labels.get(SUSPENDED) == BY_RESTORE
        if was_single and not is_restored and (address := next(self._list_shared_addresses(after), None)):
            message = f"each new instance would get an empty volume, and {address} would send it a share of the clients"
            fix = "unless the instances replicate their data, keep one instance"
            yield Notice(Code.SPLIT_DATA, "/", message, fix)

        for vip in _list_vips(after):
            owners = self._data_owners_by_vip.get(vip, [])
            if owners and after.id not in owners:
                message = f"the VIP {vip} serves the data of {owners[0]}, and would lead to a new, empty volume"
                fix = f"keep the id {owners[0]}, or choose another VIP; to rename an app, export and import its volume"
                yield Notice(Code.SPLIT_DATA, "/", message, fix)

    def _list_shared_addresses(self, spec: RunSpec) -> Iterator[str]:
        """Yield a description of each address that the definition asks for, and that leads to all its instances."""
        yield from (f"the VIP {vip}" for vip in _list_vips(spec))
        ingress = self._services.ingress
        if ingress and isinstance(spec, App) and has_labels(spec):
            yield from ("the ingress" for route in list_routes(spec) if ingress.serves(route))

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
    return [f"{vip.name}:{vip.port}" for vip in list_valid_vips(spec)]
