"""Runs small read-only shell scripts on the hosts of a run, and returns what they print.

A script reports values with `tell KEY VALUE`, which prints the line `NONCE KEY VALUE`. The random nonce separates these
lines from any other output. A `PrintedValues` collects them by key.
"""

from collections.abc import Callable, Sequence
from functools import partial

from mesosctl.engine.failure_causes import to_host_failure
from mesosctl.engine.run import Run
from mesosctl.engine.scripts import run_query
from mesosctl.facts.answer import PrintedValues
from mesosctl.model import Host
from mesosctl.model.report import HostFailure
from mesosctl.transport import TransportError


def ask(
    run: Run, stage: str, body: Callable[[Host], str], *, hosts: Sequence[Host] | None = None, shown: bool = True
) -> dict[str, PrintedValues]:
    """Run the script that `body` returns for each host, in parallel, and return the printed values by host name.

    By default all hosts that have not failed are asked. A host that fails now is dropped from the run, and has no entry
    in the result. If `shown` is false, the stage is neither displayed nor timed.
    """
    answers: dict[str, PrintedValues] = {}

    def work(host: Host) -> None:
        answers[host.name] = ask_one(run, host, body(host), PrintedValues, timeout=run.options.host_timeout)

    run.on_hosts(stage, run.alive if hosts is None else hosts, work, shown=shown)
    return answers


def ask_without_failing(
    run: Run, hosts: Sequence[Host], body: Callable[[Host], str]
) -> tuple[dict[str, PrintedValues], dict[str, HostFailure]]:
    """Run scripts like `ask`, and return the answers and the failures by host name.

    The run's report and the progress display are left alone, and the hosts need not belong to the run. After a lost
    connection, a host gets one new login and the same script again.
    """
    answers: dict[str, PrintedValues] = {}
    failures: dict[str, HostFailure] = {}

    def work(host: Host) -> None:
        try:
            answers[host.name] = ask_one(run, host, body(host), PrintedValues, timeout=run.options.step_timeout)
        except TransportError as error:
            failures[host.name] = to_host_failure(error, run.mask)

    run.on_hosts("", hosts, work, shown=False)
    lost = [host for host in hosts if host.name in failures and failures[host.name].cause == "connection-lost"]
    run.on_hosts("", lost, work, shown=False)
    return answers, {name: failure for name, failure in failures.items() if name not in answers}


def ask_one[ValueCollector: PrintedValues](
    run: Run, host: Host, script: str, make_collector: Callable[[str], ValueCollector], *, timeout: float
) -> ValueCollector:
    """Run a script on one host, and return what it printed. Raises TransportError.

    `make_collector` gets the nonce, and returns the object that collects the lines. It is usually `PrintedValues`.
    """
    return run_query([script], host.name, partial(run.connection(host).run, timeout=timeout), make_collector)
