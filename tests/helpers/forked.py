"""Runs commands in forks of one process that has imported the toolkit, which takes longer than most of them do.

The README's chain, the tutorial and test_cli.py start the real program, so a missing import still shows.
"""

from __future__ import annotations

import ctypes
import multiprocessing
import os
import subprocess
import sys
import tempfile
from collections.abc import Mapping, Sequence
from functools import cache
from multiprocessing.context import BaseContext
from pathlib import Path

import pytest

from mesosctl import cli

_CLONE_NEWNS = 0x20000


def mesosctl(
    arguments: Sequence[str],
    folder: Path,
    environment: Mapping[str, str],
    *,
    stdin: str = "",
    mounts: Mapping[Path, Path] | None = None,
    constants: Mapping[str, object] | None = None,
    timeout: float = 900,
) -> subprocess.CompletedProcess[str]:
    """Like `subprocess.run`. For this command alone, each path in `mounts` is replaced by its value.

    So is each of the `constants`, which are named like `mesosctl.operations.backup.sealed.SCRYPT_COST`.
    """
    with tempfile.TemporaryDirectory() as scratch:
        streams = [Path(scratch, name) for name in ("stdin", "stdout", "stderr")]
        streams[0].write_text(stdin)

        process = _server().Process(
            target=_run, args=(arguments, folder, dict(environment), streams, mounts, constants or {})
        )
        process.start()
        process.join(timeout)
        process.kill()
        process.join()

        return subprocess.CompletedProcess(arguments, process.exitcode, *(file.read_text() for file in streams[1:]))


@cache
def _server() -> BaseContext:
    package = Path(cli.__file__).parents[1]
    parts = ("cli", "apps", "operations", "inspection", "tasks")
    files = (file for part in parts for file in (package / part).rglob("[!_]*.py"))
    modules = [".".join(file.relative_to(package.parent).with_suffix("").parts) for file in files]

    context = multiprocessing.get_context("forkserver")
    context.set_forkserver_preload(["pytest", __name__, "mesosctl.transport.ssh", *modules])
    return context


def _run(
    arguments: Sequence[str],
    folder: Path,
    environment: Mapping[str, str],
    streams: Sequence[Path],
    mounts: Mapping[Path, Path] | None,
    constants: Mapping[str, object],
) -> None:
    for descriptor, file in enumerate(streams):
        os.dup2(os.open(file, os.O_RDWR | os.O_CREAT), descriptor)
    sys.stdin = os.fdopen(0)

    if mounts:
        _mount_privately(mounts)

    for name, value in constants.items():
        pytest.MonkeyPatch().setattr(name, value)

    os.chdir(folder)
    os.environ.clear()
    os.environ.update(environment)
    sys.argv = ["mesosctl", *arguments]
    cli.main()


def _mount_privately(mounts: Mapping[Path, Path]) -> None:
    if ctypes.CDLL(None, use_errno=True).unshare(_CLONE_NEWNS) != 0:
        raise OSError(ctypes.get_errno(), "cannot make a mount namespace")
    subprocess.run(["mount", "--make-rprivate", "/"], check=True)
    for target, source in mounts.items():
        subprocess.run(["mount", "--bind", source, target], check=True)
