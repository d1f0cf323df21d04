"""The runtime's libraries for the Python of a lab's hosts. They are downloaded once, into the user's cache."""

import functools
import platform
from pathlib import Path

from mesosctl.distribution import library_cache
from mesosctl.model.distribution import Platform

DEBIAN_12 = Platform(
    interpreter="/usr/bin/python3.11", python=(3, 11), architecture=platform.machine(), libc="glibc 2.36"
)


@functools.cache
def ensure_cached() -> Path:
    """Return the cache's file. A test's control machine may be unable to download it, for lack of DNS or a route."""
    library_cache.ensure_libraries(DEBIAN_12)
    return library_cache.locate_libraries(DEBIAN_12)
