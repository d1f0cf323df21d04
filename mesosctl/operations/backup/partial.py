"""Decides which persistent volumes a backup must leave out, and explains that to the operator.

To save a volume consistently, a backup briefly stops the app instance that uses the volume. If another instance with a
volume is already unavailable, stopping one more could take a replicated database down. In that case the backup leaves
volumes out, and is called "partial". A `Gap` is the reason why one instance was left out.
"""

from collections.abc import Collection, Iterator, Sequence
from enum import StrEnum

from mesosctl.errors import MesosctlError
from mesosctl.operations.backup.contents import Data, UnsavedInstance
from mesosctl.operations.backup.instances import find_apps_awaiting_restore
from mesosctl.operations.backup.saving import BackupWritten
from mesosctl.operations.storage.volume_users import UNFINISHED_RESTORE, advise_finishing_restore
from mesosctl.support.app_ids import absolute
from mesosctl.support.text import host_list, list_some


class Gap(StrEnum):
    """Why a backup lacks the volumes of an instance. The values are stored in the backup file."""

    UNAVAILABLE = "unavailable"
    """No agent reported the volumes, usually because their host was down."""
    NOT_STOPPED = "not-stopped"
    """The instance was not stopped, because another instance was unavailable and both may belong to one database."""
    CUT_SHORT = "cut-short"
    """The backup ended early, because an instance that it had stopped did not start again, or because a host failed."""
    BEING_RESTORED = "being-restored"
    """An unfinished restore had filled the volumes only in part."""
    LOST = "lost"
    """The volumes were lost with their host, and the instance was waiting for a restore."""


_EXPLANATIONS: dict[str, str] = {
    Gap.UNAVAILABLE: "no agent reports the volume",
    Gap.NOT_STOPPED: "no instance is stopped while another with a volume is unavailable",
    Gap.CUT_SHORT: "no instance is stopped after another has failed",
    Gap.BEING_RESTORED: f"held for {UNFINISHED_RESTORE}",
    Gap.LOST: "the volume is lost, and has not been restored yet",
}


def may_stop(app: str, selection: Collection[str], unavailable_apps: Collection[str]) -> bool:
    """Return whether `app` may be stopped for the backup, although instances of `unavailable_apps` are down.

    If any instance is down, the operator must have asked for the app explicitly. `selection` has the values of
    `--volume`, and must contain the id of the app or of a group above the app.

    Naming a group is not enough if the group also contains an unavailable app, because the group's apps may be the
    members of one database. For example, a nightly backup may always pass `--volume /db`. If `/db/node1` is down, that
    does not mean that the operator wants to risk stopping `/db/node2`.
    """
    if not unavailable_apps:
        return True

    for name in map(absolute, selection):
        group = name.rstrip("/") + "/"
        is_intact_group = not any(other.startswith(group) for other in unavailable_apps)
        if app == name or (app.startswith(group) and is_intact_group):
            return True
    return False


def describe_gaps(unsaved: Sequence[UnsavedInstance]) -> Iterator[str]:
    """Yield a line for each reason why instances were left out, with the affected apps and their hosts."""
    for reason in dict.fromkeys(instance.reason for instance in unsaved):
        affected = [instance for instance in unsaved if instance.reason == reason]
        descriptions = {
            f"{instance.app} on {instance.host}" if instance.host else instance.app for instance in affected
        }
        yield f"{', '.join(sorted(descriptions))}: {_EXPLANATIONS.get(reason, reason)}"


def build_error(written: BackupWritten, cause: MesosctlError | None) -> MesosctlError:
    """Return the error that tells the operator what a written backup includes, what it lacks, and what to do.

    `cause` is set if an instance was stopped for the backup and did not start again.
    """
    file, unsaved = written.stored.path, written.contents.unsaved
    saved_apps = sorted({volume.app for volume in written.contents.volumes})
    volumes = f"the volumes of {list_some(saved_apps, 'in all')}" if saved_apps else "no volume"

    lines = [cause.what] if cause else []
    lines.append(f"{file} is {'a partial backup' if unsaved else 'complete'}. It has all definitions, and {volumes}")
    lines += (f"It lacks {gap}" for gap in describe_gaps(unsaved))
    if kept := written.stored.kept:
        lines.append(f"The previous file was kept as {kept.path} because {kept.reason}")
    lines += written.stored.describe_cleanup()

    fixes = [cause.fix] if cause and cause.fix else []
    return MesosctlError("\n    ".join(lines), fix="\n  ".join([*fixes, *_advise(unsaved)]))


def _advise(unsaved: Sequence[UnsavedInstance]) -> Iterator[str]:
    """Yield a piece of advice for each kind of gap among the unsaved instances."""

    def select_by_gap(gap: Gap) -> list[UnsavedInstance]:
        return [instance for instance in unsaved if instance.reason == gap]

    if unavailable := select_by_gap(Gap.UNAVAILABLE):
        hosts = host_list(sorted({instance.host for instance in unavailable}), 60)
        yield f"`mesosctl doctor` says what is wrong with {hosts}; then run this again"
    # Other instances of an unavailable app are probably its replicas, so do not suggest stopping them.
    not_stopped = {instance.app for instance in select_by_gap(Gap.NOT_STOPPED)}
    if candidates := sorted(not_stopped - {instance.app for instance in unavailable}):
        yield "to stop and save apps that share no database or quorum with an unavailable one, name them"
        yield "add those that are independent to this command: " + " ".join(f"--volume {app}" for app in candidates)
    if select_by_gap(Gap.CUT_SHORT):
        yield "once it works, run this again"
    if held := select_by_gap(Gap.BEING_RESTORED):
        yield advise_finishing_restore(held[0].app)
    if lost := select_by_gap(Gap.LOST):
        yield f"`mesosctl app show {lost[0].app}` says how to restore the lost volume, or to start without it"


def list_lost_instances(data: Data) -> Iterator[UnsavedInstance]:
    """Yield the instances that await a restore. A backup without them must not displace the one that has their data."""
    for id, app in find_apps_awaiting_restore(data).items():
        yield UnsavedInstance(app=app, instance=id, host="", reason=Gap.LOST)
