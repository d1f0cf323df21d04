"""`mesosctl job apply` and `mesosctl job destroy`."""

from __future__ import annotations

import click

from mesosctl.cli import outcome
from mesosctl.cli.app_connection import Site, connection_options
from mesosctl.cli.common import dry_run_option, yes_option
from mesosctl.cli.job.show import next_run
from mesosctl.cli.layout import say
from mesosctl.clients.errors import MarathonError
from mesosctl.clients.jobs import JobClient, job_id, read_jobs
from mesosctl.errors import ExitCode, RefusedError
from mesosctl.text import plural


@click.command(short_help="Create or update jobs and their schedules from definitions.")
@outcome.documented("job apply")
@click.argument("files", metavar="FILE...", nargs=-1, required=True, type=click.Path(allow_dash=True))
@dry_run_option
@connection_options
def apply(files: tuple[str, ...], dry_run: bool, site: Site) -> ExitCode:
    """Create or update jobs from JSON or YAML files, or folders of them; - is standard input.

    A job gets exactly the `schedules` of its definition. Nothing is changed unless all definitions are valid. Running
    tasks are left alone.
    """
    from mesosctl.cli.app.follow import show_diff
    from mesosctl.inspection.apps.diff import masked_diff

    definitions, jobs = read_jobs(files), JobClient(site.marathon)
    site.announce()
    site.refuse_images({"id": each["id"], "container": each["run"]} for each in definitions)
    changes, problems = [], []
    for definition in definitions:
        old = jobs.definition(definition["id"])
        try:
            changes.append((old, jobs.put(definition, exists=old is not None, dry_run=True)))
        except MarathonError as error:
            if error.fix:  # about the login or the leader, not the definition
                raise
            problems.append(f"{definition['id']}: {error.what}")
    if problems:
        raise MarathonError("\n".join(problems), fix="nothing was changed")
    outcome.note(jobs=[])
    for old, new in changes:
        id, change = new["id"], "none" if old == new else "update" if old else "create"
        if change == "update":
            show_diff(masked_diff(id, old, new))
        if change == "none":
            say(f"{id} is unchanged")
        elif dry_run:
            say(f"{id} would be {change}d")
        else:
            upcoming = next_run(jobs.put(new, exists=old is not None))
            say(f"{id} {change}d" + (f"; next run: {upcoming}" if upcoming else ""))
        outcome.add("jobs", id=id, change=change)
    return ExitCode.CHANGES_PENDING if dry_run and any(old != new for old, new in changes) else ExitCode.OK


@click.command(short_help="Destroy jobs with their schedules and history.")
@outcome.documented("job destroy")
@click.argument("ids", metavar="ID...", nargs=-1, required=True)
@click.option("-f", "--force", is_flag=True, help="Stop active runs. Without it, a job with one is refused.")
@yes_option
@dry_run_option
@connection_options
def destroy(ids: tuple[str, ...], force: bool, yes: bool, dry_run: bool, site: Site) -> ExitCode:
    """Destroy jobs with their schedules and history."""
    jobs = JobClient(site.marathon)
    site.announce()
    active = {id: len(jobs.job(id, "activeRuns")["activeRuns"]) for id in map(job_id, ids)}
    outcome.note(jobs=[])
    for id, count in active.items():
        if count and not force:
            raise RefusedError(f"{id} has {plural(count, 'active run')}", fix="wait, or add --force to stop the job")
    if not dry_run:
        site.agree(f"Destroy {', '.join(active)}?", yes)
    for id, count in active.items():
        if not dry_run:
            jobs.destroy(id, stop_runs=force)
        outcome.add("jobs", id=id, change="destroy")
        say(f"{id} {'would be ' * dry_run}destroyed" + (f", and {plural(count, 'run')} stopped" if count else ""))
    return ExitCode.CHANGES_PENDING if dry_run else ExitCode.OK
