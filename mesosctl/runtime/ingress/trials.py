"""Tries things in the background: each until it succeeds once, and again only when it is doubted."""

from __future__ import annotations

import asyncio
from collections.abc import Awaitable, Callable, Collection, Hashable
from functools import partial
from typing import Generic, TypeVar

from mesosctl.runtime.background import keep_running

Subject = TypeVar("Subject", bound=Hashable)
Failure = TypeVar("Failure")

_PARALLEL_ATTEMPTS = 32
_QUICK_RETRIES = 120
_QUICK_SECONDS, _SLOW_SECONDS = 0.5, 5.0
"""Between attempts: while a task may be starting, and after that."""


class Trials(Generic[Subject, Failure]):
    def __init__(self, attempt: Callable[[Subject], Awaitable[Failure | None]], changed: asyncio.Event) -> None:
        self._attempt = attempt
        self._changed = changed
        self.untried: set[Subject] = set()
        self.failures: dict[Subject, Failure] = {}
        """Those of the last attempts."""
        self._watched: set[Subject] = set()
        self._running: dict[Subject, asyncio.Task[None]] = {}
        # Separate, so that old failures do not delay the verdict on something new.
        self._first_attempts = asyncio.Semaphore(_PARALLEL_ATTEMPTS)
        self._retries = asyncio.Semaphore(_PARALLEL_ATTEMPTS)

    def watch(self, subjects: set[Subject], *, doubted: Collection[Subject] = ()) -> None:
        """Try new subjects, and `doubted` ones again. All others are forgotten."""
        for subject in self._watched - subjects:
            if running := self._running.pop(subject, None):
                running.cancel()
            self.untried.discard(subject)
            self.failures.pop(subject, None)
        new = subjects - self._watched
        self.untried |= new
        self._watched = subjects
        for subject in (new | subjects.intersection(doubted)) - self._running.keys():
            self._running[subject] = keep_running(partial(self._try_until_success, subject))

    async def _try_until_success(self, subject: Subject) -> None:
        retries = 0
        while failure := await self._try(subject):
            self._note(subject, failure)
            retries += 1
            await asyncio.sleep(_QUICK_SECONDS if retries <= _QUICK_RETRIES else _SLOW_SECONDS)
        self._note(subject, None)
        del self._running[subject]

    async def _try(self, subject: Subject) -> Failure | None:
        async with self._first_attempts if subject in self.untried else self._retries:
            return await self._attempt(subject)

    def _note(self, subject: Subject, failure: Failure | None) -> None:
        is_news = subject in self.untried or failure != self.failures.get(subject)
        self.untried.discard(subject)
        if failure:
            self.failures[subject] = failure
        else:
            self.failures.pop(subject, None)
        # The controller looks every second anyway. Waking it for each of thousands of results would be quadratic.
        if is_news and len(self.untried) < _PARALLEL_ATTEMPTS:
            self._changed.set()
