"""Finds out when a cluster's certificates expire, and turns that into warnings with advice on renewing them.

`mesosctl status` uses this module in three steps. `build_certificate_query` makes a host print its installed
certificates, `parse_certificate_answers` parses that output, and `report_expiring_certificates` reports the
certificates that expire soon.
"""

import base64
import re
from collections.abc import Iterable, Iterator, Mapping
from contextlib import suppress
from datetime import UTC, datetime

lazy from cryptography import x509

from mesosctl.facts import Facts
from mesosctl.model import Cluster, Host, Role
from mesosctl.problems import Problem, Severity
from mesosctl.security.certificates import read_dns_names
from mesosctl.support.expiry import AUTHORITY, BROWSER, HOST, INGRESS, KEYSTORE, Expiry, find_expiring
from mesosctl.tasks.common import configuration_directory
from mesosctl.tasks.common.local_http import make_handshake_command
from mesosctl.tasks.marathon import browser_certificate, own_keystore
from mesosctl.tasks.zookeeper import tls as zookeeper_tls
from mesosctl.templates.filters import sh
lazy from mesosctl.shared.keystore import format_chain

_PRINT_CERTIFICATES = "sed -n '/^-----BEGIN CERTIFICATE/,/^-----END CERTIFICATE/p'"
"""A shell command that copies the certificates from PEM, and leaves out any private key."""
_PEM = re.compile(r"-----BEGIN CERTIFICATE-----.*?-----END CERTIFICATE-----", re.DOTALL)


def build_certificate_query(cluster: Cluster) -> str:
    """Return shell commands that print a host's certificate chains in base64, each under the key `certificates`.

    Only the certificates are copied from the files, so no private key leaves the host. The shell function `tell`, which
    prints a key and a value, is defined by the surrounding script.
    """
    query = _build_files_query(INGRESS, "/etc/mesos-ingress/*.pem") if cluster.with_role(Role.INGRESS) else ""
    if cluster.browser_certificate:
        query += _build_files_query(BROWSER, sh(browser_certificate.get_path(cluster)))
    if cluster.own_keystore:
        # Ask Marathon itself, because the keystore may have been replaced since Marathon started.
        flags = cluster.marathon.flags
        connect = make_handshake_command(flags.get("https_address", "localhost"), flags.get("https_port", "8443"))
        report = _build_report(KEYSTORE, f"{connect} -showcerts </dev/null 2>/dev/null | {_PRINT_CERTIFICATES}")
        query += f"[ ! -f {sh(cluster.marathon.home)}/bin/start-marathon ] || {report}\n"
    if not cluster.mesos.tls:
        return query

    directory = configuration_directory(cluster)
    # Each pair is a certificate and a file of CAs: first for Mesos, then for ZooKeeper.
    file_pairs = (
        (f"{directory}/certificate.pem", f"{directory}/ca.pem"),
        (zookeeper_tls.KEYSTORE, zookeeper_tls.TRUSTSTORE),
    )
    return query + "".join(
        f'[ ! -f {sh(cert)} ] || tell certificates "$({_PRINT_CERTIFICATES} '
        f'{sh(cert)} {sh(ca)} 2>/dev/null | base64 -w 0)"\n'
        for cert, ca in file_pairs
    )


def _build_files_query(kind: str, pattern: str) -> str:
    report = _build_report(kind, f'{_PRINT_CERTIFICATES} "$_file"')
    return f'for _file in {pattern}; do [ ! -f "$_file" ] || {report}; done\n'


def _build_report(kind: str, command: str) -> str:
    """Return a shell command that reports the chain which `command` prints, after a line with its kind."""
    return f'tell certificates "$({{ echo {kind}; {command}; }} | base64 -w 0)"'


def parse_certificate_answers(answers: Iterable[str]) -> tuple[Expiry, ...]:
    """Return the earliest expiry of each kind of certificate on a host.

    Each answer is one base64 value that the commands from `build_certificate_query` have printed.
    """
    return find_earliest_expiries(base64.b64decode(answer).decode(errors="replace") for answer in answers)


def list_declared_expiries(cluster: Cluster, host: Host, facts: Facts | None) -> tuple[Expiry, ...]:
    """Return when the certificates that a host uses after `bootstrap` expire, except those of the ingress."""
    tls = cluster.mesos.tls
    authorities = tls.ca if tls and tls.ca else ""
    chains = [host.certificate + authorities] if host.certificate else []

    if host.has(Role.MARATHON) and cluster.browser_certificate:
        chains.append(f"{BROWSER}\n{browser_certificate.get_pem(cluster)}")
    if host.has(Role.MARATHON) and cluster.own_keystore and facts:
        with suppress(ValueError):
            chains.append(f"{KEYSTORE}\n{format_chain(own_keystore.load(cluster, facts).chain)}")
    return find_earliest_expiries(chains)


def find_earliest_expiries(chains: Iterable[str]) -> tuple[Expiry, ...]:
    """Return the earliest expiry of each kind. A chain is a host's certificate followed by CA certificates, as PEM."""
    latest_first = sorted(
        (expiry for chain in chains for expiry in _read_chain_expiries(chain)), key=lambda expiry: -expiry.until
    )
    # For each kind, the dictionary keeps the last item of the list, which is the earliest expiry.
    earliest = {expiry.kind: expiry for expiry in latest_first}
    return tuple(earliest[kind] for kind in (HOST, AUTHORITY, INGRESS, BROWSER, KEYSTORE) if kind in earliest)


def _read_chain_expiries(chain: str) -> Iterator[Expiry]:
    """Yield the expiry of a chain's first certificate, and of each CA above that certificate.

    A CA counts only if it has signed the certificate, directly or indirectly. Unrelated CAs are ignored, because CA
    bundles often contain expired CAs.

    For a chain of the ingress, only the expiry of the first certificate is yielded.
    """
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

    # Marathon's chains are replaced as a whole, so their CAs are not reported separately.
    marathon_kind = next((kind for kind in (BROWSER, KEYSTORE) if chain.startswith(f"{kind}\n")), None)
    yield Expiry(marathon_kind or HOST, int(current.not_valid_after_utc.timestamp()))

    # Walk up the chain. If a CA has several certificates, use the certificate that expires last.
    while issuers := [certificate for certificate in others if certificate.subject == current.issuer]:
        others = [certificate for certificate in others if certificate not in issuers]
        current = max(issuers, key=lambda certificate: certificate.not_valid_after_utc)
        yield Expiry(marathon_kind or AUTHORITY, int(current.not_valid_after_utc.timestamp()))


def report_expiring_certificates(
    cluster: Cluster, expiries_by_host: Mapping[str, Iterable[Expiry]], now: datetime | None = None
) -> list[Problem]:
    """Return a problem for each kind of certificate that expires soon on any host, beginning with the CA.

    The problem is a warning, or an error once the certificate has expired.
    """
    problems: list[Problem] = []
    warnings = list(find_expiring(expiries_by_host, now or datetime.now(UTC)))
    ca_left = next((warning.left for warning in warnings if warning.kind == AUTHORITY), None)
    for expiring in warnings:
        if expiring.kind != AUTHORITY and expiring.left == ca_left:
            continue  # It ends with the CA, so only replacing the CA helps.
        problem_id = "authority" if expiring.kind == AUTHORITY else "certificate"
        fix = _suggest_fix(cluster, expiring.kind)
        severity = Severity.ERROR if expiring.has_expired else Severity.WARNING
        problems.append(Problem(problem_id, expiring.hosts, expiring.message, fix, severity=severity))
    return problems


def _suggest_fix(cluster: Cluster, kind: str) -> str:
    if kind == INGRESS:
        return "renew its file if it is in ingress.certificates, then mesosctl bootstrap"
    if kind == BROWSER:
        return "replace the file of browser_certificate, then mesosctl bootstrap"
    if kind == KEYSTORE:
        return f"replace {cluster.own_keystore} on each host with Marathon, then mesosctl bootstrap"
    if not cluster.secure:
        return "replace the files of mesos.tls, then mesosctl bootstrap"
    return "mesosctl secure --rotate" if kind == AUTHORITY else "mesosctl bootstrap"
