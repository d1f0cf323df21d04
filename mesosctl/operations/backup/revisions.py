"""Revision numbers that tell which of two operators' machines has the newer version of a file that people edit.

`mesosctl state import` needs these numbers for files such as the inventory. Modification times would not work, because
copying a file or checking it out of git changes them. Instead, a machine records each file's digest whenever it exports
or imports. It also records a number, which is incremented if the digest has changed since the last time. The recorded
revisions are stored in a JSON file, which is included in every export.
"""

import hashlib
import json
from collections.abc import Mapping
from typing import NamedTuple


class Revision(NamedTuple):
    """One version of a file: how many changes have been recorded, and the SHA-256 of its content."""

    number: int = 0
    digest: str = ""

    def advance_to(self, content: bytes) -> Revision:
        """Return `self` if `content` is unchanged, and otherwise the next revision."""
        digest = hashlib.sha256(content).hexdigest()
        return self if digest == self.digest else Revision(self.number + 1, digest)

    def is_news_to(self, recorded: Revision) -> bool:
        """Return whether this revision is new to a machine that has the revision `recorded`.

        If both have the same number but different content, this revision counts as new.
        """
        return self.number >= recorded.number and self != recorded


def parse(recorded_json: bytes) -> dict[str, Revision]:
    """Return the recorded revisions by file name. The result is empty if the JSON is missing or damaged."""
    try:
        return {
            name: Revision(int(number), str(digest)) for name, (number, digest) in json.loads(recorded_json).items()
        }
    except ValueError, TypeError, AttributeError:
        return {}


def compute_current(recorded_json: bytes, files: Mapping[str, bytes]) -> dict[str, Revision]:
    """Return the current revision of each file, which may have been edited since its revision was recorded."""
    recorded = parse(recorded_json)
    return {name: recorded.get(name, Revision()).advance_to(content) for name, content in files.items()}


def format_revisions(revisions: Mapping[str, Revision]) -> bytes:
    return json.dumps(revisions, indent=1).encode()
