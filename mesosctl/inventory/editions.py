"""Defines the editions of the defaults, and applies them to a cluster.

A released edition never changes, so that a newer mesosctl does not change a running cluster. Better defaults go into
the next edition. A key that the inventory sets always wins. A default that the cluster cannot support is "left out": it
is not applied, and the operator gets a note with the reason.

An inventory with lists such as `masters` and `agents` need not name an edition. The cluster's edition is then stored on
its hosts, and is not known yet while the file is read. So the defaults are applied in two steps. `with_first_edition`
runs while the file is read. `apply_edition` runs when the edition is known, and adds or removes the later editions.

This limits what later editions may contain. Reading the file derives further settings from some keys, such as the
certificates from `secure`. The second step would come too late for such a key, so only the first edition may set it.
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
from mesosctl.model.learned import describe_role_setting
from mesosctl.model.origins import LeftOut
from mesosctl.model.state import ClusterState
from mesosctl.settings.reader import KeyPath, SettingsReader
from mesosctl.support.frozen import frozen
from mesosctl.tasks.sections.ingress import Ingress

LONGEST_TASK_USER = 20
"""The maximum length of `hardening.task_user` if each Marathon group gets its own Unix account.

The name of such an account may consist of `task_user` and a hash of the group's name. Together they must fit into 32
characters.
"""


@frozen()
class Requirement:
    """A condition that a cluster must meet to get a default.

    `is_met` is called with the cluster. At that point, the cluster has the inventory's own settings, and the defaults
    that come earlier in `EDITIONS`.
    """

    is_met: Callable[[DeclaredCluster], bool]
    reason: str
    """Why the condition is not met, worded to follow "left out, because"."""


@frozen()
class Default:
    """One default setting of an edition."""

    key: str
    """The path of the key in the inventory, with dots."""
    value: Any
    """The value, in the type of the cluster's corresponding field. The value of a flag is a string."""
    needs: tuple[Requirement, ...] = ()
    role: Role | None = None
    """The role that the default is for. A cluster without this role gets neither the default nor a note about it."""

    @property
    def path(self) -> KeyPath:
        return tuple(self.key.split("."))


def _has_no_host_in_names_network(cluster: DeclaredCluster) -> bool:
    """Return whether no host has an IP address in `names.network`."""
    network = IPv4Network(cluster.names.network)
    for host in cluster.hosts:
        # The address may be a host name, which is skipped.
        with suppress(ValueError):
            if ip_address(host.address) in network:
                return False
    return True


def _has_usual_principal(cluster: DeclaredCluster) -> bool:
    """Return whether Marathon logs in to Mesos as `marathon`, or the inventory names no principal for it."""
    authentication = cluster.mesos.authentication
    return authentication is None or authentication.marathon in (None, "marathon")


def _require_capability(capability: Capability) -> Requirement:
    return Requirement(lambda cluster: cluster.can(capability), "only the bundled runtime supports that")


# KNOWN_FLAGS is true only for the bundled runtime, which is mesosctl's own Mesos and Marathon. With another
# distribution, mesosctl cannot tell from the inventory which Marathon runs, or which features that Marathon has.
_KNOWN_MARATHON = _require_capability(Capability.KNOWN_FLAGS)
_SUPPORTS_SECRETS = Requirement(_KNOWN_MARATHON.is_met, "this distribution gets that only if the inventory sets it")
_SUPPORTS_INGRESS = Requirement(
    _KNOWN_MARATHON.is_met, "this distribution gets that only if you remove it from optional_roles"
)
_HAS_MARATHON = Requirement(lambda cluster: bool(cluster.with_role(Role.MARATHON)), "no host runs Marathon")
_AGENTS_NEED_NO_SHARED_PASSWORD = Requirement(
    lambda cluster: bool(cluster.secure) or "http_credentials" not in cluster.marathon.flags,
    "every agent would need Marathon's only password",
)
_FREE_NETWORK = Requirement(_has_no_host_in_names_network, "a host has an address in names.network")
_TASK_USER = Requirement(lambda cluster: bool(cluster.hardening.task_user), "that needs a hardening.task_user")
_SHORT_TASK_USER = Requirement(
    lambda cluster: 0 < len(cluster.hardening.task_user or "") <= LONGEST_TASK_USER,
    f"that needs a hardening.task_user of at most {LONGEST_TASK_USER} characters",
)
_USUAL_PRINCIPAL = Requirement(_has_usual_principal, "mesos.authentication.marathon sets another principal")

EDITIONS: Mapping[int, tuple[Default, ...]] = {
    1: (
        Default("secure", True),
        Default("hardening.admin_credentials", ()),
        Default("hardening.protect_zookeeper_root", True, (_require_capability(Capability.CLOSE_ZOOKEEPER_ROOT),)),
        Default("hardening.restrict_node_key", True),
        Default("hardening.task_user", "mesos-task"),
        Default("hardening.group_users", True, (_require_capability(Capability.TASK_SEPARATION), _SHORT_TASK_USER)),
        Default("hardening.protect_monitoring", True),
        Default("hardening.no_new_privileges", True, (_require_capability(Capability.TASK_SEPARATION), _TASK_USER)),
        Default("hardening.private_directories", True, (_require_capability(Capability.TASK_SEPARATION),)),
        Default("hardening.private_images", True, (_require_capability(Capability.TASK_SEPARATION),)),
        Default("firewall", FirewallMode.MANAGED),
        Default("volume_retention", "7days", (_require_capability(Capability.TRASH),)),
        Default("tasks.enforce_mem", True, (_require_capability(Capability.TASK_LIMITS),)),
        Default("tasks.log_size", "10MB", (_require_capability(Capability.TASK_LIMITS),)),
        Default("tasks.image_retention", "7days", (_require_capability(Capability.TASK_LIMITS),)),
        Default("tasks.process_limit", 4096, (_require_capability(Capability.TASK_LIMITS),)),
        Default("tasks.check_ports", True, (_require_capability(Capability.TASK_LIMITS),)),
        Default(
            "names.enabled",
            True,
            (_require_capability(Capability.NAMES), _HAS_MARATHON, _AGENTS_NEED_NO_SHARED_PASSWORD, _FREE_NETWORK),
        ),
        Default("ingress.private_ports", True, role=Role.INGRESS),
        Default("ingress.strict_headers", True, role=Role.INGRESS),
        Default("ingress.strict_paths", True, role=Role.INGRESS),
        Default("ingress.cookie_per_app", True, role=Role.INGRESS),
        Default("marathon.secrets", True, (_SUPPORTS_SECRETS,)),
        Default("marathon.flags.mesos_role", "marathon"),
        Default("marathon.flags.mesos_authentication_principal", "marathon", (_USUAL_PRINCIPAL,)),
        Default("marathon.flags.enable_features", "task_killing,maintenance_mode", (_KNOWN_MARATHON,)),
    ),
    2: (
        Default("mesos.quick_detection", True, (_require_capability(Capability.QUICK_DETECTION),)),
        Default("tasks.enforce_cpus", True, (_require_capability(Capability.TASK_LIMITS),)),
        Default("tasks.limit_swap", True, (_require_capability(Capability.TASK_LIMITS),)),
        Default("docker.live_restore", True, (_require_capability(Capability.DOCKER_RESTART),)),
        # Edition 1 sets this flag only for the bundled runtime, and edition 2 sets it for every distribution. A
        # Marathon that the operator has installed must not get the flag. Only the host knows who installed its
        # Marathon, so `tasks/marathon/flags.py` removes the flag again on such a host.
        Default("marathon.flags.enable_features", "task_killing,maintenance_mode"),
    ),
    3: (
        Default("tasks.pull_latest", True, (_require_capability(Capability.TASK_LIMITS),)),
        Default("tasks.volume_grace_period", "60secs", (_require_capability(Capability.TASK_LIMITS),)),
        Default("tasks.reserve_server_memory", True, (_require_capability(Capability.TASK_LIMITS),)),
        Default("task_ports.private", True),
    ),
}
"""What each edition adds to the previous edition. When you add an edition, also raise `LATEST_EDITION`."""
FIRST, LATEST = FIRST_EDITION, LATEST_EDITION
_COMPONENT_SECTIONS = {"ingress": Ingress}
"""The inventory sections that have defaults, but are not fields of the cluster.

The cluster keeps their settings in its mapping `own`, keyed by these classes.
"""


def with_first_edition(cluster: DeclaredCluster, reader: SettingsReader) -> DeclaredCluster:
    """Return the cluster with the first edition's defaults for the keys that its inventory does not set.

    A cluster has no edition at all if its inventory has the mapping `hosts` and no key `defaults`. The settings of such
    a cluster stay unchanged. The keys that the first edition would set are only recorded, in
    `origins.missing_defaults`.
    """
    keys_in_inventory = (
        default.key for edition in EDITIONS.values() for default in edition if reader.mentions(default.path)
    )
    cluster = replace(cluster, origins=replace(cluster.origins, overridden=frozenset(keys_in_inventory)))

    with_defaults = _with_defaults(cluster, EDITIONS[FIRST])
    if cluster.defaults:
        return with_defaults
    return replace(cluster, origins=replace(cluster.origins, missing_defaults=with_defaults.origins.edition))


def apply_edition(cluster: AnyCluster, number: int) -> AnyCluster:
    """Return the cluster with the defaults of edition `number`. `with_first_edition` must have been applied before.

    The function first removes the defaults of all editions after the first edition. So it can also take a cluster back
    to an earlier edition.
    """
    later = [default for edition, defaults in EDITIONS.items() if edition > FIRST for default in defaults]
    later_keys = {default.key for default in later}

    # Removing a later edition's default unsets its key. If the first edition has a value for the same key, that value
    # must be applied again.
    to_apply: list[Default] = []
    for edition, defaults in EDITIONS.items():
        if edition <= number:
            to_apply += [default for default in defaults if default.key in later_keys]
    return replace(_with_defaults(_without_defaults(cluster, later), to_apply), defaults=number)


def preview_latest_edition(cluster: AnyCluster) -> AnyCluster:
    """Return the cluster as it would be if its inventory selected the latest edition. It may have no edition now."""
    return apply_edition(cluster if cluster.defaults else _with_defaults(cluster, EDITIONS[FIRST]), LATEST)


def assume_first_bootstrap(cluster: AnyCluster) -> AnyCluster:
    """Return the cluster with the latest edition, if nothing on this machine suggests that it has been set up.

    This is for commands that contact no host. The first `bootstrap` writes a name into the inventory, so an inventory
    that has a name may belong to a colleague's running cluster.
    """
    state = ClusterState(cluster.state_dir)
    has_local_state = any(path.exists() for path in (state.record, state.members, state.secrets, state.imported))
    if cluster.origins.takes_edition_from_hosts and cluster.origins.is_unnamed and not has_local_state:
        return apply_edition(cluster, LATEST)
    return cluster


def _with_defaults(cluster: AnyCluster, defaults: Iterable[Default]) -> AnyCluster:
    """Return the cluster with these defaults. `origins` records which defaults were applied, and which were left out.

    A default is skipped if the inventory sets its key, or if it is for a role that no host has.
    """
    applied, left_out = set(cluster.origins.edition), list(cluster.origins.left_out)
    for default in defaults:
        lacks_role = default.role and not cluster.with_role(default.role)
        if default.key in cluster.origins.overridden or lacks_role:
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
    """Undo these defaults: unset each key that got its value from an edition, and drop the "left out" notes."""
    keys, origins = {default.key for default in defaults}, cluster.origins
    for default in defaults:
        if default.key in origins.edition:
            cluster = _with_setting(cluster, default.path, None)
    left_out = tuple(default for default in origins.left_out if default.key not in keys)
    return replace(cluster, origins=replace(origins, edition=origins.edition - keys, left_out=left_out))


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


def _with_setting(cluster: AnyCluster, path: KeyPath, value: Any) -> AnyCluster:
    """Return the cluster with another value for the key at `path`."""
    section = _COMPONENT_SECTIONS.get(path[0])
    if section is None:
        changed: AnyCluster = _replace_at_path(cluster, path, value)
        return changed
    return replace(cluster, own={**cluster.own, section: _replace_at_path(cluster.settings(section), path[1:], value)})


def _replace_at_path(settings: Any, path: KeyPath, value: Any) -> Any:
    """Return a copy of a section of the model, or of a mapping of flags, with another value at a path.

    The value None removes a flag.
    """
    name, rest = path[0], path[1:]
    if isinstance(settings, Mapping) and value is None:
        return MappingProxyType({flag: text for flag, text in settings.items() if flag != name})
    if isinstance(settings, Mapping):
        return MappingProxyType({**settings, name: value})
    new_value = _replace_at_path(getattr(settings, name), rest, value) if rest else value
    return replace(settings, **{name: new_value})
