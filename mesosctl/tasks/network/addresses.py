"""Decides which address the other hosts use to reach each host. Flags, certificates and clients all use that address.

The inventory lists a host by its *entry*, which is whatever one types after `ssh`. If the entry is one of the host's
own IP addresses, it is used as it is. But the entry may also be a DNS name, an SSH alias or a public address. The
address then comes from the first of these rules that gives a result:

1. The address that the inventory sets in `host_settings`.
2. The address that the other hosts get when they look up the entry, provided that the host really has this address.
3. The address that the host already uses in the cluster.
4. The host's only address that the other hosts can reach.

If no rule gives an address, the host keeps its entry, and a safety check later refuses to install the host.

One exception comes before rules 2 to 4. An installed host that lacks its address keeps that address, unless something
shows that the host has really moved. A network card may be down for a while, and the rules would then move the host to
its management network. The safety check reports such an address as missing.

The result for one host is a `ClusterAddress`, which the code calls a *place*. It is stored as `host.place`. The places
of all hosts are also stored together, as `cluster.origins.learned.places`.
"""

from collections import Counter
from collections.abc import Iterable, Mapping, Sequence
from dataclasses import replace
from functools import cached_property
from ipaddress import ip_address

from mesosctl.facts import Facts
from mesosctl.facts.network import Interface
from mesosctl.model import Cluster, Host, Role, learned
from mesosctl.model.addresses import AddressKind, ClusterAddress
from mesosctl.support.addresses import is_address, is_loopback
from mesosctl.tasks.common import is_in_dns
from mesosctl.tasks.identity import own_addresses
from mesosctl.tasks.network import named_hosts


def resolve_addresses(cluster: Cluster, facts: Mapping[str, Facts]) -> Cluster:
    """Return the cluster with the address of each host. A host without facts keeps its previously known address.

    One host's address can depend on another host's address. For example, a host with two network cards must use the
    card on the network of the other hosts, and that network may only be known after the first pass. So the passes over
    the hosts are repeated until a pass changes nothing.
    """
    # Contradictory facts could make the passes alternate between several results forever. So the loop ends as soon as a
    # pass repeats any earlier result, and not only the last result.
    seen = set()
    while cluster.origins.learned.places not in seen:
        seen.add(cluster.origins.learned.places)
        cluster = _resolve_each_host_once(cluster, facts)
    return cluster


def forget_addresses_of_former_members(cluster: Cluster) -> Cluster:
    """Return the cluster without the addresses of hosts that have left the cluster.

    A host has left if it is neither in the inventory nor in `cluster.record`. A host that was only deleted from the
    inventory is still in the record. That host keeps its address, because `mesosctl remove` and `replace` need the
    address.
    """
    members = {host.entry for host in cluster.hosts}
    if cluster.record:
        members.update(cluster.record.roles)
    return _set_addresses(cluster, (place for place in cluster.origins.learned.places if place.entry in members))


def _resolve_each_host_once(cluster: Cluster, facts: Mapping[str, Facts]) -> Cluster:
    """Make one pass over the hosts. The known addresses of hosts that are not in the inventory are kept."""
    listed = {host.entry for host in cluster.hosts}
    places = {place.entry: place for place in cluster.origins.learned.places if place.entry not in listed}

    finder = AddressFinder(cluster, facts)
    for host in cluster.hosts:
        if place := finder.find_address(host):
            places[host.entry] = place
    return _set_addresses(cluster, places.values())


def _set_addresses(cluster: Cluster, places: Iterable[ClusterAddress]) -> Cluster:
    """Return the cluster with these addresses, both in its list of all addresses and in each host's `place`."""
    known = replace(cluster.origins.learned, places=tuple(sorted(places, key=lambda place: place.entry)))
    return cluster if known == cluster.origins.learned else learned.apply_learned(cluster, known)


class AddressFinder:
    """Applies the module's four rules to one host at a time.

    It uses the facts of all hosts, and the addresses that earlier passes have found.
    """

    def __init__(self, cluster: Cluster, facts: Mapping[str, Facts]) -> None:
        self._cluster = cluster
        self._facts = {host.name: facts[host.name] for host in cluster.hosts if host.name in facts}
        self._is_single_host = len(cluster.hosts) == 1

    def find_address(self, host: Host) -> ClusterAddress | None:
        """Return the host's address, or None if the host should be reached at its entry."""
        if host.place and host.place.kind is AddressKind.GIVEN:
            return self._note_how_agent_listens(host, host.place)

        facts = self._facts.get(host.name)
        if facts is None:
            return host.place or self._resolve_through_peers(host)
        if self._must_use_entry(host, facts):
            return None
        if self._should_keep_name(host):
            return self._make_address_from_name(
                host, [*self._merge_peer_lookups(host), *facts.network.lookups.get(host.entry, ())]
            )

        place = (
            self._keep_missing_address(host, facts)
            or self._resolve_entry_in_dns(host, facts)
            or self._keep_current_address(host, facts)
            or self._take_only_candidate(host, facts)
        )
        return place and self._note_how_agent_listens(host, place)

    def list_candidates(self, host: Host) -> list[str]:
        """Return the addresses of a host that the other hosts may be able to reach. The host must have facts.

        If some addresses share a network with another host of the cluster, only those are kept. Next, if some have the
        cluster's IP version, only those are kept. The address that mesosctl used for its SSH login comes first.
        """
        network = self._facts[host.name].network
        if not network.interfaces:  # the host lacks the program `ip`
            return [ip for ip in (network.login_address,) if ip and not is_loopback(ip)]

        interfaces = self._usable_interfaces[host.name]
        on_shared_network = [interface for interface in interfaces if self._has_peer(host, interface)]

        addresses = [interface.ip for interface in on_shared_network or interfaces]
        of_cluster_ip_version = [address for address in addresses if (":" in address) == self._uses_ipv6]
        return sorted(of_cluster_ip_version or addresses, key=lambda address: address != network.login_address)

    def _must_use_entry(self, host: Host, facts: Facts) -> bool:
        """Return whether the entry is an IP address that has to be used as it is."""
        if not is_address(host.entry):
            return False
        if is_loopback(host.entry):
            return self._is_single_host

        # A host without the program `ip` reports no addresses, so the entry is assumed to be its own.
        interface_addresses = facts.network.addresses
        may_be_own = not interface_addresses or host.entry in interface_addresses
        # If `ssh.address` is set, mesosctl connects to that address instead of the entry. The operator must then have
        # meant the entry as the address for the other hosts.
        if may_be_own or host.ssh.address:
            return True

        # `own_addresses` returns the addresses that the host's services are already configured with. Such an address
        # need not be on an interface. It may be a floating IP, which the operator routes to the host.
        is_installed_with_entry = not host.place and own_addresses(facts) == {host.entry}
        return is_installed_with_entry or has_explicit_listen_addresses(self._cluster, host)

    # An address that the host lacks at the moment

    def _keep_missing_address(self, host: Host, facts: Facts) -> ClusterAddress | None:
        """Return the address that an installed host lacks, unless the host seems to have moved to another one."""
        place = host.place
        if not (place and place.kind is not AddressKind.NAME and is_address_missing(host, facts)):
            return None

        # DNS decides if it knows the name. The lookups of a `FOUND` address only repeat mesosctl's line in /etc/hosts.
        own_lookup = _sort_without_loopback(facts.network.lookups.get(host.entry, ()))
        resolved = (self._merge_peer_lookups(host) or own_lookup) if place.kind is AddressKind.RESOLVED else []
        if resolved:
            has_moved = place.ip not in resolved and any(ip in facts.network.addresses for ip in resolved)
        else:
            has_moved = self._has_replacement_address(host)
        return None if has_moved else place

    def _has_replacement_address(self, host: Host) -> bool:
        """Return whether a host that lacks its address has another one that belongs to the cluster's network.

        A new DHCP lease passes this test, and an address on a separate management network does not.
        """
        # A single host that is reached by an alias has no network to stay in. It may be a laptop's virtual machine.
        if self._is_single_host:
            return not is_in_dns(host)

        others = [ip for name, ip in self._certain_addresses.items() if name != host.name]
        cluster_addresses = [ip_address(ip) for ip in (host.ip, *others)]
        networks = [interface.network for interface in self._usable_interfaces[host.name]]
        return any(address in network for network in networks for address in cluster_addresses)

    # Rules 2 to 4

    def _resolve_entry_in_dns(self, host: Host, facts: Facts) -> ClusterAddress | None:
        """Rule 2: look up the host's entry, and return the resulting address if the host has that address."""
        if self._is_single_host and is_loopback(host.entry):
            return ClusterAddress(entry=host.entry, ip="127.0.0.1", kind=AddressKind.RESOLVED)
        if host.place and host.place.kind is AddressKind.FOUND:
            # The other hosts' lookups would only return the line that mesosctl wrote into their /etc/hosts.
            return None

        # Use the other hosts' lookups of the entry. The host's own lookup is only a fallback, because Debian resolves a
        # host's own name to 127.0.1.1.
        resolved = self._merge_peer_lookups(host) or facts.network.lookups.get(host.entry, ())
        interface_addresses = facts.network.addresses
        matches = [ip for ip in resolved if not is_loopback(ip)]
        if interface_addresses:  # a host without the program `ip` reports none
            matches = [ip for ip in matches if ip in interface_addresses]
        if not matches:
            return None

        # Prefer the host's current address, and then the IP version that the cluster uses. False sorts before True.
        best = min(matches, key=lambda ip: (ip != host.ip, (":" in ip) != self._uses_ipv6, ip))
        is_known_to_all = all(best in answer for answer in self._list_peer_lookups(host))
        kind = AddressKind.RESOLVED if is_known_to_all else self._choose_kind(host, facts)
        return ClusterAddress(entry=host.entry, ip=best, kind=kind)

    def _keep_current_address(self, host: Host, facts: Facts) -> ClusterAddress | None:
        """Rule 3: return the address that the host already uses.

        This rule keeps a new network card or a DNS outage from changing the address.
        """
        usable = {ip for ip in facts.network.addresses if not is_loopback(ip)}
        # Prefer `host.ip`, the address known so far. Fall back to the addresses that the host's services are configured
        # with.
        in_use = ({host.ip} & usable) or (own_addresses(facts) & usable)
        if len(in_use) != 1:
            return None
        return ClusterAddress(entry=host.entry, ip=in_use.pop(), kind=self._choose_kind(host, facts))

    def _take_only_candidate(self, host: Host, facts: Facts) -> ClusterAddress | None:
        """Rule 4: return the host's address if `list_candidates` finds only one address.

        In a cluster of a single host, several candidates are allowed. The address of mesosctl's SSH login is then used.
        """
        candidates = self.list_candidates(host)
        can_use_login_address = self._is_single_host and facts.network.login_address in candidates
        if len(candidates) != 1 and not can_use_login_address:
            return None
        return ClusterAddress(entry=host.entry, ip=candidates[0], kind=self._choose_kind(host, facts))

    def _resolve_through_peers(self, host: Host) -> ClusterAddress | None:
        """Return the address of a host without facts, as the other hosts resolve its entry.

        The result is provisional. Once the host can be reached, its own facts decide.
        """
        resolved = self._merge_peer_lookups(host)
        if self._is_configured_by_name_on_peers(host):
            return self._make_address_from_name(host, resolved)
        return ClusterAddress(entry=host.entry, ip=resolved[0], kind=AddressKind.RESOLVED) if resolved else None

    def _choose_kind(self, host: Host, facts: Facts) -> AddressKind:
        """Choose between `RESOLVED` and `FOUND` for an address that some hosts cannot get from DNS at the moment.

        The DNS failure may be temporary. A `FOUND` address is written into /etc/hosts, where it would hide any later
        change in DNS. So the kind stays `RESOLVED` under two conditions: the host's previous address came from DNS
        (`is_in_dns`), and the host still has that address.
        """
        has_previous_ip = not is_loopback(host.ip) and host.ip in (*facts.network.addresses, *own_addresses(facts))
        return AddressKind.RESOLVED if has_previous_ip and is_in_dns(host) else AddressKind.FOUND

    # Hosts that an earlier release has configured by name

    def _should_keep_name(self, host: Host) -> bool:
        """Return whether the services of a host with facts go on using its name instead of an IP address."""
        if not named_hosts.works_by_name(self._cluster, host, self._facts[host.name]):
            return False
        if host.has(Role.MASTER) or not self._cluster.mesos.tls:
            return True

        # With TLS, an agent can keep its name only if at least one master also keeps its name. If all masters have IP
        # addresses, every program verifies certificates by IP address, and would reject a host that is reached by name.
        return self._has_master_by_name

    @cached_property
    def _has_master_by_name(self) -> bool:
        """Whether any master is configured by name instead of by IP address. Also true if there is no master."""
        masters = self._cluster.with_role(Role.MASTER)
        return not masters or any(
            self._should_keep_name(master)
            if master.name in self._facts
            else self._is_configured_by_name_on_peers(master)
            for master in masters
        )

    def _is_configured_by_name_on_peers(self, host: Host) -> bool:
        """For a host without facts, return whether the services on the other hosts are configured with its name."""
        return not is_address(host.address) and host.entry in self._configured_peers

    @cached_property
    def _configured_peers(self) -> set[str]:
        """The names and addresses of cluster hosts that appear in the configuration of any host's services."""
        return {address for facts in self._facts.values() for address in named_hosts.collect_configured_peers(facts)}

    def _make_address_from_name(self, host: Host, resolved: Sequence[str]) -> ClusterAddress | None:
        """Return an address of the kind `NAME`. `resolved` has the IP addresses from looking up the host's name.

        If the lookup gave no usable address, return the host's previous `NAME` address, or None if it had none.
        """
        addresses = _sort_without_loopback(resolved)
        if not addresses:  # the name server may be down
            return host.place if host.place and host.place.kind is AddressKind.NAME else None
        return ClusterAddress(
            entry=host.entry, ip=addresses[0], further_ips=tuple(addresses[1:]), kind=AddressKind.NAME
        )

    def _note_how_agent_listens(self, host: Host, place: ClusterAddress) -> ClusterAddress:
        """Return `place`, updated with whether the host's agent listens on all addresses."""
        facts = self._facts.get(host.name)
        return replace(place, agent_listens_on_all=named_hosts.agent_listens_on_all(facts)) if facts else place

    # What the hosts report about each other

    def _list_peer_lookups(self, host: Host) -> list[tuple[str, ...]]:
        """Return the answer that each other host got when it looked up this host's entry."""
        return [answer for peer, answer in self._lookups.get(host.entry, ()) if peer != host.name]

    def _merge_peer_lookups(self, host: Host) -> list[str]:
        """Return all addresses that the other hosts got when they looked up this host's entry."""
        return _sort_without_loopback(ip for answer in self._list_peer_lookups(host) for ip in answer)

    @cached_property
    def _lookups(self) -> Mapping[str, list[tuple[str, tuple[str, ...]]]]:
        """For each name, the hosts that have looked it up, with their answers."""
        answers: dict[str, list[tuple[str, tuple[str, ...]]]] = {}
        for peer, facts in self._facts.items():
            for name, addresses in facts.network.lookups.items():
                answers.setdefault(name, []).append((peer, addresses))
        return answers

    @cached_property
    def _usable_interfaces(self) -> Mapping[str, list[Interface]]:
        """Each host's interfaces that other machines may be able to reach, by host name.

        An interface is left out if several machines have the same address, as happens behind VirtualBox's NAT.
        """
        # Two entries may lead to the same machine, which must be counted only once.
        machines = {facts.network.machine or name: facts for name, facts in self._facts.items()}
        machine_counts = Counter(ip for facts in machines.values() for ip in set(facts.network.addresses))

        def is_usable(interface: Interface) -> bool:
            return interface.faces_outward and machine_counts[interface.ip] <= 1

        return {name: list(filter(is_usable, facts.network.interfaces)) for name, facts in self._facts.items()}

    def _has_peer(self, host: Host, interface: Interface) -> bool:
        """Return whether another host is on the interface's network.

        If any other host's address is already certain, only the certain addresses are considered. Otherwise every
        usable interface of the other hosts counts.
        """
        certain = [ip for name, ip in self._certain_addresses.items() if name != host.name]
        possible = (
            other.ip for name, usable in self._usable_interfaces.items() if name != host.name for other in usable
        )
        network = interface.network
        return any(ip_address(ip) in network for ip in certain or possible)

    @cached_property
    def _certain_addresses(self) -> Mapping[str, str]:
        """The addresses that are beyond doubt, by host name.

        An address is certain if the host reports it on an interface. For a host without facts, any known address
        counts.
        """
        certain = {}
        for host in self._cluster.hosts:
            facts = self._facts.get(host.name)
            is_own = host.ip in facts.network.addresses if facts else host.place is not None
            if is_own and not is_loopback(host.ip):
                certain[host.name] = host.ip
        return certain

    @cached_property
    def _uses_ipv6(self) -> bool:
        """Whether all addresses that are certain so far are IPv6."""
        return bool(self._certain_addresses) and all(":" in ip for ip in self._certain_addresses.values())


def is_address_missing(host: Host, facts: Facts) -> bool:
    """Return whether a host was installed with the IP address `host.address`, and has it on no interface now."""
    if not is_address(host.address) or is_loopback(host.address):
        return False

    # A host without the program `ip` reports no addresses, so nothing is known about it.
    present = facts.network.addresses
    return bool(present) and host.address not in present and host.address in own_addresses(facts)


def has_explicit_listen_addresses(cluster: Cluster, host: Host) -> bool:
    """Return whether the inventory tells every service of the host where to listen.

    The services then do not bind to the host's entry, so the entry need not be on one of the host's interfaces.
    """
    overrides = {
        Role.ZOOKEEPER: cluster.zookeeper.settings.get("quorumListenOnAllIPs") == "true",
        Role.MASTER: "ip" in cluster.mesos.master.flags,
        Role.AGENT: "ip" in cluster.agent(host).flags,
    }
    host_overrides = [is_overridden for role, is_overridden in overrides.items() if host.has(role)]
    return bool(host_overrides) and all(host_overrides)


def _sort_without_loopback(addresses: Iterable[str]) -> list[str]:
    """Return the addresses except loopback, IPv4 first. The cluster's programs use the same order after a DNS
    lookup.
    """
    return sorted({ip for ip in addresses if not is_loopback(ip)}, key=lambda ip: (":" in ip, ip))
