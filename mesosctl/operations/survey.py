"""Caches what an operation has learned about its hosts (their "facts"), and the SSH connections to the hosts.

This cache is called the "survey". An operation makes several passes over its hosts, called "runs": for the safety
checks, for the dry run, and to apply its plan. The runs share the survey until a host may have changed. A `Transport`
holds the SSH connections of a run.
"""

from collections.abc import Collection
from dataclasses import dataclass, field

from mesosctl.engine.run import Run
from mesosctl.facts import Facts
from mesosctl.model import Cluster
from mesosctl.model.report import HostFailure, Report
from mesosctl.operations.gate import SafetyCheckResult
from mesosctl.transport import Transport
lazy from mesosctl.distribution.packing import BackgroundPacking

_NO_ANSWER_CAUSES = ("unreachable", "refused", "timeout", "connection-lost")


# A class would load a lazy import that its fields name directly.
type LazyBackgroundPacking = BackgroundPacking


@dataclass(slots=True)
class Survey:
    """What one operation knows about its hosts. All parts of the operation share this object.

    While the survey is current, later runs use its facts and its connections instead of asking the hosts again. The
    survey expires after anything that may have changed a host: a run that could write, a change through an API, or a
    change to mesosctl's local files. It also expires after the operator has been asked to confirm, because the answer
    may have taken a long time, and after Ctrl-C, which cuts the connections.

    The next run then connects again, and gathers new facts for its safety checks. Expiry does not clear the fields
    `facts` and `unreachable`. Those fields keep describing the hosts as they were before the operation changed
    anything.
    """

    facts: dict[str, Facts] = field(default_factory=dict)
    """The facts of the hosts that have answered, by host name."""
    unreachable: dict[str, HostFailure] = field(default_factory=dict)
    """Why each of the other hosts has not answered."""
    may_disable_overrides: set[str] = field(default_factory=set)
    """The hosts whose older proxy settings this operation disables, because the new proxy has passed its test there."""
    packing: LazyBackgroundPacking | None = None
    """Packs the runtime for these hosts, if the operation has started that in the background."""
    _disconnected: dict[str, HostFailure] = field(default_factory=dict, init=False)
    """The hosts that have answered the survey, but not a later run."""
    verdict: SafetyCheckResult | None = field(default=None, init=False)
    """The latest result of the safety checks, which is cleared when the survey expires."""
    _run: Run | None = field(default=None, init=False)
    """The run that has gathered the facts and holds the connections. None unless the survey is current."""

    def gather(self, run: Run, *, unlocked: Collection[str]) -> None:
        """Gather the facts of a new run's hosts, and keep the run's connections open until the survey expires.

        If the run has a lock, its hosts are also locked against other operators, except for the hosts in `unlocked`.
        Raises RefusedError if another operator has already locked one of the hosts.
        """
        self.expire()
        self._run = run
        run.gather(unlocked=unlocked)

        self.facts.update(run.facts)
        self.unreachable.update(run.report.failures)

    def note_disconnected_hosts(self, report: Report) -> None:
        """Remember the surveyed hosts that did not answer in the run of this report."""
        for name, failure in report.failures.items():
            if name in self.facts and failure.cause in _NO_ANSWER_CAUSES:
                self._disconnected.setdefault(name, failure)

    def list_unreached_hosts(self) -> dict[str, HostFailure]:
        """Return the hosts that have missed the survey or any run since, each with the reason."""
        return self.unreachable | self._disconnected

    def has_asked(self, host: str) -> bool:
        return host in self.facts or host in self.unreachable

    def adopt_resolved_cluster(self, unresolved: Cluster, resolved: Cluster) -> None:
        """Let later runs on the `resolved` cluster share the connections that were opened for the `unresolved` cluster.

        `resolved` is the same cluster, completed with details from the survey's facts, such as the hosts' addresses.
        The two objects are not equal, so `transport_for` would otherwise take `resolved` for another cluster.
        """
        if self._run and self._run.cluster == unresolved:
            self._run.cluster = resolved

    def transport_for(self, cluster: Cluster) -> Transport | None:
        """Return the survey's transport for a run on this cluster, or None if the run must open its own connections."""
        return self._run.transport if self._run and self._run.cluster == cluster else None

    @property
    def open_transport(self) -> Transport | None:
        """The survey's transport, or None if the survey has expired or Ctrl-C has cut the connections."""
        return self._run.transport if self._run and not self._run.report.interrupted else None

    def share_with(self, run: Run) -> None:
        """Give `run` the survey's facts and open connections.

        `run` must have been created with the survey's transport.
        """
        assert self._run
        run.follow(self._run)

    def expire(self) -> None:
        """Close the connections, so that the next run gathers new facts and passes the safety checks again."""
        if self._run:
            self._run.close()
        self._run = None
        self.verdict = None
