"""Reads the progress of a login from the log of `ssh`, which has no other way to report it.

The log decides what an error says, and how a login is classified. It never decides whether a host key is trusted or a
login has succeeded.
"""

import re
from dataclasses import dataclass, field

from mesosctl.transport.logins.login import KERBEROS

OWN_MESSAGES = re.compile(
    r"debug\d: |OpenSSH_|Authenticated |Transferred: |Bytes per second|Permission denied|\S+: Permission denied \("
    r"|Received disconnect|Disconnected from|Connection (closed|reset|to) "
)
"""Matches the lines that `ssh` writes itself during the authentication, as opposed to the server's instructions."""
POST_QUANTUM_WARNING = re.compile(r"\*\* .*(post-quantum|decrypt later|/pq\.html)")
"""Matches the three lines with which a recent `ssh` warns of an older key exchange. They never explain a failure."""


@dataclass
class LoginLog:
    """What the log says so far."""

    allowed_methods: tuple[str, ...] = ()
    current_method: str = "none"
    completed_methods: list[str] = field(default_factory=list)
    tried: list[str] = field(default_factory=list)
    has_used_certificate: bool = False
    is_denied: bool = False
    """Whether `ssh` has given up, because it has nothing more to offer."""
    disconnect_reason: str = ""
    messages: list[str] = field(default_factory=list)
    """The lines that are meant for the user: the server's instructions, and the complaints of `ssh`."""
    last_line: str = ""
    """The last line that is no debugging output."""

    def add_line(self, line: str) -> None:
        if POST_QUANTUM_WARNING.match(line):
            return

        text = line.removeprefix("debug1: ")
        if match := re.match(r"Authentications that can continue: (\S+)", text):
            self.allowed_methods = tuple(match[1].split(","))
        elif match := re.match(r"Next authentication method: (\S+)", text):
            self.current_method = match[1]
            if self.current_method == KERBEROS:
                self.tried.append("Kerberos")
        elif match := re.match(r"Offering public key: (.*?) (\S+) (SHA256|MD5):", text):
            is_certificate = match[2].endswith("-CERT")
            self.tried.append(f"key {match[1]} with its certificate" if is_certificate else f"key {match[1]}")
        elif text.startswith("Server accepts key: "):
            self.has_used_certificate = bool(re.search(r"-CERT (SHA256|MD5):|-cert-v01@", text))
        elif re.match(r"Authenticated (to |.*with partial success)", text):
            self.completed_methods.append(self.current_method)
        elif match := re.match(r"Received disconnect from .*?port \d+:\d+: (.*)", text):
            self.disconnect_reason = match[1]
        elif re.match(r"(\S+: )?Permission denied \(", text):
            self.is_denied = True

        if line and not line.startswith(("debug", "OpenSSH_")):
            self.last_line = line
        if line and not OWN_MESSAGES.match(line):
            self.messages.append(line)

    def take_messages(self) -> str:
        messages, self.messages = self.messages, []
        return "\n".join(messages)
