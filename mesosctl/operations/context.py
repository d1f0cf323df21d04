"""What an operation works with: the cluster, its hosts and its APIs."""

from __future__ import annotations

from collections.abc import Callable, Iterator, Mapping, Sequence
from contextlib import AbstractContextManager, contextmanager
from dataclasses import dataclass, field, replace
from pathlib import Path
from typing import TYPE_CHECKING

from mesosctl.engine.limit import Limit
from mesosctl.engine.lock import ClusterLock
from mesosctl.engine.run import AppWatch, Options, Run
from mesosctl.engine.step import Step
from mesosctl.errors import MesosctlError
from mesosctl.facts import Facts
from mesosctl.inventory import edit, exported
from mesosctl.inventory.load import read_bytes
from mesosctl.inventory.resolve import resolve_cluster
from mesosctl.model import Cluster, Host, Keys, learned
from mesosctl.model.report import HostFailure, HostReport, Report, ReportListener, Result, StageResult, Status
from mesosctl.operations import gate, record, workflow
from mesosctl.operations.events import Events
from mesosctl.operations.preparation import prepare_cluster_for_run
from mesosctl.operations.refusals import refuse
from mesosctl.problems.accepted import Accepted
from mesosctl.resources.program import Mode
from mesosctl.settings.problem import InvalidInventory
from mesosctl.tasks import Effect, Stage
from mesosctl.tasks.safety_checks import identity
from mesosctl.transport import Transport

if TYPE_CHECKING:
    from mesosctl.clients.apis import ClusterApis
    from mesosctl.operations.bundles.offline import BundleSource

CONTROL_MACHINE = "(control machine)"
"""Stands for a host where the audit log lists a changed inventory or key."""


def over_ssh(cluster: Cluster) -> Transport:
    from mesosctl.transport.ssh import SshTransport  # importing Paramiko takes longer than many commands

    return SshTransport(cluster)


def apis_over_ssh(cluster: Cluster) -> ClusterApis:
    from mesosctl.clients.apis import ClusterApis

    return ClusterApis(cluster, via_ssh=True)


@dataclass(slots=True)
class Ledger:
    """The course of one operation. All its contexts share it, and the runner acts on it."""

    lock: ClusterLock | None = None
    """None in a dry run."""
    writable: bool = False
    """True while the plan is applied."""
    facts: dict[str, Facts] = field(default_factory=dict)
    """Of the surveyed hosts, as they were before the operation changed them."""
    unreachable: dict[str, HostFailure] = field(default_factory=dict)
    survey: Run | None = None
    """The survey while its facts still hold. Runs use them and its connections instead of asking again."""
    verdict: gate.GateVerdict | None = None
    """The gate's latest. It ends with the survey."""
    reports: list[Report] = field(default_factory=list)
    """Everything that was written."""
    declared: Cluster | None = None
    """The cluster of the inventory, if the operation has edited that."""
    watch_apps: AppWatch | None = None
    """None if the operation has no apps to look after."""
    sources: dict[Path, BundleSource] = field(default_factory=dict)

    @property
    def has_changed(self) -> bool:
        return any(report.count(Status.CHANGED) for report in self.reports)

    def end_survey(self) -> None:
        if self.survey:
            self.survey.close()
        self.survey = self.verdict = None


@dataclass(frozen=True, slots=True, kw_only=True)
class Context:
    """A cluster and the hosts that are selected. `on` and the `with_…` methods give other views of the operation."""

    cluster: Cluster
    limit: Limit
    action: str = ""
    options: Options = field(default_factory=Options)
    events: Events = field(default_factory=Events)
    accepted: Accepted = field(default_factory=Accepted)
    works_without_vault: bool = False
    """See `Operation.works_without_vault`."""
    makes_ssh_keys: bool = True
    """False if the operation has chosen the SSH keys to install."""
    preview: bool = False
    """Whether somebody will read the plan before it is applied."""
    diff: bool = False
    """Whether reports have diffs."""
    connect: Callable[[Cluster], Transport] = over_ssh
    open_apis: Callable[[Cluster], ClusterApis] = apis_over_ssh
    ledger: Ledger = field(default_factory=Ledger)

    def on(self, *hosts: Host) -> Context:
        return replace(self, limit=replace(self.limit, hosts=hosts))

    def with_cluster(self, cluster: Cluster) -> Context:
        """Another state of the cluster, with all its hosts selected."""
        return replace(self, cluster=cluster, limit=Limit(hosts=cluster.hosts, stages=None))

    def with_inventory(self, text: bytes) -> Context:
        """The cluster as an edited inventory declares it, with the present keys and secrets of this machine."""
        loaded = read_bytes(self._named(text), self.cluster.path)
        if loaded.cluster is None:
            raise InvalidInventory(self.cluster.path, loaded.problems)
        cluster = learned.applied(loaded.cluster, self.cluster.origins.learned)
        return self.with_cluster(cluster).completed()

    def completed(self) -> Context:
        """With what the surveyed hosts add to the inventory; see `resolve_cluster`."""
        cluster, survey = resolve_cluster(self.cluster, self.facts), self.ledger.survey
        if survey and survey.cluster == self.cluster:
            survey.cluster = cluster
        selected = tuple(cluster.host(host.name) for host in self.limit.hosts)
        return replace(self, cluster=cluster, limit=replace(self.limit, hosts=selected))

    def with_keys(self, keys: Keys) -> Context:
        return replace(self, cluster=replace(self.cluster, keys=keys), makes_ssh_keys=False)

    def accepting(self, *ids: str) -> Context:
        """The context in which these refusals stop nothing, because they forbid what the operation is for."""
        return replace(self, accepted=self.accepted.waiving(*ids))

    @property
    def is_whole(self) -> bool:
        """Whether all hosts are selected."""
        return len(self.limit.hosts) == len(self.cluster.hosts)

    @property
    def facts(self) -> Mapping[str, Facts]:
        """What the survey found on the hosts that it reached: the selected ones, and the cluster's servers."""
        return self.ledger.facts

    @property
    def source(self) -> BundleSource | None:
        """The bundle that packages come from, None if the hosts have package sources."""
        path, sources = self.cluster.bundle, self.ledger.sources
        if path and path not in sources:
            from mesosctl.operations.bundles.offline import BundleSource

            sources[path] = BundleSource(path)
        return sources[path] if path else None

    @contextmanager
    def apis(self) -> Iterator[ClusterApis]:
        """Clients of the leading master and of Marathon."""
        apis = self.open_apis(self.cluster)
        try:
            yield apis
        finally:
            apis.close()

    def survey(self, locked: Sequence[Host], others: Sequence[Host] = ()) -> None:
        """Survey more hosts in the course of an operation. Nothing is written to a host that was not surveyed."""
        self.gather(locked, others)
        self.check_identity()

    def gather(self, locked: Sequence[Host], others: Sequence[Host]) -> None:
        """Gather the facts of hosts, and lock the first of them. Raises RefusedError if another run has a lock."""
        self.ledger.end_survey()
        hosts = list({host.name: host for host in (*locked, *others)}.values())
        with self.on(*hosts)._watch([], quiet=True) as listener:
            run = self.ledger.survey = self._new_run(self.connect(self.cluster), hosts, listener, self.ledger.lock)
            run.gather(unlocked={host.name for host in others} - {host.name for host in locked})
        self.ledger.facts.update(run.facts)
        self.ledger.unreachable.update(run.report.failures)

    def check_identity(self, *, may_shrink: bool = True) -> None:
        """Raise RefusedError if a surveyed host belongs to another cluster, or if this machine is out of date."""
        refusals = identity.refusals(self.cluster, self.ledger.facts, self.accepted, may_shrink=may_shrink)
        if self.works_without_vault:
            refusals = [replace(refusal, may_be_accepted=True) for refusal in refusals]
        refuse(refusals, self.accepted, command=self.action if self.works_without_vault else "bootstrap")

    def check(self, steps: Sequence[Step], *, revert: bool = False) -> None:
        """Raise RefusedError if `execute` would refuse these steps now."""
        if gate.checks_of(steps, revert=revert):
            with self.run() as run:
                self._admit(run, steps, Mode(write=False, revert=revert))

    def execute(self, steps: Sequence[Step], mode: Mode, *, final: bool = False) -> Report:
        """Take the selected hosts through the gate, and then through the steps. Returns the report, also after Ctrl-C.

        With `final` the operation is done with these hosts, and their last program releases their locks. That saves a
        round trip, and is the only way if the run removes the key that we log in with.
        """
        stages = [step.stage for step in steps]
        with self._run(stages, writes=mode.write, quiet=not mode.write, final=final) as run:
            try:
                cluster, facts = self._admit(run, steps, mode)
                cluster = record.store(run, cluster, facts, _installed_by(steps, mode), mode)
                if self.source and not mode.revert:
                    steps = self.source.steps(steps)
                workflow.execute(run, steps, mode, cluster=cluster)
            except KeyboardInterrupt:
                run.report.interrupted = True
        self.events.ran(run.report, writes=mode.write)
        return run.report

    def run(
        self, *, writes: bool = False, final: bool = False, transport: Transport | None = None
    ) -> AbstractContextManager[Run]:
        """A run on the selected hosts for programs that are not steps. It may log in with another `transport`."""
        return self._run([], writes=writes, quiet=True, final=final, transport=transport)

    def log_in(self, transport: Transport) -> Report:
        """Log in to the selected hosts with another transport, and do nothing else there."""
        with self.run(transport=transport) as run:
            run.on_hosts("login", run.hosts, lambda host: run.connection(host).close())
        return run.report

    def changing(self, change: str, host: str = CONTROL_MACHINE) -> None:
        """Record a change that is not made by a run: one through an API, or on the control machine."""
        self._begin_writing()
        self.ledger.end_survey()
        stage = StageResult(stage=self.action, results=[Result(resource=change, status=Status.CHANGED)])
        hosts = {host: HostReport(host=host, stages=[stage])}
        self.ledger.reports.append(Report(run_id="", cluster=self.cluster.name, action=self.action, hosts=hosts))

    def write_inventory(self, text: bytes) -> Context:
        """Replace the inventory. Returns the context of the cluster that it declares."""
        edited = self.with_inventory(text)
        self.changing(self.cluster.path.name)
        edit.write(self.cluster.path, self._named(text))
        if exported.is_exported(text):
            self.events.warn(exported.reminder(self.cluster, edited.cluster))
        self.ledger.declared = edited.cluster
        return edited

    def _admit(self, run: Run, steps: Sequence[Step], mode: Mode) -> tuple[Cluster, Mapping[str, Facts]]:
        """Take a run through the gate. Returns the cluster that its steps set up, and the facts that hold now."""
        components = _installed_by(steps, mode)
        servers: list[Host] = []
        if components:
            self._fetch_tarballs(download=mode.write or not self.preview)
            outside = self.facts.keys() - run.report.hosts
            servers = [host for host in self.cluster.hosts if host.is_server and host.name in outside]
        # The checks of a preview have not seen the tarballs that were downloaded just now.
        earlier = None if mode.write and self.preview else self.ledger.verdict
        self.ledger.verdict = gate.admit(
            run, steps, revert=mode.revert, servers=servers, accepted=self.accepted, source=self.source, earlier=earlier
        )
        survey = self.ledger.verdict.survey
        cluster = prepare_cluster_for_run(survey, components, store=mode.write, makes_ssh_keys=self.makes_ssh_keys)
        return cluster, survey.all_facts

    def _fetch_tarballs(self, *, download: bool) -> None:
        """Bring the inventory's tarballs to this machine. The checks look at which runtime they contain."""
        if self.source:
            self.source.provide_tarballs(self.cluster)
        if download:
            from mesosctl.distribution import tarball  # also imports everything that downloads

            tarball.ensure(self.cluster)

    def _named(self, text: bytes) -> bytes:
        """Without a name, an inventory with other masters would describe another cluster."""
        return edit.with_name(self.cluster.path, text, self.cluster.name)

    def _begin_writing(self) -> None:
        if not self.ledger.writable:
            raise RuntimeError(f"the plan of {self.action} tried to change something")

    @contextmanager
    def _run(
        self,
        stages: Sequence[Stage],
        *,
        writes: bool,
        quiet: bool,
        final: bool = False,
        transport: Transport | None = None,
    ) -> Iterator[Run]:
        ledger = self.ledger
        if writes:
            self._begin_writing()
            if new := [host for host in self.limit.hosts if host.name not in {*ledger.facts, *ledger.unreachable}]:
                self.survey(new)
        survey = ledger.survey if ledger.survey and not transport and ledger.survey.cluster == self.cluster else None
        with self._watch(stages, quiet=quiet) as listener:
            through = survey.transport if survey else transport or self.connect(self.cluster)
            run = self._new_run(through, self.limit.hosts, listener, ledger.lock if writes else None, final=final)
            if survey:
                run.follow(survey)
            if writes:
                ledger.reports.append(run.report)
                run.watch_apps = ledger.watch_apps
            try:
                with run:
                    yield run
            finally:
                if writes or run.report.interrupted:
                    ledger.end_survey()

    def _new_run(
        self,
        transport: Transport,
        hosts: Sequence[Host],
        listener: ReportListener,
        lock: ClusterLock | None,
        *,
        final: bool = False,
    ) -> Run:
        return Run(
            self.cluster,
            transport,
            action=self.action,
            lock=lock,
            final=final,
            hosts=hosts,
            listener=listener,
            options=self.options,
        )

    def _watch(self, stages: Sequence[Stage], *, quiet: bool) -> AbstractContextManager[ReportListener]:
        names = [host.name for host in self.limit.hosts]
        return self.events.watch(f"{self.action} {self.cluster.name}", names, stages, quiet=quiet)


def _installed_by(steps: Sequence[Step], mode: Mode) -> set[str]:
    installing = (step for step in steps if step.effect is Effect.INSTALL and not mode.revert)
    return {name for step in installing for name in step.stage.components}


def expect(report: Report, fix: str) -> None:
    """Raise MesosctlError if a host failed, and KeyboardInterrupt after Ctrl-C."""
    if report.interrupted:
        raise KeyboardInterrupt
    for name, failure in report.failures.items():
        advice = "\n  ".join(filter(None, (failure.fix, fix)))
        raise MesosctlError(f"{failure.cause}: {failure.message}", where=name, fix=advice)
