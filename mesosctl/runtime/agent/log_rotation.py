"""Rotates the files stdout and stderr of containers, if `--task_log_size` or `--container_logger` asks for it.

A file that has reached its size limit is copied to `stdout.1` or `stderr.1`. On ext4 and XFS, exactly the copied blocks
are then removed from its beginning. Elsewhere it is truncated, and output that is written just before that is lost.

`--container_logger` imitates Apache Mesos' module `org_apache_mesos_LogrotateContainerLogger`, and reads that module's
parameters from `--modules`. They are `max_stdout_size` and `max_stderr_size` (10MB each by default),
`logrotate_stdout_options` and `logrotate_stderr_options`. The only logrotate option that has an effect is `rotate N`.
It keeps N older files, `stdout.1` to `stdout.N`.
"""

from __future__ import annotations

import ctypes
import os
import re
import stat
from contextlib import ExitStack, suppress
from pathlib import Path

import msgspec

from mesosctl.runtime.flags.kinds import parse_size
from mesosctl.runtime.sandbox_files import directory_in_sandbox, open_in_sandbox

LOGROTATE_MODULE = "org_apache_mesos_LogrotateContainerLogger"
_DEFAULT_SIZE = "10MB"
_FALLOC_FL_COLLAPSE_RANGE = 0x08
_libc = ctypes.CDLL(None)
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


class Rotation(msgspec.Struct, frozen=True):
    """The result of a rotation: `removed` bytes have left the file, of which the first `skipped` were not copied."""

    skipped: int
    removed: int
    is_seamless: bool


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


def rotate(path: Path, limit: Limit) -> Rotation | None:
    """Rotate a file in a sandbox if it has reached its size limit. Raises OSError."""
    with ExitStack() as stack:
        folder = stack.enter_context(directory_in_sandbox(str(path.parent)))
        if not stat.S_ISREG(os.lstat(folder / path.name).st_mode):
            return None

        file = open_in_sandbox(str(folder), path.name, os.O_RDWR)
        stack.callback(os.close, file)
        status = os.fstat(file)
        if status.st_size < limit.size:
            return None

        try:
            copy = _create_copy(folder, path.name, status, limit.kept, stack) if limit.kept else None
            return _move_output(file, copy, _COPY_LIMIT_FACTOR * limit.size)
        except OSError:
            # The disk may be too full for the copy.
            os.ftruncate(file, 0)
            raise


def _create_copy(folder: Path, name: str, status: os.stat_result, kept: int, stack: ExitStack) -> int:
    """Rename the older files, and open an empty `NAME.1` with the owner and mode in `status`. `stack` closes it."""
    for number in range(kept, 1, -1):
        with suppress(FileNotFoundError):
            os.rename(folder / f"{name}.{number - 1}", folder / f"{name}.{number}")

    (folder / f"{name}.1").unlink(missing_ok=True)
    copy = open_in_sandbox(str(folder), f"{name}.1", os.O_WRONLY | os.O_CREAT | os.O_EXCL, 0o600)
    stack.callback(os.close, copy)
    with suppress(PermissionError):
        os.fchown(copy, status.st_uid, status.st_gid)
    os.fchmod(copy, status.st_mode & 0o666)
    return copy


def _move_output(file: int, copy: int | None, max_bytes: int) -> Rotation:
    """Remove the output from a file that is being written, and keep about its last `max_bytes` in `copy`."""
    status = os.fstat(file)
    skipped = max(0, status.st_size - max_bytes)
    # The kernel removes only whole blocks, and never the last one.
    border = (status.st_size - 1) // status.st_blksize * status.st_blksize
    copied = _copy_range(file, copy, skipped, border)
    if skipped < border == copied and _remove_beginning(file, border):
        return Rotation(skipped, border, is_seamless=True)

    copied = _copy_range(file, copy, copied, min(os.fstat(file).st_size, copied + max_bytes))
    os.ftruncate(file, 0)
    return Rotation(skipped, copied, is_seamless=False)


def _copy_range(file: int, copy: int | None, start: int, end: int) -> int:
    """Append a range of `file` to `copy`, if there is one, and return the offset that was reached."""
    if copy is None:
        return max(start, end)
    while start < end and (sent := os.sendfile(copy, file, start, end - start)):
        start += sent
    return start


def _remove_beginning(file: int, length: int) -> bool:
    """Remove the first bytes of a file in one step. Return False if its file system cannot."""
    fallocate = getattr(_libc, "fallocate64", _libc.fallocate)
    return not fallocate(file, _FALLOC_FL_COLLAPSE_RANGE, ctypes.c_int64(0), ctypes.c_int64(length))
