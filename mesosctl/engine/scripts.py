"""Reads the small sh programs that ask hosts something.

The programs are `*.sh` files next to the modules that use them; they print their lines with `tell KEY VALUE`.
"""

from __future__ import annotations

import functools
import importlib.resources
import shlex
from collections.abc import Mapping

TELL = """tell() { printf '%s %s %s\\n' "$n" "$1" "$2"; }\n"""


def script(name: str, variables: Mapping[str, str]) -> str:
    """The text of a program, by its path in the package, preceded by its variables."""
    head = "".join(f"{key}={shlex.quote(value)}\n" for key, value in variables.items())
    return head + _text(name)


@functools.cache
def _text(name: str) -> str:
    return importlib.resources.files("mesosctl").joinpath(name).read_text()
