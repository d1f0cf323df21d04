"""`mesosctl job list` and `mesosctl job history`."""

from __future__ import annotations

from datetime import datetime
from typing import Any

import click

from mesosctl.cli.app_connection import Site, connection_options
from mesosctl.cli.common import output_option, print_document, table
from mesosctl.cli.layout import say
from mesosctl.clients.jobs import JobClient, job_id, runs_of
from mesosctl.text import printable

Json = dict[str, Any]

_STATUSES = {
    "INITIAL": "waiting",
    "STARTING": "starting",
    "ACTIVE": "running",
    "SUCCESS": "succeeded",
    "FAILED": "failed",
    "MISSED": "missed",
}


@click.command("list")
@output_option
@connection_options
def list_(output: str, site: Site) -> None:
    """List the jobs with their next run and their last result."""
    jobs = JobClient(site.marathon).jobs("schedules", "activeRuns", "history")
    if output != "text":
        print_document({"jobs": jobs}, output)
        return
    if not jobs:
        say("no jobs")
        return
    rows, notes = [("ID", "SCHEDULE", "NEXT RUN", "ACTIVE", "LAST RESULT", "LAST SUCCESS")], []
    for job in jobs:
        last = next((run for run in reversed(runs_of(job)) if run["finishedAt"] or run["status"] == "MISSED"), None)
        schedule = next((f"{each['cron']} ({each['timezone']})" for each in job["schedules"]), "-")
        upcoming = next_run(job) or ("disabled" if job["schedules"] else "-")
        result, success = _result(last) if last else "-", _moment(job["history"]["lastSuccessAt"])
        rows.append((job["id"], schedule, upcoming, str(len(job["activeRuns"])), result, success))
        troubled = [*job["activeRuns"][:1], *([last] if last and last["status"] != "SUCCESS" else [])]
        notes += [f"{job['id']}: {run['message']}" for run in troubled if run["message"]][:1]
    table([tuple(map(printable, row)) for row in rows])
    for line in ("", *notes) if notes else ():
        say(line)


@click.command(short_help="Show a job's active, finished and missed runs.")
@click.argument("id")
@output_option
@connection_options
def history(id: str, output: str, site: Site) -> None:
    """Show a job's active runs, and its last ten successful, failed and missed ones, the oldest first."""
    job = JobClient(site.marathon).job(job_id(id), "activeRuns", "history")
    runs, counts = runs_of(job), {kind: job["history"][f"{kind}Count"] for kind in ("success", "failure", "missed")}
    if output != "text":
        print_document({"id": job["id"], "runs": runs, "counts": counts}, output)
        return
    if not runs:
        say(f"{job['id']} has not run yet")
        return
    rows = [("RUN", "CREATED", "TOOK", "RESULT", "MESSAGE")]
    for run in runs:
        message = "" if run["status"] == "SUCCESS" else run["message"].removeprefix("waiting: ")
        rows.append((run["id"] or "-", _moment(run["createdAt"]), _took(run), _result(run), message))
    table([tuple(map(printable, row)) for row in rows])
    say(f"\nin total: {counts['success']} succeeded, {counts['failure']} failed, {counts['missed']} missed")


def next_run(job: Json) -> str:
    """Empty without an enabled schedule."""
    return next((_moment(each["nextRunAt"]) for each in job["schedules"] if each["nextRunAt"]), "")


def _result(run: Json) -> str:
    detail = f"exit code {run['exitCode']}" if run["exitCode"] else f"{run['count']} times" if run["count"] > 1 else ""
    return _STATUSES[run["status"]] + (f" ({detail})" if detail else "")


def _moment(text: str | None) -> str:
    """In this machine's time zone."""
    return f"{datetime.fromisoformat(text).astimezone():%Y-%m-%d %H:%M:%S %Z}" if text else "-"


def _took(run: Json) -> str:
    if not run["finishedAt"]:
        return "-"
    seconds = (datetime.fromisoformat(run["finishedAt"]) - datetime.fromisoformat(run["createdAt"])).total_seconds()
    minutes, rest = divmod(max(0, round(seconds)), 60)
    return f"{minutes} min {rest} s" if minutes else f"{rest} s"
