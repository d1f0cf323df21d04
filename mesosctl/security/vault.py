"""Stores, fills in and rotates the "vault": the certificates and passwords of a cluster with `secure: true`.

The vault is a JSON file on the machine that runs mesosctl. `model/vault.py` defines its classes.

The hosts authenticate themselves with the vault's first generation, but accept the secrets of every generation. A
rotation has three steps: add a new generation, move the new generation to the front, and remove the old generation. The
hosts are updated after each step, so that any two programs can always authenticate each other.
"""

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
from mesosctl.model.private_files import lock_state_folder, write_private
from mesosctl.model.state import ClusterState
from mesosctl.model.vault import (
    AGENT,
    MARATHON,
    OPERATOR,
    SEED,
    Generation,
    HostCertificate,
    Identity,
    IssuedCertificate,
    Revocation,
    Vault,
    agent_principal,
    drop_revoked,
    fingerprint,
    framework_key,
    ingress_principal,
)
from mesosctl.security import certificates, vault_merge

PRINCIPALS = (OPERATOR, AGENT, MARATHON)
PASSWORD_BYTES = 24
_FORMER_LIFETIME = timedelta(days=800)
"""How long the certificates of releases up to 0.12.0 last."""
ROLES_WITH_CERTIFICATE = frozenset({Role.ZOOKEEPER, Role.MASTER, Role.AGENT, Role.MARATHON})


def read(state: ClusterState) -> Vault | None:
    """Return the stored vault, or None if there is none. Raises MesosctlError if the file is unreadable or damaged."""
    try:
        return parse(state.secrets.read_bytes())
    except FileNotFoundError:
        return None
    except (OSError, ValueError) as error:
        reason = error.strerror if isinstance(error, OSError) and error.strerror else "it is damaged"
        raise MesosctlError(
            f"the cluster's certificates and passwords cannot be read: {reason}",
            where=str(state.secrets),
            fix="import them from a backup, or from another operator's machine (mesosctl state import). If there is "
            f"none, move {state.secrets} away and run: mesosctl recover secrets",
        ) from None


def parse(content: bytes) -> Vault:
    """Return the vault that the content of a vault file describes. Raises ValueError if the content is damaged."""
    try:
        document = json.loads(content)
        vault = Vault(
            generations=tuple(
                Generation(
                    stored["made"],
                    Identity(*stored["authority"]),
                    stored["passwords"],
                    # Files from earlier releases of mesosctl have one ZooKeeper password for all generations.
                    stored.get("zookeeper") or document["zookeeper"],
                )
                for stored in document["generations"]
            ),
            hosts={name: _parse_certified(stored) for name, stored in document["hosts"].items()},
            keystore=document["keystore"],
            rotating=document.get("rotating", len(document["generations"]) > 1),
            retired=tuple(document.get("retired", ())),
            revoked=parse_revocations(document.get("revoked", ())),
            issued=tuple(IssuedCertificate(*entry) for entry in document.get("issued", ())),
        )
        # `Vault.authorities` skips a CA whose certificate cannot be parsed.
        has_all_cas = len(vault.authorities) == len(vault.generations)
        is_complete = has_all_cas and set(PRINCIPALS).issubset(vault.passwords)
    except (TypeError, LookupError, AttributeError) as error:
        raise ValueError(error) from None

    if not is_complete:
        raise ValueError("an authority or a password is missing")
    return vault


def parse_revocations(stored: Iterable[Any]) -> tuple[Revocation, ...]:
    """Convert the JSON form of `Vault.revoked`. Raises ValueError or TypeError if it is damaged."""
    return tuple(Revocation(host, tuple(fingerprints), exposed) for host, fingerprints, exposed in stored)


def _parse_certified(stored: Mapping[str, Any]) -> HostCertificate:
    return HostCertificate(Identity(*stored["identity"]), stored["keystore"], tuple(stored["names"]), stored["until"])


def format_for_masters(vault: Vault) -> str:
    """Return the copy of the vault that the masters keep, as one line of JSON that `parse` can read.

    The copy has the passwords and the CAs' certificates, but no private keys and nothing about individual hosts.

    The agents' passwords are computed from a secret "seed", and the seed is normally computed from the CA's private
    key. Because the copy lacks that key, each generation's seed is added to its passwords.
    """
    generations = tuple(
        replace(
            generation,
            authority=Identity(generation.authority.certificate, ""),
            passwords={**generation.passwords, SEED: generation.seed},
        )
        for generation in vault.generations
    )
    return json.dumps(asdict(replace(vault, generations=generations, hosts={}, revoked=(), issued=())), sort_keys=True)


class NeededCertificate(NamedTuple):
    """A certificate that a host must have."""

    host: Host
    holder: str
    names: tuple[str, ...]

    @property
    def is_for_server(self) -> bool:
        return self.holder == self.host.name

    @property
    def belongs_on_host(self) -> bool:
        """Whether the certificate must be copied to the host.

        This is false in only one case: the certificate is for the ingress, but the host's operating system cannot run
        an ingress.
        """
        return self.holder != ingress_principal(self.host.name) or self.host.has(Role.INGRESS)

    def is_met_by(self, certified: HostCertificate | None, until: datetime) -> bool:
        """Return whether a certificate exists, has the needed names, and is still valid at the time `until`."""
        return bool(
            certified
            and certificates.are_same_names(certified.names, self.names)
            and certified.until >= until.timestamp()
        )


def list_needed_certificates(cluster: DeclaredCluster, domains: tuple[str, ...]) -> Iterator[NeededCertificate]:
    """Yield the certificates that the cluster's hosts need. `domains` are the domain names that the ingress serves."""
    web_ui_names = [urlsplit(f"//{name}").hostname or name for name in cluster.browser_hosts]

    def make_need(host: Host, holder: str, *extra_names: str) -> NeededCertificate:
        return NeededCertificate(host, holder, tuple(dict.fromkeys((*host.names_in_cluster, *extra_names))))

    for host in cluster.hosts:
        # Only servers get the extra names, such as localhost, because an agent's certificate must not share any name
        # with a server's certificate.
        if _gets_agent_certificate(cluster, host):
            yield make_need(host, agent_principal(host.name))
        elif host.roles & ROLES_WITH_CERTIFICATE:
            yield make_need(host, host.name, "localhost", "127.0.0.1", *web_ui_names)

    for host in cluster.hosts:
        # `left_out` has the roles that the host would get by default, but that its operating system does not support.
        # Such a host is issued an ingress certificate too, although the certificate is not installed.
        if Role.INGRESS in host.roles | host.left_out:
            yield make_need(host, ingress_principal(host.name), *domains)


def add_missing_secrets(vault: Vault | None, cluster: DeclaredCluster, domains: tuple[str, ...] = ()) -> Vault:
    """Return the vault with all the certificates that the cluster's hosts need.

    If `vault` is None, a CA and passwords are generated first. A new certificate is issued if the current certificate
    is missing, has wrong names or expires before the CA. That is only possible if this machine has the CA's key. The
    certificates of hosts that have left the cluster are revoked.

    `domains` are the domain names that the ingress serves.
    """
    now = datetime.now(UTC)
    if not vault:
        vault = Vault(generations=(create_generation(cluster.name, now),), hosts={}, keystore=generate_password())

    needs = {need.holder: need for need in list_needed_certificates(cluster, domains)}
    certificate_by_holder: dict[str, HostCertificate] = {}
    for need in needs.values():
        certificate_by_holder |= _provide_certificates(vault, need, now)

    # A host has left the cluster if neither `HOST` nor `agent@HOST` needs a certificate any more. One revocation covers
    # both holders.
    agent_prefix = agent_principal("")
    known_holders = dict.fromkeys(name.removeprefix(agent_prefix) for name in vault.holders)
    departed = [name for name in known_holders if name not in needs and agent_principal(name) not in needs]
    revoked = (*vault.revoked, *(make_revocation(vault, name) for name in departed))

    # If an agent has become a server, move its entries in `issued` from `agent@HOST` to `HOST`. A host must have both
    # holders only after the opposite change, from server to agent. Other code concludes from the two holders that an
    # agent still knows the servers' secrets.
    promoted = {agent_principal(holder): holder for holder, need in needs.items() if need.is_for_server}
    issued = (entry._replace(holder=promoted.get(entry.holder, entry.holder)) for entry in vault.issued)
    return replace(vault, hosts=certificate_by_holder, revoked=revoked, issued=drop_revoked(issued, revoked))


def rename_holders(vault: Vault, names: Mapping[str, str]) -> Vault:
    """Return the vault with the issued certificates of renamed hosts recorded under their new names.

    `names` maps each old name to the new name. If a certificate stayed under the old name, `add_missing_secrets` would
    conclude that its host has left the cluster, and would revoke the certificate while it is in use.
    """
    new_holders: dict[str, str] = {}
    for old, new in names.items():
        new_holders[old] = new
        new_holders[agent_principal(old)] = agent_principal(new)
        new_holders[ingress_principal(old)] = ingress_principal(new)
    if not new_holders:
        return vault

    # The certificates for the old names are removed from `Vault.hosts` below. Record them in `Vault.issued`, so that
    # they can still be revoked later.
    ca_in_use = vault.authorities[0].fingerprint
    issued = {entry.fingerprint: entry for entry in vault.issued}
    for holder in new_holders.keys() & vault.hosts.keys():
        certificate_fingerprint = fingerprint(vault.hosts[holder].identity.certificate)
        issued.setdefault(certificate_fingerprint, IssuedCertificate(holder, certificate_fingerprint, ca_in_use))

    return replace(
        vault,
        hosts={holder: certified for holder, certified in vault.hosts.items() if holder not in new_holders},
        issued=tuple(entry._replace(holder=new_holders.get(entry.holder, entry.holder)) for entry in issued.values()),
    )


def make_revocation(vault: Vault, host: str) -> Revocation:
    """Return the revocation for a host that leaves the cluster. `host` may also be the holder `ingress@HOST`.

    The revocation lists all certificates that the host may have. A server also knows cluster-wide secrets, up to the
    newest generation. So for a server, the field `exposed` is set to that generation's creation time. For any other
    host, `exposed` is 0.
    """
    holders = (host, agent_principal(host))
    fingerprints = [fingerprint(vault.hosts[name].identity.certificate) for name in holders if name in vault.hosts]
    fingerprints += [entry.fingerprint for entry in vault.issued if entry.holder in holders]
    was_server = host in vault.holders and not host.startswith(ingress_principal(""))
    return Revocation(host, tuple(dict.fromkeys(fingerprints)), exposed=vault.newest.made if was_server else 0)


def _gets_agent_certificate(cluster: DeclaredCluster, host: Host) -> bool:
    """Return whether a host gets an agent's certificate instead of a server's certificate.

    Only a server's certificate is also valid for a TLS client. An agent needs that ability in two cases, and then gets
    a server's certificate. One is that a flag requires client certificates. The other is that the cluster runs Apache
    Mesos instead of mesosctl's own runtime, because Apache Mesos presents its certificate in outgoing connections too.
    """
    # A host without Mesos, ZooKeeper or Marathon needs a certificate only if its Prometheus node exporter uses TLS
    # (`protect_monitoring`). An agent's certificate is enough for that.
    if host.roles and not host.roles & ROLES_WITH_CERTIFICATE:
        return cluster.hardening.protect_monitoring

    flags = {**cluster.mesos.master.flags, **cluster.mesos.agent.flags}
    is_apache_mesos = not cluster.can(Capability.TLS_WITHOUT_SETUP)
    needs_client_certificate = is_apache_mesos or any(name.startswith("LIBPROCESS_SSL_REQUIRE") for name in flags)
    return host.has(Role.AGENT) and not host.is_server and not needs_client_certificate


def _provide_certificates(vault: Vault, need: NeededCertificate, now: datetime) -> dict[str, HostCertificate]:
    """Return the entries of `Vault.hosts` for one needed certificate. Issue or renew the certificate if necessary.

    The entry for a Marathon host includes a keystore. For an agent that used to be a server, the result also keeps the
    entry with the old server certificate. The result is empty if the host has no certificate and this machine cannot
    issue one.
    """
    name = need.host.name
    was_server = need.holder == agent_principal(name) and name in vault.hosts
    former_server_entry = {name: vault.hosts[name]} if was_server else {}
    # `is_recovering` means that a new CA is replacing a CA whose key was lost. Other hosts may not trust the new CA
    # yet, so do not issue an agent's certificate now. The former server goes on using its old certificate.
    if former_server_entry and vault.is_recovering and need.holder not in vault.hosts:
        return former_server_entry

    certified = _renew_if_due(vault, need, now)
    if not certified:
        return former_server_entry

    if need.is_for_server and need.host.has(Role.MARATHON) and not certified.keystore:
        keystore = certificates.create_keystore(certified.identity, vault.trusted, password=vault.keystore)
        certified = replace(certified, keystore=keystore)
    return {**former_server_entry, need.holder: certified}


def _renew_if_due(vault: Vault, need: NeededCertificate, now: datetime) -> HostCertificate | None:
    """Return the holder's certificate. Issue a new one if it is missing, has wrong names or expires before the CA.

    If this machine lacks the CA's key, nothing can be issued, and the result is the current certificate or None.
    """
    current, signer = vault.hosts.get(need.holder), vault.signer
    # The first test spares most commands the slow import that reading the CA's certificate needs.
    if not signer or need.is_met_by(current, now + _FORMER_LIFETIME):
        return current
    if need.is_met_by(current, certificates.read_expiry(signer)):
        return current

    # Postpone the renewal while a new CA is replacing a CA whose key was lost. Some hosts may not trust the new CA yet.
    if current and vault.is_recovering:
        return current
    return certificates.issue_certificate(signer, need.names, now, as_client=need.is_for_server)


def create_generation(cluster: str, now: datetime) -> Generation:
    """Create a new CA and new passwords for the cluster with this name."""
    passwords = {name: generate_password() for name in PRINCIPALS}
    return Generation(now.timestamp(), certificates.create_ca(cluster, now), passwords, generate_password())


def advance_rotation(cluster: DeclaredCluster) -> Vault:
    """Move the stored vault to the next step of a rotation, and return the changed vault.

    The steps are: accept a new generation, use the new generation, and drop the old generation. All hosts must already
    have the secrets of the current step. Raises MesosctlError.
    """
    state = ClusterState(cluster.state_dir)
    with lock_state_folder(state):
        stored = read(state)
        if not stored:
            raise MesosctlError("the cluster has no passwords yet", fix="run: mesosctl secure")

        # Each step empties `hosts`. The next mesosctl operation fills `hosts` again with the certificates that are
        # installed on the hosts, and issues new certificates where the installed ones are no longer acceptable.
        in_use, *others = stored.generations
        newest = stored.newest
        if not others:
            # Step 1: accept a new generation.
            advanced = add_new_generation(replace(stored, hosts={}), cluster)
        elif in_use is not newest:
            # Step 2: use the new generation.
            former = (generation for generation in stored.generations if generation is not newest)
            advanced = replace(stored, generations=(newest, *former), hosts={}, rotating=True)
        else:
            # Step 3: drop the older generations, and remember the fingerprints of their CAs.
            retired = (*stored.retired, *(authority.fingerprint for authority in stored.authorities[1:]))
            advanced = replace(stored, generations=(in_use,), hosts={}, rotating=True, retired=retired)

        write(state, advanced)
    return advanced


def add_new_generation(vault: Vault, cluster: DeclaredCluster) -> Vault:
    """Return the vault at the first step of a rotation, with a new generation that is accepted but not yet used."""
    new = create_generation(cluster.name, datetime.now(UTC))
    # The new generation must count as the newest, even if another machine's clock was ahead.
    new = _keep_framework_passwords(replace(new, made=max(new.made, vault.newest.made + 1)), vault, cluster)
    # Apache Mesos can log in to ZooKeeper with only one password, so the new generation keeps the old password.
    if not cluster.can(Capability.TWO_PASSWORDS):
        new = replace(new, zookeeper=vault.zookeeper)
    return replace(vault, generations=(*vault.generations, new), rotating=True)


def _keep_framework_passwords(new: Generation, vault: Vault, cluster: DeclaredCluster) -> Generation:
    """Return a new generation with the generated passwords that the cluster's frameworks have in `vault`."""
    kept = {
        framework_key(name): vault.get_framework_password(name)
        for name, framework in cluster.frameworks.items()
        if not framework.secret
    }
    return replace(new, passwords={**new.passwords, **kept})


def replace_ca(vault: Vault, cluster: DeclaredCluster) -> Vault:
    """Return the vault with a new CA and no host certificates. Use this only if no host trusts any CA yet.

    The passwords stay the same, because they may be needed for data that is restored from a backup.
    """
    now = datetime.now(UTC)
    new = replace(vault.generations[0], authority=certificates.create_ca(cluster.name, now))
    new = _keep_framework_passwords(new, vault, cluster)
    retired = (*vault.retired, *(authority.fingerprint for authority in vault.authorities))
    return replace(vault, generations=(new,), hosts={}, rotating=False, retired=retired)


def finish_rotation(cluster: DeclaredCluster) -> None:
    """Record in the stored vault that the rotation is over, which means that no host accepts the old secrets."""
    state = ClusterState(cluster.state_dir)
    with lock_state_folder(state):
        if stored := read(state):
            write(state, replace(stored, rotating=False))


def store_vault(cluster: DeclaredCluster) -> None:
    """Save the cluster's vault to its file. This must happen before any host receives a secret from the vault.

    Raises RefusedError if another mesosctl process has created or rotated the stored vault meanwhile. Raises
    MesosctlError if the file cannot be read or written.
    """
    if not cluster.vault:
        return
    state = ClusterState(cluster.state_dir)
    if read(state) == cluster.vault:
        return

    with lock_state_folder(state):
        stored = read(state)
        if stored and not vault_merge.is_at_least_as_new(cluster.vault, stored):
            raise RefusedError(
                "another run has created or rotated the cluster's passwords in the meantime", fix="run this again"
            )
        write(state, cluster.vault)


def write(state: ClusterState, vault: Vault) -> None:
    """Write the vault, and next to it two files for people: the CA certificates, and the operator's password.

    The caller must be inside `lock_state_folder(state)`. Raises OSError.
    """
    for path, content in render_vault_files(state, vault).items():
        write_private(path, content)


def render_vault_files(state: ClusterState, vault: Vault) -> dict[Path, str]:
    """Return the content of each file that `write` writes, by its path."""
    return {
        state.secrets: json.dumps(asdict(vault), indent=1) + "\n",
        state.authorities: vault.trusted,
        state.password: vault.passwords[OPERATOR] + "\n",
    }


def generate_password() -> str:
    """Return a random password of letters, digits, `-` and `_`. It needs no escaping in any file or URL."""
    return secrets.token_urlsafe(PASSWORD_BYTES)
