"""Logins and tokens for requests to an agent."""

from __future__ import annotations

from mesosctl.runtime.agent.tokens import Tokens
from mesosctl.runtime.http.authentication import Authentication, Realm, basic_header
from mesosctl.runtime.http.logins import Logins
from mesosctl.runtime.protocol.basics import Credential
from mesosctl.shared.acls import Acls

TOKENS = Tokens(b"key")
OPS, GUEST = (basic_header(Credential(principal=name, secret="s")) for name in ("ops", "guest"))


def asked(lists: Acls | None = None) -> Authentication:
    logins = Logins(None, {"ops": ("s",), "guest": ("s",)})
    return Authentication("agent", "/slave(1)", {Realm.READ, Realm.WRITE, Realm.EXECUTOR}, logins, lists, TOKENS)
