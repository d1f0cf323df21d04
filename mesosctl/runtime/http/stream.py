"""A RecordIO stream to a subscriber: one record in one HTTP chunk, in order, without ever blocking the sender."""

from __future__ import annotations

import asyncio
import contextlib
import logging
from collections.abc import Awaitable, Callable, Mapping

from aiohttp import web

from mesosctl.runtime.http.long_bodies import Parts, length, write_all
from mesosctl.runtime.protocol.codec import MediaType, encode
from mesosctl.runtime.protocol.recordio import frame
from mesosctl.runtime.protocol.wire import WireMessage

log = logging.getLogger(__name__)

MAX_WAITING_BYTES = 64 * 2**20
"""The offers of ten thousand agents are ten megabytes."""
MAX_CLOSING_SECONDS = 60.0
"""Time for a client to read the waiting records when its stream is closed."""


class RecordStream:
    """A stream of records. `send` adds one at any time; `run` writes them until the stream is closed or the client has
    disconnected.

    A client that reads too slowly is disconnected once more than `max_waiting_bytes` wait behind the record that it
    reads next. That one may be of any size, because operators first get the whole state.
    """

    def __init__(self, max_waiting_bytes: int = MAX_WAITING_BYTES) -> None:
        self._max_waiting_bytes = max_waiting_bytes
        self._waiting_bytes = 0
        self._is_idle = True
        """Whether the client has read all."""
        self._records: asyncio.Queue[tuple[bytes, int] | None] = asyncio.Queue()
        """Each with the bytes that count as waiting: none for a record that the client can read at once."""
        self._closed = False
        self._transport: asyncio.Transport | None = None
        self._last_moment: asyncio.TimerHandle | None = None

    @property
    def closed(self) -> bool:
        return self._closed

    @property
    def transport(self) -> asyncio.Transport | None:
        """The connection, once the stream runs."""
        return self._transport

    def send(self, record: bytes) -> None:
        """Write a record as soon as the client can read it. A closed stream drops it."""
        if self._closed:
            return
        if self._waiting_bytes > self._max_waiting_bytes:
            log.warning("Disconnecting a client that is not reading: %d bytes are queued for it", self._waiting_bytes)
            self.close()
            if self._transport:
                self._transport.abort()
            return
        counted = 0 if self._is_idle else len(record)
        self._is_idle = False
        self._waiting_bytes += counted
        self._records.put_nowait((record, counted))

    def close(self) -> None:
        """End the stream after the waiting records, if they are read in time. May be repeated."""
        if not self._closed:
            self._closed = True
            self._records.put_nowait(None)
            self._limit_end()

    async def run(
        self, request: web.Request, headers: Mapping[str, str], first: Callable[[], Awaitable[Parts]] | None = None
    ) -> web.StreamResponse:
        """Answer `request` with 200, `headers` (including Content-Type) and the stream, until it is closed. `first`
        creates a long record that comes before all others, in many chunks.

        `closed` is set afterwards, also if this is cancelled because the client has disconnected.
        """
        response = web.StreamResponse(headers=headers)
        response.enable_chunked_encoding()
        try:
            with contextlib.suppress(ConnectionError):
                self._transport = request.transport
                if self._closed:
                    self._limit_end()
                await response.prepare(request)
                if first:
                    record_parts = await first()
                    await write_all((b"%d\n" % length(record_parts), *record_parts), response.write)
                while (record := await self._next()) is not None:
                    await response.write(frame(record))
                await response.write_eof()
        finally:
            self._closed = True
            self._transport = None  # a pending heartbeat would keep its buffers
            if self._last_moment:
                self._last_moment.cancel()
        return response

    async def _next(self) -> bytes | None:
        """Return the next record, or None at the end."""
        if self._records.empty():
            self._is_idle = True
        if (queued := await self._records.get()) is None:
            return None
        record, counted = queued
        self._waiting_bytes -= counted
        return record

    def _limit_end(self) -> None:
        if self._transport:
            loop = asyncio.get_running_loop()
            self._last_moment = loop.call_later(MAX_CLOSING_SECONDS, self._transport.abort)


class EventStream:
    """A `RecordStream` of events for a scheduler or an executor, in the encoding that it accepts."""

    def __init__(self, accepted: MediaType) -> None:
        self.records = RecordStream()
        self._accepted = accepted

    def tell(self, event: WireMessage) -> None:
        """Send an event."""
        self.records.send(encode(event, self._accepted))

    def close(self) -> None:
        """End the stream after what was sent. May be repeated."""
        self.records.close()
