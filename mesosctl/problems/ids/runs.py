"""Declares the ids of the failures that can occur on one host while a command works on that host.

After such a failure, the command does no further work on the host. `mesosctl explain ID` and the manual show these
texts. If a declaration has several ids, `meaning` describes one case for each id. For example, "is full, or mounted
read-only" explains `no-space` and `read-only`.

Other words in the texts:

- the message: the error that is printed with the id.
- mesosctl's blocks: the marked sections that mesosctl manages in `authorized_keys` files.
- rotation: the replacement of a cluster's certificates and passwords.
- canary: a host that is upgraded first, as a test.
"""

from mesosctl.problems.ids import IdKind, declare

IDS = (
    declare(IdKind.FAILURE, "no-space", "read-only", meaning="A file system is full, or mounted read-only."),
    declare(
        IdKind.FAILURE,
        "package-download",
        meaning="The host cannot reach its package sources. `mesosctl proxy test` checks its proxy.",
    ),
    declare(IdKind.FAILURE, "package-unknown", meaning="The host's package sources do not contain a package."),
    declare(IdKind.FAILURE, "package-removal", meaning="Installing a package would have removed others."),
    declare(
        IdKind.FAILURE,
        "package-lock",
        meaning="Another package manager was still running when `--step-timeout` expired.",
    ),
    declare(IdKind.FAILURE, "login-lost", meaning="New SSH logins have failed since packages were changed."),
    declare(
        IdKind.FAILURE,
        "file-rejected",
        meaning="A tool such as apt, sudo or systemd rejected a new file, so the old one was kept.",
    ),
    declare(
        IdKind.FAILURE,
        "key-accepted",
        meaning="A revoked SSH key is also [outside mesosctl's blocks](ssh-keys.md). Delete it from the named files.",
    ),
    declare(
        IdKind.FAILURE,
        "key-unchecked",
        meaning="A revoked SSH key may still work: an account's files cannot be read, or the inventory lacks the host.",
    ),
    declare(IdKind.FAILURE, "keeps-ending", meaning="A service keeps exiting. The message quotes its log."),
    declare(
        IdKind.FAILURE, "not-installed", meaning="The service has not been installed yet. Run `mesosctl bootstrap`."
    ),
    # This id is declared twice: as a `FAILURE` of a command, and as a `CAUSE`, which `mesosctl doctor` reports.
    *(
        declare(
            kind,
            "retired-secrets",
            meaning="The host has certificates and passwords from before a rotation. Run `mesosctl bootstrap`.",
        )
        for kind in (IdKind.FAILURE, IdKind.CAUSE)
    ),
    declare(IdKind.FAILURE, "no-master", meaning="The service needs a leading master, and there is none."),
    declare(
        IdKind.FAILURE,
        "quorum",
        "restart-unsafe",
        meaning="A service was not restarted, because that would have cost the quorum or was otherwise unsafe. Its new "
        "files take effect at the next restart.",
    ),
    declare(IdKind.FAILURE, "apps-not-ready", meaning="Apps did not, or would not, recover from a restart of Docker."),
    declare(
        IdKind.FAILURE,
        "held-back",
        meaning="The host was left unchanged, because the same change failed on another host.",
    ),
    declare(IdKind.FAILURE, "upgrade", meaning="The canary did not work with the new version."),
    declare(
        IdKind.FAILURE,
        "locked",
        "lock-lost",
        meaning="Another run holds the host's lock; or this run lost its lock to `mesosctl unlock`, a timeout or a "
        "reboot.",
    ),
    declare(
        IdKind.FAILURE,
        "unknown-format",
        meaning="A newer release of mesosctl has changed this host. Install that release.",
    ),
    declare(IdKind.FAILURE, "exit-status", meaning="The command of `mesosctl exec` exited with a status other than 0."),
    declare(IdKind.FAILURE, "interrupted", meaning="The run was interrupted before it had finished with this host."),
    declare(
        IdKind.FAILURE,
        "resource",
        meaning="A file, package or service could not be changed, for a reason that the message quotes.",
    ),
)
