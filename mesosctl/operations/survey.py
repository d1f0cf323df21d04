"""Caches the facts that an operation has gathered from its hosts, and the SSH connections to them.

That cache is called the "survey". An operation makes several passes over its hosts, called "runs": for the safety
checks, for the dry run, and to apply its plan. The runs share the survey until a host may have changed. A "transport"
holds the SSH connections of a run.
"""

from __future__ import annotations

from collections.abc import Collection
from dataclasses import dataclass, field

from mesosctl.engine.run import Run
from mesosctl.facts import Facts
from mesosctl.model import Cluster
from mesosctl.model.report import HostFailure
from mesosctl.operations.gate import GateVerdict
from mesosctl.transport import Transport


@dataclass(slots=True)
class Survey:
    """What one operation knows about its hosts. All parts of the operation share this object.

    While the survey is current, later runs use its facts and its connections instead of asking the hosts again. It
    expires whenever a host may have changed:

    - after a run that could write, and after a change through an API or on the machine where mesosctl runs;
    - after a question, because the operator may have taken a long time to answer;
    - after Ctrl-C, which cuts the connections.

    The next run then connects again, and gathers new facts for its safety checks. The fields `facts` and `unreachable`
    are kept all the same. They then describe the hosts as they were before the operation changed them.
    """

    facts: dict[str, Facts] = field(default_factory=dict)
    """The facts of the hosts that have answered, by host name."""
    unreachable: dict[str, HostFailure] = field(default_factory=dict)
    """Why each of the other hosts has not answered."""
    verdict: GateVerdict | None = field(default=None, init=False)
    """The latest result of the safety checks. It expires with the survey."""
    _run: Run | None = field(default=None, init=False)
    """The run that has gathered the facts and holds the connections. None unless the survey is current."""

    def gather(self, run: Run, *, unlocked: Collection[str]) -> None:
        """Gather the facts of a new run's hosts, and keep the run's connections open until the survey expires.

        If the run is one that locks its hosts against other operators, it does so now, except for the hosts in
        `unlocked`. Raises RefusedError if somebody else holds one of the locks.
        """
        self.expire()
        self._run = run
        run.gather(unlocked=unlocked)

        self.facts.update(run.facts)
        self.unreachable.update(run.report.failures)

    def has_asked(self, host: str) -> bool:
        return host in self.facts or host in self.unreachable

    def adopt_resolved_cluster(self, unresolved: Cluster, resolved: Cluster) -> None:
        """Let the survey serve runs on the `resolved` cluster, which is `unresolved` completed with the survey's
        facts.
        """
        if self._run and self._run.cluster == unresolved:
            self._run.cluster = resolved

    def transport_for(self, cluster: Cluster) -> Transport | None:
        """Return the transport that a run on this cluster can share, or None if it needs one of its own."""
        return self._run.transport if self._run and self._run.cluster == cluster else None

    @property
    def open_transport(self) -> Transport | None:
        """The transport of the survey's connections, unless the survey has expired or Ctrl-C has cut them."""
        return self._run.transport if self._run and not self._run.report.interrupted else None

    def share_with(self, run: Run) -> None:
        """Let a run that was given the survey's transport use its facts and its connections."""
        assert self._run
        run.follow(self._run)

    def expire_after(self, run: Run, *, could_write: bool) -> None:
        """Expire the survey if a run that has just ended may have outdated it."""
        if could_write or run.report.interrupted:
            self.expire()

    def expire(self) -> None:
        """Close the connections, so that the next run gathers new facts and passes the safety checks again."""
        if self._run:
            self._run.close()
        self._run = None
        self.verdict = None
