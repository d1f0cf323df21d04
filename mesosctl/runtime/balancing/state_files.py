"""Helpers for the JSON files that two services keep on their host: the ingress, and the service for DNS names.

Each service writes a status file for other programs to read. Each also stores the last answer that it got from
Marathon, and reads that answer back after a restart.
"""

from __future__ import annotations

import contextlib
import logging
from pathlib import Path
from typing import TypeVar

import msgspec

from mesosctl.runtime.atomic_files import write_atomically

log = logging.getLogger(__name__)

T = TypeVar("T")

STATUS_FILE = "status.json"
"""The name of the status file in the service's `run_dir`. `mesosctl status` reads it."""
FRESH_ANSWER_SECONDS = 3
"""How long a restarted controller waits for Marathon before it uses its stored answer.

The stored answer may be older than what the running programs serve.
"""


class StatusWriter:
    """Writes JSON files for other programs to read. A file is rewritten only when its content has changed."""

    def __init__(self) -> None:
        self._written: dict[str, bytes] = {}

    def write(self, run_dir: str, name: str, document: object) -> None:
        if (content := msgspec.json.encode(document)) != self._written.get(name):
            with contextlib.suppress(OSError):  # a full disk must not end the service
                write_atomically(Path(run_dir, name), content + b"\n")
                self._written[name] = content


def read_stored(file: Path, kind: type[T], what: str) -> T | None:
    """Return the content of a file that the service stored earlier, or None if it is missing or unreadable.

    The content is decoded as the type `kind`. An unreadable file causes a warning, which uses `what` to describe the
    content.
    """
    try:
        return msgspec.json.decode(file.read_bytes(), type=kind)
    except FileNotFoundError:
        return None
    except (OSError, msgspec.MsgspecError) as error:
        log.warning("starting without %s, because %s cannot be read: %s", what, file, error)
        return None
