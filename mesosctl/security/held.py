"""Takes over the certificates that hosts already have, whichever control machine has issued them."""

from __future__ import annotations

import re
from collections.abc import Iterator, Mapping
from dataclasses import replace

from mesosctl.model.vault import Certified, Held, Identity, Vault, agent_principal, fingerprint, ingress_principal
from mesosctl.security import certificates


def with_held(vault: Vault, held: Mapping[str, Held]) -> Vault:
    """The vault with each host's valid certificates in place of those that this machine has for it."""
    revoked = {entry for gone in vault.revoked for entry in gone.certificates}
    hosts = {name: own for name, own in vault.hosts.items() if fingerprint(own.identity.certificate) not in revoked}
    for host, files in held.items():
        # An interrupted renewal leaves a host with two certificates. The later one comes last, and stays.
        for holder, certified in sorted(_valid(vault, host, files), key=lambda item: item[1].until):
            if fingerprint(certified.identity.certificate) not in revoked:
                hosts[holder] = _with_keystore(vault, certified, files.keystore)
    return replace(vault, hosts=hosts)


def identity_in(pem: str) -> Identity:
    """The first certificate and the first key in a text; "" for what is missing."""
    certificate, key = (next(iter(blocks(pem, kind)), "") for kind in ("CERTIFICATE", "PRIVATE KEY"))
    return Identity(certificate, key)


def blocks(pem: str, kind: str) -> list[str]:
    return re.findall(rf"-----BEGIN {kind}-----\n[^-]*-----END {kind}-----\n", pem)


def _valid(vault: Vault, host: str, files: Held) -> Iterator[tuple[str, Certified]]:
    """A host's certificates, each with its key in `Vault.hosts`."""
    for identity in dict.fromkeys(map(identity_in, files.own)):
        if known := [name for name in (host, agent_principal(host)) if _has(vault, name, identity)]:
            yield known[0], vault.hosts[known[0]]
        elif certified := _verified(vault, host, identity):
            yield (host if certificates.identifies_clients(identity.certificate) else agent_principal(host)), certified
    identity, holder = identity_in(files.ingress), ingress_principal(host)
    if files.ingress and not _has(vault, holder, identity) and (certified := _verified(vault, host, identity)):
        yield holder, certified


def _has(vault: Vault, holder: str, identity: Identity) -> bool:
    return holder in vault.hosts and vault.hosts[holder].identity == identity


def _verified(vault: Vault, host: str, identity: Identity) -> Certified | None:
    """A rotation replaces the certificates of the previous authority. Without the key to do so, they have to stay."""
    in_use = vault.generations[0].authority
    issuers = in_use.certificate + vault.newest.authority.certificate if in_use.key else vault.trusted
    certified = certificates.adopted(identity, issuers)
    # A copy of a machine has the certificate of the original.
    return certified if certified and certificates.same_names(certified.names[:1], (host,)) else None


def _with_keystore(vault: Vault, certified: Certified, keystore: str) -> Certified:
    """Two keystores with the same content differ in their salt, and a new one would restart Marathon."""
    if keystore in ("", certified.keystore):
        return certified
    fits = certificates.is_keystore_of(keystore, certified.identity, vault.trusted, vault.keystore)
    return replace(certified, keystore=keystore) if fits else certified
