"""Accompanies an `ssh` process through its login: answers its prompts, and explains a failure.

The login has succeeded once `ssh` has created its control socket.
"""

import re
import time
from contextlib import suppress
from functools import partial
from pathlib import Path

from paramiko import SSHException

from mesosctl.transport import LoginMethod, TransportError
from mesosctl.transport.configuration.endpoint import SshIdentity
from mesosctl.transport.logins.keyring import get_secret_value
from mesosctl.transport.logins.login import INTERACTIVE, PASSWORD, PUBLIC_KEY, KeyFilesRefused, LoginAttempt
from mesosctl.transport.logins.login_answers import remove_control_characters
from mesosctl.transport.logins.private_keys import EncryptedKey, UnusableKey
from mesosctl.transport.logins.prompts import Purpose, Question
from mesosctl.transport.openssh.command import CONTROL_SOCKET, KNOWN_HOSTS, LOG, build_command, get_host_key_alias
from mesosctl.transport.openssh.log import LoginLog
from mesosctl.transport.openssh.process import OpenSshProcess
from mesosctl.transport.openssh.relay import Relay
from mesosctl.transport.sockets import APPROVAL_SECONDS, BufferedSocket
from mesosctl.transport.trust.host_keys import HostKey

MIN_POLL_SECONDS, MAX_POLL_SECONDS = 0.01, 0.1
PROMPT_FRAME = re.compile(rb"\0([^\0]*)\0([^\0]*)\0")
"""Matches what the askpass program writes: the kind of a prompt, and its text. `ssh` escapes NUL in a banner."""
PASSPHRASE_PROMPT = re.compile(r"Enter passphrase for key '(.*)': ")


def choose_poll_interval(waited: float) -> float:
    """Return the seconds until the next look for the control socket, for a login that has taken `waited` seconds.

    Logins are slow when many of them compete for the CPU, and frequent polls would slow them further.
    """
    return min(max(waited / 10, MIN_POLL_SECONDS), MAX_POLL_SECONDS)


class OpenSshLogin:
    """Carries out a `LoginAttempt`. The caller must close `process` and `relay`."""

    def __init__(self, wire: BufferedSocket, attempt: LoginAttempt) -> None:
        self._attempt = attempt
        self._log = LoginLog()
        self._log_bytes_read = 0
        self._error_output = b""
        """What `ssh` has printed besides its log: the server's banner, or a complaint about the command line."""
        self._was_questioned = False
        self.process = OpenSshProcess()
        self.relay = Relay(wire, self._trust_host_key)

    def run(self) -> LoginMethod:
        """Log in, and return how. Raises TransportError, and the exceptions of the host key check and the socket."""
        attempt, process = self._attempt, self.process
        process.start(build_command(attempt, process.folder), self.relay.ssh_end)

        # The relay limits the time of the handshake. After that, `ssh` may be waiting for a touch or an approval.
        waiting_since = time.monotonic()
        while not (process.folder / CONTROL_SOCKET).exists():
            if self.relay.error or attempt.answers.is_interrupted() or not process.is_running:
                raise self._explain_failure(has_given_up=False)
            waited = time.monotonic() - waiting_since
            if waited > APPROVAL_SECONDS:
                raise TimeoutError("timeout")

            prompt = self._wait_for_prompt(choose_poll_interval(waited))
            self._read_log()
            if prompt is not None:
                self._reply_to(*prompt)
                waiting_since = time.monotonic()

        self._read_log()
        if attempt.keyring.requires_key(attempt.endpoint) and PUBLIC_KEY not in self._log.completed_methods:
            raise self._explain_failure(has_given_up=True)
        has_used_certificate = self._log.has_used_certificate and PUBLIC_KEY in self._log.completed_methods
        return attempt.classify_login(self._log.completed_methods, has_used_certificate=has_used_certificate)

    def _trust_host_key(self, key: HostKey) -> None:
        """Check the server's key, and make it the only key that `ssh` accepts. `ssh` then checks the signature."""
        self._attempt.check_host_key(key)
        (self.process.folder / KNOWN_HOSTS).write_text(f"{get_host_key_alias(self._attempt.endpoint)} {key.text}\n")

    def _wait_for_prompt(self, seconds: float) -> tuple[str, str] | None:
        """Wait up to `seconds`, and return the kind and the text of a prompt if one has arrived."""
        if not PROMPT_FRAME.search(self._error_output):
            self._read_error_output(seconds)
        match = PROMPT_FRAME.search(self._error_output)
        if not match:
            return None
        self._error_output = self._error_output[: match.start()] + self._error_output[match.end() :]
        return match[1].decode(errors="replace"), match[2].decode(errors="replace")

    def _read_error_output(self, seconds: float) -> None:
        with suppress(OSError):
            self.process.prompt_socket.settimeout(seconds)
            self._error_output += self.process.prompt_socket.recv(65536)

    def _read_log(self) -> None:
        with suppress(FileNotFoundError), (self.process.folder / LOG).open("rb") as file:
            file.seek(self._log_bytes_read)
            for line in file:
                if line.endswith(b"\n"):
                    self._log_bytes_read += len(line)
                    self._add_log_line(line.decode(errors="replace").rstrip())

    def _add_log_line(self, line: str) -> None:
        log = self._log
        method, completed_before = log.current_method, len(log.completed_methods)
        log.add_line(line)
        if len(log.completed_methods) > completed_before:
            self._was_questioned = False

        if method != INTERACTIVE:
            self._attempt.problems += filter(None, [remove_control_characters(log.take_messages())])
        else:
            # The server may wait for an approval instead of asking a question, so its instructions cannot wait.
            self._attempt.answers.show_message(log.take_messages())

    def _reply_to(self, kind: str, prompt: str) -> None:
        if kind == "none":
            self._attempt.answers.show_message(prompt)
            return

        answer = self._find_answer(prompt)
        if answer is None:
            raise self._explain_failure(has_given_up=True)
        with suppress(OSError):  # `ssh` has exited, which `run` will notice
            self.process.prompt_socket.sendall(f"{answer}\n".encode())

    def _find_answer(self, prompt: str) -> str | None:
        attempt, log = self._attempt, self._log
        # Since OpenSSH 8.5, a question from the server begins with this prefix, so it cannot pose as a local prompt.
        server_prefix = f"({attempt.endpoint.user}@{get_host_key_alias(attempt.endpoint)}) "
        is_from_server = log.current_method in (INTERACTIVE, PASSWORD) or prompt.startswith(server_prefix)
        if not is_from_server:
            return self._answer_local_prompt(prompt)

        needs_key_first = attempt.uses_only_key_files or attempt.keyring.requires_key(attempt.endpoint)
        if needs_key_first and PUBLIC_KEY not in log.completed_methods:
            return None
        if log.current_method == PASSWORD:
            # Both methods lead to the same PAM modules. If those have asked questions, the password cannot do better.
            return None if self._was_questioned else attempt.answers.answer_password()
        self._was_questioned = True
        return attempt.answers.answer_question(prompt.removeprefix(server_prefix))

    def _answer_local_prompt(self, prompt: str) -> str | None:
        """Return the passphrase of a key, or the PIN of a token. "" makes `ssh` skip an encrypted key."""
        answers = self._attempt.answers
        if match := PASSPHRASE_PROMPT.fullmatch(prompt):
            passphrase = self._find_passphrase(Path(match[1]))
            if passphrase is not None:
                return passphrase

        # A token locks itself after a few wrong PINs, so nothing is guessed or repeated.
        text = remove_control_characters(prompt)
        terminal = answers.prompts.terminal
        if typed := terminal(text.removesuffix(":"), answers.is_interrupted) if terminal else "":
            return typed
        answers.unanswered_prompt = text
        return None

    def _find_passphrase(self, path: Path) -> str | None:
        """Return the passphrase of a key file, or "" if it is unknown, or None if only `ssh` can test a passphrase."""
        attempt, prompts = self._attempt, self._attempt.answers.prompts
        question = Question(Purpose.PASSPHRASE, path)
        from_inventory = get_secret_value(attempt.endpoint.passphrase)

        try:
            attempt.keyring.load(SshIdentity(path, attempt.endpoint.passphrase))
        except EncryptedKey:
            prompts.find_answer(
                question,
                str(path),
                partial(attempt.keyring.unlock, path),
                prompt=f"Passphrase of {path} (Enter skips it)",
                is_interrupted=attempt.answers.is_interrupted,
            )
            return prompts.get_accepted_answer(question, str(path))
        except UnusableKey:
            return from_inventory or None
        return prompts.get_accepted_answer(question, str(path)) or from_inventory or None

    def _explain_failure(self, *, has_given_up: bool) -> Exception:
        """Return the exception for a failed login. `has_given_up` is true if mesosctl has no answer to a prompt."""
        attempt, history, log = self._attempt, self._attempt.history, self._log
        self._read_log()
        self._read_error_output(MIN_POLL_SECONDS)
        error_output = self._error_output.decode(errors="replace").strip()
        if self.relay.error:
            return self.relay.error
        if not log.allowed_methods:
            return self._explain_early_failure(log.last_line or error_output)

        for label in log.tried:
            history.record_attempt(label)
        is_past_keys = PUBLIC_KEY in log.completed_methods and PUBLIC_KEY not in log.allowed_methods
        has_sent_secret = attempt.answers.has_sent_password or attempt.answers.has_sent_code
        if attempt.uses_only_key_files and not (is_past_keys or has_sent_secret):
            return KeyFilesRefused()

        history.methods = log.allowed_methods
        history.has_accepted_key = history.has_accepted_key or PUBLIC_KEY in log.completed_methods
        # A later connection, with a typed password, need not offer the refused keys again.
        history.are_keys_exhausted = PUBLIC_KEY in log.allowed_methods and not history.has_accepted_key
        return attempt.make_refusal(
            has_hung_up=not (has_given_up or log.is_denied),
            disconnect_reason=log.disconnect_reason,
            banner=error_output,
        )

    def _explain_early_failure(self, reason: str) -> Exception:
        """Return the exception for an `ssh` that has ended before it could offer any credentials."""
        endpoint = self._attempt.endpoint
        reason = remove_control_characters(reason)

        if "Unable to negotiate" in reason:
            offer = reason.partition(": ")[2]
            outdated = " (SHA-1 signatures, no longer accepted)" if re.search(r"offer: ssh-(rsa|dss)\b", offer) else ""
            return TransportError(
                "host-key-unsupported",
                f"{endpoint.address} port {endpoint.port} has no algorithm in common with ssh: {offer}{outdated}",
                host=endpoint.host,
                fix="allow current algorithms in /etc/ssh/sshd_config on the host, and reload sshd",
            )

        if re.search(r"command-line|line \d+: |bad configuration|Bad owner", reason):
            return TransportError(
                "ssh-config",
                f"ssh refuses its settings: {reason}",
                host=endpoint.host,
                fix="correct the OpenSSH client configuration, or set ssh.client to paramiko",
            )
        return SSHException(f"ssh says: {reason or 'nothing'}")
