"""Tells a login whose credentials were refused from a host or a service that is down.

Waiting helps if a host reboots or a leader is being elected. It does not help if a certificate has expired or a
password is wrong, and such a refusal says nothing about the cluster or its apps. So code that waits, or that takes an
error for "no answer", lets a refusal pass. The helpers in `polling.py` do that by themselves.
"""

from collections.abc import Iterator
from contextlib import contextmanager

REFUSED_LOGIN_CAUSES = (
    "authentication",
    "passphrase",
    "wrong-user",
    "account-expired",
    "password-expired",
    "sudo-password",
    "sudo-refused",
)
"""The causes of a failure that mean that sshd or sudo has refused the operator's credentials."""


def is_refused_login(failure: object) -> bool:
    """Return whether a `TransportError` or a `HostFailure` is a refused login. Anything else is not."""
    return getattr(failure, "cause", None) in REFUSED_LOGIN_CAUSES


def raise_if_refused(error: BaseException | None) -> None:
    """Raise `error` if it is a refused login."""
    if error and is_refused_login(error):
        raise error


@contextmanager
def suppress_unless_refused(*errors: type[Exception]) -> Iterator[None]:
    """Ignore these errors like `contextlib.suppress`, but let a refused login pass."""
    try:
        yield
    except errors as error:
        raise_if_refused(error)
