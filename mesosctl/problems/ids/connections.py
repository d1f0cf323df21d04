"""Declares the ids of failures to connect to a host over SSH and to become root there.

A failed connection raises `TransportError`, whose attribute `cause` is one of these ids.
"""

from mesosctl.problems.ids import IdKind, declare

IDS = (
    declare(
        IdKind.CONNECTION,
        "unresolvable",
        meaning="The host's name cannot be resolved to an IP address on the machine where you run mesosctl.",
        advice="Correct the name in the inventory, or write the IP address instead. `getent hosts NAME` tests your "
        "DNS settings.",
    ),
    declare(
        IdKind.CONNECTION,
        "unreachable",
        meaning="This machine has no network path to the host, or the host is switched off.",
        advice="Check the address, your VPN and your routes. If the host can only be reached through a jump host, set "
        "`ssh.jump`.",
    ),
    declare(
        IdKind.CONNECTION,
        "refused",
        meaning="The host answers, but nothing accepts connections on the port.",
        advice="Start sshd on the host, or correct `ssh.port`. If the port belongs to a service of the cluster, run "
        "`mesosctl status` to see whether that service is running.",
    ),
    declare(
        IdKind.CONNECTION,
        "timeout",
        meaning="The host did not answer in time. It may be off or overloaded, or a firewall may be dropping the "
        "packets.",
        advice="Check that the host is up and that firewalls allow the port. On a slow network, raise "
        "`ssh.connect_timeout`.",
    ),
    declare(
        IdKind.CONNECTION,
        "host-key-unknown",
        meaning="mesosctl has not seen this host's SSH key before, so it cannot tell whether it is talking to the "
        "right machine.",
        advice="Run `mesosctl hosts trust`, and compare the fingerprints with those of the hosts before you confirm.",
    ),
    declare(
        IdKind.CONNECTION,
        "host-key-changed",
        meaning="The host presents a different SSH key from the stored one, or a revoked key. Either the host was "
        "reinstalled, or another machine is answering at its address and may be intercepting the connection.",
        advice="Ask the host's owner why the key has changed. If there is a good reason, store the new key with the "
        "command in the message.",
    ),
    declare(
        IdKind.CONNECTION,
        "host-key-unsupported",
        meaning="The host's sshd and mesosctl have no cryptographic algorithm in common, usually because sshd offers "
        "only outdated ones.",
        advice="Allow a current algorithm in `/etc/ssh/sshd_config` on the host, as the message describes, and reload "
        "sshd.",
    ),
    declare(
        IdKind.CONNECTION,
        "authentication",
        meaning="The host rejected every SSH key and password that mesosctl tried. The message lists them.",
        advice="Check that `ssh USER@HOST` works. Then set `ssh.user` and `ssh.key` in the inventory, or load the key "
        "with `ssh-add`.",
    ),
    declare(
        IdKind.CONNECTION,
        "passphrase",
        meaning="Your SSH key is encrypted, and its passphrase is missing or wrong.",
        advice="Load the key with `ssh-add`, or set `ssh.passphrase` to `env:NAME` or `file:PATH`.",
    ),
    declare(
        IdKind.CONNECTION,
        "wrong-user",
        meaning="The host tells you to log in as another user. Many cloud images do this when you log in as root.",
        advice="Set `ssh.user` to the user in the message. mesosctl then becomes root with sudo.",
    ),
    declare(
        IdKind.CONNECTION,
        "account-expired",
        meaning="The SSH user's account on the host has expired.",
        advice="Renew it on the host with `chage -E -1 USER`, or set `ssh.user` to another user.",
    ),
    declare(
        IdKind.CONNECTION,
        "password-expired",
        meaning="The SSH user's password has expired, and the host runs no commands until it is changed.",
        advice="Log in with `ssh -t USER@HOST` and choose a new password, or set `ssh.user` to another user.",
    ),
    declare(
        IdKind.CONNECTION,
        "logins-closed",
        meaning="The host accepts your key, and then disconnects. It is still booting, has a file `/etc/nologin`, or "
        "has a PAM rule that denies the user.",
        advice="Wait until the host has booted. If the failure persists, remove `/etc/nologin`, or look for the "
        "reason in sshd's log.",
    ),
    declare(
        IdKind.CONNECTION,
        "no-shell",
        meaning="The SSH user can log in, but cannot run commands. The user has a shell such as `nologin` or a forced "
        "command, or sshd allows no sessions.",
        advice="Set `ssh.user` to a user with a normal shell. Or remove the restriction from `authorized_keys` or "
        "`sshd_config` on the host.",
    ),
    declare(
        IdKind.CONNECTION,
        "sudo-password",
        meaning="sudo on the host asks for a password, and mesosctl has none or a wrong one.",
        advice="Pass `-K` to type the password, set `ssh.sudo_password` to `env:NAME` or `file:PATH`, or give the "
        "user `NOPASSWD` in sudoers.",
    ),
    declare(
        IdKind.CONNECTION,
        "sudo-refused",
        meaning="The SSH user can log in, but sudo does not give the user a working root shell.",
        advice="Allow the user to run `sh` as root in sudoers, without `requiretty` and `noexec`. Or set `ssh.user: "
        "root`.",
    ),
    declare(
        IdKind.CONNECTION,
        "ssh-config",
        meaning="mesosctl cannot use OpenSSH on this machine. Usually its configuration, such as `~/.ssh/config`, has "
        "an error.",
        advice="Run `ssh -G HOST` to see the error, and correct the file. To use another file, set `ssh.config` in "
        "the inventory.",
    ),
    declare(
        IdKind.CONNECTION,
        "proxy-command",
        meaning="The `ProxyCommand` that your SSH configuration sets for this host has exited, or is waiting for you, "
        "for example to sign in.",
        advice="Run `ssh HOST` to see what the command needs. To use a jump host instead, set `ssh.jump` in the "
        "inventory.",
    ),
    declare(
        IdKind.CONNECTION,
        "connection-lost",
        meaning="The connection was closed unexpectedly, for example by a reboot, a network failure or an overloaded "
        "sshd.",
        advice="Check that the host is up, and run the same command again. Steps that were completed stay in place.",
    ),
    declare(
        IdKind.CONNECTION,
        "shell",
        meaning="mesosctl logged in, but its script could not run in the host's shell, or the shell was killed.",
        advice="Check that `ssh HOST sh -c true` works. Then look for the error from the message in the user's shell "
        "startup files and in the host's log.",
    ),
)
