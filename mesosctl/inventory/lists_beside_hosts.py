"""Applies the lists of roles, such as `monitors`, in an inventory that also has the mapping `hosts`.

Such a list only adds its role. An entry is the name or address of a host in the mapping, or else a further host.
"""

from collections.abc import Mapping
from dataclasses import replace
from typing import Any, NamedTuple

from mesosctl.errors import Severity
from mesosctl.inventory import lists
from mesosctl.inventory.spec_lists import LISTS, ROLES_ON_MASTERS
from mesosctl.model import Role, Ssh
from mesosctl.settings.host_entry import HostEntry
from mesosctl.settings.kinds import Wrong
from mesosctl.settings.reader import ANY, SettingsReader


class _MappedHost(NamedTuple):
    """A host of the mapping `hosts`."""

    name: str
    address: str
    ssh: Ssh


def add_listed_roles(
    mapped: Mapping[str, dict[str, Any]], values: dict[str, Any], reader: SettingsReader
) -> dict[str, dict[str, Any]]:
    """Remove the lists from an inventory's values, and return the `mapped` hosts with what the lists add to them."""
    hosts = {name: dict(host_values) for name, host_values in mapped.items()}
    index = _index_hosts(mapped, values.get("ssh", Ssh()))

    further: list[lists.Mention] = []
    for mention in lists.pop_mentions(values, reader):
        try:
            name = _find_host_name(mention.entry, index)
        except Wrong as wrong:
            reader.error(mention.mark, wrong.message, expected=wrong.expected)
            reader.invalidate(("hosts", ANY))
            continue
        if name:
            hosts[name]["roles"] = (*hosts[name].get("roles", ()), mention.role)
        else:
            further.append(mention)

    hosts = lists.add_mentioned_hosts(hosts, further, reader, roles_on_masters=())
    if _has_role(hosts, Role.MASTER) and not _has_role(mapped, Role.MASTER):
        _warn_of_missing_default_roles(hosts, reader)
    return hosts


def _index_hosts(mapped: Mapping[str, dict[str, Any]], shared_ssh: Ssh) -> dict[str, list[_MappedHost]]:
    """Return the hosts by their names and addresses, in lower case. The hosts behind a gateway share an address."""
    index: dict[str, list[_MappedHost]] = {}
    for name, host_values in mapped.items():
        host = _MappedHost(name, host_values.get("address", name), replace(shared_ssh, **host_values.get("ssh", {})))
        for word in {word.lower() for word in (name, host.address, host.ssh.address) if word}:
            index.setdefault(word, []).append(host)
    return index


def _find_host_name(entry: HostEntry, index: Mapping[str, list[_MappedHost]]) -> str | None:
    """Return the name of the mapped host that an entry stands for, or None if the entry is a further host.

    Raise `Wrong` if the entry is ambiguous, or contradicts the mapping.
    """
    candidates = index.get(entry.destination.lower()) or index.get(entry.address.lower())
    if not candidates:
        return None
    if len(candidates) > 1:
        names = ", ".join(host.name for host in candidates)
        candidates = [host for host in candidates if host.ssh.port == entry.port]
        if len(candidates) != 1:
            raise Wrong(f"{entry.address} leads to several hosts", expected=f"one of {names}")

    [host] = candidates
    # An `ssh.address` may have a port of its own.
    port = entry.port if entry.destination == host.ssh.address else host.ssh.port
    for part, declared in (("name", host.name), ("user", host.ssh.user), ("port", port)):
        if (listed := getattr(entry, part)) not in (None, declared):
            raise Wrong(
                f"{entry.address} has the {part} {listed} here, but {declared} in `hosts`",
                expected=f"just `{host.name}`; to change its {part}, edit it in `hosts`",
            )
    return host.name


def _has_role(hosts: Mapping[str, dict[str, Any]], role: Role) -> bool:
    return any(role in host_values.get("roles", ()) for host_values in hosts.values())


def _warn_of_missing_default_roles(hosts: Mapping[str, dict[str, Any]], reader: SettingsReader) -> None:
    """Warn an operator who has added `hosts` to a file of lists that the masters have lost ZooKeeper or Marathon."""
    for role in ROLES_ON_MASTERS:
        if not _has_role(hosts, role) and not reader.has_value((LISTS[role],)):
            reader.report_at_path(
                ("masters",),
                f"no host has the role {role}: in a file with `hosts`, this list adds only the role master",
                involved=(("hosts", ANY),),
                severity=Severity.WARNING,
                expected=f"the list `{LISTS[role]}` too, which may be empty",
            )
