"""Configures the ingress to get TLS certificates from an ACME server, such as Let's Encrypt, and reports failures.

The ingress consists of HAProxy and a controller program, which orders a certificate for each host name of an app. This
module builds the ACME part of the controller's settings. It also turns failed orders into problems for
`mesosctl status` and `doctor`.
"""

import time
from collections.abc import Iterator, Sequence
from datetime import UTC, datetime

from mesosctl.model import Cluster, Host, Role
from mesosctl.problems import Problem
from mesosctl.support.frozen import frozen
from mesosctl.support.text import plural, printable
from mesosctl.tasks.common import endpoint, no_proxy
from mesosctl.tasks.common.proxy_url import with_login
from mesosctl.tasks.packages.balancers import ACME_CLIENT
from mesosctl.tasks.sections.ingress import Acme, Ingress

CAUSE = "acme"
"""The id of the problems that this module reports."""
_MAX_REPORTED_REASONS = 3
"""How many different failure reasons get a message of their own."""
_RETRY = "To retry now: mesosctl exec --limit ingress systemctl reload mesos-ingress"
_FIXES = {
    "validation": "point the name at the ingress hosts in DNS and open their port 80 to the ACME server, or exclude "
    f"the name with ingress.acme.domains. {_RETRY}",
    "rate-limit": "wait for the next attempt, or follow the link in the answer if orders for the name are paused; "
    "ingress.acme.domains limits which names are ordered",
    "unreachable": "check ingress.acme.directory, ingress.acme.ca and the proxy, then mesosctl bootstrap",
    "refused": "correct the app's host name or ingress.acme, or exclude the name with ingress.acme.domains",
    "host": f"check the host's disk and clock; mesosctl bootstrap installs a missing {ACME_CLIENT}. {_RETRY}",
}
"""The advice for each value of `AcmeCertificate.failure`."""


@frozen(kw_only=True)
class AcmeCertificate:
    """The state of the certificate for one host name, as the ingress reports it. Times are seconds since the epoch."""

    name: str
    """The app's host name, such as `shop.example.com`."""
    until: int
    """When the certificate expires, or 0 if no certificate has been issued yet."""
    next_order: int
    """When the controller will next order this certificate."""
    failure: str
    """The kind of failure of the last order, or "" if that order did not fail.

    The kinds are `validation`, `rate-limit`, `unreachable`, `refused`, and `host` for a fault on the ingress host.
    """
    reason: str
    """The error message of that failure."""

    @property
    def is_valid(self) -> bool:
        return self.until > time.time()


def build_acme_settings(cluster: Cluster, host: Host, acme: Acme, own_certificates: Sequence[str]) -> dict[str, object]:
    """Return the section `acme` of the controller's settings for one ingress host.

    `acme` is the inventory's section `ingress.acme`. `own_certificates` are the paths of the certificates that the
    operator has provided in the inventory.
    """
    proxy = cluster.proxy
    port = cluster.settings(Ingress).http_port
    other_hosts = (peer for peer in cluster.with_role(Role.INGRESS) if peer.name != host.name)

    environment = {}
    if proxy.https:
        environment = {
            "https_proxy": with_login(proxy, proxy.https),
            "no_proxy": no_proxy.format_for_environment(cluster),
        }

    return {
        "directory": acme.directory,
        "email": acme.email or "",
        "authorities": "\n".join((acme.ca, *proxy.authorities)) if acme.ca else "",
        "domains": acme.domains,
        "own_certificates": own_certificates,
        "peers": [f"http://{endpoint(peer.address, port)}" for peer in other_hosts],
        "environment": environment,
    }


def report_failed_orders(certificates: Sequence[AcmeCertificate]) -> Iterator[Problem]:
    """Yield a problem for each distinct error message among the failed orders.

    Certificates with the same error message share a problem. Failed renewals come first, sorted by expiry. Names that
    never had a certificate follow. Only the first `_MAX_REPORTED_REASONS` error messages are shown. One last problem
    then says how many other names have failed.
    """
    by_reason: dict[str, list[AcmeCertificate]] = {}
    for certificate in sorted(certificates, key=lambda certificate: (not certificate.until, certificate.until)):
        if certificate.failure:
            by_reason.setdefault(certificate.reason, []).append(certificate)

    groups = list(by_reason.values())
    for first, *others in groups[:_MAX_REPORTED_REASONS]:
        also = f" (and {plural(len(others), 'other name')})" if others else ""
        retry = f"{datetime.fromtimestamp(first.next_order, UTC):%Y-%m-%d %H:%M} UTC"
        message = f"{_describe_certificate(first)}{also}: {first.reason}; next attempt at {retry}"
        yield Problem(CAUSE, (), printable(message), _FIXES.get(first.failure, ""))

    if remaining_names := sum(len(group) for group in groups[_MAX_REPORTED_REASONS:]):
        message = f"the orders for {plural(remaining_names, 'other name')} have failed too"
        yield Problem(CAUSE, (), message, "mesosctl status --output json lists them")


def _describe_certificate(certificate: AcmeCertificate) -> str:
    """Describe a certificate whose order has failed: it is missing, will expire, or has expired."""
    if not certificate.until:
        return f"no certificate for {certificate.name}"
    end = f"{datetime.fromtimestamp(certificate.until, UTC):%Y-%m-%d}"
    tense = "expires" if certificate.is_valid else "expired"
    return f"the certificate for {certificate.name} {tense} on {end} and was not renewed"
