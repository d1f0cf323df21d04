"""`backup` and `state export`: collects what a file will hold, and writes one that has no volumes."""

from __future__ import annotations

from collections.abc import Callable, Sequence
from dataclasses import dataclass, replace
from pathlib import Path

from mesosctl.clients.endpoints import require_vault
from mesosctl.errors import MesosctlError, RefusedError
from mesosctl.inspection.disasters import lost_data
from mesosctl.inventory.load import read
from mesosctl.model import DeclaredCluster, Secret
from mesosctl.operations.backup import control_machine, instances, previous, sealed, secret_keys, trees, znodes
from mesosctl.operations.backup.contents import Contents, Data
from mesosctl.operations.base import Outcome, Plan
from mesosctl.operations.context import ClusterReader
from mesosctl.operations.known_users import fetch_current_users
from mesosctl.operations.local import LocalOperation
from mesosctl.operations.refusals import refuse
from mesosctl.operations.storage.volume_reading import Pause
from mesosctl.security import users
from mesosctl.settings.problem import InvalidInventory


@dataclass(frozen=True, slots=True, kw_only=True)
class SavePlan(Plan):
    contents: Contents
    replaces: bool
    """Whether the file exists."""


@dataclass(frozen=True, slots=True, kw_only=True)
class BackupWritten(Outcome):
    contents: Contents
    """What the file holds. That is less than was planned if a backup had to end early."""
    size: int
    kept: previous.KeptBackup | None
    pauses: Sequence[Pause] = ()


@dataclass
class SaveFile(LocalOperation[SavePlan, BackupWritten]):
    file: Path
    contents: Contents
    ask_passphrase: Callable[[], Secret]

    def plan(self) -> SavePlan:
        replaces = check_target(self.file)
        return SavePlan(question="Replace it?" if replaces else "", contents=self.contents, replaces=replaces)

    def apply(self, plan: SavePlan) -> BackupWritten:
        return record_written(
            self.file, plan.contents, previous.write_over(self.file, plan.contents, self.ask_passphrase())
        )


def record_written(
    file: Path, contents: Contents, kept: previous.KeptBackup | None, pauses: Sequence[Pause] = ()
) -> BackupWritten:
    control_machine.remember(contents)
    return BackupWritten(contents=contents, size=file.stat().st_size, kept=kept, pauses=pauses)


def collect(
    inventory: Path, cluster: DeclaredCluster | None = None, data: Data | None = None
) -> tuple[Contents, list[str]]:
    """Return what a file will hold, and lines that describe this machine's part. Raises MesosctlError."""
    loaded = read(inventory, require_secrets=cluster is not None, uses_proxy=False)
    if loaded.cluster is None:
        raise InvalidInventory(inventory, loaded.problems)
    try:
        contents = control_machine.collect(inventory, loaded, cluster or loaded.cluster, data)
    except OSError as error:
        raise MesosctlError(f"cannot be read: {error.strerror}", where=error.filename) from None
    return contents, list(control_machine.summary(contents, inventory, loaded))


def check_target(file: Path) -> bool:
    """Return whether a backup there would replace another. Raises RefusedError for another kind of file."""
    if not file.parent.is_dir():
        raise RefusedError("the folder does not exist", where=str(file.parent), fix="create it, or choose another file")
    if not file.exists():
        return False
    with file.open("rb") as present:
        if present.read(len(sealed.MAGIC)) != sealed.MAGIC:
            raise RefusedError("exists and is not a backup", where=str(file), fix="choose another file")
    return True


def cluster_data(context: ClusterReader, *, dry_run: bool) -> Data:
    """Read ZooKeeper, and bring this machine's files up to date with the cluster."""
    require_vault(context.cluster)
    with znodes.connected(context.cluster) as zookeeper:
        data = trees.read(zookeeper, context.cluster)
    if trees.interrupted(data) is not None or instances.unfilled(data):
        raise RefusedError("a restore of this cluster was interrupted", fix="finish it first: mesosctl restore FILE")
    if not trees.apps(data):
        with replace(context, action="backup").open_run() as run:
            run.gather()
        if loss := lost_data(context.cluster, run.facts):
            refuse([loss])
    if not dry_run:  # another control machine may have changed the users
        users.keep(replace(context.cluster, users=fetch_current_users(context)))
        secret_keys.fetch(context, data)
    return data
