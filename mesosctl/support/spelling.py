"""Suggests a known name for a mistyped one.

Users follow a suggestion without much thought. A name that merely looks similar, such as `web1` for `web2`, would make
them change something that they did not mean.
"""

import re
from collections.abc import Iterable
lazy import difflib


def find_near_names(typed: str, names: Iterable[str], *, cutoff: float = 0.6) -> list[str]:
    """Return a list with the name that is most like `typed`, or an empty list if none is as similar as `cutoff`.

    A name with other numbers is left out, because numbers are what tells hosts and apps of one kind apart.
    """
    numbers = re.findall("[1-9][0-9]*", typed)
    candidates = [name for name in names if re.findall("[1-9][0-9]*", name) == numbers]
    return difflib.get_close_matches(typed, candidates, n=1, cutoff=cutoff)
