"""Lists the settings that a run applies to a host, and compares them with those that the host has stored."""

import json
from collections.abc import Collection, Iterable, Iterator, Mapping
from dataclasses import replace
from fnmatch import fnmatchcase
from functools import cache
from typing import Any, NamedTuple

from mesosctl.inventory.effective import EffectiveSetting, Listing, summarize_file
from mesosctl.inventory.spec import INVENTORY
from mesosctl.model import Cluster, Host, Role
from mesosctl.model.applied_settings import AppliedValue, SettingChange, SettingsByScope
from mesosctl.model.host import HOST
from mesosctl.model.mesos import MesosAgent
from mesosctl.model.old_defaults import list_later_changes
from mesosctl.settings.fields import Key
from mesosctl.settings.hidden_values import hide_secrets
from mesosctl.settings.section import Section
lazy from mesosctl.security.secured import remove_vault_settings


class Scope(NamedTuple):
    """Where some keys take effect."""

    component: str = "mesos"
    """The component that writes them to a host. The default stands for the stage `configure`."""
    role: Role | None = None
    """The role of the hosts that they concern, or None for all hosts."""
    proxy_stage: str = ""
    """A stage of `proxy set` that rewrites a file with some of them, because that file also has the proxy."""


SCOPES = {
    "": Scope(),
    **{name: Scope(name) for name in ("ssh_keys", "lost_hosts", "hosts_file", "firewall", "limits", "selinux")},
    **{name: Scope(name) for name in ("proxy", "java")},
    "packages": Scope("extra_packages"),
    "task_ports": Scope("task_ports", Role.AGENT),
    "docker": Scope("docker", Role.AGENT),
    "tasks": Scope(role=Role.AGENT),
    **dict.fromkeys(("tasks.pull_latest", "tasks.volume_grace_period"), Scope("marathon", Role.MARATHON)),
    "volume_retention": Scope(role=Role.AGENT),
    "names": Scope("names_service", Role.AGENT),
    "mesos.agent": Scope(role=Role.AGENT),
    **dict.fromkeys(("mesos.master", "frameworks"), Scope(role=Role.MASTER)),
    "zookeeper": Scope("zookeeper", Role.ZOOKEEPER),
    "marathon": Scope("marathon", Role.MARATHON),
    "ingress": Scope("ingress_service", Role.INGRESS, "proxy-ingress"),
    "roles.ingress": Scope("ingress_service"),
    **dict.fromkeys(("monitoring", "backups"), Scope("monitoring_service", Role.MONITORING)),
    "monitoring.alerts": Scope("monitoring_service", Role.MONITORING, "proxy-alerts"),
    **dict.fromkeys(
        ("roles.monitoring", "monitoring.node_port", "monitoring.node_exporter"), Scope("monitoring_service")
    ),
    # The clients of a server need these too.
    **dict.fromkeys(("zookeeper.client_port", "zookeeper.credentials", "zookeeper.tls"), Scope()),
    **dict.fromkeys(("mesos.master.port", "marathon.port"), Scope()),
}
"""The scope of each section or key. The longest name that fits decides. Hosts store these names."""

_LOCAL_KEYS = ("defaults", "bundle", "time.max_skew", "mesos.tls.certificate", "mesos.tls.key")
"""The keys that matter only on the control machine."""
_MERGED_KEYS = ("mesos.agent.", "docker.settings", "packages")
"""The beginnings of the keys that a host can override."""
_OPENS_UNLABELLED_APPS = "ingress.internal_networks"
"""The key whose line has an effect even if it has the default value."""
_CLOSED_APPS = "Apps without HAPROXY_ labels will admit only the cluster's hosts."
_REPLACED_SECRET = "Whatever depends on the old value may stop working."


def list_settings(
    cluster: Cluster, components: Mapping[str, Collection[str]], digest_key: str = ""
) -> dict[str, SettingsByScope]:
    """Return the settings that each host gets with its `components`. Both mappings have the hosts' names as keys.

    With a `digest_key`, hidden values get a digest that shows when they change.
    """
    if cluster.vault:
        cluster = remove_vault_settings(cluster)
    listing = Listing(cluster, {}, digest_key)
    shared = _index_values(
        cluster,
        (item for item in listing.list_cluster_settings() if not item.key.startswith(_LOCAL_KEYS + _MERGED_KEYS)),
    )

    by_host: dict[str, SettingsByScope] = {}
    for host in (host for host in cluster.hosts if host.name in components):
        scopes = by_host[host.name] = {
            name: {}
            for name, scope in SCOPES.items()
            if not {scope.component, scope.proxy_stage}.isdisjoint(components[host.name]) and concerns(name, host)
        }
        for key, value in (_list_own_values(cluster, listing, host) | shared).items():
            scopes.get(_find_scope(key), {})[key] = value
    return by_host


def _list_own_values(cluster: Cluster, listing: Listing, host: Host) -> dict[str, AppliedValue]:
    """Return the values that can differ between hosts. An override appears under the key that it overrides."""
    own = {
        **{f"roles.{role}": True for role in sorted(host.roles)},
        **{name: getattr(host, name) for name in ("address", "zookeeper_id", "zone", "region")},
        "mesos.tls.certificate": summarize_file(host.certificate) if host.certificate else None,
    }
    values = {key: AppliedValue(value, key in cluster.origins.stated) for key, value in own.items() if value}
    return values | _index_values(
        cluster,
        [
            *listing.list_settings_at(("packages",), cluster.list_packages(host), ()),
            *listing.list_settings_at(("docker", "settings"), cluster.merge_docker_settings(host), {}),
            *listing.list_settings_at(("mesos", "agent"), cluster.agent(host), None, Section(MesosAgent)),
        ],
    )


def _index_values(cluster: Cluster, settings: Iterable[EffectiveSetting]) -> dict[str, AppliedValue]:
    """Return the values that differ from their built-in default, or that settle a replaced default, by key."""
    replaced_defaults = {old.key for old in list_later_changes()}
    values = {}
    for item in settings:
        value = _omit_folders(item.key, item.value)
        is_stated = item.key in cluster.origins.stated
        if value not in (_get_default(item.key), {}) or (is_stated and item.key in replaced_defaults):
            values[item.key] = AppliedValue(value, is_stated, item.digest)
    return values


def _omit_folders(key: str, value: Any) -> Any:
    """Return a value with only the names of its tarballs, because their folders differ between control machines."""
    if isinstance(value, dict):
        return {name: _omit_folders(name, item) for name, item in value.items()}
    is_local_tarball = key.endswith(("tarball", ".location")) and str(value).startswith("/")
    return value.rpartition("/")[2] if is_local_tarball else value


def compare_settings(
    cluster: Cluster, old: Mapping[str, SettingsByScope], new: Mapping[str, SettingsByScope]
) -> list[SettingChange]:
    """Return the differences between the hosts' settings, with the roles first. Equal hosts share an item."""
    groups: dict[str, SettingChange] = {}
    for name, scopes in new.items():
        for change in _compare_host(_add_former_defaults(cluster, old[name]), scopes, cluster.origins.stated):
            change = groups.setdefault(identity := json.dumps([change.key, change.old, change.new]), change)
            groups[identity] = replace(change, hosts=(*change.hosts, name))

    def count_concerned(key: str) -> int:
        return sum(concerns(key, host) for host in cluster.hosts)

    changes = sorted(groups.values(), key=lambda change: (not change.key.startswith("roles."), change.key))
    return [replace(change, is_everywhere=len(change.hosts) == count_concerned(change.key)) for change in changes]


def _add_former_defaults(cluster: Cluster, stored: SettingsByScope) -> SettingsByScope:
    """Return a host's stored settings with the values that 0.12.0 left out, because they were its defaults."""
    if not (cluster.record and cluster.record.revision):
        return stored

    completed = {scope: dict(values) for scope, values in stored.items()}
    for old in list_later_changes():
        if old.key not in cluster.record.taken_defaults and old.concerns(cluster) and isinstance(old.value, str):
            completed.get(_find_scope(old.key), {}).setdefault(old.key, AppliedValue(old.value, False))
    return completed


def _compare_host(old: SettingsByScope, new: SettingsByScope, stated: Collection[str]) -> Iterator[SettingChange]:
    for scope in old.keys() & new.keys():
        for key in (old[scope].keys() | new[scope].keys()).difference(_LOCAL_KEYS):
            unset = AppliedValue(_get_default(key), False)
            before, after = old[scope].get(key, unset), new[scope].get(key, unset)
            # An earlier release may have stored a part of the value that is hidden today.
            old_value = before.value if before.value == after.value else hide_secrets(key, before.value)
            if key == _OPENS_UNLABELLED_APPS and before.is_stated and key not in stated:
                after, caution = AppliedValue(None, False), _CLOSED_APPS
            elif old_value != after.value:
                caution = _find_caution(key, old_value, after.value)
            elif after.hides_change_from(before):
                # A secret that is replaced is also removed.
                caution = _REPLACED_SECRET if _find_caution(key, old_value, None) else ""
            else:
                continue
            # A value that equals the built-in default is not listed, so `after` may know nothing of its line.
            is_line_gone = before.is_stated and not after.is_stated and key not in stated
            yield SettingChange(key=key, old=old_value, new=after.value, is_line_gone=is_line_gone, caution=caution)


def concerns(key: str, host: Host) -> bool:
    """Return whether a key or a scope has an effect on a host."""
    role = SCOPES[_find_scope(key)].role
    return not role or host.has(role)


@cache
def _find_scope(key: str) -> str:
    return key if key in SCOPES else _find_scope(key.rpartition(".")[0])


@cache
def _list_declarations(key: str) -> list[tuple[Key, str]]:
    """Return the declared keys on the way to a key, from the outermost one, each with the rest of the path."""
    kind: object = INVENTORY if key.partition(".")[0] in INVENTORY.keys else HOST
    declarations = []
    while isinstance(kind, Section) and (declared := kind.keys.get(key.partition(".")[0])):
        kind, key = declared.kind, key.partition(".")[2]
        declarations.append((declared, key))
    return declarations


def _get_default(key: str) -> Any:
    """Return a key's built-in default as JSON. That of a flag or of a required key is None."""
    default = next((declared.default for declared, rest in _list_declarations(key) if not rest), None)
    if isinstance(default, tuple):
        return list(default)
    return default if isinstance(default, str | int | float) else None


def _find_caution(key: str, old: Any, new: Any) -> str:
    for declared, rest in reversed(_list_declarations(key)):
        if declared.cautions:
            cautions = (caution for caution in declared.cautions if fnmatchcase(rest, caution.entry))
            return " ".join(caution.text for caution in cautions if caution.applies(old, new))
    return ""
