"""The commands `mesosctl job run`, `job stop` and `job logs`, which start and stop a job, and print its output.

`job run` either starts a stored job, or creates a temporary job from `--cmd`, `--image` and `--app`.

These commands never ask for confirmation, but `ignored_yes_option` lets a script pass `--yes` anyway.
"""

import os
import stat
import struct
from contextlib import nullcontext, suppress
from functools import partial
lazy import fcntl
lazy import termios

import click

from mesosctl.apps.definitions.jobs import job_id
from mesosctl.apps.definitions.one_off_jobs import DEFAULT_CPUS, DEFAULT_MEM, MIN_CPUS, MIN_MEM, OneOffTask
from mesosctl.apps.inspection.connection import ClusterConnection
from mesosctl.apps.inspection.job_runs import copy_output
from mesosctl.apps.inspection.log_selection import LogSelection
from mesosctl.apps.operations.job_run import RunJob
from mesosctl.apps.operations.job_stop import StopJob
from mesosctl.cli.common import dry_run_option, ignored_yes_option, quiet_option, treat_termination_as_interrupt
from mesosctl.cli.connection import complete_id, connection_options
from mesosctl.cli.envelope import with_output_document
from mesosctl.cli.log_options import since_option, timestamps_option, until_option
from mesosctl.cli.output.job_runs import RunJobView, StopJobView, show_remark, write_output
from mesosctl.cli.perform import perform_on_marathon
from mesosctl.errors import ExitCode, UsageError

_SECONDS = click.FloatRange(min=0.1)
_MAX_TIMEOUT_SECONDS = 10**9


@click.command(short_help="Run a job now, and show its output.")
@with_output_document("job run")
@click.argument("id", required=False)
@click.option("--cmd", metavar="COMMAND", help="Run this shell command instead of a stored job.")
@click.option("--image", metavar="IMAGE", help="Run this Docker image instead of a stored job.")
@click.option(
    "--app",
    metavar="ID",
    shell_complete=complete_id,
    help="Run --cmd with this app's image, variables and secrets. --image replaces the image.",
)
@click.option(
    "--cpus",
    type=click.FloatRange(min=MIN_CPUS),
    metavar="N",
    help=f"CPUs to reserve for --cmd or --image. Default: those of --app, or {DEFAULT_CPUS}.",
)
@click.option(
    "--mem",
    type=click.FloatRange(min=MIN_MEM),
    metavar="MB",
    help=f"Memory for --cmd or --image, in MB. Default: that of --app, or {DEFAULT_MEM:g}.",
)
@click.option(
    "--timeout", type=_SECONDS, metavar="SECONDS", help="Stop the run and fail if it has not finished after this time."
)
@click.option(
    "--wait/--no-wait",
    default=True,
    show_default=True,
    help="Show the output of a stored job, and wait until its run ends.",
)
@click.option("-q", "--quiet", is_flag=True, help="Print only the job's output, and errors.")
@dry_run_option
@connection_options
@ignored_yes_option
def run(
    id: str | None,
    cmd: str | None,
    image: str | None,
    app: str | None,
    cpus: float | None,
    mem: float | None,
    timeout: float | None,
    wait: bool,
    quiet: bool,
    dry_run: bool,
    connection: ClusterConnection,
) -> ExitCode:
    """Run a job now, and show its output.

    ID is a job that you created with `job apply`. To run something only once, pass --cmd or --image instead. mesosctl
    then creates a temporary job, and removes it afterwards.

    With --app, the command runs in a new task with the settings of that app, as a database migration needs. It does not
    get the app's volumes or ports. You need the right to deploy the app.

    Ctrl-C stops the run. mesosctl exits with the job's exit code, or with 1 if the run fails without an exit code.

    \b
    Examples:
      mesosctl job run shop.dump
      mesosctl job run --cmd 'df -h'
      mesosctl job run --app /shop/web --cmd './migrate'
    """
    if app is not None and (id or not cmd):
        raise UsageError("--app needs an app's id and --cmd, and no job's id", fix="write: --app APP --cmd COMMAND")
    has_id, has_own_program = bool(id), bool(cmd or image)
    if has_id == has_own_program:  # both or neither
        raise UsageError("pass either the id of a job, or --cmd or --image", fix="see: mesosctl job list")
    if id and (cpus or mem):
        raise UsageError("--cpus and --mem work only with --cmd or --image", fix="change the job's definition")
    if not id and not wait:
        raise UsageError("--no-wait works only with a stored job", fix="store it with `mesosctl job apply`")
    if timeout and not timeout <= _MAX_TIMEOUT_SECONDS:  # This also catches "nan".
        raise UsageError(f"--timeout must be at most {_MAX_TIMEOUT_SECONDS} seconds", fix="omit it for no limit")
    if timeout and not wait:
        raise UsageError("--timeout and --no-wait cannot be combined", fix="set run.timeoutSeconds in the job instead")

    job = job_id(id) if id else OneOffTask(cmd=cmd, image=image, app=app, cpus=cpus, mem=mem)
    operation = RunJob(job=job, write=write_output, wait=wait, timeout=timeout)
    view = RunJobView(quiet=quiet, has_input=_has_unread_input)

    treat_termination_as_interrupt()
    code = perform_on_marathon(operation, view, connection, dry_run=dry_run, quiet=quiet)

    # If the run has failed, `view.failed` holds its status. Exit with the job's own exit code. That code may be any
    # number, so it cannot be returned as an `ExitCode`.
    if view.failed:
        raise click.exceptions.Exit(view.failed.exit_code or ExitCode.FAILED)
    return code


def _has_unread_input() -> bool:
    """Return whether a pipe or a file on standard input has data, without taking that data away from a script."""
    try:
        mode = os.fstat(0).st_mode
        if not (stat.S_ISFIFO(mode) or stat.S_ISREG(mode)):
            return False
        (size,) = struct.unpack("i", fcntl.ioctl(0, termios.FIONREAD, bytes(4)))
    except OSError:
        return False
    return bool(size)


@click.command(short_help="Stop a job's active runs.")
@with_output_document("job stop")
@click.argument("id")
@click.argument("run_id", metavar="[RUN]", required=False)
@click.option("--wait/--no-wait", default=True, show_default=True, help="Wait until the runs have ended.")
@click.option(
    "--timeout", type=_SECONDS, default=600.0, show_default=True, metavar="SECONDS", help="How long to wait for that."
)
@quiet_option
@dry_run_option
@connection_options
@ignored_yes_option
def stop(
    id: str, run_id: str | None, wait: bool, timeout: float, quiet: bool, dry_run: bool, connection: ClusterConnection
) -> ExitCode:
    """Stop a job's active runs.

    With RUN, only that run is stopped. A stopped run counts as failed, and is not retried. The job and its schedule
    stay as they are.

    A run on an unreachable agent ends at once. Its command may still be running, and is killed when the agent returns.

    \b
    Example:
      mesosctl job stop shop.dump
    """
    operation = StopJob(id=job_id(id), run_id=run_id, wait=wait, timeout=timeout)
    return perform_on_marathon(operation, StopJobView(quiet=quiet), connection, dry_run=dry_run, quiet=quiet)


@click.command(short_help="Show the output of a job's run.")
@click.argument("id")
@click.argument("run_id", metavar="[RUN]", required=False)
@click.option(
    "-f", "--follow", is_flag=True, help="Keep printing new output until the run ends. Ctrl-C does not stop the run."
)
@click.option(
    "-n",
    "--lines",
    "--tail",
    "lines",
    type=click.IntRange(min=0),
    metavar="N",
    help="Show only this many lines from the end of each log.",
)
@since_option
@until_option
@timestamps_option
@connection_options
def logs(
    id: str,
    run_id: str | None,
    follow: bool,
    lines: int | None,
    since: str | None,
    until: str | None,
    timestamps: bool,
    connection: ClusterConnection,
) -> None:
    """Show the output of a job's run.

    Without RUN, the last run is shown. `mesosctl job history` lists the ids of the others. What the job wrote to
    standard output is printed to standard output, and what it wrote to standard error is printed to standard error.

    With --since, --until or --timestamps, the two are merged by time. With --since or --until and no RUN, all runs in
    that period are shown, one after another.

    \b
    Example:
      mesosctl job logs shop.dump
    """
    id = job_id(id)
    selection = LogSelection(lines=lines, since=since, until=until, timestamps=timestamps)
    print_notice = partial(show_remark, id)  # for mesosctl's own messages about the job, on standard error

    # Ctrl-C is the normal way to stop following.
    with suppress(KeyboardInterrupt) if follow else nullcontext():
        copy_output(connection, id, run_id, follow=follow, selection=selection, write=write_output, tell=print_notice)
