"""Decides for which of the apps' host names a TLS certificate may be ordered from an ACME server.

An example of such a server is Let's Encrypt.
"""

from __future__ import annotations

import re
from collections.abc import Sequence

_CERTIFIABLE = re.compile(r"(?=.{1,240}\Z)(?:[a-z0-9](?:[a-z0-9-]*[a-z0-9])?\.)+[a-z][a-z0-9-]*[a-z0-9]")
"""Matches a host name that can get a certificate, and is short enough to be part of a file name.

It does not match an IP address, a single label, or a name with `_`.
"""


def may_order(name: str, domains: Sequence[str]) -> bool:
    """Return whether a certificate may be ordered for this host name.

    If `domains` is not empty, the name must be among them. An entry `*.example.com` stands for every name below that
    domain.
    """
    is_listed = any(name.endswith(domain[1:]) if domain[0] == "*" else name == domain for domain in domains)
    return bool(_CERTIFIABLE.fullmatch(name)) and (is_listed or not domains)
