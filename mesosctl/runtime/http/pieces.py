"""Builds large JSON responses a piece at a time, so that the server can handle other requests in between.

In place of each long list, a handler puts a `LazyList(view, items)` into its response. `view` is a function that turns
one item, such as a task, into the data to send. A `LazyList` copies the list of items at once, but calls `view` only
when the item is encoded. So every item appears exactly once, in the state that it has at the moment of encoding.

`json_parts` encodes such a response. It works for a few milliseconds, and then lets the event loop run. Each such
stretch of work is called a "piece". If several large responses are being built, they take turns, one piece at a time.
The result has the type `Parts`, which is simply the body as a sequence of byte strings.

`SharedResponses` lets clients that ask for the same response share the work.
"""

from __future__ import annotations

import asyncio
import time
from collections.abc import AsyncIterator, Awaitable, Callable, Hashable, Iterable, Iterator, Sequence
from functools import partial
from inspect import isawaitable
from typing import Any, Generic, TypeVar
from weakref import WeakKeyDictionary

import msgspec

from mesosctl.runtime.clock import TURN_SECONDS
from mesosctl.runtime.http.answers import Encoded, pause_garbage_collection
from mesosctl.runtime.http.long_bodies import Parts

T = TypeVar("T")
R = TypeVar("R")

PIECE_SECONDS = TURN_SECONDS
"""How long the work on a large response may block the event loop at a time."""
_ENTRIES_PER_BATCH = 10
"""How many entries of a `LazyList` are passed to the encoder in one call."""
_MAX_EAGER_ITEMS = 25
"""The longest list that `make_lazy_if_long` computes at once."""
_GAP = b"\0"
"""The placeholder in JSON text for a list that is not encoded yet. JSON itself never contains this byte."""
_turn_locks: WeakKeyDictionary[asyncio.AbstractEventLoop, asyncio.Lock] = WeakKeyDictionary()
"""For each event loop, the lock that must be held to work on a piece.

All large responses share this lock. So a small request waits for at most one piece, however many large responses are
being built.
"""


def map_at_once(view: Callable[[T], object], items: Iterable[T]) -> list[object]:
    """Return the list of `view(item)` for each item. This is the eager counterpart of `LazyList`."""
    return [view(item) for item in items]


def batches(items: Sequence[T], size: int) -> Iterator[Sequence[T]]:
    """Yield the items in their order, `size` at a time. Each batch is created when it is requested."""
    return (items[start : start + size] for start in range(0, len(items), size))


async def run_in_turn(work: Callable[[], R]) -> R:
    """Call `work` as one piece of work, and return its result.

    Before the call, wait until no other large response is working on a piece, and let the event loop run other tasks.
    """
    async with _turn_locks.setdefault(asyncio.get_running_loop(), asyncio.Lock()):
        await asyncio.sleep(0)
        with pause_garbage_collection():
            return work()


async def map_in_turns(function: Callable[[T], R], items: Iterable[T]) -> list[R]:
    """Return the list of `function(item)` for each item, computed in pieces. The items must not change meanwhile."""
    return [result async for piece in _consume_in_pieces(map(function, items)) for result in piece]


async def _consume_in_pieces(lazy_items: Iterable[R]) -> AsyncIterator[list[R]]:
    """Consume an iterable that computes its items lazily. For each piece of work, yield the list of items computed."""
    remaining = iter(lazy_items)
    ended = False

    def take_piece() -> list[R]:
        nonlocal ended
        piece = []
        deadline = time.monotonic() + PIECE_SECONDS
        for item in remaining:
            piece.append(item)
            if time.monotonic() >= deadline:
                return piece
        ended = True
        return piece

    while not ended:
        yield await run_in_turn(take_piece)


class LazyList(Generic[T]):
    """A list of `view(item)` for each item. The items are copied now, but `view` is called only during encoding."""

    def __init__(self, view: Callable[[T], object], items: Iterable[T]) -> None:
        self._view = view
        self._items = tuple(items)

    def __len__(self) -> int:
        return len(self._items)

    def map_entries(self, change: Callable[[object], object]) -> LazyList[T]:
        """Return a lazy list that also applies `change` to each entry."""
        return LazyList(lambda item: change(self._view(item)), self._items)

    def encode_batches(self, encode: Callable[[list[object]], R]) -> Iterator[R]:
        """Compute the entries a few at a time, and yield the result of `encode` for each such batch."""
        return (encode(map_at_once(self._view, batch)) for batch in batches(self._items, _ENTRIES_PER_BATCH))

    async def encode_in_pieces(self, encode: Callable[[list[object]], bytes]) -> list[bytes]:
        """Encode all entries with `encode`, letting other tasks run in between, and return the bytes of each piece."""
        if not self._items:
            return []
        return [b"".join(piece) async for piece in _consume_in_pieces(self.encode_batches(encode))]


def make_lazy_if_long(view: Callable[[T], object], items: Sequence[T]) -> object:
    """Return a `LazyList` for many items, and a plain list for few.

    This suits lists that are usually short. A response without any `LazyList` is encoded at once, and need not wait for
    other large responses.
    """
    return LazyList(view, items) if len(items) > _MAX_EAGER_ITEMS else map_at_once(view, items)


async def json_parts(value: object) -> Parts:
    """Encode `value` as JSON. Any list in it may be a `LazyList`, even inside the entries of another `LazyList`."""
    with pause_garbage_collection():
        text, lists = _encode_with_gaps(value)
    if not lists:
        return [text]
    return [b"".join(piece) async for piece in _consume_in_pieces(_fill_gaps(text, lists))]


def _encode_with_gaps(value: object) -> tuple[bytes, list[LazyList[Any]]]:
    """Return the JSON of `value` with a placeholder for each `LazyList`, and those lazy lists in the same order."""
    lists: list[LazyList[Any]] = []

    def leave_out(unknown: object) -> msgspec.Raw:
        # msgspec expects this exception from a hook that does not know a type.
        if not isinstance(unknown, LazyList):
            raise NotImplementedError(f"{type(unknown)} cannot be encoded as JSON")
        lists.append(unknown)
        return msgspec.Raw(_GAP)

    return msgspec.json.encode(value, enc_hook=leave_out), lists


def _fill_gaps(text: bytes, lists: Sequence[LazyList[Any]]) -> Iterator[bytes]:
    """Yield the JSON text with each placeholder replaced by its list, a few entries at a time."""
    prefix, *suffixes = text.split(_GAP)
    yield prefix
    for lazy_list, suffix in zip(lists, suffixes, strict=True):
        separator = b"["
        for entries, inner_lists in lazy_list.encode_batches(_encode_with_gaps):
            # Each batch is encoded as a list of its own, so drop its brackets.
            yield from _fill_gaps(separator + entries[1:-1], inner_lists)
            separator = b","
        # An empty list had no batch, so its opening bracket has not been written yet.
        yield (b"]" if len(lazy_list) else b"[]") + suffix


class SharedResponses:
    """Lets clients that ask for the same large response share the work of building it.

    A client may ask while a response is already being built. That response could show the state from before the
    client's request, so the client does not get it. Instead, all such clients wait together for the next response,
    which is built afterwards.
    """

    def __init__(self) -> None:
        self._running: dict[Hashable, asyncio.Task[Parts]] = {}
        """The task that is building a response, by key."""
        self._next: dict[Hashable, asyncio.Task[Parts]] = {}
        """The task that will build the next response, by key.

        This task has not read the server's state yet, so new clients can wait for it.
        """

    async def get_json(self, key: Hashable, build: Callable[[], object]) -> Encoded:
        """Return the result of `build()` as JSON. See `get_encoded` for the arguments."""
        return Encoded(await self.get_encoded(key, build, json_parts))

    async def get_encoded(
        self, key: Hashable, build: Callable[[], Any], encode: Callable[[Any], Awaitable[Parts]]
    ) -> Parts:
        """Return the result of `build()`, encoded by `encode`.

        `build` reads the server's state and returns the content of the whole response. It may be an async function.
        Requests with the same `key` must ask for the same thing, because they may share one result.
        """
        task = self._next.get(key)
        if task is None:
            task = self._next[key] = asyncio.create_task(self._build_response(key, build, encode))
        # Other clients may be waiting for the same task, so a client that disconnects must not cancel it.
        return await asyncio.shield(task)

    async def _build_response(
        self, key: Hashable, build: Callable[[], Any], encode: Callable[[Any], Awaitable[Parts]]
    ) -> Parts:
        """Wait until the previous response for `key` is complete, and then build the next response."""
        if previous := self._running.get(key):
            await asyncio.wait([previous])
        self._running[key] = self._next[key]
        try:
            content = await run_in_turn(partial(self._start_building, key, build))
            return await encode(await content if isawaitable(content) else content)
        finally:
            del self._running[key]

    def _start_building(self, key: Hashable, build: Callable[[], R]) -> R:
        """Call `build`. From now on, new requests for `key` wait for a later response."""
        del self._next[key]
        return build()
