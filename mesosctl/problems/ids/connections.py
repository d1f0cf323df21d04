"""Declares the ids of failures to connect to a host over SSH and to become root there.

A failed connection raises `TransportError`, whose attribute `cause` is one of these ids. `mesosctl explain ID` and the
manual show the texts below. In these texts, "the login" is the SSH login, and "the message" is the error that is
printed with the id.

If a declaration has several ids, `meaning` describes one case for each id. For example, "is not stored, or differs"
explains `host-key-unknown` and `host-key-changed`.
"""

from mesosctl.problems.ids import IdKind, declare

IDS = (
    declare(
        IdKind.CONNECTION,
        "unresolvable",
        "unreachable",
        "refused",
        "timeout",
        meaning="The host cannot be reached. Check DNS, the route, sshd and firewalls.",
    ),
    declare(
        IdKind.CONNECTION,
        "host-key-unknown",
        "host-key-changed",
        meaning="The host's key is not stored, or differs from the stored one.",
    ),
    declare(
        IdKind.CONNECTION,
        "host-key-unsupported",
        meaning="sshd and mesosctl have no algorithm in common. The message lists what both offer, and the line for "
        "`sshd_config`.",
    ),
    declare(
        IdKind.CONNECTION,
        "authentication",
        "passphrase",
        meaning="No key or password was accepted, or a key could not be decrypted. The message lists what was tried.",
    ),
    declare(
        IdKind.CONNECTION,
        "wrong-user",
        meaning="The host requires another user and names it. Set `ssh.user`, and `ssh.sudo: true`.",
    ),
    declare(
        IdKind.CONNECTION,
        "account-expired",
        "password-expired",
        meaning="The login is correct, but the account or its password has expired.",
    ),
    declare(
        IdKind.CONNECTION,
        "logins-closed",
        meaning="The host accepts the key and disconnects: it is booting, has an `/etc/nologin`, or PAM denies the "
        "account.",
    ),
    declare(
        IdKind.CONNECTION,
        "no-shell",
        meaning="The login works, but a forced command or a shell such as `nologin` ends it.",
    ),
    declare(IdKind.CONNECTION, "sudo-password", "sudo-refused", meaning="The login works, but cannot become root."),
    declare(
        IdKind.CONNECTION,
        "ssh-config",
        "proxy-command",
        meaning="OpenSSH finds no settings for the host, or the `ProxyCommand` exited.",
    ),
    declare(IdKind.CONNECTION, "connection-lost", meaning="The host or sshd closed the connection."),
    declare(IdKind.CONNECTION, "shell", meaning="The login works, but its shell could not run mesosctl's program."),
)
