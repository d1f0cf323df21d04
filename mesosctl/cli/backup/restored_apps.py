"""The output of `mesosctl restore --app`, which restores single apps from a backup into a running cluster.

The operation in `operations/recovery/apps/` makes a plan, and this module turns the plan into text and JSON.
"""

from collections.abc import Iterator
from dataclasses import asdict, dataclass
from pathlib import Path

import click

from mesosctl.cli.backup.files import contents_document, saved_volume_document
from mesosctl.cli.cluster_view import ClusterView
from mesosctl.cli.layout import show_list
from mesosctl.cli.output.tasks_and_volumes import (
    build_endangered_document,
    build_volume_document,
    describe_trash_fate,
    describe_volume,
    format_byte_size,
    format_endangered_entry,
)
from mesosctl.cli.output.verdict import build_findings_document, show_warnings
from mesosctl.cli.screen import Fields, echo
from mesosctl.inspection.doctor.empty_volumes import describe_loss
from mesosctl.operations.backup.contents import Contents, SavedVolume
from mesosctl.operations.base import Outcome
from mesosctl.operations.recovery.apps.comeback import Comeback, Obstacle
from mesosctl.operations.recovery.apps.operation import (
    RESTORE_ELSEWHERE_OPTIONS,
    AppPlan,
    PreviousData,
    RestoreAppsPlan,
)
from mesosctl.operations.recovery.apps.refill import RefillPlan
from mesosctl.operations.recovery.apps.secrets import SecretState
from mesosctl.operations.storage.fill_progress import HOW_TO_FILL_AGAIN
from mesosctl.shared.marathon_model.answers.verdict import Code
from mesosctl.support.text import list_some, plural, printable
lazy from mesosctl.clients.trash import StoredVolume

_SECRET_FATES = {
    SecretState.MISSING: "is missing, and will get the backup's value",
    SecretState.DIFFERS: "differs from the backup's, and will keep its current value",
    SecretState.UNKNOWN: "cannot be compared with the backup's, and will keep its current value",
}
"""For each state of a secret, the end of the sentence "the secret NAME …"."""
_OBSTACLE_REASONS = {
    Obstacle.NO_DATA: "the backup lacks the data of its volumes",
    Obstacle.NO_AGENT: "its constraints allow none of this cluster's agents",
    Obstacle.OTHER_MESOS: "this cluster's agents cannot run it as it is",
}


@dataclass
class RestoreAppsView(ClusterView[RestoreAppsPlan, Outcome]):
    """Prints the plan and the outcome of `restore --app`. `archive` is the contents of the backup `file`."""

    file: Path
    archive: Contents

    def show_plan(self, plan: RestoreAppsPlan, *, dry_run: bool) -> None:
        archive = self.archive
        show_list(
            f"From {self.file}, made on {archive.when} by {archive.by}, into {self.cluster.name}:", _describe_plan(plan)
        )

        # `plan.verdict` has the probable mistakes that Marathon has found in the app definitions. Show the mistakes as
        # warnings, except for the kind `SPLIT_DATA`. The user must accept that kind with --accept, and the operation
        # already prints whatever the user has accepted.
        mistake_codes = {mistake.code for mistake in plan.verdict.mistakes}
        show_warnings(plan.verdict, mistake_codes - {Code.SPLIT_DATA})

    def show_outcome(self, plan: RestoreAppsPlan, outcome: Outcome) -> None:
        restored = [app.saved.id for app in plan.apps if app.comeback or app.refill]
        volumes = f", with {plural(len(plan.filled), 'volume')}" if plan.filled else ""
        echo(f"Restored {list_some(restored, 'in all')}{volumes}" if restored else "Restored what was missing")
        if skipped := [app.saved.id for app in plan.apps if app.already_filled]:
            echo(f"Skipped {list_some(skipped, 'in all')}, which the unfinished restore had already filled")
        for step in filter(None, map(_suggest_next_step, plan.apps)):
            echo(step)
        for name in plan.mismatched_secrets:
            echo(
                f"warning: the secret {name} differs from the backup's. {_advise_on_mismatched_secret(name)}", err=True
            )
        plan.require_complete()

    def show_nothing_to_do(self, plan: RestoreAppsPlan) -> None:
        """Say that nothing was changed, and whether the backup could bring back data that an app has lost."""
        if emptied := [app.saved.id for app in plan.apps if app.loss and app.saved.instances]:
            echo(f"Nothing was changed. To restore the data of {list_some(emptied, 'in all')}, add --replace-volume")
        elif any(app.loss or app.unavailable for app in plan.apps):
            echo("Nothing was changed, because this backup lacks the lost data")
        else:
            echo("Nothing is missing, so nothing was changed")

    def document(self, plan: RestoreAppsPlan | None, outcome: Outcome | None) -> Fields:
        """Return the JSON document: the backup's contents and, given a plan, what happens to each app and volume."""
        fields = contents_document(self.file, self.archive)
        if not plan:
            return fields

        return fields | {
            "apps": list(map(_app_document, plan.apps)),
            "secrets": [{"name": secret.name, "state": secret.state} for secret in plan.secrets],
            "filled_volumes": list(map(saved_volume_document, plan.filled)),
            "replaced_volumes": [build_volume_document(previous.volume) for previous in plan.previous],
            "newer_volumes": list(map(build_volume_document, plan.newer_volumes)),
            **build_endangered_document(plan.endangered),
            "findings": build_findings_document(plan.verdict),
            "lost_features": list(map(asdict, plan.migration.lost_features)) if plan.migration else [],
            "gained_rights": list(map(asdict, plan.migration.gained_rights)) if plan.migration else [],
            "risks": list(map(asdict, plan.migration.risks)) if plan.migration else [],
        }


def _describe_plan(plan: RestoreAppsPlan) -> Iterator[str]:
    """Yield the lines of the plan: first groups and apps, then secrets, and last the data that is at risk."""
    for group in plan.groups:
        yield f"the group {group['id']} will be created"
    for app in plan.apps:
        if app.comeback:
            yield from _describe_comeback(app.comeback)
        else:
            yield from _describe_existing_app(app)
        if app.refill:
            yield from _describe_refill(app, app.refill)
        for previous in plan.previous:
            if previous.volume.app == app.saved.id:
                yield _describe_previous_data(previous)

    if plan.jobs:
        yield f"jobs are not restored ({list_some(plan.jobs, 'in all')}); if one is missing, use mesosctl job apply"
    if plan.migration:
        # The backup comes from another kind of Mesos, so its apps may behave differently here.
        for risk in plan.migration.risks:
            yield click.style(str(risk), fg="yellow")
    for secret in plan.secrets:
        if secret.state is not SecretState.SAME:
            colour = None if secret.state is SecretState.MISSING else "yellow"
            advice = f". {_advise_on_mismatched_secret(secret.name)}" if secret.name in plan.mismatched_secrets else ""
            yield click.style(f"the secret {secret.name} {_SECRET_FATES[secret.state]}{advice}", fg=colour)

    yield from map(format_endangered_entry, plan.endangered)
    for volume in plan.newer_volumes:
        next_step = _advise_on_newer_volume(volume, plan)
        line = f"{describe_volume(volume)} may have newer data, and will not be used; {next_step}"
        yield click.style(line, fg="yellow")


def _advise_on_mismatched_secret(name: str) -> str:
    return (
        "If the restored data hold the old value, as a database does its password, logins will fail. To get that value "
        f"back: `mesosctl secret remove {name} --force`, restore again, and restart the apps that use it"
    )


def _advise_on_newer_volume(volume: StoredVolume, plan: RestoreAppsPlan) -> str:
    """Return advice on how to retrieve the data of a volume that may be newer than the backup."""
    # The restore itself may push the volume out of the trash, so the data must be saved first.
    if any(endangered.entry == volume for endangered in plan.endangered):
        return "export it before you continue"
    # `volume restore` works only for a volume in the trash, and cannot move data to another disk. So the app must have
    # a volume on the same disk after the restore, which `stays_restorable` checks.
    if volume.entry and plan.stays_restorable(volume):
        return f"to get them: mesosctl volume restore {volume.entry}"
    name = volume.entry or f"'{printable(volume.id)}'"
    return f"to get them: `mesosctl volume export {name} FILE`, then `mesosctl volume import`"


def _describe_comeback(comeback: Comeback) -> Iterator[str]:
    """Yield the lines about an app that will be created again."""
    state = "is left from a restore that did not finish" if comeback.exists else "is missing"
    subject = f"{comeback.id} {state}, and will come back"
    if comeback.obstacle:
        yield click.style(f"{subject} scaled to 0, because {_OBSTACLE_REASONS[comeback.obstacle]}", fg="yellow")
    else:
        yield f"{subject} with {plural(comeback.instances, 'instance')}"
    for port in comeback.taken_ports:
        yield click.style(f"{comeback.id} will get another service port, because {port} is taken", fg="yellow")


def _describe_existing_app(app: AppPlan) -> Iterator[str]:
    """Yield the lines about an app that still exists: warnings about lost volumes, and what the app will keep."""
    id = app.saved.id
    if app.loss:
        yield click.style(describe_loss(app.loss), fg="yellow")
    for site in (instance.site for instance in app.unavailable if instance.site):
        advice = f"; if that host is lost, add {RESTORE_ELSEWHERE_OPTIONS}" if app.saved.instances else ""
        yield click.style(f"{id}: no agent reports its volume on {printable(site.host)}{advice}", fg="yellow")
    for held in app.still_held:
        yield click.style(f"{id}: {held.id} will stay stopped, because the backup lacks its volume", fg="yellow")

    if app.refill:
        yield f"{id} exists, and will keep its definition"
    elif app.already_filled:
        yield f"{id} will be skipped, because an unfinished restore of this backup has filled it; {HOW_TO_FILL_AGAIN}"
    elif app.saved.instances:
        yield f"{id} exists, and will keep its definition and its data; for the backup's data, add --replace-volume"
    elif app.saved.lacks_data:
        yield f"{id} exists, and will stay as it is; the backup lacks the data of its volumes"
    else:
        yield f"{id} exists, and will stay as it is"


def _describe_refill(app: AppPlan, refill: RefillPlan) -> Iterator[str]:
    """Yield the lines about filling an app's volumes: where each saved volume goes, and what happens to instances."""
    # Map each saved volume to the existing volume that it will overwrite. An app that is created again has no existing
    # volumes.
    existing = {} if app.comeback else {item.saved: item.volume for item in refill.replacements}

    for site in (instance.site for instance in refill.lost if instance.site):
        fate = "will be given up, and another created; if that host returns, its task is killed and the volume released"
        yield click.style(f"{refill.app}: the volume on {printable(site.host)} {fate}", fg="red")

    instances = app.saved.instances
    for number, instance in enumerate(instances, start=1):
        owner = f"{refill.app}, instance {number} of {len(instances)}" if len(instances) > 1 else refill.app
        for volume in instance.volumes:
            if volume in existing:
                yield f"{owner}: {_describe_saved_volume(volume)} will replace the data on {existing[volume].host}"
            elif volume in refill.volumes:
                yield f"{owner}: {_describe_saved_volume(volume)} will be filled before its instance starts"

    if running := [target for target in refill.targets if not target.stopped]:
        yield f"{refill.app}: {plural(len(running), 'instance')} will be stopped until all volumes are filled"
    if refill.added and not app.comeback:
        yield f"{refill.app} will get {plural(refill.added, 'suspended instance')} for these data"
    for untouched in refill.untouched:
        yield click.style(f"{describe_volume(untouched)} is not in the backup, and will keep its data", fg="yellow")


def _describe_saved_volume(volume: SavedVolume) -> str:
    size = "" if volume.used_bytes is None else f" ({format_byte_size(volume.used_bytes)})"
    warning = ", which was read while its task ran," if volume.is_live else ""
    return f"the saved volume {volume.path} from {volume.host}{size}{warning}"


def _describe_previous_data(previous: PreviousData) -> str:
    """Return the line that says where a volume's current data will be kept once the backup's data has replaced it.

    The data is moved to the folder `previous.place` if that is set, and otherwise to the trash.
    """
    if previous.place:
        fate = f"will be set aside in {printable(previous.place)}"
    else:
        fate = describe_trash_fate(previous.volume, incoming_bytes=previous.incoming_bytes)
    return f"{describe_volume(previous.volume)}: its current data {fate}"


def _suggest_next_step(app: AppPlan) -> str:
    """Return what the user has to do to get a restored app running, or "" if the user need not do anything."""
    id = app.saved.id
    scale = f"mesosctl app scale {id} {app.saved.spec.instances}"
    if app.obstacle is Obstacle.OTHER_MESOS:
        return f"{id} is scaled to 0. Next: apply a corrected definition"

    needs_scaling_up = not app.instances and app.saved.spec.instances and not app.obstacle
    return f"{id} is scaled to 0. Next: {scale}" if app.refill and needs_scaling_up else ""


def _app_document(app: AppPlan) -> Fields:
    if app.comeback:
        change = "resume" if app.comeback.exists else "create"
    else:
        change = "replace_data" if app.refill else "none"
    without_volumes = app.refill.lost if app.refill else app.unavailable
    return {
        "id": app.saved.id,
        "change": change,
        "already_filled": bool(app.already_filled),
        "obstacle": app.obstacle,
        "started_empty": app.loss is not None,
        "unavailable_hosts": sorted({instance.site.host for instance in without_volumes if instance.site}),
        "taken_ports": list(app.comeback.taken_ports) if app.comeback else [],
    }
