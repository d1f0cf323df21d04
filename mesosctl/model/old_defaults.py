"""Lists the defaults that mesosctl has replaced, and writes the inventory lines that keep them.

Releases up to 0.12.0 had numbered sets of defaults, called editions. Today's defaults are edition 3. A cluster with
another edition keeps its old values until its inventory says `defaults: 3`, and cannot be changed before that.

A default that is replaced from now on needs a row here only if the new value would take something away from a running
cluster. Such a row has no edition.
"""

import json
from collections.abc import Callable, Iterable, Iterator
from typing import Any

from mesosctl.model.cluster import DeclaredCluster
from mesosctl.model.distribution import Capability
from mesosctl.model.host import Role
from mesosctl.model.origins import EDITION
from mesosctl.support.frozen import frozen

NO_EDITION = 0
"""Stands for the defaults of an inventory with `hosts` and without `defaults`, which had no edition."""


@frozen()
class OldDefault:
    key: str
    """The path of the key in the inventory, with dots."""
    value: bool | str | tuple[str, ...] | None
    """The old value. It is None where the key allows that, because `false` would silence the warnings of `check`.

    A flag is removed with an empty list, which 0.12.0 refuses. With `null`, that release would give Marathon a flag
    without a value, and Marathon would not start.
    """
    drawback: str
    """What a cluster lacks with the old value."""
    edition: int | None = None
    """The first edition that had the new default, or None if it was replaced after 0.12.0."""
    concerns: Callable[[DeclaredCluster], bool] = lambda cluster: True
    """Whether the change affects a cluster."""

    @property
    def commented_value(self) -> str:
        """The value as YAML, with the drawback as a comment."""
        text = self.value if isinstance(self.value, str) else json.dumps(self.value)
        return f"{text}  # {self.drawback}"


def _has_bundled_runtime(cluster: DeclaredCluster) -> bool:
    return cluster.can(Capability.KNOWN_FLAGS)


_FEATURES = "marathon.flags.enable_features"
_WITHOUT_FEATURES = "stopping tasks get requests; maintenance is ignored"

OLD_DEFAULTS = (
    OldDefault("secure", False, "no passwords and no TLS: anybody can run commands as root", 1),
    OldDefault("hardening.admin_credentials", None, "every principal is an administrator", 1),
    OldDefault("hardening.protect_zookeeper_root", False, "anybody can write to ZooKeeper's root", 1),
    OldDefault("hardening.restrict_node_key", False, "the masters' SSH key opens a root shell everywhere", 1),
    OldDefault("hardening.task_user", None, "tasks run as root", 1),
    OldDefault("hardening.group_users", False, "groups of apps can read each other's secrets", 1),
    OldDefault("hardening.protect_monitoring", False, "metrics need no password", 1),
    OldDefault("hardening.no_new_privileges", None, "tasks can use setuid programs", 1),
    OldDefault("hardening.private_directories", None, "tasks can read other groups' volumes", 1),
    OldDefault("hardening.private_images", None, "apps can run other groups' private images", 1),
    OldDefault("firewall", "unmanaged", "mesosctl writes no firewall rules", 1),
    OldDefault("task_ports.private", None, "tasks' ports are open on public addresses", 3),
    OldDefault("volume_retention", None, "a destroyed volume is deleted at once", 1),
    OldDefault("tasks.enforce_mem", None, "a command can exceed its `mem`", 1),
    OldDefault("tasks.log_size", None, "logs can fill the disk", 1),
    OldDefault("tasks.image_retention", None, "unused images can fill the disk", 1),
    OldDefault("tasks.process_limit", None, "a task can start any number of processes", 1),
    OldDefault("tasks.check_ports", None, "a task starts although its port is in use", 1),
    OldDefault("tasks.enforce_cpus", None, "a busy task can starve the others", 2),
    OldDefault("tasks.limit_swap", None, "a task can use all swap", 2),
    OldDefault("tasks.pull_latest", None, "a cached `latest` image is not pulled again", 3),
    OldDefault("tasks.volume_grace_period", None, "a database is killed 3 seconds after SIGTERM", 3),
    OldDefault("tasks.reserve_server_memory", None, "tasks can take the servers' memory", 3),
    OldDefault("names.enabled", False, "apps have no DNS names and no VIPs", 1),
    OldDefault("ingress.private_ports", False, "a public app's service ports are public too", 1),
    OldDefault("ingress.strict_headers", False, "clients can forge their address", 1),
    OldDefault("ingress.strict_paths", False, "the path /api also matches /api/../admin", 1),
    OldDefault("ingress.cookie_per_app", False, "apps on one host name share a cookie", 1),
    OldDefault("docker.live_restore", None, "a restart of Docker stops all containers", 2),
    OldDefault("mesos.quick_detection", None, "a lost host's tasks are replaced later", 2),
    OldDefault("marathon.secrets", False, "apps cannot have secrets", 1),
    OldDefault("marathon.flags.mesos_role", (), "apps cannot have persistent volumes", 1),
    OldDefault("marathon.flags.mesos_authentication_principal", (), "without `secure`, no volumes either", 1),
    OldDefault(_FEATURES, (), _WITHOUT_FEATURES, 1, _has_bundled_runtime),
    OldDefault(_FEATURES, (), _WITHOUT_FEATURES, 2, lambda cluster: not _has_bundled_runtime(cluster)),
    OldDefault(
        "proxy.credentials_for",
        "everyone",
        "every account and every task can read the proxy's password",
        concerns=lambda cluster: cluster.proxy.has_login,
    ),
    OldDefault(
        "mesos.authentication.operators",
        "changes",
        "anybody can read the tasks' logs and variables",
        concerns=lambda cluster: bool(cluster.mesos.authentication and not cluster.secure),
    ),
    OldDefault(
        "ingress.internal_networks",
        ("127.0.0.0/8", "10.0.0.0/8", "172.16.0.0/12", "192.168.0.0/16", "::1/128", "fc00::/7"),
        "the ingress serves apps without labels to these networks too",
        concerns=lambda cluster: bool(cluster.with_role(Role.INGRESS)),
    ),
)


def identify_edition(cluster: DeclaredCluster, recorded: int) -> int:
    """Return the edition for a number from the cluster record, where 1 also stands for `NO_EDITION`."""
    return NO_EDITION if recorded == 1 and not cluster.origins.has_role_lists else min(recorded, EDITION)


def list_old_defaults(cluster: DeclaredCluster, edition: int) -> list[OldDefault]:
    """Return the values of an edition that differ from today's defaults, whether or not the inventory has the keys."""
    return [old for old in OLD_DEFAULTS if old.edition and edition < old.edition and old.concerns(cluster)]


def list_missing_lines(cluster: DeclaredCluster, edition: int) -> list[OldDefault]:
    """Return the keys that the inventory must get to keep the settings of an edition under today's defaults."""
    return [old for old in list_old_defaults(cluster, edition) if old.key in cluster.origins.left_to_defaults]


def list_later_changes() -> list[OldDefault]:
    """Return the defaults that were replaced after 0.12.0."""
    return [old for old in OLD_DEFAULTS if not old.edition]


def nest_values(values: Iterable[tuple[str, Any]]) -> dict[str, Any]:
    """Turn pairs of a dotted key and a value into the mappings of an inventory."""
    root: dict[str, Any] = {}
    for key, value in values:
        *sections, name = key.split(".")
        section = root
        for section_name in sections:
            section = section.setdefault(section_name, {})
        section[name] = value
    return root


def format_lines(values: Iterable[tuple[str, str]]) -> list[str]:
    """Return the YAML lines for pairs of a dotted key and the text that follows its colon."""

    def format_section(section: dict[str, Any], indent: str) -> Iterator[str]:
        for name, value in section.items():
            if isinstance(value, dict):
                yield f"{indent}{name}:"
                yield from format_section(value, indent + "  ")
            else:
                yield f"{indent}{name}: {value}"

    return list(format_section(nest_values(values), ""))
