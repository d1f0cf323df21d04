"""The drift check: one read-only program on each host compares the resources of all stages with what the host has.

A dry run only reports what the check finds. A run that writes applies a stage to the hosts that differ in it, and the
program that applies it checks each resource again. So applying a stage needlessly only costs time, but skipping one
wrongly would be a false success. The finding that a stage is up to date therefore holds only

- for the cluster and the facts that its resources were computed from;
- until any program may have written to that host, since a package or a command can change what no resource names;
- if it includes that a service is ready, until a service of any host changes, since it may depend on that one;
- for a part of the time that the host's lock lasts, since only programs renew the lock.

After that the host is checked again, up to the next stage that is known to differ. No finding outlives the run.
Restarts that an interrupted run still owes are marked on the host, where the next drift check finds them.
"""

from __future__ import annotations

import time
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import replace
from itertools import chain

from mesosctl.engine.run import ApplyingRun
from mesosctl.engine.step import Step
from mesosctl.facts import Facts
from mesosctl.model import Cluster, Host
from mesosctl.model.report import Result, Status
from mesosctl.resources.program import Mode
from mesosctl.resources.reader import ResultReader
from mesosctl.resources.types import Resource, Service, is_shared
from mesosctl.support.frozen import frozen
from mesosctl.transport import TransportError

CHECKS_PER_LOCK = 6
"""The time of a host's lock, divided by this, is how long a finding lasts: five minutes by default."""


@frozen(kw_only=True)
class RunState:
    """The state of a run when a host was checked. A finding expires when the run moves on from it."""

    cluster: Cluster
    facts: Facts
    writes: int
    service_changes: int
    time: float


@frozen(kw_only=True)
class StageFinding:
    """What the check found in one stage of a host. It keeps no resources: a large cluster's take too much memory."""

    checked_in: RunState
    results: Sequence[Result] = ()
    """Empty if the stage gives the host no resources."""
    notes: Sequence[str] = ()
    differs: bool = False
    """Whether a program that writes would have anything to do, or the check could not tell."""
    notified: frozenset[str] = frozenset()
    """The services that the stage's changes would restart."""
    awaits_service: bool = False
    """Whether the stage is up to date only while one of its services is ready."""
    error: TransportError | None = None
    """Why the program ended before it had checked the whole stage."""


class DriftCheck:
    """Finds the hosts that each step of a run has to change. Steps are identified by their position in the list."""

    def __init__(self, run: ApplyingRun, steps: Sequence[Step], mode: Mode) -> None:
        self._run = run
        self._steps = steps
        self._mode = mode
        self._findings: dict[str, dict[int, StageFinding]] = {host.name: {} for host in run.hosts}
        """By host name and position, for the steps that the run has yet to take."""
        self._notified: dict[str, frozenset[str]] = dict.fromkeys(self._findings, frozenset())
        """The services of each host that the stages reported so far would restart."""

    def hosts_needing(self, position: int, cluster: Cluster) -> list[Host]:
        """Return the hosts that a step has to be applied to, and add the results of all others to the report.

        In a dry run, that is no host: all results come from the check.
        """
        run, stage = self._run, self._steps[position].stage

        unchecked = [host for host in run.alive if not self._has_current_finding(host, position, cluster)]
        run.on_hosts(stage.name, unchecked, lambda host: self._check_host(host, position, cluster), shown=False)

        findings = {host.name: self._findings[host.name].pop(position) for host in run.alive}
        hosts = [host for host in run.alive if findings[host.name].results]
        needing = {host.name for host in hosts if self._needs_applying(findings[host.name])}

        # Whether one member of a service may restart depends on the state of all the others at that moment.
        role = stage.quorum_role or stage.rolling_role
        if needing and role:
            needing |= {host.name for host in hosts if host.has(role) or cluster.host(host.name).has(role)}

        others = [host for host in hosts if host.name not in needing]
        run.on_hosts(stage.name, others, lambda host: self._report_finding(host, stage.name, findings[host.name]))
        return [host for host in hosts if host.name in needing]

    def _needs_applying(self, finding: StageFinding) -> bool:
        return self._mode.write and finding.differs and not finding.error

    def _has_current_finding(self, host: Host, position: int, cluster: Cluster) -> bool:
        """Return whether a step's finding still holds, by the rules at the top of this module."""
        run, finding = self._run, self._findings[host.name].get(position)
        if not finding:
            return False

        then = finding.checked_in
        if then.cluster is not cluster or then.facts is not run.facts[host.name]:
            return False

        # The other rules only keep a run that writes from skipping a stage.
        would_skip_stage = self._mode.write and finding.results and not finding.differs
        if not would_skip_stage:
            return True

        if finding.awaits_service and then.service_changes != run.service_changes:
            return False

        is_recent = time.monotonic() - then.time < run.options.host_timeout / CHECKS_PER_LOCK
        return is_recent and then.writes == run.writes[host.name]

    def _check_host(self, host: Host, first: int, cluster: Cluster) -> None:
        """Check the step at `first` and those after it with one program, and store a finding for each."""
        run, findings = self._run, self._findings[host.name]
        state = RunState(
            cluster=cluster,
            facts=run.facts[host.name],
            writes=run.writes[host.name],
            service_changes=run.service_changes,
            time=time.monotonic(),
        )

        by_step = {first: self._compute_resources(host, first, state)}
        if not by_step[first]:
            findings[first] = StageFinding(checked_in=state)
            return
        for later in self._list_steps_worth_checking(host, first + 1, cluster):
            by_step[later] = self._compute_resources(host, later, state)

        mode = Mode(write=False, before_writing=True) if self._mode.write else self._mode
        mode = replace(mode, asks_members=False)  # a stage asks a service's members just before it restarts any
        resources = list(chain.from_iterable(by_step.values()))
        stage_name = self._steps[first].stage.name
        reader, error = run.check_stages(host, stage_name, resources, mode, self._notified[host.name])

        # An earlier stage may remove the cause of a failed resource. If not, it fails again when it is applied.
        if self._mode.write and reader.failed:
            error = None
        findings.update(_split_into_findings(by_step, reader, state, error))

        # A run that writes drops the host at once. A dry run reports the error in the stage that it has interrupted,
        # or in the first if it came after all results.
        if error and (self._mode.write or not any(finding.error for finding in findings.values())):
            findings[first] = replace(findings[first], results=_mark_skipped(by_step[first]), error=error)

    def _list_steps_worth_checking(self, host: Host, start: int, cluster: Cluster) -> Iterator[int]:
        """Yield the steps from `start` until one is known to need applying, which would outdate all later findings."""
        for position in range(start, len(self._steps)):
            is_current = self._has_current_finding(host, position, cluster)
            if is_current and self._needs_applying(self._findings[host.name][position]):
                return
            yield position

    def _compute_resources(self, host: Host, position: int, state: RunState) -> Sequence[Resource]:
        """Return a step's resources, in the order in which `StageRun` would apply them."""
        resources = self._steps[position].resources(state.cluster, state.cluster.host(host.name), state.facts)
        return sorted(resources, key=is_shared) if self._mode.write else resources

    def _report_finding(self, host: Host, stage: str, finding: StageFinding) -> None:
        """Add a finding to the report as the host's result for the stage. Raises its error, which drops the host."""
        self._run.add_results(host, stage, finding.results, finding.notes)
        self._notified[host.name] |= finding.notified
        if finding.error:
            raise finding.error


def _split_into_findings(
    by_step: Mapping[int, Sequence[Resource]], reader: ResultReader, state: RunState, error: TransportError | None
) -> Iterator[tuple[int, StageFinding]]:
    """Divide the answer of one program among the steps whose resources it has checked."""
    start = 0
    for position, resources in by_step.items():
        indices = range(start, start + len(resources))
        start = indices.stop

        results = [reader.results[index] for index in indices if index in reader.results]
        is_checked = len(results) == len(resources) and all(result.status is not Status.FAILED for result in results)
        pending = [item for item, result in zip(resources, results, strict=False) if result.status is Status.PENDING]
        has_unfinished_work = not reader.unfinished.isdisjoint(indices)

        finding = StageFinding(
            checked_in=state,
            results=[*results, *_mark_skipped(resources[len(results) :])],
            notes=[note for index, note in reader.indexed_notes if index in indices],
            differs=bool(pending) or has_unfinished_work or not is_checked,
            notified=frozenset(service for item in pending for service in item.notify),
            awaits_service=any(map(_must_be_ready, resources)),
            error=None if is_checked else error,
        )
        yield position, finding


def _must_be_ready(resource: Resource) -> bool:
    return isinstance(resource, Service) and resource.start and bool(resource.ready)


def _mark_skipped(resources: Sequence[Resource]) -> list[Result]:
    return [Result(resource=resource.id, status=Status.SKIPPED) for resource in resources]
