"""How an operation reaches its cluster: a `ClusterReader` while it plans, and a `ClusterWriter` while it applies.

An operation begins with a survey, and then makes one or more runs. A run reuses the survey's facts and connections
while they are current.

A reader has no method that applies steps, rewrites the inventory or records a change. So mypy rejects a plan that tries
to do any of that. The types cannot see inside a shell script or an HTTP request, however. A plan can run its own script
on a host, and the clients from `apis` have methods that write. A plan must use these only for reading. Planning may
also fill caches on the control machine.
"""

from collections.abc import Callable, Iterator, Mapping, Sequence
from contextlib import AbstractContextManager, contextmanager
from dataclasses import dataclass, field, fields, replace
from pathlib import Path
from typing import Self

from mesosctl.engine.limit import Limit
from mesosctl.engine.lock import ClusterLock
from mesosctl.engine.run import ApplyingRun, AppWatch, Options, Run
from mesosctl.engine.step import Step
from mesosctl.errors import MesosctlError
from mesosctl.facts import Facts
from mesosctl.facts.extras import Skippable
from mesosctl.inventory import edit, exported
from mesosctl.inventory.load import read_bytes
from mesosctl.inventory.proxy_credentials import ProxyCredentials
from mesosctl.inventory.resolve import resolve_cluster
from mesosctl.model import Cluster, Host, Keys, learned
from mesosctl.model.report import HostFailure, HostReport, Report, ReportListener, Result, StageResult, Status
from mesosctl.operations import gate, workflow
from mesosctl.operations.change_log import ChangeLog
from mesosctl.operations.events import Events
from mesosctl.operations.stage_counter import StageCounter
from mesosctl.operations.stage_guard import LazyGuard
from mesosctl.operations.survey import Survey
from mesosctl.problems.accepted import Accepted
from mesosctl.problems.refusals import refuse
from mesosctl.resources.program import Mode
from mesosctl.settings.problem import InvalidInventory
from mesosctl.tasks.safety_checks import identity
from mesosctl.transport import Transport
from mesosctl.transport.pool import open_transport
lazy from mesosctl.clients import apis
lazy from mesosctl.clients.apis import ClusterApis
lazy from mesosctl.operations.bundles.offline import BundleSource

CONTROL_MACHINE = "(control machine)"
"""The audit log lists each change under a host. This name is used for local changes, such as an edited inventory."""


def open_apis_over_ssh(cluster: Cluster) -> apis.ClusterApis:
    return apis.ClusterApis(cluster, via_ssh=True)


# A class would load a lazy import that its fields name directly.
type LazyClusterApis = ClusterApis
type LazyBundleSource = BundleSource


@dataclass(frozen=True, slots=True, kw_only=True)
class ClusterReader:
    """A cluster, the hosts that are selected in it, and the means to examine them.

    The methods `on`, `waiving` and `with_…` return a copy of the same class. All copies share one survey.
    """

    cluster: Cluster
    limit: Limit
    """The selected hosts and stages."""
    action: str = ""
    """The operation's name in locks, reports and the audit log."""
    options: Options = field(default_factory=Options)
    events: Events = field(default_factory=Events)
    """Shows progress and warnings, and asks questions."""
    accepted: Accepted = field(default_factory=Accepted)
    """The refusals that do not stop the operation, for example because the operator has passed `--accept`."""
    proxy_credentials: ProxyCredentials | None = None
    """The credentials that the operator has given to this command. `cluster` has them in place of the inventory's."""
    works_without_vault: bool = False
    """Whether the operator may agree to go on without the current vault."""
    makes_ssh_keys: bool = True
    """Whether a run generates the cluster's SSH keys if they are missing.

    It is False if the operation has chosen the keys itself.
    """
    shows_preview: bool = False
    """Whether somebody will read the plan before it is applied."""
    defers_downloads: bool = False
    """Whether to put off downloading tarballs until a run changes hosts, because the plan may never be applied."""
    diff: bool = False
    """Whether the operator wants to see diffs."""
    skipped_facts: frozenset[Skippable] = frozenset()
    """The groups of facts that the operation does not use."""
    connect: Callable[[Cluster], Transport] = open_transport
    open_apis: Callable[[Cluster], LazyClusterApis] = open_apis_over_ssh
    survey: Survey = field(default_factory=Survey)
    opened_bundles: dict[Path, LazyBundleSource] = field(default_factory=dict)
    """The cache of offline bundles for the property `bundle`. All copies of this object share the cache."""

    # Copies for other hosts, or for another state of the cluster

    def on(self, *hosts: Host) -> Self:
        """Return a copy in which only these hosts are selected."""
        return replace(self, limit=replace(self.limit, hosts=hosts))

    def with_cluster(self, cluster: Cluster) -> Self:
        """Return a copy for another state of the cluster, with all its hosts and all stages selected."""
        return replace(self, cluster=cluster, limit=Limit(hosts=cluster.hosts, stages=None))

    def with_inventory(self, text: bytes) -> Self:
        """Return a copy for the cluster that `text` declares. The inventory file is not written.

        `text` is an edited version of the inventory. The new cluster gets the keys and secrets that this machine has
        now.
        """
        # A command that needs the proxy's password has made sure of it at its start.
        loaded = read_bytes(
            self._add_cluster_name(text), self.cluster.path, uses_proxy=False, state_dir=self.cluster.state_dir
        )
        if loaded.cluster is None:
            raise InvalidInventory(self.cluster.path, loaded.problems)

        # Carry over what earlier commands have found out about the hosts, such as their addresses.
        cluster = learned.apply_learned(resolve_cluster(loaded.cluster), self.cluster.origins.learned)
        if self.proxy_credentials:
            cluster = self.proxy_credentials.apply_to(cluster)
        return self.with_cluster(cluster).with_resolved_cluster()

    def with_resolved_cluster(self) -> Self:
        """Return a copy whose cluster is completed with the survey's current facts, such as the hosts' addresses."""
        cluster = resolve_cluster(self.cluster, self.facts)
        self.survey.adopt_resolved_cluster(self.cluster, cluster)

        selected = tuple(cluster.host(host.name) for host in self.limit.hosts)
        return replace(self, cluster=cluster, limit=replace(self.limit, hosts=selected))

    def with_keys(self, keys: Keys) -> Self:
        """Return a copy whose steps install exactly these SSH keys."""
        return replace(self, cluster=replace(self.cluster, keys=keys), makes_ssh_keys=False)

    def waiving(self, *ids: str) -> Self:
        """Return a copy that ignores the refusals with these ids.

        An operation uses this if a safety check would forbid the very change that the operation exists to make.
        """
        return replace(self, accepted=self.accepted.with_waived(*ids))

    # What is known

    @property
    def selects_all_hosts(self) -> bool:
        """Whether all hosts are selected."""
        return len(self.limit.hosts) == len(self.cluster.hosts)

    @property
    def facts(self) -> Mapping[str, Facts]:
        """The facts of the hosts that the survey has reached.

        The survey covers the selected hosts, and also the servers.
        """
        return self.survey.facts

    @property
    def reached_hosts(self) -> list[Host]:
        """The selected hosts whose facts have been gathered."""
        return [host for host in self.limit.hosts if host.name in self.facts]

    @property
    def unreachable(self) -> Mapping[str, HostFailure]:
        """The hosts that the survey could not reach, each with the reason."""
        return self.survey.unreachable

    @property
    def bundle(self) -> BundleSource | None:
        """The offline bundle that packages come from, or None if the hosts download packages from repositories."""
        path = self.cluster.bundle
        if not path:
            return None

        if path not in self.opened_bundles:
            self.opened_bundles[path] = BundleSource(path)
        return self.opened_bundles[path]

    # Gathering facts

    def gather_facts(
        self,
        hosts: Sequence[Host],
        unlocked_hosts: Sequence[Host] = (),
        *,
        lock: ClusterLock | None = None,
        known_facts: Mapping[str, Facts] | None = None,
    ) -> None:
        """Add the facts of `hosts` and `unlocked_hosts` to the survey. With a `lock`, `hosts` are locked as well.

        Without a lock, the hosts in `known_facts` are not asked again. Raises RefusedError if another operation has
        locked one of the hosts.
        """
        self.survey.expire()
        unlocked = {host.name for host in unlocked_hosts} - {host.name for host in hosts}
        surveyed = self.on(*{host.name: host for host in (*hosts, *unlocked_hosts)}.values())

        with surveyed._show_progress((), quiet=True) as listener:
            run = surveyed._create_run(Run, self.connect(self.cluster), listener, lock=lock)
            run.known_facts = known_facts or {}
            self.survey.gather(run, unlocked=unlocked)

    def check_identity(self, *, may_shrink: bool = True) -> None:
        """Check that the surveyed hosts and this machine's secrets belong to this cluster.

        Raise RefusedError if a host belongs to another cluster, or if the secrets are out of date. An inventory that
        lists a single server of a cluster with several servers is refused only if `may_shrink` is false.
        """
        refusals = identity.find_refusals(self.cluster, self.facts, self.accepted, may_shrink=may_shrink)
        if self.works_without_vault:
            refusals = [replace(refusal, may_be_accepted=True) for refusal in refusals]
        refuse(refusals, self.accepted, command=self.action if self.works_without_vault else "bootstrap")

    def survey_hosts(self, hosts: Sequence[Host]) -> None:
        """Add more hosts to the survey, without locking them. Raises RefusedError like `check_identity`."""
        self.gather_facts(hosts)
        self.check_identity()

    # Trying steps

    def check_steps(self, steps: Sequence[Step], *, revert: bool = False) -> Report | None:
        """Raise RefusedError if the safety checks would refuse these steps on the selected hosts now.

        Returns the report with the hosts that could not be checked, or None if the steps need no checks.
        """
        if not gate.select_checks(steps, revert=revert):
            return None
        with self.open_run() as run:
            workflow.check_and_prepare(run, steps, Mode(write=False, revert=revert), self._workflow_inputs())
        return run.report

    def dry_run_steps(self, steps: Sequence[Step], *, revert: bool = False, diff: bool = False) -> Report:
        """Return what the steps would change on the selected hosts. After Ctrl-C, the report so far is returned.

        Raises RefusedError if the safety checks refuse the steps.
        """
        with self._open_run(ApplyingRun, steps) as run:
            workflow.run_steps(run, steps, Mode(write=False, revert=revert, diff=diff), self._workflow_inputs())

        self.events.on_run_finished(run.report, may_change_hosts=False)
        return run.report

    def compare_with_steps(self, steps: Sequence[Step], cluster: Cluster) -> Report:
        """Return how the selected hosts differ from the state that the steps would produce.

        The steps are computed for the given `cluster`, instead of `self.cluster`. Nothing is changed, and no safety
        check is run.
        """
        with self._open_run(ApplyingRun) as run:
            run.gather()
            workflow.run_stages(run, steps, Mode(write=False), prepared_cluster=cluster)
        return run.report

    # Other questions to the cluster

    def open_run(self, *, transport: Transport | None = None) -> AbstractContextManager[Run]:
        """Open a read-only run on the selected hosts. Pass a `transport` to use other connections than the survey's."""
        return self._open_run(Run, transport=transport)

    def log_in(self, transport: Transport) -> Report:
        """Test whether `transport` can log in to the selected hosts, and return the report."""
        with self.open_run(transport=transport) as run:
            run.on_hosts("login", run.hosts, lambda host: run.connection(host).close())
        return run.report

    @contextmanager
    def apis(self) -> Iterator[ClusterApis]:
        """Open clients of the leading master and of Marathon."""
        apis = self.open_apis(self.cluster)
        try:
            yield apis
        finally:
            apis.close()

    @contextmanager
    def _open_run[AnyRun: Run](
        self,
        run_class: type[AnyRun],
        steps: Sequence[Step] = (),
        *,
        transport: Transport | None = None,
        quiet: bool = True,
        could_write: bool = False,
        lock: ClusterLock | None = None,
        release_locks: bool = False,
    ) -> Iterator[AnyRun]:
        """Open a run on the selected hosts, with the survey's facts and connections if those are still current."""
        has_usual_login = transport is None
        shared_transport = None if transport else self.survey.transport_for(self.cluster)

        with self._show_progress(steps, quiet=quiet) as listener:
            transport = transport or shared_transport or self.connect(self.cluster)
            run = self._create_run(run_class, transport, listener, lock=lock, release_locks=release_locks)
            if shared_transport:
                self.survey.share_with(run)

            try:
                with run:
                    yield run
            finally:
                if has_usual_login:
                    self.survey.note_disconnected_hosts(run.report)
                if could_write or run.report.interrupted:
                    self.survey.expire()

    def _create_run[AnyRun: Run](
        self,
        run_class: type[AnyRun],
        transport: Transport,
        listener: ReportListener,
        *,
        lock: ClusterLock | None,
        release_locks: bool = False,
    ) -> AnyRun:
        return run_class(
            self.cluster,
            transport,
            action=self.action,
            lock=lock,
            release_locks=release_locks,
            hosts=self.limit.hosts,
            listener=listener,
            options=self.options,
            skipped_facts=self.skipped_facts,
        )

    def _show_progress(self, steps: Sequence[Step], *, quiet: bool) -> AbstractContextManager[ReportListener]:
        names = [host.name for host in self.limit.hosts]
        stages = [step.stage for step in steps]
        return self.events.watch(f"{self.action} {self.cluster.name}", names, stages, quiet=quiet)

    def _workflow_inputs(self) -> workflow.Inputs:
        return workflow.Inputs(
            survey=self.survey,
            accepted=self.accepted,
            bundle=self.bundle,
            defers_downloads=self.defers_downloads,
            makes_ssh_keys=self.makes_ssh_keys,
        )

    def _add_cluster_name(self, text: bytes) -> bytes:
        """Return the inventory's text with the cluster's name added, if it has no name yet.

        An unnamed cluster's name is derived from its masters. An edit that changes the masters would therefore change
        the name, and the inventory would then stand for another cluster.
        """
        return edit.with_name(self.cluster.path, text, self.cluster.name)


@dataclass(frozen=True, slots=True, kw_only=True)
class ClusterWriter(ClusterReader):
    """A reader that can also change the cluster. It is created only once the plan is checked and confirmed."""

    lock: ClusterLock | None = None
    """The operation's lock on the hosts.

    The lock expires unless it is renewed, so every script that changes a host also renews the lock.
    """
    change_log: ChangeLog = field(default_factory=ChangeLog)
    stage_counter: StageCounter = field(default_factory=StageCounter)
    unreached_hosts: Mapping[str, HostFailure] = field(default_factory=dict)
    """The hosts that the plan or its checks have missed. They fail in every run that writes, even if they are back."""
    watch_apps: AppWatch | None = None
    """A function that waits for the apps to recover after a restart has ended their tasks.

    It is None if no app has to be waited for.
    """
    lazy_guard: LazyGuard | None = None
    """The guard that stops a run if it breaks the cluster. See `Operation.checks_services`."""

    @classmethod
    def from_reader(
        cls, reader: ClusterReader, *, lock: ClusterLock, change_log: ChangeLog, watch_apps: AppWatch | None
    ) -> Self:
        inherited = {field.name: getattr(reader, field.name) for field in fields(ClusterReader)}
        unreached = reader.survey.list_unreached_hosts()
        return cls(**inherited, lock=lock, change_log=change_log, watch_apps=watch_apps, unreached_hosts=unreached)

    def lock_hosts(self, hosts: Sequence[Host], unlocked_hosts: Sequence[Host] = ()) -> None:
        """Lock and survey more hosts. The `unlocked_hosts` are only surveyed.

        Raises RefusedError if a host is locked by another operation, or belongs to another cluster.
        """
        self.gather_facts(hosts, unlocked_hosts, lock=self.lock)
        self.check_identity()

    def apply_steps(
        self,
        steps: Sequence[Step],
        *,
        revert: bool = False,
        diff: bool = False,
        release_locks: bool = False,
        guarded: bool = False,
    ) -> Report:
        """Apply the steps to the selected hosts, or undo them with `revert`. Returns the report, even after Ctrl-C.

        Pass `release_locks` if the operation is done with these hosts. The last script on each host then also releases
        that host's lock, which saves a round trip. The option is essential if the steps remove mesosctl's own SSH key,
        because mesosctl cannot log in afterwards to release the locks.

        With `guarded`, the operation's guard checks that the steps leave a running cluster working.

        Raises RefusedError if the safety checks refuse the steps.
        """
        with self._open_writing_run(steps, quiet=False, release_locks=release_locks) as run:
            lazy_guard = self.lazy_guard if guarded else None
            inputs = replace(self._workflow_inputs(), stage_counter=self.stage_counter, lazy_guard=lazy_guard)
            workflow.run_steps(run, steps, Mode(write=True, revert=revert, diff=diff), inputs)

        self.events.on_run_finished(run.report, may_change_hosts=True)
        return run.report

    def apply_inventory(self, *, release_locks: bool = False) -> Report:
        """Apply the steps of `bootstrap` as a part of another operation.

        The first such run brings the inventory's edits to the hosts, so it has all the checks of a `bootstrap`.
        """
        report = self.apply_steps(workflow.build_bootstrap_steps(self.limit), release_locks=release_locks, guarded=True)
        if self.lazy_guard:
            self.lazy_guard.finish(report, self.cluster)
        return report

    def open_writing_run(self, *, release_locks: bool = False) -> AbstractContextManager[ApplyingRun]:
        """Open a run in which the caller changes the selected hosts directly, without steps and without safety
        checks.
        """
        return self._open_writing_run((), quiet=True, release_locks=release_locks)

    def record_change(self, change: str, host: str = CONTROL_MACHINE) -> None:
        """Record a change that is made outside a run, for example through an API or on the control machine."""
        self.survey.expire()

        stage = StageResult(stage=self.action, results=[Result(resource=change, status=Status.CHANGED)])
        hosts = {host: HostReport(host=host, stages=[stage])}
        self.change_log.reports.append(Report(run_id="", cluster=self.cluster.name, action=self.action, hosts=hosts))

    def write_inventory(self, text: bytes) -> Self:
        """Replace the inventory file, and return a copy for the cluster that it now declares."""
        edited = self.with_inventory(text)
        self.record_change(self.cluster.path.name)
        edit.write(self.cluster.path, self._add_cluster_name(text))

        if exported.is_exported(text):
            self.events.warn(exported.make_reminder(self.cluster, edited.cluster))
        self.change_log.edited_cluster = edited.cluster
        return edited

    @contextmanager
    def _open_writing_run(self, steps: Sequence[Step], *, quiet: bool, release_locks: bool) -> Iterator[ApplyingRun]:
        # Nothing is written to a host that was not surveyed: it might belong to another cluster.
        if new_hosts := [host for host in self.limit.hosts if not self.survey.has_asked(host.name)]:
            self.lock_hosts(new_hosts)

        with self._open_run(
            ApplyingRun, steps, quiet=quiet, could_write=True, lock=self.lock, release_locks=release_locks
        ) as run:
            self.change_log.reports.append(run.report)
            run.watch_apps = self.watch_apps
            run.exclude(self.unreached_hosts)
            yield run


def raise_if_failed(report: Report, fix: str) -> None:
    """Raise MesosctlError for the first host that has failed, and KeyboardInterrupt after Ctrl-C.

    `fix` tells the operator how to continue.
    """
    if report.interrupted:
        raise KeyboardInterrupt

    for name, failure in report.failures.items():
        advice = "\n  ".join(filter(None, (failure.fix, fix)))
        raise MesosctlError(f"{failure.cause}: {failure.message}", where=name, fix=advice)
