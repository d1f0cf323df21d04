"""Reads, applies and checks the inventory's `host_settings`: the settings, such as disks, that differ between hosts.

There are two kinds of entries in `host_settings`. An entry for one host is named after that host. An entry for a *set*
of hosts may have any name, and lists its members under the key `hosts`.

A host's settings come in three layers, and each layer overrides the layer before it. The first layer is `mesos.agent`,
which applies to all agents. The second layer is the sets that list the host. The third layer is the host's own entries,
in `host_settings` and in the inventory's top-level mapping `hosts`.
"""

import re
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import replace
from typing import Any

from mesosctl.model import DeclaredCluster, Host, Role
from mesosctl.model.addresses import AddressKind, ClusterAddress
from mesosctl.model.distribution import Capability
from mesosctl.model.host import HOST
from mesosctl.settings import formats as form
from mesosctl.settings import host_range
from mesosctl.settings.fields import Key
from mesosctl.settings.kinds import ListOf, MapOf, Text
from mesosctl.settings.problem import find_closest_match
from mesosctl.settings.reader import KeyPath, SettingsReader
from mesosctl.settings.section import Overrides, Section

KEY = "host_settings"
_KEYS_FOR_ANY_ROLE = ("zone", "region", "packages")
_CLUSTER_WIDE_FLAG = re.compile(r"LIBPROCESS_.*|authenticat.*|.*credentials?|acls|logins|jwt_secret_key")
"""Matches the flags for TLS and authentication.

These flags cannot differ between agents, because masters, Marathon and mesosctl connect to all agents in the same way.
"""

Values = dict[str, Any]


_ONLY_IN_HOSTS = ("address", "roles", "ssh", "host_keys", "zookeeper_id")
_SHARED_KEYS = {name: key for name, key in HOST.keys.items() if name not in _ONLY_IN_HOSTS}
"""The keys that are allowed both in `host_settings` and in the top-level `hosts`. Each is a field of `Host`."""


def _validate_member(word: str) -> str:
    """Return a member of a set unchanged. Raise the parser's error, `Wrong`, if it is a malformed range of hosts."""
    host_range.expand(word)
    return word


_KEYS_WITHOUT_FIELD = (
    Key(
        "hosts",
        ListOf(Text("a host's name or address", r"\S+", _validate_member), example="a1, a2"),
        "The hosts that these settings apply to. Default: the host that the entry is named after.",
        default=None,
        example="[a1, a2]",
    ),
    Key(
        "address",
        form.IP_ADDRESS,
        "The address at which the other hosts reach this host, if it has several. By default, it is found on the host.",
        default=None,
        example="10.0.0.11",
    ),
)
"""The two keys of an entry that are declared here. All other keys are declared on the fields of `Host`."""
_MAX_SUGGESTIONS = 10
_MISPLACED_KEYS = {
    name: f"a host can have its own `{name}` only in the top-level `hosts` (mesosctl explain docs/inventory.md)"
    for name in _ONLY_IN_HOSTS
} | {"docker": "a host's own `docker.settings` are called `docker_settings`"}
ENTRY = Section(Host, keys=(*_KEYS_WITHOUT_FIELD, *_SHARED_KEYS.values()), misplaced=_MISPLACED_KEYS)
HOST_SETTINGS = MapOf(
    Text("a host's name or address, or a name for a set of hosts", r"[A-Za-z0-9:][A-Za-z0-9:._-]*"),
    Overrides(ENTRY),
    "a mapping of hosts, or of named sets of hosts, to their settings",
)


def apply_to_hosts(
    hosts: Sequence[Host], hosts_section: Mapping[str, Values], entries: Mapping[str, Values], reader: SettingsReader
) -> tuple[Host, ...]:
    """Return the hosts with their specific settings and addresses applied.

    `hosts_section` has the values of the inventory's top-level `hosts`, by host name. `entries` has the values of
    `host_settings`. Problems are reported to `reader`.
    """
    hosts_by_name_or_address = {word: host for host in hosts for word in (host.address, host.name)}

    # Collect two layers for each host: the entries of its sets, and its own entries. A layer maps the path of each
    # entry, such as ("host_settings", "large"), to that entry's values.
    set_layers: dict[str, dict[KeyPath, Values]] = {host.name: {} for host in hosts}
    own_layers: dict[str, dict[KeyPath, Values]] = {host.name: {} for host in hosts}
    for name, values in entries.items():
        layer = set_layers if "hosts" in values else own_layers
        for host in _resolve_members(name, values, hosts_by_name_or_address, reader):
            layer[host.name][KEY, name] = values
    for host in hosts:
        own_layers[host.name]["hosts", host.name] = hosts_section[host.name]

    hosts = [_with_layers(host, (set_layers[host.name], own_layers[host.name]), reader) for host in hosts]
    addresses = _collect_addresses(entries, hosts_by_name_or_address, reader)
    return tuple(_with_address(host, addresses.get(host.name, host.address)) for host in hosts)


def _collect_addresses(
    entries: Mapping[str, Values], by_name_or_address: Mapping[str, Host], reader: SettingsReader
) -> dict[str, str]:
    """Return the addresses that `host_settings` gives to hosts, by host name.

    An address is reported as an error, and ignored, if it is given to a whole set or another host already has it.
    `by_name_or_address` has all hosts of the cluster.
    """
    addresses: dict[str, str] = {}
    hosts_by_given_address: dict[str, str] = {}
    for name, values in entries.items():
        address = values.get("address")
        if not address:
            continue

        # The names of the hosts that already have this address.
        holders = [hosts_by_given_address[address]] if address in hosts_by_given_address else []
        if address in by_name_or_address:
            holders.append(by_name_or_address[address].name)

        if "hosts" in values:
            reader.report_at_path(
                (KEY, name, "address"), "a set of hosts cannot share an address", expected="an entry for each host"
            )
        elif name in by_name_or_address and (others := set(holders) - {by_name_or_address[name].name}):
            reader.report_at_path((KEY, name, "address"), f"`{min(others)}` has the same address {address}")
        elif name in by_name_or_address:
            addresses[by_name_or_address[name].name] = address
            hosts_by_given_address[address] = by_name_or_address[name].name
    return addresses


def _with_address(host: Host, address: str) -> Host:
    """Return the host with `address` as the address at which the other hosts reach it.

    SSH must keep using the address under which the inventory lists the host. So that original address is saved in
    `place.entry`.
    """
    if address == host.address:
        return host
    return replace(host, address=address, place=ClusterAddress(entry=host.address, ip=address, kind=AddressKind.GIVEN))


def _resolve_members(
    name: str, values: Values, by_name_or_address: Mapping[str, Host], reader: SettingsReader
) -> Iterator[Host]:
    """Yield the hosts that the entry `name` of `host_settings` applies to. Report any member that is not a known
    host.
    """
    is_set = "hosts" in values
    for index, member in enumerate(values.get("hosts", (name,))):
        host_words = host_range.expand(member) if is_set else [member]
        unknown = next((word for word in host_words if word not in by_name_or_address), None)
        if unknown is None:
            yield from (by_name_or_address[word] for word in host_words)
            continue

        # Each suggestion compares the name with every host.
        is_among_first = len(reader.findings) < _MAX_SUGGESTIONS
        reader.report_at_path(
            (KEY, name, "hosts", str(index)) if is_set else (KEY, name),
            f"the inventory has no host `{unknown}`",
            involved=((KEY, name, "hosts"), ("hosts",)),
            expected="a host's name or address" if is_set else "a host's name or address, or a set with `hosts: […]`",
            suggestion=find_closest_match(unknown, by_name_or_address) if is_among_first else "",
        )


def _with_layers(host: Host, layers: Sequence[Mapping[KeyPath, Values]], reader: SettingsReader) -> Host:
    """Return the host with the settings of these layers.

    A later layer overrides an earlier layer. Within a layer, no entry takes precedence, so conflicting entries are
    reported as errors. `host.origins` of the result records the inventory key from which each setting came, so that
    later errors can point to that key.
    """
    settings: Values = {}
    origins: dict[KeyPath, KeyPath] = {}

    for layer in layers:
        in_layer: dict[KeyPath, Any] = {}
        for entry_path, values in layer.items():
            for setting, value in _flatten_settings(values):
                if setting == ("packages",):
                    # The packages of all entries add up, so they never conflict.
                    settings["packages"] = tuple(dict.fromkeys((*settings.get("packages", ()), *value)))
                elif in_layer.setdefault(setting, value) != value:
                    reader.report_at_path(
                        (*entry_path, *setting),
                        f"`{host.name}` already has another `{'.'.join(setting)}` from `{'.'.join(origins[setting])}`",
                        expected="one value; a host's own entry overrides those of its sets",
                    )
                origins[setting] = (*entry_path, *setting)

        # Merge the layer into the result. A path of two keys sets one key of a mapping such as `flags`.
        for (key, *inner), value in in_layer.items():
            settings[key] = {**settings.get(key, {}), inner[0]: value} if inner else value

    return replace(host, origins=origins, **settings) if settings else host


def _flatten_settings(values: Values) -> Iterator[tuple[KeyPath, Any]]:
    """Yield (path, value) for each setting of an entry.

    Each key of a mapping such as `flags` is a setting of its own, so that the mappings of several entries are merged.
    """
    for key in (key for key in _SHARED_KEYS if key in values):
        if isinstance(values[key], Mapping):
            yield from (((key, name), value) for name, value in values[key].items())
        else:
            yield (key,), values[key]


def check_host_settings(cluster: DeclaredCluster, reader: SettingsReader) -> None:
    """Report the settings of hosts that would have no effect, or that cannot differ between hosts."""
    for host in cluster.hosts:
        _check_role(host, reader)
        for flag in filter(_CLUSTER_WIDE_FLAG.fullmatch, host.flags):
            message = f"`{flag}` must be the same on all agents"
            reader.report_at_path(host.origin("flags", flag), message, expected="this flag in mesos.agent.flags")
        if (host.zone or host.region) and "domain" in cluster.agent(host).flags:
            message = "the flag `domain` would replace the host's zone and region"
            reader.report_at_path(host.origin("flags", "domain"), message, expected="only one of the two")
    _check_regions(cluster, reader)


def _check_role(host: Host, reader: SettingsReader) -> None:
    """Report the settings for agents on a host that is not an agent."""
    if host.has(Role.AGENT) or not host.roles:
        return
    for setting, key_path in host.origins.items():
        name, top_level_key = setting[0], key_path[0]
        # Earlier releases of mesosctl accepted these two keys in `hosts` even for a host that is not an agent. Existing
        # inventories may have them, so they must stay valid.
        is_tolerated = top_level_key == "hosts" and name in ("attributes", "resources")
        if name not in _KEYS_FOR_ANY_ROLE and not is_tolerated:
            reader.report_at_path(key_path, f"`{name}` is a setting of agents, and `{host.name}` is not an agent")


def _check_regions(cluster: DeclaredCluster, reader: SettingsReader) -> None:
    """Report masters that are in several regions, and masters that need a region but have none.

    Mesos offers an agent outside the masters' region only to frameworks that ask for such agents. So if the agents are
    in several regions, the masters must have a region too. Some distributions of Mesos do not need this.
    """
    # Each of the two mappings has one host for each region, so that a problem can point to that host's key.
    master_regions = {host.region: host for host in cluster.with_role(Role.MASTER) if host.region}
    if len(master_regions) > 1:
        message = f"the masters are in several regions: {', '.join(sorted(master_regions))}"
        *_, last_master = master_regions.values()
        reader.report_at_path(last_master.origin("region"), message, expected="one region, with several zones")

    masters_need_no_region = cluster.can(Capability.DOMAINS_OF_AGENTS_ALONE)
    if masters_need_no_region or master_regions or "domain" in cluster.mesos.master.flags:
        return
    agent_regions = {host.region: host for host in cluster.with_role(Role.AGENT) if host.region}
    if len(agent_regions) > 1:
        message = "the agents are in several regions, so the masters need one too"
        *_, last_agent = agent_regions.values()
        reader.report_at_path(last_agent.origin("region"), message, expected="a `region` for the masters")
