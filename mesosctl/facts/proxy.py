"""What a host finds out about the declared proxy when `mesosctl.inspection.proxy` asks it."""

from __future__ import annotations

from enum import StrEnum

from mesosctl.support.frozen import frozen


class TrialResult(StrEnum):
    """The outcomes of a trial. Of several for one proxy, the earliest in this list counts."""

    REFUSED = "login-refused"
    UNSUPPORTED = "login-unsupported"
    """The proxy does not offer Basic authentication, so the password is neither right nor wrong."""
    ACCEPTED = "accepted"
    FORBIDDEN = "forbidden"
    """The proxy forbids the address or the host. It may not have looked at the login."""
    UNREACHABLE = "unreachable"
    UNTRIED = "untried"
    """The host lacks a program for the trial."""


@frozen(kw_only=True)
class ProxyTrial:
    """How a proxy answered a request with the inventory's login."""

    proxy: str
    result: TrialResult
    message: str
    fix: str = ""


@frozen(kw_only=True)
class ProxyOverride:
    """A file that gives a tool another proxy or login than the inventory, and takes precedence."""

    tool: str
    path: str
    message: str
    fix: str


@frozen(kw_only=True)
class ProxyFacts:
    trials: tuple[ProxyTrial, ...] = ()
    overrides: tuple[ProxyOverride, ...] = ()
