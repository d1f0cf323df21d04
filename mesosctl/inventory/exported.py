"""Handles "exported" inventories, which a playbook generates from Ansible's variables for mesosctl to read.

Playbooks never read the exported file. So if a mesosctl command changes only that file, the next playbook would undo
the change. This module recognizes an exported file, and tells the operator which changes to repeat in Ansible's
inventory. In Ansible's inventory, the variable `mesosctl_cluster` has the cluster's settings.

The module also keeps a new export from dropping entries of `lost_hosts`. That key lists the addresses of former hosts.
The cluster must keep blocking those addresses.
"""

from collections.abc import Iterator
from pathlib import Path

from mesosctl.errors import RefusedError
from mesosctl.inventory.load import read_bytes
from mesosctl.model import DeclaredCluster

EXPORT_HEADER = (
    "# Written from Ansible's variables by the playbook mesosctl.cluster.inventory, which brings it up to date.\n"
)
"""The comment line that marks an exported inventory."""


def is_exported(data: bytes) -> bool:
    return EXPORT_HEADER.strip().encode() in data.splitlines()


def make_reminder(before: DeclaredCluster, after: DeclaredCluster) -> str:
    """Return a warning that lists what to repeat in Ansible's inventory.

    `before` and `after` are the cluster before and after a command has edited the exported file.
    """
    steps = "; ".join(_describe_changes(before, after)) or "make the same change in mesosctl_cluster"
    return f"warning: playbooks do not read {after.path.name}. Before the next one runs, {steps}"


def refuse_dropping_lost_hosts(path: Path, old_text: str, new_text: str) -> None:
    """Raise RefusedError if a new export lacks any address that the existing file has in `lost_hosts`.

    `old_text` is the existing file, and `new_text` is the new export. If such an export were written, the next command
    would unblock the dropped addresses.
    """
    kept = _read_lost_hosts(path, new_text)
    if dropped := [address for address in _read_lost_hosts(path, old_text) if address not in kept]:
        lost_hosts_setting = format_lost_hosts_setting((*kept, *dropped))
        raise RefusedError(
            f"the file has {', '.join(dropped)} in lost_hosts and Ansible's variables do not, so it was left unchanged",
            where=str(path),
            fix=f"set {lost_hosts_setting}. If the block is no longer needed, delete the file",
        )


def format_lost_hosts_setting(addresses: tuple[str, ...]) -> str:
    quoted = (f'"{address}"' if ":" in address else address for address in addresses)
    return f"`lost_hosts: [{', '.join(quoted)}]` in mesosctl_cluster"


def _describe_changes(before: DeclaredCluster, after: DeclaredCluster) -> Iterator[str]:
    for host in before.hosts:
        if not after.has_host(host.name):
            yield f"take {host.name} out of its groups"
    for host in after.hosts:
        if not before.has_host(host.name):
            yield f"add {host.name} to its groups, with the settings that it has in the file"
    if after.lost_hosts != before.lost_hosts:
        yield f"set {format_lost_hosts_setting(after.lost_hosts)}"


def _read_lost_hosts(path: Path, text: str) -> tuple[str, ...]:
    cluster = read_bytes(text.encode(), path, require_secrets=False).cluster
    return cluster.lost_hosts if cluster else ()
