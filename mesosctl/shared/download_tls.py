"""Whom a download trusts, on the control machine and on agents."""

from __future__ import annotations

import ssl
from collections.abc import Sequence


def context(authorities: Sequence[str] = ()) -> ssl.SSLContext:
    """Return a context that trusts the system's authorities, and these in PEM. On hosts, the system has `proxy.ca`."""
    trusting = ssl.create_default_context()
    if authorities:
        trusting.load_verify_locations(cadata="".join(authorities))

    # Python 3.13 made this flag the default. It rejects the authorities of many proxies, which curl and apt accept.
    trusting.verify_flags &= ~ssl.VERIFY_X509_STRICT
    return trusting
