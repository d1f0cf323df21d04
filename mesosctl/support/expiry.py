"""When the certificates on the hosts expire, and how early that is reported.

This is not part of `mesosctl.model`, because every HTTP client needs it. A command that reads no inventory would
otherwise load the declarations of all keys.
"""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Mapping
from datetime import UTC, datetime, timedelta

from mesosctl.support.frozen import frozen
from mesosctl.support.text import host_list, plural

HOST, AUTHORITY, INGRESS = "host", "authority", "ingress"

NOTICE = timedelta(days=90)
"""How long before its end a certificate is reported."""
INGRESS_NOTICE = timedelta(days=21)
"""Certificates for the public are often valid for only 90 days."""
LAST_DAYS = timedelta(days=14)
"""How long before the end of a certificate its cluster stops being green."""


@frozen()
class Expiry:
    kind: str
    """`host`, `authority` or `ingress`."""
    until: int
    """In seconds since the epoch."""


@frozen()
class Ending:
    """The certificates of one kind that end soon. If some have expired, only those."""

    kind: str
    hosts: tuple[str, ...]
    left: timedelta
    """Until the first one ends."""
    message: str

    @property
    def has_expired(self) -> bool:
        return self.left <= timedelta(0)


def ending_soon(of_host: Mapping[str, Iterable[Expiry]], now: datetime) -> Iterator[Ending]:
    """One for each kind of certificate that ends within its notice on any host; the authority comes first."""
    for kind, subject, notice in (
        (AUTHORITY, "the certificate authority", NOTICE),
        (HOST, "the certificate", NOTICE),
        (INGRESS, "a certificate of the ingress", INGRESS_NOTICE),
    ):
        ends = {
            host: end
            for host, known in of_host.items()
            for expiry in known
            if expiry.kind == kind and (end := datetime.fromtimestamp(expiry.until, UTC)) - now <= notice
        }
        if not ends:
            continue

        first = min(ends.values())
        expired = tuple(host for host, end in ends.items() if end <= now)
        when = "expired" if expired else f"expires in {plural((first - now).days, 'day')},"
        hosts, message = expired or tuple(ends), f"{subject} {when} on {first:%Y-%m-%d}"
        earliest = [host for host in hosts if ends[host].date() == first.date()]
        if len(earliest) < len(hosts):
            message += f" ({host_list(earliest, 40)}; later on the other hosts)"
        yield Ending(kind, hosts, first - now, message)
