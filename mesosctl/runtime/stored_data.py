"""Recognizes stored data of a later release by a marker.

There is one format so far, 1, and its data have no marker. Data of format 2 must begin with a marker `{"format": 2,
"release": "…"}`, which this release looks for. Format 2 may only be written once an operator has said that no earlier
release will be needed again. Until then both releases can read everything.
"""

from __future__ import annotations

import msgspec

UNKNOWN_FORMAT_STATUS = 65
"""Exit status of a program that finds data of a format it does not know (EX_DATAERR of sysexits.h)."""


class Marker(msgspec.Struct, frozen=True):
    format: int = msgspec.field(name="format")
    release: str = msgspec.field(name="release", default="")
    """The release of mesosctl that wrote the marker."""


class UnknownFormatError(Exception):
    """`place` contains data of a later release. Raised before anything is changed."""

    def __init__(self, place: str, marker: bytes) -> None:
        try:
            decoded = msgspec.json.decode(marker, type=Marker)
            named, release = f"format {decoded.format}", decoded.release
        except msgspec.MsgspecError:
            named, release = f"an unknown format, marked {marker[:100]!r}", ""
        remedy = f"mesosctl {release}" if release else "the release of mesosctl that wrote it"
        super().__init__(
            f"{place} is in {named}; this program knows format 1. Nothing was changed."
            f" Install {remedy}, or a newer one."
        )


def read_counter(content: bytes, place: str) -> int:
    """Read the number in a file or node whose marker follows it. Releases that do not look for a marker expect only the
    number, and stop there before they change anything.

    Raises UnknownFormatError, and ValueError if there is no number.
    """
    number, _, marker = content.strip().partition(b" ")
    if marker:
        raise UnknownFormatError(place, marker)
    return int(number or b"0")
