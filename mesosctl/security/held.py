"""Copies the certificates that are already installed on a secured cluster's hosts into the vault.

The "vault" is this machine's copy of the cluster's certificates and passwords. It can be out of date, because another
operator may have issued or renewed a host's certificate from another machine. So the files that were read from a host
(a `InstalledCertificates`) are verified, and then take precedence over the vault.

An `Identity` is a certificate with its private key. A `HostCertificate` adds the certificate's names, its expiry time
(`until`) and Marathon's keystore. `Vault.hosts` stores each `HostCertificate` under a name, the "holder":

- `HOST` for a server, which is a host with ZooKeeper, a master or Marathon;
- `agent@HOST` (from `agent_principal`) for a host that is only an agent;
- `ingress@HOST` (from `ingress_principal`) for a host's ingress proxy.
"""

from __future__ import annotations

import re
from collections.abc import Iterator, Mapping
from dataclasses import replace

from mesosctl.model.vault import (
    HostCertificate,
    Identity,
    InstalledCertificates,
    Vault,
    agent_principal,
    fingerprint,
    ingress_principal,
)
from mesosctl.security import certificates


def adopt_held_certificates(vault: Vault, held: Mapping[str, InstalledCertificates]) -> Vault:
    """Return the vault, with the valid certificates that the hosts have installed in place of the stored ones.

    `held` maps each host's name to its files. Revoked certificates are dropped, whether they are stored or installed.
    """
    revoked_fingerprints = {entry for revocation in vault.revoked for entry in revocation.certificates}
    hosts = {
        name: stored
        for name, stored in vault.hosts.items()
        if fingerprint(stored.identity.certificate) not in revoked_fingerprints
    }

    for host, files in held.items():
        # An interrupted renewal leaves a host with two certificates. Sort them so that the later expiry time wins.
        for holder, certified in sorted(_find_valid_certificates(vault, host, files), key=lambda item: item[1].until):
            if fingerprint(certified.identity.certificate) not in revoked_fingerprints:
                hosts[holder] = _adopt_keystore(vault, certified, files.keystore)
    return replace(vault, hosts=hosts)


def parse_identity(pem: str) -> Identity:
    """Return the first certificate and the first private key in a PEM text, with "" for a missing part."""
    certificate_blocks = find_pem_blocks(pem, "CERTIFICATE")
    key_blocks = find_pem_blocks(pem, "PRIVATE KEY")
    return Identity(certificate_blocks[0] if certificate_blocks else "", key_blocks[0] if key_blocks else "")


def find_pem_blocks(pem: str, kind: str) -> list[str]:
    """Return all PEM blocks of one kind, such as `CERTIFICATE`, including their BEGIN and END lines."""
    return re.findall(rf"-----BEGIN {kind}-----\n[^-]*-----END {kind}-----\n", pem)


def _find_valid_certificates(
    vault: Vault, host: str, files: InstalledCertificates
) -> Iterator[tuple[str, HostCertificate]]:
    """Yield the holder and the certificate for each valid certificate among a host's files.

    The host's own certificate is valid if the vault has it already, or if it passes `_verify_certificate`. Only servers
    get certificates that can identify a TLS client, so that property tells whether the holder is `HOST` or
    `agent@HOST`.

    The ingress's certificate is yielded only if it is new to the vault.
    """
    # `files.own` has the certificate and key of each of the host's services. All services have the same certificate,
    # unless a renewal was interrupted.
    for identity in dict.fromkeys(map(parse_identity, files.own)):
        if known_holders := [name for name in (host, agent_principal(host)) if _is_in_vault(vault, name, identity)]:
            yield known_holders[0], vault.hosts[known_holders[0]]
        elif certified := _verify_certificate(vault, host, identity):
            is_for_server = certificates.identifies_clients(identity.certificate)
            holder = host if is_for_server else agent_principal(host)
            yield holder, certified

    identity, holder = parse_identity(files.ingress), ingress_principal(host)
    if (
        files.ingress
        and not _is_in_vault(vault, holder, identity)
        and (certified := _verify_certificate(vault, host, identity))
    ):
        yield holder, certified


def _is_in_vault(vault: Vault, holder: str, identity: Identity) -> bool:
    return holder in vault.hosts and vault.hosts[holder].identity == identity


def _verify_certificate(vault: Vault, host: str, identity: Identity) -> HostCertificate | None:
    """Return the certificate if an accepted CA has issued it for this host, and otherwise None.

    While one CA replaces another, the vault has several CAs, each in its own "generation". The CA of the first
    generation is in use.

    Normally only the CA in use and the newest CA are accepted. A certificate from a former CA is rejected, so that the
    host gets a new certificate. But this machine may lack the private key of the CA in use, and then cannot issue a new
    certificate from that CA. In that case, all the vault's CAs (`vault.trusted`) are accepted.
    """
    ca_in_use = vault.generations[0].authority
    issuers = ca_in_use.certificate + vault.newest.authority.certificate if ca_in_use.key else vault.trusted
    certified = certificates.adopt_certificate(identity, issuers)

    # A cloned machine has the certificate of the original machine. So also check that the certificate's first name,
    # which is its subject, is this host's name.
    return certified if certified and certificates.are_same_names(certified.names[:1], (host,)) else None


def _adopt_keystore(vault: Vault, certified: HostCertificate, keystore: str) -> HostCertificate:
    """Return the certificate with the Marathon keystore that is on the host, if that keystore has the right content.

    Generating the keystore again would give different bytes, because of its random salt. Installing those would restart
    Marathon needlessly. `vault.keystore` is the password of the keystores.
    """
    if keystore in ("", certified.keystore):
        return certified
    has_right_content = certificates.is_keystore_of(
        keystore, certified.identity, vault.trusted, password=vault.keystore
    )
    return replace(certified, keystore=keystore) if has_right_content else certified
