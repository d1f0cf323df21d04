"""Finds out whether this host can connect to a task. Marathon's health checks do not tell: they take another way."""

from __future__ import annotations

import asyncio
import os

TaskAddress = tuple[str, int]

_CONNECT_SECONDS = 2.0


async def connection_error(address: TaskAddress) -> str | None:
    try:
        async with asyncio.timeout(_CONNECT_SECONDS):
            _, writer = await asyncio.open_connection(*address)
    except TimeoutError:
        return "no answer"
    except OSError as error:
        return os.strerror(error.errno).lower() if error.errno else str(error)
    writer.close()
    return None
