"""The drift check, which finds out where the hosts differ from their desired state.

One read-only shell program on each host checks the resources of all stages at once. The result for one stage on one
host is a `StageFinding`. A dry run only reports the findings. A real run uses the findings to skip hosts: it applies
each stage only to the hosts that differ in that stage.

Applying a stage needlessly only costs time, but wrongly skipping a stage would report a false success. So a finding
that a stage is up to date expires if any of these things happens:

- The run gets a new description of the cluster, or new facts about the host. The stage's resources may then differ.
- The run may have changed the host. Installing a package or running a command can affect other stages' resources.
- The stage requires a service to be ready, and a service has changed on any host. The required service may depend on
  the changed service.
- The finding is too old. The run has a lock on each host, and only a program that runs on the host renews that lock.
  If a host were skipped for too long, its lock would run out.

When a finding has expired, the host is checked again. Findings are never kept from one run to the next.
"""

import time
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass, field, replace
from itertools import chain

from mesosctl.engine.run import ApplyingRun
from mesosctl.engine.step import Step
from mesosctl.facts import Facts
from mesosctl.model import Cluster, Host
from mesosctl.model.report import Action, Result, Status
from mesosctl.resources.program import Mode
from mesosctl.resources.reader import ResultReader
from mesosctl.resources.types import ANY_SERVICE, Resource, Service, concerns_foreign_service
from mesosctl.support.frozen import frozen
from mesosctl.transport import TransportError

CHECKS_PER_LOCK = 6
"""A finding expires after a sixth of the time for which a host's lock lasts. By default that is five minutes."""


@frozen(kw_only=True)
class RunState:
    """The state of a run when a host was checked. It is used to tell whether a finding has expired."""

    cluster: Cluster
    facts: Facts
    write_count: int
    """How many of the run's programs may have written to the host so far."""
    service_changes: int
    """How many services the run has changed so far, on all hosts together."""
    time: float


@frozen(kw_only=True)
class StageFinding:
    """What the check has found for one stage on one host.

    The finding does not keep the stage's resources, because in a large cluster they would take too much memory.
    """

    checked_in: RunState
    """The state of the run at the time of the check."""
    results: Sequence[Result] = ()
    """A result for each of the stage's resources. It is empty if the stage has no resources for this host."""
    notes: Sequence[str] = ()
    differs: bool = False
    """Whether the stage needs to be applied to the host. This is also true if the check has failed or was cut short."""
    notified: frozenset[str] = frozenset()
    """The services that the stage's changes would restart."""
    awaits_service: bool = False
    """Whether the stage requires one of its services to be ready, for example to answer requests."""
    error: TransportError | None = None
    """Why the program ended before it had checked the whole stage."""


@dataclass
class ServiceChanges:
    """The installed services that a run is known to affect, as pairs of a host's name and a service's name."""

    reconfigured: set[tuple[str, str]] = field(default_factory=set)
    """The services whose files differ."""
    restarted: set[tuple[str, str]] = field(default_factory=set)
    """The services that must restart, possibly for files that an earlier run has written."""

    def add_differences(self, host: str, facts: Facts, reader: ResultReader) -> None:
        for index, result in reader.results.items():
            if result.status is not Status.PENDING or facts.is_new_host:
                continue
            resource = reader.resources[index]
            readers = facts.enabled.intersection(resource.notify).union(resource.reread_by) - {ANY_SERVICE}
            self.reconfigured.update((host, service) for service in readers)
            if Action.RESTART in result.actions:
                self.restarted.add((host, result.subject))


class DriftCheck:
    """Finds the hosts that each step of a run has to change.

    Steps are identified by their position in `steps`. `mode.write` is true in a real run, and false in a dry run.
    """

    def __init__(self, run: ApplyingRun, steps: Sequence[Step], mode: Mode) -> None:
        self._run = run
        self._steps = steps
        self._mode = mode
        self._findings: dict[str, dict[int, StageFinding]] = {host.name: {} for host in run.hosts}
        """The findings for the steps that the run has not reached yet, by host name and then by the step's position."""
        self._notified: dict[str, frozenset[str]] = dict.fromkeys(self._findings, frozenset())
        """For each host, the services that the changes in the already reported stages would restart."""
        self.service_changes = ServiceChanges()
        """What all checks so far have found, including the stages that the run has not reached yet."""

    @property
    def expects_changes(self) -> bool:
        """Whether a step that the run has not reached yet differed on some host when it was last checked."""
        return any(finding.differs for host in self._run.alive for finding in self._findings[host.name].values())

    def find_hosts_to_change(self, position: int, cluster: Cluster) -> list[Host]:
        """Return the hosts that the step at `position` must be applied to.

        For all other hosts, the results of the check are added to the run's report. In a dry run nothing is applied, so
        the list is empty.
        """
        run, stage = self._run, self._steps[position].stage

        unchecked = [host for host in run.alive if not self._has_current_finding(host, position, cluster)]
        run.on_hosts(stage.name, unchecked, lambda host: self._check_host(host, position, cluster), shown=False)

        findings = {host.name: self._findings[host.name].pop(position) for host in run.alive}
        hosts = [host for host in run.alive if findings[host.name].results]
        names_to_change = {host.name for host in hosts if self._needs_applying(findings[host.name])}

        # The stage may belong to a replicated service, such as ZooKeeper, that runs on all hosts with `role`. If any
        # host needs the stage, include all hosts with that role. A replica may restart only if the other replicas are
        # healthy at that moment, so they must be contacted too. A host's roles may have changed during the run. `host`
        # has the original roles and `cluster` has the current roles, so test both.
        role = stage.quorum_role or stage.rolling_role
        if names_to_change and role:
            names_to_change |= {host.name for host in hosts if host.has(role) or cluster.host(host.name).has(role)}

        other_hosts = [host for host in hosts if host.name not in names_to_change]
        run.on_hosts(stage.name, other_hosts, lambda host: self._report_finding(host, stage.name, findings[host.name]))
        return [host for host in hosts if host.name in names_to_change]

    def _needs_applying(self, finding: StageFinding) -> bool:
        return self._mode.write and finding.differs and not finding.error

    def _has_current_finding(self, host: Host, position: int, cluster: Cluster) -> bool:
        """Return whether the host has an unexpired finding for this step. The module's docstring has the rules."""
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

        # The host's lock lasts slightly longer than `host_timeout`, so that option stands in for the lock's duration.
        is_recent = time.monotonic() - checked_state.time < run.options.host_timeout / CHECKS_PER_LOCK
        return is_recent and checked_state.write_count == run.write_counts[host.name]

    def _check_host(self, host: Host, first: int, cluster: Cluster) -> None:
        """Check the step at position `first` and the later steps with one program. Store a finding for each step."""
        run, findings = self._run, self._findings[host.name]
        state = RunState(
            cluster=cluster,
            facts=run.facts[host.name],
            write_count=run.write_counts[host.name],
            service_changes=run.service_changes,
            time=time.monotonic(),
        )

        by_step = {first: self._compute_resources(host, first, state)}
        if not by_step[first]:
            findings[first] = StageFinding(checked_in=state)
            return
        for later in self._list_steps_worth_checking(host, first + 1, cluster):
            by_step[later] = self._compute_resources(host, later, state)

        # The check must never write, even in a real run. `before_writing` tells the program that a real run will
        # follow, so that it also reports services that need no change but are not ready.
        mode = Mode(write=False, before_writing=True) if self._mode.write else self._mode
        # The program could ask each replica of a service, such as ZooKeeper, whether it is the leader. That is
        # unnecessary here, because the replicas are asked again when the stage is applied, just before the restarts.
        mode = replace(mode, asks_members=False)
        resources = list(chain.from_iterable(by_step.values()))
        stage_name = self._steps[first].stage.name
        reader, error = run.check_stages(host, stage_name, resources, mode, self._notified[host.name])
        self.service_changes.add_differences(host.name, state.facts, reader)

        # In a real run, a failed check of a resource is not an error yet, because applying an earlier stage may remove
        # the cause. If the cause remains, the resource will fail again when it is applied.
        if self._mode.write and reader.failed:
            error = None
        findings.update(_split_into_findings(by_step, reader, state, error))

        # Decide which stage reports the error. A real run must stop using the host at once, so the error goes to the
        # first of the checked stages. In a dry run, `_split_into_findings` has already given the error to the stage
        # that was cut short. If no stage was cut short, the first stage gets the error.
        has_failed_stage = any(finding.error for finding in findings.values())
        if error and (self._mode.write or not has_failed_stage):
            findings[first] = replace(findings[first], results=_mark_skipped(by_step[first]), error=error)

    def _list_steps_worth_checking(self, host: Host, start: int, cluster: Cluster) -> Iterator[int]:
        """Yield the positions of the steps from `start` on. Stop before a step that is already known to need applying.

        Applying that step will make all later findings expire, so checking the later steps now would be wasted.
        """
        for position in range(start, len(self._steps)):
            is_current = self._has_current_finding(host, position, cluster)
            if is_current and self._needs_applying(self._findings[host.name][position]):
                return
            yield position

    def _compute_resources(self, host: Host, position: int, state: RunState) -> Sequence[Resource]:
        """Return a step's resources, in the order in which they would be applied.

        A step may restart a service that mesosctl has not installed. A real run does such restarts last, so their
        resources are moved to the end.
        """
        resources = self._steps[position].resources(state.cluster, state.cluster.host(host.name), state.facts)
        return sorted(resources, key=concerns_foreign_service) if self._mode.write else resources

    def _report_finding(self, host: Host, stage: str, finding: StageFinding) -> None:
        """Add a finding to the report, as the host's result for the stage.

        If the finding has an error, raise it. `on_hosts` then marks the host as failed.
        """
        self._run.add_results(host, stage, finding.results, finding.notes)
        self._notified[host.name] |= finding.notified
        if finding.error:
            raise finding.error


def _split_into_findings(
    by_step: Mapping[int, Sequence[Resource]], reader: ResultReader, state: RunState, error: TransportError | None
) -> Iterator[tuple[int, StageFinding]]:
    """Divide the results of one program among the steps that it has checked. Yield each step's position and finding.

    `by_step` has the resources of each step, in the order in which the program checked them. `reader` has the program's
    results, by the index of the resource.
    """
    start = 0
    for position, resources in by_step.items():
        indices = range(start, start + len(resources))
        start = indices.stop

        results = [reader.results[index] for index in indices if index in reader.results]
        is_checked = len(results) == len(resources) and all(result.status is not Status.FAILED for result in results)
        # The status PENDING means that applying the resource would change the host.
        pending = [item for item, result in zip(resources, results, strict=False) if result.status is Status.PENDING]
        # An "unfinished" resource needs no change, but a real run would still have work to do for it, such as deleting
        # a leftover file.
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
