"""Becomes root on a host, to run a program or to write a file.

The login shell may be any (tcsh and fish parse quotes and line ends differently), or none (a forced command, a shell
that only prints a message). So it gets one plain command that starts `sh`, and everything that is printed before the
program reports its start is the host's answer, not the program's.

A sudo password that is sent in advance on standard input would leak: with NOPASSWD the shell would execute it, and
after a wrong one the program's lines would become further guesses. So sudo gets a random prompt, the password is sent
only on that prompt and only once, and the program only after root's shell has reported its start.
"""

from __future__ import annotations

import re
import secrets
import shlex
import time
from collections.abc import Callable
from functools import partial

from mesosctl.model import Host
from mesosctl.transport import TransportError
from mesosctl.transport.login import value_of
from mesosctl.transport.prompts import IsInterrupted, Prompts, Purpose, Question, Reply
from mesosctl.transport.session import CommandSession, ConnectionLost, DeadlineExceeded
from mesosctl.transport.ssh_errors import login_refused

LIMIT = 60.0
"""Seconds that sudo may take to prompt or to answer."""
KEPT = 4096
"""Bytes kept of what a host prints before there is a shell."""
NOT_PERMITTED = re.compile(r"not in the sudoers|not allowed to|may not run")
"""What sudo says after it has accepted the password of a user who lacks the right."""
GIVE_PASSWORD = "set ssh.sudo_password (env:NAME or file:PATH), type it on a terminal (-K), or allow sudo with NOPASSWD"
PLAIN = re.compile(r"[\w ./-]*", re.ASCII)
"""A command that every shell parses in the same way."""


class Greeting:
    """Drops a host's output up to a random marker line, and passes on the rest."""

    def __init__(self, on_output: Callable[[bytes], None]) -> None:
        self._on_output = on_output
        self._nonce = secrets.token_hex(8).encode()
        self._said = b""
        self._echoes = False
        self.over = False
        """Whether the marker line has arrived."""

    @property
    def command(self) -> str:
        """The command for sh that prints the line."""
        return f"echo {self._nonce.decode()}-'begin'"

    @property
    def words(self) -> str:
        """The end of the output before the marker; empty if the host only echoes its input."""
        return "" if self._echoes else self._said.decode("utf-8", "replace").strip()

    def feed(self, data: bytes) -> None:
        if self.over:
            self._on_output(data)
            return
        self._said, line, rest = (self._said + data).partition(self._nonce + b"-begin\n")
        self._echoes = self._echoes or self._nonce in self._said
        self._said = self._said[-KEPT:]
        if line:
            self.over = True
            if rest:
                self._on_output(rest)


class Root:
    """Makes a session root's: the command to run, and the dialogue that follows."""

    def __init__(self, host: Host, script: str, on_output: Callable[[bytes], None]) -> None:
        """`script` is run by root's sh, and `on_output` gets its output."""
        self._host = host
        self._prompt = f"{secrets.token_hex(8)}-pw"
        self._answered = 0
        self._time_left = 0.0
        """Of the session. The time that the operator takes to type does not count."""
        self._root = Greeting(on_output)
        self._shell = Greeting(self._root.feed)
        """The login shell's marker, which comes before sudo."""
        self.on_output = on_output
        if host.ssh.sudo:
            self.on_output = self._shell.feed
            inner = shlex.quote(f"{self._root.command}; {script}")
            script = f"{self._shell.command}; exec sudo -S -H -p {self._prompt} -- sh -c {inner}"
        self.command = for_any_shell(script)

    def enter(self, session: CommandSession, prompts: Prompts, is_interrupted: IsInterrupted) -> None:
        """Answer sudo, and wait for root's shell. Raises TransportError."""
        if not self._host.ssh.sudo:
            return
        self._time_left = session.deadline - time.monotonic()
        if self._asks(session):
            self._answer(session, prompts, is_interrupted)
        if not self._root.over:
            raise self._refused(session, "sudo refused")
        session.resume(time.monotonic() + self._time_left)

    def _asks(self, session: CommandSession, password: str = "") -> bool:
        """Send the password if there is one, and wait. Returns True at sudo's next prompt, and False once root's shell
        has started or sudo has ended."""
        started = time.monotonic()
        session.deadline = started + min(self._time_left, LIMIT)
        session.excuse_silence()
        try:
            if password:
                self._answered += 1
                session.send(password.encode() + b"\n")
            while not self._root.over:
                if session.errors.count(self._prompt) > self._answered:
                    return True
                if not session.wait():
                    session.finish()
                    break
            return False
        except DeadlineExceeded:
            if self._time_left <= LIMIT:
                raise
            raise self._refused(session, "sudo did not finish") from None
        finally:
            self._time_left -= time.monotonic() - started

    def _accepts(self, session: CommandSession, password: str) -> bool:
        if self._asks(session, password):
            return False
        if self._root.over or NOT_PERMITTED.search(session.errors):
            return True
        raise self._refused(session, "sudo refused")

    def _answer(self, session: CommandSession, prompts: Prompts, is_interrupted: IsInterrupted) -> None:
        """Give sudo its password. It waits while the operator types: PAM counts an abandoned prompt as a failure."""
        name, ssh = self._host.name, self._host.ssh
        if password := value_of(ssh.sudo_password):
            if self._accepts(session, password):
                return
            raise TransportError(
                "sudo-password",
                f"sudo rejects the given password ({ssh.sudo_password})",
                host=name,
                fix="correct the secret that ssh.sudo_password refers to",
            )
        reply = prompts.answer(
            Question(Purpose.SUDO, (ssh.user, ssh.password)),
            name,
            partial(self._accepts, session),
            prompt=f"Sudo password of {ssh.user}@{name}",
            is_interrupted=is_interrupted,
            guess=value_of(ssh.password) or prompts.accepted(Question(Purpose.LOGIN, ssh.user)),
        )
        if is_interrupted():
            raise ConnectionLost("interrupted")
        match reply:
            case Reply.ACCEPTED:
                return
            case Reply.REJECTED:
                what = f"sudo rejects the password of {ssh.user}"
            case Reply.WITHHELD:
                what = f"the sudo password of {ssh.user} was not tried here, because another host rejected it"
            case Reply.MISSING:
                lack = f"{ssh.sudo_password.reference} has no value" if ssh.sudo_password else "none is given"
                what = f"sudo asks for the password of {ssh.user}, and {lack}"
        raise TransportError("sudo-password", what, host=name, fix=GIVE_PASSWORD)

    def _refused(self, session: CommandSession, what: str) -> TransportError:
        errors = session.errors.replace(self._prompt, "").strip()
        if not self._shell.over:
            return login_refused(self._host, self._shell.words, errors)
        fix = f"allow {self._host.ssh.user} to run sh as root in sudoers, or log in as root"
        if "tty" in errors:
            fix = f"sudoers has requiretty: add `Defaults:{self._host.ssh.user} !requiretty`"
        return TransportError(
            "sudo-refused", f"{what}: {errors or 'no reason was given'}", host=self._host.name, fix=fix
        )


def for_any_shell(script: str) -> str:
    """A command line that makes sh run a script, whatever shell parses the line."""
    if PLAIN.fullmatch(script):
        return script
    coded = re.sub(r"[^\w ./-]", lambda match: "".join(f"\\0{byte:03o}" for byte in match[0].encode()), script)
    return f"""exec sh -c 'eval "$(printf %b "$0")"' '{coded}'"""


PUT = """\
umask 077
new={temporary}
trap 'rm -f "$new"' EXIT
trap 'exit 1' HUP INT TERM PIPE
set -C
cat >"$new" || exit 1
[ "$(wc -c <"$new")" -eq {size} ] || {{ echo 'the file came incomplete' >&2; exit 1; }}
sync "$new" 2>/dev/null
mv -f "$new" {path} && trap - EXIT
"""


def put_script(path: str, size: int) -> str:
    """A script that writes `size` bytes of standard input to `path`: completely, with mode 0600, by rename; or not
    at all."""
    temporary = f"{path}.{secrets.token_hex(4)}"
    return PUT.format(size=size, path=shlex.quote(path), temporary=shlex.quote(temporary))
