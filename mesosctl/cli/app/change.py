"""Defines `mesosctl app update`, `scale`, `restart` and `kill`, which change existing apps or pods, and `app wait`."""

import click

from mesosctl.apps.definitions.variables import Variables
from mesosctl.apps.inspection.connection import ClusterConnection
from mesosctl.apps.operations.instances import AwaitApps, KillInstance, KillPlan
from mesosctl.apps.operations.plans import AppsPlan, ChangeKind, SpecChange
from mesosctl.apps.operations.tracking import WaitOptions
from mesosctl.apps.operations.update import ScaleApp, UpdateApp, UpdatePlan
from mesosctl.cli.app.options import (
    deployment_options,
    force_option,
    release_options,
    rollback_option,
    stable_option,
    waiting_options,
)
from mesosctl.cli.common import ignored_yes_option, var_option
from mesosctl.cli.connection import complete_id, id_argument
from mesosctl.cli.envelope import with_output_document
from mesosctl.cli.output.apps import AppsView
from mesosctl.cli.output.diffs import show_diff
from mesosctl.cli.output.verdict import accept_mistake_option
from mesosctl.cli.perform import perform_on_marathon
from mesosctl.cli.screen import Fields, echo
from mesosctl.errors import ExitCode
from mesosctl.support.text import plural
lazy from mesosctl.apps.operations.restart import RestartApps


@click.command()
@with_output_document("app scale")
@id_argument
@click.argument("instances", metavar="N", type=click.IntRange(min=0))
@force_option
@accept_mistake_option
@deployment_options
@ignored_yes_option
def scale(
    id: str,
    instances: int,
    force: bool,
    accepted: tuple[str, ...],
    dry_run: bool,
    options: WaitOptions,
    quiet: bool,
    connection: ClusterConnection,
) -> ExitCode:
    """Set the number of instances of an app.

    With 0, the app is suspended: all instances stop, and its definition is kept.

    \b
    Example:
      mesosctl app scale web 3
    """
    operation = ScaleApp(name=id, instances=instances, options=options, force=force, accepted=accepted)
    return perform_on_marathon(operation, ScaleView(quiet=quiet), connection, dry_run=dry_run, quiet=quiet)


class ScaleView(AppsView[AppsPlan]):
    def show_change(self, plan: AppsPlan, change: SpecChange, *, dry_run: bool) -> bool:
        if dry_run and plan.pending:
            echo(
                f"{change.id} would be scaled: {change.instances_before} → {change.instances_after} instances",
                escape=True,
            )
        elif dry_run:
            echo(f"{change.id} already has {plural(change.instances_after, 'instance')}", escape=True)
        return dry_run

    def build_app_fields(self, plan: AppsPlan, change: SpecChange) -> Fields:
        return {"instances_before": change.instances_before, "instances": change.instances_after}


@click.command(short_help="Replace all instances of an app with new ones.")
@with_output_document("app restart")
@click.argument("id", metavar="ID...", nargs=-1, required=True, shell_complete=complete_id)
@rollback_option
@force_option
@accept_mistake_option
@release_options
@ignored_yes_option
def restart(
    id: tuple[str, ...],
    rollback: bool,
    force: bool,
    accepted: tuple[str, ...],
    dry_run: bool,
    options: WaitOptions,
    quiet: bool,
    connection: ClusterConnection,
) -> ExitCode:
    """Replace all instances of an app with new ones.

    The new instances get the current values of the app's secrets. The app's `upgradeStrategy` decides how many are
    replaced at a time.

    The command watches the new instances as `app apply` does. If they fail, the old instances that are still running
    are kept, and any secret that was changed gets its previous value back.

    Several apps are restarted one after another, in the given order, and each has its own --timeout. If one fails, the
    later ones are left alone. With --no-wait, they all restart at once.

    \b
    Examples:
      mesosctl app restart web
      mesosctl app restart api web worker
    """
    operation = RestartApps(names=id, options=options, rolls_back=rollback, force=force, accepted=accepted)
    return perform_on_marathon(operation, RestartView(quiet=quiet), connection, dry_run=dry_run, quiet=quiet)


class RestartView(AppsView[AppsPlan]):
    def show_change(self, plan: AppsPlan, change: SpecChange, *, dry_run: bool) -> bool:
        if dry_run:
            echo(f"{change.id}: {plural(change.instances_before, 'instance')} would be replaced", escape=True)
        return False

    def build_app_fields(self, plan: AppsPlan, change: SpecChange) -> Fields:
        return {"instances": change.instances_before}


@click.command(short_help="Kill one instance of an app, and wait for its replacement.")
@with_output_document("app kill")
@id_argument
@click.argument("name", metavar="INSTANCE")
@accept_mistake_option
@deployment_options
@ignored_yes_option
def kill(
    id: str,
    name: str,
    accepted: tuple[str, ...],
    dry_run: bool,
    options: WaitOptions,
    quiet: bool,
    connection: ClusterConnection,
) -> ExitCode:
    """Kill one instance of an app, and wait for its replacement.

    INSTANCE is the instance's host, or a part of its id. `app show` and `app logs` print the ids. Marathon starts a new
    instance, and persistent volumes are kept.

    \b
    Example:
      mesosctl app kill web a2
    """
    operation = KillInstance(name=id, instance=name, options=options, accepted=accepted)
    return perform_on_marathon(operation, KillView(quiet=quiet), connection, dry_run=dry_run, quiet=quiet)


class KillView(AppsView[KillPlan]):
    def show_change(self, plan: KillPlan, change: SpecChange, *, dry_run: bool) -> bool:
        if dry_run:
            echo(f"{plan.instance.task} on {plan.instance.host} would be killed", escape=True)
        return False

    def build_app_fields(self, plan: KillPlan, change: SpecChange) -> Fields:
        return {"instance": plan.instance.task}


@click.command()
@with_output_document("app update")
@id_argument
@click.argument("changes", metavar="FILE|KEY=VALUE...", nargs=-1, required=True)
@click.option("--replace", is_flag=True, help="Reset fields that the file omits to their defaults.")
@var_option
@rollback_option
@accept_mistake_option
@force_option
@release_options
@ignored_yes_option
def update(
    id: str,
    changes: tuple[str, ...],
    replace: bool,
    file_variables: Variables,
    rollback: bool,
    accepted: tuple[str, ...],
    force: bool,
    dry_run: bool,
    options: WaitOptions,
    quiet: bool,
    connection: ClusterConnection,
) -> ExitCode:
    """Change some fields of an app, and keep the others.

    Give the new values as KEY=VALUE, or in a FILE. KEY is the path of a field, with dots between its parts. VALUE is
    read as JSON if it is valid JSON, and otherwise as text. To remove a field, write its KEY followed by a minus sign.
    A KEY that is not a field is refused.

    The value of a variable or a label is always text, except for a reference to a secret: env.NAME.secret=KEY or
    'env.NAME={"secret":"KEY"}'.

    Fields that FILE omits keep their values, unless you pass --replace.

    If the new instances fail, the change is rolled back, as with `app apply`.

    \b
    Examples:
      mesosctl app update web instances=3 cpus=0.5
      mesosctl app update web container.docker.image=web:2
      mesosctl app update web healthChecks.0.path=/up
      mesosctl app update web env.MODE=fast env.OLD-
    """
    operation = UpdateApp(
        name=id,
        arguments=changes,
        replaces_definition=replace,
        file_variables=file_variables,
        options=options,
        rolls_back=rollback,
        force=force,
        accepted=accepted,
    )
    return perform_on_marathon(operation, UpdateView(quiet=quiet), connection, dry_run=dry_run, quiet=quiet)


class UpdateView(AppsView[UpdatePlan]):
    def show_change(self, plan: UpdatePlan, change: SpecChange, *, dry_run: bool) -> bool:
        if change.kind is ChangeKind.NONE:
            echo(f"{change.id} is unchanged", escape=True)
        elif dry_run:
            show_diff(change.make_diff())
        else:
            echo(f"{change.id} will be updated: {', '.join(change.fields)}", escape=True)
        return True


@click.command(short_help="Wait until apps are deployed.")
@with_output_document("app wait")
@click.argument("ids", metavar="ID...", nargs=-1, required=True, shell_complete=complete_id)
@click.option(
    "--release",
    metavar="DEPLOYMENT",
    help="The id of the deployment that began the release. Fail if it has been undone or replaced, even before this "
    "command started.",
)
@stable_option
@waiting_options
def wait(
    ids: tuple[str, ...], release: str | None, options: WaitOptions, quiet: bool, connection: ClusterConnection
) -> ExitCode:
    """Wait until apps are deployed.

    An app is deployed when all its instances pass their health checks, if it has any, and have kept running for the
    --stable time.

    The command fails at once if an app keeps crashing, or if its release is cancelled or replaced by another change.
    With any other problem, it waits until the timeout. It never rolls back.

    \b
    Example:
      mesosctl app wait web worker --timeout 120
    """
    operation = AwaitApps(names=ids, release=release, options=options)
    view = AppsView[AppsPlan](quiet=quiet)
    # The user's --quiet goes to the view. The `quiet=True` below has a different purpose: it omits the line that names
    # the cluster. Only commands that change something need that line.
    return perform_on_marathon(operation, view, connection, dry_run=False, quiet=True)
