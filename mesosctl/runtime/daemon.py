"""The main function that mesos-master, mesos-agent and marathon share.

Each of these programs describes itself with a `Daemon`. `main` parses the program's flags, sets up logging, and runs
the program. An expected exception becomes a message and an exit status.
"""

from __future__ import annotations

import asyncio
import logging
import os
import re
import sys
from collections.abc import Callable, Coroutine
from contextlib import suppress
from io import TextIOWrapper
from logging.handlers import RotatingFileHandler
from pathlib import Path
from typing import Any, Generic, NoReturn, TypeVar

import msgspec

from mesosctl.runtime.flags.base import FlagError, Flags, format_usage, load
from mesosctl.runtime.memory import return_large_blocks
from mesosctl.shared.url_credentials import without_url_credentials

F = TypeVar("F", bound=Flags)

_CONTROL_CHARACTERS = re.compile("[\x00-\x08\x0a-\x1f\x7f-\x9f\u2028-\u202e\u2066-\u2069]")
"""Control characters other than the tab, Unicode's line breaks, and the marks that change the direction of text."""
_LOG_BYTES, _OLDER_LOGS = 20 * 2**20, 9
"""The size at which the log is rotated, and the number of old files to keep. ZooKeeper's log has the same limits."""
_LOG_LEVELS = {
    **dict.fromkeys(("debug", "trace", "all"), logging.DEBUG),
    **dict.fromkeys(("WARNING", "warn"), logging.WARNING),
    **dict.fromkeys(("ERROR", "error", "fatal", "off"), logging.ERROR),
}
"""The log level for each value of the flag `logging_level`, in the spellings of Mesos and Marathon.

Any other value means INFO.
"""


class Failure(msgspec.Struct, frozen=True):
    """Says which message and exit status to use when certain exceptions end a program."""

    kinds: tuple[type[Exception], ...]
    """The classes of the exceptions that this failure applies to."""
    text: str = "{}"
    """The message. `{}` stands for the exception, as in `str.format`."""
    status: int = 1


class Daemon(msgspec.Struct, Generic[F], frozen=True):
    """Describes a server program to `main`."""

    name: str
    flags: type[F]
    run: Callable[[F], Coroutine[Any, Any, None]]
    """The program itself. It gets the parsed flags, and runs until a signal ends it."""
    failures: tuple[Failure, ...]
    """The expected failures. The first one that matches an exception is used.

    Any other exception is a bug, and ends in a traceback.
    """
    bad_flags_status: int = 1
    """The exit status if the flags cannot be parsed."""


def main(daemon: Daemon[F]) -> None:
    """Parse the flags, set up logging, and run a daemon until it is stopped by a signal or fails.

    With `--help`, only print the usage. Invalid flags, and the exceptions listed in `daemon.failures`, make the process
    exit with a message instead of a traceback.
    """
    arguments = sys.argv[1:]
    if "--help" in arguments:
        sys.stdout.write(format_usage(daemon.flags, daemon.name))
        return

    _name_process(daemon.name)
    return_large_blocks()
    try:
        flags, warnings = load(daemon.flags, arguments, os.environ)
    except FlagError as error:
        _fail(f"{error}\n\n{format_usage(daemon.flags, daemon.name)}", daemon.bad_flags_status)

    try:
        _configure_logging(daemon.name, flags)
        log = logging.getLogger(daemon.name)
        for warning in warnings:
            log.warning("%s", warning)
        asyncio.run(_run(daemon, flags))
    except Exception as error:
        for failure in daemon.failures:
            if isinstance(error, failure.kinds):
                _fail(failure.text.format(error), failure.status)
        raise


async def _run(daemon: Daemon[F], flags: F) -> None:
    """Run the daemon. After it has ended, log errors in leftover asyncio callbacks only as warnings.

    Such errors are expected, because a callback may still be due after the program has closed its files and
    connections.
    """

    def log_dropped_work(loop: asyncio.AbstractEventLoop, context: dict[str, Any]) -> None:
        reason = context.get("exception") or context["message"]
        logging.getLogger(daemon.name).warning("Unfinished work was dropped while stopping: %r", reason)

    try:
        await daemon.run(flags)
    finally:
        asyncio.get_running_loop().set_exception_handler(log_dropped_work)


def log_file(program: str, log_dir: str) -> str:
    """The log file of a program in its log directory."""
    return str(Path(log_dir, f"{program}.INFO"))


def _configure_logging(program: str, flags: Flags) -> None:
    """Log to stderr unless `quiet` is set, and to a file if `log_dir` is set.

    Raises OSError if the file cannot be opened.
    """
    handlers: list[logging.Handler] = []
    if not flags.quiet:
        handlers.append(logging.StreamHandler())
    if flags.log_dir:
        handlers.append(ServerLog(Path(log_file(program, flags.log_dir))))

    for handler in handlers:
        handler.setFormatter(PrintableFormatter("%(asctime)s %(levelname).1s %(name)s: %(message)s"))
    logging.basicConfig(level=_LOG_LEVELS.get(flags.logging_level, logging.INFO), handlers=handlers, force=True)
    # ZooKeeper's client would log all that it stores, which includes the environment variables of apps.
    logging.getLogger("kazoo").setLevel(max(logging.INFO, logging.getLogger().level))


class ServerLog(RotatingFileHandler):
    """A log file that is rotated to `NAME.1` when it reaches `size` bytes. Raises OSError if it cannot be opened."""

    def __init__(self, path: Path, size: int = _LOG_BYTES) -> None:
        path.parent.mkdir(mode=0o750, parents=True, exist_ok=True)
        super().__init__(path, maxBytes=size, backupCount=_OLDER_LOGS)

    def _open(self) -> TextIOWrapper:
        """Open the log, and remove all permissions that other users have on the file.

        The log holds audit lines, which record what each user of the API did. So tasks and other accounts must not be
        able to read the log.
        """
        stream, path = super()._open(), Path(self.baseFilename)
        # The path may also be a link to /dev/stdout, whose permissions must not be changed.
        if path.is_file():
            # chmod fails if another account owns the file.
            with suppress(PermissionError):
                path.chmod(path.stat().st_mode & 0o770)
        return stream

    def shouldRollover(self, record: logging.LogRecord) -> bool:
        """Check whether the file has reached its maximum size.

        This replaces the inherited method, which formats each line a second time. A symbolic link is never rotated,
        because somebody else manages the log that it points to.
        """
        is_full = self.stream is not None and os.fstat(self.stream.fileno()).st_size >= self.maxBytes
        return is_full and not os.path.islink(self.baseFilename)


class PrintableFormatter(logging.Formatter):
    """Formats log lines with control characters escaped, and with the credentials in URLs hidden.

    Log messages quote text from tasks and clients. That text must not be able to control a terminal, or to forge a log
    line.
    """

    def format(self, record: logging.LogRecord) -> str:
        text = super().format(record)
        # The logger "access" writes the audit lines, which are JSON. Hiding credentials could break that JSON. It is
        # also unnecessary, because those lines contain no URLs from the server's own configuration.
        if record.name != "access":
            text = without_url_credentials(text)

        # A traceback stays on several lines, which are indented. In any other message, line breaks are escaped.
        lines = text.split("\n") if record.exc_info else [text]
        return "\n  ".join(_CONTROL_CHARACTERS.sub(_escape_character, line) for line in lines)


def _escape_character(character: re.Match[str]) -> str:
    return character[0].encode("unicode_escape").decode()


def _name_process(program: str) -> None:
    """Name this process so that `pgrep mesos-master` and the start scripts find it."""
    with suppress(OSError):
        Path("/proc/self/comm").write_text(program)


def _fail(text: str, status: int) -> NoReturn:
    """Print why the program cannot run, and exit at once. A normal exit would wait for threads that may be blocked."""
    logging.shutdown()
    sys.stderr.write(text.rstrip("\n") + "\n")
    sys.stderr.flush()
    os._exit(status)
