"""Reads the groups of an Ansible inventory, in INI or YAML, and words the advice that turns them into mesosctl's lists.

The advice carries over each host's address, user and port. It lists all other variables by name only, because their
values may be passwords.
"""

import re
from collections import defaultdict
from collections.abc import Iterable
from dataclasses import dataclass, field
from pathlib import Path

from mesosctl.inventory.spec_lists import LISTS, suggest_entry
from mesosctl.inventory.yaml_text import format_flow
from mesosctl.settings.nodes import Mapping, Node, Scalar

SECTION = re.compile(r"\[([\w:.-]+)\]")
_VARIABLE = re.compile(r"""(\w+)\s*=\s*("[^"]*"|'[^']*'|\S*)""")
_HOST_WITH_PORT = re.compile(r"((?:[^:\[]|\[[^\]]*\])+):([0-9]+)")
_LIST_KEYS_BY_WORD = {str(role): key for role, key in LISTS.items()} | {
    "slave": "agents",
    "worker": "agents",
    "zk": "zookeepers",
    "primar": "masters",
    "leader": "masters",
    "control": "masters",
    "secondar": "agents",
    "follower": "agents",
}
"""Maps a part of an Ansible group's name, such as `slave`, to the key of mesosctl's list, such as `agents`."""


@dataclass
class Group:
    hosts: dict[str, dict[str, str]] = field(default_factory=dict)
    """The variables that the group gives to each of its own hosts, by the host's name."""
    variables: dict[str, str] = field(default_factory=dict)
    parents: set[str] = field(default_factory=set)


Groups = dict[str, Group]


def guess_list_key(name: str) -> str | None:
    """Return the key of the list that a group or a file with this name probably stands for."""
    return next((key for word, key in _LIST_KEYS_BY_WORD.items() if word in name.lower()), None)


def read_ini(lines: Iterable[str]) -> Groups:
    """Return the groups by name. `lines` are stripped, and are neither blank nor comments."""
    groups: Groups = defaultdict(Group)
    name, kind = "ungrouped", ""
    for line in lines:
        content = re.split(r"\s[#;]", line)[0].rstrip()
        variables = {key: value.strip("\"'") for key, value in _VARIABLE.findall(content)}
        if section := SECTION.fullmatch(content):
            name, _, kind = section[1].partition(":")
        elif kind == "vars":
            groups[name].variables |= variables
        elif kind == "children":
            groups[content].parents.add(name)
        else:
            groups[name].hosts.setdefault(content.split()[0], {}).update(variables)
    return groups


def read_yaml(root: Node) -> Groups:
    """Return the groups by name, or no groups if the document is not an inventory of Ansible."""
    top_groups = _get_entries(root)
    if not all(map(_is_group, top_groups.values())):
        return {}

    groups: Groups = defaultdict(Group)
    pending = list(top_groups.items())
    # With YAML's aliases, one group can appear in a great many places.
    seen = set()
    for name, node in pending:
        parts = _get_entries(node)
        groups[name].variables |= _read_variables(parts.get("vars"))
        for host, variables in _get_entries(parts.get("hosts")).items():
            groups[name].hosts.setdefault(host, {}).update(_read_variables(variables))
        for child, child_node in _get_entries(parts.get("children")).items():
            groups[child].parents.add(name)
            if (child, child_node.mark) not in seen:
                seen.add((child, child_node.mark))
                pending.append((child, child_node))
    return groups if any(group.hosts for group in groups.values()) else {}


def _is_group(node: Node) -> bool:
    is_empty = isinstance(node, Scalar) and node.null
    return is_empty or (isinstance(node, Mapping) and node.entries.keys() <= {"hosts", "children", "vars"})


def _get_entries(node: Node | None) -> dict[str, Node]:
    return {key: value for key, (_, value) in node.entries.items()} if isinstance(node, Mapping) else {}


def _read_variables(node: Node | None) -> dict[str, str]:
    return {name: value.text if isinstance(value, Scalar) else "" for name, value in _get_entries(node).items()}


def suggest_lists(groups: Groups, path: Path) -> str:
    """Return advice that rewrites the groups as mesosctl's lists, and says what it leaves out.

    A group's role is guessed from its name or from the groups above it. If no group has a role, the advice shows an
    example. `path` is the inventory's file.
    """
    lineages = {name: _list_lineage(name, groups) for name in groups}
    entries = _translate_hosts(groups, lineages)

    lists: dict[str, list[str]] = {}
    without_role = {}
    for name, group in groups.items():
        keys = sorted(set(filter(None, map(guess_list_key, lineages[name]))))
        for key in keys:
            lists.setdefault(key, []).extend(entries[host] for host in group.hosts)
        if not keys:
            without_role[name] = [entries[host] for host in group.hosts]
    lists = {key: list(dict.fromkeys(hosts)) for key, hosts in lists.items() if hosts}
    # The group `all` often only defines the hosts that other groups refer to.
    listed = {entry for hosts in lists.values() for entry in hosts}
    without_role["all"] = [entry for entry in without_role.get("all", ()) if entry not in listed]

    lists = lists or {"masters": ["10.0.0.11"], "agents": ["10.0.0.21"]}
    advice = "one line for each list: " + ", ".join(f"`{key}: {format_flow(hosts)}`" for key, hosts in lists.items())
    if others := [f"[{name}] ({', '.join(hosts)})" for name, hosts in without_role.items() if hosts]:
        advice += f"; add the hosts of {', '.join(others)} to the lists of their roles"
    if left_out := _list_left_out(groups):
        advice += f"; these variables are left out: {', '.join(left_out)}"
    if unread := [f"{name}/" for name in ("group_vars", "host_vars") if (path.parent / name).is_dir()]:
        advice += f"; all of {' and '.join(unread)} is left out, so look there for addresses, users and ports"
    return f"{advice}; if the cluster is already running, `mesosctl init --from HOST` reads its ids and settings"


def _list_lineage(name: str, groups: Groups) -> list[str]:
    """Return the names of a group and of all groups above it. It ends even if the groups contain each other."""
    lineage = [name]
    for member in lineage:
        lineage += sorted(groups.get(member, Group()).parents.difference(lineage))
    return lineage


def _translate_hosts(groups: Groups, lineages: dict[str, list[str]]) -> dict[str, str]:
    """Return each host's entry for mesosctl's lists, by the host's name in Ansible."""
    memberships: dict[str, set[str]] = defaultdict(lambda: {"all"} & groups.keys())
    own_variables: dict[str, list[dict[str, str]]] = defaultdict(list)
    for name, group in groups.items():
        for host, variables in group.hosts.items():
            memberships[host].update(lineages[name])
            own_variables[host].append(variables)

    entries = {}
    for host, names in memberships.items():
        # As in Ansible, a group overrides the groups above it, and a host overrides all its groups.
        ranked = sorted(names & groups.keys(), key=lambda name: (name != "all", len({"all", *lineages[name]}), name))
        with_port = _HOST_WITH_PORT.fullmatch(host)
        from_name = {"name": with_port[1], "ansible_port": with_port[2]} if with_port else {"name": host}
        layers = [*(groups[name].variables for name in ranked), *own_variables[host]]
        carried = {
            name.replace("_ssh_", "_"): value
            for layer in layers
            for name, value in layer.items()
            if _is_carried(name, value)
        }
        entries[host] = suggest_entry(carried | from_name)
    return entries


def _is_carried(name: str, value: str) -> bool:
    """Return whether a host's entry can express a variable. It cannot express a template such as `{{ admin }}`."""
    return bool(re.fullmatch(r"ansible_(ssh_)?(host=[\w.:-]+|user=[\w.@-]+|port=[0-9]{1,5})", f"{name}={value}"))


def _list_left_out(groups: Groups) -> list[str]:
    """Return the sorted names of the variables that a host's entry cannot express."""
    layers = [layer for group in groups.values() for layer in (group.variables, *group.hosts.values())]
    return sorted({name for layer in layers for name, value in layer.items() if not _is_carried(name, value)})
