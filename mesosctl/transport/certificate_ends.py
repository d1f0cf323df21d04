"""When the certificates end that this command has seen, in handshakes or on hosts. It warns of them as it ends.

What the control machine stores would not do: a login alone has no copy, and a colleague may have renewed them.
"""

from __future__ import annotations

import threading
from collections.abc import Iterable

from mesosctl.support.expiry import Expiry

_seen: dict[str, tuple[Expiry, ...]] = {}
_lock = threading.Lock()


def note(host: str, expiries: Iterable[Expiry]) -> None:
    """Replace what is known of a host, by its name or its address."""
    with _lock:
        _seen[host] = tuple(expiries)


def seen() -> dict[str, tuple[Expiry, ...]]:
    with _lock:
        return dict(_seen)


def forget() -> None:
    with _lock:
        _seen.clear()
