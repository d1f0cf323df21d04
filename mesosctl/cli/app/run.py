"""Defines `mesosctl app run`, which creates apps, pods and groups, and refuses to change existing ones.

This module only parses arguments and prints the plan and the result. The work is done in `apps/operations/run.py`.
"""

import click

from mesosctl.apps.definitions.variables import Variables
from mesosctl.apps.inspection.connection import ClusterConnection
from mesosctl.apps.operations.events import AppsOutcome
from mesosctl.apps.operations.plans import ChangeKind, SpecChange
from mesosctl.apps.operations.release_plan import ReleasePlan
from mesosctl.apps.operations.run import RunApps, read_definitions_to_run
from mesosctl.apps.operations.tracking import WaitOptions
from mesosctl.cli.app.options import force_option, release_options
from mesosctl.cli.common import ignored_yes_option, var_option
from mesosctl.cli.envelope import with_output_document
from mesosctl.cli.output.apps import AppsView, will
from mesosctl.cli.output.verdict import accept_mistake_option
from mesosctl.cli.perform import perform_on_marathon
from mesosctl.cli.screen import echo
from mesosctl.errors import ExitCode


@click.command(short_help="Create new apps from files, a command or a Docker image.")
@with_output_document("app run")
@click.argument("files", metavar="[FILE]...", nargs=-1, type=click.Path(allow_dash=True))
@click.option("--id", metavar="ID", help="Give the app this id, instead of the id in the file.")
@click.option("--instances", type=click.IntRange(min=0), metavar="N", help="Number of instances.")
@click.option("--cmd", metavar="COMMAND", help="Run this shell command, without a file. Needs --id.")
@click.option("--image", metavar="IMAGE", help="Run this Docker image, without a file. Needs --id.")
@click.option(
    "--port",
    type=click.IntRange(1, 65535),
    metavar="PORT",
    help="The port on which --image listens. It is mapped to a free port of the host, and the command fails if "
    "nothing listens on it. Without this option, the image must listen on $PORT0.",
)
@click.option(
    "--cpus",
    type=click.FloatRange(min=0),
    metavar="N",
    help="CPUs to reserve for each instance, such as 0.5. Default: the value in the file, or 0.1 without a file.",
)
@click.option(
    "--mem",
    type=click.FloatRange(min=0),
    metavar="MB",
    help="Memory for each instance, in MB. Default: the value in the file, or 64 without a file.",
)
@click.option(
    "--env", "variables", metavar="NAME=VALUE", multiple=True, help="Set an environment variable. Repeatable."
)
@var_option
@accept_mistake_option
@force_option
@release_options
@ignored_yes_option
def run(
    files: tuple[str, ...],
    id: str | None,
    instances: int | None,
    cmd: str | None,
    image: str | None,
    port: int | None,
    cpus: float | None,
    mem: float | None,
    variables: tuple[str, ...],
    file_variables: Variables,
    accepted: tuple[str, ...],
    force: bool,
    dry_run: bool,
    options: WaitOptions,
    quiet: bool,
    connection: ClusterConnection,
) -> ExitCode:
    """Create new apps from files, a command or a Docker image.

    Each FILE defines apps, pods or groups in JSON or YAML; - is standard input. To try something without a file, pass
    --id with --cmd or --image.

    The command watches the new instances as `app apply` does, but does not remove an app that fails.

    It never changes an existing app. If the app already matches the definition, it is left alone. If it differs, the
    command shows the difference, changes nothing and exits with 4. Use `app apply` or `app update` in that case.

    FILE can also be an export of another Marathon's /v2/groups, /v2/apps or /v2/pods. The command then first lists
    everything in it that this cluster does not support.

    \b
    Examples:
      mesosctl app run web.yaml
      mesosctl app run --id web --image nginx --port 80
      mesosctl app run --id worker --cmd 'sleep 3600' --mem 128
    """
    definitions = read_definitions_to_run(
        files,
        id=id,
        instances=instances,
        cmd=cmd,
        image=image,
        port=port,
        cpus=cpus,
        mem=mem,
        variables=variables,
        file_variables=file_variables,
    )
    operation = RunApps(definitions=definitions, options=options, force=force, accepted=accepted, container_port=port)

    # The hint is needed only if mesosctl does not know on which port the program listens. With a definition file or
    # with --port, the port is known.
    port_hint = "" if files or port else _make_port_hint(cmd, image)
    view = RunView(quiet=quiet, port_hint=port_hint)
    return perform_on_marathon(operation, view, connection, dry_run=dry_run, quiet=quiet)


def _make_port_hint(cmd: str | None, image: str | None) -> str:
    """Return a caveat to print below the app's address, or "" if none is needed.

    The address works only if the program listens on the port that Marathon assigns and passes in $PORT0. If `cmd`
    contains `PORT`, the command evidently uses that variable, so no caveat is needed.
    """
    if cmd and "PORT" in cmd:
        return ""
    return "if it listens on $PORT0; otherwise pass its port with --port" if image else "if it listens on $PORT0"


class RunView(AppsView[ReleasePlan]):
    """Prints the plan and the result of `app run`."""

    def __init__(self, *, quiet: bool, port_hint: str) -> None:
        super().__init__(quiet=quiet)
        self._port_hint = port_hint

    def show_change(self, plan: ReleasePlan, change: SpecChange, *, dry_run: bool) -> bool:
        """Print whether an app or pod is created or already exists, and return whether a line was printed."""
        # If any app exists with a different definition, the whole command is refused. The error message shows the
        # differences, so nothing is printed here.
        if plan.select_changes(ChangeKind.UPDATE):
            return False
        if change.kind is ChangeKind.CREATE:
            echo(f"{change.id} {will(dry_run)} be created", escape=True)
        else:
            echo(f"{change.id} already exists and matches the definition", escape=True)
        return True

    def show_outcome(self, plan: ReleasePlan, outcome: AppsOutcome) -> None:
        # `outcome` has a report for each app, but is empty with --no-wait. The hint refers to the app's address, and
        # with --no-wait no address has been printed.
        # An app that is known not to use its port has no address, or a report that says where it listens instead.
        if outcome and self._port_hint and outcome[0].addresses and not outcome[0].port_mistake:
            self.show_unless_quiet(f"  ({self._port_hint})")
