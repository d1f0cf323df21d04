"""Authenticates schedulers to the Mesos master, if they use libmesos' driver (the client in Apache Mesos' C++ library).

Drivers log in with CRAM-MD5 (RFC 2195), which never sends the secret itself:

1. The driver asks to authenticate. The master opens a connection back to the driver (a `Link`), and lists the
   authentication mechanisms that it supports.
2. The driver chooses CRAM-MD5, and the master sends a random challenge.
3. The driver answers with its principal (user name) and an HMAC of the challenge, keyed with its secret.

The master then remembers the principal under the scheduler's address. `receiver.py` looks up the principal for each
later message from that address.
"""

from __future__ import annotations

import hmac
import logging
import secrets
from asyncio import TimerHandle, get_running_loop

from mesosctl.runtime.http.audit import AuditLog
from mesosctl.runtime.http.logins import Logins
from mesosctl.runtime.http.request_bodies import decode_message
from mesosctl.runtime.libprocess import messages
from mesosctl.runtime.libprocess.address import Pid, parse_pid
from mesosctl.runtime.libprocess.dialer import Dialer
from mesosctl.runtime.libprocess.inbox import Incoming
from mesosctl.runtime.libprocess.link import Link
from mesosctl.runtime.protocol.errors import DecodeError
from mesosctl.runtime.protocol.wire import WireMessage
from mesosctl.runtime.rights import SCHEDULER_ROUTE, may_use

log = logging.getLogger(__name__)

MECHANISM = "CRAM-MD5"
LOGIN_SECONDS = 15.0
"""The time that a driver has to complete its login."""
MAX_SESSIONS = 1000
"""The maximum number of logins that may be in progress at once."""
MAX_REMEMBERED = 10_000
"""The maximum number of drivers whose principal is remembered. Beyond that, the oldest login is forgotten."""
_AUTHENTICATION_PREFIX = messages.INTERNAL + "Authenticat"
"""The common beginning of the names of all authentication messages: `Authenticate…` and `Authentication…`."""


class _Session:
    """A login in progress.

    `scheduler` is the address that is being authenticated. `peer` is the IP address from which the request came.
    """

    def __init__(self, scheduler: Pid, peer: str, link: Link, timeout: TimerHandle) -> None:
        self.scheduler = scheduler
        self.peer = peer
        self.link = link
        self.timeout = timeout
        self.challenge = b""


class DriverLogins:
    """Runs the logins of drivers, and remembers which principal each scheduler has logged in as."""

    def __init__(self, dialer: Dialer, logins: Logins, audit: AuditLog) -> None:
        self._dialer = dialer
        self._accounts = logins
        """The master's accounts, with their passwords and rights."""
        self._audit = audit
        self._sessions: dict[str, _Session] = {}
        """The logins in progress, by session id. The driver addresses its later messages to that id."""
        self._principals: dict[Pid, tuple[str, str]] = {}
        """For each scheduler that has logged in: its principal, and the IP address from which it logged in."""
        self._sessions_started = 0

    @staticmethod
    def handles(message: Incoming) -> bool:
        """Check whether a message is part of a login."""
        return message.name.startswith(_AUTHENTICATION_PREFIX)

    def find_principal(self, message: Incoming) -> str | None:
        """Return the principal that a message's sender has logged in as.

        Return None if the sender has not logged in, or if the principal has since lost the right to register a
        framework.

        The sender is only a field of the message, which anyone can forge. So the message must also come from the same
        IP address (`peer`) as the login.
        """
        principal, login_peer = self._principals.get(message.sender, (None, ""))
        return (
            principal if principal and login_peer == message.peer and self.may_register_framework(principal) else None
        )

    def may_register_framework(self, principal: str) -> bool:
        """Check whether a principal currently has the right to register a framework."""
        account = self._accounts.get(principal)
        return account is not None and may_use(account, SCHEDULER_ROUTE)

    async def receive(self, message: Incoming) -> None:
        """Handle the next message of a login, and send the answer. Raises DecodeError if the message is malformed."""
        kind = message.name.removeprefix(messages.INTERNAL)
        if kind == messages.AuthenticateMessage.__name__:
            await self._begin_login(message)
            return

        session = self._sessions.get(message.receiver)
        if session is None or session.link.peer != message.sender:
            log.warning("Ignoring %s from %s: its login has ended", message.name, message.sender)
        elif kind == messages.AuthenticationStartMessage.__name__:
            start = await decode_message(messages.AuthenticationStartMessage, message.body)
            if start.mechanism != MECHANISM:
                self._end_login(message.receiver, messages.AuthenticationErrorMessage(f"Only {MECHANISM} is supported"))
                return
            session.challenge = make_challenge()
            session.link.send(messages.AuthenticationStepMessage(session.challenge))
        elif kind == messages.AuthenticationStepMessage.__name__:
            answer = await decode_message(messages.AuthenticationStepMessage, message.body)
            self._check_answer(message.receiver, session, answer.data)

    async def _begin_login(self, message: Incoming) -> None:
        """Start a login: connect back to the driver, and send it the supported mechanisms."""
        request = await decode_message(messages.AuthenticateMessage, message.body)
        try:
            scheduler = parse_pid(request.pid)
        except ValueError as error:
            raise DecodeError(str(error)) from None

        if len(self._sessions) >= MAX_SESSIONS:
            log.warning("Ignoring the login of %s: %d others are still in progress", scheduler, MAX_SESSIONS)
            return

        self._sessions_started += 1
        session_id = f"crammd5-authenticator-session({self._sessions_started})"
        try:
            link = await self._dialer.connect(message, session_id)
        except OSError as error:
            log.warning("A framework cannot log in: this master %s", error)
            return

        timeout = get_running_loop().call_later(LOGIN_SECONDS, self._end_login, session_id)
        self._sessions[session_id] = _Session(scheduler, message.peer, link, timeout)

        if not self._accounts.is_configured:
            log.warning(
                "Refusing the login of the framework at %s: this master has no credentials. Set --credentials, or"
                " remove the credential of the framework",
                scheduler,
            )
            self._end_login(session_id, messages.AuthenticationErrorMessage("This master has no credentials"))
            return
        link.send(messages.AuthenticationMechanismsMessage((MECHANISM,)))

    def _check_answer(self, session_id: str, session: _Session, answer: bytes) -> None:
        """Check the driver's answer to the challenge, and end the login with success or failure.

        The answer is the principal and the digest, separated by a space.
        """
        name, _, digest = answer.rpartition(b" ")
        principal = name.decode(errors="replace")
        passwords = self._accounts.passwords.get(principal, ()) if self.may_register_framework(principal) else ()
        valid_digests = [
            hmac.new(secret.encode(), session.challenge, "md5").hexdigest().encode() for secret in passwords
        ]

        is_correct = session.challenge and any(
            hmac.compare_digest(expected, digest.lower()) for expected in valid_digests
        )
        if not is_correct:
            log.warning("Refusing the framework at %s: wrong secret for '%s'", session.scheduler, principal[:200])
            known_principal = principal if self._accounts.get(principal) else None
            self._audit.record(
                known_principal, session.peer, "AUTHENTICATE", str(session.scheduler), "refused", is_authenticated=False
            )
            self._end_login(session_id, messages.AuthenticationFailedMessage())
            return

        # Remove an earlier login first, so that the dictionary stays ordered from the oldest login to the newest.
        self._principals.pop(session.scheduler, None)
        self._principals[session.scheduler] = principal, session.peer
        if len(self._principals) > MAX_REMEMBERED:
            del self._principals[next(iter(self._principals))]

        log.info("The framework at %s has logged in as '%s'", session.scheduler, principal)
        self._end_login(session_id, messages.AuthenticationCompletedMessage())

    def _end_login(self, session_id: str, final_message: WireMessage | None = None) -> None:
        """Forget a login in progress and close its connection. If `final_message` is given, send it first."""
        if session := self._sessions.pop(session_id, None):
            session.timeout.cancel()
            if final_message is not None:
                session.link.send(final_message)
            session.link.close()


def make_challenge() -> bytes:
    return f"<{secrets.token_hex(16)}@mesos>".encode()
