"""Defines `mesosctl app show`, which prints the state, addresses, problems and definition of one app or pod.

The data come from `apps/inspection/details.py`. With `--output json` or `yaml`, the command prints:

- by default: {"app" or "pod": as Marathon shows it, "queue": its item of the launch queue or null}
- with `--version VERSION`: {"app" or "pod": the definition}
- with `--version all`: {"versions": [the names of the versions, newest first]}
"""

import click

from mesosctl.apps.inspection.connection import ClusterConnection
from mesosctl.apps.inspection.deployments import describe_setback
from mesosctl.apps.inspection.details import AppDetails, fetch_details, fetch_stored_version, list_version_names
from mesosctl.apps.inspection.diff import mask_secrets
from mesosctl.cli.common import output_option, print_table
from mesosctl.cli.connection import connection_options, id_argument
from mesosctl.cli.output.app_access import format_access, format_access_warnings, format_log_excerpt
from mesosctl.cli.output.times import format_age, format_ago
from mesosctl.cli.screen import echo, render
from mesosctl.shared.marathon_model.single_instance import MAY_RUN_TWICE, NEVER_TWICE
lazy from mesosctl.support.yaml_writer import format_yaml

STATUS_COLOURS = {
    "running": "green",
    "deploying": "yellow",
    "waiting": "yellow",
    "starting": "yellow",
    "failing": "red",
    "delayed": "red",
    "unhealthy": "red",
    "unserved": "red",
    "unsettled": "yellow",
}
"""The colour for each status of an app.

`unserved` means that the app's instances run, but the app's URL or virtual IP does not work. `unsettled` means that the
app is not ready, for no known reason.
"""


@click.command(short_help="Show an app's URLs, instances, problems and definition.")
@id_argument
@click.option(
    "--version", metavar="VERSION", help="Show the definition as it was in this version. With `all`, list the versions."
)
@output_option
@connection_options
def show(id: str, version: str | None, output: str, connection: ClusterConnection) -> None:
    """Show an app's URLs, instances, problems and definition.

    Each instance of the app or pod is listed with its addresses. If something is wrong, or an instance is waiting to
    start, the command shows the reason. The values of variables appear only with --output json or yaml.

    \b
    Examples:
      mesosctl app show web
      mesosctl app show web --version all
    """
    if version is None:
        # Fetching the last output of a failing instance costs a request to its agent. JSON and YAML do not include that
        # output, so fetch it only for text.
        details = fetch_details(connection, id, with_output=output == "text")
        render(details, output, text=_show_details, document=_make_document)
    elif version == "all":
        render(
            list_version_names(connection, id),
            output,
            text=lambda names: echo("\n".join(names), escape=True),
            document=lambda names: {"versions": names},
        )
    else:
        render(
            fetch_stored_version(connection, id, version),
            output,
            text=lambda stored: echo(format_yaml(mask_secrets(stored.definition)).rstrip(), escape=True),
            document=lambda stored: {stored.kind: stored.definition},
        )


def _make_document(app: AppDetails) -> dict[str, object]:
    return {app.kind: app.document, "queue": app.queue_document}


def _show_details(app: AppDetails) -> None:
    """Print an app's status, URLs, volumes, warnings, problems and instances, and finally its definition."""
    state = app.state
    echo(f"{state.id}  {state.status}, {state.summary}", escape=True, colour=STATUS_COLOURS.get(state.status))
    echo(f"version {state.version}{format_ago(state.version)}", escape=True)

    for line in format_access(app.access):
        echo(line, escape=True)
    for volume in app.access.volumes:
        echo(f"volume: {volume.path} on {volume.host} ({volume.size:g} MB)", escape=True)
    for line in format_access_warnings(app.access):
        echo(line, escape=True, colour="yellow")
    if app.may_run_twice:
        echo(f"warning: {MAY_RUN_TWICE}; {NEVER_TWICE}", escape=True, colour="yellow")

    _show_deployments_and_problems(app)
    _show_instances(app)
    _show_replaced_tasks(app)

    echo()
    non_empty_fields = {name: value for name, value in app.definition.items() if value not in ({}, [], None)}
    echo(format_yaml(mask_secrets(non_empty_fields)).rstrip(), escape=True)


def _show_deployments_and_problems(app: AppDetails) -> None:
    """Print the app's running deployments, why the app is not working, and its last failure with that task's output."""
    state = app.state
    # `state.cause` says why the app is not running properly, and is printed below. `state.progress` sometimes has the
    # same text, and is then omitted.
    progress = "" if state.progress in ("", state.cause) else f": {state.progress}"
    for id in state.deployments:
        is_move = state.release and state.release.is_move and state.release.deployment == id
        echo(f"deployment {id}{', for a drain' if is_move else ''}{progress}", escape=True)
    if setback := describe_setback(state):
        echo(setback, escape=True, colour="yellow")

    # Decide whether `state.cause` explains why instances are waiting to be launched, or describes another problem. Only
    # the Marathon that ships with mesosctl reports a `diagnosis` of other problems. Without a diagnosis, the cause can
    # only be about waiting instances.
    cause_is_waiting = state.status == "waiting" or not state.diagnosis
    if state.cause and state.waiting and cause_is_waiting:
        reason = f"{app.blocker.reason}\n  {app.blocker.fix}" if app.blocker else state.cause
        echo(f"{state.waiting.count} waiting: {reason}", escape=True, colour="yellow")
    elif state.cause and state.status != "unserved":  # the warnings already say why an app is unserved
        echo(f"{state.status}: {state.cause}", escape=True, colour=STATUS_COLOURS.get(state.status))

    if state.failure:
        echo(f"last failure: {state.failure}", escape=True, colour="red")
        echo(f"  {state.failure.task}{format_ago(state.failure.at)}", escape=True)
    if app.excerpt:
        for heading, lines in format_log_excerpt(app.excerpt):
            for line in (heading, *lines):
                echo(f"  {line}", escape=True)


def _show_instances(app: AppDetails) -> None:
    """Print the table of the app's instances, without those that `_show_replaced_tasks` lists."""
    replaced = {task.id for task in app.replaced_tasks}
    instances = [instance for instance in app.state.instances if instance.task not in replaced]
    if not instances:
        return

    rows = [("INSTANCE", "STATE", "HEALTH", "ADDRESS", "SINCE")]
    for instance in instances:
        health = {True: "healthy", False: "unhealthy", None: "-"}[instance.healthy]
        task_state = instance.state.removeprefix("TASK_").lower() + (", old" if instance.outdated else "")
        age = format_age(instance.since)
        addresses = " ".join(app.addresses[instance.task]) or instance.host
        rows.append((instance.task, task_state, health, addresses, f"{age} ago" if age else ""))
    echo()
    print_table(rows, optional=("SINCE", "INSTANCE"))


def _show_replaced_tasks(app: AppDetails) -> None:
    """Print the tasks that Marathon has replaced because their host is unreachable.

    These tasks may still be running on that host.
    """
    if not app.replaced_tasks:
        return
    echo()
    echo("Replaced, but possibly still running:", colour="yellow")
    for task in app.replaced_tasks:
        fate = "it will be killed if its host returns" if task.given_up else "it may stay if its host returns"
        echo(f"  {task.id} on {task.host}, lost{format_ago(task.unreachable_since)}; {fate}", escape=True)
