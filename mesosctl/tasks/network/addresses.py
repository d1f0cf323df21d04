"""Settles where the other hosts reach each host. Flags, certificates, checks and clients all use this answer.

An entry that is one of the host's own IP addresses is that place. For any other, the first of these decides:

1. `address` in `host_settings`
2. the own address to which the other hosts resolve the entry, so that a host follows its name
3. the address that the host already has in the cluster
4. its only address that the other hosts can reach

If several remain, the host keeps its entry, and `safety_checks.network` refuses to install it.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import replace
from functools import cached_property
from ipaddress import ip_address

from mesosctl.facts import Facts
from mesosctl.facts.network import Interface
from mesosctl.model import Cluster, Host, Role, learned
from mesosctl.model.places import Place, PlaceKind
from mesosctl.support.addresses import is_address, is_loopback
from mesosctl.tasks.common import is_in_dns
from mesosctl.tasks.earlier_releases import named_hosts
from mesosctl.tasks.identity import own_addresses


def placed(cluster: Cluster, facts: Mapping[str, Facts]) -> Cluster:
    """The cluster with the addresses that these facts show. For hosts without facts, what was learned still holds."""
    site = Site(cluster, facts)
    places = {place.entry: place for place in _of_deleted_members(cluster)}
    for host in cluster.hosts:
        if place := site.place_of(host):
            places[host.entry] = place

    known = replace(cluster.origins.learned, places=tuple(places[entry] for entry in sorted(places)))
    return cluster if known == cluster.origins.learned else learned.applied(cluster, known)


def _of_deleted_members(cluster: Cluster) -> Iterator[Place]:
    """`remove` and `replace` need the address of a member that was deleted from the inventory too early."""
    listed = {host.entry for host in cluster.hosts}
    recorded = cluster.record.roles if cluster.record else {}
    for place in cluster.origins.learned.places:
        if place.entry in recorded and place.entry not in listed:
            yield place


class Site:
    """The hosts' networks, as far as the survey has seen them."""

    def __init__(self, cluster: Cluster, facts: Mapping[str, Facts]) -> None:
        self._cluster = cluster
        self._facts = {host.name: facts[host.name] for host in cluster.hosts if host.name in facts}
        self._is_alone = len(cluster.hosts) == 1

    def place_of(self, host: Host) -> Place | None:
        """None if the entry is the address, or if nothing better is known."""
        if host.place and host.place.kind is PlaceKind.GIVEN:
            return self._as_its_agent_listens(host, host.place)

        facts = self._facts.get(host.name)
        if facts is None:
            return host.place or self._by_hearsay(host)
        if self._needs_no_place(host, facts):
            return None
        if self._keeps_name(host):
            return self._by_name(host, [*self._resolved_by_others(host), *facts.network.lookups.get(host.entry, ())])

        place = self._by_resolving(host, facts) or self._as_before(host, facts) or self._without_choice(host, facts)
        return place and self._as_its_agent_listens(host, place)

    def choices(self, host: Host) -> list[str]:
        """The addresses of a surveyed host that the others may reach, the one at which we logged in first."""
        network = self._facts[host.name].network
        if not network.interfaces:  # it lacks the program `ip`
            return [ip for ip in (network.login_address,) if ip and not is_loopback(ip)]

        interfaces = self._usable[host.name]
        on_shared_network = [interface for interface in interfaces if self._has_peer(host, interface)]

        addresses = [interface.ip for interface in on_shared_network or interfaces]
        of_family = [address for address in addresses if (":" in address) == self._uses_ipv6]
        return sorted(of_family or addresses, key=lambda address: address != network.login_address)

    def _needs_no_place(self, host: Host, facts: Facts) -> bool:
        """Whether the entry has to be taken as it is."""
        if not is_address(host.entry):
            return False
        if is_loopback(host.entry):
            return self._is_alone

        own = facts.network.addresses
        if not own or host.entry in own or host.ssh.address:
            return True

        # The operator has made a foreign address work, such as a floating one.
        is_accepted = not host.place and own_addresses(facts) == {host.entry}
        return is_accepted or listens_elsewhere(self._cluster, host)

    def _keeps_name(self, host: Host) -> bool:
        if not named_hosts.works_by_name(self._cluster, host, self._facts[host.name]):
            return False
        # Masters with IP addresses make all programs verify certificates by address.
        return host.has(Role.MASTER) or not self._cluster.mesos.tls or self._has_master_by_name

    @cached_property
    def _has_master_by_name(self) -> bool:
        masters = self._cluster.with_role(Role.MASTER)
        return not masters or any(
            self._keeps_name(master) if master.name in self._facts else self._is_still_named(master)
            for master in masters
        )

    def _is_still_named(self, host: Host) -> bool:
        """Whether the surveyed hosts are configured with the name of one that was not surveyed."""
        return not is_address(host.address) and host.entry in self._configured

    def _by_hearsay(self, host: Host) -> Place | None:
        """For a host that has not been reached. Its own facts overrule this."""
        resolved = self._resolved_by_others(host)
        if self._is_still_named(host):
            return self._by_name(host, resolved)
        return Place(entry=host.entry, ip=resolved[0], kind=PlaceKind.RESOLVED) if resolved else None

    def _by_name(self, host: Host, resolved: Sequence[str]) -> Place | None:
        addresses = sorted({ip for ip in resolved if not is_loopback(ip)}, key=lambda ip: (":" in ip, ip))
        if not addresses:  # the name server may be down
            return host.place if host.place and host.place.kind is PlaceKind.NAME else None
        return Place(entry=host.entry, ip=addresses[0], further_ips=tuple(addresses[1:]), kind=PlaceKind.NAME)

    def _by_resolving(self, host: Host, facts: Facts) -> Place | None:
        if self._is_alone and is_loopback(host.entry):
            return Place(entry=host.entry, ip="127.0.0.1", kind=PlaceKind.RESOLVED)
        if host.place and host.place.kind is PlaceKind.FOUND:
            return None  # the others would only repeat our own line of /etc/hosts

        # Debian resolves a host's own name to 127.0.1.1, so the host is the last one to ask.
        resolved = self._resolved_by_others(host) or facts.network.lookups.get(host.entry, ())
        own = facts.network.addresses
        matches = [ip for ip in resolved if not is_loopback(ip) and (ip in own or not own)]
        if not matches:
            return None

        chosen = min(matches, key=lambda ip: (ip != host.ip, (":" in ip) != self._uses_ipv6, ip))
        is_known_to_all = all(chosen in answer for answer in self._answers_of_others(host))
        return Place(
            entry=host.entry, ip=chosen, kind=PlaceKind.RESOLVED if is_known_to_all else self._kind_of(host, facts)
        )

    def _as_before(self, host: Host, facts: Facts) -> Place | None:
        """A second network card, or a name server that is down, must not move a host."""
        usable = {ip for ip in facts.network.addresses if not is_loopback(ip)}
        in_use = {host.ip} & usable or own_addresses(facts) & usable
        return Place(entry=host.entry, ip=min(in_use), kind=self._kind_of(host, facts)) if len(in_use) == 1 else None

    def _without_choice(self, host: Host, facts: Facts) -> Place | None:
        choices = self.choices(host)
        is_evident = len(choices) == 1 or (self._is_alone and facts.network.login_address in choices)
        return Place(entry=host.entry, ip=choices[0], kind=self._kind_of(host, facts)) if is_evident else None

    def _kind_of(self, host: Host, facts: Facts) -> PlaceKind:
        """A name that has once led to the host is never pinned in /etc/hosts, where it would outlive a change."""
        was_own = not is_loopback(host.ip) and host.ip in (*facts.network.addresses, *own_addresses(facts))
        return PlaceKind.RESOLVED if was_own and is_in_dns(host) else PlaceKind.FOUND

    def _as_its_agent_listens(self, host: Host, place: Place) -> Place:
        facts = self._facts.get(host.name)
        return replace(place, agent_listens_on_all=named_hosts.agent_listens_on_all(facts)) if facts else place

    def _answers_of_others(self, host: Host) -> list[tuple[str, ...]]:
        return [answer for witness, answer in self._answers.get(host.entry, ()) if witness != host.name]

    def _resolved_by_others(self, host: Host) -> list[str]:
        """IPv4 first, as with the programs that resolve the name themselves."""
        addresses = {ip for answer in self._answers_of_others(host) for ip in answer if not is_loopback(ip)}
        return sorted(addresses, key=lambda ip: (":" in ip, ip))

    @cached_property
    def _answers(self) -> Mapping[str, list[tuple[str, tuple[str, ...]]]]:
        """For each name, the hosts that have looked it up, with their answers."""
        answers: dict[str, list[tuple[str, tuple[str, ...]]]] = {}
        for witness, facts in self._facts.items():
            for name, addresses in facts.network.lookups.items():
                answers.setdefault(name, []).append((witness, addresses))
        return answers

    @cached_property
    def _configured(self) -> set[str]:
        return {address for facts in self._facts.values() for address in named_hosts.configured_peers(facts)}

    @cached_property
    def _usable(self) -> Mapping[str, list[Interface]]:
        """Without addresses that several machines have, such as that of VirtualBox's NAT adapter."""
        machines = {facts.network.machine or name: facts for name, facts in self._facts.items()}
        holders = Counter(ip for facts in machines.values() for ip in set(facts.network.addresses))
        return {
            name: [one for one in facts.network.interfaces if one.faces_outward and holders[one.ip] <= 1]
            for name, facts in self._facts.items()
        }

    def _has_peer(self, host: Host, interface: Interface) -> bool:
        """Whether another host is on the interface's network. Addresses that are in use count before possible ones."""
        in_use = [ip for name, ip in self._in_use.items() if name != host.name]
        possible = (one.ip for name, usable in self._usable.items() if name != host.name for one in usable)
        network = interface.network
        return any(ip_address(ip) in network for ip in in_use or possible)

    @cached_property
    def _in_use(self) -> Mapping[str, str]:
        """The addresses that are beyond doubt, by host."""
        in_use = {}
        for host in self._cluster.hosts:
            facts = self._facts.get(host.name)
            is_own = host.ip in facts.network.addresses if facts else host.place is not None
            if is_own and not is_loopback(host.ip):
                in_use[host.name] = host.ip
        return in_use

    @cached_property
    def _uses_ipv6(self) -> bool:
        return bool(self._in_use) and all(":" in ip for ip in self._in_use.values())


def listens_elsewhere(cluster: Cluster, host: Host) -> bool:
    """Whether the inventory tells every service of the host where to listen."""
    overrides = {
        Role.ZOOKEEPER: cluster.zookeeper.settings.get("quorumListenOnAllIPs") == "true",
        Role.MASTER: "ip" in cluster.mesos.master.flags,
        Role.AGENT: "ip" in cluster.agent(host).flags,
    }
    of_host = [is_overridden for role, is_overridden in overrides.items() if host.has(role)]
    return bool(of_host) and all(of_host)
