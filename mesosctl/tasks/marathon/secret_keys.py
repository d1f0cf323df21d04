"""Manages the file with the keys that Marathon uses to encrypt the secrets of apps (`--secret_keys`).

Marathon reads the file each time it needs a key, so a change restarts nothing.
"""

from mesosctl.facts import Facts
from mesosctl.model import Cluster, Host, Role
from mesosctl.model.secret_keys import FILE, format_keys, merge_keys
from mesosctl.resources.types import File, FileReverted, Resource
from mesosctl.tasks.common import configuration_directory


def are_used(cluster: Cluster) -> bool:
    return cluster.marathon.secrets


def build_flags(cluster: Cluster) -> dict[str, str]:
    return {"secret_keys": _path(cluster)} if are_used(cluster) else {}


def resources(cluster: Cluster, host: Host, facts: Facts) -> list[Resource]:
    """Return the file of keys for a Marathon host, or its removal from a host that no longer has that role.

    Keys are only ever added to the file. The file is removed only together with Marathon, and only if the control
    machine has a copy of every key in it.
    """
    keys_on_host = facts.mesos.secret_keys
    if not host.has(Role.MARATHON):
        is_backed_up = keys_on_host and set(keys_on_host) <= set(cluster.secret_keys)
        return [FileReverted(path=_path(cluster))] if is_backed_up else []

    keys = merge_keys(keys_on_host, cluster.secret_keys if are_used(cluster) else ())
    if not keys:
        return []
    return [File(path=_path(cluster), content=format_keys(keys), mode="0600", secret=True, reread_by=("marathon",))]


def _path(cluster: Cluster) -> str:
    return f"{configuration_directory(cluster)}/{FILE}"
