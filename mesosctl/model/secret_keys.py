"""The keys with which Marathon encrypts the secrets of apps, and the format of the file that holds them, one a line.

The file exists in several copies: on hosts, on the machines that run mesosctl, and in backups. Copies are merged by
taking all keys of each, so a secret stays readable even if one copy lacks its key. A key begins with the time of its
creation, so sorting puts the oldest key first. Marathon encrypts with that first key.
"""

import re
from collections.abc import Iterable

SecretKeys = tuple[str, ...]

FILE = "secret-keys"
"""The name of the file that holds the keys."""
KEY = re.compile(r"\d{8}T\d{6}Z-secret:[\w-]{43}", re.ASCII)
"""The form of a key: the time of its creation, `-secret:`, and the key itself in base64.

mesosctl masks whatever follows `secret:` in its output. So even a key that this machine does not know is never printed.
"""


def parse_keys(content: bytes) -> SecretKeys:
    """Return the keys in a file's content, the oldest first. Damaged keys are skipped."""
    return merge_keys(filter(KEY.fullmatch, content.decode(errors="replace").split()))


def merge_keys(*copies: Iterable[str]) -> SecretKeys:
    """Return all distinct keys of these copies, the oldest first."""
    return tuple(sorted({key for copy in copies for key in copy}))


def format_keys(keys: SecretKeys) -> str:
    return "".join(f"{key}\n" for key in keys)
