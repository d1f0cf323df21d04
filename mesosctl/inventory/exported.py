"""Recognises an inventory that was written from Ansible's variables. Playbooks never read it, so they would undo what a
command changes only there."""

from __future__ import annotations

from collections.abc import Iterator
from pathlib import Path

from mesosctl.errors import RefusedError
from mesosctl.inventory.load import read_bytes
from mesosctl.model import DeclaredCluster

HEAD = "# Written from Ansible's variables by the playbook mesosctl.cluster.inventory, which brings it up to date.\n"


def is_exported(data: bytes) -> bool:
    return HEAD.strip().encode() in data.splitlines()


def reminder(before: DeclaredCluster, after: DeclaredCluster) -> str:
    """What the operator has to repeat in Ansible's inventory after a command has edited the exported one."""
    steps = "; ".join(_steps(before, after)) or "make the same change in mesosctl_cluster"
    return f"warning: playbooks do not read {after.path.name}. Before the next one runs, {steps}"


def require_lost_hosts(path: Path, present: str, new: str) -> None:
    """Raise RefusedError if a new export lacks lost hosts of the present one: the next command would unblock them."""
    kept = _lost_hosts(path, new)
    if dropped := [address for address in _lost_hosts(path, present) if address not in kept]:
        raise RefusedError(
            f"the file has {', '.join(dropped)} in lost_hosts and Ansible's variables do not, so it was left unchanged",
            where=str(path),
            fix=f"set {lost_hosts_setting((*kept, *dropped))}. If the block is no longer needed, delete the file",
        )


def lost_hosts_setting(addresses: tuple[str, ...]) -> str:
    quoted = (f'"{address}"' if ":" in address else address for address in addresses)
    return f"`lost_hosts: [{', '.join(quoted)}]` in mesosctl_cluster"


def _steps(before: DeclaredCluster, after: DeclaredCluster) -> Iterator[str]:
    for host in before.hosts:
        if not after.has_host(host.name):
            yield f"take {host.name} out of its groups"
    for host in after.hosts:
        if not before.has_host(host.name):
            yield f"add {host.name} to its groups, with the settings that it has in the file"
    if after.lost_hosts != before.lost_hosts:
        yield f"set {lost_hosts_setting(after.lost_hosts)}"


def _lost_hosts(path: Path, text: str) -> tuple[str, ...]:
    cluster = read_bytes(text.encode(), path, require_secrets=False).cluster
    return cluster.lost_hosts if cluster else ()
