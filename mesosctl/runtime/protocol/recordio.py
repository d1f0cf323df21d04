"""RecordIO, the format in which Mesos' streaming HTTP APIs separate their messages.

Each record is preceded by its length in decimal and a newline. The decoder does no I/O: it is fed bytes as they arrive,
and returns the records that are complete.
"""

from __future__ import annotations

from mesosctl.runtime.protocol.errors import RecordError

# The number of digits in the largest length, 2^64 - 1.
_MAX_LENGTH_DIGITS = 20


def frame(record: bytes) -> bytes:
    """Return the record with its length prefix, ready to be sent."""
    return b"%d\n%b" % (len(record), record)


class RecordDecoder:
    """Extracts records from the chunks of a stream. `max_record_bytes` is the limit for one record."""

    def __init__(self, max_record_bytes: int = 2**31) -> None:
        self._max_record_bytes = max_record_bytes
        self._buffer = bytearray()
        self._length: int | None = None
        """The length of the record that is being received, or None until its prefix has been read."""
        self._error: RecordError | None = None

    def feed(self, chunk: bytes) -> list[bytes]:
        """Add a chunk of the stream, and return the records that it completes.

        Raise RecordError if the stream is malformed. Every later call then raises the same error.
        """
        if self._error:
            raise self._error

        self._buffer += chunk
        records = []
        start = 0
        try:
            while True:
                if self._length is None:
                    start, self._length = self._read_length(start)
                if self._length is None or len(self._buffer) - start < self._length:
                    break
                end = start + self._length
                records.append(bytes(self._buffer[start:end]))
                start, self._length = end, None
        except RecordError as error:
            self._error = error
            raise

        del self._buffer[:start]
        return records

    def close(self) -> None:
        """Tell the decoder that the stream has ended. Raise RecordError if it ended in the middle of a record."""
        if self._error:
            raise self._error
        if self._buffer or self._length is not None:
            raise RecordError("The stream ended in the middle of a record")

    def _read_length(self, start: int) -> tuple[int, int | None]:
        """Parse the length prefix at position `start` in the buffer. Return the record's position and its length.

        Return `(start, None)` if the prefix has not arrived completely yet.
        """
        # Look no further than the longest possible prefix with its newline.
        search_end = start + _MAX_LENGTH_DIGITS + 1
        newline = self._buffer.find(b"\n", start, search_end)
        digits = bytes(self._buffer[start : newline if newline >= 0 else search_end])

        has_other_characters = bool(digits) and not digits.isdigit()
        is_empty_line = newline == start
        if has_other_characters or is_empty_line or len(digits) > _MAX_LENGTH_DIGITS:
            raise RecordError(f"Failed to decode length '{digits.decode('ascii', 'replace')}'")
        if newline < 0:
            return start, None

        length = int(digits)
        if length > self._max_record_bytes:
            raise RecordError(f"A record of {length} bytes is more than the {self._max_record_bytes} allowed")
        return newline + 1, length
