"""Exchanges the messages of SSH's authentication protocol (RFC 4252 and 4256) on a Paramiko connection.

Paramiko's own handler signs with a key before it knows whether the server wants that key, and each signature may cost
the operator a touch. It also signs and prompts in the connection's reader thread, while its time limits keep running.
`Authenticator` does both in the calling thread, and limits only the waits for the server.
"""

import queue
from collections.abc import Callable, Sequence
from functools import partial
from typing import Any

from paramiko import AgentKey, Message, PKey, SSHException, common
from paramiko.auth_handler import AuthHandler

from mesosctl.support.frozen import frozen
from mesosctl.transport.logins.login import INTERACTIVE, PASSWORD, PUBLIC_KEY
from mesosctl.transport.paramiko.protocol import SshProtocol
from mesosctl.transport.sockets import APPROVAL_SECONDS

SERVICE = "ssh-connection"
METHOD_REPLY = 60
"""The number of the message whose meaning depends on the method: "this key would do", or a set of questions."""


class HungUp(Exception):
    """The connection has ended during the authentication."""


class SigningFailed(Exception):
    """The server wants a key, but the SSH agent has not signed with it."""


@frozen()
class Challenge:
    """One round of keyboard-interactive authentication. It may have no questions."""

    instructions: str
    prompts: tuple[str, ...]


class Authenticator:
    """Takes the place of a connection's `auth_handler`. Its methods raise HungUp and TimeoutError."""

    def __init__(self, protocol: SshProtocol, user: str, patience: float) -> None:
        self._protocol: Any = protocol
        self._user = user
        self._patience = patience
        self._signing_rules: Any = AuthHandler(protocol)
        self._replies: queue.SimpleQueue[tuple[int, Message] | None] = queue.SimpleQueue()
        self._is_service_accepted = False
        self._is_authenticated = False
        self.banner = ""
        self.methods: tuple[str, ...] = ()
        """The methods with which the login can continue. Empty until the server has listed them."""
        self.completed_methods: list[str] = []

        # Paramiko's reader thread calls these functions.
        self._handler_table: dict[int, Callable[[Message], None]] = {
            common.MSG_USERAUTH_BANNER: self._record_banner,
            common.MSG_USERAUTH_SUCCESS: self._record_success,
        }
        for kind in (common.MSG_SERVICE_ACCEPT, common.MSG_USERAUTH_FAILURE, METHOD_REPLY):
            self._handler_table[kind] = partial(self._queue_reply, kind)
        self._protocol.auth_handler = self  # type: ignore[assignment]

        # The first request follows without waiting for the reply to this one, which saves a round trip.
        self._send(common.MSG_SERVICE_REQUEST, "ssh-userauth")

    def is_authenticated(self) -> bool:
        return self._is_authenticated

    def abort(self) -> None:
        """Wake the waiting thread. Paramiko calls this when the connection ends."""
        self._replies.put(None)

    def ask_for_methods(self) -> None:
        """Fill in `methods`. sshd counts this request as a failed login, unless it is the connection's first."""
        self._send_request("none")
        self._receive_result("none", self._patience)

    def offer_key(self, key: PKey) -> bool:
        """Return whether the server accepts a key. Raises SigningFailed, and Paramiko's AuthenticationException."""
        key_type, public_key = self._signing_rules._get_key_type_and_bits(key)
        if "rsa" in key_type and not self._protocol.server_extensions and not self._is_service_accepted:
            # The server lists its signature algorithms before it accepts the service.
            self._receive(self._patience)
        algorithm = self._signing_rules._finalize_pubkey_algorithm(key_type)

        # Signing with a key from a file costs nothing, so only the agent's keys are worth the extra round trip.
        if isinstance(key, AgentKey):
            self._send_request(PUBLIC_KEY, False, algorithm, public_key)
            if self._receive_result(PUBLIC_KEY, self._patience) is None:
                return False

        try:
            signed_data = self._signing_rules._get_session_blob(key, SERVICE, self._user, algorithm)
            signature = key.sign_ssh_data(signed_data, algorithm)
        except SSHException, OSError:
            raise SigningFailed from None
        return self._try_method(PUBLIC_KEY, True, algorithm, public_key, signature)

    def send_password(self, password: str) -> bool:
        return self._try_method(PASSWORD, False, password)

    def begin_interactive(self) -> Challenge | None:
        """Begin keyboard-interactive authentication. Return the first challenge, or None if the server has decided."""
        self._send_request(INTERACTIVE, "", "")
        return self._receive_challenge()

    def answer_challenge(self, answers: Sequence[str]) -> Challenge | None:
        """Send the answers to a challenge. Return the next challenge, or None if the server has decided."""
        self._send(common.MSG_USERAUTH_INFO_RESPONSE, len(answers), *answers)
        return self._receive_challenge()

    def _receive_challenge(self) -> Challenge | None:
        # The server may be waiting for the operator to approve the login on a phone.
        message = self._receive_result(INTERACTIVE, APPROVAL_SECONDS)
        if message is None:
            return None

        title, instructions, _language = (message.get_binary().decode(errors="replace") for _ in range(3))
        prompts = []
        # The count comes from the server, so the length of the message bounds it.
        for _ in range(min(message.get_int(), len(message.get_remainder()))):
            prompts.append(message.get_binary().decode(errors="replace"))
            message.get_boolean()  # whether the answer may be echoed; it never is
        return Challenge(f"{title}\n{instructions}".strip(), tuple(prompts))

    def _try_method(self, method: str, *fields: object) -> bool:
        completed_before = len(self.completed_methods)
        self._send_request(method, *fields)
        self._receive_result(method, self._patience)
        return len(self.completed_methods) > completed_before

    def _receive_result(self, method: str, seconds: float) -> Message | None:
        """Wait for the reply to a request. Return it if it continues the method, and otherwise record the result."""
        kind, message = self._receive(seconds)
        while kind == common.MSG_SERVICE_ACCEPT:
            kind, message = self._receive(seconds)
        if kind == METHOD_REPLY:
            return message

        if kind == common.MSG_USERAUTH_FAILURE:
            self.methods = tuple(filter(None, message.get_list()))
            is_partial_success = message.get_boolean()
            if not is_partial_success:
                return None
        self.completed_methods.append(method)
        return None

    def _receive(self, seconds: float) -> tuple[int, Message]:
        try:
            # Paramiko does not call `abort` if the connection ended before this object existed.
            reply = self._replies.get(timeout=seconds if self._protocol.is_active() else 0)
        except queue.Empty:
            raise (TimeoutError("timeout") if self._protocol.is_active() else HungUp()) from None
        if reply is None:
            raise HungUp
        self._is_service_accepted = True
        return reply

    def _send_request(self, method: str, *fields: object) -> None:
        self._send(common.MSG_USERAUTH_REQUEST, self._user, SERVICE, method, *fields)

    def _send(self, kind: int, *fields: Any) -> None:
        """Send an SSH message of this kind to the server. Raises HungUp if the server has disconnected."""
        message = Message()
        message.add_byte(bytes([kind]))
        for value in fields:
            if isinstance(value, bool):
                message.add_boolean(value)
            elif isinstance(value, int):
                message.add_int(value)
            else:
                message.add_string(value)

        try:
            self._protocol._send_message(message)
        except EOFError, OSError:
            # The reader thread may not have read the server's reason for disconnecting yet.
            self._protocol.join(1.0)
            raise HungUp from None

    def _queue_reply(self, kind: int, message: Message) -> None:
        self._replies.put((kind, message))

    def _record_banner(self, message: Message) -> None:
        self.banner = message.get_binary().decode(errors="replace").strip()

    def _record_success(self, message: Message) -> None:
        self._is_authenticated = True
        self._protocol._auth_trigger()
        self._queue_reply(common.MSG_USERAUTH_SUCCESS, message)
