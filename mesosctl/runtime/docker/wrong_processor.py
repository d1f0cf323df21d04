"""Recognises a container that has failed because its image was built for another processor.

An image's declared architecture alone proves nothing: the host may emulate that processor or run its 32-bit programs,
and cross-compiled images often declare the wrong one. So every image is tried, and only its failure is explained.
"""

from __future__ import annotations

import asyncio
import os
from contextlib import suppress

from mesosctl.runtime.docker.answers import ImageSummary
from mesosctl.runtime.docker.engine import Engine, EngineError, Json

_MACHINE = os.uname().machine
HOST_ARCHITECTURE = {"x86_64": "amd64", "aarch64": "arm64"}.get(_MACHINE, _MACHINE)
"""This host's processor, as Docker calls it."""
_EXEC_FAILED = frozenset({1, 126, 255})
"""The exit codes of runc, Docker's init and shells for a program that the kernel cannot execute."""
_ANSWER_SECONDS = 5.0


def is_foreign(image: ImageSummary) -> bool:
    """Return whether an image declares another processor than this host's."""
    return image.architecture not in ("", HOST_ARCHITECTURE)


async def find_unrunnable_image(engine: Engine, details: Json) -> ImageSummary | None:
    """Return the image of an exited container, if it is foreign and the kernel could not execute its program.

    `details` is from `docker inspect`. The result is also None if the engine cannot tell.
    """
    if (details.get("State") or {}).get("ExitCode") not in _EXEC_FAILED:
        return None

    with suppress(EngineError, TimeoutError):
        async with asyncio.timeout(_ANSWER_SECONDS):
            image = await engine.inspect_image(details["Image"])
            if image and is_foreign(image):
                output = await engine.read_last_output(details["Id"])
                return image if b"exec format error" in output.lower() else None
    return None


def describe_wrong_processor(image: ImageSummary) -> str:
    return (
        f"the image is for {image.architecture}, but the host's processor is {HOST_ARCHITECTURE}; "
        f"build it with --platform linux/{HOST_ARCHITECTURE}"
    )
