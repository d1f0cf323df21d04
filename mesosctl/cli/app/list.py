"""Defines `mesosctl app list`, which prints a table of the apps and pods, followed by notes about their problems.

With `--output json` or `yaml`, the output has two lists. `apps` has the apps as Marathon returns them, and `pods` has
Marathon's status of each pod.
"""

from collections.abc import Sequence

import click

from mesosctl.apps.inspection.connection import ClusterConnection
from mesosctl.apps.inspection.listing import ListedApp, list_apps
from mesosctl.cli.common import output_option, print_table
from mesosctl.cli.connection import connection_options
from mesosctl.cli.screen import echo, get_terminal_size, render
from mesosctl.support.text import plural, printable

_HEADING = ("ID", "STATUS", "INSTANCES", "HEALTHY", "CPUS", "MEM", "RUNS")
_COLUMN_GAP = 2
_MIN_COMMAND_WIDTH = 20


@click.command("list")
@click.option(
    "-l",
    "--label",
    metavar="SELECTOR",
    help="List only apps whose labels match, such as 'tier', 'tier==web', 'tier!=web' or 'tier in (web, db)'.",
)
@click.option("--id", "part", metavar="TEXT", help="List only apps whose id contains this text.")
@output_option
@connection_options
def list_(label: str | None, part: str | None, output: str, connection: ClusterConnection) -> None:
    """List the apps and pods, with their state.

    If an app is failing, waiting, unhealthy or not reachable through the ingress, the list shows the reason.
    """
    render(list_apps(connection, label=label, part=part), output, text=_show_apps, document=_make_document)


def _make_document(apps: Sequence[ListedApp]) -> dict[str, object]:
    return {f"{kind}s": [app.document for app in apps if app.kind == kind] for kind in ("app", "pod")}


def _show_apps(apps: Sequence[ListedApp]) -> None:
    """Print the table of apps, and below it a note for each app that has a problem or is being deployed."""
    if not apps:
        echo("no apps")
        return

    apps = sorted(apps, key=lambda app: app.state.id)
    rows = [_HEADING, *map(_make_row, apps)]

    # Shorten the last column, the command, so that each row fits on one line.
    other_columns = range(len(_HEADING) - 1)
    other_columns_width = sum(max(len(row[column]) for row in rows) + _COLUMN_GAP for column in other_columns)
    terminal_width = get_terminal_size().columns
    room = max(terminal_width - other_columns_width, _MIN_COMMAND_WIDTH)
    print_table([(*row[:-1], _truncate(printable(row[-1]), room)) for row in rows], optional=("RUNS", "MEM", "CPUS"))

    if notes := [_make_note(app) for app in apps if app.state.cause or app.state.progress]:
        echo("\n".join(["", *notes]), escape=True)


def _make_row(app: ListedApp) -> tuple[str, ...]:
    """Return an app's cells for the columns of `_HEADING`."""
    state = app.state
    healthy = f"{state.healthy}/{state.desired_instances}" if state.has_health_checks else "-"
    instances = f"{state.running}/{state.desired_instances}"
    return state.id, state.status, instances, healthy, f"{app.cpus:.10g}", f"{app.mem:.10g}", app.runs


def _make_note(app: ListedApp) -> str:
    """Return a line that says what is wrong with an app (`state.cause`), or else how far its deployment has got."""
    state = app.state
    old = f" ({plural(state.outdated, 'old instance')} still running)" if state.outdated else ""
    return f"{state.id}: {state.cause or state.progress}{old}"


def _truncate(text: str, room: int) -> str:
    return text if len(text) <= room else f"{text[: room - 1]}…"
