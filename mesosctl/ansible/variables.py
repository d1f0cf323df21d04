"""Builds a cluster's declaration from Ansible's groups and variables, for users who have no mesosctl inventory.

    mesosctl_cluster:                    # any key of an inventory file, except the lists of hosts
      proxy: {http: "http://proxy:3128", password: "{{ vault_proxy_password }}"}
    mesosctl_host: {zookeeper_id: 1}     # any key of one host, except its address and roles

A host gets its roles in the cluster from Ansible's groups. For example, a host in the group `zookeeper` runs ZooKeeper.
Users can choose other group names with the variable `mesosctl_groups`.

This module assembles the variables into a *document*: a dict with the content that an inventory file would have. The
document is dumped as YAML, and read by mesosctl's ordinary inventory loader. The loader reports each problem by line
and column of that YAML text, which the user never sees. So this module translates the position back into the Ansible
variable that the user must correct.
"""

import json
import re
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass
from pathlib import Path
from typing import Any

from mesosctl.ansible import portable
from mesosctl.ansible.logins import Login
from mesosctl.errors import InventoryError
from mesosctl.inventory import spec_lists
from mesosctl.inventory.load import Loaded, read_bytes
from mesosctl.inventory.spec import EXTENDS
from mesosctl.model import EMPTY_MAPPING, LISTED_ROLES, DeclaredCluster
from mesosctl.settings import nodes
from mesosctl.settings.problem import InventoryProblem
from mesosctl.settings.reader import KeyPath
from mesosctl.settings.references import PLAIN_TEXT_WARNING
from mesosctl.settings.yaml_parser import parse_yaml
from mesosctl.support.text import list_some, plural, printable_line
from mesosctl.support.yaml_writer import format_yaml
from mesosctl.tasks.components import COMPONENTS

# The names of the Ansible variables that declare a cluster.
SETTINGS = "mesosctl_cluster"
HOST = "mesosctl_host"
GROUPS = "mesosctl_groups"
DEFAULT_CLUSTER_NAME = "mesos"
"""The cluster's name if `mesosctl_cluster` does not set one."""
_COMPONENTS_WITH_GROUP = tuple(component for component in COMPONENTS if component.role in LISTED_ROLES)
"""The parts of the stack, such as ZooKeeper, whose hosts are listed in an Ansible group.

Each component has the standard name of its Ansible `group`, and the cluster `role` that the group's hosts get.
"""
_HOST_LIST_KEYS = ("hosts", *(name for key in spec_lists.KEYS for name in (key.name, *key.synonyms)))
"""The keys with which an inventory file lists hosts. `mesosctl_cluster` must not have them."""

Variables = Mapping[str, Any]
KeyPositions = list[tuple[nodes.Mark, KeyPath]]
"""The position and the path of each key and value in a YAML text, in the order of the text.

A position is a line and a column. A path is a tuple of nested keys, such as `("proxy", "password")`.
"""


@dataclass(frozen=True, slots=True)
class Declaration:
    """A cluster that was read from Ansible's variables, and the warnings about those variables."""

    cluster: DeclaredCluster
    warnings: tuple[str, ...]


@dataclass(frozen=True, slots=True)
class ExportedInventory:
    """The text of an exported inventory, and warnings about hosts where mesosctl's login will fail."""

    text: str
    warnings: tuple[str, ...]


def host_name(inventory_name: str, variables: Variables) -> str:
    """Return a host's name in the cluster: `mesosctl_host.name` if that is set, and otherwise its name in Ansible."""
    host_settings = variables.get(HOST)
    if isinstance(host_settings, Mapping) and host_settings.get("name"):
        return str(_to_plain_data(host_settings["name"]))
    return str(_to_plain_data(inventory_name))


def cluster_groups(groups: Mapping[str, Sequence[str]], renamed: object) -> dict[str, list[str]]:
    """Return the hosts of each of the cluster's groups, keyed by the group's standard name.

    `groups` is Ansible's variable `groups`. `renamed` is the value of `mesosctl_groups`, which maps standard group
    names to the user's names.

    Raises InventoryError for an unknown group name. If a mistyped name were ignored, the group would seem empty, and
    all of its real hosts would lose their role.
    """
    if not isinstance(renamed, Mapping):
        raise InventoryError("this is not a mapping", where=GROUPS, fix=f"{GROUPS}: {{zookeeper: mesos_zookeeper}}")

    names = {component.group: component.group for component in _COMPONENTS_WITH_GROUP}
    for standard, custom in renamed.items():
        if standard not in names:
            raise InventoryError("unknown group", where=f"{GROUPS}.{standard}", fix=_describe_groups())
        if custom and str(custom) not in groups:
            fix = 'correct the name, or write "" if no host has this role'
            raise InventoryError(f"Ansible's inventory has no group {custom}", where=f"{GROUPS}.{standard}", fix=fix)
        names[standard] = str(custom or "")
    return {standard: [str(host) for host in groups.get(custom, ())] for standard, custom in names.items()}


def read_declaration(
    settings: object,
    groups: Mapping[str, Sequence[str]],
    variables: Mapping[str, Variables],
    host: str,
    folder: Path,
    *,
    configured: Mapping[str, str] = EMPTY_MAPPING,
) -> Declaration:
    """Read and validate the cluster that Ansible's groups and variables declare.

    - `settings` is the value of `mesosctl_cluster`.
    - `groups` has the hosts of each group, as `cluster_groups` returns them.
    - `variables` is Ansible's `hostvars`.
    - `host` is the Ansible name of a host that the cluster must include. If that host is in none of the groups, it is
      added without a role.
    - `folder` is where relative paths start.
    - `configured` has the SSH options from Ansible's configuration and command line. Variables override these options.

    Raises an InventoryError that lists all problems.
    """
    document = build_document(settings, groups, variables, configured)
    members = {name for component in _COMPONENTS_WITH_GROUP for name in groups.get(component.group, ())}
    without_role = {} if host in members else {host_name(host, variables[host]): host_address(host, variables[host])}

    loaded, positions = _load_document(document, folder, without_role)
    if loaded.cluster is None:
        raise _make_inventory_error(loaded, positions)

    # Drop the loader's warnings about secrets in plain text. Such secrets normally come from Ansible Vault, and are in
    # plain text only in this temporary document.
    warnings = tuple(
        _describe_problem(warning, positions) for warning in loaded.warnings if warning.message != PLAIN_TEXT_WARNING
    )
    return Declaration(loaded.cluster, warnings)


def export_inventory(
    settings: object,
    groups: Mapping[str, Sequence[str]],
    variables: Mapping[str, Variables],
    folder: Path,
    *,
    target: Path,
    configured: Mapping[str, str] = EMPTY_MAPPING,
) -> ExportedInventory:
    """Return the text of a mesosctl inventory for the cluster, to be saved in the folder `target`.

    The other arguments are the same as for `read_declaration`. Each secret becomes a reference to an environment
    variable. For example, `proxy.password` refers to `MESOSCTL_PROXY_PASSWORD`.

    Raises InventoryError if the settings are invalid. The loader cannot identify the secrets in invalid settings, so an
    export might reveal them.
    """
    document = build_document(settings, groups, variables, configured)
    loaded, positions = _load_document(document, folder, {}, require_secrets=False)
    if loaded.cluster is None:
        raise _make_inventory_error(loaded, positions)

    # The loader warns about each secret in plain text, so its warnings tell where the secrets are.
    secret_paths = [
        _find_problem_path(warning, positions) for warning in loaded.warnings if warning.message == PLAIN_TEXT_WARNING
    ]
    portable.replace_secrets_with_references(document, secret_paths, loaded.cluster.proxy)
    document = portable.rebase_paths(document, loaded.files, folder.absolute(), target)

    members = dict.fromkeys(name for component in _COMPONENTS_WITH_GROUP for name in groups.get(component.group, ()))
    logins = {host_name(name, variables[name]): Login(name, variables[name], configured) for name in members}
    portable.add_logins(document, logins)
    return ExportedInventory(_dump_yaml(document), _describe_login_obstacles(document, logins))


def _describe_login_obstacles(document: dict[str, Any], logins: Mapping[str, Login]) -> tuple[str, ...]:
    """Return a warning for each reason why mesosctl could not log in with the document's SSH settings.

    Each warning lists the affected hosts.
    """
    hosts_by_obstacle: dict[str, list[str]] = {}
    for name, login in logins.items():
        if obstacle := login.explain_login_problem((document.get("ssh") or {}) | document["hosts"][name]["ssh"]):
            hosts_by_obstacle.setdefault(obstacle, []).append(name)
    return tuple(f"{list_some(names, 'hosts')}: {obstacle}" for obstacle, names in hosts_by_obstacle.items())


def _make_inventory_error(loaded: Loaded, positions: KeyPositions) -> InventoryError:
    problems = "\n".join(_describe_problem(problem, positions) for problem in loaded.errors)
    return InventoryError(f"{plural(len(loaded.errors), 'error')} in Ansible's variables\n{problems}")


def build_document(
    settings: object,
    groups: Mapping[str, Sequence[str]],
    variables: Mapping[str, Variables],
    configured: Mapping[str, str],
) -> dict[str, Any]:
    """Assemble the document from `mesosctl_cluster`, Ansible's groups and the hosts' variables.

    Raises InventoryError if a variable has the wrong type, or if two hosts have the same name. It is also an error for
    the variables to list hosts or roles, since these come from the groups. The values are validated later, when the
    document is loaded.
    """
    if not isinstance(settings, Mapping):
        raise InventoryError("this is not a mapping", where=SETTINGS, fix=f"{SETTINGS}: {{proxy: …, zookeeper: …}}")
    if EXTENDS in settings:
        fix = "share the settings through group_vars, or set mesosctl_inventory to an inventory that has `extends`"
        raise InventoryError("only an inventory file can extend another", where=f"{SETTINGS}.{EXTENDS}", fix=fix)
    for key, value in settings.items():
        # An inventory would read `ingress: [HOST]` as the list `ingresses`.
        is_list_in_place_of_section = key in spec_lists.ALSO_SECTIONS and spec_lists.is_host_list(value)
        if key in _HOST_LIST_KEYS or is_list_in_place_of_section:
            raise InventoryError(
                "the hosts come from Ansible's groups",
                where=f"{SETTINGS}.{key}",
                fix=f"remove it; {_describe_groups()}",
            )

    roles: dict[str, list[str]] = {}
    for component in _COMPONENTS_WITH_GROUP:
        for name in groups.get(component.group, ()):
            roles.setdefault(name, []).append(str(component.role))

    hosts: dict[str, dict[str, Any]] = {}
    for name in roles:
        name_in_cluster = host_name(name, variables[name])
        if name_in_cluster in hosts:
            raise InventoryError(
                f"{name_in_cluster} is already the name of another host",
                where=f"{HOST}.name of {name}",
                fix="give it another name",
            )
        hosts[name_in_cluster] = _build_host_entry(name, variables[name], roles[name], configured, settings.get("ssh"))

    document: dict[str, Any] = _to_plain_data({"name": DEFAULT_CLUSTER_NAME, **settings, "hosts": hosts})
    return document


def _dump_yaml(document: dict[str, Any]) -> str:
    return format_yaml(document, width=1_000_000, is_compact=False)


def _load_document(
    document: dict[str, Any], folder: Path, without_role: Mapping[str, str], *, require_secrets: bool = True
) -> tuple[Loaded, KeyPositions]:
    """Load a document as if it were an inventory file in `folder`.

    Return the loader's result, and the position of each key in the YAML text. `without_role` maps the names of extra
    hosts to their addresses. The loader adds these hosts without a role. If `require_secrets`
    is false, a secret may refer to a missing file or environment variable.
    """
    text = _dump_yaml(document)
    loaded = read_bytes(
        text.encode(), folder / SETTINGS, hosts_without_role=without_role, require_secrets=require_secrets
    )
    return loaded, _locate_keys(text)


def _build_host_entry(
    name: str, variables: Variables, roles: Sequence[str], configured: Mapping[str, str], shared_ssh: object
) -> dict[str, Any]:
    """Return a host's entry in the document: its address, its roles, its `mesosctl_host` and its SSH settings."""
    host_settings = variables.get(HOST) or {}
    if not isinstance(host_settings, Mapping):
        raise InventoryError("this is not a mapping", where=f"{HOST} of {name}", fix=f"{HOST}: {{zookeeper_id: 1}}")
    if "roles" in host_settings:
        raise InventoryError(
            "the roles come from Ansible's groups", where=f"{HOST}.roles of {name}", fix=_describe_groups()
        )

    explicit = {key: value for key, value in host_settings.items() if key != "name"}
    host = {"address": host_address(name, variables), "roles": list(roles), **explicit}

    explicit_ssh = explicit.get("ssh") or {}
    # If `mesosctl_host.ssh` is not a mapping, leave it as it is. The loader will report the mistake.
    if isinstance(explicit_ssh, Mapping):
        login = Login(name, variables, configured)
        login_settings = login.get_route_settings(
            str(host["address"]), shared_ssh if isinstance(shared_ssh, Mapping) else {}
        )
        needs_sudo = explicit_ssh.get("user", login_settings["user"]) != "root"
        host["ssh"] = {**login_settings, "sudo": needs_sudo, **explicit_ssh}
    return host


def host_address(name: str, variables: Variables) -> str:
    """Return the address at which Ansible reaches a host."""
    return str(_to_plain_data(variables.get("ansible_host") or name))


def _describe_groups() -> str:
    return f"the groups are {', '.join(component.group for component in _COMPONENTS_WITH_GROUP)}"


def _to_plain_data(value: Any) -> Any:
    """Return a value as plain JSON data.

    Ansible wraps values in types of its own, for example to mark a string as a template or as encrypted.
    """
    if isinstance(value, Mapping):
        return {str(_to_plain_data(key)): _to_plain_data(item) for key, item in value.items()}
    if isinstance(value, list | tuple):
        return [_to_plain_data(item) for item in value]
    return json.loads(json.dumps(value, default=str))


def _locate_keys(text: str) -> KeyPositions:
    """Return the position and the path of every key and value in a YAML text, sorted by position."""
    root = parse_yaml(text, lambda mark, message: None)
    return sorted(_walk(root, ())) if root else []


def _walk(node: nodes.Node, path: KeyPath) -> Iterator[tuple[nodes.Mark, KeyPath]]:
    """Yield the position and the path of a YAML node, and of every key and value inside it."""
    yield node.mark, path
    if isinstance(node, nodes.Mapping):
        for name, (key, value) in node.entries.items():
            yield key.mark, (*path, name)
            yield from _walk(value, (*path, name))
    elif isinstance(node, nodes.Sequence):
        for index, item in enumerate(node.items):
            yield from _walk(item, (*path[:-1], f"{path[-1]}[{index}]"))


def _find_problem_path(problem: InventoryProblem, positions: KeyPositions) -> KeyPath:
    """Return the path of the key or value that a problem refers to.

    That is the last key or value that begins at or before the problem's position.
    """
    mark = nodes.Mark(problem.line, problem.column)
    return next((path for position, path in reversed(positions) if position <= mark), ())


def _describe_problem(problem: InventoryProblem, positions: KeyPositions) -> str:
    """Return the message for a problem of the document, in terms of the Ansible variable that has to be corrected."""
    path = _find_problem_path(problem, positions)
    # In two cases, the loader's position points at a whole host instead of one of its keys. Either the host's name is
    # wrong, or the host lacks a ZooKeeper id, since a missing key has no position. Only the message tells the cases
    # apart. For a missing id it reads "`h1` has no zookeeper_id, but other hosts have one".
    is_about_host = path[:1] == ("hosts",) and len(path) == 2
    lacks_id = is_about_host and "zookeeper_id, " in problem.message
    if lacks_id:
        path = (*path, "zookeeper_id")

    lines = [f"{_describe_variable(path)}: {printable_line(problem.message)}"]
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


def _describe_variable(path: KeyPath) -> str:
    """Return the name of the Ansible variable that supplied the value at `path`, worded for an error message."""
    if path[:1] != ("hosts",):
        return ".".join((SETTINGS, *path))
    # From here on, the path is `("hosts", HOST NAME, KEY, …)`, or the beginning of that.
    if len(path) < 3:
        return f"{HOST}.name of {path[1]}" if len(path) == 2 else "Ansible's groups"

    ansible_variables = {("address",): "ansible_host", ("ssh", "port"): "ansible_port", ("ssh", "user"): "ansible_user"}
    if path[2] == "roles":
        return f"the groups of {path[1]}"
    return f"{ansible_variables.get(path[2:]) or '.'.join((HOST, *path[2:]))} of {path[1]}"
