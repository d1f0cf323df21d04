"""Holds what both SSH clients know about one login, and explains a refusal.

A `LoginAttempt` stands for one connection to a host or a bastion. `paramiko.login` or `openssh.login` carries it out.
If the server refuses, `LoginAttempt.make_refusal` lists what was tried, and gives advice.
"""

import os
import shlex
from collections.abc import Callable, Sequence
from dataclasses import dataclass, field
from pathlib import Path

from mesosctl.transport import LoginMethod, TransportError
from mesosctl.transport.configuration.endpoint import SshEndpoint
from mesosctl.transport.configuration.ssh_config import SYSTEM_CONFIG
from mesosctl.transport.logins.keyring import Keyring
from mesosctl.transport.logins.login_answers import LoginAnswers
from mesosctl.transport.logins.own_login import format_own_login_advice, is_this_machine
from mesosctl.transport.ssh_errors import explain_disconnect, explain_refusal_message
from mesosctl.transport.trust.host_keys import HostKey, StoredKeys, verify_host_key

HostKeyCheck = Callable[[SshEndpoint, StoredKeys, HostKey], None]
"""A function that compares a server's key with its stored keys, and raises TransportError to reject the server."""

# The names of the authentication methods in the SSH protocol.
PUBLIC_KEY = "publickey"
PASSWORD = "password"
INTERACTIVE = "keyboard-interactive"
KERBEROS = "gssapi-with-mic"

UNLOCK_KEY_FIX = "load the key with `ssh-add`, set ssh.passphrase (env:NAME or file:PATH), or run this on a terminal"
GIVE_PASSWORD_FIX = (
    "to log in with a password, set ssh.password (env:NAME or file:PATH), or type it on a terminal (-k, --ask-password)"
)
CORRECT_LOGIN_FIX = (
    "correct ssh.user, ssh.key or ssh.password in the inventory. If they are right, sshd's log on the host says why: "
    "AllowUsers, a shell that does not exist …"
)
CORRECT_ROOT_LOGIN_FIX = (
    "correct ssh.key or ssh.password in the inventory. If the host forbids root logins (PermitRootLogin), set ssh.user "
    "to another user, and ssh.sudo: true"
)
TOO_MANY_KEYS_FIX = "set ssh.key to the right key, because the server allows few attempts (MaxAuthTries)"
RENEW_CERTIFICATE_FIX = "get a new SSH certificate, and run this again"
CORRECT_CODE_FIX = "run this again with a new one-time code"
REFUSED_CERTIFICATE_FIX = (
    "the certificate may have been revoked, may lack the principal for the user {user}, or may come from a CA that the "
    "server does not trust. Get a new SSH certificate; `ssh-keygen -L -f FILE` lists its principals, and sshd's log on "
    "the host has the reason"
)
GET_TICKET_FIX = "for Kerberos, get a ticket with `kinit`"
ENABLE_KERBEROS_FIX = f"{GET_TICKET_FIX}, and set `GSSAPIAuthentication yes` in ~/.ssh/config"
USE_OPENSSH_FIX = "for Kerberos or a hardware key, install OpenSSH's `ssh`, and do not set ssh.client to paramiko"


class LoginRefused(TransportError):
    """A server has rejected every credential that was tried. The attributes help the caller decide what to try next."""

    accepts_password = False
    ran_out_of_attempts = False
    """Whether the server disconnected because too many keys were offered, before a password could be tried."""
    encrypted_keys: Sequence[Path] = ()
    """The key files that could not be tried, because their passphrase is missing or wrong."""
    password_prompt = ""
    """The question for the password in the server's own words, if the server has asked one."""
    has_sent_password = False
    has_sent_code = False
    lacks_code = False
    """Whether the server has asked for a one-time code, and nobody has typed one."""


class NeedsOpenSsh(Exception):
    """Paramiko cannot complete this login, but OpenSSH may. No password or code has been sent."""


class KeyFilesRefused(Exception):
    """A login with `uses_only_key_files` has failed. No password or code has been sent."""


@dataclass
class LoginHistory:
    """The login attempts on one server so far, and what the server has replied.

    A server allows only a few attempts per connection, so a login may need several connections. The history is kept
    across them.
    """

    tried: list[str] = field(default_factory=list)
    """The labels of the credentials that were offered: keys, "password", "one-time code" and "Kerberos"."""
    refused_keys: set[bytes] = field(default_factory=set)
    methods: tuple[str, ...] = ()
    """The authentication methods that the server has listed last. Empty until it has listed them."""
    has_accepted_key: bool = False
    """Whether the server has accepted a key, but demanded more. Each new connection must offer that key again."""
    are_keys_exhausted: bool = False
    """Whether OpenSSH should offer no keys, because the server has refused all that it could offer."""
    is_interactive_useless: bool = False
    """Whether the server offers keyboard-interactive, but refuses it without a question. sshd does so without PAM."""
    uses_openssh: bool = False
    has_refused_key_files: bool = False
    """Whether an attempt with `uses_only_key_files` has failed."""
    disconnect_reason: str = ""
    """The reason that the server gave for disconnecting, if it did."""

    @property
    def accepts_password(self) -> bool:
        return PASSWORD in self.methods or INTERACTIVE in self.methods

    @property
    def has_refused_certificate(self) -> bool:
        """Whether a certificate was offered, and the server has accepted no key."""
        was_offered = any(label.endswith(" with its certificate") for label in self.tried)
        return was_offered and not self.has_accepted_key

    def record_attempt(self, label: str) -> None:
        if label not in self.tried:
            self.tried.append(label)


@dataclass(kw_only=True)
class LoginAttempt:
    """One attempt to log in to a server, on one connection."""

    endpoint: SshEndpoint
    stored_keys: StoredKeys
    host_key_check: HostKeyCheck
    keyring: Keyring
    history: LoginHistory
    answers: LoginAnswers
    may_use_openssh: bool
    uses_only_key_files: bool = False
    """Whether OpenSSH must leave out the agent's other keys, and give up unless the server accepts a key."""
    host_key: HostKey | None = None
    """The key that the server has presented."""
    problems: list[str] = field(default_factory=list)
    """What is wrong with the operator's keys and secrets, for the error message."""

    def check_host_key(self, key: HostKey) -> None:
        """Raise if the server must not be logged in to.

        A scan of host keys also goes through a bastion whose key is not stored yet. Such a server may be offered keys,
        but it must never be sent a password or a code.
        """
        self.host_key = key
        self.host_key_check(self.endpoint, self.stored_keys, key)
        try:
            verify_host_key(self.endpoint, self.stored_keys, key)
        except TransportError as error:
            self.answers.host_key_error = error

    def classify_login(self, completed_methods: Sequence[str], *, has_used_certificate: bool) -> LoginMethod:
        """Return how a successful login was made, given the authentication methods that the server has accepted."""
        if self.answers.has_sent_code or len(completed_methods) > 1:
            return LoginMethod.SECOND_FACTOR
        if KERBEROS in completed_methods:
            return LoginMethod.KERBEROS
        if has_used_certificate:
            return LoginMethod.CERTIFICATE
        return LoginMethod.PASSWORD if self.answers.has_sent_password else LoginMethod.KEY

    def make_refusal(self, *, has_hung_up: bool, disconnect_reason: str, banner: str) -> TransportError:
        """Return the error for a failed login, with what was tried and advice on what to change."""
        endpoint, history, answers = self.endpoint, self.history, self.answers
        if has_hung_up and not disconnect_reason:
            return explain_disconnect(endpoint, f"{banner}\n{answers.server_messages}")
        if known_error := explain_refusal_message(endpoint, f"{banner}\n{answers.server_messages}"):
            return known_error

        history.disconnect_reason = disconnect_reason or history.disconnect_reason
        if answers.has_sent_password:
            history.record_attempt("password")
        if answers.has_sent_code:
            history.record_attempt("one-time code")
        if answers.unanswered_prompt:
            return self._make_missing_code_error()

        # A passphrase can help only if the server accepts keys. If the server has hung up, assume that it accepts keys.
        may_accept_keys = has_hung_up or PUBLIC_KEY in history.methods
        certificate_flaws = self._inspect_keys() if may_accept_keys else []
        encrypted_keys = self.keyring.list_encrypted_keys(endpoint) if may_accept_keys else []
        has_sent_secret = answers.has_sent_code or "password" in history.tried
        ran_out_of_attempts = "too many" in disconnect_reason.lower() and not has_sent_secret
        may_accept_password = history.accepts_password and not self.keyring.requires_key(endpoint)
        accepts_password = answers.is_asked_for_password or (ran_out_of_attempts and may_accept_password)
        if accepts_password and endpoint.password and not answers.password:
            self.problems.append(f"ssh.password ({endpoint.password.reference}) has no value")

        fixes = [RENEW_CERTIFICATE_FIX] if certificate_flaws else []
        if encrypted_keys:
            fixes.append(UNLOCK_KEY_FIX)
        if "too many" in history.disconnect_reason.lower() and not has_sent_secret and not endpoint.identities:
            fixes.append(TOO_MANY_KEYS_FIX)
        if accepts_password and "password" not in history.tried and not endpoint.bastion:
            fixes.append(GIVE_PASSWORD_FIX)
        fix = "; or ".join(self._complete_fixes(fixes))
        if not encrypted_keys and is_this_machine(endpoint, self.host_key):
            fix = f"{format_own_login_advice(endpoint)}\notherwise, {fix}"

        cause = "passphrase" if encrypted_keys and endpoint.identities else "authentication"
        refusal = LoginRefused(cause, self._describe_failure(), host=endpoint.host, fix=fix)
        refusal.accepts_password = accepts_password
        refusal.encrypted_keys = encrypted_keys
        refusal.ran_out_of_attempts = ran_out_of_attempts
        refusal.password_prompt = answers.password_prompt
        refusal.has_sent_password = answers.has_sent_password
        refusal.has_sent_code = answers.has_sent_code
        return refusal

    def _inspect_keys(self) -> list[str]:
        """Add what is wrong with the keys to `problems`, and return the flaws of the certificates among them."""
        candidates = list(self.keyring.iter_candidates(self.endpoint, self.problems))
        flaws = [flaw for candidate in candidates if (flaw := candidate.explain_invalid_certificate())]
        self.problems += flaws
        return flaws

    def _complete_fixes(self, fixes: list[str]) -> list[str]:
        """Return `fixes` with the advice that depends on the server's authentication methods."""
        if self.answers.has_sent_code:
            return [*fixes, CORRECT_CODE_FIX]

        methods = self.history.methods
        has_hardware_key = PUBLIC_KEY in methods and self.keyring.has_hardware_key(self.endpoint)
        # Many servers offer Kerberos although nobody uses it, so this advice comes last.
        other_methods = []
        if (KERBEROS in methods or has_hardware_key) and not self.may_use_openssh:
            other_methods.append(USE_OPENSSH_FIX)
        elif KERBEROS in methods:
            other_methods.append(GET_TICKET_FIX if "Kerberos" in self.history.tried else ENABLE_KERBEROS_FIX)
        if other_methods and PUBLIC_KEY not in methods and not self.history.accepts_password:
            return other_methods

        if self.history.has_refused_certificate:
            # An expired certificate already has its advice, which is certain.
            if RENEW_CERTIFICATE_FIX not in fixes:
                fixes = [REFUSED_CERTIFICATE_FIX.format(user=self.endpoint.user), *fixes]
        elif self.history.tried or not fixes:
            fixes = [*fixes, CORRECT_ROOT_LOGIN_FIX if self.endpoint.user == "root" else CORRECT_LOGIN_FIX]
        return [*fixes, *other_methods]

    def _make_missing_code_error(self) -> LoginRefused:
        """Return the error for a question of the server or a token that only a person can answer."""
        endpoint = self.endpoint
        reason = "nothing was typed" if self.answers.prompts.terminal else "there is no terminal to type an answer"
        fix = f"run this on a terminal. Or {describe_control_connection_steps(endpoint)}"
        if not self.may_use_openssh:
            fix += ". That needs OpenSSH's `ssh`, and ssh.client must not be paramiko"

        what = f'the login of {endpoint.user} asks "{self.answers.unanswered_prompt}", but {reason}'
        refusal = LoginRefused("authentication", what, host=endpoint.host, fix=fix)
        refusal.lacks_code = True
        return refusal

    def _describe_failure(self) -> str:
        history = self.history
        # The address is left out if it is just the host's name with port 22. The message is then the same for all
        # hosts, so the report can merge them into one.
        is_default_address = (self.endpoint.address, self.endpoint.port) == (self.endpoint.host, 22)
        server = "sshd" if is_default_address else f"{self.endpoint.address} port {self.endpoint.port}"

        parts = [f"{server} refused the login of {self.endpoint.user}"]
        parts.append(f"tried: {', '.join(history.tried)}" if history.tried else "there is no usable key or password")
        parts += dict.fromkeys(self.problems)
        if history.methods:
            parts.append(f"the server allows: {', '.join(history.methods)}")
        if history.disconnect_reason:
            parts.append(f"the server disconnected: {history.disconnect_reason}")
        return "; ".join(parts)


def describe_control_connection_steps(endpoint: SshEndpoint) -> str:
    """Return the advice on how to open a control connection to a server, with the `ssh` command to paste."""
    # In a large cluster the host's name is left out, so that the report can merge the messages of all hosts into one.
    is_for_each_host = endpoint.is_in_large_cluster and not endpoint.bastion
    own_file = None if endpoint.config_file in (SYSTEM_CONFIG, Path(os.devnull)) else endpoint.config_file

    command = ["ssh", "-fNM"]
    if own_file:
        command += ["-F", str(own_file)]
    if endpoint.port != 22:
        command += ["-p", str(endpoint.port)]
    command += ["-l", endpoint.user, "HOST" if is_for_each_host else endpoint.destination]
    steps = f"run `{shlex.join(command)}`" + (" with each host's name in place of HOST" if is_for_each_host else "")

    # If the socket exists but was not reused, the configured ControlPath may be too ambiguous to be trusted.
    if not endpoint.control_path or os.path.exists(endpoint.control_path):
        steps = f"put `ControlPath ~/.ssh/control-%C` in {own_file or '~/.ssh/config'}, and {steps}"
    return f"open a control connection first, which mesosctl will reuse: {steps}"
