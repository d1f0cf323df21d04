"""`mesosctl app update`, `scale`, `restart`, `kill` and `wait`: each changes one app or pod, and follows it."""

from __future__ import annotations

import click

from mesosctl.cli import outcome
from mesosctl.cli.app.follow import Follow, check_fields, deployment_options, force_option, show_diff, timeout_options
from mesosctl.cli.app_connection import Site, complete_id, connection_options, id_argument
from mesosctl.cli.layout import say
from mesosctl.clients import specs
from mesosctl.clients.marathon import absolute
from mesosctl.errors import ExitCode, UsageError
from mesosctl.text import plural


@click.command()
@outcome.documented("app scale")
@id_argument
@click.argument("instances", metavar="N", type=click.IntRange(min=0))
@force_option
@deployment_options
def scale(id: str, instances: int, dry_run: bool, force: bool, follow: Follow, site: Site) -> ExitCode:
    """Set the number of instances of an app; 0 suspends it."""
    id = absolute(id)
    spec = specs.current(site.marathon, id)  # raises an error for an app that an update would create
    present = specs.instances_of(spec)
    follow.note(id, change="scale" if present != instances else "none", instances_before=present, instances=instances)
    if dry_run:
        unchanged = f"{id} already has {plural(instances, 'instance')}"
        say(f"{id} would be scaled: {present} → {instances} instances" if present != instances else unchanged)
        return ExitCode.CHANGES_PENDING if present != instances else ExitCode.OK
    deployment = specs.scale(site.marathon, spec, instances, force=force)
    follow.deployment(site, [id], deployment, f"scale {id} to {instances}", "deployed" if instances else "suspended")
    return ExitCode.OK


@click.command()
@outcome.documented("app restart")
@id_argument
@force_option
@deployment_options
def restart(id: str, dry_run: bool, force: bool, follow: Follow, site: Site) -> ExitCode:
    """Replace all instances of an app, following its upgrade strategy."""
    id = absolute(id)
    follow.note(id, change="restart")
    spec = specs.current(site.marathon, id)
    if dry_run:
        instances = specs.instances_of(spec)
        follow.note(id, instances=instances)
        say(f"{id}: {plural(instances, 'instance')} would be replaced")
        return ExitCode.CHANGES_PENDING
    follow.deployment(site, [id], specs.restart(site.marathon, spec, force=force), f"restart {id}", "restarted")
    return ExitCode.OK


@click.command(short_help="Kill one instance of an app; Marathon replaces it.")
@outcome.documented("app kill")
@id_argument
@click.argument("name", metavar="INSTANCE")
@deployment_options
def kill(id: str, name: str, dry_run: bool, follow: Follow, site: Site) -> ExitCode:
    """Kill one instance of an app or a pod, and wait until Marathon has replaced it. Its volumes stay.

    INSTANCE is its host, or a part of its id as `app show` and `app logs` print it.
    """
    id = absolute(id)
    instance = specs.state_of(site.marathon, specs.shown(site.marathon, id), []).instance(name)
    follow.note(id, change="kill", instance=instance.task)
    if dry_run:
        say(f"{instance.task} on {instance.host} would be killed")
        return ExitCode.CHANGES_PENDING
    specs.kill(site.marathon, id, instance)
    follow.deployment(site, [id], None, f"kill {instance.task} on {instance.host}", "ready", without=instance.tasks)
    return ExitCode.OK


@click.command()
@outcome.documented("app update")
@id_argument
@click.argument("changes", metavar="FILE|KEY=VALUE...", nargs=-1, required=True)
@click.option("--replace", is_flag=True, help="Reset fields that the file omits to their defaults.")
@force_option
@deployment_options
def update(
    id: str, changes: tuple[str, ...], dry_run: bool, replace: bool, force: bool, follow: Follow, site: Site
) -> ExitCode:
    """Change an app, with a definition or field by field.

    Example: mesosctl app update web instances=3 cpus=0.5 env.MODE=fast env.OLD- container.docker.image=web:2
    healthChecks.0.path=/up. A value is read as JSON if it is valid JSON, otherwise as text; KEY- removes a field.
    Fields that a FILE leaves out stay as they are.
    """
    from mesosctl.definitions.edit import changed, completed, is_assignment
    from mesosctl.definitions.files import Definition

    id = absolute(id)
    files = [each for each in changes if not is_assignment(each)]
    words = [each for each in changes if is_assignment(each)]
    if len(files) > 1 or (replace and not files):
        raise UsageError("only one file can be given" if len(files) > 1 else "--replace needs a file")
    app = specs.current(site.marathon, id)
    desired = changed(app, files[0] if files else None, words)
    if specs.is_pod(app) and not replace:
        desired, replace = completed(app, desired), True
    check_fields([Definition(files[0] if files else "the command line", {**desired, "id": id})])
    if None in desired.values() and not replace:
        desired, replace = completed(app, desired), True
    site.refuse_images([{**desired, "id": id}])
    follow.note_update(id, app, desired, whole=replace)
    if dry_run:
        from mesosctl.inspection.apps.diff import check, diff

        check(site.marathon, app, desired, whole=replace)
        lines = diff(app, desired, whole=replace)
        show_diff(lines or [f"{id} is unchanged"])
        return ExitCode.CHANGES_PENDING if lines else ExitCode.OK
    deployment = specs.update(site.marathon, app, desired, force=force, whole=replace)
    follow.deployment(site, [id], deployment, f"update {id}", "deployed")
    return ExitCode.OK


@click.command(short_help="Wait until apps are deployed.")
@click.argument("ids", metavar="ID...", nargs=-1, required=True, shell_complete=complete_id)
@timeout_options
@connection_options
def wait(ids: tuple[str, ...], timeout: float, quiet: bool, site: Site) -> None:
    """Wait until apps are deployed: all instances are running, and healthy if they have health checks."""
    names = [absolute(id) for id in ids]
    for name in names:
        specs.shown(site.marathon, name)
    Follow(True, timeout, quiet).deployment(site, names, None, f"wait for {', '.join(names)}", "ready")
