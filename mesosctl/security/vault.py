"""The file in which the control machine keeps the certificates and passwords of a secured cluster.

A rotation adds a generation, puts it first, and removes the old one, with a bootstrap after each step: at no time two
programs do not understand each other.
"""

from __future__ import annotations

import json
import secrets
from collections.abc import Mapping
from dataclasses import asdict, replace
from datetime import UTC, datetime, timedelta
from typing import Any

from mesosctl.errors import MesosctlError, RefusedError
from mesosctl.model import Cluster, Host, Role
from mesosctl.model.state import ClusterState
from mesosctl.model.vault import AGENT, MARATHON, OPERATOR, Certified, Generation, Identity, Vault
from mesosctl.private_files import state_folder, write_private
from mesosctl.security import certificates

PASSWORD_BYTES = 24
RENEWED = timedelta(days=400)
"""A certificate is replaced as soon as it is valid for less than this."""
SERVERS = frozenset({Role.ZOOKEEPER, Role.MASTER, Role.AGENT, Role.MARATHON})
"""Roles whose programs have certificates."""


def read(state: ClusterState) -> Vault | None:
    """The stored secrets; None if there are none. Raises MesosctlError."""
    try:
        found = json.loads(state.secrets.read_text(encoding="utf-8"))
        return Vault(
            generations=tuple(
                Generation(
                    each["made"],
                    Identity(*each["authority"]),
                    each["passwords"],
                    each.get("zookeeper") or found["zookeeper"],  # once all generations had the same
                )
                for each in found["generations"]
            ),
            hosts={name: _certified(each) for name, each in found["hosts"].items()},
            keystore=found["keystore"],
            rotating=found.get("rotating", len(found["generations"]) > 1),
        )
    except FileNotFoundError:
        return None
    except (OSError, ValueError, TypeError, KeyError) as error:
        reason = (isinstance(error, OSError) and error.strerror) or "it is damaged"
        raise MesosctlError(
            f"the cluster's certificates and passwords cannot be read: {reason}",
            where=str(state.secrets),
            fix="take them from a backup, or from another operator's machine (mesosctl state import)",
        ) from None


def _certified(found: Mapping[str, Any]) -> Certified:
    return Certified(Identity(*found["identity"]), found["keystore"], tuple(found["names"]), found["until"])


def completed(vault: Vault | None, cluster: str, hosts: tuple[Host, ...], more: tuple[str, ...] = ()) -> Vault:
    """The secrets with all that is missing: a first generation, and certificates for hosts that have none or whose
    certificate ends soon. `more` are further names of the hosts' pages. Removed hosts are forgotten."""
    now = datetime.now(UTC)
    vault = vault or Vault((generation(cluster, now),), {}, _password())
    found = {}
    for host in hosts:
        if host.roles & SERVERS:
            names = tuple(dict.fromkeys((host.name, host.address, "localhost", "127.0.0.1", *more)))
            found[host.name] = _of_host(vault, host, names, now)
    return replace(vault, hosts=found)


def _of_host(vault: Vault, host: Host, names: tuple[str, ...], now: datetime) -> Certified:
    present = vault.hosts.get(host.name)
    if not present or present.names != names or present.until - now.timestamp() < RENEWED.total_seconds():
        present = certificates.certified(vault.generations[0].authority, names, now)
    if host.has(Role.MARATHON) and not present.keystore:
        present = replace(present, keystore=certificates.keystore(present.identity, vault.trusted, vault.keystore))
    return present


def generation(cluster: str, now: datetime) -> Generation:
    """A new one."""
    passwords = {name: _password() for name in (OPERATOR, AGENT, MARATHON)}
    return Generation(now.timestamp(), certificates.authority(cluster, now), passwords, _password())


def advance(cluster: Cluster) -> Vault:
    """Store the secrets of the next step of a rotation: old and new ones accepted, the new ones in use, only these.

    All hosts must have those of the present step. Raises MesosctlError.
    """
    state = ClusterState(cluster.state_dir)
    with state_folder(state):
        present = read(state)
        if not present:
            raise MesosctlError("the cluster has no passwords yet", fix="run: mesosctl secure")
        first, *others = present.generations
        steps: tuple[Generation, ...] = (first,)
        if not others:
            new = generation(cluster.name, datetime.now(UTC))
            # Apache Mesos logs in with one password only
            steps = (first, new if cluster.distribution == "bundled" else replace(new, zookeeper=first.zookeeper))
        elif first.made < others[0].made:
            steps = (others[0], first)
        found = replace(present, generations=steps, hosts={}, rotating=True)
        write(state, found)
    return found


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
                "another run has made or rotated the cluster's passwords meanwhile", fix="run this again"
            )
        write(state, cluster.vault)


def write(state: ClusterState, vault: Vault) -> None:
    """Write the secrets, and beside them what people need: the authorities for browsers, and the operators' password.

    The caller holds the state's folder. Raises OSError.
    """
    write_private(state.secrets, json.dumps(asdict(vault), indent=1) + "\n")
    write_private(state.authorities, vault.trusted)
    write_private(state.password, vault.passwords[OPERATOR] + "\n")


def _password() -> str:
    """Of letters, digits, `-` and `_`: every file and address can hold it as it is."""
    return secrets.token_urlsafe(PASSWORD_BYTES)
