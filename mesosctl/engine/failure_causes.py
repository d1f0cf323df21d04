"""Recognises why something failed on a host, and builds an error with advice on what to do about it.

A "cause" is a short id such as `no-space`, which also appears in reports. A "fix" is the advice for the user. The table
`KNOWN_CAUSES` lists the typical error messages and the fix for each cause.
"""

from collections.abc import Callable, Mapping, Sequence
from dataclasses import replace

from mesosctl.engine.lock_holder import Holder, LockedError
from mesosctl.engine.service_log import find_reason_line, strip_log_prefix
from mesosctl.model.report import HostFailure, Result, Status
from mesosctl.shared.unfinished_restore import UNFINISHED_RESTORE_MARK
from mesosctl.support.refused_logins import is_refused_login
from mesosctl.transport import TransportError

KEEPS_EXITING = "keeps-ending"
LOCK_LOST = "lock-lost"
NO_SPACE = "no-space"
_CAUSES_WITH_COMMAND_IN_FIX = (KEEPS_EXITING, "not-installed")
"""The causes whose fix tells the user to run a mesosctl command. `{command}` in the fix stands for that command."""
_MISSING_MODULE = "ModuleNotFoundError"
_UNPACK_AGAIN = "the runtime or its Python is incomplete; `mesosctl bootstrap` restores it, or picks another Python"
FINISH_RESTORE = "repeat `mesosctl restore FILE` with the same backup and options; it continues where it stopped"
REPAIR_DATA = (
    "its data are damaged. While the other servers have a quorum, `mesosctl doctor` prints the steps to copy theirs; "
    "otherwise see `mesosctl explain docs/recovery.md#one-zookeeper-server-does-not-rejoin`"
)
_FIXES_BY_LOG_TEXT = {
    _MISSING_MODULE: _UNPACK_AGAIN,
    UNFINISHED_RESTORE_MARK: FINISH_RESTORE,
    **dict.fromkeys(("java.io.EOFException", "Unable to load database", "CRC check failed"), REPAIR_DATA),
}
"""Better fixes for a service that keeps exiting, by a text in its log."""

KNOWN_CAUSES: tuple[tuple[str, tuple[str, ...], str], ...] = (
    (
        NO_SPACE,
        ("No space left on device", "write error: No space", "You don't have enough free space", "Disk quota exceeded"),
        "free some space there, then run this again: it continues where it stopped",
    ),
    (
        "read-only",
        ("Read-only file system",),
        "remount the file system writable (a disk error may have made it read-only; see dmesg), then run this again",
    ),
    (
        KEEPS_EXITING,
        (),
        "fix what its log reports; if a flag is wrong, correct it in the inventory and run `mesosctl {command}` again",
    ),
    (
        "no-master",
        (),
        "start ZooKeeper and the masters: `mesosctl start-cluster --limit zookeeper,master`. If they are running, "
        "`mesosctl doctor` shows why there is no leader",
    ),
    (
        "not-installed",
        (),
        "it has not been installed yet: run `mesosctl {command}` first",
    ),
    (
        "unknown-format",
        (),
        "nothing was changed; install the release of mesosctl that last changed this host, or a newer one",
    ),
    (
        LOCK_LOST,
        (),
        "someone ran `mesosctl unlock`, the lock expired, or the host was rebooted. "
        "Make sure that no one else is changing the cluster, then run this again",
    ),
    (
        "package-lock",
        (
            "Could not get lock",
            "is another process using it",
            "Unable to acquire the dpkg frontend lock",
            "waiting for lock",
        ),
        "another package manager is running on the host: wait for it to finish, then run this again",
    ),
    (
        "package-removal",
        (),
        "nothing was removed: `mesosctl plan` says how to accept it, or select other software in the inventory",
    ),
    (
        "file-rejected",
        (),
        "correct the error that the tool reports, in the inventory or in a file on the host, then run this again",
    ),
    (
        "package-download",
        ("Failed to fetch", "Could not resolve", "Temporary failure resolving", "Cannot download", "Curl error"),
        "the host cannot reach its package sources: check its network, and the proxy with `mesosctl proxy test`; "
        "without internet, install from a bundle (`mesosctl bundle create`)",
    ),
    (
        "package-unknown",
        ("No match for argument: kernel-",),
        "Docker needs this package of the running kernel, and the repositories no longer have it: update the kernel "
        "(dnf update), reboot, then run this again",
    ),
    (
        "package-unknown",
        ("Unable to locate package", "has no installation candidate", "No match for argument", "No package "),
        "the host's package sources do not contain it: check the inventory's `packages`, repository and proxy",
    ),
)
"""Each row has a cause's id, the texts that the host's tools print in that case, and the fix.

The first matching row is used. Some causes are detected by mesosctl's own shell programs, which report the id directly.
The rows for those causes have no texts.
"""


def classify_failure(host: str, result: Result) -> TransportError:
    """Return the error for a resource, such as a file, a package or a service, that has failed on a host.

    If no known cause matches, the error has the general cause `resource`, and no fix. For a service, the error quotes
    the log line that explains the failure.
    """
    cause, fix = _match_cause(result.message, result.cause) or ("resource", None)
    message = result.message
    if result.resource.startswith("service "):
        # The message of a failed service ends with a blank line, followed by the error lines from the service's log.
        service_message, _, log_text = message.rpartition("\n\n")
        message = _add_reason_from_log(service_message, log_text.splitlines()) if service_message else message
        if cause == KEEPS_EXITING:
            fix = next((better for text, better in _FIXES_BY_LOG_TEXT.items() if text in message), fix)
    return TransportError(cause, f"{result.resource}: {message}", host=host, fix=fix)


def make_lock_error(host: str, reason: str, reported_cause: str = "", holder: str = "") -> TransportError:
    """Return the error for a host that could not be locked.

    mesosctl locks each host before changing the host. If another run of mesosctl has the lock, `holder` describes that
    run. If `holder` is empty, locking has failed for another reason, such as a full disk. `reason` is then the error
    message, and `reported_cause` is the id of the cause, if known.
    """
    if holder:
        return LockedError(host, Holder.parse(holder))
    cause, fix = _match_cause(reason, reported_cause) or ("locked", None)
    return TransportError(cause, reason, host=host, fix=fix)


def _match_cause(message: str, reported_cause: str = "") -> tuple[str, str] | None:
    """Return the id and the fix of the first matching row of `KNOWN_CAUSES`, or None.

    A row matches if its id is `reported_cause`, or if one of its texts occurs in `message`.
    """
    for cause, texts, fix in KNOWN_CAUSES:
        if cause == reported_cause or any(text.lower() in message.lower() for text in texts):
            return cause, fix.format(command="bootstrap")
    return None


def adapt_fix_to_command(command: str, failure: HostFailure) -> HostFailure:
    """Return the failure with a fix that tells the user to run `command`, instead of the default `bootstrap`."""
    if failure.fix in _FIXES_BY_LOG_TEXT.values():
        return failure

    fixes = {cause: fix for cause, _, fix in KNOWN_CAUSES if cause in _CAUSES_WITH_COMMAND_IN_FIX}
    return replace(failure, fix=fixes[failure.cause].format(command=command)) if failure.cause in fixes else failure


def make_crash_loop_error(host: str, service: str, error_lines: Sequence[str]) -> TransportError:
    """Return the error for a service that keeps exiting. It quotes the line of `error_lines` that best explains why."""
    message = _add_reason_from_log("the service keeps exiting", error_lines).partition("\n")[0]
    result = Result(resource=f"service {service}", status=Status.FAILED, message=message, cause=KEEPS_EXITING)
    return classify_failure(host, result)


def _add_reason_from_log(message: str, error_lines: Sequence[str]) -> str:
    """Return `message` with the error lines of a service's log added.

    The error line that best explains the failure is appended to the message's first line. A line that matches a known
    cause is preferred for this. The other error lines are added below the message.
    """
    telling_lines = [line for line in error_lines if any(text in line for text in _FIXES_BY_LOG_TEXT)]
    reason_line = find_reason_line([line for line in error_lines if _match_cause(line)] or telling_lines or error_lines)
    first_line, *other_lines = message.splitlines()
    other_lines += [line for line in error_lines if line != reason_line]
    if reason_line:
        first_line = f"{first_line.removesuffix(':')}: {strip_log_prefix(reason_line)}"
    return "\n".join((first_line, *other_lines))


def make_connection_lost_error(host: str) -> TransportError:
    """Return the error for a program on a host whose output ended before its last line."""
    return TransportError(
        "connection-lost",
        "the program on the host ended early: its shell was killed, or the connection was lost",
        host=host,
        fix="run this again: it continues where it stopped",
    )


def raise_refused_login(failures: Mapping[str, HostFailure | None]) -> None:
    """Raise TransportError if one of these hosts has refused the login. Call this before waiting for the hosts."""
    for host, failure in failures.items():
        if failure and is_refused_login(failure):
            raise TransportError(failure.cause, failure.message, host=host, fix=failure.fix or None)


def to_host_failure(error: TransportError, mask: Callable[[str], str]) -> HostFailure:
    """Convert an error to the failure that the report shows, with secrets masked."""
    return HostFailure(cause=error.cause, message=mask(error.what), fix=error.fix or "")
