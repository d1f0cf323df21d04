"""Keeps a Marathon group from using a private Docker image that only another group may pull (`--private_images`).

An image is private if it was pulled with registry credentials from a task's own definition. Docker itself gives a
cached image to anybody. So the agent records which top-level groups have pulled each private image. Any other group
must pull the image once before using it. That pull lets the registry check the group's credentials, and downloads no
layer again.
"""

from __future__ import annotations

from pathlib import Path

import msgspec

from mesosctl.runtime.agent.checkpoint import META, read_or_empty
from mesosctl.runtime.atomic_files import write_durably

RECORD_FILE = f"{META}/images.private"


class PrivateImages:
    """The list of private images, which is stored in a file.

    In the methods, `image` is the engine's image id. `owner` is the id of the Marathon app, pod or job that needs the
    image, or else the id of the task's framework.
    """

    def __init__(self, work_dir: str) -> None:
        self._path = Path(work_dir, RECORD_FILE)
        self._groups = read_or_empty(self._path, dict[str, set[str]])
        """For each private image, the groups that the registry has allowed to pull it."""

    def may_use(self, image: str, owner: str) -> bool:
        return image not in self._groups or _group_of(owner) in self._groups[image]

    def record_private_pull(self, image: str, owner: str, *, was_cached: bool) -> None:
        """Record that `owner` has pulled an image with its task's own credentials. Raises OSError.

        `was_cached` says whether the engine had the image before. If it did, and everybody may use the image, that does
        not change.
        """
        if image in self._groups or not was_cached:
            self._groups.setdefault(image, set()).add(_group_of(owner))
            write_durably(self._path, msgspec.json.encode(self._groups))

    def record_public_pull(self, image: str) -> None:
        """Let everybody use an image, because it was pulled with the agent's credentials or without any.

        Any task could repeat such a pull. Raises OSError.
        """
        if self._groups.pop(image, None):
            write_durably(self._path, msgspec.json.encode(self._groups))


def _group_of(owner: str) -> str:
    """Return the top-level group of an app, such as `shop` for `/shop/web/api`.

    An app that is in no group counts as a group of its own, and so does a framework.
    """
    return owner.strip("/").partition("/")[0]
