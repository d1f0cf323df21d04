"""Defines the defaults that depend on the cluster as a whole, and applies them.

A key that the inventory sets always wins. A default that the cluster cannot support is "left out": it is not applied,
and the operator gets a note with the reason.

The fields of these keys declare the value that turns the feature off. The hosts' stored settings omit that value, so it
must not change.
"""

from collections.abc import Callable, Collection, Mapping
from contextlib import suppress
from dataclasses import replace
from ipaddress import IPv4Network, ip_address
from typing import Any

from mesosctl.model import DeclaredCluster, FirewallMode, Host, Role, old_defaults
from mesosctl.model.distribution import Capability
from mesosctl.model.learned import describe_role_setting
from mesosctl.model.origins import EDITION, LeftOut
from mesosctl.model.state import ClusterState
from mesosctl.settings.reader import KeyPath
from mesosctl.support.frozen import frozen
from mesosctl.tasks.sections.ingress import Ingress
lazy from mesosctl.model import record
lazy from mesosctl.model.record import Record

LONGEST_TASK_USER = 20
"""The maximum length of `hardening.task_user` if each Marathon group gets its own Unix account.

The name of such an account may consist of `task_user` and a hash of the group's name. Together they must fit into 32
characters.
"""


@frozen()
class Requirement:
    """A condition that a cluster must meet to get a default.

    `is_met` is called with the cluster. At that point, the cluster has the inventory's own settings, and the defaults
    that come earlier in `DEFAULTS`.
    """

    is_met: Callable[[DeclaredCluster], bool]
    reason: str
    """Why the condition is not met, worded to follow "left out, because"."""


@frozen()
class Default:
    """One default setting."""

    key: str
    """The path of the key in the inventory, with dots."""
    value: Any
    """The value, in the type of the cluster's corresponding field. The value of a flag is a string."""
    needs: tuple[Requirement, ...] = ()
    applies_to: Callable[[DeclaredCluster], object] = lambda cluster: True
    """Whether a cluster has what the key is about. Any other cluster gets neither the default nor a note about it."""

    @property
    def path(self) -> KeyPath:
        return tuple(self.key.split("."))

    def is_removed_flag(self, cluster: DeclaredCluster) -> bool:
        """Whether this is a flag of Marathon that the inventory removes, by giving it no value."""
        is_stated_flag = self.key.startswith("marathon.flags.") and self.key in cluster.origins.stated
        return is_stated_flag and not cluster.marathon.flags.get(self.path[-1])


def find_host_in_names_network(cluster: DeclaredCluster) -> Host | None:
    """Return the first host that has an IP address in `names.network`."""
    network = IPv4Network(cluster.names.network)
    for host in cluster.hosts:
        # The address may be a host name, which is skipped.
        with suppress(ValueError):
            if ip_address(host.address) in network:
                return host
    return None


def _has_ingress(cluster: DeclaredCluster) -> bool:
    return bool(cluster.with_role(Role.INGRESS))


def _has_usual_principal(cluster: DeclaredCluster) -> bool:
    """Return whether Marathon logs in to Mesos as `marathon`, or the inventory names no principal for it."""
    authentication = cluster.mesos.authentication
    return authentication is None or authentication.marathon in (None, "marathon")


def _require_capability(capability: Capability) -> Requirement:
    return Requirement(lambda cluster: cluster.can(capability), "only the bundled runtime supports that")


# KNOWN_FLAGS is true only for the bundled runtime, which is mesosctl's own Mesos and Marathon. With another
# distribution, mesosctl cannot tell from the inventory which Marathon runs, or which features that Marathon has.
_IS_BUNDLED = _require_capability(Capability.KNOWN_FLAGS).is_met
_SUPPORTS_SECRETS = Requirement(_IS_BUNDLED, "this distribution gets that only if the inventory sets it")
_SUPPORTS_INGRESS = Requirement(_IS_BUNDLED, "this distribution gets that only if you remove it from optional_roles")
_SEPARATES_TASKS = _require_capability(Capability.TASK_SEPARATION)
_LIMITS_TASKS = _require_capability(Capability.TASK_LIMITS)
_HAS_MARATHON = Requirement(lambda cluster: bool(cluster.with_role(Role.MARATHON)), "no host runs Marathon")
_AGENTS_NEED_NO_SHARED_PASSWORD = Requirement(
    lambda cluster: bool(cluster.secure) or "http_credentials" not in cluster.marathon.flags,
    "every agent would need Marathon's only password",
)
_FREE_NETWORK = Requirement(
    lambda cluster: not find_host_in_names_network(cluster), "a host has an address in names.network"
)
_TASK_USER = Requirement(lambda cluster: bool(cluster.hardening.task_user), "that needs a hardening.task_user")
_SHORT_TASK_USER = Requirement(
    lambda cluster: 0 < len(cluster.hardening.task_user or "") <= LONGEST_TASK_USER,
    f"that needs a hardening.task_user of at most {LONGEST_TASK_USER} characters",
)
_USUAL_PRINCIPAL = Requirement(_has_usual_principal, "mesos.authentication.marathon sets another principal")

DEFAULTS = (
    Default("secure", True),
    Default("hardening.admin_credentials", ()),
    Default("hardening.protect_zookeeper_root", True, (_require_capability(Capability.CLOSE_ZOOKEEPER_ROOT),)),
    Default("hardening.restrict_node_key", True),
    Default("hardening.task_user", "mesos-task"),
    Default("hardening.group_users", True, (_SEPARATES_TASKS, _SHORT_TASK_USER)),
    Default("hardening.protect_monitoring", True),
    Default("hardening.no_new_privileges", True, (_SEPARATES_TASKS, _TASK_USER)),
    Default("hardening.private_directories", True, (_SEPARATES_TASKS,)),
    Default("hardening.private_images", True, (_SEPARATES_TASKS,)),
    Default("firewall", FirewallMode.MANAGED),
    Default("task_ports.private", True),
    Default("volume_retention", "7days", (_require_capability(Capability.TRASH),)),
    Default("tasks.enforce_mem", True, (_LIMITS_TASKS,)),
    Default("tasks.log_size", "10MB", (_LIMITS_TASKS,)),
    Default("tasks.image_retention", "7days", (_LIMITS_TASKS,)),
    Default("tasks.process_limit", 4096, (_LIMITS_TASKS,)),
    Default("tasks.check_ports", True, (_LIMITS_TASKS,)),
    Default("tasks.enforce_cpus", True, (_LIMITS_TASKS,)),
    Default("tasks.limit_swap", True, (_LIMITS_TASKS,)),
    Default("tasks.pull_latest", True, (_LIMITS_TASKS,)),
    Default("tasks.volume_grace_period", "60secs", (_LIMITS_TASKS,)),
    Default("tasks.reserve_server_memory", True, (_LIMITS_TASKS,)),
    Default(
        "names.enabled",
        True,
        (_require_capability(Capability.NAMES), _HAS_MARATHON, _AGENTS_NEED_NO_SHARED_PASSWORD, _FREE_NETWORK),
    ),
    Default("ingress.private_ports", True, applies_to=_has_ingress),
    Default("ingress.strict_headers", True, applies_to=_has_ingress),
    Default("ingress.strict_paths", True, applies_to=_has_ingress),
    Default("ingress.cookie_per_app", True, applies_to=_has_ingress),
    Default("docker.live_restore", True, (_require_capability(Capability.DOCKER_RESTART),)),
    Default("mesos.quick_detection", True, (_require_capability(Capability.QUICK_DETECTION),)),
    Default("mesos.authentication.operators", "all", applies_to=lambda cluster: cluster.mesos.authentication),
    Default("marathon.secrets", True, (_SUPPORTS_SECRETS,)),
    Default("marathon.flags.mesos_role", "marathon"),
    Default("marathon.flags.mesos_authentication_principal", "marathon", (_USUAL_PRINCIPAL,)),
    # A Marathon that the operator has installed must not get this flag. Only the host knows who installed its Marathon,
    # so `tasks/marathon/flags.py` removes the flag again on such a host.
    Default("marathon.flags.enable_features", "task_killing,maintenance_mode"),
)
_COMPONENT_SECTIONS = {"ingress": Ingress}
"""The inventory sections that have defaults, but are not fields of the cluster.

The cluster keeps their settings in its mapping `own`, keyed by these classes.
"""


def apply_defaults(cluster: DeclaredCluster) -> DeclaredCluster:
    """Return the cluster with the defaults for the keys that its inventory does not set.

    A cluster with an old edition keeps the values of that edition, so that commands can still read it.
    """
    with_defaults = _with_defaults(cluster, withheld=())
    left_to_defaults = with_defaults.origins.defaulted

    record = _read_cached_record(cluster)
    recorded = old_defaults.identify_edition(cluster, record.edition) if record else EDITION
    edition = cluster.defaults or recorded
    withheld = {old.key for old in old_defaults.list_old_defaults(cluster, edition)}
    # `defaults: 3` alone cannot secure an open cluster, which is one that has never issued a certificate.
    if record and recorded < EDITION and not record.issued:
        withheld.add("secure")

    if withheld:
        with_defaults = _with_defaults(cluster, withheld)
    origins = replace(with_defaults.origins, edition=edition, left_to_defaults=left_to_defaults)
    return replace(with_defaults, origins=origins)


def _read_cached_record(cluster: DeclaredCluster) -> Record | None:
    state = ClusterState(cluster.state_dir)
    if not state.record.exists():
        return None

    return record.read_cached(state)


def _with_defaults(cluster: DeclaredCluster, withheld: Collection[str]) -> DeclaredCluster:
    """Return the cluster with all defaults except the `withheld` keys. `origins` records what became of each.

    A default is skipped if the inventory sets its key, or if it does not apply to the cluster.
    """
    applied, left_out = set(), []
    for default in DEFAULTS:
        if default.is_removed_flag(cluster):
            cluster = _with_setting(cluster, default.path, None)

        if default.key in cluster.origins.stated or default.key in withheld or not default.applies_to(cluster):
            continue

        unmet = next((need for need in default.needs if not need.is_met(cluster)), None)
        if unmet:
            left_out.append(LeftOut(key=default.key, reason=unmet.reason))
        else:
            cluster = _with_setting(cluster, default.path, default.value)
            applied.add(default.key)
    return replace(cluster, origins=replace(cluster.origins, defaulted=frozenset(applied), left_out=tuple(left_out)))


def without_unsupported_ingress(cluster: DeclaredCluster) -> DeclaredCluster:
    """Return the cluster without the role ingress, if that role is optional and the distribution may not support it.

    A role is optional if the inventory lists it in `optional_roles`. Every host needs a role, so a host that has no
    other role keeps the role ingress.
    """
    ingress = {Role.INGRESS}
    if (
        Role.INGRESS not in cluster.optional_roles
        or _SUPPORTS_INGRESS.is_met(cluster)
        or not cluster.with_role(Role.INGRESS)
    ):
        return cluster

    hosts = tuple(replace(host, roles=(host.roles - ingress) or host.roles) for host in cluster.hosts)
    left_out = (
        *cluster.origins.left_out,
        LeftOut(key=describe_role_setting(Role.INGRESS), reason=_SUPPORTS_INGRESS.reason),
    )
    return replace(cluster, hosts=hosts, origins=replace(cluster.origins, left_out=left_out))


def _with_setting(cluster: DeclaredCluster, path: KeyPath, value: Any) -> DeclaredCluster:
    """Return the cluster with another value for the key at `path`."""
    section = _COMPONENT_SECTIONS.get(path[0])
    if section is None:
        changed: DeclaredCluster = _replace_at_path(cluster, path, value)
        return changed
    return replace(cluster, own={**cluster.own, section: _replace_at_path(cluster.settings(section), path[1:], value)})


def _replace_at_path(settings: Any, path: KeyPath, value: Any) -> Any:
    """Return a copy of a section of the model, or of a mapping of flags, with another value at a path.

    The value None removes a flag.
    """
    name, rest = path[0], path[1:]
    if isinstance(settings, Mapping) and value is None:
        return frozendict({flag: text for flag, text in settings.items() if flag != name})
    if isinstance(settings, Mapping):
        return frozendict({**settings, name: value})
    new_value = _replace_at_path(getattr(settings, name), rest, value) if rest else value
    return replace(settings, **{name: new_value})
