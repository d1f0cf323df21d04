"""Finds out whether this host can connect to tasks. Marathon's health checks do not tell: they take another way.

An address is tried until it accepts one connection, and again only if HAProxy's checks take it out.
"""

from __future__ import annotations

import asyncio
import os
from collections.abc import Collection

TaskAddress = tuple[str, int]

_CONNECT_SECONDS = 2.0
_PARALLEL_ATTEMPTS = 32
_QUICK_RETRIES = 120
_QUICK_SECONDS, _SLOW_SECONDS = 0.5, 5.0
"""Between attempts: while a task may be starting, and after that."""


class Reachability:
    def __init__(self, changed: asyncio.Event) -> None:
        self._changed = changed
        self._errors: dict[TaskAddress, str] = {}
        """The result of the last attempt, "" for a success."""
        self._attempts: dict[TaskAddress, asyncio.Task[None]] = {}
        # Separate, so that dead tasks do not delay the verdict on new ones.
        self._first_attempts = asyncio.Semaphore(_PARALLEL_ATTEMPTS)
        self._retries = asyncio.Semaphore(_PARALLEL_ATTEMPTS)

    def error(self, address: TaskAddress) -> str | None:
        """Why an address cannot be reached: "" if it can, None before the first attempt."""
        return self._errors.get(address)

    def watch(self, addresses: Collection[TaskAddress], *, doubted: Collection[TaskAddress] = ()) -> None:
        """Try new addresses, and `doubted` ones again. All others are forgotten."""
        for address in self._attempts.keys() - addresses:
            self._attempts.pop(address).cancel()
            self._errors.pop(address, None)
        for address in addresses:
            if address not in self._attempts or (address in doubted and self._attempts[address].done()):
                self._attempts[address] = asyncio.create_task(self._try_until_reached(address))

    async def _try_until_reached(self, address: TaskAddress) -> None:
        retries = 0
        while True:
            async with self._retries if retries else self._first_attempts:
                error = await _connection_error(address)
            if error != self._errors.get(address):
                self._errors[address] = error
                self._changed.set()
            if not error:
                return
            retries += 1
            await asyncio.sleep(_QUICK_SECONDS if retries <= _QUICK_RETRIES else _SLOW_SECONDS)


async def _connection_error(address: TaskAddress) -> str:
    try:
        async with asyncio.timeout(_CONNECT_SECONDS):
            _, writer = await asyncio.open_connection(*address)
    except TimeoutError:
        return "no answer"
    except OSError as error:
        return os.strerror(error.errno).lower() if error.errno else str(error)
    writer.close()
    return ""
