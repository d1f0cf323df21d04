"""Turns the agent's flags into its authentication settings.

The settings determine who must log in to use the agent's APIs, and which credentials the agent presents to the master.
Executors do not log in, but identify themselves with tokens that the agent issues.
"""

from __future__ import annotations

import logging

from aiohttp import hdrs

from mesosctl.runtime.agent.tokens import Tokens
from mesosctl.runtime.flags.agent import AgentFlags
from mesosctl.runtime.http.authentication import Authentication, Realm, basic_header, validate_basic_authentication
from mesosctl.runtime.http.credentials import read_credential, read_credentials, read_secret_key
from mesosctl.runtime.http.logins import Logins

log = logging.getLogger(__name__)


def load_executor_tokens(flags: AgentFlags) -> Tokens | None:
    """Return the object that issues and checks executors' tokens, or None without `--jwt_secret_key`.

    Raises ValueError if the key cannot be read.
    """
    return Tokens(read_secret_key(flags.jwt_secret_key)) if flags.jwt_secret_key else None


def configure_authentication(flags: AgentFlags, tokens: Tokens | None) -> Authentication:
    """Return the settings for the agent's HTTP server: which kinds of access need authentication, and the logins.

    The kinds of access are reading, writing, and calls by executors. The flag `--authenticate_http_executors` decides
    about executors. If it is not set, executors need tokens if the agent can issue them and writing needs a login.

    Raises ValueError if the flags contradict each other. Apache Mesos rejects the same combinations.
    """
    logins = Logins(flags.logins, read_credentials(flags.http_credentials) if flags.http_credentials else None)
    realms = {Realm.READ: flags.authenticate_http_readonly, Realm.WRITE: flags.authenticate_http_readwrite}
    required = {access for access, needs_login in realms.items() if needs_login}
    for access in required:
        validate_basic_authentication(flags.http_authenticators, logins, f"mesos-agent-{access.value}")

    if Realm.WRITE in required and tokens is None:
        log.warning("Executors of task groups cannot start their tasks: give them tokens with --jwt_secret_key")
    if flags.authenticate_http_executors and tokens is None:
        raise ValueError("Missing `--jwt_secret_key` flag: `--authenticate_http_executors` asks for tokens")
    executors_need_tokens = flags.authenticate_http_executors
    if executors_need_tokens is None:
        executors_need_tokens = tokens is not None and Realm.WRITE in required
    if executors_need_tokens:
        required.add(Realm.EXECUTOR)

    return Authentication("agent", "/slave(1)", required, logins, flags.acls, tokens)


def make_master_headers(flags: AgentFlags) -> dict[str, str]:
    """Return the headers that authenticate the agent to the master, if it has a credential. Raises ValueError."""
    return {hdrs.AUTHORIZATION: basic_header(read_credential(flags.credential))} if flags.credential else {}
