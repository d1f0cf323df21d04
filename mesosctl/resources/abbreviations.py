"""Replaces the long texts of a dry run with their checksums.

Some texts list all hosts, such as the block in /etc/hosts. If each host were sent them, the traffic of a `plan` would
grow with the square of the cluster's size. On the host, `is_same_text` (blocks.sh) accepts a text or its abbreviation.
"""

import functools
import hashlib

LONGEST_SENT_TEXT = 1024
"""Up to this many characters, sending a text is cheaper than starting `sha256sum` on the host."""


@functools.lru_cache(maxsize=64)  # most long texts are the same on all hosts
def abbreviate(text: str) -> str:
    """Return a short line with which a host can recognize the text."""
    return f"mesosctl-sha256 {hashlib.sha256(text.encode()).hexdigest()}"
