"""Runs small read-only programs on the hosts, and reads their answers: keyed lines `NONCE KEY VALUE`."""

from __future__ import annotations

from collections.abc import Callable, Sequence
from functools import partial

from mesosctl.engine.run import Run
from mesosctl.engine.scripts import Kind, answer_to
from mesosctl.facts.answer import PrintedValues
from mesosctl.model import Host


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
    return answer_to([body], host.name, partial(run.connection(host).run, timeout=timeout), answer_of)
