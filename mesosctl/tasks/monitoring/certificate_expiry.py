"""Finds out when a cluster's certificates expire, and turns that into warnings with advice on renewing them.

`mesosctl status` uses this module in three steps. `build_certificate_query` makes a host print its installed
certificates, `parse_certificate_answers` parses that output, and `report_expiring_certificates` reports the
certificates that expire soon.
"""

from __future__ import annotations

import base64
import re
from collections.abc import Iterable, Iterator, Mapping
from contextlib import suppress
from datetime import UTC, datetime

from mesosctl.model import Cluster, Host, Role
from mesosctl.problems import Problem, Severity
from mesosctl.security.certificates import read_dns_names
from mesosctl.support.expiry import AUTHORITY, HOST, INGRESS, INGRESS_FIX, Expiry, find_expiring
from mesosctl.tasks.common import configuration_directory
from mesosctl.tasks.zookeeper import tls as zookeeper_tls
from mesosctl.templates.filters import sh

# Shell commands that print the certificate chain in each of the ingress' files, in base64. `sed` extracts the
# certificates, and leaves out the private key. `tell KEY VALUE` is mesosctl's shell function that prints a value. Each
# chain begins with the word in `INGRESS`, so that `_read_chain_expiries` can distinguish it from a host's chain.
_INGRESS_QUERY = f"""\
for _file in /etc/mesos-ingress/*.pem; do
	[ ! -f "$_file" ] || tell certificates "$({{ echo {INGRESS}
		sed -n '/^-----BEGIN CERTIFICATE/,/^-----END CERTIFICATE/p' "$_file"; }} | base64 -w 0)"
done
"""

_PEM = re.compile(r"-----BEGIN CERTIFICATE-----.*?-----END CERTIFICATE-----", re.DOTALL)


def build_certificate_query(cluster: Cluster) -> str:
    """Return shell commands that print a host's certificate chains in base64, each under the key `certificates`.

    Only the certificates are copied from the files, so no private key leaves the host. The shell function `tell`, which
    prints a key and a value, is defined by the surrounding script.
    """
    ingress_query = _INGRESS_QUERY if cluster.with_role(Role.INGRESS) else ""
    if not cluster.mesos.tls:
        return ingress_query

    directory = configuration_directory(cluster)
    # Each pair is a certificate and a file of CAs: first for Mesos, then for ZooKeeper.
    file_pairs = (
        (f"{directory}/certificate.pem", f"{directory}/ca.pem"),
        (zookeeper_tls.KEYSTORE, zookeeper_tls.TRUSTSTORE),
    )
    return ingress_query + "".join(
        f"[ ! -f {sh(cert)} ] || tell certificates \"$(sed -n '/^-----BEGIN CERTIFICATE/,/^-----END CERTIFICATE/p' "
        f'{sh(cert)} {sh(ca)} 2>/dev/null | base64 -w 0)"\n'
        for cert, ca in file_pairs
    )


def parse_certificate_answers(answers: Iterable[str]) -> tuple[Expiry, ...]:
    """Return the earliest expiry of each kind of certificate on a host.

    Each answer is one base64 value that the commands from `build_certificate_query` have printed.
    """
    return find_earliest_expiries(base64.b64decode(answer).decode(errors="replace") for answer in answers)


def list_declared_expiries(cluster: Cluster, host: Host) -> tuple[Expiry, ...]:
    """Return when the certificate that `bootstrap` would install on a host expires, and when its CA expires."""
    tls = cluster.mesos.tls
    authorities = tls.ca if tls and tls.ca else ""
    return find_earliest_expiries([host.certificate + authorities] if host.certificate else [])


def find_earliest_expiries(chains: Iterable[str]) -> tuple[Expiry, ...]:
    """Return the earliest expiry of each kind. A chain is a host's certificate followed by CA certificates, as PEM."""
    latest_first = sorted(
        (expiry for chain in chains for expiry in _read_chain_expiries(chain)), key=lambda expiry: -expiry.until
    )
    # For each kind, the dictionary keeps the last item of the list, which is the earliest expiry.
    earliest = {expiry.kind: expiry for expiry in latest_first}
    return tuple(earliest[kind] for kind in (HOST, AUTHORITY, INGRESS) if kind in earliest)


def _read_chain_expiries(chain: str) -> Iterator[Expiry]:
    """Yield the expiry of a chain's first certificate, and of each CA above that certificate.

    A CA counts only if it has signed the certificate, directly or indirectly. Unrelated CAs are ignored, because CA
    bundles often contain expired CAs.

    For a chain of the ingress, only the expiry of the first certificate is yielded.
    """
    from cryptography import x509

    certificates = []
    for pem in _PEM.findall(chain):
        with suppress(ValueError):
            certificates.append(x509.load_pem_x509_certificate(pem.encode()))
    if not certificates:
        return

    current, *others = certificates
    if chain.startswith(INGRESS):
        yield Expiry(INGRESS, int(current.not_valid_after_utc.timestamp()), name=next(iter(read_dns_names(chain)), ""))
        return
    yield Expiry(HOST, int(current.not_valid_after_utc.timestamp()))

    # Walk up the chain. If a CA has several certificates, use the certificate that expires last.
    while issuers := [certificate for certificate in others if certificate.subject == current.issuer]:
        others = [certificate for certificate in others if certificate not in issuers]
        current = max(issuers, key=lambda certificate: certificate.not_valid_after_utc)
        yield Expiry(AUTHORITY, int(current.not_valid_after_utc.timestamp()))


def report_expiring_certificates(
    cluster: Cluster, expiries_by_host: Mapping[str, Iterable[Expiry]], now: datetime | None = None
) -> list[Problem]:
    """Return a problem for each kind of certificate that expires soon on any host, beginning with the CA.

    The problem is a warning, or an error once the certificate has expired.
    """
    problems: list[Problem] = []
    for expiring in find_expiring(expiries_by_host, now or datetime.now(UTC)):
        problem_id = "authority" if expiring.kind == AUTHORITY else "certificate"
        fix = _suggest_fix(cluster, expiring.kind)
        severity = Severity.ERROR if expiring.has_expired else Severity.WARNING
        problems.append(Problem(problem_id, expiring.hosts, expiring.message, fix, severity=severity))
    return problems


def _suggest_fix(cluster: Cluster, kind: str) -> str:
    if kind == INGRESS:
        return INGRESS_FIX
    if not cluster.secure:
        return "replace the files of mesos.tls, then mesosctl bootstrap"
    return "mesosctl secure --rotate" if kind == AUTHORITY else "mesosctl bootstrap"
