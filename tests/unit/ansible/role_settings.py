"""What `ansible-doc` shows of the settings that each role reads, generated from the inventory's spec.

They are an entry point of their own in `meta/argument_specs.yml`, which no task uses. As options of `main`, Ansible
would validate them on every host in every run, and quote wrong values, passwords included.
"""

import re
import textwrap
from collections.abc import Iterator
from pathlib import Path
from typing import Any

import yaml

from mesosctl.ansible.gate import ACCEPT
from mesosctl.ansible.variables import DEFAULT_CLUSTER_NAME, GROUPS, SETTINGS
from mesosctl.ansible.variables import HOST as HOST_VARIABLE
from mesosctl.inventory.key_reference import get_default
from mesosctl.inventory.spec import INVENTORY
from mesosctl.inventory.spec_lists import LISTS
from mesosctl.inventory.yaml_text import format_flow
from mesosctl.model.host import HOST
from mesosctl.settings.fields import Key
from mesosctl.settings.kinds import Boolean, Choice, Either, Integer, ListOf, MapOf, Number
from mesosctl.settings.section import Section, Variants

ROLES = Path(__file__).parents[3] / "roles"
NAMES = sorted(path.parent.name for path in ROLES.glob("*/tasks"))
MARK = "  # Generated from the inventory's spec: GOLDEN=update pytest tests/unit/ansible/test_role_settings.py\n"

_OF_MESOS = (
    "defaults secure distribution bundle browser_hosts limits.nofile hardening unmanaged_files zookeeper.client_port "
    "zookeeper.credentials zookeeper.tls mesos.prefix mesos.log_dir mesos.zk_path mesos.authentication mesos.tls"
)
_OF_BALANCERS = "defaults secure distribution bundle mesos.prefix marathon.port"
READ_BY = {
    "ssh_keys": "defaults unmanaged_files hardening.restrict_node_key ssh_keys ssh.user ssh.port mesos.prefix",
    "common": "firewall hosts_file lost_hosts limits unmanaged_files",
    "selinux": "selinux",
    "proxy": "proxy no_proxy",
    "docker": "defaults bundle docker unmanaged_files",
    "zookeeper": "defaults secure bundle browser_hosts limits.nofile java zookeeper",
    "mesos_master": f"frameworks {_OF_MESOS} hosts_file mesos.cluster mesos.quorum mesos.quick_detection mesos.master "
    "mesos.agent.port marathon.port",
    "mesos_names": f"{_OF_BALANCERS} names mesos.agent.port unmanaged_files",
    "mesos_agent": f"frameworks {_OF_MESOS} hosts_file host_settings volume_retention tasks names docker.logins "
    "mesos.quick_detection mesos.master.port mesos.agent marathon.port firewall task_ports",
    "marathon": f"{_OF_MESOS} browser_certificate java marathon tasks.pull_latest tasks.volume_grace_period",
    "mesos_ingress": f"{_OF_BALANCERS} optional_roles ingress ssh.port monitoring.node_port",
    "monitoring": "defaults secure bundle hardening.protect_monitoring monitoring mesos.master.port mesos.agent.port "
    "browser_certificate marathon.port backups.every",
}
"""The paths of the keys of `mesosctl_cluster`. A section stands for all of its keys."""
# These roles install the extra packages, and write the identity file, which records whether there are operator keys.
READ_BY |= {
    role: f"{READ_BY[role]} packages ssh_keys.operator_key"
    for role in ("marathon", "mesos_agent", "mesos_ingress", "mesos_master", "mesos_names", "monitoring", "zookeeper")
}
OF_HOST_READ_BY = {
    "ssh_keys": "host_keys",
    "zookeeper": "zookeeper_id packages",
    **dict.fromkeys(("marathon", "mesos_ingress", "mesos_master", "mesos_names", "monitoring"), "packages"),
    "mesos_agent": "zone region packages attributes resources flags work_dir containerizers disks",
    "docker": "docker_settings",
}
"""Likewise for `mesosctl_host`."""

NOT_IN_VARIABLES = ("hosts", *LISTS.values())
TYPES = {Boolean: "bool", Integer: "int", Number: "float", ListOf: "list", MapOf: "dict", Variants: "raw"}


def with_settings(specs: str, role: str) -> str:
    """The text of a role's `argument_specs.yml`, with the entry point `settings` at its end."""
    text = yaml.dump({"settings": _entry_point(role)}, Dumper=_Indented, sort_keys=False, allow_unicode=True, width=100)
    return specs.partition(MARK)[0] + MARK + textwrap.indent(text, "  ")


def is_read_by(role: str, path: str) -> bool:
    return _is_listed(path, _paths(role))


def keys_below(section: Section, prefix: str = "") -> Iterator[tuple[str, Key]]:
    """The keys that have a value of their own, by path."""
    for name, key in section.keys.items():
        if isinstance(key.kind, Section) and not key.optional:
            yield from keys_below(key.kind, f"{prefix}{name}.")
        elif f"{prefix}{name}" not in NOT_IN_VARIABLES:
            yield f"{prefix}{name}", key


def _paths(role: str) -> list[str]:
    return ["name", *READ_BY[role].split()]


def _is_listed(path: str, listed: list[str]) -> bool:
    return any(f"{path}.".startswith(f"{start}.") for start in listed)


def _entry_point(role: str) -> dict[str, Any]:
    own = {"name": {"type": "str", "description": "The host's name in the cluster. Default: its name in Ansible."}}
    own |= _options(HOST, "hosts.NAME.", [f"hosts.NAME.{name}" for name in ("address", *_of_host(role))])
    own["address"]["description"] = "Where the other hosts reach it. Default: C(ansible_host), or its name in Ansible."

    shared = _options(INVENTORY, "", _paths(role))
    shared["name"] = {"type": "str", "description": "Name of the cluster.", "default": DEFAULT_CLUSTER_NAME}
    return {
        "short_description": "The settings that the role reads (a reference, not a file of tasks)",
        "description": [
            f"All roles share C({SETTINGS}), so it may have more keys. With C(mesosctl_inventory), the same keys are "
            "read from that file instead.",
            "A role that installs software also follows the settings of the roles C(common) and C(proxy).",
        ],
        "options": {
            SETTINGS: {"type": "dict", "description": "The settings of the cluster.", "options": shared},
            HOST_VARIABLE: {"type": "dict", "description": "The settings of one host.", "options": own},
            GROUPS: {
                "type": "dict",
                "description": 'Other names for the groups, such as C({zookeeper: servers}). With C(""), no host has '
                "that role.",
            },
            ACCEPT: {"type": "list", "description": "The ids of the refusals to override."},
        },
    }


def _of_host(role: str) -> list[str]:
    return OF_HOST_READ_BY.get(role, "").split()


def _options(section: Section, prefix: str, listed: list[str]) -> dict[str, Any]:
    """The listed keys of a section, and the sections that lead to listed keys."""
    options = {}
    for name, key in section.keys.items():
        path = f"{prefix}{name}"
        if _is_listed(path, listed) or any(other.startswith(f"{path}.") for other in listed):
            options[str(name)] = _option(path, key, listed)
    return options


def _option(path: str, key: Key, listed: list[str]) -> dict[str, Any]:
    option: dict[str, Any] = {"type": _type(key), "description": _description(path, key)}
    if isinstance(key.kind, Choice):
        option["choices"] = list(key.kind.words)
    if key.required:
        option["required"] = True
    elif not isinstance(key.kind, Section) and (default := get_default(path, key)) not in (None, (), {}):
        option["default"] = yaml.safe_load(format_flow(default))

    # The keys below free names, as in `docker.logins`, are shown by the example.
    if isinstance(key.kind, Section):
        option["options"] = _options(key.kind, f"{path}.", listed)
    return option


def _type(key: Key) -> str:
    if isinstance(key.kind, Section):
        return "dict"
    if isinstance(key.kind, Either):
        return "raw"
    return next((name for kind, name in TYPES.items() if isinstance(key.kind, kind)), "str")


def _description(path: str, key: Key) -> str:
    sentences = [key.doc]
    if key.kind.secret:
        sentences.append("A secret: take it from a vault, or write `env:NAME` or `file:PATH`.")
    elif isinstance(key.kind, Integer | Number):
        sentences.append(f"Range: {key.kind.note}.")
    if key.example and not key.kind.secret and not isinstance(key.kind, Boolean):
        sentences.append(f"Example: `{key.example}`.")
    return re.sub("`([^`]+)`", r"C(\1)", " ".join(sentences))


class _Indented(yaml.SafeDumper):
    """Indents lists, as yamllint expects."""

    def increase_indent(self, flow: bool = False, indentless: bool = False) -> None:
        super().increase_indent(flow, False)
