"""`state import`: gives this machine the inventory, keys and known hosts of an export."""

from __future__ import annotations

from collections.abc import Collection, Iterator, Mapping, Sequence
from contextlib import contextmanager, nullcontext
from dataclasses import dataclass
from pathlib import Path

from mesosctl.errors import MesosctlError
from mesosctl.operations.backup import control_machine
from mesosctl.operations.backup.contents import Contents
from mesosctl.operations.base import Outcome, Plan
from mesosctl.operations.local import LocalOperation


@dataclass(frozen=True, slots=True, kw_only=True)
class StateImportPlan(Plan):
    files: Sequence[control_machine.ImportedFile]
    kept: Sequence[Path]
    """Files that differ from the export's, and stay."""
    tracked: Collection[Path]
    """Those of them that stay because git tracks them. The others are newer here."""
    withheld: Mapping[str, Path]
    """Files from a `.ssh` folder that are not written, by their name in the export."""

    @property
    def takes_operator_key(self) -> bool:
        return any(file.what == control_machine.OPERATOR_KEY for file in self.files)


@dataclass(frozen=True, slots=True, kw_only=True)
class StateImported(Outcome):
    missing: Sequence[Path]
    """Files that the inventory names, and that neither the export nor this machine has."""


@dataclass
class ImportState(LocalOperation[StateImportPlan, StateImported]):
    contents: Contents
    inventory: Path
    accepted: Collection[str]

    @contextmanager
    def scope(self, *, dry_run: bool) -> Iterator[None]:
        try:
            with nullcontext() if dry_run else control_machine.locked(self.contents, self.inventory):
                yield
        except OSError as error:
            fix = "correct it, and run this again"
            raise MesosctlError(f"cannot be read or written: {error.strerror}", where=error.filename, fix=fix) from None

    def plan(self) -> StateImportPlan:
        files = list(control_machine.changes(self.contents, self.inventory, self.accepted))
        withheld = control_machine.withheld(self.contents, self.inventory, self.accepted)
        kept = control_machine.kept(self.contents, self.inventory, [*(file.path for file in files), *withheld.values()])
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
        return StateImported(missing=control_machine.absent(self.inventory))

    def leave_unchanged(self) -> None:
        control_machine.apply([], self.contents, self.inventory)
