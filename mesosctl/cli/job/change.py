"""The commands `mesosctl job apply` and `mesosctl job destroy`, which change the jobs that Marathon stores.

The work is done in `apps/operations/jobs.py`, and `cli/output/jobs.py` prints the plans and results.
"""

import click

from mesosctl.apps.definitions.files import read_all
from mesosctl.apps.definitions.jobs import as_jobs, job_id
from mesosctl.apps.definitions.variables import Variables
from mesosctl.apps.inspection.connection import ClusterConnection
from mesosctl.apps.operations.jobs import ApplyJobs, DestroyJobs
from mesosctl.cli.common import dry_run_option, ignored_yes_option, quiet_option, var_option, yes_option
from mesosctl.cli.connection import connection_options
from mesosctl.cli.envelope import with_output_document
from mesosctl.cli.output.jobs import ApplyJobsView, DestroyJobsView
from mesosctl.cli.output.verdict import accept_mistake_option
from mesosctl.cli.perform import perform_on_marathon
from mesosctl.errors import ExitCode


@click.command(short_help="Create or update jobs and their schedules from files.")
@with_output_document("job apply")
@click.argument("files", metavar="FILE...", nargs=-1, required=True, type=click.Path(allow_dash=True))
@var_option
@accept_mistake_option
@quiet_option
@dry_run_option
@connection_options
@ignored_yes_option
def apply(
    files: tuple[str, ...],
    file_variables: Variables,
    accepted: tuple[str, ...],
    quiet: bool,
    dry_run: bool,
    connection: ClusterConnection,
) -> ExitCode:
    """Create or update jobs and their schedules from files.

    Each FILE is a JSON or YAML file, a directory of such files, or - for standard input. `mesosctl example job` prints
    a file to start from.

    The `schedules` in the file replace all schedules that the job had. Runs that are in progress are not affected. If
    any definition is invalid, nothing is changed.

    \b
    Example:
      mesosctl job apply job.yaml
    """
    definitions = as_jobs(read_all(files, file_variables))
    operation = ApplyJobs(definitions=definitions, accepted=accepted)
    return perform_on_marathon(operation, ApplyJobsView(quiet=quiet), connection, dry_run=dry_run, quiet=quiet)


@click.command(short_help="Delete jobs, with their schedules and history.")
@with_output_document("job destroy")
@click.argument("ids", metavar="ID...", nargs=-1, required=True)
@click.option(
    "-f",
    "--force",
    is_flag=True,
    help="Also stop runs that are in progress. Without this option, a running job is not deleted.",
)
@yes_option
@quiet_option
@dry_run_option
@connection_options
def destroy(
    ids: tuple[str, ...], force: bool, yes: bool, quiet: bool, dry_run: bool, connection: ClusterConnection
) -> ExitCode:
    """Delete jobs, with their schedules and history.

    `mesosctl job remove` is another name for this command.

    \b
    Example:
      mesosctl job destroy shop.dump
    """
    operation = DestroyJobs(ids=[job_id(id) for id in ids], stop_runs=force)
    return perform_on_marathon(
        operation, DestroyJobsView(quiet=quiet), connection, dry_run=dry_run, yes=yes, quiet=quiet
    )
