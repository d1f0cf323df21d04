"""Decides which certificate serves which name, and writes a list that leaves HAProxy no choice.

Among the entries that match a name, HAProxy prefers ECDSA to RSA, whatever their order, and even to an exact name.
"""

from __future__ import annotations

import functools
import hashlib
import ipaddress
import re
import shutil
from collections.abc import Iterator, Mapping, Sequence
from pathlib import Path
from typing import NamedTuple

from cryptography import x509
from cryptography.hazmat.primitives import hashes

from mesosctl.runtime.ingress import pem

LIST_FILE = "certificates"
_PATTERN = re.compile(r"(\*\.)?[a-z0-9_][a-z0-9_.-]{0,252}")
_FROM_ACME = "the certificate from ACME"


class ServerCertificate(NamedTuple):
    source: str
    """Names it in messages."""
    chain: str
    """With its key."""
    names: tuple[str, ...]
    """With wildcards."""
    fingerprint: str
    """SHA-256."""
    begins: float
    ends: float


class CertificateChoice(NamedTuple):
    fallback: ServerCertificate
    """For all other names, and for clients that send none."""
    by_name: dict[str, ServerCertificate]
    """An exact name overrides a wildcard."""

    def certifying(self, name: str) -> ServerCertificate | None:
        return self.by_name.get(name) or self.by_name.get(_wildcard(name))

    def served_for(self, name: str) -> ServerCertificate:
        return self.fallback if is_address(name) else self.certifying(name) or self.fallback


@functools.lru_cache(maxsize=8192)
def parse(source: str, chain: str) -> ServerCertificate:
    """Raises ValueError."""
    certificate = x509.load_pem_x509_certificate(chain.encode())
    common_names = certificate.subject.get_attributes_for_oid(x509.NameOID.COMMON_NAME)
    names = pem.names(chain) or {str(attribute.value).lower() for attribute in common_names}
    return ServerCertificate(
        source=source,
        chain=chain,
        names=tuple(sorted(filter(_PATTERN.fullmatch, names))),
        fingerprint=certificate.fingerprint(hashes.SHA256()).hex(),
        begins=certificate.not_valid_before_utc.timestamp(),
        ends=certificate.not_valid_after_utc.timestamp(),
    )


def from_acme(name: str, chain: str) -> ServerCertificate:
    return parse(f"{_FROM_ACME} for {name}", chain)


def choose(
    files: Sequence[ServerCertificate], issued: Mapping[str, ServerCertificate], now: float
) -> CertificateChoice:
    """A name gets the first valid file that has it, or else an invalid one.

    ACME certificates (`issued`) override them. None is ordered for a name that a user's own certificate has.
    """
    ranked = sorted(files, key=lambda certificate: not certificate.begins <= now <= certificate.ends)
    choice = CertificateChoice(ranked[0] if ranked else _self_signed(), {})
    for certificate in ranked:
        choice.by_name.update({name: certificate for name in certificate.names if not choice.certifying(name)})
    choice.by_name.update(issued)
    return choice


def trial_of(certificates: Sequence[ServerCertificate]) -> CertificateChoice:
    """One that makes HAProxy load exactly these."""
    by_name = {f"trial{number}.invalid": certificate for number, certificate in enumerate(certificates)}
    return CertificateChoice(_self_signed(), by_name)


def write(run_dir: str, choice: CertificateChoice) -> None:
    """HAProxy gets copies, so it loads what it has checked even if `bootstrap` replaces a file meanwhile."""
    folder = Path(run_dir, "chains")
    shutil.rmtree(folder, ignore_errors=True)
    folder.mkdir()
    lines = []
    for certificate, filters in _entries(choice):
        file = folder / f"{hashlib.sha256(certificate.chain.encode()).hexdigest()[:16]}.pem"
        if not file.exists():
            file.write_text(certificate.chain)
        lines.append(f"{file} {' '.join(filters)}\n")
    Path(run_dir, LIST_FILE).write_text("".join(lines))


def is_address(name: str) -> bool:
    """Clients do not send an IP address in the handshake."""
    try:
        return name[-1].isdigit() and ipaddress.ip_address(name) is not None
    except ValueError:
        return False


def _entries(choice: CertificateChoice) -> Iterator[tuple[ServerCertificate, list[str]]]:
    """Each name also has its spelling with a final dot, which some clients send."""
    yield choice.fallback, ["!*"]
    exceptions: dict[str, list[str]] = {}
    for name, certificate in choice.by_name.items():
        # Those from ACME win anyway, being exact and ECDSA. They could be more than a line can hold.
        if not name.startswith("*") and not certificate.source.startswith(_FROM_ACME):
            exceptions.setdefault(_wildcard(name), []).append(f"!{name}")
    for name, certificate in choice.by_name.items():
        filters = [name, *exceptions.get(name, ())]
        yield certificate, [spelling for pattern in filters for spelling in (pattern, f"{pattern}.")]


def _wildcard(name: str) -> str:
    return f"*.{name.partition('.')[2]}"


def _self_signed() -> ServerCertificate:
    return parse("the self-signed certificate", pem.self_signed())
