"""`mesosctl app apply`: makes Marathon's apps, pods and groups match files, and rolls back a release that fails."""

from __future__ import annotations

from collections.abc import Sequence
from typing import TYPE_CHECKING

import click

from mesosctl.cli import outcome
from mesosctl.cli.app.destroy import show_losses
from mesosctl.cli.app.follow import Follow, check_fields, deployment_options, force_option, show_diff
from mesosctl.cli.app_connection import Site
from mesosctl.cli.common import yes_option
from mesosctl.cli.layout import say
from mesosctl.clients import specs
from mesosctl.errors import ExitCode, UsageError

if TYPE_CHECKING:
    from mesosctl.operations.apps.apply_plan import ApplyPlan


@click.command(short_help="Create or replace apps, pods and groups from files; roll back if that fails.")
@outcome.documented("app apply")
@click.argument("files", metavar="FILE...", nargs=-1, required=True, type=click.Path(allow_dash=True))
@click.option("--rollback/--no-rollback", default=True, show_default=True, help="Undo a release that fails.")
@click.option(
    "--patience",
    type=click.FloatRange(min=0),
    default=15.0,
    show_default=True,
    metavar="SECONDS",
    help="How long an instance may stay unplaced, or unhealthy beyond its check's grace period and interval.",
)
@click.option(
    "--stable",
    type=click.FloatRange(min=0),
    default=5.0,
    show_default=True,
    metavar="SECONDS",
    help="How long the new instances must keep running before the release has succeeded.",
)
@click.option("--prune", is_flag=True, help="Then destroy all other apps and pods in the groups that the files define.")
@click.option("-g", "--group", "groups", metavar="GROUP", multiple=True, help="Prune this group instead. Repeatable.")
@yes_option
@force_option
@deployment_options
def apply(
    files: tuple[str, ...],
    rollback: bool,
    patience: float,
    stable: float,
    prune: bool,
    groups: tuple[str, ...],
    yes: bool,
    force: bool,
    dry_run: bool,
    follow: Follow,
    site: Site,
) -> ExitCode:
    """Create or replace the apps, pods and groups in files or folders; - is standard input.

    Checks everything first, and leaves alone what already matches. Fields that a file omits get their defaults, except
    the number of instances. A release that keeps crashing, stays unhealthy or cannot be placed fails early with the
    reason, and is rolled back. A rollback never releases a persistent volume.
    """
    from mesosctl.cli.app.release import Applying
    from mesosctl.definitions.files import files_in, load
    from mesosctl.operations.apps import apply_plan

    if groups and not prune:
        raise UsageError("--group sets the scope of --prune", fix="add --prune")
    if prune and not follow.wait:
        raise UsageError("--prune and --no-wait cannot be combined: apps are destroyed only after the release works")
    definitions = load(files_in(files))
    check_fields(definitions)
    scope = apply_plan.prune_scope(definitions, groups) if prune else []
    plan = apply_plan.plan(site.marathon, definitions, scope)
    site.refuse_images(each.after for each in plan.changes)
    outcome.note(apps=[], groups=[each.id for each in plan.groups])
    _show_plan(site, follow, plan, scope, dry_run=dry_run)
    if dry_run:
        return ExitCode.CHANGES_PENDING if plan.pending else ExitCode.OK
    if len(plan.waves) > 1 and not follow.wait:
        say("warning: with --no-wait, dependencies that involve pods will be ignored", err=True)
    if plan.pruned:
        site.agree(f"Apply this, and destroy {', '.join(each['id'] for each in plan.pruned)}?", yes)
    applying = Applying(site, follow, plan, patience)
    applying.release(force=force, rollback=rollback, stable=stable)
    if follow.wait:
        applying.check_unchanged()
        applying.prune(force=force)
    return ExitCode.OK


def _show_plan(site: Site, follow: Follow, plan: ApplyPlan, scope: Sequence[str], *, dry_run: bool) -> None:
    from mesosctl.inspection.apps.diff import diff

    tell, will = (say, "would") if dry_run else (follow.tell, "will")
    for group in plan.groups:
        depends = f"depend on {', '.join(group.after) or 'nothing'}"
        tell(f"the group {group.id} {will} {depends if group.after or group.before else 'be created'}")
    for change in plan.specs:
        kind = change.kind
        follow.note(change.id, change=kind, fields=list(change.fields))
        if change.before is None:
            tell(f"{change.id} {will} be created")
        elif kind == "none":
            tell(f"{change.id} is unchanged")
        elif kind == "scale":
            counts = " → ".join(str(specs.instances_of(each)) for each in (change.before, change.after))
            tell(f"{change.id} {will} be scaled: {counts} instances")
        else:
            tell(f"{change.id} {will} be replaced: {', '.join(change.fields)}")
            show_diff(diff(change.before, change.after, whole=True)[2:] if dry_run else ())
    if scope:
        tell(f"Pruning {', '.join(scope)}:" + " nothing to destroy" * (not plan.pruned))
    for spec in plan.pruned:
        follow.note(spec["id"], change="destroy")
        say(f"{spec['id']} {will} be destroyed", colour="red")
    if plan.pruned:
        show_losses(site, [specs.current(site.marathon, spec["id"]) for spec in plan.pruned])
