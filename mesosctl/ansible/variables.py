"""The cluster that variables of Ansible declare, instead of an inventory of mesosctl.

    mesosctl_cluster:                    # the keys of an inventory other than hosts
      proxy: {http: "http://proxy:3128", password: "{{ vault_proxy_password }}"}
    mesosctl_host: {zookeeper_id: 1}     # the keys of a host other than its address and roles

The hosts come from the groups that are named like the roles, or as `mesosctl_groups` says. Each problem names the
variable that it is in.
"""

from __future__ import annotations

import json
import re
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass
from pathlib import Path
from typing import Any

import yaml

from mesosctl.ansible import portable
from mesosctl.ansible.logins import Login
from mesosctl.errors import InventoryError
from mesosctl.inventory import spec_lists
from mesosctl.inventory.load import Loaded, read_bytes
from mesosctl.model import GIVEN_ROLES, NOTHING, DeclaredCluster
from mesosctl.settings import nodes
from mesosctl.settings.problem import InventoryProblem
from mesosctl.settings.reader import KeyPath
from mesosctl.settings.references import PLAIN_TEXT
from mesosctl.settings.yaml_parser import parse_yaml
from mesosctl.support.text import plural, printable_line, some
from mesosctl.tasks.components import COMPONENTS

SETTINGS = "mesosctl_cluster"
HOST = "mesosctl_host"
GROUPS = "mesosctl_groups"
NAME = "mesos"
"""The name of a cluster that has none."""
_GROUPED = tuple(component for component in COMPONENTS if component.role in GIVEN_ROLES)
_HOST_KEYS = ("hosts", *(name for key in spec_lists.KEYS for name in (key.name, *key.synonyms)))

Variables = Mapping[str, Any]
Places = list[tuple[nodes.Mark, KeyPath]]
"""The paths of keys and values, in the order of the text."""


@dataclass(frozen=True, slots=True)
class Declared:
    """A cluster, and warnings about its variables."""

    cluster: DeclaredCluster
    warnings: tuple[str, ...]


@dataclass(frozen=True, slots=True)
class Exported:
    """The text of an inventory, and what keeps mesosctl from logging in with it."""

    text: str
    warnings: tuple[str, ...]


def host_name(inventory_name: str, variables: Variables) -> str:
    """The name in the cluster of one of Ansible's hosts: `mesosctl_host.name`, or the same."""
    own = variables.get(HOST)
    return str(_plain(own["name"] if isinstance(own, Mapping) and own.get("name") else inventory_name))


def cluster_groups(groups: Mapping[str, Sequence[str]], renamed: object) -> dict[str, list[str]]:
    """The hosts of the cluster's groups, under the usual names of those. `renamed` is the value of `mesosctl_groups`.

    Raises InventoryError: a mistyped name would take a role from all its hosts.
    """
    if not isinstance(renamed, Mapping):
        raise InventoryError("this is not a mapping", where=GROUPS, fix=f"{GROUPS}: {{zookeeper: mesos_zookeeper}}")

    names = {component.group: component.group for component in _GROUPED}
    for usual, own in renamed.items():
        if usual not in names:
            raise InventoryError("unknown group", where=f"{GROUPS}.{usual}", fix=_groups())
        if own and str(own) not in groups:
            fix = 'correct the name, or write "" if no host has this role'
            raise InventoryError(f"Ansible's inventory has no group {own}", where=f"{GROUPS}.{usual}", fix=fix)
        names[usual] = str(own or "")
    return {usual: [str(host) for host in groups.get(own, ())] for usual, own in names.items()}


def declared(
    settings: object,
    groups: Mapping[str, Sequence[str]],
    variables: Mapping[str, Variables],
    host: str,
    folder: Path,
    *,
    configured: Mapping[str, str] = NOTHING,
) -> Declared:
    """The cluster of `mesosctl_cluster`, seen from a host.

    `groups` and `variables` are Ansible's `groups` and `hostvars`. The host belongs to the cluster even if it is in
    none of the groups: then it has no role. Relative paths start at `folder`. For `configured` see `Login`. Raises
    InventoryError with all problems.
    """
    document = document_of(settings, groups, variables, configured)
    members = {name for component in _GROUPED for name in groups.get(component.group, ())}
    alone = {} if host in members else {host_name(host, variables[host]): address(host, variables[host])}
    loaded, places = _read(document, folder, alone)
    if loaded.cluster is None:
        raise _invalid(loaded, places)
    # a secret comes from Ansible's vault, and is in plain text only here
    warnings = tuple(_described(warning, places) for warning in loaded.warnings if warning.message != PLAIN_TEXT)
    return Declared(loaded.cluster, warnings)


def as_inventory(
    settings: object,
    groups: Mapping[str, Sequence[str]],
    variables: Mapping[str, Variables],
    folder: Path,
    *,
    target: Path,
    configured: Mapping[str, str] = NOTHING,
) -> Exported:
    """The same cluster as an inventory of mesosctl in the folder `target`, for its other commands.

    Secrets become references to variables of the environment, `MESOSCTL_` and the path of the key. Raises
    InventoryError: the secrets of invalid settings cannot be told from other values.
    """
    document = document_of(settings, groups, variables, configured)
    loaded, places = _read(document, folder, {}, require_secrets=False)
    if loaded.cluster is None:
        raise _invalid(loaded, places)

    secrets = [_path(warning, places) for warning in loaded.warnings if warning.message == PLAIN_TEXT]
    portable.refer_to_secrets(document, secrets, loaded.cluster.proxy)
    document = portable.moved(document, loaded.files, folder.absolute(), target)

    members = dict.fromkeys(name for component in _GROUPED for name in groups.get(component.group, ()))
    logins = {host_name(name, variables[name]): Login(name, variables[name], configured) for name in members}
    portable.add_logins(document, logins)
    return Exported(_text(document), _obstacles(document, logins))


def _obstacles(document: dict[str, Any], logins: Mapping[str, Login]) -> tuple[str, ...]:
    hosts_by_obstacle: dict[str, list[str]] = {}
    for name, login in logins.items():
        if obstacle := login.obstacle((document.get("ssh") or {}) | document["hosts"][name]["ssh"]):
            hosts_by_obstacle.setdefault(obstacle, []).append(name)
    return tuple(f"{some(names, 'hosts')}: {obstacle}" for obstacle, names in hosts_by_obstacle.items())


def _invalid(loaded: Loaded, places: Places) -> InventoryError:
    problems = "\n".join(_described(problem, places) for problem in loaded.errors)
    return InventoryError(f"{plural(len(loaded.errors), 'error')} in Ansible's variables\n{problems}")


def document_of(
    settings: object,
    groups: Mapping[str, Sequence[str]],
    variables: Mapping[str, Variables],
    configured: Mapping[str, str],
) -> dict[str, Any]:
    """The document that an inventory file would contain. Raises InventoryError."""
    if not isinstance(settings, Mapping):
        raise InventoryError("this is not a mapping", where=SETTINGS, fix=f"{SETTINGS}: {{proxy: …, zookeeper: …}}")
    for key in _HOST_KEYS:
        if key in settings:
            raise InventoryError(
                "the hosts come from Ansible's groups", where=f"{SETTINGS}.{key}", fix=f"remove it; {_groups()}"
            )
    roles: dict[str, list[str]] = {}
    for component in _GROUPED:
        for name in groups.get(component.group, ()):
            roles.setdefault(name, []).append(str(component.role))
    hosts: dict[str, dict[str, Any]] = {}
    for name in roles:
        own = host_name(name, variables[name])
        if own in hosts:
            raise InventoryError(
                f"{own} is already the name of another host", where=f"{HOST}.name of {name}", fix="give it another name"
            )
        hosts[own] = _host(name, variables[name], roles[name], configured, settings.get("ssh"))
    document: dict[str, Any] = _plain({"name": NAME, **settings, "hosts": hosts})
    return document


def _text(document: dict[str, Any]) -> str:
    return yaml.safe_dump(document, allow_unicode=True, sort_keys=False, default_flow_style=False, width=1_000_000)


def _read(
    document: dict[str, Any], folder: Path, alone: Mapping[str, str], *, require_secrets: bool = True
) -> tuple[Loaded, Places]:
    """Read a document as mesosctl reads an inventory, and locate its values in the text."""
    text = _text(document)
    return read_bytes(text.encode(), folder / SETTINGS, alone=alone, require_secrets=require_secrets), _places(text)


def _host(
    name: str, variables: Variables, roles: Sequence[str], configured: Mapping[str, str], shared_ssh: object
) -> dict[str, Any]:
    own = variables.get(HOST) or {}
    if not isinstance(own, Mapping):
        raise InventoryError("this is not a mapping", where=f"{HOST} of {name}", fix=f"{HOST}: {{zookeeper_id: 1}}")
    if "roles" in own:
        raise InventoryError("the roles come from Ansible's groups", where=f"{HOST}.roles of {name}", fix=_groups())

    given = {key: value for key, value in own.items() if key != "name"}
    host = {"address": address(name, variables), "roles": list(roles), **given}

    own_ssh = given.get("ssh") or {}
    if isinstance(own_ssh, Mapping):  # otherwise reading the document reports it
        login = Login(name, variables, configured)
        route = login.route(str(host["address"]), shared_ssh if isinstance(shared_ssh, Mapping) else {})
        host["ssh"] = {**route, "sudo": own_ssh.get("user", route["user"]) != "root", **own_ssh}
    return host


def address(name: str, variables: Variables) -> str:
    """The address at which Ansible reaches a host."""
    return str(_plain(variables.get("ansible_host") or name))


def _groups() -> str:
    return f"the groups are {', '.join(component.group for component in _GROUPED)}"


def _plain(value: Any) -> Any:
    """A value without Ansible's own types, which stand for templates, origins and encrypted texts."""
    if isinstance(value, Mapping):
        return {str(_plain(key)): _plain(item) for key, item in value.items()}
    if isinstance(value, list | tuple):
        return [_plain(item) for item in value]
    return json.loads(json.dumps(value, default=str))


def _places(text: str) -> Places:
    """The path of every key and value, by place."""
    root = parse_yaml(text, lambda mark, message: None)
    return sorted(_walk(root, ())) if root else []


def _walk(node: nodes.Node, path: KeyPath) -> Iterator[tuple[nodes.Mark, KeyPath]]:
    yield node.mark, path
    if isinstance(node, nodes.Mapping):
        for name, (key, value) in node.entries.items():
            yield key.mark, (*path, name)
            yield from _walk(value, (*path, name))
    elif isinstance(node, nodes.Sequence):
        for index, item in enumerate(node.items):
            yield from _walk(item, (*path[:-1], f"{path[-1]}[{index}]"))


def _path(problem: InventoryProblem, places: Places) -> KeyPath:
    """The path of the value that a problem is about."""
    mark = nodes.Mark(problem.line, problem.column)
    return next((path for place, path in reversed(places) if place <= mark), ())


def _described(problem: InventoryProblem, places: Places) -> str:
    """A problem with its variable in front."""
    path = _path(problem, places)
    # A problem points at the host itself if its name is wrong, or if it lacks an id, which then has no place.
    is_about_host = path[:1] == ("hosts",) and len(path) == 2
    lacks_id = is_about_host and "zookeeper_id, " in problem.message
    if lacks_id:
        path = (*path, "zookeeper_id")

    lines = [f"{_variable(path)}: {printable_line(problem.message)}"]
    if problem.expected:
        lines.append(f"  expected: {printable_line(problem.expected)}")
    if lacks_id:
        free_id = re.search(r"\d+", problem.suggestion)
        lines.append(f"  set it in the host's variables: {HOST}: {{zookeeper_id: {free_id[0] if free_id else 1}}}")
    elif problem.suggestion:
        lines.append(f"  did you mean {printable_line(problem.suggestion)}?")
    if is_about_host and not lacks_id:
        lines.append(f"  set it to the host's name in the cluster: {HOST}: {{name: …}}")
    return "\n".join(lines)


def _variable(path: KeyPath) -> str:
    """The variable that a path of the document comes from."""
    if path[:1] != ("hosts",):
        return ".".join((SETTINGS, *path))
    if len(path) < 3:
        return f"{HOST}.name of {path[1]}" if len(path) == 2 else "Ansible's groups"
    taken = {("address",): "ansible_host", ("ssh", "port"): "ansible_port", ("ssh", "user"): "ansible_user"}
    if path[2] == "roles":
        return f"the groups of {path[1]}"
    return f"{taken.get(path[2:]) or '.'.join((HOST, *path[2:]))} of {path[1]}"
