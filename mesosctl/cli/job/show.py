"""The commands `mesosctl job list`, `job show` and `job history`, which show Marathon's jobs and their runs.

They change nothing. `apps/inspection/job_runs.py` fetches the data, and `cli/output/job_runs.py` formats it.
"""

import click

from mesosctl.apps.definitions.jobs import job_id
from mesosctl.apps.inspection.connection import ClusterConnection
from mesosctl.apps.inspection.job_runs import fetch_job_with_runs, list_jobs
from mesosctl.cli.common import output_option
from mesosctl.cli.connection import connection_options
from mesosctl.cli.output.job_runs import (
    build_history_document,
    build_job_document,
    build_jobs_document,
    show_history,
    show_job,
    show_jobs,
)
from mesosctl.cli.screen import render


@click.command("list")
@output_option
@connection_options
def list_(output: str, connection: ClusterConnection) -> None:
    """List the jobs with their next run and their last result."""
    jobs = list_jobs(connection)
    render(jobs, output, text=show_jobs, document=build_jobs_document)


@click.command(short_help="Show a job's schedule, state and definition.")
@click.argument("id")
@output_option
@connection_options
def show(id: str, output: str, connection: ClusterConnection) -> None:
    """Show a job's schedule, state and definition.

    The state is the job's active runs and its last result. `mesosctl job apply` accepts the output of `--output yaml`.

    \b
    Example:
      mesosctl job show shop.dump
    """
    job = fetch_job_with_runs(connection, job_id(id))
    render(job, output, text=show_job, document=build_job_document)


@click.command(short_help="Show a job's active, finished and missed runs.")
@click.argument("id")
@output_option
@connection_options
def history(id: str, output: str, connection: ClusterConnection) -> None:
    """Show a job's active, finished and missed runs.

    The list has the active runs, and the last ten successful, failed and missed runs. The oldest come first.

    \b
    Example:
      mesosctl job history shop.dump
    """
    job = fetch_job_with_runs(connection, job_id(id))
    render(job, output, text=show_history, document=build_history_document)
