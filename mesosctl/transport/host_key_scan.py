"""Fetches the SSH host keys of a cluster's hosts, and stores trusted keys in the cluster's own known_hosts file.

A scan asks each host and each bastion (jump host) for its key, without logging in to the hosts. The result for one
server is a `HostKeyScan`, also called a *finding*.

To reach a host behind a bastion, the scan must log in to the bastion. If the bastion's key is unknown, the scan logs in
with SSH keys only, never with a password. The bastion is then reported as unknown like any other server, so the user
can confirm all keys at once. The scan does not log in to a bastion whose key has changed.
"""

import threading
from collections.abc import Container, Iterable, Sequence
from concurrent.futures import ThreadPoolExecutor
from enum import StrEnum
from itertools import compress

from mesosctl.errors import MesosctlError
from mesosctl.model import DeclaredCluster, Host
from mesosctl.model.known_hosts import SYSTEM_ROUTE_COMMENT, KnownHosts, format_known_hosts_name
from mesosctl.model.private_files import lock_state_folder, write_private
from mesosctl.model.state import ClusterState
from mesosctl.support.frozen import frozen
from mesosctl.transport import TransportError
from mesosctl.transport.bastions import BastionError
from mesosctl.transport.configuration.endpoint import Endpoints, SshEndpoint, get_ssh_destination
from mesosctl.transport.ssh import SshTransport
from mesosctl.transport.trust.host_keys import (
    INVENTORY,
    UNTRUSTED_KEY_CAUSES,
    HostKey,
    StoredKeys,
    TrustedKeys,
    verify_host_key,
)


class State(StrEnum):
    """How the key that a server presents compares with the stored keys."""

    KNOWN = "known"
    """The server presents a stored key."""
    UNKNOWN = "unknown"
    """No key is stored for the server."""
    CHANGED = "changed"
    """The server presents a revoked key, or a key that differs from the stored key."""
    UNREACHABLE = "unreachable"
    """The server presented no key. `HostKeyScan.problem` says why."""


@frozen(kw_only=True)
class HostKeyScan:
    """The result of a scan for one server: its stored host keys, and the key that it presented."""

    host: str
    """The name of the server: a host's name, or a bastion as the inventory spells it."""
    address: str
    port: int
    names: tuple[tuple[str, int], ...]
    """The (name, port) pairs that identify the server in known_hosts."""
    state: State
    key: HostKey | None = None
    """The key that the host presented."""
    stored: tuple[HostKey, ...] = ()
    problem: TransportError | None = None
    is_routed_by_system_config: bool = False
    bastions: tuple[SshEndpoint, ...] = ()
    """The bastions on the way to a host, if the scan has failed at one of them."""

    def is_waiting_for(self, servers: Container[tuple[str, int]]) -> bool:
        """Return whether the scan may get further once these servers, given by address and port, are trusted."""
        lacks_trust = self.problem is not None and self.problem.cause in UNTRUSTED_KEY_CAUSES
        return lacks_trust and any((bastion.address, bastion.port) in servers for bastion in self.bastions)

    @property
    def pinned(self) -> bool:
        """Whether the inventory itself sets the server's key, so that no other key can be stored for it."""
        return any(key.source == INVENTORY for key in self.stored)


def scan(cluster: DeclaredCluster, hosts: Sequence[Host], *, parallel: int = 32) -> list[HostKeyScan]:
    """Ask the hosts and their bastions for their keys, `parallel` hosts at a time.

    The bastions' findings come first in the result. The hosts' findings follow, in the order of `hosts`.
    """
    scanner = _Scanner(cluster)
    with ThreadPoolExecutor(parallel) as pool:
        try:
            failed = list(pool.map(scanner.scan_host, hosts))
        except BaseException:
            # Leaving the pool would otherwise wait for all hosts, even after Ctrl-C.
            scanner.transport.interrupt()
            raise
    scanner.transport.close()

    scans = [*scanner.found.values(), *(finding for finding in failed if finding)]
    order = {host.name: number for number, host in enumerate(hosts)}
    # Bastions are not in `order`, so -1 puts them first.
    return sorted(scans, key=lambda finding: order.get(finding.host, -1))


def list_stored_keys(cluster: DeclaredCluster, hosts: Sequence[Host]) -> list[HostKeyScan]:
    """Return the stored keys of the hosts and their bastions.

    Nothing is contacted, so each state is KNOWN or UNKNOWN.
    """
    endpoints, trusted = Endpoints(cluster), TrustedKeys(ClusterState(cluster.state_dir).known_hosts)
    by_address: dict[tuple[str, int], HostKeyScan] = {}
    for host in hosts:
        for endpoint in endpoints.resolve(host).iter_hops():
            stored = trusted.look_up(endpoint)
            state = State.KNOWN if stored.keys or stored.authorities else State.UNKNOWN
            by_address.setdefault((endpoint.address, endpoint.port), _make_finding(endpoint, host, state, stored))
    return list(by_address.values())


class _Scanner:
    """Scans hosts, and collects the findings in `found`, by address and port. Several threads use it at once."""

    def __init__(self, cluster: DeclaredCluster) -> None:
        self.transport = SshTransport(cluster)
        self.found: dict[tuple[str, int], HostKeyScan] = {}
        self._lock = threading.Lock()

    def scan_host(self, host: Host) -> HostKeyScan | None:
        """Connect to a host through its bastions, and record the key of each server on the way.

        Returns an UNREACHABLE finding if the host presented no key, and otherwise None.
        """
        try:
            self.transport.fetch_host_key(
                host, lambda endpoint, stored, key: self._on_key_presented(host, endpoint, stored, key)
            )
        except TransportError as error:
            address, ssh = get_ssh_destination(host)
            return HostKeyScan(
                host=host.name,
                address=address,
                port=ssh.port,
                names=(),
                state=State.UNREACHABLE,
                problem=error,
                bastions=error.bastions if isinstance(error, BastionError) else (),
            )
        return None

    def _on_key_presented(self, host: Host, endpoint: SshEndpoint, stored: StoredKeys, key: HostKey) -> None:
        """Compare a server's key with the stored keys and record the result. Abort if a bastion's key has changed."""
        state = State.KNOWN
        try:
            verify_host_key(endpoint, stored, key)
        except TransportError as error:
            state = State.CHANGED if error.cause == "host-key-changed" else State.UNKNOWN
            if state is State.CHANGED and endpoint.bastion:
                self._record_finding(_make_finding(endpoint, host, state, stored, key))
                raise
        self._record_finding(_make_finding(endpoint, host, state, stored, key))

    def _record_finding(self, finding: HostKeyScan) -> None:
        with self._lock:
            self.found[finding.address, finding.port] = finding


def _make_finding(
    endpoint: SshEndpoint, host: Host, state: State, stored: StoredKeys, key: HostKey | None = None
) -> HostKeyScan:
    names = [(endpoint.address, endpoint.port)]
    # ssh_config may have translated the host's address with `HostName`. So also add the original address from the
    # inventory (`entry`).
    if not endpoint.bastion:
        names.append((host.entry, host.ssh.port))

    return HostKeyScan(
        host=endpoint.name,
        address=endpoint.address,
        port=endpoint.port,
        names=tuple(dict.fromkeys(names)),
        state=state,
        key=key,
        stored=(*stored.keys, *stored.authorities, *stored.revoked),
        is_routed_by_system_config=endpoint.is_routed_by_system_config,
    )


def select_verifiable_hosts(cluster: DeclaredCluster, hosts: Iterable[Host]) -> list[Host]:
    """Return the hosts whose identity can be verified, because a key or a CA is stored for them.

    No host is contacted.
    """
    endpoints, trusted = Endpoints(cluster), TrustedKeys(ClusterState(cluster.state_dir).known_hosts)
    verifiable_hosts = []
    for host in hosts:
        stored = trusted.look_up(endpoints.resolve(host))
        if stored.keys or stored.authorities:
            verifiable_hosts.append(host)
    return verifiable_hosts


def select_hosts_behind_unknown_bastions(cluster: DeclaredCluster, hosts: Sequence[Host]) -> list[Host]:
    """Return the hosts whose route has a bastion without a stored key or CA. No server is contacted."""
    endpoints, trusted = Endpoints(cluster), TrustedKeys(ClusterState(cluster.state_dir).known_hosts)

    def has_unknown_bastion(host: Host) -> bool:
        try:
            _, *bastions = endpoints.resolve(host).iter_hops()
        except MesosctlError:
            return False  # The login to this host reports the unreadable ssh_config.
        return not all(stored.keys or stored.authorities for stored in map(trusted.look_up, bastions))

    # Resolving a host may run `ssh -G`.
    with ThreadPoolExecutor() as pool:
        return list(compress(hosts, pool.map(has_unknown_bastion, hosts)))


def store(cluster: DeclaredCluster, findings: Iterable[HostKeyScan]) -> None:
    """Store the keys that servers presented in the cluster's known_hosts file, replacing those servers' older keys.

    The lines of other servers are kept. The file is replaced atomically, under a lock. Raises MesosctlError if the file
    cannot be written.
    """
    state = ClusterState(cluster.state_dir)
    with lock_state_folder(state):
        known = KnownHosts(state.known_hosts)
        new_findings = [finding for finding in findings if finding.key and not _is_already_stored(known, finding)]

        # Maps the spelling in known_hosts, such as `[name]:2222`, to the pair of name and port.
        replaced_names = {format_known_hosts_name(*pair): pair for finding in new_findings for pair in finding.names}
        outdated_line_numbers = {
            entry.line for pair in replaced_names.values() for entry in known.entries(*pair) if not entry.revoked
        }

        lines = state.known_hosts.read_text(encoding="utf-8").splitlines() if state.known_hosts.exists() else []
        kept_lines = [
            _remove_names_from_line(line, replaced_names) if number in outdated_line_numbers else line
            for number, line in enumerate(lines, 1)
        ]

        added_lines: list[str] = []
        for finding in new_findings:
            if finding.key:
                names = ",".join(format_known_hosts_name(name, port) for name, port in finding.names)
                comment = f" {SYSTEM_ROUTE_COMMENT}" if finding.is_routed_by_system_config else ""
                added_lines.append(f"{names} {finding.key.text}{comment}")
        write_private(state.known_hosts, "".join(f"{line}\n" for line in [*kept_lines, *added_lines] if line))


def select_unstored(cluster: DeclaredCluster, findings: Iterable[HostKeyScan]) -> list[HostKeyScan]:
    """Return the findings whose keys `store` would write."""
    try:
        known = KnownHosts(ClusterState(cluster.state_dir).known_hosts)
    except OSError:
        return list(findings)  # `store` reports the error
    return [finding for finding in findings if finding.key and not _is_already_stored(known, finding)]


def _is_already_stored(known: KnownHosts, finding: HostKeyScan) -> bool:
    """Whether the presented key is trusted, and the file `known` lists it under all of the server's names."""
    key = finding.key.text if finding.key else ""
    if finding.is_routed_by_system_config:
        comments = {entry.comment for name, port in finding.names for entry in known.entries(name, port)}
        if SYSTEM_ROUTE_COMMENT not in comments:
            return False
    return finding.state is State.KNOWN and all(key in known.lookup([name], port) for name, port in finding.names)


def _remove_names_from_line(line: str, removed_names: Container[str]) -> str:
    """Return a known_hosts line without the `removed_names`, or "" if no name is left.

    A hashed name (`|1|…`) cannot be compared as text, and is always removed. That is safe, because the caller passes
    only lines that belong to the server whose key is being replaced.
    """
    names, _, key = line.partition(" ")
    remaining_names = [
        name for name in names.split(",") if name.lower() not in removed_names and not name.startswith("|1|")
    ]
    return f"{','.join(remaining_names)} {key}" if remaining_names else ""
