"""The drift check: one read-only shell program on each host compares the desired state with what the host has.

A "resource" is one piece of desired state, and a "stage" is a group of resources that are applied together. A "step" is
a stage with the function that computes its resources from the cluster and a host's facts. The result of the check for
one stage on one host is a "finding". A dry run only reports the findings. A real run applies each stage to the hosts
that differ in it, with a program that checks each resource again.

Applying a stage needlessly only costs time, but skipping one wrongly would be a false success. So a finding that a
stage is up to date expires when any of these happens:

- The cluster or the facts from which its resources were computed are replaced.
- Any program may have written to that host. A package or a command can change things that no resource describes.
- A service changes on any host, if the stage requires a service to be ready. The required service may depend on the
  changed one.
- A sixth of the duration of the host's lock has passed. Only running a program on the host renews its lock.

The host is then checked again, up to the next stage that is known to differ. No finding outlives the run. Restarts that
an interrupted run has left undone are marked on the host, where the next drift check finds them.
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
from mesosctl.resources.types import Resource, Service, concerns_foreign_service
from mesosctl.support.frozen import frozen
from mesosctl.transport import TransportError

CHECKS_PER_LOCK = 6
"""A finding lasts for the duration of a host's lock divided by this number. That is five minutes by default."""


@frozen(kw_only=True)
class RunState:
    """The state of a run when a host was checked. It is compared with the current state to tell if a finding
    expired.
    """

    cluster: Cluster
    facts: Facts
    writes: int
    """The run's count of programs that may have written to the host."""
    service_changes: int
    """The run's count of changes to services, on all hosts."""
    time: float


@frozen(kw_only=True)
class StageFinding:
    """What the check found in one stage of a host.

    It does not keep the resources, because those of a large cluster would take too much memory.
    """

    checked_in: RunState
    """The state of the run at the time of the check."""
    results: Sequence[Result] = ()
    """Empty if the stage gives the host no resources."""
    notes: Sequence[str] = ()
    differs: bool = False
    """Whether applying the stage would have anything to do. It is also true if the check could not tell."""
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
        """The findings by host name and by position of the step, for the steps that the run has not taken yet."""
        self._notified: dict[str, frozenset[str]] = dict.fromkeys(self._findings, frozenset())
        """For each host, the services that the stages reported so far would restart."""

    def find_hosts_to_change(self, position: int, cluster: Cluster) -> list[Host]:
        """Return the hosts that a step has to be applied to, and add the results of all other hosts to the report.

        In a dry run the list is empty, because all results come from the check.
        """
        run, stage = self._run, self._steps[position].stage

        unchecked = [host for host in run.alive if not self._has_current_finding(host, position, cluster)]
        run.on_hosts(stage.name, unchecked, lambda host: self._check_host(host, position, cluster), shown=False)

        findings = {host.name: self._findings[host.name].pop(position) for host in run.alive}
        hosts = [host for host in run.alive if findings[host.name].results]
        names_to_change = {host.name for host in hosts if self._needs_applying(findings[host.name])}

        # If one member of a replicated service needs the stage, include all of them. Whether one may restart depends on
        # the state of all the others at that moment. A host is a member if the run or `cluster` gives it the role.
        role = stage.quorum_role or stage.rolling_role
        if names_to_change and role:
            names_to_change |= {host.name for host in hosts if host.has(role) or cluster.host(host.name).has(role)}

        other_hosts = [host for host in hosts if host.name not in names_to_change]
        run.on_hosts(stage.name, other_hosts, lambda host: self._report_finding(host, stage.name, findings[host.name]))
        return [host for host in hosts if host.name in names_to_change]

    def _needs_applying(self, finding: StageFinding) -> bool:
        return self._mode.write and finding.differs and not finding.error

    def _has_current_finding(self, host: Host, position: int, cluster: Cluster) -> bool:
        """Return whether a step's finding still holds, by the rules at the top of this module."""
        run, finding = self._run, self._findings[host.name].get(position)
        if not finding:
            return False

        checked_state = finding.checked_in
        if checked_state.cluster is not cluster or checked_state.facts is not run.facts[host.name]:
            return False

        # The remaining rules matter only if the finding would make a real run skip the stage.
        would_skip_stage = self._mode.write and finding.results and not finding.differs
        if not would_skip_stage:
            return True

        if finding.awaits_service and checked_state.service_changes != run.service_changes:
            return False

        is_recent = time.monotonic() - checked_state.time < run.options.host_timeout / CHECKS_PER_LOCK
        return is_recent and checked_state.writes == run.writes[host.name]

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

        # The check never writes, even in a real run, whose own mode has `write` set.
        mode = Mode(write=False, before_writing=True) if self._mode.write else self._mode
        # Do not ask the members of a quorum who leads. The stage does that itself, just before it restarts any of them.
        mode = replace(mode, asks_members=False)
        resources = list(chain.from_iterable(by_step.values()))
        stage_name = self._steps[first].stage.name
        reader, error = run.check_stages(host, stage_name, resources, mode, self._notified[host.name])

        # In a real run, ignore a failed resource for now, because an earlier stage may remove the cause. If it does
        # not, the resource fails again when it is applied.
        if self._mode.write and reader.failed:
            error = None
        findings.update(_split_into_findings(by_step, reader, state, error))

        # A real run drops the host at once, so the error goes into the first stage. A dry run reports the error in the
        # stage that it interrupted, or in the first stage if it came after all results.
        has_failed_stage = any(finding.error for finding in findings.values())
        if error and (self._mode.write or not has_failed_stage):
            findings[first] = replace(findings[first], results=_mark_skipped(by_step[first]), error=error)

    def _list_steps_worth_checking(self, host: Host, start: int, cluster: Cluster) -> Iterator[int]:
        """Yield the positions of the steps from `start` on, and stop before the first that is known to need applying.

        Applying that step would make all later findings expire.
        """
        for position in range(start, len(self._steps)):
            is_current = self._has_current_finding(host, position, cluster)
            if is_current and self._needs_applying(self._findings[host.name][position]):
                return
            yield position

    def _compute_resources(self, host: Host, position: int, state: RunState) -> Sequence[Resource]:
        """Return a step's resources, in the order in which they would be applied.

        A real run applies the "shared" resources last. Those restart services that belong to other software.
        """
        resources = self._steps[position].resources(state.cluster, state.cluster.host(host.name), state.facts)
        return sorted(resources, key=concerns_foreign_service) if self._mode.write else resources

    def _report_finding(self, host: Host, stage: str, finding: StageFinding) -> None:
        """Add a finding to the report as the host's result for the stage. If it has an error, raise that to drop the
        host.
        """
        self._run.add_results(host, stage, finding.results, finding.notes)
        self._notified[host.name] |= finding.notified
        if finding.error:
            raise finding.error


def _split_into_findings(
    by_step: Mapping[int, Sequence[Resource]], reader: ResultReader, state: RunState, error: TransportError | None
) -> Iterator[tuple[int, StageFinding]]:
    """Divide the results of one program among the steps that it has checked, and yield each position with its finding.

    `by_step` has the resources of each step, in the order in which the program checked them.
    """
    start = 0
    for position, resources in by_step.items():
        indices = range(start, start + len(resources))
        start = indices.stop

        results = [reader.results[index] for index in indices if index in reader.results]
        is_checked = len(results) == len(resources) and all(result.status is not Status.FAILED for result in results)
        pending = [item for item, result in zip(resources, results, strict=False) if result.status is Status.PENDING]
        # Such a resource needs no change itself, but leaves something to do for a program that writes.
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
