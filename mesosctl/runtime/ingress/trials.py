"""Runs the ingress's tests of host names and tasks in the background, and keeps their results.

The host name or task that is tested is called a "subject". Each subject is tested again and again until it passes once.
After that, the subject is only tested again if the caller asks for a retest.
"""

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
"""The seconds between attempts: short at first, while a task may be starting, and longer after `_QUICK_RETRIES`."""


class BackgroundTests(Generic[Subject, Failure]):
    """Tests a changing set of subjects, and sets the event `changed` when there are new results.

    `attempt` tests one subject. It returns a failure, or None on success.
    """

    def __init__(self, attempt: Callable[[Subject], Awaitable[Failure | None]], changed: asyncio.Event) -> None:
        self._attempt = attempt
        self._changed = changed
        self.untried: set[Subject] = set()
        """The subjects whose first attempt has not finished yet."""
        self.failures: dict[Subject, Failure] = {}
        """The failure of each subject whose latest attempt has failed."""
        self._watched: set[Subject] = set()
        self._running: dict[Subject, asyncio.Task[None]] = {}
        # First attempts have their own limit, so that retries of old failures do not delay a new subject's result.
        self._first_attempts = asyncio.Semaphore(_PARALLEL_ATTEMPTS)
        self._retries = asyncio.Semaphore(_PARALLEL_ATTEMPTS)

    def watch(self, subjects: set[Subject], *, to_retest: Collection[Subject] = ()) -> None:
        """Replace the set of subjects.

        New subjects are tested, and the subjects in `to_retest` are tested again. Subjects that are no longer in the
        set are forgotten.
        """
        for subject in self._watched - subjects:
            if running := self._running.pop(subject, None):
                running.cancel()
            self.untried.discard(subject)
            self.failures.pop(subject, None)

        new_subjects = subjects - self._watched
        self.untried |= new_subjects
        self._watched = subjects
        to_test = new_subjects | subjects.intersection(to_retest)
        for subject in to_test - self._running.keys():
            self._running[subject] = keep_running(partial(self._try_until_success, subject))

    async def _try_until_success(self, subject: Subject) -> None:
        retries = 0
        while failure := await self._try_once(subject):
            self._record_result(subject, failure)
            retries += 1
            await asyncio.sleep(_QUICK_SECONDS if retries <= _QUICK_RETRIES else _SLOW_SECONDS)
        self._record_result(subject, None)
        del self._running[subject]

    async def _try_once(self, subject: Subject) -> Failure | None:
        semaphore = self._first_attempts if subject in self.untried else self._retries
        async with semaphore:
            return await self._attempt(subject)

    def _record_result(self, subject: Subject, failure: Failure | None) -> None:
        is_news = subject in self.untried or failure != self.failures.get(subject)
        self.untried.discard(subject)
        if failure:
            self.failures[subject] = failure
        else:
            self.failures.pop(subject, None)

        # Whenever `changed` is set, the ingress's main loop goes through all subjects. Setting it for each of thousands
        # of results would take quadratic time. So it is set only when few subjects are still untried. No result is
        # missed, because the main loop also runs once a second.
        if is_news and len(self.untried) < _PARALLEL_ATTEMPTS:
            self._changed.set()
