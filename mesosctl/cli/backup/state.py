"""The commands `mesosctl state export` and `state import`, which move a cluster's local files to another machine.

The control machine keeps the inventory, keys, certificates and known hosts of a cluster. An export packs these into one
encrypted file. The work is done in `operations/backup/`; this module parses the options and prints the results.
"""

import os
from dataclasses import dataclass
from pathlib import Path

import click

from mesosctl.cli.backup.files import SaveView, contents_document, file_options, open_backup, read_new_passphrase
from mesosctl.cli.common import accept_option, inventory_only_option
from mesosctl.cli.envelope import with_output_document
from mesosctl.cli.layout import show_list
from mesosctl.cli.perform import perform_locally
from mesosctl.cli.screen import Fields, echo
from mesosctl.cli.view import View
from mesosctl.errors import ExitCode
from mesosctl.inventory.find import DEFAULT_FILE_NAME, INVENTORY_VARIABLE
from mesosctl.operations.backup import saving
from mesosctl.operations.backup.contents import Contents
from mesosctl.operations.backup.control_machine import PERSONAL_KEY
from mesosctl.operations.backup.state_import import ImportState, StateImported, StateImportPlan
from mesosctl.support.text import plural


@click.group()
def state() -> None:
    """Move the inventory and the cluster's keys to another machine.

    mesosctl keeps a cluster's keys, passwords and trusted host keys on the control machine, which is the machine where
    you run it. To replace a lost control machine, you need only the last export or backup, and its passphrase.

    For daily work, a second machine needs only the inventory and SSH access. To issue certificates, it also needs the
    key of the cluster's CA. Import that from an export, and again after each `secure --rotate`.

    \b
    Examples:
      mesosctl state export cluster.state
      mesosctl state import cluster.state
    """


@state.command()
@with_output_document("state export")
@inventory_only_option
@file_options
def export(file: Path, inventory: Path, passphrase: str | None, dry_run: bool, yes: bool) -> ExitCode:
    """Save the inventory and the keys in one encrypted file.

    FILE contains the inventory, and the files in the inventory's directory that it refers to. It also contains the
    keys, trusted host keys and audit log that mesosctl keeps on this machine. Nothing from ~/.ssh is included.

    The command works even if the hosts are down. To save the cluster's data too, use `mesosctl backup`.

    \b
    Example:
      mesosctl state export cluster.state
    """
    archive, content_lines = saving.collect(inventory)
    next_step = f"On the other machine: mesosctl state import {file.name}"
    operation = saving.SaveFile(file, archive, lambda: read_new_passphrase(passphrase))
    return perform_locally(operation, SaveView(file, lambda plan: content_lines, next_step), yes=yes, dry_run=dry_run)


@state.command("import")
@with_output_document("state import")
@click.option(
    "-i",
    "--inventory",
    metavar="FILE",
    type=click.Path(dir_okay=False, path_type=Path),
    help=f"Where to write the inventory. Default: ${INVENTORY_VARIABLE} or ./{DEFAULT_FILE_NAME}.",
)
@accept_option
@file_options
def import_(
    file: Path, inventory: Path | None, accepted: tuple[str, ...], passphrase: str | None, dry_run: bool, yes: bool
) -> ExitCode:
    """Import the inventory and the keys from an export or a backup.

    The command adds the files that this machine lacks, including the trusted host keys. If a file here is damaged or
    older, it is replaced, and a copy of it is kept. If this machine already has its own operator's SSH key, it keeps
    that key.

    The command refuses to import certificates and passwords that are unrelated to those on this machine.

    \b
    Example:
      mesosctl state import cluster.state
    """
    archive, _ = open_backup(file, passphrase)
    target = inventory or Path(os.environ.get(INVENTORY_VARIABLE) or DEFAULT_FILE_NAME)
    view = StateImportView(file, archive, target)
    return perform_locally(ImportState(archive, target, accepted), view, yes=yes, dry_run=dry_run)


@dataclass
class StateImportView(View[StateImportPlan, StateImported]):
    """Prints the plan and the outcome of `state import`. `inventory` is the path for the imported inventory file."""

    file: Path
    archive: Contents
    inventory: Path

    @property
    def _source(self) -> str:
        return f"{self.file}, made on {self.archive.when} by {self.archive.by}"

    def show_plan(self, plan: StateImportPlan, *, dry_run: bool) -> None:
        """Print which of the export's files will be skipped, and then list the files that will be written.

        Two kinds of files are skipped. `plan.withheld` lists personal SSH keys. `plan.kept` lists files that this
        machine already has with different content, and that must not be overwritten. `file.what` describes the change
        to a file that will be written.
        """
        for name in plan.withheld:
            echo(
                f"warning: {name} is not imported, because SSH files are personal. If it is a key of "
                f"{self.archive.by}, they should replace it: whoever can open {self.file} has it. "
                f"To import a key of your own, add --accept {PERSONAL_KEY}",
                err=True,
            )
        for path in plan.kept:
            why = "is tracked by git" if path in plan.tracked else "was changed after this export"
            echo(f"{path} {why}, so it will be kept. To get the exported one, delete it first.")
        if plan.files:
            lines = (f"{file.path}  {file.what}" for file in plan.files)
            show_list(f"From {self._source}, for the cluster {self.archive.cluster}:", lines)

    def show_nothing_to_do(self, plan: StateImportPlan) -> None:
        echo(f"Nothing to change: this machine already has everything in {self._source}")

    def show_outcome(self, plan: StateImportPlan, outcome: StateImported) -> None:
        if outcome.keeps_old_defaults:
            echo(f"Added lines to {self.inventory} that keep the defaults of the cluster's earlier release.")
        missing = ", ".join(map(str, outcome.missing))
        first_step = f"copy {missing}, which the inventory names, to this machine; then " if missing else ""
        echo(f"Wrote {plural(len(plan.files), 'file')}. Next: {first_step}mesosctl plan {self.inventory}")
        # mesosctl needs an SSH key to log in to the hosts. If this machine had no key, the import has given it the key
        # of the person who made the export. Tell the user about that.
        if plan.takes_operator_key:
            push = f"mesosctl keys push {self.inventory}"
            echo(f"This machine logs in with the SSH key of {self.archive.by}. To get its own: {push}")

    def document(self, plan: StateImportPlan | None, outcome: StateImported | None) -> Fields:
        fields = contents_document(self.file, self.archive)
        if plan:
            fields["changes"] = [{"path": str(file.path), "change": file.what} for file in plan.files]
        if outcome:
            fields["missing"] = [str(path) for path in outcome.missing]
        return fields
