"""A run: a set of hosts, and the programs that check and change them.

Hosts work in parallel, in a sliding window. A host that fails drops out, and the others continue. `Run` keeps a
connection per host from its first program to its last, collects the report, and takes the lock of every host that it
may write to.

    with Run(cluster, transport, action="bootstrap", lock=lock, final=True) as run:
        run.gather()                             # the facts of all hosts
        run.on_hosts(stage, run.alive, work)     # `work` gets a host, and calls `run.look` or `run.apply`
    run.report

An operation makes several runs. The first, its survey, only gathers facts. The others `follow` it, and so need not
connect or gather again.
"""

from __future__ import annotations

import time
from collections import Counter
from collections.abc import Callable, Collection, Iterator, Sequence
from concurrent.futures import ThreadPoolExecutor, as_completed
from contextlib import AbstractContextManager, contextmanager, nullcontext, suppress
from functools import partial
from types import TracebackType
from typing import BinaryIO

from mesosctl.engine import upload
from mesosctl.engine.failure_causes import failure_of
from mesosctl.engine.gather import gather
from mesosctl.engine.host_program import Execute, HostProgram
from mesosctl.engine.listener import SerialListener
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
from mesosctl.resources.types import Resource, Service, ServiceRemoved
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
        self.options = options or Options()
        self.mask = Mask(cluster)
        self.watch_apps: AppWatch | None = None

        self.facts: dict[str, Facts] = {}
        self.report = Report(run_id=lock.on_host.run if lock else new_run_id(), cluster=cluster.name, action=action)
        self.report.hosts = {host.name: HostReport(host=host.name) for host in self.hosts}
        self.writes: Counter[str] = Counter()
        """How many programs may have changed each host."""
        self.service_changes = 0
        """How often a service of any host was changed, or has failed."""

        self._listener = SerialListener(listener or Silent())
        self._lock = lock
        self._final = final
        self._survey: Run | None = None
        self._connections: dict[str, Connection] = {}
        self._pending_restarts: dict[str, frozenset[str]] = {}
        """In a dry run, the services of each host that the stages so far would restart."""
        self._started = time.monotonic()

    def __enter__(self) -> Run:
        return self

    def __exit__(
        self, kind: type[BaseException] | None, error: BaseException | None, trace: TracebackType | None
    ) -> None:
        self.close()

    def close(self) -> None:
        try:
            # After Ctrl-C a host's program may still be at work. It releases the lock itself when it ends.
            if self._lock and self._final and not self.report.interrupted:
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

    def on_hosts(self, stage: str, hosts: Sequence[Host], work: Callable[[Host], None], *, told: bool = True) -> None:
        """Call `work` for each host in a sliding window of `options.parallel` threads.

        A TransportError of `work` drops the host from the run. Ctrl-C interrupts running work and cancels the rest;
        KeyboardInterrupt is raised once all threads have ended. Unless `told`, the stage is neither shown nor timed.
        """
        if not hosts:
            return
        if told:
            self._listener.stage_started(stage, [host.name for host in hosts])

        with ThreadPoolExecutor(min(self.options.parallel, len(hosts)), thread_name_prefix="host") as pool:
            futures = {pool.submit(self._work_on, host, stage, work, told=told) for host in hosts}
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

        changed_host_keys.join_failures(self.report)

    def _work_on(self, host: Host, stage: str, work: Callable[[Host], None], *, told: bool) -> None:
        """One host's part of `on_hosts`, in its own thread."""
        started = time.monotonic()
        if told:
            self._listener.host_started(host.name, stage)

        failure = None
        try:
            work(host)
        except TransportError as error:
            failure = failure_of(error, self.mask)
            self.report.hosts[host.name].failure = failure
            self._hang_up(host.name)

        if told:
            self.at(host, stage).seconds += time.monotonic() - started
            self._listener.host_finished(host.name, stage, failure)

    # Facts

    def gather(self, *, deep: bool = False, prerequisites: bool = True, unlocked: Collection[str] = ()) -> None:
        """Fill `facts` for every host that can be reached. A run that writes locks them, except the `unlocked`.

        Raises RefusedError, before anything is changed, if another run has the lock of a host.
        """
        lock_holders: dict[str, Holder] = {}

        def gather_one(host: Host) -> None:
            execute, awaited = partial(self._execute, host), partial(self._show_awaited_lock, host)
            try:
                with self._locking(host, writes=host.name not in unlocked) as lock:
                    self.facts[host.name] = gather(
                        self.cluster, host, execute, lock=lock, deep=deep, prerequisites=prerequisites, awaited=awaited
                    )
            except LockedError as error:
                lock_holders[host.name] = error.holder
                raise

        if self._survey and not deep:
            self._take_facts_from(self._survey)
        hosts_to_ask = [host for host in self.alive if deep or not self._is_surveyed(host)]
        self.on_hosts(FACTS_STAGE, hosts_to_ask, gather_one)
        self.report.seconds = time.monotonic() - self._started

        if lock_holders and self._lock:
            in_order = {host.name: lock_holders[host.name] for host in self.hosts if host.name in lock_holders}
            raise locked_out(in_order, self._lock.on_host.control_machine)

    def _is_surveyed(self, host: Host) -> bool:
        """Whether the survey has the host's facts, and its lock if this run needs that."""
        has_facts = self._survey is not None and host.name in self._survey.facts
        lacks_lock = self._lock is not None and host.name not in self._lock.held
        return has_facts and not lacks_lock

    def _take_facts_from(self, survey: Run) -> None:
        """Report the survey's facts and failures as if this run had asked the hosts."""
        hosts = [host for host in self.alive if self._is_surveyed(host) or host.name in survey.report.failures]
        if hosts:
            self._listener.stage_started(FACTS_STAGE, [host.name for host in hosts])

        for host in hosts:
            surveyed = survey.report.hosts[host.name]
            self.at(host, FACTS_STAGE).seconds = sum(stage.seconds for stage in surveyed.stages)
            self.report.hosts[host.name].failure = surveyed.failure
            if not surveyed.failure:
                self.facts[host.name] = survey.facts[host.name]

            self._listener.host_started(host.name, FACTS_STAGE)
            self._listener.host_finished(host.name, FACTS_STAGE, surveyed.failure)

    def gather_extra(self, extra: Extra, add: Callable[[Cluster, Host, Facts, Execute], Facts]) -> None:
        """Add an extra to the facts of the hosts that lack it. The survey keeps it for the runs that follow."""

        def add_to(host: Host) -> None:
            self.facts[host.name] = add(self.cluster, host, self.facts[host.name], partial(self._execute, host))
            if self._survey and host.name in self._survey.facts:
                self._survey.facts[host.name] = self.facts[host.name]

        lacking = [host for host in self.alive if not extra.is_in(self.facts[host.name])]
        self.on_hosts(FACTS_STAGE, lacking, add_to, told=False)

    def facts_of(self, hosts: Sequence[Host]) -> dict[str, Facts]:
        """The present facts of any hosts; those that cannot be reached are missing."""
        # This run may have changed its own hosts, so the survey answers only for the others.
        still_current = self._survey.report.hosts.keys() - self.report.hosts if self._survey else set()
        surveyed = self._survey.facts if self._survey else {}
        facts = {
            host.name: surveyed[host.name] for host in hosts if host.name in still_current and host.name in surveyed
        }

        def gather_one(host: Host) -> None:
            with suppress(TransportError):
                facts[host.name] = gather(self.cluster, host, partial(self._execute, host))

        self.on_hosts(FACTS_STAGE, [host for host in hosts if host.name not in still_current], gather_one, told=False)
        return facts

    # Programs on one host

    def apply(self, host: Host, stage: str, resources: Sequence[Resource], mode: Mode, *, unlock: bool) -> None:
        """Apply the resources of a stage to a host, and report their results.

        With `unlock` a final run releases the host's lock at the end. Raises TransportError.
        """
        unlock = unlock and self._final
        results = self.at(host, stage).results

        def started(index: int, wait: str) -> None:
            step = f"{resources[index].id}: {wait}" if wait else resources[index].id
            self._listener.resource_started(host.name, stage, step)

        def finished(index: int, result: Result) -> None:
            results.append(result)
            self._listener.result(host.name, stage, result)
            self._track_services(host, resources[index], result, mode)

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
                dirty=self._pending_restarts.get(host.name, frozenset()),
                started=started,
                finished=finished,
                awaited=partial(self._show_awaited_lock, host),
            )
            try:
                reader = program.run(partial(self._execute, host))
            finally:
                results.extend(program.reader.skipped())

        # The next program needs a fresh login, because this one may have changed what a login gets, such as its limits.
        has_changed = any(result.status is Status.CHANGED for result in reader.results.values())
        if has_changed:
            self.connection(host).log_out()
        self.add_results(host, stage, (), reader.notes)

    def _track_services(self, host: Host, resource: Resource, result: Result, mode: Mode) -> None:
        if result.status is Status.PENDING:
            # A dry run leaves no mark on the host, so its later stages have to be told what would restart.
            earlier = self._pending_restarts.get(host.name, frozenset())
            self._pending_restarts[host.name] = earlier.union(resource.notified(revert=mode.revert))

        is_service = isinstance(resource, Service | ServiceRemoved)
        if is_service and result.status in (Status.CHANGED, Status.FAILED):
            self.service_changes += 1

    def _upload(self, host: Host, stage: str, resources: Sequence[Resource]) -> None:
        def put(source: BinaryIO, path: str) -> None:
            self.connection(host).put(source, path, timeout=self.options.host_timeout)

        show_step = partial(self._listener.resource_started, host.name, stage)
        upload.send(resources, self.facts.get(host.name), put, show_step)

    def look(
        self, host: Host, stage: str, resources: Sequence[Resource], mode: Mode, dirty: frozenset[str]
    ) -> tuple[ResultReader, TransportError | None]:
        """Check the resources of several stages. Returns the answer as far as it came, and why it ended early.

        The time counts for `stage`, the first of them. For `dirty` see `compile_program`.
        """
        self._listener.host_started(host.name, stage)
        started = time.monotonic()
        timeout = self.options.step_timeout

        reader = ResultReader(resources, "", mask=self.mask)  # stays empty if the host cannot be reached or locked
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
            return reader, error
        finally:
            self.at(host, stage).seconds += time.monotonic() - started
        return reader, None

    def dry_run(self, host: Host, resources: Sequence[Resource], mode: Mode = PLAN) -> ResultReader:
        """What a host would change, without a trace in the report. Any host of the cluster. Raises TransportError."""
        program = HostProgram(host.name, resources, mode, mask=self.mask, step_timeout=self.options.step_timeout)
        return program.run(partial(self._execute, host))

    # The report

    def at(self, host: Host, stage: str) -> StageResult:
        """The report of the stage that a host has reached."""
        stages = self.report.hosts[host.name].stages
        if not stages or stages[-1].stage != stage:
            stages.append(StageResult(stage=stage))
        return stages[-1]

    def add_results(self, host: Host, stage: str, results: Sequence[Result], notes: Sequence[str]) -> None:
        """Add to the report of a host, and tell the listener."""
        self.at(host, stage).results.extend(results)
        self._listener.results(host.name, stage, results)

        report = self.report.hosts[host.name]
        report.notes += [note for note in notes if note not in report.notes]

    def fail(self, host: Host, stage: str, failure: HostFailure) -> None:
        """Drop a host from the run."""
        self.report.hosts[host.name].failure = failure
        self._listener.host_finished(host.name, stage, failure)

    @contextmanager
    def waiting(self, host: Host, what: str) -> Iterator[None]:
        """Show what the run waits for on behalf of a host."""
        stage = self.report.hosts[host.name].stages[-1].stage
        self._listener.resource_started(host.name, stage, f"waiting for {what}")
        yield
        self._listener.host_finished(host.name, stage, None)

    # The other runs of the operation

    def follow(self, survey: Run) -> None:
        """Use the facts and connections of a run on the same transport. Nothing may have changed since it gathered."""
        self._survey = survey
        self._connections = survey._connections
        self._started -= survey.report.seconds  # the operator has waited for the survey too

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

    # Connections

    def connection(self, host: Host) -> Connection:
        """The host's connection, opened on first use."""
        if host.name not in self._connections:
            self._connections[host.name] = self.transport.connect(host)
        return self._connections[host.name]

    def _execute(self, host: Host, program: str, on_line: Callable[[str], None]) -> None:
        self.connection(host).run(program, on_line, timeout=self.options.host_timeout)

    def _hang_up(self, host: str) -> None:
        connection = self._connections.pop(host, None)
        if connection:
            connection.close()

    # The locks of the hosts

    def _locking(self, host: Host, *, writes: bool, unlock: bool = False) -> AbstractContextManager[Lock | None]:
        """The lock that a program has to take or renew on its host; None if it needs none."""
        if not self._lock or not writes:
            return nullcontext()

        self.connection(host)  # a host that cannot be reached gets no lock to release
        return self._lock.during(host, unlock=unlock)

    def _show_awaited_lock(self, host: Host, holder: str) -> None:
        if self._lock:
            with self._listener.turn:
                self._lock.awaiting(host, holder)

    def _unlock_hosts(self, lock: ClusterLock) -> None:
        """Release the locks that no last program has released, such as those of hosts that have failed."""
        unreachable: set[str] = set()

        def unlock_one(host: Host) -> None:
            try:
                self._unlock(host, lock)
            except TransportError:
                unreachable.add(host.name)
            del lock.hosts[host.name]
            lock.held.discard(host.name)

        locked = [host for host in self.hosts if host.name in lock.hosts]
        self.on_hosts("unlock", locked, unlock_one, told=False)

        if unreachable:
            names = host_list((host.name for host in locked if host.name in unreachable), 60)
            lock.warn(f"{names} could not be reached, and may still be locked for other machines: mesosctl unlock")

    def _unlock(self, host: Host, lock: ClusterLock) -> None:
        execute = partial(self.connection(host).run, timeout=UNLOCK_TIMEOUT)
        answer = answer_to([release_program(lock.on_host.run)], host.name, execute, PrintedValues)

        if holder := answer.first("held_by"):
            work = Holder.parse(holder).work
            with self._listener.turn:
                lock.warn(f"{host.name} is still working on {work}; its lock will be released when that ends")
