"""One look: a single program on each host checks the resources of all stages, without waiting for other hosts.

A dry run only reports what the look found. A run that writes visits a host in the stages that differ, and the program
of a visit checks each resource again. So a needless visit only costs time, but a stage that is wrongly skipped would be
a false success. The finding that a stage is in order therefore holds only

- for the cluster and the facts that its resources were computed from;
- until any program may have written to that host, since a package or a command can change what no resource names;
- if it includes that a service is ready, until a service of any host changes, since it may depend on that one;
- for a part of the time that the host's lock lasts, since only programs renew the lock.

After that the host gets another look, which ends before the next stage that is known to differ. Nothing outlives the
run. Restarts that an interrupted run owes are marked on the host, where the look finds them.
"""

from __future__ import annotations

import time
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import replace
from itertools import chain, takewhile

from mesosctl.engine.run import Run
from mesosctl.engine.step import Step
from mesosctl.facts import Facts
from mesosctl.model import Cluster, Host
from mesosctl.model.report import Result, Status
from mesosctl.resources.program import Mode
from mesosctl.resources.reader import ResultReader
from mesosctl.resources.types import Resource, Service, is_shared
from mesosctl.support.frozen import frozen
from mesosctl.transport import TransportError

LOOKS_PER_LOCK = 6
"""A finding expires after this part of a lock's time: five minutes by default."""


@frozen(kw_only=True)
class Basis:
    """The state of a run when a host was looked at."""

    cluster: Cluster
    facts: Facts
    writes: int
    service_changes: int
    time: float


@frozen(kw_only=True)
class StageFinding:
    """What a look found in one stage of a host. It has no resources: those of a large cluster take too much memory."""

    basis: Basis
    results: Sequence[Result] = ()
    """Empty if the stage gives the host no resources."""
    notes: Sequence[str] = ()
    differs: bool = False
    """Whether a program that writes would have anything to do, or the look could not tell."""
    notified: frozenset[str] = frozenset()
    """The services that the stage's changes would restart."""
    awaits_service: bool = False
    error: TransportError | None = None
    """Why the look ended before it had checked the whole stage."""


class Look:
    """What a run knows about the steps that it has yet to take. Steps are identified by their position."""

    def __init__(self, run: Run, steps: Sequence[Step], mode: Mode) -> None:
        self._run = run
        self._steps = steps
        self._mode = mode
        self._findings: dict[str, dict[int, StageFinding]] = {host.name: {} for host in run.hosts}
        self._notified: dict[str, frozenset[str]] = dict.fromkeys(self._findings, frozenset())

    def narrow(self, position: int, cluster: Cluster) -> list[Host]:
        """Return the hosts that a step has to visit, and report the results of all others."""
        run, stage = self._run, self._steps[position].stage
        unknown = [host for host in run.alive if not self._is_known(host, position, cluster)]
        run.on_hosts(stage.name, unknown, lambda host: self._look(host, position, cluster), told=False)
        findings = {host.name: self._findings[host.name].pop(position) for host in run.alive}
        hosts = [host for host in run.alive if findings[host.name].results]
        due = {host.name for host in hosts if self._needs_visit(findings[host.name])}
        if due and (role := stage.quorum_role or stage.rolling_role):
            # Whether a member may restart depends on what all others are at that moment.
            due |= {host.name for host in hosts if host.has(role) or cluster.host(host.name).has(role)}
        others = [host for host in hosts if host.name not in due]
        run.on_hosts(stage.name, others, lambda host: self._report(host, stage.name, findings[host.name]))
        return [host for host in hosts if host.name in due]

    def _needs_visit(self, finding: StageFinding) -> bool:
        return self._mode.write and finding.differs and not finding.error

    def _is_known(self, host: Host, position: int, cluster: Cluster) -> bool:
        run, finding = self._run, self._findings[host.name].get(position)
        if not finding or finding.basis.cluster is not cluster or finding.basis.facts is not run.facts[host.name]:
            return False
        if not self._mode.write or finding.differs or not finding.results:
            return True
        if finding.awaits_service and finding.basis.service_changes != run.service_changes:
            return False
        is_recent = time.monotonic() - finding.basis.time < run.options.host_timeout / LOOKS_PER_LOCK
        return is_recent and finding.basis.writes == run.writes[host.name]

    def _look(self, host: Host, first: int, cluster: Cluster) -> None:
        run, findings = self._run, self._findings[host.name]
        basis = Basis(
            cluster=cluster,
            facts=run.facts[host.name],
            writes=run.writes[host.name],
            service_changes=run.service_changes,
            time=time.monotonic(),
        )
        sections = {first: self._resources(host, first, basis)}
        if not sections[first]:
            findings[first] = StageFinding(basis=basis)
            return
        sections |= {later: self._resources(host, later, basis) for later in self._open_after(host, first, cluster)}
        mode = Mode(write=False, before_writing=True) if self._mode.write else self._mode
        mode = replace(mode, asks_members=False)  # a stage asks them just before it restarts any
        resources = list(chain.from_iterable(sections.values()))
        reader, error = run.look(host, self._steps[first].stage.name, resources, mode, self._notified[host.name])
        if self._mode.write and reader.failed:
            error = None  # an earlier stage may remove the cause; if not, the visit fails
        findings.update(_findings(sections, reader, basis, error))
        if error and (self._mode.write or not any(finding.error for finding in findings.values())):
            findings[first] = replace(findings[first], results=_skipped(sections[first]), error=error)

    def _open_after(self, host: Host, first: int, cluster: Cluster) -> Iterator[int]:
        """The following steps, up to the next visit. That would void whatever is found beyond it."""

        def is_open(position: int) -> bool:
            is_known = self._is_known(host, position, cluster)
            return not (is_known and self._needs_visit(self._findings[host.name][position]))

        return takewhile(is_open, range(first + 1, len(self._steps)))

    def _resources(self, host: Host, position: int, basis: Basis) -> Sequence[Resource]:
        """A step's resources, in the order in which `StageRun` would apply them."""
        resources = self._steps[position].resources(basis.cluster, basis.cluster.host(host.name), basis.facts)
        return sorted(resources, key=is_shared) if self._mode.write else resources

    def _report(self, host: Host, stage: str, finding: StageFinding) -> None:
        self._run.add_results(host, stage, finding.results, finding.notes)
        self._notified[host.name] |= finding.notified
        if finding.error:
            raise finding.error


def _findings(
    sections: Mapping[int, Sequence[Resource]], reader: ResultReader, basis: Basis, error: TransportError | None
) -> Iterator[tuple[int, StageFinding]]:
    """Divide the answer of one program among the steps whose resources it has checked."""
    start = 0
    for position, resources in sections.items():
        indices = range(start, start + len(resources))
        start = indices.stop
        results = [reader.results[index] for index in indices if index in reader.results]
        is_checked = len(results) == len(resources) and all(result.status is not Status.FAILED for result in results)
        pending = [item for item, result in zip(resources, results, strict=False) if result.status is Status.PENDING]
        finding = StageFinding(
            basis=basis,
            results=[*results, *_skipped(resources[len(results) :])],
            notes=[note for index, note in reader.indexed_notes if index in indices],
            differs=bool(pending) or not is_checked or not reader.unfinished.isdisjoint(indices),
            notified=frozenset(service for item in pending for service in item.notify),
            awaits_service=any(isinstance(item, Service) and item.start and item.ready for item in resources),
            error=None if is_checked else error,
        )
        yield position, finding


def _skipped(resources: Sequence[Resource]) -> list[Result]:
    return [Result(resource=resource.id, status=Status.SKIPPED) for resource in resources]
