"""Makes and checks the tokens with which executors authenticate to their agent.

As in Apache Mesos, the tokens are JSON web tokens (RFC 7519) signed with HS256. The claims `fid`, `eid` and `cid` are
the ids of the framework, the executor and its container. The executor finds its token in the variable
`MESOS_EXECUTOR_AUTHENTICATION_TOKEN`.

A token has no expiry time. The agent's request handlers accept a token as long as the agent knows the container `cid`.
"""

from __future__ import annotations

import hashlib
import hmac
import json
from base64 import urlsafe_b64decode, urlsafe_b64encode

from mesosctl.runtime.http.authentication import Principal

PROCESS = "slave(1)"
"""The agent's name in libprocess, the protocol of libmesos. In libprocess, a "process" is any recipient of messages."""

_HEADER = {"alg": "HS256", "typ": "JWT"}


class Tokens:
    """Issues and verifies the tokens of one agent. The HTTP server uses `scheme` and `principal` to check requests."""

    scheme = "Bearer"

    def __init__(self, key: bytes) -> None:
        self._key = key

    def issue_token(self, framework_id: str, executor_id: str, container_id: str) -> str:
        claims = {"fid": framework_id, "eid": executor_id, "cid": container_id}
        signed = f"{_encode(json.dumps(_HEADER).encode())}.{_encode(json.dumps(claims).encode())}"
        return f"{signed}.{_encode(self._sign(signed))}"

    def principal(self, value: str) -> Principal | None:
        """Return the executor that a token identifies, or None if the token is malformed or its signature is wrong."""
        signed, _, signature = value.rpartition(".")
        try:
            if not hmac.compare_digest(_decode(signature), self._sign(signed)):
                return None
            header, claims = (json.loads(_decode(part)) for part in signed.split("."))
            if header["alg"] != _HEADER["alg"] or not isinstance(claims["cid"], str):
                return None
            return Principal(f"executor {claims['eid']} of framework {claims['fid']}", claims["cid"])
        except (ValueError, KeyError, TypeError):
            return None

    def make_process_name(self, container_id: str) -> str:
        """Return a secret libprocess name for the agent. Only the executor in this container is told the name.

        An executor that uses libmesos' driver cannot present a token. It proves who it is by addressing its messages to
        this name.
        """
        return f"{PROCESS}-{_encode(self._sign(f'{PROCESS} {container_id}'))}"

    def _sign(self, signed: str) -> bytes:
        return hmac.new(self._key, signed.encode(), hashlib.sha256).digest()


def get_agent_process_name(tokens: Tokens | None, container_id: str) -> str:
    """Return the libprocess name by which a container's executor addresses the agent.

    If the agent issues tokens, the name is a secret. Otherwise it is the usual name.
    """
    return tokens.make_process_name(container_id) if tokens else PROCESS


def _encode(data: bytes) -> str:
    return urlsafe_b64encode(data).rstrip(b"=").decode()


def _decode(text: str) -> bytes:
    return urlsafe_b64decode(text.encode("ascii") + b"=" * (-len(text) % 4))
