"""Runs small read-only shell scripts on the hosts of a run, and returns what they print.

A script reports values with `tell KEY VALUE`, which prints the line `NONCE KEY VALUE`. The random nonce separates these
lines from any other output. A `PrintedValues` collects them by key.
"""

from __future__ import annotations

from collections.abc import Callable, Sequence
from functools import partial

from mesosctl.engine.run import Run
from mesosctl.engine.scripts import ValueCollector, run_query
from mesosctl.facts.answer import PrintedValues
from mesosctl.model import Host


def ask(
    run: Run, stage: str, body: Callable[[Host], str], *, hosts: Sequence[Host] | None = None
) -> dict[str, PrintedValues]:
    """Run the script that `body` returns for each host, in parallel, and return the printed values by host name.

    By default all hosts that have not failed are asked. A host that fails now is dropped from the run, and has no entry
    in the result.
    """
    answers: dict[str, PrintedValues] = {}

    def work(host: Host) -> None:
        answers[host.name] = ask_one(run, host, body(host), PrintedValues, timeout=run.options.host_timeout)

    run.on_hosts(stage, run.alive if hosts is None else hosts, work)
    return answers


def ask_one(
    run: Run, host: Host, script: str, make_collector: Callable[[str], ValueCollector], *, timeout: float
) -> ValueCollector:
    """Run a script on one host, and return what it printed. Raises TransportError.

    `make_collector` gets the nonce, and returns the object that collects the lines. It is usually `PrintedValues`.
    """
    return run_query([script], host.name, partial(run.connection(host).run, timeout=timeout), make_collector)
