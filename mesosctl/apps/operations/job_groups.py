"""Finds and destroys the jobs of a group, for `app destroy --group` and `app apply --prune`.

Jobs are not in Marathon's tree of groups, so they survive the removal of their group unless they are destroyed too.
"""

from collections.abc import Callable, Collection
from contextlib import suppress

from mesosctl.apps.inspection.connection import ClusterConnection
from mesosctl.apps.operations.jobs import JobRemoval
from mesosctl.clients.errors import Forbidden, NotFound
from mesosctl.support.frozen import frozen
lazy from mesosctl.clients.jobs import JobClient, NoJobsError
lazy from mesosctl.shared.marathon_model import is_below
lazy from mesosctl.shared.marathon_model.job import ONE_OFF, job_path


@frozen(kw_only=True)
class GroupJobs:
    """The jobs that a command has found in its groups, and whether it destroys them."""

    found: tuple[JobRemoval, ...] = ()
    destroys: bool = False

    @property
    def removals(self) -> tuple[JobRemoval, ...]:
        return self.found if self.destroys else ()

    @property
    def remaining_ids(self) -> list[str]:
        return [] if self.destroys else [job.id for job in self.found]


def find_group_jobs(
    connection: ClusterConnection,
    groups: Collection[str],
    *,
    destroys: bool,
    kept_ids: Collection[str] = (),
    keeps_temporary: bool = False,
) -> GroupJobs:
    """Return the jobs in or below these groups, except for those in `kept_ids`.

    With `keeps_temporary`, the jobs of `job run --cmd` are left out too. They are in no file, and remove themselves.
    """
    if not groups:
        return GroupJobs()
    try:
        jobs = JobClient(connection.marathon).jobs("activeRuns", "schedules")
    except NoJobsError:
        return GroupJobs()
    except Forbidden:
        # A proxy in front of Marathon may permit only the routes of apps. That must not stop a command about apps.
        if destroys:
            raise
        return GroupJobs()

    found = []
    for job in jobs:
        is_temporary = job.labels.get(ONE_OFF) == "true" and not job.schedules
        is_kept = job.id in kept_ids or (keeps_temporary and is_temporary)
        if not is_kept and any(is_below(group, job_path(job.id)) for group in groups):
            found.append(JobRemoval(id=job.id, active_runs=len(job.active_runs)))
    return GroupJobs(found=tuple(found), destroys=destroys)


def destroy_group_jobs(connection: ClusterConnection, jobs: GroupJobs, emit: Callable[[JobRemoval], None]) -> None:
    """Destroy the jobs that are to be destroyed, and stop their runs."""
    for removal in jobs.removals:
        with suppress(NotFound):
            JobClient(connection.marathon).destroy(removal.id, stop_runs=True)
        emit(removal)
