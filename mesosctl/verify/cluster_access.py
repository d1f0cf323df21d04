"""Everything that the acceptance tests ask of the cluster over SSH.

`mesosctl verify` runs its tests in forked processes, which cannot use the SSH connections of the main process. To log
in to each host only once, the main process keeps the only `ClusterAccess`, and the other processes call its methods
through a pipe (`process_pool.py`). The arguments and results of the methods can therefore be pickled. In a user's own
pytest run, the fixtures call the methods directly.
"""

import threading
from collections.abc import Callable, Mapping, Sequence
from concurrent.futures import Future, ThreadPoolExecutor
from contextlib import closing
from typing import Any, NamedTuple

from mesosctl.facts import Facts
from mesosctl.inspection.probes.agent_probes import AgentProbe, probe_agents
from mesosctl.model import Cluster, Host, Role
from mesosctl.support.background import run_in_background
from mesosctl.transport import TransportError
from mesosctl.transport.pool import open_transport
from mesosctl.verify.commands import CommandOutput, run_together
from mesosctl.verify.managed_files import FileComparison, compare_managed_files
from mesosctl.verify.proxy_results import ProxyResult, run_proxy_test


class Command(NamedTuple):
    host: str
    text: str


class ConnectionFailure(NamedTuple):
    """A TransportError in a form that can be sent to another process."""

    cause: str
    what: str
    host: str
    fix: str | None

    @classmethod
    def from_error(cls, error: TransportError) -> ConnectionFailure:
        return cls(error.cause, error.what, error.host, error.fix)

    def to_error(self) -> TransportError:
        return TransportError(self.cause, self.what, host=self.host, fix=self.fix)


class ClusterAccess:
    """Runs commands on a cluster's hosts, compares their managed files, tests the proxy, and probes the agents.

    Threads may share it.
    """

    def __init__(self, cluster: Cluster, *, parallel: int) -> None:
        self._cluster = cluster
        self._parallel = parallel
        self._transport = open_transport(cluster)
        self._failed_logins: dict[str, ConnectionFailure] = {}
        """Why a host could not be reached. Such a host is not tried again for every test."""
        self._lock = threading.Lock()
        self._started: dict[str, Future[Any]] = {}
        """The work that is done only once, by its name."""

    def log_in(self, host: str) -> ConnectionFailure | None:
        """Log in to a host unless that has been done, and return the failure if there is one."""
        if host not in self._failed_logins:
            try:
                self._transport.connect(self._cluster.host(host)).close()
            except TransportError as error:
                self._failed_logins[host] = ConnectionFailure.from_error(error)
        return self._failed_logins.get(host)

    def run_commands(self, commands: Sequence[Command]) -> dict[Command, CommandOutput | ConnectionFailure]:
        """Run all commands at the same time, with one round trip to each host, and return their results."""
        by_host: dict[str, list[Command]] = {}
        for command in commands:
            by_host.setdefault(command.host, []).append(command)

        results: dict[Command, CommandOutput | ConnectionFailure] = {}
        with ThreadPoolExecutor(min(self._parallel, len(by_host))) as pool:
            try:
                for host_results in pool.map(self._run_on_host, by_host, by_host.values()):
                    results.update(host_results)
            except BaseException:
                # Leaving the pool waits for its threads, so they have to be stopped first.
                self.interrupt()
                raise
        return results

    def _run_on_host(self, host: str, commands: list[Command]) -> Mapping[Command, CommandOutput | ConnectionFailure]:
        if failure := self.log_in(host):
            return dict.fromkeys(commands, failure)

        try:
            with closing(self._transport.connect(self._cluster.host(host))) as connection:
                outputs = run_together(connection, host, [command.text for command in commands])
        except TransportError as error:
            return dict.fromkeys(commands, ConnectionFailure.from_error(error))
        return dict(zip(commands, outputs, strict=True))

    def start_comparing_files(
        self, hosts: Sequence[Host], known_facts: Mapping[str, Facts] | None = None
    ) -> Future[dict[str, FileComparison]]:
        """Begin to compare the managed files of these hosts in the background, unless a comparison has begun."""
        return self._start_once(
            "files",
            lambda: compare_managed_files(self._cluster, hosts, parallel=self._parallel, known_facts=known_facts),
        )

    def get_file_comparison(self, host: str) -> FileComparison:
        """Wait for the comparison that `start_comparing_files` has begun, and return one host's result."""
        comparison: FileComparison = self._started["files"].result()[host]
        return comparison

    def start_testing_proxy(self, hosts: Sequence[str]) -> Future[dict[str, ProxyResult]]:
        """Begin to test the proxy from the hosts with these names in the background, unless a test has begun."""

        def run_test() -> dict[str, ProxyResult]:
            return run_proxy_test(self._cluster, list(map(self._cluster.host, hosts)), parallel=self._parallel)

        return self._start_once("proxy", run_test)

    def get_proxy_result(self, host: str, all_hosts: Sequence[str]) -> ProxyResult:
        """Return one host's result of the proxy test. If no test has begun, run it from `all_hosts`."""
        return self.start_testing_proxy(all_hosts).result()[host]

    def start_probing_agents(self) -> Future[list[AgentProbe]]:
        """Begin to launch a test task on each agent in the background, unless that has begun."""
        agents, masters, marathons = map(self._cluster.with_role, (Role.AGENT, Role.MASTER, Role.MARATHON))
        return self._start_once("probes", lambda: probe_agents(self._cluster, agents, masters, marathons))

    def get_agent_probes(self) -> list[AgentProbe]:
        return self.start_probing_agents().result()

    def _start_once[Result](self, name: str, work: Callable[[], Result]) -> Future[Result]:
        with self._lock:
            if name not in self._started:
                self._started[name] = run_in_background(work)
            return self._started[name]

    def interrupt(self) -> None:
        """Make all running and later calls fail at once."""
        self._transport.interrupt()

    def close(self) -> None:
        self._transport.close()
