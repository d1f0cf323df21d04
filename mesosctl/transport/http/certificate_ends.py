"""Collects the expiry times of the certificates that the current command sees, in TLS handshakes or on hosts.

When the command finishes, `cli/expiry_warning.py` warns about those that expire soon. The certificates stored on the
control machine would not be enough for that: a user who only has a password has no copy of them, and a colleague may
have renewed them.
"""

import threading
from collections.abc import Iterable

from mesosctl.support.expiry import Expiry

_seen: dict[str, tuple[Expiry, ...]] = {}
_lock = threading.Lock()


def record_expiries(host: str, expiries: Iterable[Expiry]) -> None:
    """Replace the recorded expiry times of a host. `host` is its name or its address."""
    with _lock:
        _seen[host] = tuple(expiries)


def get_recorded_expiries() -> dict[str, tuple[Expiry, ...]]:
    """Return a copy of all recorded expiry times, by host."""
    with _lock:
        return dict(_seen)


def forget() -> None:
    with _lock:
        _seen.clear()
