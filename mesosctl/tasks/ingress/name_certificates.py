"""Tells whether an app's host name has a certificate that a client would accept, or will have one."""

from collections.abc import Collection
from contextlib import suppress
from datetime import UTC, datetime

lazy from cryptography import x509
lazy from cryptography.exceptions import InvalidSignature

from mesosctl.model import Cluster, Role
from mesosctl.security.certificates import read_dns_names
from mesosctl.shared.marathon_model.acme_names import may_order
from mesosctl.tasks.sections.ingress import Ingress


def find_flaw(pem: str, name: str, own_cas: str = "") -> str:
    """Return why a client would reject the first certificate in `pem` for a host name, or "".

    The signature is checked only if the issuer is one of `own_cas`, because nobody knows which other CAs clients trust.
    """
    if not covers(read_dns_names(pem), name):
        return "the certificate is not for this name"
    certificate = x509.load_pem_x509_certificate(pem.encode())
    begins, ends = certificate.not_valid_before_utc, certificate.not_valid_after_utc
    if not begins <= datetime.now(UTC) <= ends:
        return f"the certificate is valid only from {begins:%Y-%m-%d %H:%M} to {ends:%Y-%m-%d %H:%M} UTC"

    cas = x509.load_pem_x509_certificates(own_cas.encode()) if own_cas else []
    issuers = [ca for ca in cas if ca.subject == certificate.issuer]
    for issuer in issuers:
        with suppress(InvalidSignature, ValueError):
            certificate.verify_directly_issued_by(issuer)
            return ""
    return "the cluster's CA has not signed the certificate" if issuers else ""


def covers(patterns: Collection[str], name: str) -> bool:
    """Return whether a certificate for these names, which may have wildcards, is valid for a host name."""
    return not {name, f"*.{name.partition('.')[2]}"}.isdisjoint(map(str.lower, patterns))


def is_left_to_acme(cluster: Cluster, name: str) -> bool:
    """Return whether the ingress orders the certificate for a host name, as none of the operator's covers it."""
    settings = cluster.settings(Ingress)
    if not (settings.acme and may_order(name, settings.acme.domains)):
        return False
    return not any(covers(read_dns_names(own.value or ""), name) for own in settings.certificates)


def may_be_certified(cluster: Cluster, name: str) -> bool:
    """Return False if it is certain that the inventory provides no valid certificate for a host name."""
    settings = cluster.settings(Ingress)
    host_names = (alias for host in cluster.with_role(Role.INGRESS) for alias in host.names_in_cluster)
    return (
        bool(cluster.secure and covers([*settings.domains, *host_names], name))
        or bool(settings.acme and may_order(name, settings.acme.domains))
        or any(own.value is None or not find_flaw(own.value, name) for own in settings.certificates)
    )
