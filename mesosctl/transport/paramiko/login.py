"""Authenticates a Paramiko connection: with keys, then by answering the server's questions, then with a password.

No key is offered twice to a server that has refused it. The server's questions come before the plain password, because
only a question tells whether the server wants a password or a one-time code. If OpenSSH has a better chance, the login
is left to it before any password or code is sent.
"""

import functools
import os
import subprocess
from contextlib import suppress
from typing import Any

from paramiko import AuthenticationException

from mesosctl.transport import LoginMethod
from mesosctl.transport.logins.login import INTERACTIVE, KERBEROS, PASSWORD, PUBLIC_KEY, LoginAttempt, NeedsOpenSsh
from mesosctl.transport.logins.prompts import MAX_ATTEMPTS
from mesosctl.transport.paramiko.auth import Authenticator, HungUp, SigningFailed
from mesosctl.transport.paramiko.protocol import SshProtocol


class ParamikoLogin:
    """Carries out a `LoginAttempt`. Paramiko calls this object as an `AuthStrategy`."""

    def __init__(self, attempt: LoginAttempt) -> None:
        self._attempt = attempt
        self._history = attempt.history
        self._accepted_keys: set[bytes] = set()
        self._has_used_certificate = False
        self._was_questioned = False
        """Whether the server has asked a question in the current step of the login."""
        self.method = LoginMethod.KEY

    def authenticate(self, transport: SshProtocol) -> Any:
        """Log in, or raise NeedsOpenSsh, or raise a TransportError that explains why the server refused."""
        attempt = self._attempt
        transport.wire.lift_login_timeout()
        authenticator = None
        with suppress(HungUp):
            authenticator = Authenticator(transport, attempt.endpoint.user, attempt.endpoint.timeout)
            # A server may demand several methods, one after the other.
            while not authenticator.is_authenticated() and self._complete_one_method(authenticator):
                pass

        if authenticator and authenticator.is_authenticated():
            self.method = attempt.classify_login(
                authenticator.completed_methods, has_used_certificate=self._has_used_certificate
            )
            return []  # Paramiko expects a list of the attempts, which nothing here uses

        self._history.methods = (authenticator and authenticator.methods) or self._history.methods
        if not transport.is_active() and transport.disconnect_reason:
            self._leave_to_openssh_if_better()
        raise attempt.make_refusal(
            has_hung_up=not transport.is_active(),
            disconnect_reason=transport.disconnect_reason,
            banner=authenticator.banner if authenticator else "",
        )

    def _complete_one_method(self, authenticator: Authenticator) -> bool:
        """Try the methods that the server allows now, and return whether it has accepted one."""
        attempt = self._attempt
        # An earlier connection may have been cut off before the server listed its methods.
        if self._history.disconnect_reason and not authenticator.methods:
            authenticator.ask_for_methods()
            self._history.methods = authenticator.methods
        if not self._should_skip_keys() and self._try_keys(authenticator):
            return True

        if not authenticator.methods and not authenticator.is_authenticated():
            authenticator.ask_for_methods()
        if authenticator.is_authenticated():
            return True
        self._history.methods = authenticator.methods
        if attempt.keyring.requires_key(attempt.endpoint) and not self._accepted_keys:
            return False
        self._leave_to_openssh_if_better()

        self._was_questioned = False
        may_be_questioned = INTERACTIVE in authenticator.methods and not self._history.is_interactive_useless
        if may_be_questioned and self._try_interactive(authenticator):
            return True
        # Both methods lead to the same PAM modules. If those have asked questions, the password alone cannot do better.
        if PASSWORD not in authenticator.methods or self._was_questioned:
            return False
        password = attempt.answers.answer_password()
        return password is not None and authenticator.send_password(password)

    def _should_skip_keys(self) -> bool:
        """Return whether to go straight to the password, because an earlier connection has already tried the keys.

        Offering more keys could use up the attempts that the server allows. The keys are not skipped if the server
        demands both a key and a password.
        """
        history, answers = self._history, self._attempt.answers
        has_untried_password = bool(answers.password) and not answers.has_sent_password
        is_first_connection = not history.methods
        return (
            has_untried_password
            and not is_first_connection
            and history.accepts_password
            and not history.has_accepted_key
            and not self._attempt.keyring.requires_key(self._attempt.endpoint)
        )

    def _try_keys(self, authenticator: Authenticator) -> bool:
        """Offer the keys one by one, and return whether the server has accepted one."""
        attempt, history = self._attempt, self._history
        for candidate in attempt.keyring.iter_candidates(attempt.endpoint, attempt.problems):
            if authenticator.is_authenticated() or (authenticator.methods and PUBLIC_KEY not in authenticator.methods):
                return False
            if candidate.blob in history.refused_keys or candidate.blob in self._accepted_keys:
                continue

            history.record_attempt(candidate.label)
            is_accepted = False
            try:
                is_accepted = authenticator.offer_key(candidate.key)
            except SigningFailed:
                attempt.problems.append(f"the SSH agent did not sign with {candidate.label}")
            except AuthenticationException:
                attempt.problems.append(f"{candidate.label} needs SHA-1 signatures, which are no longer accepted")
            except HungUp:
                history.refused_keys.add(candidate.blob)
                raise

            if is_accepted:
                history.has_accepted_key = True
                self._accepted_keys.add(candidate.blob)
                self._has_used_certificate = candidate.is_certificate
                attempt.keyring.remember_accepted_key(candidate.key)
                return True
            # A server that wants another method first has not looked at the key.
            if PUBLIC_KEY in authenticator.methods:
                history.refused_keys.add(candidate.blob)
        return False

    def _try_interactive(self, authenticator: Authenticator) -> bool:
        """Answer the server's questions, and return whether it is satisfied. A mistyped code is asked for again."""
        answers = self._attempt.answers
        completed_before = len(authenticator.completed_methods)
        for _ in range(MAX_ATTEMPTS):
            challenge = authenticator.begin_interactive()
            while challenge:
                if not challenge.prompts:
                    answers.show_message(challenge.instructions)
                replies: list[str] = []
                for prompt in challenge.prompts:
                    self._was_questioned = True
                    reply = answers.answer_question(prompt, "" if replies else challenge.instructions)
                    if reply is None:
                        return False
                    replies.append(reply)
                challenge = authenticator.answer_challenge(replies)

            if len(authenticator.completed_methods) > completed_before:
                return True
            if not answers.has_sent_code:
                break
        self._history.is_interactive_useless = not self._was_questioned
        return False

    def _leave_to_openssh_if_better(self) -> None:
        """Raise NeedsOpenSsh if the server allows a credential that the operator has, and that Paramiko cannot use."""
        attempt, history, answers = self._attempt, self._history, self._attempt.answers
        if not attempt.may_use_openssh or answers.has_sent_password or answers.has_sent_code:
            return

        accepts_keys = PUBLIC_KEY in history.methods
        has_hardware_key = accepts_keys and attempt.keyring.has_hardware_key(attempt.endpoint)
        has_no_common_method = bool(history.methods) and not accepts_keys and not history.accepts_password
        if has_hardware_key or has_no_common_method or (KERBEROS in history.methods and _has_kerberos_ticket()):
            has_untried_key = has_hardware_key or bool(attempt.keyring.list_encrypted_keys(attempt.endpoint))
            history.are_keys_exhausted = accepts_keys and not has_untried_key and not history.has_accepted_key
            raise NeedsOpenSsh


def _has_kerberos_ticket() -> bool:
    return _is_ticket_cache_valid(os.environ.get("KRB5CCNAME", ""))


@functools.cache
def _is_ticket_cache_valid(cache_name: str) -> bool:
    try:
        return subprocess.run(["klist", "-s"], capture_output=True, timeout=10, check=False).returncode == 0
    except OSError, subprocess.TimeoutExpired:
        # SSSD gets tickets at login, even on a machine without Kerberos' own tools.
        return bool(cache_name) or os.path.exists(f"/tmp/krb5cc_{os.getuid()}")
