"""Revision numbers that tell which of two operators' machines has the newer version of a file that people edit.

`mesosctl state import` needs this for files such as the inventory. Modification times would not work, because copying
and checking out change them. Instead, a machine records each file's digest whenever it exports or imports, together
with a number that grows when the content has changed since the last time. These records are called "notes". They are
stored as JSON, and included in the export.
"""

from __future__ import annotations

import hashlib
import json
from collections.abc import Mapping
from typing import NamedTuple


class Revision(NamedTuple):
    """One version of a file: how many changes have been recorded, and the SHA-256 of its content."""

    number: int = 0
    digest: str = ""

    def advance_to(self, content: bytes) -> Revision:
        """Return the revision for a file's current `content`: this one if it is unchanged, and otherwise the next."""
        digest = hashlib.sha256(content).hexdigest()
        return self if digest == self.digest else Revision(self.number + 1, digest)

    def is_news_to(self, noted: Revision) -> bool:
        """Return whether this revision is new to a machine whose own recorded revision is `noted`."""
        return self.number >= noted.number and self != noted


def parse(notes: bytes) -> dict[str, Revision]:
    """Return the revisions by file name, or none if the notes are missing or damaged."""
    try:
        return {name: Revision(int(number), str(digest)) for name, (number, digest) in json.loads(notes).items()}
    except (ValueError, TypeError, AttributeError):
        return {}


def compute_current(notes: bytes, files: Mapping[str, bytes]) -> dict[str, Revision]:
    """Return the current revision of each file, which may have been edited since the notes were written."""
    noted = parse(notes)
    return {name: noted.get(name, Revision()).advance_to(content) for name, content in files.items()}


def format_notes(revisions: Mapping[str, Revision]) -> bytes:
    return json.dumps(revisions, indent=1).encode()
