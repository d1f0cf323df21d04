"""Checks that an operation harms no app or job without the operator's knowledge.

Each operation on a cluster gets one `Dependents` object. The runner (`operations/runner.py`) calls its `check` while
planning, `note_working` right before the first change, and `await_working` after the last change. The module `before`
has the checks for planning, and the module `after` has the final check.
"""

from collections.abc import Callable, Collection, Mapping
from dataclasses import dataclass, field

from mesosctl.engine.run import AppWatch, Run
from mesosctl.model import Cluster, Host
from mesosctl.model.report import HostFailure, Report
from mesosctl.operations.base import Impact
from mesosctl.operations.context import ClusterReader
from mesosctl.operations.dependents import before, docker_restart, listing
from mesosctl.operations.dependents.listing import Listing, WorkingApp
from mesosctl.problems.refusals import refuse
lazy from mesosctl.operations.dependents import after, docker_tasks


@dataclass
class Dependents:
    """Watches over a cluster's apps, pods and jobs during one operation."""

    context: ClusterReader
    impact: Impact
    """The operation's own description of its effect on apps.

    `impact.checks_apps_afterwards` is False if the final check is impossible, for example because Marathon will be
    stopped.
    """
    lost: Collection[str]
    """The names of the hosts that the operator has given up as lost. They must not be contacted."""
    losses: list[str] = field(default_factory=list, init=False)
    """A line for each thing that apps or jobs will lose, to be shown with the plan. `check` fills this list."""
    inherited: Mapping[str, WorkingApp] = field(default_factory=dict, init=False)
    """The apps that worked before an earlier operation that failed or was interrupted. They must work too."""
    _listing: Listing | None = field(default=None, init=False)
    """Marathon's apps before the first change, or None if Marathon has not been asked or did not answer."""
    _has_asked_marathon: bool = field(default=False, init=False)
    _ids_with_losses: set[str] = field(default_factory=set, init=False)
    """The ids of the apps, pods and jobs that `losses` lists. They are not required to work after the operation."""

    def check(self) -> None:
        """Find out what apps and jobs will lose, such as secrets or URLs, and store the result in `losses`.

        A loss that is the purpose of the operation is only announced. Any other loss raises RefusedError, unless the
        operator has accepted that loss with `--accept`.
        """
        withdrawals = before.find_withdrawals(self.context, self.impact)
        if not withdrawals:
            return

        # A withdrawal is something that the operation takes away from apps. Some withdrawals are only possible, and not
        # certain. If all are of that kind, it may be that nothing is lost. In that case, do not fetch the jobs, and do
        # not warn if Marathon does not answer.
        is_certain = any(withdrawal.is_certain for withdrawal in withdrawals)
        self._fetch_listing(with_jobs=is_certain)
        if self._listing is None:
            if is_certain and listing.was_marathon_ever_started(self.context):
                self.losses = ["Marathon does not answer, so the apps and jobs that this concerns are unknown"]
            return

        losses = before.find_losses(withdrawals, self._listing)
        unannounced = (loss.to_refusal() for loss in losses if not loss.withdrawal.is_announced)
        refuse(unannounced, self.context.accepted)
        self._ids_with_losses = {
            dependent.id for loss in losses if loss.withdrawal.excuses_apps for dependent in loss.dependents
        }
        self.losses = list(map(str, losses))

    def check_docker_restarts(self, dry_run: Report) -> None:
        """Add to `losses` the apps that will be interrupted by the restarts of Docker in a dry run."""
        facts = self.context.facts
        restarts = docker_restart.find_restarts(self.context.cluster, facts, dry_run)
        if restarts and not self._has_asked_marathon:
            self._fetch_listing(with_jobs=False)
        if restarts and self._listing:
            self.losses += docker_restart.describe_interruptions(restarts, facts, self._listing.apps)

    def note_working(self, *, afresh: bool) -> AppWatch | None:
        """Record which apps work, right before the first change.

        With `afresh`, Marathon is asked again, even if `check` has already asked.

        Return a function through which the operation makes any restart of Docker that kills tasks. That function makes
        the restart, and then waits for the apps to recover. Return None if the apps cannot be checked afterwards, or if
        there are no apps.
        """
        if not self.impact.checks_apps_afterwards:
            return None

        if afresh or not self._has_asked_marathon:
            self._fetch_listing(with_jobs=False)
        # Marathon has run in this cluster, but does not answer now.
        is_silent = self._listing is None and listing.was_marathon_ever_started(self.context)
        if is_silent and not self.inherited:
            self.context.events.warn("note: Marathon does not answer, so its apps will not be checked afterwards")

        may_have_apps = is_silent or (self._listing and self._listing.apps)
        return self._watch_restart if may_have_apps else None

    @property
    def listed(self) -> Listing:
        """Marathon's apps before the first change. It is empty if Marathon did not answer."""
        return self._listing or Listing()

    def select_working(self) -> dict[str, WorkingApp]:
        """Return the apps and pods that must work after the operation, by id."""
        earlier = self.listed
        if not (self.impact.checks_apps_afterwards and (earlier.apps or earlier.pods or self.inherited)):
            return {}

        named = {*self._ids_with_losses, *self.impact.interrupted}
        return after.select_working_apps(self.context, earlier, self.inherited, named=named, lost=self.lost)

    def await_working(self, edited_cluster: Cluster | None) -> dict[str, WorkingApp]:
        """Wait until the apps that worked before the operation work again. Return those that could not be checked.

        Raises MesosctlError if an app does not recover, unless the plan has warned about that app. If the operation has
        rewritten the inventory, `edited_cluster` is the cluster that the new inventory declares.
        """
        if expected := self.select_working():
            context = self.context.with_cluster(edited_cluster) if edited_cluster else self.context
            return after.await_working(context, expected, excluded_hosts={*self.lost, *self.impact.leaving})
        return {}

    def _watch_restart(self, run: Run, host: Host, restart: Callable[[], None]) -> HostFailure | None:
        """Call `restart`, which restarts Docker on the host, and wait for the apps to recover.

        Return the failure, or None on success.
        """
        if self._listing is None and not run.facts[host.name].mesos.tasks:
            # A stopped cluster has no tasks to replace, so it does not need Marathon for the restart.
            restart()
            return None
        marathons = listing.select_marathon_hosts(self.context, excluded_hosts=self.lost)
        return docker_tasks.restart_and_wait(marathons, run, host, restart)

    def _fetch_listing(self, *, with_jobs: bool) -> None:
        self._listing = listing.fetch_from_running(self.context, excluded_hosts=self.lost, with_jobs=with_jobs)
        self._has_asked_marathon = True
