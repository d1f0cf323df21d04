"""Matches URLs against the variable `no_proxy`, for the fetcher and for the plans that predict its routes."""

from __future__ import annotations

import ipaddress
import re
from contextlib import suppress
from urllib.parse import urlsplit

_DEFAULT_PORTS = {"http": 80, "https": 443, "ftp": 21}


def is_exempt(url: str, no_proxy: str) -> bool:
    """Return whether a value of `no_proxy` covers a URL's server. Raises ValueError for an invalid URL.

    An entry is `*`, a network, an address, or a name, which also covers the names below it. An address or a name may
    have a port. Names are not resolved, so a network covers only the URLs that have an address.
    """
    parts = urlsplit(url)
    host = (parts.hostname or "").removesuffix(".")
    port = parts.port or _DEFAULT_PORTS.get(parts.scheme)

    for entry in no_proxy.lower().replace(",", " ").split():
        with_port = re.fullmatch(r"(\[.+\]|[^:]+):([0-9]+)", entry)
        if with_port and int(with_port[2]) != port:
            continue
        if entry == "*" or _covers(with_port[1] if with_port else entry, host):
            return True
    return False


def _covers(entry: str, host: str) -> bool:
    try:
        address = ipaddress.ip_address(host)
    except ValueError:
        return f".{host}".endswith("." + entry.strip("*."))

    with suppress(ValueError):
        return address in ipaddress.ip_network(entry.strip("[]"), strict=False)
    return False
