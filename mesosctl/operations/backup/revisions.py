"""Tells which of two machines has the later content of a file that people edit. File times cannot: copies and
checkouts change them.

A machine notes the digest of each such file when it exports or imports, with a number that grows whenever the content
has changed since. The notes travel with the export.
"""

from __future__ import annotations

import hashlib
import json
from collections.abc import Mapping
from typing import NamedTuple


class Revision(NamedTuple):
    number: int = 0
    digest: str = ""

    def of(self, content: bytes) -> Revision:
        """The revision of a file that had this one when it was last noted."""
        digest = hashlib.sha256(content).hexdigest()
        return self if digest == self.digest else Revision(self.number + 1, digest)

    def is_news_to(self, noted: Revision) -> bool:
        """Whether a machine that has noted another revision has not seen this one yet."""
        return self.number >= noted.number and self != noted


def parse(notes: bytes) -> dict[str, Revision]:
    """The revisions by file; none if the notes are missing or damaged."""
    try:
        return {name: Revision(int(number), str(digest)) for name, (number, digest) in json.loads(notes).items()}
    except (ValueError, TypeError, AttributeError):
        return {}


def current(notes: bytes, files: Mapping[str, bytes]) -> dict[str, Revision]:
    """The revisions of files that may have been edited since the notes were written."""
    noted = parse(notes)
    return {name: noted.get(name, Revision()).of(content) for name, content in files.items()}


def text(revisions: Mapping[str, Revision]) -> bytes:
    return json.dumps(revisions, indent=1).encode()
