"""Runs commands in forks of one process that has imported the toolkit, which takes longer than most of them do."""

from __future__ import annotations

import multiprocessing
import os
import sys
from collections.abc import Mapping, Sequence
from pathlib import Path

from mesosctl import cli

_TIMEOUT = 600


def mesosctl(arguments: Sequence[str], folder: Path, environment: Mapping[str, str], stdin: str) -> tuple[int, str]:
    """The exit code of a command, and all that it printed."""
    context = multiprocessing.get_context("forkserver")
    context.set_forkserver_preload(["pytest", "mesosctl.transport.ssh", *_modules()])
    (folder / "stdin").write_text(stdin)
    process = context.Process(target=_run, args=(arguments, folder, environment))
    process.start()
    process.join(_TIMEOUT)
    process.kill()
    process.join()
    return process.exitcode, (folder / "printed").read_text()


def _modules() -> list[str]:
    package = Path(cli.__file__).parents[1]
    files = (
        file for part in ("cli", "operations", "inspection", "tasks") for file in (package / part).rglob("[!_]*.py")
    )
    return [".".join(file.relative_to(package.parent).with_suffix("").parts) for file in files]


def _run(arguments: Sequence[str], folder: Path, environment: Mapping[str, str]) -> None:
    os.chdir(folder)
    os.environ.clear()
    os.environ.update(environment)
    with Path("stdin").open() as sys.stdin, Path("printed").open("w") as printed:
        for file, descriptor in ((sys.stdin, 0), (printed, 1), (printed, 2)):
            os.dup2(file.fileno(), descriptor)
        cli.main(arguments)
