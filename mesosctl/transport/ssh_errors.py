"""Turns failed SSH connections and logins into TransportErrors that tell the operator the cause and a fix.

`explain_connection_error` handles the exceptions of Paramiko and of sockets. The other public functions handle hosts
that accept the credentials but then give no shell. They search what the host printed for known reasons, such as an
expired password.
"""

import re

from paramiko import AuthenticationException, ChannelException

from mesosctl.model import Host
from mesosctl.transport import TransportError
from mesosctl.transport.algorithms import CERTIFICATE_SUFFIX, Mismatch, NoCommonAlgorithm
from mesosctl.transport.configuration.endpoint import SshEndpoint
from mesosctl.transport.sockets import BufferedSocket, ProxyCommandSocket

USER_NAME_PATTERN = r"[\"'`]?([a-z_][\w.-]*)[\"'`]?"
MAX_MESSAGE_LENGTH = 300
"""The most characters of a host's message that are shown."""
KNOWN_REASONS: tuple[tuple[str, str, str], ...] = (
    (
        "wrong-user",
        rf"login as the user {USER_NAME_PATTERN} rather than",
        "set ssh.user: {found} and ssh.sudo: true in the inventory",
    ),
    (
        "password-expired",
        r"password change required|password has expired|must change your password|required to change your password",
        "log in as {user} by hand (ssh -t) and choose a new password, or set ssh.user to another user",
    ),
    (
        "account-expired",
        r"account has expired",
        "renew the account on the host (chage -E -1 {user}), or set ssh.user to another user",
    ),
    (
        "logins-closed",
        r"nologin exists|system is (going down|booting up)|not permitted to log in yet",
        "wait until the host has booted; if this persists, remove /etc/nologin on it as root",
    ),
)
"""Known reasons why a host refuses a user. Each entry has a cause, a pattern for the host's message, and a fix.

The first matching entry is used. In a fix, `{user}` is the refused user, and `{found}` is the user that the host's
message asks for.
"""


def explain_missing_shell(host: Host, *output: str) -> TransportError:
    """Return the error for a login that succeeded but gave no shell. `output` is what the host printed instead."""
    user, message = host.ssh.user, _shorten_to_one_line(" ".join(output))
    what = f"{user} can log in, but gets no shell"
    return _match_known_reason(host.name, user, message, what) or TransportError(
        "no-shell",
        f"{what}; the host says" + (f": {message}" if message else " nothing"),
        host=host.name,
        fix="set ssh.user to a user with a login shell (with ssh.sudo: true unless that is root); a forced command in "
        f"authorized_keys or sshd_config, or a shell such as nologin, denies {user}",
    )


def explain_unstarted_program(host: Host, *output: str) -> TransportError:
    """Return the error for a program whose `sh` did not start. `output` is what the host printed instead.

    Without sudo, this means that the login gave no shell. With sudo, the caller has already seen sudo start a shell as
    root, and that shell should have started the program's `sh`. So sudo's rules must be keeping root's shell from
    starting programs.
    """
    if not host.ssh.sudo:
        return explain_missing_shell(host, *output)
    message = _shorten_to_one_line(" ".join(output))
    return TransportError(
        "sudo-refused",
        "sudo starts a shell as root, but that shell cannot start programs" + (f": {message}" if message else ""),
        host=host.name,
        fix=f"if sudoers has noexec, add `Defaults:{host.ssh.user} !noexec`, and remove NOEXEC: from the user's rule",
    )


def explain_disconnect(endpoint: SshEndpoint, banner: str) -> TransportError:
    """Return the error for a server that disconnected during login without giving a reason.

    That happens if the key was accepted, but the account may not log in. `banner` is what the server printed.
    """
    user, message = endpoint.user, _shorten_to_one_line(banner)
    what = f"{endpoint.address} port {endpoint.port} disconnected {user}"
    return _match_known_reason(endpoint.host, user, message, what) or TransportError(
        "logins-closed",
        what + (f"; the host says: {message}" if message else " without a reason"),
        host=endpoint.host,
        fix=f"remove /etc/nologin on the host if it exists; otherwise an account rule (PAM) denies {user}: see "
        "the host's log",
    )


def explain_refusal_message(endpoint: SshEndpoint, text: str) -> TransportError | None:
    """Return the error for a refused login if the server's messages give a known reason, and otherwise None."""
    what = f"{endpoint.address} port {endpoint.port} refused the login of {endpoint.user}"
    return _match_known_reason(endpoint.host, endpoint.user, _shorten_to_one_line(text), what)


def _match_known_reason(host: str, user: str, message: str, what: str) -> TransportError | None:
    """Return the error for a host's message that matches one of `KNOWN_REASONS`, or None."""
    for cause, pattern, fix in KNOWN_REASONS:
        if match := re.search(pattern, message, re.IGNORECASE):
            required_user = match[1] if cause == "wrong-user" else ""
            return TransportError(
                cause,
                f"{what}; the host says: {_shorten_to_one_line(message)}",
                host=host,
                fix=fix.format(user=user, found=required_user),
            )
    return None


def _shorten_to_one_line(text: str) -> str:
    """Join a text into one line.

    If the text is long, only its end is kept, because the beginning is often just a company's login banner.
    """
    line = " ".join(text.split())
    return line if len(line) <= MAX_MESSAGE_LENGTH else f"… {line[-MAX_MESSAGE_LENGTH:]}"


def explain_connection_error(error: Exception, endpoint: SshEndpoint, *, silent: bool) -> TransportError:
    """Return the TransportError for an exception that occurred while a connection was being opened.

    `silent` is true if the server has sent nothing for longer than a login may take.
    """
    where = f"{endpoint.address} port {endpoint.port}"

    def make_error(cause: str, what: str, fix: str) -> TransportError:
        return TransportError(cause, f"{where} {what}", host=endpoint.host, fix=fix)

    text = str(error) or type(error).__name__
    if isinstance(error, ChannelException):
        return _explain_forwarding_error(error, endpoint)
    if silent or "imeout" in text:  # matches both "Timeout" and "timeout"
        return make_error(
            "timeout",
            f"accepted the connection, but sent nothing for {endpoint.timeout:g} s",
            "is it an SSH server, and is the host overloaded? ssh.connect_timeout sets the limit",
        )
    if isinstance(error, NoCommonAlgorithm):
        lists = "; ".join(map(_describe_mismatch, error.mismatches))
        return make_error(
            "host-key-unsupported", f"has no algorithm in common with mesosctl. {lists}", _suggest_sshd_config(error)
        )
    if isinstance(error, AuthenticationException):
        return make_error(
            "authentication",
            f"ended the connection during login of {endpoint.user} ({text})",
            "look at sshd's log on the host",
        )
    if re.search("banner|protocol version|exchange_identification", text):
        return make_error(
            "connection-lost",
            f"closed the connection before the SSH greeting ({text})",
            "wait a minute, and try again: sshd blocks an address after failed logins (PerSourcePenalties), and while "
            "too many logins are pending (MaxStartups). If that does not help, check that this is an SSH server",
        )
    return make_error(
        "connection-lost", f"ended the connection during login ({text})", "look at sshd's log on the host"
    )


def explain_proxy_command(
    endpoint: SshEndpoint, proxy: ProxyCommandSocket, wire: BufferedSocket
) -> TransportError | None:
    """Return the error for a ProxyCommand that has exited, or that waits for the operator. Otherwise return None."""
    subject = f"the ProxyCommand for {endpoint.address} port {endpoint.port}"
    if wire.gave_up and proxy.waiting_message:
        return TransportError(
            "proxy-command",
            f"{subject} has not connected, and says: {_shorten_to_one_line(proxy.waiting_message)}",
            host=endpoint.host,
            fix="do what it asks, and run this again. On a terminal, mesosctl waits for you",
        )

    errors = None if wire.gave_up else proxy.wait_for_errors(timeout=1.0)
    if errors is None:
        return None
    return TransportError(
        "proxy-command",
        f"{subject} ended: {errors or 'no reason was given'}",
        host=endpoint.host,
        fix="correct it in the OpenSSH client configuration; or set ssh.jump in the inventory, which overrides it",
    )


def _describe_mismatch(mismatch: Mismatch) -> str:
    client = ", ".join(name for name in mismatch.client if not name.endswith(CERTIFICATE_SUFFIX))
    outdated = " (SHA-1 signatures, no longer accepted)" if set(mismatch.server) <= {"ssh-rsa", "ssh-dss"} else ""
    return f"{mismatch.keyword}: the host offers {', '.join(mismatch.server)}{outdated}, mesosctl offers {client}"


def _suggest_sshd_config(error: NoCommonAlgorithm) -> str:
    """Return advice on the lines to add to sshd_config, so that server and mesosctl have algorithms in common.

    Each line also lists the server's current algorithms. sshd reads only the first line of each directive, so the
    server would otherwise lose those algorithms.
    """
    lines = [f"`{mismatch.keyword} {','.join([*mismatch.server, mismatch.advised])}`" for mismatch in error.mismatches]
    needs_host_keys = any(mismatch.keyword == "HostKeyAlgorithms" for mismatch in error.mismatches)
    first_step = "create the missing host keys (ssh-keygen -A), " if needs_host_keys else ""
    return first_step + f"put {' and '.join(lines)} at the top of /etc/ssh/sshd_config on the host, and reload sshd"


def _explain_forwarding_error(error: ChannelException, endpoint: SshEndpoint) -> TransportError:
    """Return the error for a bastion that could not forward the connection, or refused to."""
    assert endpoint.jump is not None
    reason = str(error.text)
    bastion = endpoint.jump.name

    cause, fix = "unreachable", "is sshd running there, and does the bastion reach that address?"
    if "refused" in reason.lower():
        cause, fix = "refused", "start sshd on the host, or correct ssh.port in the inventory"
    elif "name" in reason.lower():  # such as "Name or service not known"
        cause = "unresolvable"
    elif error.code == 1:  # SSH_OPEN_ADMINISTRATIVELY_PROHIBITED, RFC 4254 5.1
        fix = f"allow forwarding (AllowTcpForwarding) on {bastion}"

    return TransportError(
        cause,
        f"the bastion {bastion} cannot connect to {endpoint.address} port {endpoint.port} ({reason})",
        host=endpoint.host,
        fix=fix,
    )
