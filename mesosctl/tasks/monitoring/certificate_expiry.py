"""When certificates expire: those that hosts have installed, and the authority that has signed them."""

from __future__ import annotations

import base64
import re
from collections.abc import Iterable, Iterator, Mapping
from contextlib import suppress
from datetime import UTC, datetime

from mesosctl.model import Cluster, Host, Role
from mesosctl.problems import Problem, Severity
from mesosctl.support.expiry import AUTHORITY, HOST, INGRESS, Expiry, ending_soon
from mesosctl.tasks.common import configuration_directory
from mesosctl.tasks.zookeeper import tls as zookeeper_tls
from mesosctl.templates.filters import sh

_OF_INGRESS = f"""\
for _file in /etc/mesos-ingress/*.pem; do
	[ ! -f "$_file" ] || tell certificates "$({{ echo {INGRESS}
		sed -n '/^-----BEGIN CERTIFICATE/,/^-----END CERTIFICATE/p' "$_file"; }} | base64 -w 0)"
done
"""
_PEM = re.compile(r"-----BEGIN CERTIFICATE-----.*?-----END CERTIFICATE-----", re.DOTALL)


def question(cluster: Cluster) -> str:
    """Shell commands that tell `certificates`: the host's own, then its authorities. No key leaves the host."""
    of_ingress = _OF_INGRESS if cluster.with_role(Role.INGRESS) else ""
    if not cluster.mesos.tls:
        return of_ingress
    directory = configuration_directory(cluster)
    pairs = (
        (f"{directory}/certificate.pem", f"{directory}/ca.pem"),
        (zookeeper_tls.KEYSTORE, zookeeper_tls.TRUSTSTORE),
    )
    return of_ingress + "".join(
        f"[ ! -f {sh(own)} ] || tell certificates \"$(sed -n '/^-----BEGIN CERTIFICATE/,/^-----END CERTIFICATE/p' "
        f'{sh(own)} {sh(trusted)} 2>/dev/null | base64 -w 0)"\n'
        for own, trusted in pairs
    )


def read(answers: Iterable[str]) -> tuple[Expiry, ...]:
    """The earliest expiry of each kind in the answers to `question`."""
    return expiries(base64.b64decode(answer).decode(errors="replace") for answer in answers)


def declared(cluster: Cluster, host: Host) -> tuple[Expiry, ...]:
    """When the certificate ends that `bootstrap` gives a host, and its authority."""
    authorities = (cluster.mesos.tls and cluster.mesos.tls.ca) or ""
    return expiries([host.certificate + authorities] if host.certificate else [])


def expiries(chains: Iterable[str]) -> tuple[Expiry, ...]:
    """The earliest expiry of each kind. A chain is a host's certificate followed by authorities, as PEM."""
    ends = sorted((expiry for chain in chains for expiry in _of_chain(chain)), key=lambda expiry: -expiry.until)
    earliest = {expiry.kind: expiry for expiry in ends}
    return tuple(earliest[kind] for kind in (HOST, AUTHORITY, INGRESS) if kind in earliest)


def _of_chain(chain: str) -> Iterator[Expiry]:
    """Authorities that have not signed the host's certificate do not count: bundles keep expired ones."""
    from cryptography import x509

    certificates = []
    for pem in _PEM.findall(chain):
        with suppress(ValueError):
            certificates.append(x509.load_pem_x509_certificate(pem.encode()))
    if not certificates:
        return
    signed, *others = certificates
    if chain.startswith(INGRESS):
        yield Expiry(INGRESS, int(signed.not_valid_after_utc.timestamp()))
        return
    yield Expiry(HOST, int(signed.not_valid_after_utc.timestamp()))
    while issuers := [certificate for certificate in others if certificate.subject == signed.issuer]:
        others = [certificate for certificate in others if certificate not in issuers]
        signed = max(issuers, key=lambda certificate: certificate.not_valid_after_utc)
        yield Expiry(AUTHORITY, int(signed.not_valid_after_utc.timestamp()))


def notices(cluster: Cluster, of_host: Mapping[str, Iterable[Expiry]], now: datetime | None = None) -> list[Problem]:
    """One for each kind of certificate that ends within `NOTICE` on any host; the authority comes first."""
    return [
        Problem(
            "authority" if ending.kind == AUTHORITY else "certificate",
            ending.hosts,
            ending.message,
            _fix(cluster, ending.kind, set(ending.hosts) if ending.has_expired else set()),
            severity=Severity.ERROR if ending.has_expired else Severity.WARNING,
        )
        for ending in ending_soon(of_host, now or datetime.now(UTC))
    ]


def renewal(cluster: Cluster, expired: set[str]) -> str:
    """The commands that renew certificates. A restarted ZooKeeper server would reject peers with expired ones."""
    servers = {host.name for host in cluster.with_role(Role.ZOOKEEPER)}
    if zookeeper_tls.is_declared(cluster) and len(servers) > 1 and servers & expired:
        return "mesosctl stop-cluster && mesosctl bootstrap && mesosctl start-cluster"
    return "mesosctl bootstrap"


def _fix(cluster: Cluster, kind: str, expired: set[str]) -> str:
    if kind == INGRESS:
        return "renew the files of ingress.certificates, if there are any, then mesosctl bootstrap"
    if not cluster.secure:
        return "replace the files of mesos.tls, then mesosctl bootstrap"
    return "mesosctl secure --rotate" if kind == AUTHORITY else renewal(cluster, expired)
