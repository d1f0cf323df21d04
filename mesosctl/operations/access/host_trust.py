"""Decides which SSH host keys to trust, and stores them in the cluster's own known_hosts file.

Most commands that change something are subclasses of `Operation`, which begins by logging in to the hosts. This module
cannot use `Operation`, because a login needs a host key that is already trusted.
"""

import dataclasses
import re
from collections.abc import Callable, Collection, Iterable, Mapping, Sequence
from contextlib import suppress
from dataclasses import dataclass
from enum import Enum, auto

from mesosctl.errors import UsageError
from mesosctl.inventory.load import load_inventory
from mesosctl.model import DeclaredCluster, Host
from mesosctl.settings import host_range
from mesosctl.settings.kinds import Wrong
from mesosctl.tasks.identity import servers
from mesosctl.transport.host_key_scan import (
    HostKeyScan,
    State,
    scan,
    select_hosts_behind_unknown_bastions,
    select_unstored,
    store,
)


class KeyVerdict(Enum):
    """What to do with the key that a server has presented."""

    KEPT = auto()
    """The inventory or the cluster's known_hosts already has the key."""
    COPIED = auto()
    """Only the user's or the system's known_hosts has the key.

    The key is copied to the cluster's known_hosts, because mesosctl also installs that file on the hosts.
    """
    NEW = auto()
    """No key is stored for the server yet, so the presented key will be stored."""
    REPLACED = auto()
    """The key has changed, and the operator has allowed that with --replace or --expect."""
    CHANGED = auto()
    """The key has changed and may not be replaced, so the server is not trusted."""
    UNEXPECTED = auto()
    """The key has none of the fingerprints that the operator gave for this host with --expect."""
    UNREACHABLE = auto()


@dataclass(frozen=True, slots=True, kw_only=True)
class KeyDecision:
    """The verdict on one SSH server's key, together with the scan that found the key."""

    server: HostKeyScan
    verdict: KeyVerdict
    is_expected: bool
    """Whether the operator gave this key's fingerprint with --expect, which counts as a confirmation."""

    @property
    def is_trusted(self) -> bool:
        """Whether mesosctl will log in to the server once the plan is applied."""
        return self.verdict not in (KeyVerdict.CHANGED, KeyVerdict.UNEXPECTED, KeyVerdict.UNREACHABLE)


@dataclass(frozen=True, slots=True)
class TrustPlan:
    """The decisions on the keys of all scanned servers. Nothing is stored until `apply` is called."""

    cluster: DeclaredCluster
    decisions: Sequence[KeyDecision]
    follows_stored_keys: bool = False
    """Whether this command has already stored the keys of bastions, in order to reach these servers."""

    @property
    def added(self) -> list[KeyDecision]:
        """The decisions for new and replaced keys. No known_hosts file on this machine has these keys yet."""
        return self._select_decisions(KeyVerdict.NEW, KeyVerdict.REPLACED)

    @property
    def unconfirmed(self) -> list[KeyDecision]:
        """The decisions whose fingerprints the operator must still check and confirm before the plan is applied."""
        return [decision for decision in self.added if not decision.is_expected]

    @property
    def to_store(self) -> list[KeyDecision]:
        return [*self._select_decisions(KeyVerdict.COPIED), *self.added]

    @property
    def trusts_all(self) -> bool:
        return all(decision.is_trusted for decision in self.decisions)

    def servers_with(self, verdict: KeyVerdict) -> list[HostKeyScan]:
        return [decision.server for decision in self._select_decisions(verdict)]

    def apply(self) -> None:
        """Store the keys in the cluster's known_hosts. Raises MesosctlError if the file cannot be written."""
        if self.to_store:
            store(self.cluster, [decision.server for decision in self.to_store])

    def _select_decisions(self, *verdicts: KeyVerdict) -> list[KeyDecision]:
        return [decision for decision in self.decisions if decision.verdict in verdicts]


def plan_trust(
    cluster: DeclaredCluster, hosts: Sequence[Host], *, replace: Collection[str] = (), expect: Iterable[str] = ()
) -> TrustPlan:
    """Ask the hosts and their bastions for their keys, and decide on each key. Nothing is stored.

    `replace` has the values of --replace, which name the hosts whose changed keys may be replaced. `expect` has the
    values of --expect, each in the form `HOST=SHA256:…`. Raises UsageError if a value is malformed, refers to a host
    that was not scanned, or would replace a key that the inventory pins.
    """
    fingerprints = _parse_expect_option(expect)
    scans = scan(cluster, _adopt_system_ssh_config(hosts, replace))
    return _decide_on_keys(cluster, scans, _check_options(scans, replace, fingerprints), fingerprints)


def trust_hosts(
    cluster: DeclaredCluster,
    hosts: Sequence[Host],
    *,
    confirm: Callable[[TrustPlan], None],
    replace: Collection[str] = (),
    expect: Iterable[str] = (),
) -> TrustPlan:
    """Fetch and store the keys of the hosts and their bastions, and return all decisions.

    A bastion gets no password or one-time code until its key is trusted, so the servers behind it may need a further
    round. `confirm` is called with each round's keys before they are stored, and raises to refuse them. The other
    arguments are those of `plan_trust`.
    """
    fingerprints = _parse_expect_option(expect)
    scans = scan(cluster, _adopt_system_ssh_config(hosts, replace))
    replaceable = _check_options(scans, replace, fingerprints)
    decisions: list[KeyDecision] = []
    decided: set[tuple[str, int]] = set()

    while True:
        plan = _decide_on_keys(cluster, scans, replaceable, fingerprints)
        added = {(decision.server.address, decision.server.port) for decision in plan.added} - decided
        waiting = [server.host for server in scans if server.is_waiting_for(added)]
        ready = [decision for decision in plan.decisions if not decision.server.is_waiting_for(added)]

        plan = TrustPlan(cluster, ready, follows_stored_keys=bool(decisions))
        confirm(plan)
        plan.apply()

        # A host that is also a bastion appears in two rounds.
        listed = {decision.server.host for decision in decisions}
        decisions += [decision for decision in ready if decision.server.host not in listed or not decision.is_trusted]
        if not waiting:
            return TrustPlan(cluster, decisions)

        # If a bastion is also a host of the cluster, the loaded inventory still has its previous key.
        cluster = load_inventory(cluster.path, require_secrets=False, state_dir=cluster.state_dir)
        decided = {(decision.server.address, decision.server.port) for decision in decisions if decision.server.key}
        scans = scan(cluster, _adopt_system_ssh_config([cluster.host(name) for name in waiting], replace))
        scans = [server for server in scans if server.host in waiting or (server.address, server.port) not in decided]


def _check_options(scans: Sequence[HostKeyScan], replace: Iterable[str], expected: Iterable[str]) -> set[str]:
    """Return the servers that --replace refers to. Raises UsageError if it or --expect refers to an unknown server."""
    names = {server.host for server in scans} | {bastion.name for server in scans for bastion in server.bastions}
    replaceable = _parse_replace_option(replace, names)
    for name in expected:
        if name not in names:
            raise _make_not_selected_error("--expect", name)
    return replaceable


def _decide_on_keys(
    cluster: DeclaredCluster,
    scans: Sequence[HostKeyScan],
    replace: Collection[str],
    fingerprints: Mapping[str, set[str]],
) -> TrustPlan:
    for server in scans:
        if server.pinned and server.host in replace and not server.is_routed_by_system_config:
            raise UsageError(
                f"--replace: the key of {server.host} is pinned in the inventory", fix="correct host_keys there"
            )

    # The servers whose key is missing from the cluster's own known_hosts.
    unstored_hosts = {server.host for server in select_unstored(cluster, scans)}
    decisions = []
    for server in scans:
        expected = fingerprints.get(server.host, set())
        is_expected = server.key is not None and server.key.fingerprint in expected
        if server.key and expected and not is_expected:
            verdict = KeyVerdict.UNEXPECTED
        else:
            may_replace = is_expected or server.host in replace
            verdict = _choose_verdict(server, may_replace=may_replace, is_stored=server.host not in unstored_hosts)
        decisions.append(KeyDecision(server=server, verdict=verdict, is_expected=is_expected))
    return TrustPlan(cluster, decisions)


def find_hosts_without_keys(cluster: DeclaredCluster, selected: Sequence[Host]) -> list[Host]:
    """Return the hosts that a command for `selected` would contact, if their or a bastion's key is missing.

    Besides the selected hosts, a command always contacts the hosts of ZooKeeper and the masters. The imported function
    `servers` returns those hosts; its name does not refer to SSH servers.
    """
    contacted = {host.name for host in (*selected, *servers(cluster))}
    hosts = [host for host in cluster.hosts if host.name in contacted]
    known_hosts = [host for host in hosts if host.host_keys]
    cut_off = {host.name for host in select_hosts_behind_unknown_bastions(cluster, known_hosts)}
    return [host for host in hosts if not host.host_keys or host.name in cut_off]


def _choose_verdict(server: HostKeyScan, *, may_replace: bool, is_stored: bool) -> KeyVerdict:
    """Decide what to do with a server's key. `is_stored` says whether the cluster's own known_hosts has the key."""
    match server.state:
        case State.UNREACHABLE:
            return KeyVerdict.UNREACHABLE
        case State.UNKNOWN:
            return KeyVerdict.NEW
        case State.CHANGED:
            return KeyVerdict.REPLACED if may_replace and not server.pinned else KeyVerdict.CHANGED
        case State.KNOWN:
            # A pinned key is stored only to record that the system's ssh_config applies to the host.
            needs_no_copy = is_stored or (server.pinned and not server.is_routed_by_system_config)
            return KeyVerdict.KEPT if needs_no_copy else KeyVerdict.COPIED


def _adopt_system_ssh_config(hosts: Sequence[Host], replace: Iterable[str]) -> list[Host]:
    """Return the hosts, of which those in the values of --replace follow the system's ssh_config like new hosts."""
    words = [word.strip() for value in replace for word in value.split(",")]
    names = set(words)
    for word in words:
        # The word may be a bastion such as `[fd00::1]:22`. `_parse_replace_option` reports a malformed range.
        with suppress(UsageError):
            names.update(_expand_host_range(word))
    return [dataclasses.replace(host, adopts_system_ssh_config=host.name in names) for host in hosts]


def _parse_replace_option(values: Iterable[str], scanned: set[str]) -> set[str]:
    """Return the scanned servers that the values of --replace refer to.

    Each value is a comma-separated list of hosts and ranges. A range may include hosts that do not exist. Raises
    UsageError if a host or a range matches no scanned server.
    """
    names: set[str] = set()
    for word in (word.strip() for value in values for word in value.split(",")):
        matches = {word} if word in scanned else scanned.intersection(_expand_host_range(word))
        if not matches:
            raise _make_not_selected_error("--replace", word)
        names |= matches
    return names


def _expand_host_range(word: str) -> list[str]:
    """Return the host names in a range, which may be written as `h[1:3]` or as `h1-h3`.

    The inventory uses the first form, and mesosctl's messages use the second.
    """
    # Rewrite `h1-h3` as `h[1:3]`. Both ends must have the same text around their numbers.
    if ends := re.fullmatch(r"(?P<head>.*?)(?P<first>\d+)(?P<tail>\D*)-(?P=head)(?P<last>\d+)(?P=tail)", word):
        word = f"{ends['head']}[{ends['first']}:{ends['last']}]{ends['tail']}"
    try:
        return host_range.expand(word)
    except Wrong as error:
        raise UsageError(f"--replace: {error}", fix="write a range as 10.0.0.21-40 or node01-node20") from None


def _parse_expect_option(expect: Iterable[str]) -> Mapping[str, set[str]]:
    """Return the expected fingerprints by host name. Raises UsageError if a value of --expect is malformed."""
    fingerprints: dict[str, set[str]] = {}
    for text in expect:
        name, _, fingerprint = text.partition("=")
        if not fingerprint.startswith("SHA256:"):
            raise UsageError(
                f"--expect: {text!r} is not HOST=SHA256:…", fix="use the fingerprint that ssh-keygen -l prints"
            )
        fingerprints.setdefault(name, set()).add(fingerprint)
    return fingerprints


def _make_not_selected_error(option: str, name: str) -> UsageError:
    return UsageError(f"{option}: {name} is not one of the selected hosts", fix="use the name that `hosts list` shows")
