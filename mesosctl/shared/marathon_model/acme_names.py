"""Which host names of apps get a certificate from an ACME server."""

from __future__ import annotations

import re
from collections.abc import Sequence

_CERTIFIABLE = re.compile(r"(?=.{1,240}\Z)(?:[a-z0-9](?:[a-z0-9-]*[a-z0-9])?\.)+[a-z][a-z0-9-]*[a-z0-9]")
"""Not an IP address, a single label, or a name with `_`; and short enough to be part of a file's name."""


def may_order(name: str, domains: Sequence[str]) -> bool:
    """`domains` are the only names to order, if there are any. `*.` stands for every name below a domain."""
    is_listed = any(name.endswith(domain[1:]) if domain[0] == "*" else name == domain for domain in domains)
    return bool(_CERTIFIABLE.fullmatch(name)) and (is_listed or not domains)
