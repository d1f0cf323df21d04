"""`mesosctl app destroy`, and the list of what ends with an app, which `app apply --prune` shows too."""

from __future__ import annotations

from collections.abc import Sequence
from typing import Any

import click

from mesosctl.cli import outcome
from mesosctl.cli.app.follow import DESTROYED, Follow, deployment_options, force_option
from mesosctl.cli.app_connection import Site, complete_id
from mesosctl.cli.common import yes_option
from mesosctl.cli.layout import say
from mesosctl.clients import specs
from mesosctl.clients.marathon import absolute
from mesosctl.errors import ExitCode
from mesosctl.inspection.apps.deployments import never_started


@click.command(short_help="Destroy apps: stop their instances and delete their definitions.")
@outcome.documented("app destroy")
@click.argument("ids", metavar="ID...", nargs=-1, required=True, shell_complete=complete_id)
@click.option("-g", "--group", is_flag=True, help="The ids are groups: destroy all their apps and pods.")
@yes_option
@force_option
@deployment_options
def destroy(
    ids: tuple[str, ...], group: bool, dry_run: bool, yes: bool, force: bool, follow: Follow, site: Site
) -> ExitCode:
    """Destroy apps or pods: stop their instances and delete their definitions.

    Lists their tasks and persistent volumes first. Agents with a trash keep the volumes for `mesosctl volume restore`.
    """
    marathon = site.marathon
    below: dict[str, list[dict[str, Any]]] = {}
    for id in map(absolute, ids):
        members = specs.members(marathon.group(id)) if group else []
        below[id] = [each.body for each in members if not each.is_group] if group else [specs.current(marathon, id)]
    doomed = [spec for each in below.values() for spec in each]
    names = [spec["id"] for spec in doomed]
    outcome.note(apps=[], groups=list(below) if group else [])
    for name in names:
        follow.note(name, change="destroy")
    show_losses(site, doomed, groups=list(below) if group else ())
    if dry_run:
        for name in names or below:
            say(f"{name} would be destroyed")
        return ExitCode.CHANGES_PENDING
    site.agree(f"Destroy {', '.join(names) or ', '.join(below)}?", yes)
    for id, contents in below.items():
        forced = force or never_started(marathon, [spec["id"] for spec in contents], among=names)
        deployment = (
            marathon.destroy_group(id, force=forced) if group else specs.destroy(marathon, contents[0], force=forced)
        )
        follow.deployment(site, [spec["id"] for spec in contents], deployment, f"destroy {id}", DESTROYED)
    return ExitCode.OK


def show_losses(site: Site, doomed: Sequence[dict[str, Any]], *, groups: Sequence[str] = ()) -> None:
    """List the tasks and volumes that end with these apps and pods, or with these groups."""
    from mesosctl.cli.holdings import holdings_document, release_lines, task_lines

    if not site.cluster:
        for spec in filter(specs.has_volumes, doomed):
            say(f"  {spec['id']}: its persistent volumes will be destroyed; pass -i FILE to list them")
        return
    holdings = site.trash().holdings_below(groups) if groups else site.trash().holdings_of(doomed)
    outcome.note(**holdings_document(holdings))
    for line in (*task_lines(task for agent in holdings for task in agent.tasks), *release_lines(holdings)):
        click.echo(line)
