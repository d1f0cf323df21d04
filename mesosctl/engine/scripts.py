"""Reads and runs the small sh programs that ask a host something.

The programs are `*.sh` files next to the modules that use them; they print their lines with `tell KEY VALUE`.
"""

from __future__ import annotations

import functools
import importlib.resources
import secrets
import shlex
from collections.abc import Callable, Mapping, Sequence
from typing import TypeVar

from mesosctl.engine.failure_causes import lost
from mesosctl.facts.answer import PrintedValues
from mesosctl.resources.program import assemble

TELL = """tell() { printf '%s %s %s\\n' "$n" "$1" "$2"; }\n"""

Kind = TypeVar("Kind", bound=PrintedValues)


def script(name: str, variables: Mapping[str, str]) -> str:
    """The text of a program, by its path in the package, preceded by its variables."""
    head = "".join(f"{key}={shlex.quote(value)}\n" for key, value in variables.items())
    return head + _text(name)


@functools.cache
def _text(name: str) -> str:
    return importlib.resources.files("mesosctl").joinpath(name).read_text()


def answer_to(
    steps: Sequence[str],
    host: str,
    execute: Callable[[str, Callable[[str], None]], object],
    answer_of: Callable[[str], Kind],
) -> Kind:
    """Run the steps as one program. `answer_of` makes an empty answer for a nonce. Raises TransportError."""
    nonce = secrets.token_hex(8)
    answer = answer_of(nonce)
    execute(assemble([TELL, *steps], nonce=nonce, write=False), answer.line)
    if not answer.complete:
        raise lost(host)
    return answer
