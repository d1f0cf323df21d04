"""The command `mesosctl audit`, which shows who did what on a cluster, when, and with which result.

The command lists two kinds of entries. A *run* is one execution of a mesosctl command that can change hosts. Each run
is recorded in the audit log of the machine that starts the run, and also on the hosts. By default only this machine's
runs are listed. With `--all`, the hosts are asked for everybody's runs.

A *request* is a call to the API of a master, an agent or Marathon. These services log each request that changed
something or was refused, and the command reads those logs from the hosts. By default, requests are listed only if the
cluster is secured and the output is a table.
"""

from functools import partial
from pathlib import Path
from typing import Any

import click

from mesosctl.cli.common import RunOptions, inventory_option, print_table, run_options
from mesosctl.cli.output.failures import format_failures
from mesosctl.cli.output.setting_changes import show_setting_changes
from mesosctl.cli.output.summary import choose_exit_code
from mesosctl.cli.screen import echo, render
from mesosctl.cli.session import Session
from mesosctl.engine.audit import merge_runs, read_host_logs, read_runs, select_run, short_id, sort_by_time
from mesosctl.errors import ExitCode, MesosctlError, UsageError
from mesosctl.inspection.audited_requests import collect_requests
from mesosctl.inventory.load import load_inventory
from mesosctl.inventory.resolve import resolve_cluster
from mesosctl.model.applied_settings import SettingChange
from mesosctl.model.report import Report
from mesosctl.shared.durations import format_duration
from mesosctl.support.text import host_list, shorten_to_minute
from mesosctl.tasks.mesos import logins

COLUMNS = ("TIME (UTC)", "RUN", "WHO", "ACTION", "RESULT", "CHANGED", "TOOK", "FAILED")

Entry = dict[str, Any]
"""The record of a run, or of a request to an API. A run's record has the key `run`, and a request's record does not."""


@click.command()
@inventory_option
@click.option(
    "--last", type=click.IntRange(min=1), default=20, show_default=True, metavar="N", help="Number of entries to show."
)
@click.option("--run", "run_id", metavar="ID", help="Show the full record of one run, with its changes on each host.")
@click.option(
    "--all",
    "everyone",
    is_flag=True,
    help="Also read the hosts' records, which include runs that were started on other machines.",
)
@click.option(
    "--requests/--no-requests",
    default=None,
    help="Also show the API requests that changed something or were refused. This is the default for the text "
    "output of a secured cluster.",
)
@click.option("--login", metavar="NAME", help="Show only the API requests of this user.")
@run_options
def audit(
    inventory: Path,
    last: int,
    run_id: str | None,
    everyone: bool,
    requests: bool | None,
    login: str | None,
    options: RunOptions,
) -> ExitCode:
    """Show who changed what in the cluster, and when.

    Each run of a mesosctl command that can change hosts is recorded, with its result, on the machine where it was
    started. The newest entry comes last. A run without an end is still in progress, or was killed.

    The hosts also record what each run changed, whichever machine started it. Pass --all to read those records too. The
    command then exits with 1 if a host cannot be reached.

    Masters, agents and Marathon log each API request that changes something or is refused, with the user and the
    client's address. These requests are read from the hosts, and listed among the runs. Hosts that are down are
    reported. With --requests or --login, such a host makes the command exit with 1.

    \b
    Examples:
      mesosctl audit --last 50
      mesosctl audit --login alice
    """
    _check_options(run_id, login, requests)
    cluster = resolve_cluster(load_inventory(inventory, require_secrets=False))
    entries = list(read_runs(cluster))
    code = ExitCode.OK
    if everyone:
        entries, code = _add_runs_from_hosts(
            entries, Session(inventory, options, uses_proxy=False, copies_secrets=False)
        )

    needs_requests = bool(requests or login)
    is_table = options.output == "text" and not run_id
    shows_requests_by_default = requests is None and is_table
    # Requests are shown by default only in a secured cluster with user accounts (`logins.uses_login_files`).
    if needs_requests or (shows_requests_by_default and logins.uses_login_files(cluster)):
        logged_requests, is_complete = _fetch_requests(inventory, options, last, login, required=needs_requests)
        entries = sort_by_time(logged_requests if login else [*entries, *logged_requests])
        if needs_requests and not is_complete:
            code = ExitCode.FAILED

    if run_id:
        entries = select_run(entries, run_id, cluster.name, asked_hosts=everyone)
    entries = entries[-last:]

    if run_id:
        render(entries, options.output, text=lambda entries: _show_run(entries[0]), document=list)
    else:
        if_empty = f"no requests of {login}" if login else f"no runs on {cluster.name} yet"
        render(entries, options.output, text=partial(_show_table, if_empty=if_empty), document=list)
    return code


def _check_options(run_id: str | None, login: str | None, requests: bool | None) -> None:
    """Raise UsageError if one option asks for requests and another option excludes requests."""
    asks_for_requests = login or requests
    excludes_requests = run_id or requests is False
    if asks_for_requests and excludes_requests:
        raise UsageError("--login and --requests cannot be combined with --run or --no-requests")


def _add_runs_from_hosts(local_entries: list[Entry], session: Session) -> tuple[list[Entry], ExitCode]:
    """Merge this machine's runs with the runs that the hosts have recorded.

    Return the merged entries, and an exit code that shows whether any host could not be asked.
    """
    # `session.run` opens connections to the hosts. Despite its name, it is unrelated to the runs in the log.
    with session.run("audit") as host_query:
        entries = merge_runs(local_entries, read_host_logs(host_query))
    code = choose_exit_code(host_query.report)
    _report_failed_hosts(host_query.report, session.options)
    return entries, code


def _show_table(entries: list[Entry], *, if_empty: str) -> None:
    if not entries:
        echo(if_empty, err=True)
        return
    rows = [_run_row(entry) if "run" in entry else _request_row(entry) for entry in entries]
    has_failures = any(row[-1] for row in rows)  # the last column is FAILED
    table = [row if has_failures else row[:-1] for row in (COLUMNS, *rows)]
    print_table(table, optional=("TOOK", "CHANGED", "FAILED", "RUN"))


def _fetch_requests(
    inventory: Path, options: RunOptions, count: int, login: str | None, *, required: bool
) -> tuple[list[Entry], bool]:
    """Return the requests that the hosts have logged, and whether all hosts have answered.

    It may be impossible to ask the hosts at all. With `required`, that error is raised. Without it, the function prints
    a warning and returns no requests.
    """
    try:
        with Session(inventory, options, uses_proxy=False, copies_secrets=False).run("audit") as host_query:
            requests = collect_requests(host_query, count=count, login=login)
    except MesosctlError as error:
        if required:
            raise
        echo(f"warning: requests are not shown: {error.what}", err=True)
        return [], False

    if host_query.report.interrupted:
        raise KeyboardInterrupt
    _report_failed_hosts(host_query.report, options, "its requests are missing: ")
    return requests, not host_query.report.failed


def _report_failed_hosts(report: Report, options: RunOptions, consequence: str = "") -> None:
    for line in format_failures(report.failures, verbose=options.verbose, consequence=consequence):
        echo(line, err=True)


def _show_run(record: Entry) -> None:
    """Print all fields of one run, and then each changed file, package or service with its hosts."""
    for key, value in record.items():
        if key not in ("changes", "changed_settings"):
            echo(f"{key + ':':<14}{_format_value(value)}")
    if settings := record.get("changed_settings"):
        show_setting_changes("settings:", [SettingChange(**fields) for fields in settings])
    if changes := record.get("changes"):
        echo("changes:")
        for resource, hosts in changes.items():
            echo(f"  {resource}  on {host_list(hosts, width=60)}")


def _run_row(record: Entry) -> tuple[str, ...]:
    """Return a run's cells for `COLUMNS`."""
    return (
        shorten_to_minute(record.get("time", "")),
        short_id(record["run"]),
        record.get("user", ""),
        record.get("action", ""),
        record["result"],
        str(record.get("changed", "")),
        format_duration(record["seconds"], tenths=True) if "seconds" in record else "",
        _format_value(record.get("failed_hosts") or record.get("error") or "").partition("\n")[0],
    )


def _request_row(request: Entry) -> tuple[str, ...]:
    """Return a request's cells for `COLUMNS`. The columns that apply only to runs are left empty."""
    who = f"{request['login'] or '-'} from {request['address'] or '-'}"
    action = f"{request['service']}: {request['action']} {request['object']}"
    return (shorten_to_minute(request["time"]), "", who, action, request["result"], "", "", "")


def _format_value(value: Any) -> str:
    if isinstance(value, dict):
        return ", ".join(f"{key} ({item})" for key, item in value.items())
    return " ".join(map(str, value)) if isinstance(value, list) else str(value)
