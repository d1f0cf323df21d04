"""Declares the top-level keys of an inventory that list hosts by role, such as `masters` and `agents`.

Most keys are declared on the fields of the class `DeclaredCluster`. These keys have no fields, because the lists are
converted to the cluster's hosts while the file is read. This module also finds the keys in a parsed YAML document,
under any of their accepted spellings.
"""

import re
from collections.abc import Mapping
from typing import Any

from mesosctl.model import Role
from mesosctl.settings import host_entry, nodes
from mesosctl.settings.fields import Key
from mesosctl.settings.host_entry import SYNTAX, HostEntry, HostEntryKind
from mesosctl.settings.kinds import ListOf
from mesosctl.settings.reader import INVALID, KeyPath, SettingsReader
from mesosctl.support.user_files import MAX_HOSTS

LISTS = {
    Role.MASTER: "masters",
    Role.ZOOKEEPER: "zookeepers",
    Role.AGENT: "agents",
    Role.MARATHON: "marathons",
    Role.INGRESS: "ingresses",
    Role.MONITORING: "monitors",
}
"""The name of the key that lists the hosts of each role."""
ROLES_ON_MASTERS = (Role.ZOOKEEPER, Role.MARATHON)
"""The roles that the masters get by default. The default applies to a role if the inventory has no list for it."""
ALSO_SECTIONS = (Role.ZOOKEEPER, Role.MARATHON, Role.INGRESS, Role.MONITORING)
"""The roles whose name is also the key of a section of settings, such as `ingress`.

An operator may write `ingress: [10.0.0.11]` and mean `ingresses`. So if such a key has a list instead of settings, the
list is read as the role's hosts.
"""


class HostList(ListOf):
    """The type of an inventory value that lists hosts. It reads each host with its position, and expands ranges."""

    def __init__(self) -> None:
        super().__init__(HostEntryKind(), example="10.0.0.11, 10.0.0.12")
        self.note = f"each {SYNTAX}, or a range"

    def read(self, node: nodes.Node, path: KeyPath, reader: SettingsReader) -> Any:
        """Return a (host entry, position) pair for each host in the list, or `INVALID`."""
        items = [] if isinstance(node, nodes.Scalar) and node.null else self.read_item_nodes(node, path, reader)
        if items is None:
            return INVALID

        hosts_with_marks: list[tuple[HostEntry, nodes.Mark]] = []
        for index, item in enumerate(items):
            entries = self._read_entries(item, f"{path[-1]}[{index}]", reader)
            if entries is INVALID:
                reader.invalidate(path)
                continue
            hosts_with_marks += [(entry, item.mark) for entry in entries]
            if len(hosts_with_marks) > MAX_HOSTS:
                return reader.error(item.mark, f"`{path[-1]}` has too many hosts", expected=f"at most {MAX_HOSTS:,}")
        return tuple(hosts_with_marks)

    def _read_entries(self, item: nodes.Node, name: str, reader: SettingsReader) -> Any:
        """Return the host entries for one item of the list, or `INVALID`. A range of hosts gives several entries.

        An item must not be a mapping. The error for a mapping suggests the host entry that was probably meant.
        """
        if not isinstance(item, nodes.Mapping):
            return self.item.read(item, (name,), reader)

        variables = {key: node.text for key, (_, node) in item.entries.items() if isinstance(node, nodes.Scalar)}
        suggestion = suggest_entry(variables)
        return reader.error(item.mark, f"`{name}` is a mapping", expected=self.item.expected, suggestion=suggestion)

    def schema(self) -> dict[str, Any]:
        return {**super().schema(), "type": ["array", "string", "null"]}


def suggest_entry(variables: Mapping[str, str]) -> str:
    """Return a host entry that is equivalent to `variables`, or "" if the variables identify no host.

    `variables` describes a host with the keys of other tools, such as `ansible_host`.
    """
    fields = {key.removeprefix("ansible_").removeprefix("ssh_"): value for key, value in variables.items()}
    address = next((fields[key] for key in ("address", "ip", "host", "hostname", "name") if key in fields), None)
    if not address:
        return ""
    name = fields.get("name", address)
    port = int(fields["port"]) if re.fullmatch(r"[0-9]{1,5}", fields.get("port", "")) else None
    own_name = None if name == address else name.replace("_", "-")
    return host_entry.format_entry(HostEntry(address, own_name, fields.get("user"), port))


def _create_list_key(role: Role, doc: str, example: str, *synonyms: str) -> Key:
    doc += f" In a file with `hosts`, this list only adds the role `{role.value}`."
    return Key(LISTS[role], HostList(), doc, default=(), example=example, synonyms=synonyms)


_EXAMPLE_SERVERS = "[10.0.0.11, 10.0.0.12, 10.0.0.13]"
KEYS = (
    _create_list_key(
        Role.MASTER,
        "The hosts of the Mesos masters, which share out the agents' resources.",
        _EXAMPLE_SERVERS,
    ),
    _create_list_key(Role.ZOOKEEPER, "The hosts of ZooKeeper. Default: the masters.", _EXAMPLE_SERVERS),
    _create_list_key(Role.AGENT, "The hosts that run tasks.", "[10.0.0.21, big=admin@10.0.0.22]", "slaves"),
    _create_list_key(Role.MARATHON, "The hosts of Marathon. Default: the masters.", _EXAMPLE_SERVERS),
    _create_list_key(Role.INGRESS, "The hosts that serve apps at ports 80 and 443.", "[10.0.0.11, 10.0.0.12]"),
    _create_list_key(Role.MONITORING, "The hosts of Prometheus and Alertmanager.", "[10.0.0.13]"),
)


def uses_role_lists(reader: SettingsReader) -> bool:
    """Whether the inventory has any list of hosts, valid or not."""
    return any(reader.has_value((key,)) or reader.is_invalid((key,)) for key in LISTS.values())


def normalize_list_keys(root: nodes.Mapping) -> nodes.Mapping:
    """Return the document with `ingress: [HOST…]` renamed to `ingresses`, and likewise for all `ALSO_SECTIONS`."""
    new_keys: dict[str, str] = {}
    for role in ALSO_SECTIONS:
        if role not in root.entries or LISTS[role] in root.entries:
            continue
        _, value = root.entries[role]
        if _lists_hosts(value):
            new_keys[str(role)] = LISTS[role]
    return nodes.Mapping(root.mark, {new_keys.get(word, word): entry for word, entry in root.entries.items()})


def find_list_keys(root: nodes.Node | None) -> list[str]:
    """Return the keys of a document that list hosts, as the document spells them."""
    if not isinstance(root, nodes.Mapping):
        return []

    spellings = {word for key in KEYS for word in (key.name, *key.synonyms)}
    list_keys: list[str] = []
    for word, (_, node) in root.entries.items():
        is_list_in_place_of_section = word in ALSO_SECTIONS and _lists_hosts(node)
        if word in spellings or is_list_in_place_of_section:
            list_keys.append(word)
    return list_keys


def find_list_key(root: nodes.Node | None, role: Role) -> str | None:
    """Return the key of a document that lists the hosts of a role, or None if it has none."""
    [key] = (key for key in KEYS if key.name == LISTS[role])
    return next((word for word in find_list_keys(root) if word in (role, key.name, *key.synonyms)), None)


def _lists_hosts(node: nodes.Node) -> bool:
    return isinstance(node, nodes.Sequence) or (isinstance(node, nodes.Scalar) and is_host_list(node.text))


def is_host_list(value: object) -> bool:
    """Whether a value is a list, or a text that looks like an address or like several hosts.

    A single plain word does not count as a host, because it is more likely a setting such as `true` or `off`.
    """
    return isinstance(value, list | tuple) or (isinstance(value, str) and any(c in value for c in ".,:@"))
