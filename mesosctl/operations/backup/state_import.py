"""Implements `mesosctl state import`, which lets this machine manage a cluster that another machine has set up.

The command reads an "export", a file made by `state export`, and writes its inventory, keys and known hosts to this
machine. No host is contacted. `control_machine.py` decides which files to write, and writes them.
"""

from collections.abc import Collection, Iterator, Mapping, Sequence
from contextlib import contextmanager, nullcontext, suppress
from dataclasses import dataclass
from pathlib import Path

from mesosctl.errors import MesosctlError, RefusedError
from mesosctl.inventory import edit
from mesosctl.inventory.load import read
from mesosctl.inventory.old_inventories import with_old_values
from mesosctl.model.old_defaults import identify_edition
from mesosctl.model.origins import EDITION
from mesosctl.model.record import parse_record
from mesosctl.model.state import ClusterState
from mesosctl.operations.backup import control_machine
from mesosctl.operations.backup.contents import Contents
from mesosctl.operations.base import Outcome, Plan
from mesosctl.operations.local import LocalOperation


@dataclass(frozen=True, slots=True, kw_only=True)
class StateImportPlan(Plan):
    files: Sequence[control_machine.ImportedFile]
    kept: Sequence[Path]
    """The local files that differ from their versions in the export, but are not overwritten."""
    tracked: Collection[Path]
    """The files in `kept` that stay because git tracks them. The other files in `kept` stay because they are newer."""
    withheld: Mapping[str, Path]
    """The personal SSH keys in the export that are not written, as a mapping from their names to local paths."""

    @property
    def takes_operator_key(self) -> bool:
        """Whether the import writes the SSH key with which mesosctl logs in to the hosts."""
        return any(file.what == control_machine.OPERATOR_KEY for file in self.files)


@dataclass(frozen=True, slots=True, kw_only=True)
class StateImported(Outcome):
    missing: Sequence[Path]
    """The files that the inventory refers to, but that are missing both from the export and on this machine."""
    keeps_old_defaults: bool
    """Whether the inventory has got the lines that keep the defaults of the release that made the export."""


@dataclass
class ImportState(LocalOperation[StateImportPlan, StateImported]):
    """The operation behind `state import`.

    `contents` is the export, and `inventory` is the path to which the export's inventory is written. `accepted` has the
    ids that the user gave to `--accept`.
    """

    contents: Contents
    inventory: Path
    accepted: Collection[str]

    @contextmanager
    def scope(self, *, dry_run: bool) -> Iterator[None]:
        """Lock the cluster's local state, except in a dry run, and turn file errors into MesosctlError.

        Both `plan` and `apply` run inside this context manager.
        """
        try:
            with nullcontext() if dry_run else control_machine.lock_control_state(self.contents, self.inventory):
                yield
        except OSError as error:
            fix = "correct it, and run this again"
            raise MesosctlError(f"cannot be read or written: {error.strerror}", where=error.filename, fix=fix) from None

    def plan(self) -> StateImportPlan:
        files = list(control_machine.plan_import(self.contents, self.inventory, self.accepted))
        withheld = control_machine.find_withheld_files(self.contents, self.inventory, self.accepted)
        kept = control_machine.find_kept_files(
            self.contents, self.inventory, [*(file.path for file in files), *withheld.values()]
        )
        tracked = [path for path in kept if control_machine.is_in_git(path)]
        return StateImportPlan(
            pending=bool(files),
            question="Write these files?",
            files=files,
            kept=kept,
            tracked=tracked,
            withheld=withheld,
        )

    def apply(self, plan: StateImportPlan) -> StateImported:
        control_machine.apply(plan.files, self.contents, self.inventory)
        is_written = any(file.path == self.inventory for file in plan.files)
        return StateImported(
            missing=control_machine.find_missing_files(self.inventory),
            keeps_old_defaults=is_written and self._keep_old_defaults(),
        )

    def _keep_old_defaults(self) -> bool:
        """Write the cluster's old defaults into its inventory, if it has any, and return whether that was done.

        An inventory that cannot be loaded or edited stays as it is. `bootstrap` then prints the lines for it.
        """
        cluster = read(self.inventory, require_secrets=False).cluster
        if not cluster:
            return False

        edition = cluster.defaults or identify_edition(cluster, _read_recorded_edition(self.contents))
        if edition < EDITION:
            with suppress(RefusedError):
                edit.write(self.inventory, with_old_values(cluster, edition))
                return True
        return False

    def leave_unchanged(self) -> None:
        """Record that the export was imported. This is called instead of `apply` if no file has to be written."""
        control_machine.apply([], self.contents, self.inventory)


def _read_recorded_edition(contents: Contents) -> int:
    """Return the edition in the export's copy of the cluster record."""
    layout = ClusterState(Path())
    if layout.record.name in contents.state and (record := parse_record(contents.state[layout.record.name].content)):
        return record.edition

    # The first releases kept no record, and did not store what they had learned from the hosts.
    was_set_up = contents.data is not None or layout.secrets.name in contents.state
    return 1 if was_set_up and layout.learned.name not in contents.state else EDITION
