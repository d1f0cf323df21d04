"""Runs independent checks at the same time, and sends their commands together.

A check is ordinary testinfra code, which runs a command and waits for the result. One after the other, the checks of a
host would need a round trip for each of about a hundred commands. So each check gets a thread. When every check waits
for a command, all those commands are sent at once. That is a *round*. The number of rounds is the number of commands
in the longest check, however many checks there are. A check shortens itself with `map_in_same_rounds`.
"""

import threading
import time
from collections.abc import Callable, Mapping, Sequence
from concurrent.futures import Future, wait
from contextvars import ContextVar
from functools import partial
from typing import NamedTuple

from mesosctl.support.background import run_in_background
from mesosctl.verify.cluster_access import Command, ConnectionFailure
from mesosctl.verify.commands import CommandOutput, run_binary_safe

SendCommands = Callable[[Sequence[Command]], Mapping[Command, CommandOutput | ConnectionFailure]]

STRAGGLER_SECONDS = 0.5
"""How long a round waits for a check that is busy. Such a check may be asleep, or be waiting for another check."""

_current_rounds: ContextVar[Rounds | None] = ContextVar("current_rounds", default=None)
"""Set only in the thread of a check."""


class FinishedCheck(NamedTuple):
    error: BaseException | None
    """What the check has raised. A skipped check raises an exception too."""
    seconds: float

    def raise_error(self) -> None:
        """Raise what the check has raised, if anything."""
        if self.error:
            raise self.error


def map_in_same_rounds[Item, Result](function: Callable[[Item], Result], items: Sequence[Item]) -> list[Result]:
    """Return `function(item)` for each item, or raise the error of the first item that has one.

    Within `Rounds.run_checks`, the calls run at the same time, so that their commands are sent together.
    """
    rounds = _current_rounds.get()
    if rounds and len(items) > 1:
        return rounds.split_check([partial(function, item) for item in items])
    return [function(item) for item in items]


class Rounds:
    """Sends the commands of checks with the function `send`."""

    def __init__(self, send: SendCommands) -> None:
        self._send = send
        self._changed = threading.Condition()
        self._unfinished_checks = 0
        self._waiting: list[tuple[Command, Future[CommandOutput | ConnectionFailure]]] = []

    def run_command(self, host: str, text: str) -> CommandOutput:
        """Run a command: in the next round during `run_checks`, and otherwise at once. Raises TransportError."""
        # The checks in a round read only text. Any other test may be the user's, and read binary data.
        if not self._unfinished_checks:
            return run_binary_safe(partial(self._run_at_once, host), host, text)

        future: Future[CommandOutput | ConnectionFailure] = Future()
        with self._changed:
            self._waiting.append((Command(host, text), future))
            self._changed.notify()
        return _require_output(future.result())

    def _run_at_once(self, host: str, text: str) -> CommandOutput:
        command = Command(host, text)
        return _require_output(self._send([command])[command])

    def run_checks(self, checks: Sequence[Callable[[], object]]) -> list[FinishedCheck]:
        """Run all checks at the same time, and return how each has ended."""
        self._unfinished_checks = len(checks)
        futures = [run_in_background(partial(self._run_check, check)) for check in checks]

        while self._unfinished_checks or self._waiting:
            with self._changed:
                self._changed.wait_for(lambda: len(self._waiting) >= self._unfinished_checks, STRAGGLER_SECONDS)
                waiting, self._waiting = self._waiting, []
            if not waiting:
                continue

            # Many checks read the same file. Such a command is sent only once.
            results = self._send(list(dict.fromkeys(command for command, _ in waiting)))
            for command, future in waiting:
                future.set_result(results[command])

        return [future.result() for future in futures]

    def split_check[Result](self, parts: Sequence[Callable[[], Result]]) -> list[Result]:
        """Run the parts of the calling check as if each were a check, and return their results."""
        extra_checks = len(parts) - 1
        with self._changed:
            self._unfinished_checks += extra_checks

        def run_part(part: Callable[[], Result]) -> Result:
            nonlocal extra_checks
            try:
                return part()
            finally:
                # The last part to end leaves its place to the calling check, so that the next round waits for it.
                with self._changed:
                    if extra_checks:
                        extra_checks -= 1
                        self._unfinished_checks -= 1
                        self._changed.notify()

        futures = [run_in_background(partial(run_part, part)) for part in parts]
        wait(futures)
        return [future.result() for future in futures]

    def _run_check(self, check: Callable[[], object]) -> FinishedCheck:
        _current_rounds.set(self)
        began = time.monotonic()
        error = None
        try:
            check()
        except BaseException as raised:
            error = raised

        with self._changed:
            self._unfinished_checks -= 1
            self._changed.notify()
        return FinishedCheck(error, time.monotonic() - began)


def _require_output(result: CommandOutput | ConnectionFailure) -> CommandOutput:
    if isinstance(result, ConnectionFailure):
        raise result.to_error()
    return result
