"""The editions of the defaults: the settings that the key `defaults` stands for.

A released edition never changes, so that a newer mesosctl does not change a running cluster. Better defaults go into
the next edition. A key that the inventory sets always wins, and a default that the cluster cannot have is left out
with a note.

Only the hosts can tell which edition an inventory with lists has if it names none (`edition_choice`). So the first
edition is applied while the file is read, and `in_edition` adds or removes the later ones. These must therefore set
nothing from which reading derives other settings, as it does from `secure`.
"""

from __future__ import annotations

from collections.abc import Callable, Iterable, Mapping, Sequence
from contextlib import suppress
from dataclasses import replace
from ipaddress import IPv4Network, ip_address
from types import MappingProxyType
from typing import Any

from mesosctl.model import AnyCluster, DeclaredCluster, FirewallMode, Role
from mesosctl.model.cluster import FIRST_EDITION, LATEST_EDITION
from mesosctl.model.distribution import Capability
from mesosctl.model.learned import key_of
from mesosctl.model.origins import LeftOut
from mesosctl.settings.reader import KeyPath, SettingsReader
from mesosctl.support.frozen import frozen
from mesosctl.tasks.sections.ingress import Ingress

LONGEST_TASK_USER = 20
"""Leaves room for a group's digest in the 32 characters of an account's name."""


@frozen()
class Need:
    """A condition of a default. It sees the inventory's own settings, and the defaults above it in the edition."""

    is_met: Callable[[DeclaredCluster], bool]
    reason: str
    """Completes "left out, because …"."""


@frozen()
class Default:
    key: str
    """The path in the inventory, with dots."""
    value: Any
    """As the model holds it. The value of a flag is text."""
    needs: tuple[Need, ...] = ()
    role: Role | None = None
    """A cluster without this role has no use for it, and so gets no note about it."""

    @property
    def path(self) -> KeyPath:
        return tuple(self.key.split("."))


def _hosts_avoid_network_of_names(cluster: DeclaredCluster) -> bool:
    network = IPv4Network(cluster.names.network)
    for host in cluster.hosts:
        with suppress(ValueError):  # its address is a name
            if ip_address(host.address) in network:
                return False
    return True


def _has_usual_principal(cluster: DeclaredCluster) -> bool:
    authentication = cluster.mesos.authentication
    return authentication is None or authentication.marathon in (None, "marathon")


def _needs(capability: Capability) -> Need:
    return Need(lambda cluster: cluster.can(capability), "only the bundled runtime supports that")


# Other distributions may run a Marathon that lacks the feature, and an inventory does not say which one they run.
_KNOWN_MARATHON = _needs(Capability.KNOWN_FLAGS)
_SECRETS = Need(_KNOWN_MARATHON.is_met, "this distribution gets that only if the inventory sets it")
_INGRESS = Need(_KNOWN_MARATHON.is_met, "this distribution gets that only if you remove it from optional_roles")
_MARATHON = Need(lambda cluster: bool(cluster.with_role(Role.MARATHON)), "no host runs Marathon")
_AGENT_LOGINS = Need(
    lambda cluster: bool(cluster.secure) or "http_credentials" not in cluster.marathon.flags,
    "every agent would need Marathon's only password",
)
_FREE_NETWORK = Need(_hosts_avoid_network_of_names, "a host has an address in names.network")
_TASK_USER = Need(lambda cluster: bool(cluster.hardening.task_user), "that needs a hardening.task_user")
_SHORT_TASK_USER = Need(
    lambda cluster: 0 < len(cluster.hardening.task_user or "") <= LONGEST_TASK_USER,
    f"that needs a hardening.task_user of at most {LONGEST_TASK_USER} characters",
)
_USUAL_PRINCIPAL = Need(_has_usual_principal, "mesos.authentication.marathon sets another principal")

EDITIONS: Mapping[int, tuple[Default, ...]] = {
    1: (
        Default("secure", True),
        Default("hardening.admin_credentials", ()),
        Default("hardening.protect_zookeeper_root", True, (_needs(Capability.CLOSE_ZOOKEEPER_ROOT),)),
        Default("hardening.restrict_node_key", True),
        Default("hardening.task_user", "mesos-task"),
        Default("hardening.group_users", True, (_needs(Capability.TASK_SEPARATION), _SHORT_TASK_USER)),
        Default("hardening.protect_monitoring", True),
        Default("hardening.no_new_privileges", True, (_needs(Capability.TASK_SEPARATION), _TASK_USER)),
        Default("hardening.private_directories", True, (_needs(Capability.TASK_SEPARATION),)),
        Default("hardening.private_images", True, (_needs(Capability.TASK_SEPARATION),)),
        Default("firewall", FirewallMode.MANAGED),
        Default("volume_retention", "7days", (_needs(Capability.TRASH),)),
        Default("tasks.enforce_mem", True, (_needs(Capability.TASK_LIMITS),)),
        Default("tasks.log_size", "10MB", (_needs(Capability.TASK_LIMITS),)),
        Default("tasks.image_retention", "7days", (_needs(Capability.TASK_LIMITS),)),
        Default("tasks.process_limit", 4096, (_needs(Capability.TASK_LIMITS),)),
        Default("tasks.check_ports", True, (_needs(Capability.TASK_LIMITS),)),
        Default("names.enabled", True, (_needs(Capability.NAMES), _MARATHON, _AGENT_LOGINS, _FREE_NETWORK)),
        Default("ingress.private_ports", True, role=Role.INGRESS),
        Default("ingress.strict_headers", True, role=Role.INGRESS),
        Default("ingress.strict_paths", True, role=Role.INGRESS),
        Default("ingress.cookie_per_app", True, role=Role.INGRESS),
        Default("marathon.secrets", True, (_SECRETS,)),
        Default("marathon.flags.mesos_role", "marathon"),
        Default("marathon.flags.mesos_authentication_principal", "marathon", (_USUAL_PRINCIPAL,)),
        Default("marathon.flags.enable_features", "task_killing,maintenance_mode", (_KNOWN_MARATHON,)),
    ),
    2: (
        Default("mesos.quick_detection", True, (_needs(Capability.QUICK_DETECTION),)),
        Default("tasks.enforce_cpus", True, (_needs(Capability.TASK_LIMITS),)),
        Default("tasks.limit_swap", True, (_needs(Capability.TASK_LIMITS),)),
        Default("docker.live_restore", True, (_needs(Capability.DOCKER_RESTART),)),
        # The operator's own Marathon does not get it. Only its host can tell, so `tasks.marathon` sees to that.
        Default("marathon.flags.enable_features", "task_killing,maintenance_mode"),
    ),
}
"""What each edition adds to the one before it. For a new edition, also raise `LATEST_EDITION`."""
FIRST, LATEST = FIRST_EDITION, LATEST_EDITION
_OWN_SECTIONS = {"ingress": Ingress}
"""The sections with defaults whose values are in `Cluster.own`."""


def with_first_edition(cluster: DeclaredCluster, reader: SettingsReader) -> DeclaredCluster:
    """The cluster with the first edition's defaults wherever the inventory is silent, if it has any edition."""
    keys = (default.key for edition in EDITIONS.values() for default in edition if reader.mentions(default.path))
    cluster = replace(cluster, origins=replace(cluster.origins, overridden=frozenset(keys)))

    with_them = _with_defaults(cluster, EDITIONS[FIRST])
    if cluster.defaults:
        return with_them
    return replace(cluster, origins=replace(cluster.origins, missing_defaults=with_them.origins.edition))


def in_edition(cluster: AnyCluster, number: int) -> AnyCluster:
    """A cluster that has at least the first edition, as it is in this one."""
    later = [default for edition, defaults in EDITIONS.items() if edition > FIRST for default in defaults]
    keys = {default.key for default in later}
    wanted = [
        default
        for edition, defaults in EDITIONS.items()
        for default in defaults
        if edition <= number and default.key in keys
    ]
    return replace(_with_defaults(_without_defaults(cluster, later), wanted), defaults=number)


def _with_defaults(cluster: AnyCluster, defaults: Iterable[Default]) -> AnyCluster:
    applied, left_out = set(cluster.origins.edition), list(cluster.origins.left_out)
    for default in defaults:
        if default.key in cluster.origins.overridden or (default.role and not cluster.with_role(default.role)):
            continue
        left_out = [earlier for earlier in left_out if earlier.key != default.key]
        unmet = next((need for need in default.needs if not need.is_met(cluster)), None)
        if unmet:
            left_out.append(LeftOut(key=default.key, reason=unmet.reason))
        else:
            cluster = _with_setting(cluster, default.path, default.value)
            applied.add(default.key)
    return replace(cluster, origins=replace(cluster.origins, edition=frozenset(applied), left_out=tuple(left_out)))


def _without_defaults(cluster: AnyCluster, defaults: Sequence[Default]) -> AnyCluster:
    keys, origins = {default.key for default in defaults}, cluster.origins
    for default in defaults:
        if default.key in origins.edition:
            cluster = _with_setting(cluster, default.path, None)
    left_out = tuple(default for default in origins.left_out if default.key not in keys)
    return replace(cluster, origins=replace(origins, edition=origins.edition - keys, left_out=left_out))


def without_unsupported_ingress(cluster: DeclaredCluster) -> DeclaredCluster:
    """The cluster without an optional ingress, if its Marathon may lack one. A host keeps its only role."""
    ingress = {Role.INGRESS}
    if Role.INGRESS not in cluster.optional_roles or _INGRESS.is_met(cluster) or not cluster.with_role(Role.INGRESS):
        return cluster
    hosts = tuple(replace(host, roles=host.roles - ingress or host.roles) for host in cluster.hosts)
    left_out = (*cluster.origins.left_out, LeftOut(key=key_of(Role.INGRESS), reason=_INGRESS.reason))
    return replace(cluster, hosts=hosts, origins=replace(cluster.origins, left_out=left_out))


def _with_setting(cluster: AnyCluster, path: KeyPath, value: Any) -> AnyCluster:
    section = _OWN_SECTIONS.get(path[0])
    if section is None:
        changed: AnyCluster = _replaced(cluster, path, value)
        return changed
    return replace(cluster, own={**cluster.own, section: _replaced(cluster.settings(section), path[1:], value)})


def _replaced(settings: Any, path: KeyPath, value: Any) -> Any:
    """A section of the model, or a mapping of flags, with another value at a path. None removes a flag."""
    name, rest = path[0], path[1:]
    if isinstance(settings, Mapping) and value is None:
        return MappingProxyType({flag: text for flag, text in settings.items() if flag != name})
    if isinstance(settings, Mapping):
        return MappingProxyType({**settings, name: value})
    return replace(settings, **{name: _replaced(getattr(settings, name), rest, value) if rest else value})
