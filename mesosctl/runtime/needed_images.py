"""The messages by which an agent asks a framework which Docker images it still needs, before removing any.

Only frameworks that have `LABEL` in their FrameworkInfo are asked, such as Marathon. The question and the answer are
both an `ImageList` in JSON. They travel through the master as ordinary framework messages, in which the agent poses as
`EXECUTOR_ID`, an executor that does not exist.
"""

from __future__ import annotations

import msgspec
from msgspec import field

from mesosctl.runtime.protocol.basics import ExecutorID, Label
from mesosctl.runtime.protocol.cluster import FrameworkInfo

EXECUTOR_ID = ExecutorID("mesosctl.needed-images")
LABEL = Label("mesosctl.needed-images", "1")


class ImageList(msgspec.Struct, frozen=True):
    """The images that the agent asks about or, in an answer, those that are needed.

    Each image has the name by which tasks refer to it.
    """

    question: str = field(name="question")
    """The id of the question. The answer repeats it, so that a late answer is not mistaken for the answer to the next
    question.
    """
    images: frozenset[str] = field(name="images")


def can_be_asked(framework: FrameworkInfo) -> bool:
    """Check whether a framework answers questions about images."""
    return framework.labels is not None and LABEL in framework.labels.labels


def decode_image_list(data: bytes) -> ImageList | None:
    """Return the question or answer in a message, or None if the message is malformed."""
    try:
        return msgspec.json.decode(data, type=ImageList)
    except msgspec.MsgspecError:
        return None
