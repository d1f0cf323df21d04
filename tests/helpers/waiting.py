"""The way in which tests wait: for a condition, with a generous timeout against hangs."""

from __future__ import annotations

import asyncio
import socket
import subprocess
import time
from collections.abc import Callable
from contextlib import suppress
from pathlib import Path
from typing import Any, TypeVar

Result = TypeVar("Result")

TIMEOUT = 240.0


def eventually(
    condition: Callable[[], Result],
    seconds: float = TIMEOUT,
    *,
    ignoring: tuple[type[Exception], ...] = (FileNotFoundError,),
    explain: Callable[[], object] = str,
    interval: float | None = None,
) -> Result:
    """The first true result of `condition`. Fails after `seconds`, with what `explain` returns then.

    An error in `ignoring` counts as "not yet". A benchmark sets `interval`, which limits the error of its times.
    """
    began = time.monotonic()
    while (attempt := time.monotonic()) <= began + seconds:
        with suppress(*ignoring):
            if result := condition():
                return result
        time.sleep(interval or _pause(began, attempt))
    raise AssertionError(f"still not true after {seconds:g} s\n{explain()}")


async def eventually_async(condition: Callable[[], Result], seconds: float = TIMEOUT) -> Result:
    """`eventually` for a condition that the running event loop brings about."""
    began = time.monotonic()
    while (attempt := time.monotonic()) <= began + seconds:
        if result := condition():
            return result
        await asyncio.sleep(_pause(began, attempt))
    raise AssertionError(f"still not true after {seconds:g} s")


def wait_until_started(
    process: subprocess.Popen[Any], is_ready: Callable[[], bool], log: Callable[[], str] = str, seconds: float = TIMEOUT
) -> None:
    """Wait until a server is ready. Fails at once if it exits."""
    eventually(lambda: process.poll() is not None or is_ready(), seconds, explain=log)
    assert process.returncode is None, f"{process.args} has exited with {process.returncode}\n{log()}"


def is_listening(address: str, port: int) -> bool:
    with socket.socket() as probe:
        return probe.connect_ex((address, port)) == 0


def wait_for_port(port: int, address: str = "127.0.0.1", process: subprocess.Popen[Any] | None = None) -> None:
    if process:
        wait_until_started(process, lambda: is_listening(address, port))
    else:
        eventually(lambda: is_listening(address, port), explain=lambda: f"nothing listens on {address}:{port}")


def ends_of_logs(folder: Path) -> str:
    return "\n".join(path.read_text(errors="replace")[-10_000:] for path in folder.glob("*.log"))


def _pause(began: float, attempt: float) -> float:
    """Long waits and costly conditions get longer pauses, which leaves the cores to what is waited for."""
    now = time.monotonic()
    return min(0.01 + (now - began) / 100 + (now - attempt), 0.5)
