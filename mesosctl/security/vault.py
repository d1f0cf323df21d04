"""The file in which the control machine keeps the certificates and passwords of a secured cluster.

A rotation adds a generation, puts it first, and removes the old one, with a bootstrap after each step: at no time two
programs do not understand each other.
"""

from __future__ import annotations

import json
import secrets
from collections.abc import Iterable, Mapping
from dataclasses import asdict, replace
from datetime import UTC, datetime, timedelta
from pathlib import Path
from typing import Any

from mesosctl.errors import MesosctlError, RefusedError
from mesosctl.model import Cluster, Host, Role
from mesosctl.model.state import ClusterState
from mesosctl.model.vault import (
    AGENT,
    MARATHON,
    OPERATOR,
    Certified,
    Generation,
    Identity,
    Revocation,
    Vault,
    agent_principal,
    fingerprint,
    ingress_principal,
)
from mesosctl.private_files import state_folder, write_private
from mesosctl.security import certificates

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


def completed(
    vault: Vault | None, cluster: Cluster, more: tuple[str, ...] = (), domains: tuple[str, ...] = ()
) -> Vault:
    """The secrets with all that is missing: a first generation, and certificates for hosts that have none or whose
    certificate ends soon. `more` are further names of the servers' pages, `domains` those of the ingress. Hosts that
    have left are revoked."""
    now = datetime.now(UTC)
    vault = vault or Vault((generation(cluster.name, now),), {}, password())
    certified: dict[str, Certified] = {}
    for host in cluster.hosts:
        if _is_agent_only(cluster, host):
            certified |= _of_agent(vault, host, now)
        elif host.roles & SERVERS:
            certified[host.name] = _of_server(vault, host, more, now)
    for host in cluster.with_role(Role.INGRESS):
        name, names = ingress_principal(host.name), tuple(dict.fromkeys((host.name, host.address, *domains)))
        certified[name] = _renewed(vault, vault.hosts.get(name), names, now, as_client=False)
    known = dict.fromkeys(name.removeprefix(agent_principal("")) for name in vault.hosts)
    departed = [name for name in known if not {name, agent_principal(name)} & certified.keys()]
    return replace(vault, hosts=certified, revoked=(*vault.revoked, *(revocation(vault, name) for name in departed)))


def revocation(vault: Vault, host: str) -> Revocation:
    """What ends when a host leaves."""
    held = [vault.hosts[name] for name in (host, agent_principal(host)) if name in vault.hosts]
    fingerprints = tuple(fingerprint(certified.identity.certificate) for certified in held)
    was_server = host in vault.hosts and not host.startswith(ingress_principal(""))
    return Revocation(host, fingerprints, vault.newest.made if was_server else 0)


def _is_agent_only(cluster: Cluster, host: Host) -> bool:
    """Whether a host gets the certificate of an agent. Apache Mesos also shows its certificate as a client."""
    if host.roles and not host.roles & SERVERS:  # for its node exporter
        return cluster.hardening.protect_monitoring
    flags = {**cluster.mesos.master.flags, **cluster.mesos.agent.flags}
    needs_client = cluster.distribution != "bundled" or any(name.startswith("LIBPROCESS_SSL_REQUIRE") for name in flags)
    return host.has(Role.AGENT) and not host.is_server and not needs_client


def _of_agent(vault: Vault, host: Host, now: datetime) -> dict[str, Certified]:
    """An agent's certificate has no name that a server has, and ZooKeeper's servers refuse it from a peer."""
    former = {host.name: vault.hosts[host.name]} if host.name in vault.hosts else {}
    name, names = agent_principal(host.name), tuple(dict.fromkeys((host.name, host.address)))
    if former and vault.is_recovering and name not in vault.hosts:
        return former
    return {**former, name: _renewed(vault, vault.hosts.get(name), names, now, as_client=False)}


def _of_server(vault: Vault, host: Host, more: tuple[str, ...], now: datetime) -> Certified:
    names = tuple(dict.fromkeys((host.name, host.address, "localhost", "127.0.0.1", *more)))
    present = _renewed(vault, vault.hosts.get(host.name), names, now, as_client=True)
    if host.has(Role.MARATHON) and not present.keystore:
        present = replace(present, keystore=certificates.keystore(present.identity, vault.trusted, vault.keystore))
    return present


def _renewed(
    vault: Vault, present: Certified | None, names: tuple[str, ...], now: datetime, *, as_client: bool
) -> Certified:
    is_due = present and (present.names != names or present.until - now.timestamp() < RENEWED.total_seconds())
    # A recovered authority cannot sign, and not all hosts may trust its successor yet.
    if present and (not is_due or vault.is_recovering):
        return present
    signer = next(generation.authority for generation in vault.generations if generation.authority.key)
    return certificates.certified(signer, names, now, as_client=as_client)


def generation(cluster: str, now: datetime) -> Generation:
    """A new one."""
    passwords = {name: password() for name in PRINCIPALS}
    return Generation(now.timestamp(), certificates.authority(cluster, now), passwords, password())


def advance(cluster: Cluster) -> Vault:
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


def with_successor(vault: Vault, cluster: Cluster) -> Vault:
    """The first step of a rotation: a new generation is accepted, and not used yet."""
    new = generation(cluster.name, datetime.now(UTC))
    new = replace(new, made=max(new.made, vault.newest.made + 1))  # another machine's clock may have been ahead
    if cluster.distribution != "bundled":  # Apache Mesos logs in with one password only
        new = replace(new, zookeeper=vault.zookeeper)
    return replace(vault, generations=(*vault.generations, new), rotating=True)


def finish(cluster: Cluster) -> None:
    """Store that the rotation is over: no host accepts the old secrets any more."""
    state = ClusterState(cluster.state_dir)
    with state_folder(state):
        if present := read(state):
            write(state, replace(present, rotating=False))


def keep(cluster: Cluster) -> None:
    """Store the secrets of a cluster before any host gets them. Raises MesosctlError."""
    if not cluster.vault:
        return
    state = ClusterState(cluster.state_dir)
    if read(state) == cluster.vault:
        return
    with state_folder(state):
        stored = read(state)
        if stored and stored.generations != cluster.vault.generations:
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
