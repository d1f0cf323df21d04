"""Files that hold what the code must produce. With GOLDEN=update in the environment a test rewrites its own."""

from __future__ import annotations

import os
from pathlib import Path

UPDATE = os.environ.get("GOLDEN") == "update"


def assert_same(text: str, file: Path) -> None:
    """Compare a text with the file that holds it."""
    if UPDATE:
        file.write_text(text)
    assert text == file.read_text(), f"{file.name}: CONTRIBUTING.md says how to update it"
