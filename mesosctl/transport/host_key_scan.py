"""Asks servers for their host keys, and stores trusted ones in the cluster's own known_hosts.

A scan asks every host for its key without logging in. Hosts behind a bastion are asked through it. An unknown bastion
is logged in to with keys only (never with a password) and listed as unknown like any other, so that one question covers
all. A bastion whose key has changed is refused.
"""

from __future__ import annotations

import threading
from collections.abc import Container, Iterable, Sequence
from concurrent.futures import ThreadPoolExecutor
from enum import StrEnum

from mesosctl.model import DeclaredCluster, Host
from mesosctl.model.known_hosts import KnownHosts, known_name
from mesosctl.model.private_files import state_folder, write_private
from mesosctl.model.state import ClusterState
from mesosctl.support.frozen import frozen
from mesosctl.transport import TransportError
from mesosctl.transport.endpoint import Endpoints, SshEndpoint, destination
from mesosctl.transport.host_keys import INVENTORY, HostKey, Stored, TrustedKeys, judge
from mesosctl.transport.ssh import SshTransport


class State(StrEnum):
    KNOWN = "known"
    """The server shows a stored key."""
    UNKNOWN = "unknown"
    """No key is stored for it."""
    CHANGED = "changed"
    """The host presents another key than the stored one, or a revoked one."""
    UNREACHABLE = "unreachable"
    """The host presented no key; `problem` says why."""


@frozen(kw_only=True)
class HostKeyScan:
    """A server's stored host keys, and the one that it presented."""

    host: str
    """Name of the host, or the bastion as the inventory writes it."""
    address: str
    port: int
    names: tuple[tuple[str, int], ...]
    """Names and ports by which its key is looked up."""
    state: State
    key: HostKey | None = None
    """The key that the host presented."""
    stored: tuple[HostKey, ...] = ()
    problem: TransportError | None = None

    @property
    def pinned(self) -> bool:
        """Whether the inventory itself names the key, so that no other one can be stored."""
        return any(key.source == INVENTORY for key in self.stored)


def scan(cluster: DeclaredCluster, hosts: Sequence[Host], *, parallel: int = 32) -> list[HostKeyScan]:
    """Ask hosts, and the bastions before them, for their keys, `parallel` at a time.

    The results of bastions come first, then those of hosts in their order.
    """
    scanner = _Scanner(cluster)
    with ThreadPoolExecutor(parallel) as pool:
        try:
            failed = list(pool.map(scanner.ask, hosts))
        except BaseException:
            scanner.transport.interrupt()  # otherwise leaving the pool would wait for all hosts
            raise
    scanner.transport.close()
    scans = [*scanner.found.values(), *(finding for finding in failed if finding)]
    order = {host.name: number for number, host in enumerate(hosts)}
    return sorted(scans, key=lambda finding: order.get(finding.host, -1))


def listed(cluster: DeclaredCluster, hosts: Sequence[Host]) -> list[HostKeyScan]:
    """The stored keys of hosts and their bastions. Does not contact them: the state is known or unknown."""
    endpoints, trusted = Endpoints(cluster), TrustedKeys(ClusterState(cluster.state_dir).known_hosts)
    by_address: dict[tuple[str, int], HostKeyScan] = {}
    for host in hosts:
        endpoint: SshEndpoint | None = endpoints.of(host)
        while endpoint is not None:
            stored = trusted.stored(endpoint)
            state = State.KNOWN if stored.keys or stored.authorities else State.UNKNOWN
            by_address.setdefault((endpoint.address, endpoint.port), _finding(endpoint, host, state, stored))
            endpoint = endpoint.jump
    return list(by_address.values())


class _Scanner:
    def __init__(self, cluster: DeclaredCluster) -> None:
        self.transport = SshTransport(cluster)
        self.found: dict[tuple[str, int], HostKeyScan] = {}
        self._lock = threading.Lock()

    def ask(self, host: Host) -> HostKeyScan | None:
        """Connect to a host and its bastions. Returns a finding only if there was no key."""
        try:
            self.transport.show_key(host, lambda endpoint, stored, key: self._met(host, endpoint, stored, key))
        except TransportError as error:
            address, ssh = destination(host)
            return HostKeyScan(
                host=host.name,
                address=address,
                port=ssh.port,
                names=(),
                state=State.UNREACHABLE,
                problem=error,
            )
        return None

    def _met(self, host: Host, endpoint: SshEndpoint, stored: Stored, key: HostKey) -> None:
        state = State.KNOWN
        try:
            judge(endpoint, stored, key)
        except TransportError as error:
            state = State.CHANGED if error.cause == "host-key-changed" else State.UNKNOWN
            if state is State.CHANGED and endpoint.bastion:
                self._note(_finding(endpoint, host, state, stored, key))
                raise
        self._note(_finding(endpoint, host, state, stored, key))

    def _note(self, finding: HostKeyScan) -> None:
        with self._lock:
            self.found[finding.address, finding.port] = finding


def _finding(
    endpoint: SshEndpoint, host: Host, state: State, stored: Stored, key: HostKey | None = None
) -> HostKeyScan:
    names = [(endpoint.address, endpoint.port)]
    if not endpoint.bastion:  # the inventory's own address, which an alias of ssh_config may have translated
        names.append((host.entry, host.ssh.port))
    return HostKeyScan(
        host=endpoint.name,
        address=endpoint.address,
        port=endpoint.port,
        names=tuple(dict.fromkeys(names)),
        state=state,
        key=key,
        stored=(*stored.keys, *stored.authorities, *stored.revoked),
    )


def verifiable(cluster: DeclaredCluster, hosts: Iterable[Host]) -> list[Host]:
    """The hosts for which this machine has a key, or an authority. None is contacted."""
    endpoints, trusted = Endpoints(cluster), TrustedKeys(ClusterState(cluster.state_dir).known_hosts)
    return [host for host in hosts if (stored := trusted.stored(endpoints.of(host))).keys or stored.authorities]


def store(cluster: DeclaredCluster, findings: Iterable[HostKeyScan]) -> None:
    """Store the keys that servers presented in the cluster's known_hosts, replacing older ones.

    Lines of other servers stay. One writer at a time, by rename. Raises MesosctlError if it cannot be written.
    """
    state = ClusterState(cluster.state_dir)
    with state_folder(state):
        known = KnownHosts(state.known_hosts)
        new = [finding for finding in findings if finding.key and not _holds(known, finding)]
        gone = {known_name(*name): name for finding in new for name in finding.names}
        old = {entry.line for name in gone.values() for entry in known.entries(*name) if not entry.revoked}
        lines = state.known_hosts.read_text(encoding="utf-8").splitlines() if state.known_hosts.exists() else []
        kept = [_without(line, gone) if number in old else line for number, line in enumerate(lines, 1)]
        added = [f"{','.join(known_name(*name) for name in f.names)} {f.key.text}" for f in new if f.key]
        write_private(state.known_hosts, "".join(f"{line}\n" for line in [*kept, *added] if line))


def not_stored(cluster: DeclaredCluster, findings: Iterable[HostKeyScan]) -> list[HostKeyScan]:
    """The servers whose keys `store` would write."""
    try:
        known = KnownHosts(ClusterState(cluster.state_dir).known_hosts)
    except OSError:
        return list(findings)  # `store` reports the error
    return [finding for finding in findings if finding.key and not _holds(known, finding)]


def _holds(known: KnownHosts, finding: HostKeyScan) -> bool:
    """Whether the file already has the known key under all names."""
    key = finding.key.text if finding.key else ""
    return finding.state is State.KNOWN and all(key in known.lookup([name], port) for name, port in finding.names)


def _without(line: str, gone: Container[str]) -> str:
    """A line without some of its names. Empty if it has no others, or hashed ones."""
    names, _, key = line.partition(" ")
    others = [name for name in names.split(",") if name.lower() not in gone and not name.startswith("|1|")]
    return f"{','.join(others)} {key}" if others else ""
