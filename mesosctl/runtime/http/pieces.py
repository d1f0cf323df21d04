"""Writes long answers in pieces, and lets other requests be answered in between.

A view returns its long lists as `Later`: the items are fixed at once, and each entry is written in its turn. So
everything appears exactly once, in its newest state.
"""

from __future__ import annotations

import asyncio
import time
from collections.abc import AsyncIterator, Awaitable, Callable, Hashable, Iterable, Iterator, Sequence
from functools import partial
from inspect import isawaitable
from typing import Any, Generic, Protocol, TypeVar
from weakref import WeakKeyDictionary

import msgspec

from mesosctl.runtime.clock import TURN_SECONDS
from mesosctl.runtime.http.answers import Encoded, without_collection
from mesosctl.runtime.http.long_bodies import Parts

T = TypeVar("T")
R = TypeVar("R")

PIECE_SECONDS = TURN_SECONDS
_FEW = 10
"""Entries that are written together."""
_MANY = 25
_GAP = b"\0"
"""Stands for a list that is not written yet. JSON itself never contains this byte."""
_turns: WeakKeyDictionary[asyncio.AbstractEventLoop, asyncio.Lock] = WeakKeyDictionary()
"""The holder of the lock writes a piece. All long answers share it, so other requests wait for one piece, however
many answers are being written."""


class Listed(Protocol):
    """How a view creates a list: `at_once` or `Later`."""

    def __call__(self, view: Callable[[Any], object], items: Iterable[Any]) -> object: ...


def at_once(view: Callable[[T], object], items: Iterable[T]) -> list[object]:
    return [view(item) for item in items]


def batches(items: Sequence[T], size: int) -> Iterator[Sequence[T]]:
    """Yield the items in their order, `size` at a time. Each batch is created when it is requested."""
    return (items[start : start + size] for start in range(0, len(items), size))


async def in_turn(act: Callable[[], R]) -> R:
    """Call `act`, which writes one piece of a long answer, while no other answer's piece is being written."""
    async with _turns.setdefault(asyncio.get_running_loop(), asyncio.Lock()):
        await asyncio.sleep(0)
        with without_collection():
            return act()


async def in_turns(act: Callable[[T], R], items: Iterable[T]) -> list[R]:
    """Apply `act` to each item, and let other tasks run in between. The items must not change meanwhile."""
    return [result async for piece in _pieces(map(act, items)) for result in piece]


async def _pieces(steps: Iterable[R]) -> AsyncIterator[list[R]]:
    """Yield an iterator's items in lists, each with as many as fit into PIECE_SECONDS."""
    rest = iter(steps)
    ended = False

    def go_on() -> list[R]:
        nonlocal ended
        piece = []
        end = time.monotonic() + PIECE_SECONDS
        for item in rest:
            piece.append(item)
            if time.monotonic() >= end:
                return piece
        ended = True
        return piece

    while not ended:
        yield await in_turn(go_on)


class Later(Generic[T]):
    """The list of `view` applied to each item."""

    def __init__(self, view: Callable[[T], object], items: Iterable[T]) -> None:
        self._view = view
        self._items = tuple(items)

    def __len__(self) -> int:
        return len(self._items)

    def then(self, change: Callable[[object], object]) -> Later[T]:
        """Return the list with `change` applied to each entry."""
        return Later(lambda item: change(self._view(item)), self._items)

    def parts(self, write: Callable[[list[object]], R]) -> Iterator[R]:
        """Apply `write` to the entries, a few at a time."""
        return (write(at_once(self._view, few)) for few in batches(self._items, _FEW))

    async def written(self, write: Callable[[list[object]], bytes]) -> list[bytes]:
        """The same in pieces."""
        return [b"".join(piece) async for piece in _pieces(self.parts(write))] if self._items else []


def later_if_many(view: Callable[[T], object], items: Sequence[T]) -> object:
    """For a list that is usually short, so that most answers need not wait for a turn."""
    return Later(view, items) if len(items) > _MANY else at_once(view, items)


async def json_parts(value: object) -> Parts:
    """Return the JSON of `value`. Any list in it may be a `Later`, also in the entries of another."""
    with without_collection():
        text, lists = _with_gaps(value)
    if not lists:
        return [text]
    return [b"".join(piece) async for piece in _pieces(_filled(text, lists))]


def _with_gaps(value: object) -> tuple[bytes, list[Later[Any]]]:
    """The JSON of `value` with a gap for each `Later`, and the lists that belong there."""
    lists: list[Later[Any]] = []

    def leave_out(unknown: object) -> msgspec.Raw:
        if not isinstance(unknown, Later):  # msgspec asks its hooks for this exception
            raise NotImplementedError(f"{type(unknown)} cannot be encoded as JSON")
        lists.append(unknown)
        return msgspec.Raw(_GAP)

    return msgspec.json.encode(value, enc_hook=leave_out), lists


def _filled(text: bytes, lists: Sequence[Later[Any]]) -> Iterator[bytes]:
    """Yield the text, with the lists in its gaps, a few entries at a time."""
    first, *others = text.split(_GAP)
    yield first
    for later, after in zip(lists, others, strict=True):
        separator = b"["
        for entries, inner_lists in later.parts(_with_gaps):
            yield from _filled(separator + entries[1:-1], inner_lists)
            separator = b","
        yield (b"]" if len(later) else b"[]") + after


class Shared:
    """Long answers for several clients. Clients that ask while one is being written share the next one, which has
    the state of that time."""

    def __init__(self) -> None:
        self._running: dict[Hashable, asyncio.Task[Parts]] = {}
        self._next: dict[Hashable, asyncio.Task[Parts]] = {}

    async def answer(self, key: Hashable, view: Callable[[], object]) -> Encoded:
        """Return the JSON of the result of `view`, which may be awaitable. Equal requests have the same `key`."""
        return Encoded(await self.parts(key, view, json_parts))

    async def parts(self, key: Hashable, view: Callable[[], Any], write: Callable[[Any], Awaitable[Parts]]) -> Parts:
        """Return the same, encoded by `write`."""
        task = self._next.get(key)
        if task is None:
            task = self._next[key] = asyncio.create_task(self._make(key, view, write))
        return await asyncio.shield(task)  # others may wait for it

    async def _make(self, key: Hashable, view: Callable[[], Any], write: Callable[[Any], Awaitable[Parts]]) -> Parts:
        if before := self._running.get(key):
            await asyncio.wait([before])
        self._running[key] = self._next[key]
        try:
            content = await in_turn(partial(self._begin, key, view))
            return await write(await content if isawaitable(content) else content)
        finally:
            del self._running[key]

    def _begin(self, key: Hashable, view: Callable[[], R]) -> R:
        """Let later requests get the next answer."""
        del self._next[key]
        return view()
