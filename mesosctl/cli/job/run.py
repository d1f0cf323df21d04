"""`mesosctl job run` and `mesosctl job logs`."""

from __future__ import annotations

import signal
from contextlib import suppress
from typing import Any

import click

from mesosctl.cli import outcome
from mesosctl.cli.app_connection import Site, connection_options
from mesosctl.cli.common import dry_run_option, would
from mesosctl.cli.layout import say
from mesosctl.clients.errors import NotFound
from mesosctl.clients.jobs import JobClient, job_id, one_off, runs_of
from mesosctl.errors import ExitCode, MesosctlError, UsageError
from mesosctl.inspection.apps.job_output import RunOutput

_CPUS, _MEM = 0.1, 128.0


@click.command(short_help="Run a job, a command or an image now, and exit with its exit code.")
@outcome.documented("job run")
@click.argument("id", required=False)
@click.option("--cmd", metavar="COMMAND", help="Run this shell command instead of a stored job.")
@click.option("--image", metavar="IMAGE", help="Run this Docker image instead of a stored job.")
@click.option("--cpus", type=click.FloatRange(min=0.01), metavar="N", help=f"For --cmd or --image. Default: {_CPUS}.")
@click.option("--mem", type=click.FloatRange(min=32), metavar="MB", help=f"For --cmd or --image. Default: {_MEM:g}.")
@click.option("--wait/--no-wait", default=True, show_default=True, help="Follow a stored job's run to its end.")
@click.option("-q", "--quiet", is_flag=True, help="Print only the job's output, and errors.")
@dry_run_option
@connection_options
def run(
    id: str | None,
    cmd: str | None,
    image: str | None,
    cpus: float | None,
    mem: float | None,
    wait: bool,
    quiet: bool,
    dry_run: bool,
    site: Site,
) -> ExitCode:
    """Run a stored job now, or a command or an image once.

    Streams the output and exits with the job's exit code, or with 1 if the run fails without one. Ctrl-C stops the run.
    The job for --cmd or --image is removed afterwards.
    """
    if bool(id) == bool(cmd or image):
        raise UsageError("pass either the id of a job, or --cmd or --image", fix="see: mesosctl job list")
    if id and (cpus or mem):
        raise UsageError("--cpus and --mem work only with --cmd or --image", fix="change the job's definition")
    if not id and not wait:
        raise UsageError("--no-wait works only with a stored job", fix="store it with `mesosctl job apply`")
    jobs = JobClient(site.marathon)
    if not quiet:
        site.announce()
    job = jobs.job(job_id(id)) if id else one_off(cmd, image, cpus or _CPUS, mem or _MEM, jobs.deploy_group())
    site.refuse_images([{"id": job["id"], "container": job["run"]}])
    outcome.note(id=job["id"], run=None)
    if dry_run:
        if not id:
            jobs.put(job, exists=False, dry_run=True)
        return would(f"run {job['id'] if id else cmd or image}")
    for number in (signal.SIGTERM, signal.SIGHUP):
        if signal.getsignal(number) is signal.SIG_DFL:  # not under nohup
            signal.signal(number, signal.default_int_handler)
    if id:
        return _run(jobs, job["id"], wait, quiet)
    try:
        jobs.put(job, exists=False)
        return _run(jobs, job["id"], wait, quiet)
    finally:
        with suppress(MesosctlError):  # Marathon removes it later
            jobs.destroy(job["id"], stop_runs=True)


def _run(jobs: JobClient, id: str, wait: bool, quiet: bool) -> ExitCode:
    def tell(text: str) -> None:
        if not quiet:
            say(f"{id}: {text}", err=True)

    output, run = RunOutput(jobs, id, _write, tell), jobs.start(id)
    try:
        outcome.note(run=run)
        tell(f"run {run['id']} started")
        if not wait:
            return ExitCode.OK
        run = output.follow(run["id"])
    except KeyboardInterrupt:
        with suppress(NotFound):  # it has just ended
            jobs.stop(id, run["id"])
        outcome.note(run=output.follow(run["id"]))
        raise
    outcome.note(run=run)
    return _exit(run)


def _exit(run: dict[str, Any]) -> ExitCode:
    if run["status"] == "SUCCESS":
        return ExitCode.OK
    say(f"mesosctl: run {run['id']} of {run['jobId']} failed: {run['message']}", err=True)
    raise click.exceptions.Exit(run["exitCode"] or ExitCode.FAILED)


@click.command(short_help="Show the output of a job's last run, or of another one.")
@click.argument("id")
@click.argument("run_id", metavar="[RUN]", required=False)
@click.option("-f", "--follow", is_flag=True, help="Follow the run to its end. Ctrl-C leaves it running.")
@click.option("-n", "--lines", type=click.IntRange(min=0), metavar="N", help="Show only the last lines of each file.")
@connection_options
def logs(id: str, run_id: str | None, follow: bool, lines: int | None, site: Site) -> None:
    """Show the output of a job's last run, or of a run from `job history`.

    Its standard output goes to standard output, its standard error to standard error.
    """
    jobs, id = JobClient(site.marathon), job_id(id)
    runs = [run for run in runs_of(jobs.job(id, "activeRuns", "history")) if run["id"] and run_id in (None, run["id"])]
    runs = [run for run in runs if run["tasks"] or (follow and not run["finishedAt"])]
    if not runs:
        what = f"{id} has no output for run {run_id}" if run_id else f"{id} has no output yet: no run has been launched"
        raise MesosctlError(what, fix=f"see: {site.command(f'history {id}', 'job')}")
    output = RunOutput(jobs, id, _write, lambda text: say(f"{id}: {text}", err=True), lines)
    if follow:
        with suppress(KeyboardInterrupt):
            output.follow(runs[-1]["id"])
    else:
        output.copy(runs[-1]["tasks"][-1])


def _write(stream: str, text: str) -> None:
    click.echo(text, nl=False, err=stream == "stderr")
