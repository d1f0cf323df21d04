"""Copies the certificates that are already installed ("held") on a secured cluster's hosts into the vault.

The vault can be out of date, because another operator may have issued or renewed a host's certificate from another
machine. So a valid certificate that is found on a host takes precedence over the vault.
"""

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
    """Return the vault, updated with the valid certificates that are installed on the hosts.

    `held` maps each host's name to the certificate files that were read from that host. Revoked certificates are
    dropped, whether they come from the vault or from a host.
    """
    revoked_fingerprints = {entry for revocation in vault.revoked for entry in revocation.certificates}
    hosts = {
        name: stored
        for name, stored in vault.hosts.items()
        if fingerprint(stored.identity.certificate) not in revoked_fingerprints
    }

    for host, files in held.items():
        # An interrupted renewal leaves a host with two certificates. Sort them by expiry time, so that the certificate
        # that expires later is stored last and wins.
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

    The host's own certificate is valid if it is in the vault already, or if it passes `_verify_certificate`. The
    certificate of the ingress proxy is yielded only if it passes `_verify_certificate` and is not in the vault yet.
    """
    # `files.own` has the certificate and key of each of the host's services. All services have the same certificate,
    # unless a renewal was interrupted.
    for identity in dict.fromkeys(map(parse_identity, files.own)):
        if known_holders := [name for name in (host, agent_principal(host)) if _is_in_vault(vault, name, identity)]:
            yield known_holders[0], vault.hosts[known_holders[0]]
        elif certified := _verify_certificate(vault, host, identity):
            # Only a server's certificate is also valid for a TLS client. This tells the two kinds of holder apart.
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

    While one CA replaces another, the vault has several CAs, each in an entry of `vault.generations`. The first entry
    has the CA that is in use.

    Normally only the CA in use and the newest CA are accepted. A certificate from a former CA is rejected, so that the
    host gets a new certificate. But if this machine lacks the private key of the CA in use, that CA cannot issue the
    replacement. In that case, all the vault's CAs (`vault.trusted`) are accepted.
    """
    ca_in_use = vault.generations[0].authority
    issuers = ca_in_use.certificate + vault.newest.authority.certificate if ca_in_use.key else vault.trusted
    certified = certificates.adopt_certificate(identity, issuers)

    # A cloned machine has the certificate of the original machine. So also check that the certificate's first name,
    # which is its subject, is this host's name.
    return certified if certified and certificates.are_same_names(certified.names[:1], (host,)) else None


def _adopt_keystore(vault: Vault, certified: HostCertificate, keystore: str) -> HostCertificate:
    """Return `certified` with the Marathon keystore that was found on the host, if that keystore has the right content.

    Otherwise return `certified` unchanged. Reusing the keystore avoids a needless restart of Marathon: a newly
    generated keystore would have a different random salt, and so would count as a changed file.

    `vault.keystore` is not a keystore, but the password of all keystores.
    """
    if keystore in ("", certified.keystore):
        return certified
    has_right_content = certificates.is_keystore_of(
        keystore, certified.identity, vault.trusted, password=vault.keystore
    )
    return replace(certified, keystore=keystore) if has_right_content else certified
