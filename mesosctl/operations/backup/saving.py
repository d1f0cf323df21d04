"""Collects the contents of a backup or an export, and writes the file.

`mesosctl backup` and `mesosctl state export` share this code. Both commands write an encrypted file with the inventory
and this machine's other files about the cluster, such as its keys. A backup also has the cluster's data from ZooKeeper.
`SaveFile` writes a file without persistent volumes. Saving volumes needs access to the hosts, so `volumes.py` writes
those backups.
"""

from collections.abc import Callable, Sequence
from contextlib import suppress
from dataclasses import dataclass, replace
from pathlib import Path

from mesosctl.clients.endpoints import require_vault
from mesosctl.engine.command import run_command
from mesosctl.errors import MesosctlError, RefusedError
from mesosctl.inspection.status.disasters import detect_lost_data
from mesosctl.inventory.load import read
from mesosctl.model import Cluster, DeclaredCluster, Host, Secret
from mesosctl.operations.backup import control_machine, generations, instances, sealed, secret_keys, trees, znodes
from mesosctl.operations.backup.contents import Contents, Data
from mesosctl.operations.base import Outcome, Plan
from mesosctl.operations.context import ClusterReader
from mesosctl.operations.known_users import fetch_current_users
from mesosctl.operations.local import LocalOperation
from mesosctl.operations.storage.volume_reading import Pause
from mesosctl.problems.refusals import refuse
from mesosctl.security import users
from mesosctl.settings.problem import InvalidInventory
from mesosctl.support.text import list_some
from mesosctl.tasks.monitoring import last_backup


@dataclass(frozen=True, slots=True, kw_only=True)
class SavePlan(Plan):
    contents: Contents
    overwrites_file: bool
    """Whether an earlier backup exists at the target path."""


@dataclass(frozen=True, slots=True, kw_only=True)
class BackupWritten(Outcome):
    """The outcome of writing a backup or an export."""

    contents: Contents
    """What the file contains. This is less than was planned if the backup had to end early."""
    size: int
    stored: generations.StoredBackup
    pauses: Sequence[Pause] = ()
    """The periods for which instances were stopped to copy their volumes."""


@dataclass
class SaveFile(LocalOperation[SavePlan, BackupWritten]):
    """Writes a backup or an export without volumes. If the file already exists, the user is asked first."""

    file: Path
    contents: Contents
    ask_passphrase: Callable[[], Secret]
    keep: int | None = None
    on_written: Callable[[Contents], None] = lambda contents: None

    def plan(self) -> SavePlan:
        replaces = check_target(self.file)
        return SavePlan(question="Replace it?" if replaces else "", contents=self.contents, overwrites_file=replaces)

    def apply(self, plan: SavePlan) -> BackupWritten:
        stored = generations.store(self.file, plan.contents, self.ask_passphrase(), self.keep)
        self.on_written(plan.contents)
        return record_written(stored, plan.contents)


def record_written(stored: generations.StoredBackup, contents: Contents, pauses: Sequence[Pause] = ()) -> BackupWritten:
    """Record which version of each local file was exported, and return the outcome.

    A later `state import` uses that record to tell which machine has the newer file.
    """
    control_machine.record_revisions(contents)
    return BackupWritten(contents=contents, size=stored.path.stat().st_size, stored=stored, pauses=pauses)


def list_apps_with_required_volumes(cluster: DeclaredCluster, contents: Contents) -> list[str]:
    """Return the apps whose volumes a backup leaves out, unless the inventory allows that."""
    omitted = instances.find_omitted_volumes(contents) if cluster.backups.require_volumes else ()
    return sorted({volume.app for volume in omitted})


def find_shortfall(cluster: Cluster, contents: Contents, omitted_apps: Sequence[str]) -> MesosctlError | None:
    """Return the error for a backup that is worth writing, but lacks something that the operator has not given up.

    `omitted_apps` are the apps whose volumes are left out although nobody has decided so.
    """
    if omitted_apps:
        return MesosctlError(
            f"the backup was written, but lacks the volumes of {list_some(omitted_apps, 'in all')}",
            fix="add --volumes, which stops each instance briefly. To leave them out on purpose, set "
            "`backups.require_volumes: false` in the inventory",
        )
    has_secrets = contents.data and trees.list_secrets(contents.data)
    if has_secrets and cluster.marathon.secrets and not secret_keys.extract_keys(contents):
        return MesosctlError(
            "the backup was written, but lacks the key of the apps' secrets, without which they cannot be restored",
            fix="make a host of Marathon reachable over SSH, and run this again",
        )
    return None


def record_on_hosts(context: ClusterReader, contents: Contents) -> None:
    """Store the time of a complete backup on the hosts. A failure is only a warning, because the backup is good."""
    if not context.cluster.backups.every or contents.unsaved:
        return
    if list_apps_with_required_volumes(context.cluster, contents):
        context.events.warn(
            "This backup lacks volumes, so it does not count for `backups.every`. "
            "Add --volumes, or set `backups.require_volumes: false`"
        )
        return

    def write_time(host: Host) -> None:
        connection, script = run.connection(host), last_backup.WRITE_SCRIPT
        if run_command(connection, host.name, script, lambda line: None, joined=True, timeout=60).status == 0:
            missed.remove(host.name)

    with context.on(*last_backup.list_keepers(context.cluster)).open_run() as run:
        missed = [host.name for host in run.hosts]
        run.on_hosts("backup", run.hosts, write_time, shown=False)
    if missed:
        context.events.warn(f"The backup's time could not be recorded on {', '.join(missed)}. Next: mesosctl doctor")


def collect(
    inventory: Path, cluster: DeclaredCluster | None = None, data: Data | None = None
) -> tuple[Contents, list[str]]:
    """Return the contents for a new file, and lines for the user that describe which local files are included.

    Raises MesosctlError if the inventory is invalid or a file cannot be read.
    """
    loaded = read(inventory, require_secrets=cluster is not None, uses_proxy=False)
    if loaded.cluster is None:
        raise InvalidInventory(inventory, loaded.problems)

    try:
        contents = control_machine.collect(inventory, loaded, cluster or loaded.cluster, data)
    except OSError as error:
        raise MesosctlError(f"cannot be read: {error.strerror}", where=error.filename) from None
    return contents, list(control_machine.describe_export(contents, inventory, loaded))


def follow_link(file: Path) -> Path:
    """Return the target if `file` is a symbolic link, which an atomic write would replace. Raises RefusedError."""
    try:
        # Unlike `resolve`, `stat` obeys the kernel's protection against other users' links in folders like /tmp.
        with suppress(FileNotFoundError):
            file.stat()
        return file.resolve() if file.is_symlink() else file
    except OSError as error:
        raise RefusedError(f"cannot be opened: {error.strerror}", where=str(file), fix="choose another file") from None


def check_target(file: Path) -> bool:
    """Return whether writing to `file` would replace an earlier backup.

    Raises RefusedError if the folder does not exist, or if the file exists and is not a backup.
    """
    if not file.parent.is_dir():
        raise RefusedError("the folder does not exist", where=str(file.parent), fix="create it, or choose another file")
    if not file.exists():
        return False
    with sealed.open_for_reading(file) as present:
        if present.read(len(sealed.MAGIC)) != sealed.MAGIC:
            raise RefusedError("exists and is not a backup", where=str(file), fix="choose another file")
    return True


def fetch_cluster_data(context: ClusterReader, *, dry_run: bool) -> Data:
    """Return the cluster's data from ZooKeeper.

    Unless this is a dry run, also update two local files from the cluster: the list of users, and the keys that encrypt
    the apps' secrets. The backup then includes their latest state. Raises RefusedError if a restore is unfinished, or
    if ZooKeeper has lost its data.
    """
    # To log in to a secured cluster, this machine needs the vault.
    require_vault(context.cluster)
    with znodes.open_zookeeper(context.cluster) as zookeeper:
        data = trees.read_all(zookeeper, context.cluster)

    if trees.find_interrupted_restore(data) is not None or instances.find_unfilled_instances(data):
        raise RefusedError("a restore of this cluster was interrupted", fix="finish it first: mesosctl restore FILE")
    # If the cluster has no apps, ZooKeeper may have lost its data. Such a cluster must not be backed up as if it were
    # simply empty.
    if not trees.list_app_versions(data):
        # Ask the hosts over SSH for their facts, which show whether ZooKeeper had data before.
        with replace(context, action="backup").open_run() as run:
            run.gather()
        if loss := detect_lost_data(context.cluster, run.facts):
            refuse([loss])

    # Another operator's machine may have changed the users or the keys.
    if not dry_run:
        users.store_users(replace(context.cluster, users=fetch_current_users(context)))
        secret_keys.fetch(context, data)
    return data
