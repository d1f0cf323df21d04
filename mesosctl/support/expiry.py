"""Decides which of a cluster's certificates expire soon, and builds the warning about them.

This module is deliberately not in the package `mesosctl.model`. Every HTTP client imports this module, and importing
that large package would slow down commands that do not need it.
"""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Mapping
from datetime import UTC, datetime, timedelta

from mesosctl.support.frozen import frozen
from mesosctl.support.text import host_list, plural

HOST, AUTHORITY, INGRESS = "host", "authority", "ingress"

WARNING_PERIOD = timedelta(days=90)
"""How long before its expiry a certificate is reported."""
INGRESS_WARNING_PERIOD = timedelta(days=21)
"""How long before its expiry a certificate of the ingress is reported.

This is shorter than `WARNING_PERIOD`, because certificates from public CAs are often valid for only 90 days.
"""
CRITICAL_PERIOD = timedelta(days=14)
"""If a certificate expires within this time, the cluster is no longer shown as healthy."""


@frozen()
class Expiry:
    """The kind of one certificate, and when it expires."""

    kind: str
    """`host`, `authority` or `ingress`."""
    until: int
    """In seconds since the epoch."""


@frozen()
class ExpiryWarning:
    """A warning that one kind of certificate expires soon on some hosts.

    If some of the certificates have already expired, `hosts` lists only the hosts with an expired certificate.
    """

    kind: str
    hosts: tuple[str, ...]
    left: timedelta
    """The time until the first of these certificates expires. It is negative if that has already happened."""
    message: str

    @property
    def has_expired(self) -> bool:
        return self.left <= timedelta(0)


def find_expiring(expiries_by_host: Mapping[str, Iterable[Expiry]], now: datetime) -> Iterator[ExpiryWarning]:
    """Yield a warning for each kind of certificate that expires soon on any host, beginning with the CA."""
    for kind, subject, warning_period in (
        (AUTHORITY, "the certificate authority", WARNING_PERIOD),
        (HOST, "the certificate", WARNING_PERIOD),
        (INGRESS, "a certificate of the ingress", INGRESS_WARNING_PERIOD),
    ):
        expiry_by_host: dict[str, datetime] = {}
        for host, expiries in expiries_by_host.items():
            for expiry in expiries:
                if expiry.kind != kind:
                    continue
                expires_at = datetime.fromtimestamp(expiry.until, UTC)
                if expires_at - now <= warning_period:
                    expiry_by_host[host] = min(expires_at, expiry_by_host.get(host, expires_at))
        if not expiry_by_host:
            continue

        first_expiry = min(expiry_by_host.values())
        expired = tuple(host for host, end in expiry_by_host.items() if end <= now)
        when = "expired" if expired else f"expires in {plural((first_expiry - now).days, 'day')},"
        hosts = expired or tuple(expiry_by_host)
        message = f"{subject} {when} on {first_expiry:%Y-%m-%d}"

        # The message gives only the earliest date. If some hosts have a later date, say which hosts have the earliest.
        first_hosts = [host for host in hosts if expiry_by_host[host].date() == first_expiry.date()]
        if len(first_hosts) < len(hosts):
            message += f" ({host_list(first_hosts, width=40)}; later on the other hosts)"
        yield ExpiryWarning(kind, hosts, first_expiry - now, message)
