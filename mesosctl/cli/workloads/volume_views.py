"""Prints the output of `mesosctl volume export`, `import`, `restore`, `start-empty` and `purge`.

Each command has a view class here. A view prints the command's plan and its outcome, and its method `document` returns
the fields of the JSON output.

Agents keep the persistent volumes of destroyed apps in a trash for a while. A volume in the trash is called an entry.
"""

from dataclasses import asdict, dataclass

from mesosctl.cli.cluster_view import ClusterView
from mesosctl.cli.output.tasks_and_volumes import (
    build_endangered_document,
    build_volume_document,
    describe_deletion,
    describe_trash_fate,
    describe_volume,
    format_byte_size,
    format_endangered_entry,
    format_used_size,
    format_volume_fate,
)
from mesosctl.cli.output.transfer import describe_pause_length
from mesosctl.cli.screen import Fields, echo
from mesosctl.errors import ExitCode
from mesosctl.operations.base import Outcome
from mesosctl.operations.storage.fill_progress import HOW_TO_FILL_AGAIN
from mesosctl.operations.storage.lost_volumes import EmptyStart
from mesosctl.operations.storage.volume_transfer import ExportPlan, ImportPlan, Transferred
from mesosctl.operations.storage.volumes import (
    PurgePlan,
    VolumeRestoration,
)
from mesosctl.shared.disk_space import TOO_FULL_FOR_TRASH
from mesosctl.support.text import plural, printable


@dataclass
class VolumeExportView(ClusterView[ExportPlan, Transferred]):
    """Shows the export of a volume to a tar file."""

    file: str
    """The FILE argument as the user typed it, which may be `-`."""
    target: str
    """The name of the destination in messages, such as "standard output"."""

    def show_plan(self, plan: ExportPlan, *, dry_run: bool) -> None:
        """Print what will be exported, and whether the app will be stopped during the export.

        `plan.instance` is the app's instance that must be stopped while the volume is read, if any. `plan.is_live`
        means that the task keeps running instead, and may write to the volume during the export.
        """
        echo(f"  {describe_volume(plan.volume)} will be written to {self.target}")
        if plan.overwrites_file:
            echo("  the existing file will be replaced")
        if plan.instance and not plan.instance.stopped:
            echo(f"  its instance will be stopped {describe_pause_length(plan.copies_locally)}")
        if plan.is_live:
            echo("  its task will keep running, so the copy may be inconsistent")

    def show_outcome(self, plan: ExportPlan, outcome: Transferred) -> None:
        echo(f"Exported {_format_size_and_checksum(outcome)}")

    def document(self, plan: ExportPlan | None, outcome: Transferred | None) -> Fields:
        if not plan:
            return {}
        return {
            "volumes": [build_volume_document(outcome.volume if outcome else plan.volume)],
            "file": self.file,
            "consistent": not plan.is_live,
            "pauses": list(map(asdict, outcome.pauses)) if outcome else [],
            **_make_file_fields(outcome),
        }


@dataclass
class VolumeImportView(ClusterView[ImportPlan, Transferred]):
    """Shows the import of a tar file into a volume."""

    source: str
    """The name of the tar file, or "standard input"."""

    def show_plan(self, plan: ImportPlan, *, dry_run: bool) -> None:
        """Print which volume will be filled, what happens to its current contents, and whether its instance stops.

        `plan.volume` is None if the app has no volume yet, and gets a new one.
        """
        into = describe_volume(plan.volume) if plan.volume else f"{plan.app}: a new volume"
        if plan.is_already_filled:
            echo(f"  {into} will be skipped, because an unfinished import of this file has filled it")
            return
        echo(f"  {into} will be filled from {self.source}")

        # An orphan is a volume of this app that Marathon reserved under an earlier framework id. No instance can use it
        # any more.
        if plan.orphan:
            echo(f"  it will stand in for the orphaned {describe_volume(plan.orphan)}, which will stay as it is")

        if plan.previous:
            echo(f"  its current contents will be set aside in\n    {printable(plan.previous)}")
        elif plan.volume and not plan.volume.empty:
            echo(f"  its current contents {describe_trash_fate(plan.volume, incoming_bytes=plan.size)}")

        # An entry in the trash is "endangered" if the agent may delete it to make room for the imported data.
        for endangered in plan.endangered:
            echo(f"  {format_endangered_entry(endangered)}")
        if plan.instance and not plan.instance.stopped:
            echo("  its instance will be stopped until that is done")

    def show_outcome(self, plan: ImportPlan, outcome: Transferred) -> None:
        """Print warnings about the tar file, its size and checksum, and how to start the app if it is not running."""
        if plan.is_already_filled:
            echo(f"The volume keeps its current data; {HOW_TO_FILL_AGAIN}")
            return
        if not outcome.file.has_checksum:
            echo("warning: the file has no checksum, because `volume export` did not write it", err=True)
        # For safety, an import drops device files and clears set-ID bits.
        if outcome.sanitized_files:
            what = "devices are left out, and set-user-ID and set-group-ID bits are cleared"
            echo(f"warning: {plural(outcome.sanitized_files, 'file')} changed: {what}", err=True)

        is_suspended = plan.instance.suspended if plan.instance else plan.volume is None
        next_step = f". Next: mesosctl app scale {plan.app} N" if is_suspended else ""
        echo(f"Imported {_format_size_and_checksum(outcome)}{next_step}")

    def document(self, plan: ImportPlan | None, outcome: Transferred | None) -> Fields:
        if not plan:
            return {}
        volume = outcome.volume if outcome else plan.volume
        return {
            "volumes": [build_volume_document(volume)] if volume else [],
            "file": self.source,
            **_make_file_fields(outcome),
            "verified": outcome.file.has_checksum if outcome else None,
            "already_filled": plan.is_already_filled,
            "disarmed": outcome.sanitized_files if outcome else None,
            **build_endangered_document(plan.endangered),
        }


class VolumeRestoreView(ClusterView[VolumeRestoration, Outcome]):
    """Shows how a volume in the trash is given back to an app."""

    def show_plan(self, plan: VolumeRestoration, *, dry_run: bool) -> None:
        """Print where the trashed data will go: into an existing volume, or into the next volume that the app gets.

        `plan.entry` is the trashed volume, and `plan.volume` is the existing volume. If `plan.volume` is None, the
        entry waits for the app's next volume. The entry is then marked with a "claim", which is a prefix of volume ids.
        When a volume with a matching id is created, that volume starts with the entry's data.

        Only one entry on a disk can have a given claim. `plan.unclaimed` lists the other entries that will lose the
        claim.
        """
        # `plan.app` is "" if the data go to a framework other than Marathon.
        owner = plan.app or plan.claim
        if plan.volume:
            echo(f"  {describe_volume(plan.entry)} will be moved to\n    {plan.volume.path}")
            if not plan.volume.empty:
                used_size = format_used_size(plan.volume)
                echo(f"  the current contents of that volume ({used_size}) {describe_trash_fate(plan.volume)}")
        # If nothing is pending, the entry already has the claim, and there is nothing to print.
        elif plan.pending:
            echo(f"  {describe_volume(plan.entry)} will become the next volume of {owner} on that disk")
            if not plan.entry.trash_keeps():
                echo(f"  until then it {TOO_FULL_FOR_TRASH}")
            elif caveat := plan.entry.trash_caveat():
                echo(f"  until then it will stay in the trash{caveat}")

        for entry in plan.unclaimed:
            fate = f"will stay in the trash{entry.trash_caveat()}" if entry.trash_keeps() else TOO_FULL_FOR_TRASH
            echo(f"  {describe_volume(entry)} will no longer wait for it, and {fate}")

    def show_result(self, plan: VolumeRestoration, outcome: Outcome | None) -> None:
        """Print where the data are now, and the next step. Print nothing after a dry run with pending changes."""
        if self.exit_code(plan, outcome) is ExitCode.CHANGES_PENDING:
            return
        if plan.volume:
            next_step = f" Next: mesosctl app scale {plan.app} N" if plan.app else ""
            echo(f"The data have been restored.{next_step}")
        else:
            step = f"`mesosctl app apply FILE`, which creates {plan.app} there" if plan.app else "run the framework"
            echo(f"The data are waiting on {plan.entry.host}. Next: {step}", wrap=True)

    def document(self, plan: VolumeRestoration | None, outcome: Outcome | None) -> Fields:
        if not plan:
            return {}
        into = build_volume_document(plan.volume) if plan.volume else None
        return {"volumes": [build_volume_document(plan.entry)], "into": into, "claim": plan.claim or None}


class PurgeView(ClusterView[PurgePlan, Outcome]):
    """Shows the permanent deletion of volumes in the trash."""

    def show_plan(self, plan: PurgePlan, *, dry_run: bool) -> None:
        for entry in plan.entries:
            echo(format_volume_fate(entry, describe_deletion()))

    def show_outcome(self, plan: PurgePlan, outcome: Outcome) -> None:
        echo(f"Purged {plural(len(plan.entries), 'volume')}")

    def show_nothing_to_do(self, plan: PurgePlan) -> None:
        echo("The trash is empty")

    def document(self, plan: PurgePlan | None, outcome: Outcome | None) -> Fields:
        return {"volumes": [build_volume_document(entry) for entry in plan.entries]} if plan else {}


def _format_size_and_checksum(transferred: Transferred) -> str:
    return f"{format_byte_size(transferred.file.size)} (SHA-256 {transferred.file.sha256})"


def _make_file_fields(transferred: Transferred | None) -> Fields:
    if not transferred:
        return {"bytes": None, "sha256": None}
    return {"bytes": transferred.file.size, "sha256": transferred.file.sha256}


class StartEmptyView(ClusterView[EmptyStart, Outcome]):
    def show_plan(self, plan: EmptyStart, *, dry_run: bool) -> None:
        for instance in plan.instances:
            when = " when the app is scaled up" if instance.suspended else ""
            echo(printable(f"  {instance.app}: {instance.id} will start with an empty volume{when}"))
            if instance.site:
                echo(printable(f"    all its volumes on {instance.site.host} will be given up"))

    def show_outcome(self, plan: EmptyStart, outcome: Outcome) -> None:
        echo(printable(f"No longer kept stopped. Next: mesosctl app show {plan.instances[0].app}"), wrap=True)

    def document(self, plan: EmptyStart | None, outcome: Outcome | None) -> Fields:
        return {"instances": [instance.id for instance in plan.instances]} if plan else {}
