"""Decides which of a cluster's certificates expire soon, and builds the warning about them."""

from collections.abc import Iterable, Iterator, Mapping
from datetime import UTC, datetime, timedelta

from mesosctl.support.frozen import frozen
from mesosctl.support.text import host_list, plural, printable

HOST, AUTHORITY, INGRESS = "host", "authority", "ingress"
BROWSER, KEYSTORE = "browser", "keystore"
"""The kinds of `browser_certificate`, and of the certificate in a keystore that the operator has given Marathon."""

WARNING_PERIOD = timedelta(days=90)
"""How long before its expiry a certificate is reported."""
INGRESS_WARNING_PERIOD = timedelta(days=21)
"""How long before its expiry a certificate of the ingress, or `browser_certificate`, is reported.

This is shorter than `WARNING_PERIOD`, because certificates from public CAs are often valid for only 90 days.
"""
CRITICAL_PERIOD = timedelta(days=14)
"""If a certificate expires within this time, the cluster is no longer shown as healthy."""


@frozen()
class Expiry:
    """The kind of one certificate, and when it expires."""

    kind: str
    """`host`, `authority`, `ingress`, `browser` or `keystore`."""
    until: int
    """In seconds since the epoch."""
    name: str = ""
    """For a file of the ingress, the first host name that it covers."""

    @property
    def end(self) -> datetime:
        return datetime.fromtimestamp(self.until, UTC)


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
        (BROWSER, "the certificate chain for browsers", INGRESS_WARNING_PERIOD),
        (KEYSTORE, "the certificate of Marathon's keystore", WARNING_PERIOD),
    ):
        earliest: dict[str, Expiry] = {}
        for host, expiries in expiries_by_host.items():
            due = [expiry for expiry in expiries if expiry.kind == kind and expiry.end - now <= warning_period]
            if due:
                earliest[host] = min(due, key=lambda expiry: expiry.until)
        if earliest:
            yield _make_warning(subject, earliest, now)


def _make_warning(subject: str, expiry_by_host: Mapping[str, Expiry], now: datetime) -> ExpiryWarning:
    first = min(expiry_by_host.values(), key=lambda expiry: expiry.until)
    left = first.end - now
    expired = tuple(host for host, expiry in expiry_by_host.items() if expiry.end <= now)
    hosts = expired or tuple(expiry_by_host)

    if first.name:
        subject += f" for {printable(first.name)}"
    when = "expired" if expired else f"expires in {plural(left.days, 'day')},"
    message = f"{subject} {when} on {first.end:%Y-%m-%d}"
    if left.days == 0:
        message += f" at {first.end:%H:%M} UTC"

    # The message gives only the earliest date. If some hosts have a later date, say which hosts have the earliest.
    first_hosts = [host for host in hosts if expiry_by_host[host].end.date() == first.end.date()]
    if len(first_hosts) < len(hosts):
        message += f" ({host_list(first_hosts, width=40)}; later on the other hosts)"
    return ExpiryWarning(first.kind, hosts, left, message)
