"""Streams events to a subscriber over one long HTTP response, in Mesos' RecordIO format.

Masters and agents use this for schedulers, executors and operators. Each record is sent in order, as one HTTP chunk.
Records are queued, so the sender never waits for a slow client.
"""

from __future__ import annotations

import asyncio
import contextlib
import logging
from collections.abc import Awaitable, Callable, Mapping

from aiohttp import web

from mesosctl.runtime.http.long_bodies import Parts, sum_lengths, write_all
from mesosctl.runtime.protocol.codec import MediaType, encode
from mesosctl.runtime.protocol.recordio import frame
from mesosctl.runtime.protocol.wire import WireMessage

log = logging.getLogger(__name__)

MAX_WAITING_BYTES = 64 * 2**20
"""How much may be queued for one client. For comparison, the offers of ten thousand agents take ten megabytes."""
MAX_CLOSING_SECONDS = 60.0
"""How long a client has to read the queued records after its stream is closed."""


class RecordStream:
    """A queue of records for one client.

    `send` adds a record at any time. `run` writes the records until the stream is closed or the client disconnects.

    A client that reads too slowly is disconnected once more than `max_waiting_bytes` are queued. A record is exempt
    from this limit if the client has read all earlier records by the time it is queued. A single record may therefore
    have any size. An operator's stream needs that exemption, because its first record holds the cluster's whole state.
    """

    def __init__(self, max_waiting_bytes: int = MAX_WAITING_BYTES) -> None:
        self._max_waiting_bytes = max_waiting_bytes
        self._waiting_bytes = 0
        self._is_idle = True
        """Whether the client has read everything that was sent."""
        self._records: asyncio.Queue[tuple[bytes, int] | None] = asyncio.Queue()
        """The queued records, each with the size that it adds to `_waiting_bytes`. None marks the end of the stream.

        The size is 0 for a record that was sent while the client was idle.
        """
        self.closed = False
        self.transport: asyncio.Transport | None = None
        """The client's connection, while `run` is running."""
        self._abort_timer: asyncio.TimerHandle | None = None

    def send(self, record: bytes) -> None:
        """Queue a record for the client, or drop it if the stream is closed.

        If the client is too far behind, it is disconnected instead.
        """
        if self.closed:
            return

        if self._waiting_bytes > self._max_waiting_bytes:
            log.warning("Disconnecting a client that is not reading: %d bytes are queued for it", self._waiting_bytes)
            self.close()
            if self.transport:
                self.transport.abort()
            return

        counted_bytes = 0 if self._is_idle else len(record)
        self._is_idle = False
        self._waiting_bytes += counted_bytes
        self._records.put_nowait((record, counted_bytes))

    def close(self) -> None:
        """End the stream after the queued records, provided that the client reads them in time. Idempotent."""
        if not self.closed:
            self.closed = True
            self._records.put_nowait(None)
            self._schedule_abort()

    async def run(
        self,
        request: web.Request,
        headers: Mapping[str, str],
        make_first_record: Callable[[], Awaitable[Parts]] | None = None,
    ) -> web.StreamResponse:
        """Respond to `request` with status 200, and write the records until the stream is closed.

        `headers` must include the Content-Type. `make_first_record`, if given, returns a large record as a sequence of
        byte strings. That record is sent before all others, in many chunks.

        When this method ends, `closed` is true, even if the method was cancelled because the client has disconnected.
        """
        response = web.StreamResponse(headers=headers)
        response.enable_chunked_encoding()

        try:
            with contextlib.suppress(ConnectionError):
                self.transport = request.transport
                if self.closed:
                    self._schedule_abort()
                await response.prepare(request)

                if make_first_record:
                    record_parts = await make_first_record()
                    # A RecordIO record is its length, a newline, and its bytes.
                    await write_all((b"%d\n" % sum_lengths(record_parts), *record_parts), response.write)

                while (record := await self._take_next_record()) is not None:
                    await response.write(frame(record))
                await response.write_eof()
        finally:
            self.closed = True
            # Drop the transport so that its buffers are freed. This object may live on, because the timer that sends
            # heartbeats may still refer to it.
            self.transport = None
            if self._abort_timer:
                self._abort_timer.cancel()
        return response

    async def _take_next_record(self) -> bytes | None:
        """Wait for the next record and return it, or return None at the end of the stream."""
        if self._records.empty():
            self._is_idle = True
        if (queued := await self._records.get()) is None:
            return None
        record, counted_bytes = queued
        self._waiting_bytes -= counted_bytes
        return record

    def _schedule_abort(self) -> None:
        """Cut the connection later, in case the client does not read the rest of the closed stream."""
        if self.transport:
            loop = asyncio.get_running_loop()
            self._abort_timer = loop.call_later(MAX_CLOSING_SECONDS, self.transport.abort)


class EventStream:
    """Encodes the events for a scheduler or an executor in the client's media type, and streams them."""

    def __init__(self, accepted: MediaType) -> None:
        self.records = RecordStream()
        self._media_type = accepted

    def tell(self, event: WireMessage) -> None:
        self.records.send(encode(event, self._media_type))

    def close(self) -> None:
        """End the stream after the events that were already sent. Idempotent."""
        self.records.close()
