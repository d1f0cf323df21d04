"""Runs small read-only programs on the hosts, and reads their answers: keyed lines `NONCE KEY VALUE`.

The programs are `*.sh` files next to the modules that use them; they print their lines with `tell KEY VALUE`.
"""

from __future__ import annotations

import functools
import importlib.resources
import secrets
import shlex
from collections.abc import Callable, Mapping, Sequence
from typing import TYPE_CHECKING, TypeVar

from mesosctl.engine.failure_causes import lost
from mesosctl.facts.answer import PrintedValues
from mesosctl.model import Host
from mesosctl.resources.program import assemble

if TYPE_CHECKING:
    from mesosctl.engine.run import Run

TELL = """tell() { printf '%s %s %s\\n' "$n" "$1" "$2"; }\n"""


Kind = TypeVar("Kind", bound=PrintedValues)


def script(name: str, variables: Mapping[str, str]) -> str:
    """The text of a program, by its path in the package, preceded by its variables."""
    head = "".join(f"{key}={shlex.quote(value)}\n" for key, value in variables.items())
    return head + _text(name)


@functools.cache
def _text(name: str) -> str:
    return importlib.resources.files("mesosctl").joinpath(name).read_text()


def ask(
    run: Run, stage: str, body: Callable[[Host], str], *, hosts: Sequence[Host] | None = None
) -> dict[str, PrintedValues]:
    """Run a program on the run's hosts (or some of them), and return the answers by host. A host that fails drops out
    of the run."""
    answers: dict[str, PrintedValues] = {}

    def work(host: Host) -> None:
        answers[host.name] = ask_one(run, host, body(host), PrintedValues, timeout=run.options.host_timeout)

    run.on_hosts(stage, run.alive if hosts is None else hosts, work)
    return answers


def ask_one(run: Run, host: Host, body: str, answer_of: Callable[[str], Kind], *, timeout: float) -> Kind:
    """The answer of one host; `answer_of` makes an empty one for a nonce. Raises TransportError."""
    nonce = secrets.token_hex(8)
    answer = answer_of(nonce)
    run.connection(host).run(assemble([TELL, body], nonce=nonce, write=False), answer.line, timeout=timeout)
    if not answer.complete:
        raise lost(host.name)
    return answer
