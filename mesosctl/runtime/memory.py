"""Makes a server return memory to the system after a large request or response."""

from __future__ import annotations

import asyncio
import ctypes
import gc

_M_TRIM_THRESHOLD, _M_MMAP_THRESHOLD = -1, -3
"""The numbers of two parameters of glibc's `mallopt`."""
_OWN_MAPPING_BYTES = 2**18 + 2**12
"""A block of this size gets a mapping of its own. asyncio allocates 256 KiB for each read, which must stay cheap."""
_SPARE_HEAP_BYTES = 2**22
_COLLECT_AFTER_BYTES = 2**21
_uncollected_bytes = 0


def return_large_blocks() -> None:
    """Have the C library return each large block of memory to the system when it is freed.

    By default, glibc does so only until it has seen such a block freed. Then it keeps blocks of up to 32 MiB for reuse.
    """
    if mallopt := getattr(ctypes.CDLL(None), "mallopt", None):  # other C libraries need no such setting
        mallopt(_M_MMAP_THRESHOLD, _OWN_MAPPING_BYTES)
        mallopt(_M_TRIM_THRESHOLD, _SPARE_HEAP_BYTES)


def collect_garbage_soon(size: int) -> None:
    """Note that `size` bytes of input may have become garbage, and collect it once that adds up to a few megabytes.

    Python starts a collection after a number of new objects, so it would not notice a few huge strings.
    """
    global _uncollected_bytes
    _uncollected_bytes += size
    if _uncollected_bytes >= _COLLECT_AFTER_BYTES:
        _uncollected_bytes = 0
        asyncio.get_running_loop().call_later(0.1, gc.collect)  # by then the request has been answered
