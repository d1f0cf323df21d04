"""Options, passphrase handling and output for the commands that write or read a backup file.

These commands are `backup`, `restore`, `state export` and `state import`. In this module, a *document* is the data that
`--output json` prints.
"""

from collections.abc import Callable, Iterable
from dataclasses import asdict, dataclass, field
from pathlib import Path
from typing import Any

import click
import msgspec

from mesosctl.cli.common import yes_option
from mesosctl.cli.layout import show_list
from mesosctl.cli.output.tasks_and_volumes import format_byte_size
from mesosctl.cli.questions import ask_secret
from mesosctl.cli.screen import Fields, echo
from mesosctl.cli.view import View
from mesosctl.errors import MesosctlError, UsageError
from mesosctl.model import Secret
from mesosctl.operations.backup import contents, generations, previous, sealed
from mesosctl.operations.backup.contents import Contents, SavedVolume
from mesosctl.operations.backup.saving import BackupWritten, SavePlan, follow_link
from mesosctl.support.text import format_utc, list_some, plural, printable
lazy from mesosctl.operations.backup import instances, trees
lazy from mesosctl.settings.references import read_secret_reference

MIN_PASSPHRASE_LENGTH = 8
"""The minimum number of characters in a new passphrase."""


def file_options[Function: Callable[..., Any]](function: Function) -> Function:
    """Add FILE, --passphrase, --dry-run and --yes. The command gets `file`, `passphrase`, `dry_run` and `yes`."""
    file = click.argument("file", type=click.Path(dir_okay=False, path_type=Path))
    passphrase = click.option(
        "--passphrase",
        metavar="SECRET",
        help="Where to read the file's passphrase: env:NAME or file:PATH. By default, you are prompted for it.",
    )
    dry_run = click.option("-n", "--dry-run", is_flag=True, help="Only show what would be written, and exit with 2.")
    return file(passphrase(dry_run(yes_option(function))))


def read_new_passphrase(reference: str | None) -> Secret:
    """Return the passphrase for a new file. Raise UsageError if it is too short.

    `reference` is the value of `--passphrase`, such as `env:NAME`. If `reference` is None, the user types the
    passphrase twice.
    """
    passphrase = _read_passphrase(reference, twice=True)
    if len(passphrase.reveal()) < MIN_PASSPHRASE_LENGTH:
        raise UsageError(f"the passphrase has fewer than {MIN_PASSPHRASE_LENGTH} characters", fix="choose a longer one")
    return passphrase


def open_backup(file: Path, reference: str | None) -> tuple[Contents, Secret]:
    """Decrypt a backup file, and return its contents and its passphrase. `reference` is the value of `--passphrase`.

    A note is printed if the backup is partial, meaning that the volumes of some instances could not be saved. Another
    note is printed if the backup that this one has replaced still exists. When `backup` overwrites a file that may hold
    more data than the new one, it keeps the old file under another name.

    Raise RefusedError if the file cannot be opened, and UsageError if no passphrase can be obtained.
    """
    encrypted = sealed.read(file)
    passphrase = _read_passphrase(reference, twice=False)
    archive = contents.read(encrypted, passphrase, file)

    if apps := sorted({instance.app for instance in archive.unsaved}):
        echo(f"note: {file} is a partial backup, and lacks data of {printable(list_some(apps, 'in all'))}", err=True)
    if older_backups := previous.list_kept_backups(follow_link(file)):
        echo(f"note: an earlier file was kept because it may hold more: {older_backups[-1]}", err=True)
    return archive, passphrase


def contents_document(file: Path, archive: Contents) -> Fields:
    """Return the JSON fields that list what a backup holds. The fields contain only names, and no saved values."""
    made = format_utc(archive.made)
    listing: dict[str, object] = {
        "cluster": archive.cluster,
        "made": made,
        "by": archive.by,
        "files": [*archive.files],
        "state": [*archive.state],
    }

    if archive.data:
        listing["jobs"] = trees.list_jobs(archive.data)
        listing["volumes"] = [saved_volume_document(volume) for volume in archive.volumes]
        listing["omitted_volumes"] = [
            {"app": volume.app, "host": volume.host, "id": volume.id, "container_path": volume.path}
            for volume in instances.find_omitted_volumes(archive)
        ]
        listing["unsaved_instances"] = [msgspec.structs.asdict(instance) for instance in archive.unsaved]
        listing["apps"] = sorted(trees.list_app_versions(archive.data))
        listing["settings"] = list(trees.list_master_settings(archive.data))
        listing["znodes"] = list(trees.list_other_trees(archive.data))
        listing["omitted_znodes"] = list(archive.data.foreign)

    return {"cluster": archive.cluster, "file": str(file), "contents": listing}


def saved_volume_document(volume: SavedVolume) -> dict[str, object]:
    return {
        "app": volume.app,
        "host": volume.host,
        "id": volume.id,
        "container_path": volume.path,
        "used_bytes": volume.used_bytes,
        "consistent": not volume.is_live,
    }


@dataclass
class SaveView[S: SavePlan](View[S, BackupWritten]):
    """Prints the plan and the outcome of writing a backup file. `next_step` is the advice to print after a success."""

    file: Path
    describe_contents: Callable[[S], Iterable[str]]
    """A function that takes the plan, and returns the lines that describe what the file will contain."""
    next_step: str
    keep: int | None = field(default=None, kw_only=True)
    shortfall: MesosctlError | None = field(default=None, kw_only=True)
    """The error with which the command ends after it has written the file."""

    def show_plan(self, plan: S, *, dry_run: bool) -> None:
        path = generations.choose_path(self.file, plan.contents, self.keep)
        show_list(f"{path} will contain, from {plan.contents.cluster}:", self.describe_contents(plan))
        if self.keep:
            echo(f"will keep {plural(self.keep, 'generation')} of {path}, including this one, and delete older ones")
        elif plan.overwrites_file:
            echo(f"will replace the existing backup, {self.file}")

    def show_outcome(self, plan: S, outcome: BackupWritten) -> None:
        if kept := outcome.stored.kept:
            echo(f"warning: the previous file was kept as {kept.path}, because {kept.reason}", err=True)
        for line in outcome.stored.describe_cleanup():
            echo(line)
        echo(f"Wrote {self.file} ({format_byte_size(outcome.size)}). {self.next_step}")
        if self.shortfall:
            raise self.shortfall

    def document(self, plan: S | None, outcome: BackupWritten | None) -> Fields:
        """Return the JSON fields that describe the file.

        For `backup`, the fields include `pauses`, which tells how long each instance was stopped while its volumes were
        copied.
        """
        if not plan:
            return {}

        # Describe the outcome's contents if there is an outcome. A backup that had to end early contains less than was
        # planned.
        archive = (outcome or plan).contents
        path = generations.choose_path(self.file, archive, self.keep)
        fields: Fields = {
            **contents_document(path, archive),
            "replaces": plan.overwrites_file and path == self.file,
            "bytes": outcome.size if outcome else None,
            "kept": str(outcome.stored.kept.path) if outcome and outcome.stored.kept else None,
        }
        if plan.contents.data:
            fields["pauses"] = [asdict(pause) for pause in outcome.pauses] if outcome else []
            fields["deleted"] = list(map(str, outcome.stored.deleted)) if outcome else []
        return fields


def _read_passphrase(reference: str | None, *, twice: bool) -> Secret:
    """Return the passphrase that `reference` (`env:NAME` or `file:PATH`) points to, or else prompt for it."""
    if reference:
        return read_secret_reference(reference, option="--passphrase")
    # The first argument of `Secret` records where the value came from.
    return Secret("asked", ask_secret("passphrase", twice=twice, fix="pass it with --passphrase env:NAME or file:PATH"))
