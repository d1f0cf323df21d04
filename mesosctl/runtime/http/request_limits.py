"""The limits on the size, the nesting and the number of values of a request, and the checks for them.

A decoder cannot be interrupted, and needs up to a hundred times a body's size in memory. So these checks measure a body
without decoding it. `request_bodies.py` applies them to all routes.
"""

from __future__ import annotations

from array import array
from dataclasses import dataclass
from itertools import accumulate

from mesosctl.runtime.http.protobuf_fields import has_more_fields
from mesosctl.runtime.protocol.errors import Refusal
from mesosctl.runtime.protocol.wire import WireMessage

MAX_LINE_BYTES = 8190
"""The longest URL, and the longest header."""
MAX_HEADERS = 128
MAX_PROTOBUF_FIELDS = 2_000_000
MAX_FORM_BYTES = 4 * 2**20
MAX_FORM_FIELDS = 100

_BLOCK_BYTES = 2**18
_NOT_PUNCTUATION = bytes(set(range(256)) - set(b'"[]{},'))
_DEPTH_CHANGES = bytes.maketrans(b"[{]}", b"\x01\x01\xff\xff")
"""Turns each bracket into a signed byte: 1 if it opens, and -1 if it closes."""


@dataclass(frozen=True)
class RequestLimits:
    """The limits for one body, or for one record of a stream. `depth` and `values` apply to JSON."""

    size: int
    depth: int
    values: int
    values_remedy: str = "Send it in several parts."
    """The advice in the refusal of too many values."""

    def check_size(self, size: int) -> None:
        if size > self.size:
            raise Refusal(413, f"The body is larger than {self.size} bytes, which is this server's limit.")

    def check_json(self, body: bytes) -> None:
        """Raise Refusal if JSON is nested too deeply (400), or has too many values (422).

        Values are counted by the commas and opening brackets outside of strings. The body need not be valid JSON.
        """
        # Without these two escapes, every quote begins or ends a string.
        body = body.replace(b"\\\\", b"").replace(b'\\"', b"")

        values = depth = 0
        open_quote = b""
        for start in range(0, len(body), _BLOCK_BYTES):
            punctuation = open_quote + body[start : start + _BLOCK_BYTES].translate(None, _NOT_PUNCTUATION)
            # Most strings are empty by now, and removing them is faster than splitting at them.
            pieces = punctuation.replace(b'""', b"").split(b'"')
            open_quote = b"" if len(pieces) % 2 else b'"'
            outside_strings = b"".join(pieces[::2])

            values += sum(map(outside_strings.count, b",[{"))
            if values > self.values:
                problem = f"The request has too many values: the limit 'request_values' is {self.values}."
                raise Refusal(422, f"{problem} {self.values_remedy}")

            changes = array("b", outside_strings.translate(_DEPTH_CHANGES, b","))
            depths = list(accumulate(changes, initial=depth))
            if max(depths) > self.depth:
                raise Refusal(400, f"The request is nested too deeply: the limit is {self.depth} levels.")
            depth = depths[-1]
            if depth < 0:  # a decoder stops at the surplus bracket
                return


CALL_LIMITS = RequestLimits(size=32 * 2**20, depth=100, values=4_000_000)
"""The limits of masters and agents. A call that reconciles 100,000 tasks has 15 MB and 500,000 values."""
AGENT_MESSAGE_LIMITS = RequestLimits(size=128 * 2**20, depth=200, values=16_000_000, values_remedy="Run fewer tasks.")
"""The limits for an agent's message to its master. They are high because a registration lists all the agent's tasks."""


def check_protobuf(message: type[WireMessage], body: bytes) -> None:
    """Raise Refusal (422) if a protobuf message has too many fields. The protobuf library limits its nesting."""
    if has_more_fields(message, body, MAX_PROTOBUF_FIELDS):
        raise Refusal(422, f"The request has too many protobuf fields: the limit is {MAX_PROTOBUF_FIELDS}.")


def check_form(body: bytes) -> None:
    """Raise Refusal if a URL-encoded form is too large (413), or has too many fields (422)."""
    if len(body) > MAX_FORM_BYTES:
        raise Refusal(413, f"The form is larger than {MAX_FORM_BYTES} bytes, which is this server's limit.")
    if body.count(b"&") >= MAX_FORM_FIELDS:
        raise Refusal(422, f"The form has too many fields: the limit is {MAX_FORM_FIELDS}.")
