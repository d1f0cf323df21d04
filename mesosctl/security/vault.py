"""The file in which the control machine keeps the certificates and passwords of a secured cluster.

A rotation adds a generation, puts it first, and removes the old one, with a bootstrap after each step: at no time two
programs do not understand each other.
"""

from __future__ import annotations

import json
import secrets
from collections.abc import Iterable, Iterator, Mapping
from dataclasses import asdict, replace
from datetime import UTC, datetime, timedelta
from pathlib import Path
from typing import Any, NamedTuple
from urllib.parse import urlsplit

from mesosctl.errors import MesosctlError, RefusedError
from mesosctl.model import DeclaredCluster, Host, Role
from mesosctl.model.distribution import Capability
from mesosctl.model.private_files import state_folder, write_private
from mesosctl.model.state import ClusterState
from mesosctl.model.vault import (
    AGENT,
    MARATHON,
    OPERATOR,
    SEED,
    Certified,
    Generation,
    Identity,
    Issued,
    Revocation,
    Vault,
    agent_principal,
    fingerprint,
    ingress_principal,
    unrevoked,
)
from mesosctl.security import certificates, vault_merge

PRINCIPALS = (OPERATOR, AGENT, MARATHON)
PASSWORD_BYTES = 24
RENEWED = timedelta(days=400)
"""A certificate is replaced as soon as it is valid for less than this."""
SERVERS = frozenset({Role.ZOOKEEPER, Role.MASTER, Role.AGENT, Role.MARATHON})
"""Roles whose programs have certificates."""


def read(state: ClusterState) -> Vault | None:
    """The stored secrets; None if there are none. Raises MesosctlError."""
    try:
        return parse(state.secrets.read_bytes())
    except FileNotFoundError:
        return None
    except (OSError, ValueError) as error:
        reason = (isinstance(error, OSError) and error.strerror) or "it is damaged"
        raise MesosctlError(
            f"the cluster's certificates and passwords cannot be read: {reason}",
            where=str(state.secrets),
            fix="import them from a backup, or from another operator's machine (mesosctl state import). If there is "
            f"none, move {state.secrets} away and run: mesosctl recover secrets",
        ) from None


def parse(content: bytes) -> Vault:
    """The secrets in the content of their file. Raises ValueError if it is damaged."""
    try:
        document = json.loads(content)
        vault = Vault(
            generations=tuple(
                Generation(
                    stored["made"],
                    Identity(*stored["authority"]),
                    stored["passwords"],
                    stored.get("zookeeper") or document["zookeeper"],  # once all generations had the same
                )
                for stored in document["generations"]
            ),
            hosts={name: _certified(stored) for name, stored in document["hosts"].items()},
            keystore=document["keystore"],
            rotating=document.get("rotating", len(document["generations"]) > 1),
            retired=tuple(document.get("retired", ())),
            revoked=revocations(document.get("revoked", ())),
            issued=tuple(Issued(*entry) for entry in document.get("issued", ())),
        )
        is_whole = len(vault.authorities) == len(vault.generations) and {*PRINCIPALS} <= {*vault.passwords}
    except (TypeError, LookupError, AttributeError) as error:
        raise ValueError(error) from None
    if not is_whole:
        raise ValueError("an authority or a password is missing")
    return vault


def revocations(stored: Iterable[Any]) -> tuple[Revocation, ...]:
    """`Vault.revoked` from its JSON. Raises ValueError and TypeError."""
    return tuple(Revocation(host, tuple(fingerprints), exposed) for host, fingerprints, exposed in stored)


def _certified(stored: Mapping[str, Any]) -> Certified:
    return Certified(Identity(*stored["identity"]), stored["keystore"], tuple(stored["names"]), stored["until"])


def for_masters(vault: Vault) -> str:
    """The passwords without any private key, as a line that `parse` reads."""
    generations = tuple(
        replace(own, authority=Identity(own.authority.certificate, ""), passwords={**own.passwords, SEED: own.seed})
        for own in vault.generations
    )
    return json.dumps(asdict(replace(vault, generations=generations, hosts={}, revoked=(), issued=())), sort_keys=True)


class Needed(NamedTuple):
    """A certificate that a host must have."""

    host: Host
    holder: str
    """Its key in `Vault.hosts`."""
    names: tuple[str, ...]

    @property
    def is_for_server(self) -> bool:
        return self.holder == self.host.name

    @property
    def is_installed(self) -> bool:
        """False for the ingress of a host whose system cannot run one."""
        return self.holder != ingress_principal(self.host.name) or self.host.has(Role.INGRESS)

    def is_met_by(self, certified: Certified | None, until: datetime) -> bool:
        return bool(
            certified and certificates.same_names(certified.names, self.names) and certified.until >= until.timestamp()
        )


def needed(cluster: DeclaredCluster, domains: tuple[str, ...]) -> Iterator[Needed]:
    """The certificates of all hosts. `domains` are those of the ingress."""
    pages = [urlsplit(f"//{name}").hostname or name for name in cluster.browser_hosts]

    def for_names(host: Host, holder: str, *more: str) -> Needed:
        return Needed(host, holder, tuple(dict.fromkeys((*host.names_in_cluster, *more))))

    for host in cluster.hosts:
        if _is_agent_only(cluster, host):  # it gets no name that a server has
            yield for_names(host, agent_principal(host.name))
        elif host.roles & SERVERS:
            yield for_names(host, host.name, "localhost", "127.0.0.1", *pages)
    for host in cluster.hosts:
        if Role.INGRESS in host.roles | host.left_out:
            yield for_names(host, ingress_principal(host.name), *domains)


def add_missing_secrets(vault: Vault | None, cluster: DeclaredCluster, domains: tuple[str, ...] = ()) -> Vault:
    """Return the vault with a certificate for each host that has none, or one that no longer fits or expires soon.

    Without a `vault`, a CA and passwords are generated first. Certificates are issued only if this machine has the CA's
    key. Those of hosts that have left are revoked. `domains` are those of the ingress.
    """
    now = datetime.now(UTC)
    vault = vault or Vault((generation(cluster.name, now),), {}, password())
    needs = {need.holder: need for need in needed(cluster, domains)}
    certified: dict[str, Certified] = {}
    for need in needs.values():
        certified |= _certificates_for(vault, need, now)
    known = dict.fromkeys(name.removeprefix(agent_principal("")) for name in vault.holders)
    departed = [name for name in known if name not in needs and agent_principal(name) not in needs]
    revoked = (*vault.revoked, *(revocation(vault, name) for name in departed))
    # An agent that has become a server must not look like a server that has become an agent.
    promoted = {agent_principal(holder): holder for holder, need in needs.items() if need.is_for_server}
    issued = (entry._replace(holder=promoted.get(entry.holder, entry.holder)) for entry in vault.issued)
    return replace(vault, hosts=certified, revoked=revoked, issued=unrevoked(issued, revoked))


def rename_holders(vault: Vault, names: Mapping[str, str]) -> Vault:
    """Return the vault in which renamed hosts keep their certificates. `names` has the new names by the former ones.

    Otherwise the former name would count as a host that has left, and the certificate in use would be revoked.
    """
    kinds = (str, agent_principal, ingress_principal)
    holders = {holder_of(old): holder_of(new) for old, new in names.items() for holder_of in kinds}
    if not holders:
        return vault

    authority = vault.authorities[0].fingerprint
    issued = {entry.fingerprint: entry for entry in vault.issued}
    for holder in holders.keys() & vault.hosts.keys():
        own = fingerprint(vault.hosts[holder].identity.certificate)
        issued.setdefault(own, Issued(holder, own, authority))

    return replace(
        vault,
        hosts={holder: certified for holder, certified in vault.hosts.items() if holder not in holders},
        issued=tuple(entry._replace(holder=holders.get(entry.holder, entry.holder)) for entry in issued.values()),
    )


def revocation(vault: Vault, host: str) -> Revocation:
    """What ends when a host leaves."""
    holders = (host, agent_principal(host))
    fingerprints = [fingerprint(vault.hosts[name].identity.certificate) for name in holders if name in vault.hosts]
    fingerprints += [entry.fingerprint for entry in vault.issued if entry.holder in holders]
    was_server = host in vault.holders and not host.startswith(ingress_principal(""))
    return Revocation(host, tuple(dict.fromkeys(fingerprints)), vault.newest.made if was_server else 0)


def _is_agent_only(cluster: DeclaredCluster, host: Host) -> bool:
    """Whether a host gets the certificate of an agent. Apache Mesos also shows its certificate as a client."""
    if host.roles and not host.roles & SERVERS:  # for its node exporter
        return cluster.hardening.protect_monitoring
    flags = {**cluster.mesos.master.flags, **cluster.mesos.agent.flags}
    needs_client = not cluster.can(Capability.TLS_WITHOUT_SETUP) or any(
        name.startswith("LIBPROCESS_SSL_REQUIRE") for name in flags
    )
    return host.has(Role.AGENT) and not host.is_server and not needs_client


def _certificates_for(vault: Vault, need: Needed, now: datetime) -> dict[str, Certified]:
    """The entries of `Vault.hosts`. An agent that was a server keeps that certificate too."""
    name = need.host.name
    former = {name: vault.hosts[name]} if need.holder == agent_principal(name) and name in vault.hosts else {}
    if former and vault.is_recovering and need.holder not in vault.hosts:
        return former
    present = _renewed(vault, need, now)
    if not present:
        return former
    if need.is_for_server and need.host.has(Role.MARATHON) and not present.keystore:
        present = replace(present, keystore=certificates.keystore(present.identity, vault.trusted, vault.keystore))
    return {**former, need.holder: present}


def _renewed(vault: Vault, need: Needed, now: datetime) -> Certified | None:
    present, signer = vault.hosts.get(need.holder), vault.signer
    # During a recovery not all hosts may trust the new authority yet.
    if not signer or need.is_met_by(present, now + RENEWED) or (present and vault.is_recovering):
        return present
    return certificates.certified(signer, need.names, now, as_client=need.is_for_server)


def generation(cluster: str, now: datetime) -> Generation:
    """A new one."""
    passwords = {name: password() for name in PRINCIPALS}
    return Generation(now.timestamp(), certificates.authority(cluster, now), passwords, password())


def advance(cluster: DeclaredCluster) -> Vault:
    """Store the secrets of the next step of a rotation: old and new ones accepted, the new ones in use, only these.

    All hosts must have those of the present step. Raises MesosctlError.
    """
    state = ClusterState(cluster.state_dir)
    with state_folder(state):
        present = read(state)
        if not present:
            raise MesosctlError("the cluster has no passwords yet", fix="run: mesosctl secure")
        (first, *others), newest = present.generations, present.newest
        if not others:
            advanced = with_successor(replace(present, hosts={}), cluster)
        elif first is not newest:
            former = (generation for generation in present.generations if generation is not newest)
            advanced = replace(present, generations=(newest, *former), hosts={}, rotating=True)
        else:
            retired = (*present.retired, *(authority.fingerprint for authority in present.authorities[1:]))
            advanced = replace(present, generations=(first,), hosts={}, rotating=True, retired=retired)
        write(state, advanced)
    return advanced


def with_successor(vault: Vault, cluster: DeclaredCluster) -> Vault:
    """The first step of a rotation: a new generation is accepted, and not used yet."""
    new = generation(cluster.name, datetime.now(UTC))
    new = replace(new, made=max(new.made, vault.newest.made + 1))  # another machine's clock may have been ahead
    if not cluster.can(Capability.TWO_PASSWORDS):  # Apache Mesos logs in with one password only
        new = replace(new, zookeeper=vault.zookeeper)
    return replace(vault, generations=(*vault.generations, new), rotating=True)


def with_new_authority(vault: Vault, cluster: DeclaredCluster) -> Vault:
    """For hosts that trust no authority yet. The passwords stay, because the data of a backup belong to them."""
    now = datetime.now(UTC)
    new = replace(vault.generations[0], authority=certificates.authority(cluster.name, now))
    retired = (*vault.retired, *(authority.fingerprint for authority in vault.authorities))
    return replace(vault, generations=(new,), hosts={}, rotating=False, retired=retired)


def finish(cluster: DeclaredCluster) -> None:
    """Store that the rotation is over: no host accepts the old secrets any more."""
    state = ClusterState(cluster.state_dir)
    with state_folder(state):
        if present := read(state):
            write(state, replace(present, rotating=False))


def keep(cluster: DeclaredCluster) -> None:
    """Store the secrets of a cluster before any host gets them. Raises MesosctlError."""
    if not cluster.vault:
        return
    state = ClusterState(cluster.state_dir)
    if read(state) == cluster.vault:
        return
    with state_folder(state):
        stored = read(state)
        if stored and not vault_merge.is_up_to(cluster.vault, stored):
            raise RefusedError(
                "another run has created or rotated the cluster's passwords in the meantime", fix="run this again"
            )
        write(state, cluster.vault)


def write(state: ClusterState, vault: Vault) -> None:
    """Write the secrets, and beside them what people need: the authorities for browsers, and the operators' password.

    The caller holds the state's folder. Raises OSError.
    """
    for path, content in files(state, vault).items():
        write_private(path, content)


def files(state: ClusterState, vault: Vault) -> dict[Path, str]:
    """The content of the files that `write` writes."""
    return {
        state.secrets: json.dumps(asdict(vault), indent=1) + "\n",
        state.authorities: vault.trusted,
        state.password: vault.passwords[OPERATOR] + "\n",
    }


def password() -> str:
    """Of letters, digits, `-` and `_`: every file and address can hold it as it is."""
    return secrets.token_urlsafe(PASSWORD_BYTES)
