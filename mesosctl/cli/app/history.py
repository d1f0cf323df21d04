"""Defines `mesosctl app history`, which lists the versions of an app or pod and the events of its instances.

The command prints two tables. The first shows who changed what in each version, and the second shows other events, such
as crashes. The data come from `apps/inspection/history.py`.
"""

import re
from collections.abc import Iterator

import click

from mesosctl.apps.inspection.connection import ClusterConnection
from mesosctl.apps.inspection.diff import format_old_and_new
from mesosctl.apps.inspection.history import AppHistory, SpecVersion, fetch_history
from mesosctl.cli.common import output_option, print_table
from mesosctl.cli.connection import connection_options, id_argument
from mesosctl.cli.output.times import format_age
from mesosctl.cli.screen import echo, render
lazy from mesosctl.clients.answers import EventAnswer

MAX_LINES_PER_VERSION = 5
"""The maximum number of lines that the table uses for the changed fields of one version."""
_TASK_ID_END = re.compile(r"(?P<start>[0-9a-f]{8})-[0-9a-f-]{27}(?P<suffix>\..+)?$")


@click.command(short_help="List an app's versions, who changed what, and recent crashes.")
@id_argument
@click.option(
    "--limit",
    type=click.IntRange(min=1),
    default=10,
    show_default=True,
    metavar="N",
    help="Show at most this many versions, and at most this many events.",
)
@output_option
@connection_options
def history(id: str, limit: int, output: str, connection: ClusterConnection) -> None:
    """List an app's versions, who changed what, and recent crashes.

    The command prints the versions of an app or a pod, and the events of its instances. The newest come first.

    \b
    Example:
      mesosctl app history web
    """
    render(fetch_history(connection, id, limit), output, text=_show_history, document=_make_document)


def _show_history(app_history: AppHistory) -> None:
    if app_history.versions:
        rows = [row for version in app_history.versions for row in _make_version_rows(version)]
        print_table(
            [("VERSION", "AGE", "BY", "FAILURES", "CHANGE"), *rows],
            optional=("AGE", "BY", "FAILURES"),
            ends_with_text=True,
        )
    if app_history.versions and app_history.events:
        echo()
    if app_history.events:
        rows = [_make_event_row(event.answer) for event in app_history.events]
        print_table([("TIME", "AGE", "BY", "TASK", "EVENT"), *rows], optional=("TIME", "BY"), ends_with_text=True)


def _make_version_rows(version: SpecVersion) -> Iterator[tuple[str, ...]]:
    """Yield the table rows of one version.

    The first row fills all columns. Each further row has only one changed field, in the last column.
    """
    # `difference.now` is the field's old value, from the preceding version. `difference.wanted` is its new value.
    lines = [
        f"{difference.field}: {' → '.join(format_old_and_new(difference.now, difference.wanted))}"
        for difference in version.differences
    ]
    if len(lines) > MAX_LINES_PER_VERSION:
        shown = MAX_LINES_PER_VERSION - 1
        lines[shown:] = [f"and {len(lines) - shown} more fields"]

    if not lines or version.change == "rolled-back":
        lines.insert(0, version.change.replace("-", " ") or "oldest stored version")
    if version.had_other_build:
        lines[0] += " (ran another image than now)"

    yield version.version, format_age(version.version), version.by or "-", "yes" if version.failed else "-", lines[0]
    for line in lines[1:]:
        yield "", "", "", "", line


def _make_event_row(event: EventAnswer) -> tuple[str, ...]:
    message_lacks_host = event.host and event.host not in event.message
    message = f"{event.message} on {event.host}" if message_lacks_host else event.message
    return event.time, format_age(event.time), event.by or "-", _shorten_task_id(event.task_id or "-"), message


def _shorten_task_id(task_id: str) -> str:
    """Return a part of the id with which `app logs --instance` selects only this task."""
    match = _TASK_ID_END.search(task_id)
    if not match:
        return task_id
    # The tasks of a pod's instance, or of an instance with a volume, share a UUID and differ only in their suffix.
    return match[0] if match["suffix"] else match["start"]


def _make_document(app_history: AppHistory) -> dict[str, object]:
    """Return the JSON or YAML output. It names the changed fields, but omits their values, which may be secrets."""
    versions = [
        {
            "version": version.version,
            "change": version.change or None,
            "fields": [difference.field for difference in version.differences],
            "by": version.by,
            "failed": version.failed,
        }
        for version in app_history.versions
    ]
    return {"id": app_history.id, "versions": versions, "events": [event.document for event in app_history.events]}
