"""Runs an operator's own shell command on the hosts of a cluster, for `mesosctl exec`."""

import time
from collections.abc import Callable
from dataclasses import dataclass, field

from mesosctl.engine import audit
from mesosctl.engine.command import run_command
from mesosctl.engine.run import Run
from mesosctl.model import Host
from mesosctl.tasks.proxy.shells import PROFILE
from mesosctl.transport import TransportError

OnLine = Callable[[str, str], None]
"""A callback that gets a host's name and each line of output as it arrives. It runs in that host's thread."""

EXIT_STATUS = "exit-status"
"""The failure code in the report for a host whose command exited with a status other than 0."""


@dataclass(slots=True, kw_only=True)
class ExecResult:
    """The result of a command on one host."""

    host: str
    status: int | None = None
    """Exit status, or None if the command did not start or finish."""
    lines: list[str] = field(default_factory=list)
    """The lines of the command's output, with secrets masked."""


def execute(run: Run, command: str, on_line: OnLine) -> dict[str, ExecResult]:
    """Run a shell command on all selected hosts in parallel, and return each host's result by name.

    `run` holds the hosts, their SSH connections and the report. Standard output and standard error are merged. If the
    command exits with a status other than 0, the report lists the host as failed. The start and the end are written to
    the audit log. After Ctrl-C, the function marks the report as interrupted and returns the results so far.
    """
    results = {host.name: ExecResult(host=host.name) for host in run.hosts}
    error: BaseException | None = None

    # The host's own file supplies the proxy's variables, so the password is neither needed here nor sent.
    if run.cluster.proxy.configured and run.cluster.proxy.tools.profile:
        command = f"[ ! -r {PROFILE} ] || . {PROFILE}; {command}"

    def execute_on_host(host: Host) -> None:
        result = results[host.name]

        def handle_line(line: str) -> None:
            masked = run.mask(line)
            result.lines.append(masked)
            on_line(host.name, masked)

        connection, timeout = run.connection(host), run.options.host_timeout
        result.status = run_command(connection, host.name, command, handle_line, joined=True, timeout=timeout).status
        # `run.on_hosts` catches this error, and records the host as failed in the report.
        if result.status:
            raise TransportError(EXIT_STATUS, f"exited with status {result.status}", host=host.name)

    audit.record_begin(run.cluster, run.report, run.mask)
    started = time.monotonic()
    try:
        run.on_hosts("exec", run.alive, execute_on_host)
    except KeyboardInterrupt:
        run.report.interrupted = True
    except BaseException as problem:
        error = problem
        raise
    finally:
        run.report.seconds = time.monotonic() - started
        audit.record_end(run.cluster, run.report, run.mask, error)
    return results
