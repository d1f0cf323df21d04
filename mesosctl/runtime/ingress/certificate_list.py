"""Chooses the TLS certificate for each host name of the ingress (an HAProxy), and writes HAProxy's `crt-list` file.

Certificates come from the user's files and from ACME. The list is written so that only the chosen certificate can serve
a name. If several entries matched a name, HAProxy might pick the wrong one: it prefers ECDSA to RSA regardless of their
order, and even prefers an ECDSA wildcard to an RSA entry with the exact name.
"""

from __future__ import annotations

import functools
import hashlib
import ipaddress
import re
from collections.abc import Iterator, Mapping, Sequence
from pathlib import Path
from typing import NamedTuple

from cryptography import x509
from cryptography.hazmat.primitives import hashes

from mesosctl.runtime.ingress import pem
from mesosctl.shared.trees import delete_tree

LIST_FILE = "certificates"
_HOST_NAME_OR_WILDCARD = re.compile(r"(\*\.)?[a-z0-9_][a-z0-9_.-]{0,252}")
_ACME_SOURCE_PREFIX = "the certificate from ACME"


class ServerCertificate(NamedTuple):
    """A certificate that the ingress can serve. `begins` and `ends` are in seconds since the epoch."""

    source: str
    """The path or description by which messages refer to the certificate."""
    chain: str
    """The certificate chain and the private key, as PEM."""
    names: tuple[str, ...]
    """The host names that the certificate is valid for, including wildcards."""
    fingerprint: str
    """The SHA-256 of the certificate, in hexadecimal."""
    begins: float
    ends: float


class CertificateChoice(NamedTuple):
    """Says which certificate is served for which host name."""

    fallback: ServerCertificate
    """The certificate for all other names, and for clients that send no name."""
    by_name: dict[str, ServerCertificate]
    """The certificates by host name or wildcard. An exact name takes precedence over a wildcard."""

    def find_matching(self, name: str) -> ServerCertificate | None:
        """Return the certificate that is valid for a host name, or None if there is none."""
        return self.by_name.get(name) or self.by_name.get(to_wildcard(name))

    def served_for(self, name: str) -> ServerCertificate:
        """Return the certificate that a client gets when it connects to `name`, which may be the fallback."""
        if is_address(name):
            return self.fallback
        return self.find_matching(name) or self.fallback


@functools.lru_cache(maxsize=8192)
def parse(source: str, chain: str) -> ServerCertificate:
    """Parse the first certificate of a PEM chain. Raises ValueError if it is not valid.

    The host names are the certificate's subject alternative names. If there are none, the common name is used.
    """
    certificate = x509.load_pem_x509_certificate(chain.encode())
    common_names = certificate.subject.get_attributes_for_oid(x509.NameOID.COMMON_NAME)
    names = pem.read_host_names(chain) or {str(attribute.value).lower() for attribute in common_names}
    return ServerCertificate(
        source=source,
        chain=chain,
        names=tuple(sorted(filter(_HOST_NAME_OR_WILDCARD.fullmatch, names))),
        fingerprint=certificate.fingerprint(hashes.SHA256()).hex(),
        begins=certificate.not_valid_before_utc.timestamp(),
        ends=certificate.not_valid_after_utc.timestamp(),
    )


def from_acme(name: str, chain: str) -> ServerCertificate:
    return parse(f"{_ACME_SOURCE_PREFIX} for {name}", chain)


def choose(
    files: Sequence[ServerCertificate], issued: Mapping[str, ServerCertificate], now: float
) -> CertificateChoice:
    """Assign a certificate to each host name.

    `files` are the user's certificates. Each name gets the first certificate in `files` that covers the name.
    Certificates that are valid at `now` are tried before expired or future certificates. The first certificate in this
    order is also the fallback.

    `issued` has the ACME certificates by host name. They are added last. They do not conflict with the user's
    certificates, because the ingress orders ACME certificates only for names that `files` do not cover.
    """
    ranked = sorted(files, key=lambda certificate: not certificate.begins <= now <= certificate.ends)
    choice = CertificateChoice(ranked[0] if ranked else _make_self_signed(), {})
    for certificate in ranked:
        choice.by_name.update({name: certificate for name in certificate.names if not choice.find_matching(name)})
    choice.by_name.update(issued)
    return choice


def make_trial_choice(certificates: Sequence[ServerCertificate]) -> CertificateChoice:
    """Return a choice with dummy host names, for testing whether HAProxy can load `certificates`."""
    by_name = {f"trial{number}.invalid": certificate for number, certificate in enumerate(certificates)}
    return CertificateChoice(_make_self_signed(), by_name)


def write(run_dir: str, choice: CertificateChoice) -> None:
    """Write the certificates and the `crt-list` file into `run_dir`.

    The list refers to copies of the certificates, not to the user's files. HAProxy reads the certificates twice: once
    to check a new configuration, and once to load it. With copies, it reads the same data both times, even if `mesosctl
    bootstrap` replaces one of the user's files in between.
    """
    folder = Path(run_dir, "chains")
    delete_tree(folder)
    folder.mkdir()

    lines = []
    for certificate, filters in _list_entries(choice):
        file = folder / f"{hashlib.sha256(certificate.chain.encode()).hexdigest()[:16]}.pem"
        if not file.exists():
            file.write_text(certificate.chain)
        lines.append(f"{file} {' '.join(filters)}\n")
    Path(run_dir, LIST_FILE).write_text("".join(lines))


def is_address(name: str) -> bool:
    """Check whether `name` is an IP address. Clients never send an address as the server name in a TLS handshake."""
    try:
        # Parsing is slow, so skip it for a name that does not end in a digit.
        return name[-1].isdigit() and ipaddress.ip_address(name) is not None
    except ValueError:
        return False


def _list_entries(choice: CertificateChoice) -> Iterator[tuple[ServerCertificate, list[str]]]:
    """Yield the certificate and the SNI filters for each line of the `crt-list`, beginning with the fallback.

    The filters say which host names a line serves. If `a.example.com` has its own line, the line of `*.example.com`
    gets the filter `!a.example.com` to exclude that name. Each name is also listed with a final dot, which some clients
    send.
    """
    # The first line is HAProxy's default certificate. The filter "!*" stops HAProxy from also choosing this line for
    # the host names in the certificate.
    yield choice.fallback, ["!*"]

    exclusions_by_wildcard: dict[str, list[str]] = {}
    for name, certificate in choice.by_name.items():
        # A name with an ACME certificate needs no exclusion. Its entry is an exact name with an ECDSA key, which
        # HAProxy prefers anyway. Besides, there can be so many such names that their exclusions would not fit on one
        # line.
        if not name.startswith("*") and not certificate.source.startswith(_ACME_SOURCE_PREFIX):
            exclusions_by_wildcard.setdefault(to_wildcard(name), []).append(f"!{name}")

    for name, certificate in choice.by_name.items():
        filters = [name, *exclusions_by_wildcard.get(name, ())]
        yield certificate, [spelling for pattern in filters for spelling in (pattern, f"{pattern}.")]


def to_wildcard(name: str) -> str:
    return f"*.{name.partition('.')[2]}"


def _make_self_signed() -> ServerCertificate:
    return parse("the self-signed certificate", pem.self_signed())
