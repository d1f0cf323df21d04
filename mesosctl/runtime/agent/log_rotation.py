"""Rotates the files stdout and stderr of containers, if `--task_log_size` or `--container_logger` asks for it.

A file that has reached its size limit is copied to `stdout.1` or `stderr.1`, and then truncated. Output that is written
between these two steps is lost.

`--container_logger` imitates Apache Mesos' module `org_apache_mesos_LogrotateContainerLogger`, and reads that module's
parameters from `--modules`. They are `max_stdout_size` and `max_stderr_size` (10MB each by default),
`logrotate_stdout_options` and `logrotate_stderr_options`. The only logrotate option that has an effect is `rotate N`.
It keeps N older files, `stdout.1` to `stdout.N`.
"""

from __future__ import annotations

import asyncio
import logging
import os
import re
import stat
from collections.abc import Callable, Iterable
from contextlib import ExitStack, suppress
from pathlib import Path

import msgspec

from mesosctl.runtime.background import skip_on_failure
from mesosctl.runtime.flags.kinds import parse_size
from mesosctl.runtime.sandbox_files import directory_in_sandbox, open_in_sandbox

log = logging.getLogger(__name__)

LOGROTATE_MODULE = "org_apache_mesos_LogrotateContainerLogger"
_DEFAULT_SIZE = "10MB"
_INTERVAL_SECONDS = 1.0
_COPY_LIMIT_FACTOR = 2
"""Limits the size of the copy to this multiple of the size limit.

A task can write far more than the size limit between two checks. Only the end of such a file is kept.
"""
_ROTATE = re.compile(r"^\s*rotate\s+(\d+)\s*$", re.MULTILINE)


class _Parameter(msgspec.Struct):
    key: str
    value: str


class _Module(msgspec.Struct):
    name: str
    parameters: list[_Parameter] = []


class _Library(msgspec.Struct):
    modules: list[_Module] = []


class _Modules(msgspec.Struct):
    """The JSON of the flag `--modules`, as far as it is needed here."""

    libraries: list[_Library] = []


class Limit(msgspec.Struct, frozen=True):
    """When to rotate a file: `size` is its limit in bytes, and `kept` the number of older files to keep."""

    size: int
    kept: int


def parse_logger_limits(container_logger: str | None, modules: str | None) -> dict[str, Limit]:
    """Return the limits for "stdout" and "stderr" from the flags `--container_logger` and `--modules`.

    The result is empty if no logger is configured. Raises ValueError if a flag is invalid.
    """
    if container_logger is None:
        return {}
    if container_logger != LOGROTATE_MODULE:
        raise ValueError(f"Unknown container logger '{container_logger}': only '{LOGROTATE_MODULE}' is supported")

    try:
        configuration = msgspec.json.decode(modules or "{}", type=_Modules)
    except msgspec.MsgspecError as error:
        raise ValueError(f"Flag 'modules' cannot be read: {error}") from None

    parameters: dict[str, str] = {}
    for library in configuration.libraries:
        for module in library.modules:
            if module.name == LOGROTATE_MODULE:
                parameters |= {parameter.key: parameter.value for parameter in module.parameters}
    return {name: _parse_limit(name, parameters) for name in ("stdout", "stderr")}


def make_equal_limits(size: int | None, files: int) -> dict[str, Limit]:
    """Return the same limit for "stdout" and "stderr". If `size` is None or 0, return no limits.

    `files` is the number of files to keep, including the file that is being written.
    """
    return dict.fromkeys(("stdout", "stderr"), Limit(size, files - 1)) if size else {}


def _parse_limit(name: str, parameters: dict[str, str]) -> Limit:
    rotate = _ROTATE.search(parameters.get(f"logrotate_{name}_options", ""))
    return Limit(parse_size(parameters.get(f"max_{name}_size", _DEFAULT_SIZE)), int(rotate[1]) if rotate else 0)


async def keep_rotating(limits: dict[str, Limit], directories: Callable[[], Iterable[str]]) -> None:
    """Check the output files of all sandboxes every second, and rotate the files that are too large.

    `directories` returns the sandboxes that are in use. This function returns only if there are no limits.
    """
    while limits:
        await asyncio.sleep(_INTERVAL_SECONDS)
        await asyncio.to_thread(_rotate_all, limits, list(directories()))


def _rotate_all(limits: dict[str, Limit], directories: list[str]) -> None:
    for directory in directories:
        for name, limit in limits.items():
            with skip_on_failure(log, f"rotate {name} in {directory}"), suppress(FileNotFoundError):
                if os.lstat(f"{directory}/{name}").st_size >= limit.size:
                    rotate(Path(directory, name), limit)


def rotate(path: Path, limit: Limit) -> None:
    """Rotate a file in a sandbox if it has reached its size limit. Raises OSError.

    The older files are renamed, the end of the file is copied to `NAME.1`, and the file is truncated.
    """
    with ExitStack() as stack:
        folder = stack.enter_context(directory_in_sandbox(str(path.parent)))
        if not stat.S_ISREG(os.lstat(folder / path.name).st_mode):
            return

        file = open_in_sandbox(str(folder), path.name, os.O_RDWR)
        stack.callback(os.close, file)
        status = os.fstat(file)
        if status.st_size < limit.size:
            return

        # Truncate the file when this block is left, even if the copy fails because the disk is full.
        stack.callback(os.ftruncate, file, 0)
        for number in range(limit.kept, 1, -1):
            with suppress(FileNotFoundError):
                os.rename(folder / f"{path.name}.{number - 1}", folder / f"{path.name}.{number}")

        if limit.kept:
            (folder / f"{path.name}.1").unlink(missing_ok=True)
            copy = open_in_sandbox(str(folder), f"{path.name}.1", os.O_WRONLY | os.O_CREAT | os.O_EXCL, 0o600)
            stack.callback(os.close, copy)
            with suppress(PermissionError):
                os.fchown(copy, status.st_uid, status.st_gid)
            os.fchmod(copy, status.st_mode & 0o666)
            _copy_end(file, copy, _COPY_LIMIT_FACTOR * limit.size)


def _copy_end(file: int, copy: int, max_bytes: int) -> None:
    """Copy at most the last `max_bytes` of one open file to another, including what is appended meanwhile."""
    offset = max(0, os.fstat(file).st_size - max_bytes)
    while max_bytes and (sent := os.sendfile(copy, file, offset, max_bytes)):
        offset, max_bytes = offset + sent, max_bytes - sent
