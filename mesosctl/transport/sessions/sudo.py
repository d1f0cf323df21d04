"""Becomes root in an SSH session, through sudo if necessary, in order to run a script or write a file.

The user's login shell is unknown. It may be tcsh or fish, which parse quotes and line ends differently from sh. So the
login shell gets one plain command line, which starts `sh` and contains the script.

With sudo, the host prints two random marker lines to show its progress. The first marker comes before sudo starts. It
proves that the login has a real shell, and not a forced command. Any output before it is treated as a message from the
host. The second marker comes from root's shell, and proves that sudo has succeeded.

The sudo password must not be sent in advance on standard input. With NOPASSWD, the script would read the password as
its input, and might execute it as a command. After a wrong password, sudo would take the lines of the script's input as
further guesses. So sudo is given a random prompt, and a password is sent only in reply to that prompt. The caller sends
the script's input only after the second marker.
"""

import re
import secrets
import shlex
import time
from collections.abc import Callable

from mesosctl.model import Host
from mesosctl.transport import TransportError
from mesosctl.transport.logins.keyring import get_secret_value
from mesosctl.transport.logins.prompts import IsInterrupted, Prompts, Purpose, Question, Reply
from mesosctl.transport.sessions.session import CommandSession, ConnectionLost, DeadlineExceeded
from mesosctl.transport.ssh_errors import explain_missing_shell

SUDO_TIMEOUT_SECONDS = 60.0
"""Seconds that sudo may take to prompt or to answer."""
MAX_PREAMBLE_BYTES = 4096
"""The most bytes that are kept of what a host prints before the marker line."""
NOT_PERMITTED = re.compile(r"not in the sudoers|not allowed to|may not run")
"""Matches what sudo prints if the password was correct, but the user is not allowed to use sudo."""
OUT_OF_TRIES = re.compile(r"incorrect (password|authentication) attempt")
"""Matches what sudo or sudo-rs prints when it exits after the last wrong password that it allows."""
PROMPT_TIMED_OUT = re.compile(r"timed out")
GIVE_SUDO_PASSWORD_FIX = (
    "set ssh.sudo_password (env:NAME or file:PATH), pass -K to type the password, or allow sudo with NOPASSWD"
)
PORTABLE_COMMAND = re.compile(r"[\w ./-]*", re.ASCII)
"""Matches a command that every shell parses in the same way."""


class Greeting:
    """Holds back a host's output until a random marker line arrives, and passes on everything after it.

    This separates a script's output from the "greeting", which is whatever the login prints before the script starts.
    """

    def __init__(self, on_output: Callable[[bytes], None]) -> None:
        self._on_output = on_output
        self._nonce = secrets.token_hex(8).encode()
        self._preamble = b""
        self._host_echoes_input = False
        self.over = False
        """Whether the greeting is over, because the marker line has arrived."""

    @property
    def command(self) -> str:
        """The sh command that prints the marker line.

        A host without a real shell may echo the command back. The quotes around `begin` make that echo differ from the
        marker.
        """
        return f"echo {self._nonce.decode()}-'begin'"

    @property
    def output_before_marker(self) -> str:
        """The last part of the output before the marker. Empty if the host only echoes its input."""
        return "" if self._host_echoes_input else self._preamble.decode("utf-8", "replace").strip()

    def feed(self, data: bytes) -> None:
        if self.over:
            self._on_output(data)
            return
        self._preamble, marker, rest = (self._preamble + data).partition(self._nonce + b"-begin\n")
        self._host_echoes_input = self._host_echoes_input or self._nonce in self._preamble
        self._preamble = self._preamble[-MAX_PREAMBLE_BYTES:]
        if marker:
            self.over = True
            if rest:
                self._on_output(rest)


class RootLauncher:
    """Starts a script as root in an SSH session."""

    _session: CommandSession
    _open_session: Callable[[float], CommandSession]

    def __init__(self, host: Host, script: str, on_output: Callable[[bytes], None]) -> None:
        """Prepare the command that runs `script` in root's sh. `on_output` is called with the script's output."""
        self._host = host
        self._prompt = f"{secrets.token_hex(8)}-pw"
        self._passwords_sent = 0
        self._is_out_of_tries = False
        self._time_left = 0.0
        """The seconds that remain until the session's deadline. Time that the operator spends typing is not counted."""
        self._root_greeting = Greeting(on_output)
        """Waits for the marker that root's shell prints before it runs the script."""
        self._login_greeting = Greeting(self._root_greeting.feed)
        """Waits for the marker that the login shell prints before it starts sudo."""

        self.on_output = on_output
        if host.ssh.sudo:
            self.on_output = self._login_greeting.feed
            inner = shlex.quote(f"{self._root_greeting.command}; {script}")
            script = f"{self._login_greeting.command}; exec sudo -S -H -p {self._prompt} -- sh -c {inner}"
        self.command = encode_for_any_shell(script)

    def start(
        self,
        open_session: Callable[[float], CommandSession],
        timeout: float,
        prompts: Prompts,
        is_interrupted: IsInterrupted,
    ) -> CommandSession:
        """Return a session in which root's shell runs the script, after answering sudo. Raises TransportError.

        `open_session` gets a deadline, and opens a session with this object's `command` and `on_output`. It is called
        again if sudo exits before the right password is known.
        """
        self._open_session = open_session
        self._session = open_session(time.monotonic() + timeout)
        if not self._host.ssh.sudo:
            return self._session

        self._time_left = self._session.deadline - time.monotonic()
        is_asked_for_password = self._send_and_check_for_prompt()
        if is_asked_for_password:
            self._supply_password(prompts, is_interrupted)
        if not self._root_greeting.over:
            raise self._make_refusal("sudo refused")
        self._session.resume(time.monotonic() + self._time_left)
        return self._session

    def _send_and_check_for_prompt(self, password: str = "") -> bool:
        """Send `password`, if one is given, and wait for sudo's reaction.

        Return True if sudo prompts for a password, and False once root's shell has started or sudo has exited.
        """
        session, started = self._session, time.monotonic()
        session.deadline = started + min(self._time_left, SUDO_TIMEOUT_SECONDS)
        session.reset_silence_timer()

        try:
            if password:
                self._passwords_sent += 1
                session.send(password.encode() + b"\n")

            while not self._root_greeting.over:
                # sudo prompts on standard error. If there are more prompts than passwords sent, sudo is waiting for a
                # password.
                if session.errors.count(self._prompt) > self._passwords_sent:
                    return True
                if not session.wait():
                    session.finish()
                    break
            return False
        except DeadlineExceeded:
            # If the session's own deadline has passed, this is an ordinary timeout and not the fault of sudo.
            if self._time_left <= SUDO_TIMEOUT_SECONDS:
                raise
            raise self._make_refusal("sudo did not finish") from None
        finally:
            self._time_left -= time.monotonic() - started

    def _try_password(self, password: str) -> bool:
        """Send a password, and return whether sudo accepted it. Raises TransportError if sudo fails otherwise."""
        # sudo may have stopped waiting while the operator typed the passwords of other hosts.
        self._session.read_available_output()
        has_timed_out = PROMPT_TIMED_OUT.search(self._session.errors.rpartition(self._prompt)[2])
        is_waiting = self._restart_sudo() if has_timed_out or self._is_out_of_tries else True
        if is_waiting and self._send_and_check_for_prompt(password):
            return False

        if self._root_greeting.over or NOT_PERMITTED.search(self._session.errors):
            return True
        if not OUT_OF_TRIES.search(self._session.errors):
            raise self._make_refusal("sudo refused")
        self._is_out_of_tries = True
        return False

    def _restart_sudo(self) -> bool:
        """Run the command in a new session, and return whether sudo prompts for a password."""
        self._passwords_sent, self._is_out_of_tries = 0, False
        self._session = self._open_session(time.monotonic() + self._time_left)
        return self._send_and_check_for_prompt()

    def _supply_password(self, prompts: Prompts, is_interrupted: IsInterrupted) -> None:
        """Give sudo a password, and raise TransportError if no password works.

        The inventory's sudo password is tried first, or else the login password. Then the operator is asked. sudo is
        kept waiting meanwhile, because PAM counts an abandoned prompt as a failed login.
        """
        name, ssh = self._host.name, self._host.ssh
        account = f"{ssh.user}@{name}"
        inventory_password = get_secret_value(ssh.sudo_password)
        login_password = self._get_login_password(prompts, account)
        # Hosts with different login passwords are unlikely to have the same sudo password.
        question = Question(Purpose.SUDO, (ssh.user, login_password))

        if inventory_password and not prompts.get_accepted_answer(question, account):
            if self._try_password(inventory_password):
                return
            prompts.record_rejection(question, account, inventory_password)

        reply = Reply.REJECTED
        if prompts.terminal or not inventory_password or prompts.get_accepted_answer(question, account):
            reply = prompts.find_answer(
                question,
                account,
                self._try_password,
                prompt=f"Sudo password of {account}",
                is_interrupted=is_interrupted,
                guess=login_password,
            )
        if is_interrupted():
            raise ConnectionLost("interrupted")

        fix = GIVE_SUDO_PASSWORD_FIX
        match reply:
            case Reply.ACCEPTED:
                return
            case Reply.REJECTED if self._is_out_of_tries and not prompts.terminal:
                raise self._make_refusal("sudo refused")
            case Reply.REJECTED if inventory_password:
                what = f"sudo rejects the given password ({ssh.sudo_password})"
                fix = "correct the secret that ssh.sudo_password refers to"
            case Reply.REJECTED:
                what = f"sudo rejects the password of {ssh.user}"
            case Reply.WITHHELD:
                what = f"the sudo password of {ssh.user} was not tried here, because another host rejected it"
            case Reply.MISSING:
                lack = f"{ssh.sudo_password.reference} has no value" if ssh.sudo_password else "none is given"
                what = f"sudo asks for the password of {ssh.user}, and {lack}"
        raise TransportError("sudo-password", what, host=name, fix=fix)

    def _get_login_password(self, prompts: Prompts, account: str) -> str:
        """Return the account's most likely login password, even if a key has logged in, or "" if none is known."""
        question = Question(Purpose.LOGIN, self._host.ssh.user)
        return (
            prompts.get_accepted_answer(question, account)
            or get_secret_value(self._host.ssh.password)
            or prompts.get_likely_answer(question, account)
        )

    def _make_refusal(self, what: str) -> TransportError:
        """Return the error for the case that root's shell did not start, because the login or sudo failed."""
        errors = self._session.errors.replace(self._prompt, "").strip()
        if not self._login_greeting.over:
            return explain_missing_shell(self._host, self._login_greeting.output_before_marker, errors)
        fix = f"allow {self._host.ssh.user} to run sh as root in sudoers, or log in as root"
        if "tty" in errors:
            fix = f"sudoers has requiretty: add `Defaults:{self._host.ssh.user} !requiretty`"
        return TransportError(
            "sudo-refused", f"{what}: {errors or 'no reason was given'}", host=self._host.name, fix=fix
        )


def encode_for_any_shell(script: str) -> str:
    """Return a command line that makes sh run a script, whichever shell parses that line.

    Special characters are written as octal escapes, which `printf` decodes on the host.
    """
    if PORTABLE_COMMAND.fullmatch(script):
        return script
    escaped = re.sub(r"[^\w ./-]", lambda match: "".join(f"\\0{byte:03o}" for byte in match[0].encode()), script)
    # The escaped script is the last argument, which sh sees as $0. sh decodes it with `printf`, and runs it with
    # `eval`.
    return f"""exec sh -c 'eval "$(printf %b "$0")"' '{escaped}'"""


# The script for `make_put_script`. It copies its standard input to a temporary file, which the traps delete after any
# failure. `set -C` keeps it from overwriting an existing file. It then checks the size, and renames the file.
PUT_SCRIPT_TEMPLATE = """\
umask 077
new={temporary}
trap 'rm -f "$new"' EXIT
trap 'exit 1' HUP INT TERM PIPE
set -C
cat >"$new" || exit 1
[ "$(wc -c <"$new")" -eq {size} ] || {{ echo 'the file arrived incomplete' >&2; exit 1; }}
sync "$new" 2>/dev/null
mv -f "$new" {path} && trap - EXIT
"""


def make_put_script(path: str, size: int) -> str:
    """Return a script that writes `size` bytes of its standard input to `path`, with mode 0600.

    It writes a temporary file and renames it, so the file appears either complete or not at all.
    """
    temporary = f"{path}.{secrets.token_hex(4)}"
    return PUT_SCRIPT_TEMPLATE.format(size=size, path=shlex.quote(path), temporary=shlex.quote(temporary))
