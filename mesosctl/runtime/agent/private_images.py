"""Remembers the images that were pulled with a login that a task brought along (`--private_images`).

The engine gives a cached image to anybody. So every other group has to pull such an image once itself, which makes the
registry check its login. That downloads no layer again.
"""

from __future__ import annotations

from contextlib import suppress
from pathlib import Path

import msgspec

from mesosctl.runtime.agent.checkpoint import META
from mesosctl.runtime.atomic_files import write_durably

RECORD = f"{META}/images.private"


class PrivateImages:
    """Images are named by the engine's id, owners as by `shares.owner_of`."""

    def __init__(self, work_dir: str) -> None:
        self._path = Path(work_dir, RECORD)
        self._groups: dict[str, set[str]] = {}
        """By image, the groups that the registry has given it to."""
        with suppress(OSError, msgspec.MsgspecError):
            self._groups = msgspec.json.decode(self._path.read_bytes(), type=dict[str, set[str]])

    def may_use(self, image: str, owner: str) -> bool:
        return image not in self._groups or _group_of(owner) in self._groups[image]

    def admit(self, image: str, owner: str, *, was_cached: bool) -> None:
        """Note a pull with a task's login. An image that everybody could use before stays theirs. Raises OSError."""
        if image in self._groups or not was_cached:
            self._groups.setdefault(image, set()).add(_group_of(owner))
            write_durably(self._path, msgspec.json.encode(self._groups))

    def publish(self, image: str) -> None:
        """Note a pull with the agent's login or none, which every task could repeat. Raises OSError."""
        if self._groups.pop(image, None):
            write_durably(self._path, msgspec.json.encode(self._groups))


def _group_of(owner: str) -> str:
    """Return the top-level group of an app. An app outside the groups, or a framework, is a group of its own."""
    return owner.strip("/").partition("/")[0]
