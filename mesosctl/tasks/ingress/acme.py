"""Certificates from ACME: the settings of an ingress host, and what its failed orders mean."""

from __future__ import annotations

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
_SHOWN = 3
_RETRY = "To retry now: mesosctl exec --limit ingress systemctl reload mesos-ingress"
_FIXES = {
    "validation": "point the name at the ingress hosts in DNS and open their port 80 to the ACME server, or exclude "
    f"the name with ingress.acme.domains. {_RETRY}",
    "rate-limit": "wait for the next attempt, or follow the link if the name is paused; ingress.acme.domains limits "
    "which names are ordered",
    "unreachable": "check ingress.acme.directory, ingress.acme.ca and the proxy, then mesosctl bootstrap",
    "refused": "correct the app's host name or ingress.acme, or exclude the name with ingress.acme.domains",
    "host": f"check the host's disk and clock; mesosctl bootstrap installs a missing {ACME_CLIENT}. {_RETRY}",
}


@frozen(kw_only=True)
class AcmeCertificate:
    """A host name that needs a certificate. Times are seconds since the epoch."""

    name: str
    until: int
    """0 until the first certificate arrives."""
    next_order: int
    failure: str
    """Of the last order: `validation`, `rate-limit`, `unreachable`, `refused`, `host`, or "" if it did not fail."""
    reason: str

    @property
    def is_valid(self) -> bool:
        return self.until > time.time()


def settings(cluster: Cluster, host: Host, acme: Acme, own_certificates: Sequence[str]) -> dict[str, object]:
    proxy, port = cluster.proxy, cluster.settings(Ingress).http_port
    others = (peer for peer in cluster.with_role(Role.INGRESS) if peer.name != host.name)
    environment = {}
    if proxy.https:
        environment = {"https_proxy": with_login(proxy, proxy.https), "no_proxy": no_proxy.for_environment(cluster)}
    return {
        "directory": acme.directory,
        "email": acme.email or "",
        "authorities": "\n".join((acme.ca, *proxy.authorities)) if acme.ca else "",
        "domains": acme.domains,
        "own_certificates": own_certificates,
        "peers": [f"http://{endpoint(peer.address, port)}" for peer in others],
        "environment": environment,
    }


def failures(certificates: Sequence[AcmeCertificate]) -> Iterator[Problem]:
    """Failed renewals come first, the nearest expiry at the top. Names with the same reason share a message."""
    by_reason: dict[str, list[AcmeCertificate]] = {}
    for certificate in sorted(certificates, key=lambda certificate: (not certificate.until, certificate.until)):
        if certificate.failure:
            by_reason.setdefault(certificate.reason, []).append(certificate)
    for first, *others in list(by_reason.values())[:_SHOWN]:
        also = f" (and {plural(len(others), 'other name')})" if others else ""
        retry = f"{datetime.fromtimestamp(first.next_order, UTC):%Y-%m-%d %H:%M} UTC"
        message = f"{_state(first)}{also}: {first.reason}; next attempt at {retry}"
        yield Problem(CAUSE, (), printable(message), _FIXES.get(first.failure, ""))
    if more := sum(len(names) for names in list(by_reason.values())[_SHOWN:]):
        message = f"the orders for {plural(more, 'other name')} have failed too"
        yield Problem(CAUSE, (), message, "mesosctl status --output json lists them")


def _state(certificate: AcmeCertificate) -> str:
    if not certificate.until:
        return f"no certificate for {certificate.name}"
    end = f"{datetime.fromtimestamp(certificate.until, UTC):%Y-%m-%d}"
    tense = "expires" if certificate.is_valid else "expired"
    return f"the certificate for {certificate.name} {tense} on {end} and was not renewed"
