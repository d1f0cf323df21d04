"""Makes a server stop, instead of misreading data that a newer release of mesosctl has stored in a new format.

This protects a cluster that is downgraded. So far there is only format 1, whose data has no marker. A future format 2
must begin with the marker `{"format": 2, "release": "…"}`, which this release already looks for.

A newer release must keep writing format 1 until the operator confirms that the cluster will not be downgraded.
"""

from __future__ import annotations

import msgspec

from mesosctl.shared.unfinished_restore import UNFINISHED_RESTORE_MARK

UNKNOWN_FORMAT_STATUS = 65
"""Exit status of a program that finds data of a format it does not know (EX_DATAERR of sysexits.h)."""


class Marker(msgspec.Struct, frozen=True):
    format: int = msgspec.field(name="format")
    release: str = msgspec.field(name="release", default="")
    """The release of mesosctl that wrote the marker."""


class UnknownFormatError(Exception):
    """Raised when the data in `place`, a file or a ZooKeeper node, has the format of a newer release.

    The error is raised before anything is changed.
    """

    def __init__(self, place: str, marker: bytes) -> None:
        if marker.startswith(UNFINISHED_RESTORE_MARK.encode()):
            super().__init__(f"{place} cannot be used until its restore is finished: {UNFINISHED_RESTORE_MARK}")
            return

        try:
            decoded = msgspec.json.decode(marker, type=Marker)
            format_text, release = f"format {decoded.format}", decoded.release
        except msgspec.MsgspecError:
            format_text, release = f"an unknown format, marked {marker[:100]!r}", ""

        remedy = f"mesosctl {release}" if release else "the release of mesosctl that wrote it"
        super().__init__(
            f"{place} is in {format_text}; this program knows format 1. Nothing was changed."
            f" Install {remedy}, or a newer one."
        )


def read_counter(content: bytes, place: str) -> int:
    """Return the counter that is stored in a file or a ZooKeeper node, or 0 if `content` is empty.

    A release with a new format must append its marker to the number, after a space. This also stops releases that are
    too old to know about markers, because they fail to parse the number.

    Raises UnknownFormatError if there is a marker, and ValueError if the content is not a number. `place` is the path
    of the file or node, for the error message.
    """
    number, _, marker = content.strip().partition(b" ")
    if marker:
        raise UnknownFormatError(place, marker)
    return int(number or b"0")
