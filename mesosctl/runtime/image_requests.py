"""How Marathon and an agent agree on the image behind a *moving tag*: `latest`, or no tag at all.

Marathon puts an `ImageRequest` into a label of the task. The agent puts a `UsedImage` into a label of the task's
statuses. Both are JSON. Other agents and frameworks ignore the labels.
"""

from __future__ import annotations

from enum import StrEnum
from typing import Annotated, TypeVar

import msgspec

from mesosctl.runtime.protocol.basics import Label, Labels
from mesosctl.runtime.task_labels import label_value

_KEY = "mesosctl.image"
_Hash = Annotated[str, msgspec.Meta(pattern=r"^(sha256:[0-9a-f]{64})?$")]


class ImageMode(StrEnum):
    CACHED = "cached"
    """Use the image that has the tag on the agent."""
    REFRESH = "refresh"
    """Pull the tag again. If that fails, prefer the requested image, unless an operator has pulled another."""
    PINNED = "pinned"
    """Use the requested image, wherever the tag points now."""
    KEEP = "keep"
    """Like PINNED, unless an operator has put another image under the tag, for example by loading a file."""


class UsedImage(msgspec.Struct, frozen=True, omit_defaults=True, kw_only=True):
    id: _Hash = ""
    """The engine's id of the image."""
    digest: _Hash = ""
    """The digest by which other agents can pull the image. It is empty unless the image came from a registry."""
    fingerprint: _Hash = ""
    """Identifies the build in either of Docker's image stores. Old records lack it."""
    problem: Annotated[str, msgspec.Meta(max_length=1000)] = ""
    """Why the agent had to use another image than it was asked to."""

    def is_same(self, other: UsedImage) -> bool:
        """Return whether both are the same build. Its variants for different processors share only their digest."""
        has_same_digest = bool(self.digest) and self.digest == other.digest
        has_same_content = bool(self.fingerprint) and self.fingerprint == other.fingerprint
        return self.id == other.id or has_same_digest or has_same_content


class ImageRequest(msgspec.Struct, frozen=True, omit_defaults=True, kw_only=True):
    mode: ImageMode
    image: UsedImage = UsedImage()
    release: str = ""
    """The same for all instances of one release, so that an agent asks the registry only once for them."""


_Content = TypeVar("_Content", ImageRequest, UsedImage)


def has_moving_tag(image: str) -> bool:
    last_part = image.rpartition("/")[2]
    return "@" not in image and (":" not in last_part or last_part.endswith(":latest"))


def with_image_label(labels: Labels | None, content: ImageRequest | UsedImage) -> Labels:
    others = (label for label in (labels.labels if labels else ()) if label.key != _KEY)
    return Labels((*others, Label(_KEY, msgspec.json.encode(content).decode())))


def read_image_label(labels: Labels | None, kind: type[_Content]) -> _Content | None:
    """Return the content of the label, or None if the label is missing or malformed."""
    text = label_value(labels, _KEY)
    try:
        return msgspec.json.decode(text, type=kind) if text else None
    except msgspec.MsgspecError:
        return None
