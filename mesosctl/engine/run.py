"""Defines a *run*: a set of hosts, a connection to each host, and the report of what was done on the hosts.

`Run` only reads from the hosts, mainly their *facts* (OS, addresses, installed software). `ApplyingRun` can also apply
resources.

No helper is installed on the hosts. Each piece of work is one POSIX sh *program*, which mesosctl generates, sends over
SSH, and runs as root. The program prints a line for each result.

    with ApplyingRun(cluster, transport, action="bootstrap", lock=lock, release_locks=True) as run:
        run.gather()                             # the facts of all hosts
        run.on_hosts(stage, run.alive, work)     # `work` gets a host, and calls `run.apply`
    run.report

Hosts work in parallel. A host that fails drops out of the run, and the other hosts continue.

One mesosctl command makes several runs. The first run is called the *survey*, and only gathers facts. Later runs reuse
the survey's facts and connections (see `follow`).

Ctrl-C cuts all connections, and cancels the work that has not begun. Nothing is rolled back, and a running program is
not killed. The program finishes its current step, such as installing a package. When the program notices that nobody
reads its output, it releases the host's lock and exits. A pending restart of a service is noted in a file on the host,
so the next run will do that restart.
"""

import time
from collections import Counter
from collections.abc import Callable, Collection, Iterator, Mapping, Sequence
from concurrent.futures import ThreadPoolExecutor, as_completed
from contextlib import AbstractContextManager, contextmanager, nullcontext, suppress
from dataclasses import replace
from functools import partial
from typing import Any, BinaryIO, Self

from mesosctl.engine import upload
from mesosctl.engine.failure_causes import to_host_failure
from mesosctl.engine.gather import gather
from mesosctl.engine.host_program import Execute, HostProgram
from mesosctl.engine.listener import SerialListener
from mesosctl.engine.lock import ClusterLock, build_unlock_script
from mesosctl.engine.lock_holder import Holder, LockedError, make_locked_refusal
from mesosctl.engine.scripts import run_query
from mesosctl.facts import Facts
from mesosctl.facts.answer import PrintedValues
from mesosctl.facts.extras import Extra, Skippable
from mesosctl.model import Cluster, Host, changed_host_keys
from mesosctl.model.report import (
    HostFailure,
    HostReport,
    Report,
    ReportListener,
    Result,
    SilentListener,
    StageNumbers,
    StageResult,
    Status,
    new_run_id,
)
from mesosctl.resources.program import PLAN, RESTARTS, Lock, Mode
from mesosctl.resources.reader import ResultReader
from mesosctl.resources.types import Packages, Resource, Service, ServiceRemoved
from mesosctl.settings.mask import Mask
from mesosctl.support.frozen import frozen
from mesosctl.support.text import host_list
from mesosctl.transport import Connection, Transport, TransportError

FACTS_STAGE = "facts"
UNLOCK_TIMEOUT = 60.0

AppWatch = Callable[["Run", Host, Callable[[], None]], HostFailure | None]
"""A function that supervises a restart which kills a host's Mesos tasks.

The arguments are the run, the host, and a callback that performs the restart. The function calls the callback, and then
waits until the Marathon apps of the killed tasks have recovered. It returns a failure if the apps do not recover.
"""


@frozen(kw_only=True)
class Options:
    """The limits that the command line sets for a run."""

    parallel: int = 32
    """How many hosts are worked on at the same time."""
    host_timeout: float = 1800.0
    """Seconds that one stage may take on one host."""
    step_timeout: int = 900
    """Seconds that one resource may take, such as the installation of a package or the start of a service."""


class Run:
    """Gathers facts from hosts, and runs other read-only programs. Use it in a `with` statement.

    `action` is the run's name in the report. `listener` receives progress events, for example to display them.

    `lock` keeps other operators away. If a lock is given, the first program on each host locks that host. With
    `release_locks`, the run unlocks the hosts when it ends. The `skipped_facts` are gathered only with `deep`.
    """

    def __init__(
        self,
        cluster: Cluster,
        transport: Transport,
        *,
        action: str,
        lock: ClusterLock | None = None,
        release_locks: bool = False,
        hosts: Sequence[Host] | None = None,
        listener: ReportListener | None = None,
        options: Options | None = None,
        skipped_facts: frozenset[Skippable] = frozenset(),
    ) -> None:
        self.cluster = cluster
        self.transport = transport
        self.hosts = list(cluster.hosts if hosts is None else hosts)
        self.options = options or Options()
        self.mask = Mask(cluster)
        """Hides the cluster's secrets in all text that comes from a host."""

        self.facts: dict[str, Facts] = {}
        self.known_facts: Mapping[str, Facts] = {}
        """Facts that the command has just gathered. A run without a lock uses them instead of asking again."""
        self.report = Report(run_id=lock.host_lock.run if lock else new_run_id(), cluster=cluster.name, action=action)
        self.report.hosts = {host.name: HostReport(host=host.name) for host in self.hosts}

        self._listener = SerialListener(listener or SilentListener())
        self._lock = lock
        self._release_locks = release_locks
        self._skipped_facts = skipped_facts
        self._survey: Run | None = None
        self._connections: dict[str, Connection] = {}
        self._started = time.monotonic()

    def __enter__(self) -> Self:
        return self

    def __exit__(self, *exception: object) -> None:
        self.close()

    def close(self) -> None:
        """End the run: unlock the hosts if `release_locks` was given, and close the connections.

        Connections that were borrowed from a survey stay open.
        """
        try:
            # After Ctrl-C, this run's connections have been cut. `operations/runner.py` then unlocks the hosts over new
            # connections.
            releases_locks = self._release_locks and not self.report.interrupted
            if self._lock and releases_locks:
                self._unlock_hosts(self._lock)
        finally:
            owns_connections = self._survey is None
            if owns_connections:
                self.transport.close()
            self.report.seconds = time.monotonic() - self._started

    # Working on all hosts

    @property
    def alive(self) -> list[Host]:
        """The hosts that have not failed."""
        return [host for host in self.hosts if self.is_alive(host.name)]

    def is_alive(self, host: str) -> bool:
        return host in self.report.hosts and self.report.hosts[host].failure is None

    def on_hosts(self, stage: str, hosts: Sequence[Host], work: Callable[[Host], None], *, shown: bool = True) -> None:
        """Call `work` for each host in a thread, at most `options.parallel` at a time.

        If `work` raises TransportError, the host is dropped from the run. Ctrl-C interrupts the running calls and
        cancels the waiting calls. KeyboardInterrupt is then raised after all threads have ended. If `shown` is false,
        the work is neither displayed nor timed.
        """
        if not hosts:
            return
        if shown:
            self._listener.stage_started(stage, [host.name for host in hosts])

        with ThreadPoolExecutor(min(self.options.parallel, len(hosts)), thread_name_prefix="host") as pool:
            futures = {pool.submit(self._work_on, host, stage, work, shown=shown) for host in hosts}
            try:
                for future in as_completed(futures):
                    future.result()
            except BaseException as error:
                # Leaving the pool waits for its threads, so they have to be stopped first.
                self.report.interrupted = isinstance(error, KeyboardInterrupt)
                for future in futures:
                    future.cancel()
                self.transport.interrupt()
                raise

        # If the SSH host keys of several hosts have changed, report that as one failure.
        changed_host_keys.join_failures(self.report)

    def _work_on(self, host: Host, stage: str, work: Callable[[Host], None], *, shown: bool) -> None:
        """Do one host's part of `on_hosts`, and record its failure and its time."""
        started = time.monotonic()
        if shown:
            self._listener.host_started(host.name, stage)

        failure = None
        try:
            work(host)
        except TransportError as error:
            failure = to_host_failure(error, self.mask)
            self.report.hosts[host.name].failure = failure
            self._hang_up(host.name)

        if shown:
            self.stage_report(host, stage).seconds += time.monotonic() - started
            self._listener.host_finished(host.name, stage, failure)

    # Facts

    def gather(
        self,
        *,
        deep: bool = False,
        prerequisites: bool = True,
        unlocked: Collection[str] = (),
    ) -> None:
        """Fill `self.facts` for every host that can be reached.

        If the run has a lock, this also locks the hosts. The hosts named in `unlocked` are left without a lock. If
        another run has locked a host, RefusedError is raised before anything is changed.

        `deep` adds the costly facts that only diagnoses need, such as the results of network tests. If both `deep` and
        `prerequisites` are true, the facts also cover what an installation needs, such as free disk space.
        """
        lock_holders: dict[str, Holder] = {}

        def gather_one(host: Host) -> None:
            if host.name in self.known_facts and not (deep or self._lock):
                self.facts[host.name] = self.known_facts[host.name]
                return

            execute = partial(self._execute, host)
            # Called if the program has to wait for the lock of another run.
            on_lock_wait = partial(self._show_lock_wait, host)

            try:
                with self._locking(host, needs_lock=host.name not in unlocked) as lock:
                    gathered = gather(
                        self.cluster,
                        host,
                        execute,
                        lock=lock,
                        deep=deep,
                        prerequisites=prerequisites,
                        skipped=frozenset() if deep else self._skipped_facts,
                        on_lock_wait=on_lock_wait,
                    )
            except LockedError as error:
                lock_holders[host.name] = error.holder
                raise

            # Simulating the installation again would take the package manager seconds.
            surveyed = self._survey.facts.get(host.name) if self._survey else None
            if deep and surveyed:
                gathered = replace(gathered, packages=surveyed.packages)
            self.facts[host.name] = self._add_login_method(host, gathered)

        if self._survey and not deep:
            self._take_facts_from(self._survey)
        hosts_to_ask = [host for host in self.alive if deep or not self._is_surveyed(host)]
        self.on_hosts(FACTS_STAGE, hosts_to_ask, gather_one)
        self.report.seconds = time.monotonic() - self._started

        if lock_holders and self._lock:
            in_order = {host.name: lock_holders[host.name] for host in self.hosts if host.name in lock_holders}
            raise make_locked_refusal(in_order, self._lock.host_lock.control_machine)

    def _add_login_method(self, host: Host, facts: Facts) -> Facts:
        """Return a host's facts with the method of the login, which only the connection knows."""
        return replace(facts, ssh=replace(facts.ssh, login_method=self.connection(host).login_method))

    def _is_surveyed(self, host: Host) -> bool:
        """Return whether the survey's facts can be used for a host, so that the host need not be asked again.

        Asking a host also locks it. So if this run needs a lock, a host that is not locked yet must be asked in any
        case.
        """
        has_facts = self._survey is not None and host.name in self._survey.facts
        lacks_lock = self._lock is not None and host.name not in self._lock.certainly_locked
        return has_facts and not lacks_lock

    def _take_facts_from(self, survey: Run) -> None:
        """Copy the survey's facts and failures, and report them as if this run had asked the hosts."""
        hosts = [host for host in self.alive if self._is_surveyed(host) or host.name in survey.report.failures]
        if hosts:
            self._listener.stage_started(FACTS_STAGE, [host.name for host in hosts])

        for host in hosts:
            surveyed = survey.report.hosts[host.name]
            self.stage_report(host, FACTS_STAGE).seconds = sum(stage.seconds for stage in surveyed.stages)
            self.report.hosts[host.name].failure = surveyed.failure
            if not surveyed.failure:
                self.facts[host.name] = survey.facts[host.name]

            self._listener.host_started(host.name, FACTS_STAGE)
            self._listener.host_finished(host.name, FACTS_STAGE, surveyed.failure)

    def gather_extra(
        self, extra: Extra, add_facts: Callable[[Cluster, Host, Facts, Execute], Facts], *, shown_as: str = ""
    ) -> None:
        """Gather an optional group of facts, `extra`, on the hosts that lack that group.

        `add_facts` asks one host, and returns that host's facts with the group added. The new facts are also stored in
        the survey, for later runs. With `shown_as`, the progress is displayed as a stage of that name.
        """

        def add_to(host: Host) -> None:
            self.facts[host.name] = add_facts(self.cluster, host, self.facts[host.name], partial(self._execute, host))
            if self._survey and host.name in self._survey.facts:
                self._survey.facts[host.name] = self.facts[host.name]

        lacking = [host for host in self.alive if not extra.is_in(self.facts[host.name])]
        self.on_hosts(shown_as or FACTS_STAGE, lacking, add_to, shown=bool(shown_as))

    def facts_of(self, hosts: Sequence[Host]) -> dict[str, Facts]:
        """Return the current facts of `hosts`, which need not belong to this run. Unreachable hosts are left out."""
        # This run may have changed its own hosts, so the survey's facts are only used for hosts outside this run.
        only_in_survey = self._survey.report.hosts.keys() - self.report.hosts if self._survey else set()
        surveyed = self._survey.facts if self._survey else {}
        facts = {
            host.name: surveyed[host.name] for host in hosts if host.name in only_in_survey and host.name in surveyed
        }

        def gather_one(host: Host) -> None:
            with suppress(TransportError):
                gathered = gather(self.cluster, host, partial(self._execute, host), skipped=self._skipped_facts)
                facts[host.name] = self._add_login_method(host, gathered)

        self.on_hosts(FACTS_STAGE, [host for host in hosts if host.name not in only_in_survey], gather_one, shown=False)
        return facts

    def dry_run(self, host: Host, resources: Sequence[Resource], *, only_restarts: bool = False) -> ResultReader:
        """Return what applying the resources would change on a host. Raises TransportError.

        The host need not belong to this run, and nothing is added to the report. With `only_restarts`, the program only
        has to find out which services would restart.
        """
        mode = RESTARTS if only_restarts else PLAN
        program = HostProgram(host.name, resources, mode, mask=self.mask, step_timeout=self.options.step_timeout)
        return program.run(partial(self._execute, host))

    # The report

    def stage_report(self, host: Host, stage: str) -> StageResult:
        """Return the host's report of this stage. Create that report if the host has just reached the stage."""
        stages = self.report.hosts[host.name].stages
        if not stages or stages[-1].stage != stage:
            stages.append(StageResult(stage=stage))
        return stages[-1]

    def add_results(self, host: Host, stage: str, results: Sequence[Result], notes: Sequence[str]) -> None:
        """Add to the report of a host, and tell the listener."""
        self.stage_report(host, stage).results.extend(results)
        self._listener.results(host.name, stage, results)

        report = self.report.hosts[host.name]
        report.notes += [note for note in notes if note not in report.notes]

    def fail(self, host: Host, stage: str, failure: HostFailure) -> None:
        """Drop a host from the run."""
        self.report.hosts[host.name].failure = failure
        self._listener.host_finished(host.name, stage, failure)

    @contextmanager
    def show_waiting(self, host: Host, what: str) -> Iterator[None]:
        """Show "waiting for WHAT" as the host's activity while the body of the `with` runs."""
        stage = self.report.hosts[host.name].stages[-1].stage
        self._listener.resource_started(host.name, stage, f"waiting for {what}")
        yield
        self._listener.host_finished(host.name, stage, None)

    # The other runs of the operation

    @property
    def ends_operation(self) -> bool:
        """Whether this run releases all of the operation's locks, so that no other run will change a host."""
        if not (self._lock and self._release_locks):
            return False
        return self._lock.possibly_locked.keys() <= self.report.hosts.keys()

    def announce_new_hosts(self) -> None:
        """Tell the listener which hosts are new. A host that is taken over with its running Mesos is not."""
        new = (name for name, facts in self.facts.items() if facts.is_new_host and not facts.mesos.foreign_services)
        self._listener.new_hosts_found(frozenset(new))

    def announce_stages(self, numbers: StageNumbers) -> None:
        """Tell the listener which stages will run."""
        self._listener.stages_numbered(numbers)

    def follow(self, survey: Run) -> None:
        """Reuse the facts and connections of `survey`, an earlier run on the same transport.

        The caller must be sure that no host has changed since the survey gathered its facts.
        """
        self._survey = survey
        self._connections = survey._connections
        # The operator has waited for the survey too, so count the survey's time as part of this run.
        self._started -= survey.report.seconds

    def replace_cluster(self, cluster: Cluster) -> None:
        """Replace the run's cluster. The new cluster has the same hosts, completed with details from their facts."""
        self.cluster = cluster
        self.hosts = [cluster.host(host.name) for host in self.hosts]

    # Connections

    def connection(self, host: Host) -> Connection:
        """Return the connection to a host, and open it on first use."""
        if host.name not in self._connections:
            self._connections[host.name] = self.transport.connect(host)
        return self._connections[host.name]

    def _execute(self, host: Host, program: str, on_line: Callable[[str], None]) -> None:
        """Run a sh program on a host as root, and pass each line of its output to `on_line` as it arrives."""
        self.connection(host).run(program, on_line, timeout=self.options.host_timeout)

    def _hang_up(self, host: str) -> None:
        connection = self._connections.pop(host, None)
        if connection:
            connection.close()

    # The locks of the hosts

    def _locking(self, host: Host, *, needs_lock: bool, unlock: bool = False) -> AbstractContextManager[Lock | None]:
        """Return a context manager to put around one program on a host. It yields the lock to pass to the program.

        The yielded value is None if `needs_lock` is false, or if
        the run has no lock. `unlock` says that the program releases the lock when it ends.
        """
        if not self._lock or not needs_lock:
            return nullcontext()

        # Connect first. `track_program` records the host as possibly locked, which would be wrong for an unreachable
        # host.
        self.connection(host)
        return self._lock.track_program(host, unlock=unlock)

    def _show_lock_wait(self, host: Host, holder: str) -> None:
        """Warn that we wait for the program of an interrupted run, which the host has described as `holder`."""
        if self._lock:
            leftover = Holder.parse(holder)
            # Keep this warning from mixing with the output of other threads.
            with self._listener.turn:
                self._lock.warn(f"{host.name}: waiting up to 2 minutes for {leftover.work}, left by {leftover}")

    def _unlock_hosts(self, lock: ClusterLock) -> None:
        """Release the locks that are left, for example on hosts that have failed.

        Usually the last program on a host releases the host's lock.
        """
        unreachable: set[str] = set()

        def unlock_one(host: Host) -> None:
            try:
                self._unlock(host, lock)
            except TransportError:
                unreachable.add(host.name)
            del lock.possibly_locked[host.name]
            lock.certainly_locked.discard(host.name)

        locked = [host for host in self.hosts if host.name in lock.possibly_locked]
        self.on_hosts("unlock", locked, unlock_one, shown=False)

        if unreachable:
            names = host_list((host.name for host in locked if host.name in unreachable), 60)
            lock.warn(f"{names} could not be reached, and may still be locked for other machines: mesosctl unlock")

    def _unlock(self, host: Host, lock: ClusterLock) -> None:
        """Release one host's lock.

        If a program is still working on the host, that program will release the lock later, and the operator is warned.
        """
        execute = partial(self.connection(host).run, timeout=UNLOCK_TIMEOUT)
        answer = run_query([build_unlock_script(lock.host_lock.run)], host.name, execute, PrintedValues)

        if holder := answer.first("held_by"):
            work = Holder.parse(holder).work
            with self._listener.turn:
                lock.warn(f"{host.name} is still working on {work}; its lock will be released when that ends")


class ApplyingRun(Run):
    """A run that can also apply resources to its hosts.

    Commands do not construct an `ApplyingRun` directly. They get it from the class `ClusterWriter` in
    operations/context.py, which is only available to code that may change hosts. Read-only code uses this class only
    indirectly, for dry runs.
    """

    def __init__(self, cluster: Cluster, transport: Transport, **arguments: Any) -> None:
        super().__init__(cluster, transport, **arguments)

        self.watch_apps: AppWatch | None = None
        """Supervises restarts that kill Mesos tasks, or is None if there are no apps to wait for."""
        self.write_counts: Counter[str] = Counter()
        """By host name, the number of programs that may have changed the host."""
        self.service_changes = 0
        """How many times a service was changed or has failed, on all hosts together."""
        self._pending_restarts: dict[str, frozenset[str]] = {}
        """In a dry run, the services of each host that the stages so far would restart."""
        self._excluded: Mapping[str, HostFailure] = {}

    def exclude(self, failures: Mapping[str, HostFailure]) -> None:
        """Let these hosts fail without contacting them, in this run and in its runs on other hosts."""
        self._excluded = failures
        hosts = [host for host in self.hosts if host.name in failures]
        if hosts:
            self._listener.stage_started(FACTS_STAGE, [host.name for host in hosts])

        for host in hosts:
            self.stage_report(host, FACTS_STAGE)
            self._listener.host_started(host.name, FACTS_STAGE)
            self.fail(host, FACTS_STAGE, failures[host.name])

    def apply(self, host: Host, stage: str, resources: Sequence[Resource], mode: Mode, *, unlock: bool) -> None:
        """Apply the resources of a stage to one host, and add their results to the report.

        `HostProgram` compiles the resources into one sh program, and reads the lines that the program prints. The
        program renews the host's lock, compares each resource with what the host has, and changes only the resources
        that differ. If `mode.write` is false, the program only compares. It stops at the first resource that fails.

        For a file that differs, the program first marks the services that use the file for a restart, and saves the
        original file for `mesosctl reset`. It then writes the new content under a temporary name and renames that file,
        so nobody sees half a file. A marked service restarts when the service's own resource is applied.

        If `unlock` and the run's `release_locks` are both true, the program releases the host's lock when it ends.
        Raises TransportError if the host fails.
        """
        if failure := self._excluded.get(host.name):
            raise TransportError(failure.cause, failure.message, host=host.name, fix=failure.fix)

        unlock = unlock and self._release_locks
        results = self.stage_report(host, stage).results

        def on_started(index: int, wait: str) -> None:
            item, facts = resources[index], self.facts.get(host.name)
            # On a new host, one transaction installs the packages of several resources.
            name = "installing packages" if isinstance(item, Packages) and facts and facts.is_new_host else item.id
            activity = f"{name}: {wait}" if wait else name
            self._listener.resource_started(host.name, stage, activity)

        def on_finished(index: int, result: Result) -> None:
            results.append(result)
            self._listener.result(host.name, stage, result)
            self._track_services(host, resources[index], result, mode)

        if mode.write:
            self.write_counts[host.name] += 1
        if mode.write and not mode.revert:
            self._upload(host, stage, resources)

        with self._locking(host, needs_lock=mode.write, unlock=unlock) as lock:
            program = HostProgram(
                host.name,
                resources,
                mode,
                mask=self.mask,
                step_timeout=self.options.step_timeout,
                lock=lock,
                unlock=unlock,
                dirty=self._pending_restarts.get(host.name, frozenset()),
                started=on_started,
                finished=on_finished,
                on_lock_wait=partial(self._show_lock_wait, host),
            )
            try:
                reader = program.run(partial(self._execute, host))  # sends the program, and waits for its last line
            finally:
                # After a failure or Ctrl-C, the resources that got no result are reported as skipped.
                results.extend(program.reader.list_skipped())

        # This program may have changed the ulimits or the environment that a new login gets. Log out, so that the next
        # program logs in again and runs with the new settings.
        has_changed = any(result.status is Status.CHANGED for result in reader.results.values())
        if has_changed:
            self.connection(host).log_out()
        self.add_results(host, stage, (), reader.notes)

    def _track_services(self, host: Host, resource: Resource, result: Result, mode: Mode) -> None:
        """Update `_pending_restarts` and `service_changes` with the result of one resource."""
        if result.status is Status.PENDING:
            # PENDING means that a dry run has found a difference. A dry run cannot mark services for a restart on the
            # host, so remember the services here, for the later stages.
            earlier = self._pending_restarts.get(host.name, frozenset())
            self._pending_restarts[host.name] = earlier.union(resource.list_notified(revert=mode.revert))

        is_service = isinstance(resource, Service | ServiceRemoved)
        if is_service and result.status in (Status.CHANGED, Status.FAILED):
            self.service_changes += 1

    def _upload(self, host: Host, stage: str, resources: Sequence[Resource]) -> None:
        """Send the archives that the resources need. The content of an ordinary file is part of the program."""

        def put(source: BinaryIO, path: str) -> None:
            self.connection(host).put(source, path, timeout=self.options.host_timeout)

        show_activity = partial(self._listener.resource_started, host.name, stage)
        upload.send_missing_files(resources, self.facts.get(host.name), put, show_activity)

    def check_stages(
        self, host: Host, stage: str, resources: Sequence[Resource], mode: Mode, services_to_restart: frozenset[str]
    ) -> tuple[ResultReader, TransportError | None]:
        """Compare the resources of several stages with a host, in one program that changes nothing (the "drift check").

        Returns the reader with the results received so far, and the error if the program ended early. `stage` is the
        first of the stages, and the report attributes all the time to that stage. `services_to_restart` names the
        services that earlier stages of a dry run would restart.
        """
        self._listener.host_started(host.name, stage)
        started = time.monotonic()
        timeout = self.options.step_timeout

        reader = ResultReader(resources, "", mask=self.mask)  # stays empty if the host cannot be reached or locked
        try:
            # A drift check that precedes a real run renews the lock, although it changes nothing else.
            with self._locking(host, needs_lock=mode.before_writing) as lock:
                program = HostProgram(
                    host.name,
                    resources,
                    mode,
                    mask=self.mask,
                    step_timeout=timeout,
                    lock=lock,
                    dirty=services_to_restart,
                )
                reader = program.reader
                program.run(partial(self._execute, host))
        except TransportError as error:
            if error.cause == "interrupted":
                raise
            return reader, error
        finally:
            self.stage_report(host, stage).seconds += time.monotonic() - started
        return reader, None

    def make_run_on_other_hosts(self, hosts: Sequence[Host]) -> ApplyingRun:
        """Return a run on other hosts, with the same lock and connections, and a report of its own."""
        other = ApplyingRun(
            self.cluster, self.transport, action=self.report.action, lock=self._lock, hosts=hosts, options=self.options
        )
        other.follow(self)
        other.exclude(self._excluded)
        return other
