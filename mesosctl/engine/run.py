"""A run: a set of hosts, and the programs that check and change them.

Hosts work in parallel, in a sliding window. A host that fails drops out, and the others continue. `Run` keeps a
connection per host from its first program to its last, collects the report, and takes the lock of every host that it
may write to.
"""

from __future__ import annotations

import threading
import time
from collections import Counter
from collections.abc import Callable, Collection, Iterator, Sequence
from concurrent.futures import ThreadPoolExecutor, as_completed
from contextlib import AbstractContextManager, contextmanager, nullcontext, suppress
from functools import partial
from types import TracebackType

from mesosctl.engine import upload
from mesosctl.engine.failure_causes import failure_of
from mesosctl.engine.gather import gather
from mesosctl.engine.host_program import Execute, HostProgram
from mesosctl.engine.lock import ClusterLock, release_program
from mesosctl.engine.lock_holder import Holder, LockedError, locked_out
from mesosctl.engine.scripts import answer_to
from mesosctl.facts import Facts
from mesosctl.facts.answer import PrintedValues
from mesosctl.facts.extras import Extra
from mesosctl.model import Cluster, Host, changed_host_keys
from mesosctl.model.report import (
    HostFailure,
    HostReport,
    Report,
    ReportListener,
    Result,
    Silent,
    StageResult,
    Status,
    new_run_id,
)
from mesosctl.resources.program import PLAN, Lock, Mode
from mesosctl.resources.reader import ResultReader
from mesosctl.resources.types import Delivery, Resource, Service, ServiceRemoved
from mesosctl.settings.mask import Mask
from mesosctl.support.frozen import frozen
from mesosctl.support.text import host_list
from mesosctl.transport import Connection, Transport, TransportError

FACTS_STAGE = "facts"
UNLOCK_TIMEOUT = 60.0

AppWatch = Callable[["Run", Host, Callable[[], None]], HostFailure | None]
"""Calls a restart that ends tasks of a host, and waits for their apps. Returns what went wrong with those."""


@frozen(kw_only=True)
class Options:
    parallel: int = 32
    """Hosts worked on at the same time."""
    host_timeout: float = 1800.0
    """Seconds that one stage may take on one host."""
    step_timeout: int = 900
    """Seconds that one step (a package installation, the start of a service) may take."""


class Run:
    """Runs programs on hosts. A context manager: leaving it closes the connections.

    `action` is its name in the report. Only a run with a `lock` may change hosts; it locks each with its first program.
    A `final` run also releases them.
    """

    def __init__(
        self,
        cluster: Cluster,
        transport: Transport,
        *,
        action: str,
        lock: ClusterLock | None = None,
        final: bool = False,
        hosts: Sequence[Host] | None = None,
        listener: ReportListener | None = None,
        options: Options | None = None,
    ) -> None:
        self.cluster = cluster
        self.transport = transport
        self.hosts = list(cluster.hosts if hosts is None else hosts)
        self.facts: dict[str, Facts] = {}
        self.options = options or Options()
        self.writes: Counter[str] = Counter()
        """How many programs may have changed each host."""
        self.service_changes = 0
        """How often a service of any host was changed, or has failed."""
        self.mask = Mask(cluster)
        self.report = Report(run_id=lock.on_host.run if lock else new_run_id(), cluster=cluster.name, action=action)
        self.report.hosts = {host.name: HostReport(host=host.name) for host in self.hosts}
        self.watch_apps: AppWatch | None = None
        self._listener = listener or Silent()
        self._connections: dict[str, Connection] = {}
        self._dirty: dict[str, frozenset[str]] = {}
        self._told = threading.Lock()
        self._lock = lock
        self._final = final
        self._survey: Run | None = None
        self._started = time.monotonic()

    def follow(self, survey: Run) -> None:
        """Use the facts and connections of a run on the same transport. Nothing may have changed since it gathered."""
        self._survey, self._connections = survey, survey._connections
        self._started -= survey.report.seconds

    def continue_with(self, cluster: Cluster) -> None:
        """Use a cluster with the same hosts, which the facts have completed."""
        self.cluster = cluster
        self.hosts = [cluster.host(host.name) for host in self.hosts]

    def aside(self, hosts: Sequence[Host]) -> Run:
        """A run on other hosts, with the same lock and connections, and a report of its own."""
        action = self.report.action
        other = Run(self.cluster, self.transport, action=action, lock=self._lock, hosts=hosts, options=self.options)
        other.follow(self)
        return other

    def __enter__(self) -> Run:
        return self

    def __exit__(
        self, kind: type[BaseException] | None, error: BaseException | None, trace: TracebackType | None
    ) -> None:
        self.close()

    def close(self) -> None:
        try:
            if self._final and not self.report.interrupted:
                self._unlock()
        finally:
            if not self._survey:
                self.transport.close()
            self.report.seconds = time.monotonic() - self._started

    @property
    def alive(self) -> list[Host]:
        """The hosts that have not failed."""
        return [host for host in self.hosts if self.is_alive(host.name)]

    def is_alive(self, host: str) -> bool:
        return host in self.report.hosts and self.report.hosts[host].failure is None

    def gather(self, *, deep: bool = False, prerequisites: bool = True, unlocked: Collection[str] = ()) -> None:
        """Fill `facts` for every host that can be reached. A run that writes locks them, except the `unlocked`.

        Raises RefusedError, before anything is changed, if another run has the lock of a host.
        """

        holders: dict[str, Holder] = {}

        def work(host: Host) -> None:
            execute, awaited = partial(self._execute, host), partial(self._awaiting, host)
            try:
                with self._locking(host, writes=host.name not in unlocked) as lock:
                    self.facts[host.name] = gather(
                        self.cluster, host, execute, lock=lock, deep=deep, prerequisites=prerequisites, awaited=awaited
                    )
            except LockedError as error:
                holders[host.name] = error.holder
                raise

        if not deep:
            self._take_from_survey()
        self.on_hosts(FACTS_STAGE, [host for host in self.alive if deep or not self._is_surveyed(host)], work)
        self.report.seconds = time.monotonic() - self._started
        if holders and self._lock:
            in_order = {host.name: holders[host.name] for host in self.hosts if host.name in holders}
            raise locked_out(in_order, self._lock.on_host.control_machine)

    def gather_extra(self, extra: Extra, add: Callable[[Cluster, Host, Facts, Execute], Facts]) -> None:
        """Add an extra to the facts of the hosts that lack it. The survey keeps it for the runs that follow."""

        def work(host: Host) -> None:
            self.facts[host.name] = add(self.cluster, host, self.facts[host.name], partial(self._execute, host))
            if self._survey and host.name in self._survey.facts:
                self._survey.facts[host.name] = self.facts[host.name]

        lacking = [host for host in self.alive if not extra.is_in(self.facts[host.name])]
        self.on_hosts(FACTS_STAGE, lacking, work, told=False)

    def _is_surveyed(self, host: Host) -> bool:
        """Whether the survey has the host's facts, and its lock if this run needs that."""
        is_known = self._survey is not None and host.name in self._survey.facts
        return is_known and (not self._lock or host.name in self._lock.held)

    def _take_from_survey(self) -> None:
        survey = self._survey
        if not survey:
            return
        hosts = [host for host in self.alive if self._is_surveyed(host) or host.name in survey.report.failures]
        if hosts:
            self._tell(lambda: self._listener.stage_started(FACTS_STAGE, [host.name for host in hosts]))
        for host in hosts:
            surveyed = survey.report.hosts[host.name]
            self.at(host, FACTS_STAGE).seconds = sum(stage.seconds for stage in surveyed.stages)
            self.report.hosts[host.name].failure = surveyed.failure
            if not surveyed.failure:
                self.facts[host.name] = survey.facts[host.name]
            self._tell(partial(self._listener.host_started, host.name, FACTS_STAGE))
            self._tell(partial(self._listener.host_finished, host.name, FACTS_STAGE, surveyed.failure))

    def on_hosts(self, stage: str, hosts: Sequence[Host], work: Callable[[Host], None], *, told: bool = True) -> None:
        """Call `work` for each host in a sliding window of `options.parallel` threads. The listener learns of the
        stage, unless it is of no interest.

        A TransportError of `work` drops the host from the run. Ctrl-C interrupts running work and cancels the rest;
        KeyboardInterrupt is raised once all threads have ended.
        """
        if not hosts:
            return
        listener = self._listener if told else Silent()
        self._tell(lambda: listener.stage_started(stage, [host.name for host in hosts]))

        def attempt(host: Host) -> None:
            started = time.monotonic()
            self._tell(lambda: listener.host_started(host.name, stage))
            failure = None
            try:
                work(host)
            except TransportError as error:
                failure = failure_of(error, self.mask)
                self.report.hosts[host.name].failure = failure
                self._hang_up(host.name)
            if told:
                self.at(host, stage).seconds += time.monotonic() - started
            self._tell(lambda: listener.host_finished(host.name, stage, failure))

        with ThreadPoolExecutor(min(self.options.parallel, len(hosts)), thread_name_prefix="host") as pool:
            futures = {pool.submit(attempt, host) for host in hosts}
            try:
                for future in as_completed(futures):
                    future.result()
            except BaseException as error:
                self.report.interrupted = isinstance(error, KeyboardInterrupt)
                for future in futures:
                    future.cancel()
                self.transport.interrupt()
                raise
        changed_host_keys.join_failures(self.report)

    def apply(self, host: Host, stage: str, resources: Sequence[Resource], mode: Mode, *, unlock: bool) -> None:
        """Apply the resources of a stage to a host, and report their results.

        With `unlock` a final run releases the host's lock at the end. Raises TransportError.
        """
        unlock = unlock and self._final
        results = self.at(host, stage).results

        def started(index: int, wait: str) -> None:
            step = f"{resources[index].id}: {wait}" if wait else resources[index].id
            self._tell(lambda: self._listener.resource_started(host.name, stage, step))

        def finished(index: int, result: Result) -> None:
            results.append(result)
            self._tell(lambda: self._listener.result(host.name, stage, result))
            if result.status is Status.PENDING:
                services = frozenset(resources[index].notified(revert=mode.revert))
                self._dirty[host.name] = self._dirty.get(host.name, frozenset()) | services
            elif result.status in (Status.CHANGED, Status.FAILED):
                self.service_changes += isinstance(resources[index], Service | ServiceRemoved)

        if mode.write:
            self.writes[host.name] += 1
        if mode.write and not mode.revert:
            self._upload(host, stage, resources)
        with self._locking(host, writes=mode.write, unlock=unlock) as lock:
            program = HostProgram(
                host.name,
                resources,
                mode,
                mask=self.mask,
                step_timeout=self.options.step_timeout,
                lock=lock,
                unlock=unlock,
                dirty=self._dirty.get(host.name, frozenset()),
                started=started,
                finished=finished,
                awaited=partial(self._awaiting, host),
            )
            try:
                reader = program.run(partial(self._execute, host))
            finally:
                results.extend(program.reader.skipped())
        if any(result.status is Status.CHANGED for result in reader.results.values()):
            self.connection(host).log_out()
        self.add_results(host, stage, (), reader.notes)

    def look(
        self, host: Host, stage: str, resources: Sequence[Resource], mode: Mode, dirty: frozenset[str]
    ) -> tuple[ResultReader, TransportError | None]:
        """Check the resources of several stages. Returns the answer as far as it came, and why it ended early.

        The time counts for `stage`, the first of them. For `dirty` see `compile_program`.
        """
        self._tell(lambda: self._listener.host_started(host.name, stage))
        started, timeout = time.monotonic(), self.options.step_timeout
        reader, failure = ResultReader(resources, "", mask=self.mask), None
        try:
            with self._locking(host, writes=mode.before_writing) as lock:
                program = HostProgram(
                    host.name, resources, mode, mask=self.mask, step_timeout=timeout, lock=lock, dirty=dirty
                )
                reader = program.reader
                program.run(partial(self._execute, host))
        except TransportError as error:
            if error.cause == "interrupted":
                raise
            failure = error
        finally:
            self.at(host, stage).seconds += time.monotonic() - started
        return reader, failure

    def add_results(self, host: Host, stage: str, results: Sequence[Result], notes: Sequence[str]) -> None:
        """Add to the report of a host, and tell the listener."""
        self.at(host, stage).results.extend(results)
        with self._told:
            for result in results:
                self._listener.result(host.name, stage, result)
        report = self.report.hosts[host.name]
        report.notes += [note for note in notes if note not in report.notes]

    def dry_run(self, host: Host, resources: Sequence[Resource], mode: Mode = PLAN) -> ResultReader:
        """What a host would change, without a trace in the report. Any host of the cluster. Raises TransportError."""
        program = HostProgram(host.name, resources, mode, mask=self.mask, step_timeout=self.options.step_timeout)
        return program.run(partial(self._execute, host))

    def facts_of(self, hosts: Sequence[Host]) -> dict[str, Facts]:
        """The present facts of any hosts; those that cannot be reached are missing.

        The survey answers only for hosts outside this run, which may have changed its own.
        """
        surveyed = self._survey.report.hosts.keys() - self.report.hosts if self._survey else set()
        known = self._survey.facts if self._survey else {}
        gathered = {host.name: known[host.name] for host in hosts if host.name in surveyed and host.name in known}

        def work(host: Host) -> None:
            with suppress(TransportError):
                gathered[host.name] = gather(self.cluster, host, partial(self._execute, host))

        self.on_hosts(FACTS_STAGE, [host for host in hosts if host.name not in surveyed], work, told=False)
        return gathered

    def fail(self, host: Host, stage: str, failure: HostFailure) -> None:
        """Drop a host from the run."""
        self.report.hosts[host.name].failure = failure
        self._tell(lambda: self._listener.host_finished(host.name, stage, failure))

    @contextmanager
    def waiting(self, host: Host, what: str) -> Iterator[None]:
        """Show what the run waits for on behalf of a host."""
        stage = self.report.hosts[host.name].stages[-1].stage
        self._tell(lambda: self._listener.resource_started(host.name, stage, f"waiting for {what}"))
        yield
        self._tell(lambda: self._listener.host_finished(host.name, stage, None))

    def at(self, host: Host, stage: str) -> StageResult:
        """The report of the stage that a host has reached."""
        stages = self.report.hosts[host.name].stages
        if not stages or stages[-1].stage != stage:
            stages.append(StageResult(stage=stage))
        return stages[-1]

    def _execute(self, host: Host, program: str, on_line: Callable[[str], None]) -> None:
        self.connection(host).run(program, on_line, timeout=self.options.host_timeout)

    def connection(self, host: Host) -> Connection:
        """The host's connection, opened on first use."""
        connection = self._connections.get(host.name)
        if connection is None:
            connection = self._connections[host.name] = self.transport.connect(host)
        return connection

    def _upload(self, host: Host, stage: str, resources: Sequence[Resource]) -> None:
        for archive in upload.missing(resources, self.facts.get(host.name)):
            self._tell(partial(self._listener.resource_started, host.name, stage, archive.id))
            with archive.source.open("rb") as source:
                self.connection(host).put(source, upload.path_of(archive), timeout=self.options.host_timeout)
        for delivery in (item for item in resources if isinstance(item, Delivery)):
            self._deliver(host, stage, delivery)

    def _deliver(self, host: Host, stage: str, delivery: Delivery) -> None:
        files = upload.unsent(delivery, self.facts.get(host.name))
        total = sum(file.size for file in files)
        sent = told = 0
        for file in files:
            if not sent or sent - told > total / 4:
                told = sent
                step = f"{delivery.id}: {sent / 1e6:.0f} of {total / 1e6:.0f} MB sent"
                self._tell(partial(self._listener.resource_started, host.name, stage, step))
            with file.open() as source:
                self.connection(host).put(source, file.path, timeout=self.options.host_timeout)
            sent += file.size

    def _locking(self, host: Host, *, writes: bool, unlock: bool = False) -> AbstractContextManager[Lock | None]:
        if not (self._lock and writes):
            return nullcontext()
        self.connection(host)  # a host that cannot be reached gets no lock to release
        return self._lock.during(host, unlock=unlock)

    def _awaiting(self, host: Host, holder: str) -> None:
        if self._lock:
            self._tell(partial(self._lock.awaiting, host, holder))

    def _unlock(self) -> None:
        lock = self._lock
        if not lock:
            return
        unreleased: set[str] = set()

        def work(host: Host) -> None:
            try:
                execute = partial(self.connection(host).run, timeout=UNLOCK_TIMEOUT)
                answer = answer_to([release_program(lock.on_host.run)], host.name, execute, PrintedValues)
            except TransportError:
                unreleased.add(host.name)
            else:
                if holder := answer.first("held_by"):
                    busy = (
                        f"{host.name} is still working on {Holder.parse(holder).work}; its lock will be released "
                        "when that ends"
                    )
                    self._tell(partial(lock.warn, busy))
            del lock.hosts[host.name]
            lock.held.discard(host.name)

        self.on_hosts("unlock", [host for host in self.hosts if host.name in lock.hosts], work, told=False)
        if names := host_list((host.name for host in self.hosts if host.name in unreleased), 60):
            lock.warn(f"{names} could not be reached, and may still be locked for other machines: mesosctl unlock")

    def _hang_up(self, host: str) -> None:
        connection = self._connections.pop(host, None)
        if connection:
            connection.close()

    def _tell(self, message: Callable[[], None]) -> None:
        with self._told:
            message()
