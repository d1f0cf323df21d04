"""`mesosctl app history`, `rollback` and `cancel`: what has changed, and the ways back."""

from __future__ import annotations

from collections.abc import Iterator
from typing import TYPE_CHECKING, Any

import click

from mesosctl.cli import outcome
from mesosctl.cli.app.follow import DESTROYED, Follow, deployment_options, force_option, show_diff
from mesosctl.cli.app.show import ago, contrast
from mesosctl.cli.app_connection import Site, connection_options, id_argument
from mesosctl.cli.common import output_option, print_document, table, yes_option
from mesosctl.cli.layout import say
from mesosctl.clients import specs
from mesosctl.clients.errors import NotFound
from mesosctl.clients.marathon import absolute
from mesosctl.errors import ExitCode
from mesosctl.inspection.apps import deployments

if TYPE_CHECKING:
    from mesosctl.inspection.apps.history import SpecVersion

MOST_DIFFERENCES = 5
"""Of one version in the table."""


@click.command(short_help="List an app's versions, who changed what, and its recent crashes.")
@id_argument
@click.option(
    "--limit",
    type=click.IntRange(min=1),
    default=10,
    show_default=True,
    metavar="N",
    help="Number of versions, and of events.",
)
@output_option
@connection_options
def history(id: str, limit: int, output: str, site: Site) -> None:
    """List the versions of an app or a pod with who changed what, and what happened to its instances; newest first."""
    from mesosctl.inspection.apps.history import CHANGES, VersionHistory

    id = absolute(id)
    try:
        past = VersionHistory(site.marathon, specs.current(site.marathon, id))
        versions = list(past.versions(limit))
        events = [event for event in past.events if event.get("kind") not in (*CHANGES, "deployed")]
    except NotFound:  # Marathon remembers who destroyed it
        versions, events = [], site.marathon.history(id)
        if not events:
            raise
    events = events[::-1][:limit]
    if output != "text":
        print_document({"id": id, "versions": list(map(_document, versions)), "events": events}, output)
        return
    if versions:
        table([("VERSION", "AGE", "BY", "FAILURES", "CHANGE"), *(row for each in versions for row in _rows(each))])
    if versions and events:
        say()
    if events:
        rows = [(each["time"], _age(each["time"]), each.get("by") or "-", _event(each)) for each in events]
        table([("TIME", "AGE", "BY", "EVENT"), *rows])


def _rows(version: SpecVersion) -> Iterator[tuple[str, ...]]:
    lines = [f"{each.field}: {' → '.join(contrast(each.now, each.wanted))}" for each in version.differences]
    if len(lines) > MOST_DIFFERENCES:
        lines[MOST_DIFFERENCES - 1 :] = [f"and {len(lines) - MOST_DIFFERENCES + 1} more fields"]
    if not lines or version.change == "rolled-back":
        lines.insert(0, version.change.replace("-", " ") or "oldest stored version")
    yield version.version, _age(version.version), version.by or "-", "yes" if version.failed else "-", lines[0]
    for line in lines[1:]:
        yield "", "", "", "", line


def _event(event: dict[str, Any]) -> str:
    host = event.get("host") or ""
    return f"{event['message']}" + f" on {host}" * (host not in event["message"])


def _age(moment: str) -> str:
    return ago(moment).strip(" ()").removesuffix(" ago")


def _document(version: SpecVersion) -> dict[str, object]:
    """Values stay out, because they may be secrets."""
    fields = [each.field for each in version.differences]
    change = version.change or None
    return {"version": version.version, "change": change, "fields": fields, "by": version.by, "failed": version.failed}


@click.command(short_help="Roll an app back to its previous version.")
@outcome.documented("app rollback")
@id_argument
@click.option("--to", metavar="VERSION", help="A version of `app history`, or a part that only it contains.")
@force_option
@deployment_options
def rollback(id: str, to: str | None, dry_run: bool, force: bool, follow: Follow, site: Site) -> ExitCode:
    """Roll an app or a pod back to its previous version, and keep the number of instances.

    Scalings and restarts do not count as versions, nor does a release that failed and was undone. A deployment of this
    app that is in progress is replaced.
    """
    from mesosctl.inspection.apps.diff import check, diff, differences
    from mesosctl.inspection.apps.history import VersionHistory

    id = absolute(id)
    present = specs.current(site.marathon, id)
    past = VersionHistory(site.marathon, present)
    version = past.named(to) if to else past.previous()
    definition = past.restored(version)
    fields = [each.field for each in differences(definition, present, whole=True)]
    follow.note(id, change="rollback" if fields else "none", fields=fields, version=version)
    if not fields:
        follow.tell(f"{id} already has the definition of version {version}")
        return ExitCode.OK
    check(site.marathon, present, definition, whole=True)
    if dry_run or not follow.quiet:
        say(f"{id} {'would' if dry_run else 'will'} be rolled back to version {version}{ago(version)}:")
        show_diff(line for line in diff(present, definition, whole=True)[2:] if dry_run or line[0] in "+-")
    if dry_run:
        return ExitCode.CHANGES_PENDING
    follow.deployment(site, [id], past.roll_back(version, force=force), f"roll back {id}", "rolled back")
    return ExitCode.OK


@click.command(short_help="Cancel a deployment, and roll back its changes.")
@outcome.documented("app cancel")
@id_argument
@click.option("--keep", is_flag=True, help="Do not roll back: keep the new definition, and all instances as they are.")
@yes_option
@deployment_options
def cancel(id: str, keep: bool, yes: bool, dry_run: bool, follow: Follow, site: Site) -> ExitCode:
    """Cancel the deployment of an app or a pod, or the deployment with this id, and roll back its changes.

    Old instances that are still running are kept. Apps that the deployment created are destroyed, unless they have
    persistent volumes. Asks first if it destroys an app, or if the deployment also changes others.
    """
    outcome.note(apps=[])
    deployment = deployments.named(site.marathon, id)
    if not deployment:
        follow.tell(
            f"{absolute(id)} is not being deployed; to undo its last change: {site.command(f'rollback {absolute(id)}')}"
        )
        return ExitCode.OK
    if not keep:
        deployments.refuse_release_of_volumes(site.marathon, deployment)
    destroyed = () if keep else deployment.created
    asks = bool(destroyed) or (id != deployment.id and len(deployment.affected) > 1)
    for each in deployment.affected:
        follow.note(each, change="cancel" if keep else "destroy" if each in destroyed else "rollback")
        fate = "be rolled back to its previous definition and number of instances"
        if keep:
            fate = "keep the new definition; old instances will run until they exit or are restarted"
        elif each in destroyed:
            fate = "be destroyed, because this deployment created it"
        if dry_run or asks or not follow.quiet:
            say(f"{each} {'would' if dry_run else 'will'} {fate}")
    if dry_run:
        return ExitCode.CHANGES_PENDING
    site.agree(f"Cancel the deployment of {', '.join(deployment.affected)}?", yes or not asks)
    if keep:
        site.marathon.abandon(deployment.id)
        follow.tell(f"✔ the deployment {deployment.id} is cancelled", "green")
        return ExitCode.OK
    undoing = site.marathon.cancel(deployment.id)
    if restored := [each for each in deployment.affected if each not in destroyed]:
        follow.deployment(site, restored, undoing, f"roll back {', '.join(restored)}", "rolled back")
    if destroyed:
        follow.deployment(site, destroyed, undoing, f"destroy {', '.join(destroyed)}", DESTROYED)
    return ExitCode.OK
