"""Declares the ids of the failures that can occur on one host while a command works on that host."""

from mesosctl.problems.ids import IdKind, declare

_UNDO_OR_ACCEPT = (
    "Undo the edit of the inventory, and run `mesosctl bootstrap`. If you intend the loss, pass this id to `--accept`."
)

IDS = (
    declare(
        IdKind.FAILURE,
        "no-space",
        meaning="A file system on the host is full, so a file or package could not be written.",
        advice="Free some space, and run the same command again. `df -h` and `df -i` on the host show which file "
        "system is full.",
    ),
    declare(
        IdKind.FAILURE,
        "read-only",
        meaning="A file system on the host is mounted read-only. The kernel may have remounted it after a disk error.",
        advice="Look for disk errors with `dmesg`, make the file system writable, and run the same command again.",
    ),
    declare(
        IdKind.FAILURE,
        "package-download",
        meaning="The host cannot download from its package repositories.",
        advice="Check the host's network, and test its proxy with `mesosctl proxy test`. For hosts without internet "
        "access, run `mesosctl bundle create`.",
    ),
    declare(
        IdKind.FAILURE,
        "package-unknown",
        meaning="A package that mesosctl needs is in none of the host's repositories.",
        advice="Enable the repository that has the package, or check that your mirror is complete. If the package "
        "belongs to the running kernel, update the kernel and reboot.",
    ),
    declare(
        IdKind.FAILURE,
        "package-removal",
        meaning="Installing a package would have removed other packages, so mesosctl did not install it.",
        advice="Run `mesosctl plan` to see the packages and the `--accept` option that allows their removal. To keep "
        "them, change `docker.source` or `java.package`.",
    ),
    declare(
        IdKind.FAILURE,
        "package-lock",
        meaning="Another package manager, such as an automatic update, was still running on the host when mesosctl "
        "stopped waiting for it.",
        advice="Let it finish, and run the same command again. To wait longer, raise `--step-timeout`.",
    ),
    declare(
        IdKind.FAILURE,
        "login-lost",
        meaning="New SSH logins to the host have failed since its packages were changed. mesosctl changes no packages "
        "on further hosts, so that you are not locked out of those too.",
        advice="Keep any open SSH session to the host. In that session or on the console, run `sshd -t` and the "
        "repair commands from the message. Do not run mesosctl again until you can log in.",
    ),
    declare(
        IdKind.FAILURE,
        "file-rejected",
        meaning="A tool such as apt, sudo or systemd found an error when it checked a new configuration file. The old "
        "file was kept.",
        advice="Correct the error that the message quotes, in the inventory or on the host, and run the same command "
        "again.",
    ),
    declare(
        IdKind.FAILURE,
        "proxy-overridden",
        meaning="`proxy set` or `bootstrap` has written the proxy's settings, but [an older "
        "setting](../proxy.md#if-a-host-still-uses-the-old-proxy) still overrides them.",
        advice="Follow the message's advice for that setting, and run `mesosctl proxy set`.",
    ),
    declare(
        IdKind.FAILURE,
        "key-accepted",
        meaning="An SSH key that you revoked still gives access to the host. It is listed in [a line that mesosctl "
        "does not manage](../ssh.md#which-keys-mesosctl-installs).",
        advice="Delete the key from the files that the message lists, or have your configuration management delete "
        "it. Then run the same command again.",
    ),
    declare(
        IdKind.FAILURE,
        "key-unchecked",
        meaning="An SSH key that you revoked may still give access to the host. A user's `authorized_keys` could not "
        "be read, or the host is missing from your inventory.",
        advice="Make the home directories available, or get the current inventory. Then run the same command again.",
    ),
    declare(
        IdKind.FAILURE,
        "keeps-ending",
        meaning="A service exits again and again after it is started. The message quotes its log.",
        advice="Fix the error in the log; `mesosctl logs SERVICE --limit HOST` shows more of it. If a flag is wrong, "
        "correct it in the inventory and run `mesosctl bootstrap`.",
    ),
    declare(
        IdKind.FAILURE,
        "not-installed",
        meaning="The inventory gives the host a service that is not installed there yet, or that lacks a file.",
        advice="Run `mesosctl bootstrap` to install it.",
    ),
    declare(
        IdKind.FAILURE,
        "retired-secrets",
        meaning="The host has certificates and passwords that the cluster has since replaced, for example because it "
        "was restored from a snapshot. Its services cannot connect to the others.",
        advice="Run `mesosctl bootstrap` to give it the current ones.",
    ),
    declare(
        IdKind.CAUSE,
        "retired-secrets",
        meaning="The host has certificates and passwords that the cluster has since replaced, so its services cannot "
        "connect to the others.",
        advice="Run `mesosctl bootstrap` to give it the current ones.",
    ),
    declare(
        IdKind.FAILURE,
        "no-master",
        meaning="The service cannot become ready, because no Mesos master is the leader.",
        advice="Run `mesosctl start-cluster --limit zookeeper,master`. If those services are already running, "
        "`mesosctl doctor` shows why there is no leader.",
    ),
    declare(
        IdKind.FAILURE,
        "quorum",
        meaning="A service was not started or restarted, because too few other servers are up for a majority (a "
        "quorum). A running one keeps its old configuration.",
        advice="Find the servers that are down with `mesosctl status`, bring them back, and run the same command "
        "again. If their certificates have expired, run `mesosctl bootstrap`.",
    ),
    declare(
        IdKind.FAILURE,
        "restart-unsafe",
        meaning="A service was not restarted, for the reason in the message. Its new configuration is already on "
        "disk, and takes effect at the next restart.",
        advice="Fix the problem in the message, and run the same command again.",
    ),
    declare(
        IdKind.FAILURE,
        "apps-not-ready",
        meaning="Some apps did not recover after mesosctl restarted Docker on this agent. Or Docker was not "
        "restarted, because Marathon is down and could not have replaced the containers. mesosctl stopped so that it "
        "does not take down more instances.",
        advice="Find the cause with `mesosctl doctor`. Fix it before you run the same command again, because that "
        "continues with the other agents.",
    ),
    declare(
        IdKind.FAILURE,
        "lost-service",
        meaning="A service that worked [before the change](../bootstrap.md#if-a-change-breaks-the-cluster) keeps "
        "exiting, does not answer, or has lost its connection to the master or to Marathon.",
        advice=f"`mesosctl logs SERVICE --limit HOST` shows its errors. {_UNDO_OR_ACCEPT}",
    ),
    declare(
        IdKind.FAILURE,
        "lost-offers",
        meaning="Since the change, new tasks cannot use an agent's free resources. For example, the masters' "
        "`whitelist` does not list the agent, or the agent no longer reaches Docker.",
        advice=_UNDO_OR_ACCEPT,
    ),
    declare(
        IdKind.FAILURE,
        "lost-launch",
        meaning="A test task started before the change, but no longer does. Running apps may still work, but they "
        "could not be restarted or replaced.",
        advice=_UNDO_OR_ACCEPT,
    ),
    declare(
        IdKind.FAILURE,
        "lost-tasks",
        meaning="An agent's restart has ended tasks that should have survived it. No further agent was restarted.",
        advice=_UNDO_OR_ACCEPT,
    ),
    declare(
        IdKind.FAILURE,
        "lost-apps",
        meaning="Apps that were ready and reachable before the change have not recovered.",
        advice=f"`mesosctl doctor` shows the cause. {_UNDO_OR_ACCEPT}",
    ),
    declare(
        IdKind.FAILURE,
        "not-checked",
        meaning="A host or the master stopped answering during the check of a change, or no server could store what "
        "worked before it. The change may be harmless, but no further service was restarted.",
        advice="Correct the cause in the message, and run the same command again. To continue without the check, pass "
        "this id to `--accept`.",
    ),
    declare(
        IdKind.FAILURE,
        "held-back",
        meaning="Nothing is wrong with this host. mesosctl did not complete the change here, because it failed on "
        "another host first.",
        advice="Fix the failure on the other host, and run the same command again. Until then, do not restart "
        "services here by hand, because the faulty configuration may already be on disk.",
    ),
    declare(
        IdKind.FAILURE,
        "upgrade",
        meaning="The new version did not work on the canary, which is the host that is upgraded first as a test. "
        "mesosctl then rolls the canary back, and does not upgrade the other hosts.",
        advice="Look for the reason in the message and with `mesosctl logs SERVICE --limit HOST`. Fix it, and run "
        "`mesosctl upgrade` again.",
    ),
    declare(
        IdKind.FAILURE,
        "locked",
        meaning="Another mesosctl command is changing the host, and has locked it.",
        advice="Wait for that command to finish. If you are sure that it is no longer running, run `mesosctl unlock`.",
    ),
    declare(
        IdKind.FAILURE,
        "lock-lost",
        meaning="This command lost its lock on the host, and stopped working there. Someone ran `mesosctl unlock`, "
        "the lock expired, or the host rebooted.",
        advice="Make sure that nobody else is changing the cluster, and run the same command again.",
    ),
    declare(
        IdKind.FAILURE,
        "unknown-format",
        meaning="A newer release of mesosctl has changed this host, and your release cannot read what it wrote. "
        "Nothing was changed.",
        advice="Install the newer release of mesosctl on this machine.",
    ),
    declare(
        IdKind.FAILURE,
        "exit-status",
        meaning="The command that you ran with `mesosctl exec` exited with a status other than 0 on this host.",
        advice="Read the command's output for the reason. To repeat it on this host only, add `--limit HOST`.",
    ),
    declare(
        IdKind.FAILURE,
        "interrupted",
        meaning="The command was interrupted, for example with Ctrl-C, before it had finished with this host.",
        advice="Run the same command again. Steps that were completed stay in place.",
    ),
    declare(
        IdKind.FAILURE,
        "resource",
        meaning="A file, package or service on the host could not be changed, for a reason that has no id of its own.",
        advice="Fix the error that the message quotes, and run the same command again.",
    ),
)
