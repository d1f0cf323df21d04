"""A fake cluster on which one chosen remote call fails, and which records what a command deletes, stops or restarts."""

import copy
import re
import shutil
from collections import Counter
from dataclasses import replace
from pathlib import Path
from types import SimpleNamespace
from typing import NamedTuple
from unittest.mock import Mock

from mesosctl.operations.regressions import launches
from mesosctl.resources.types import Directory, File
from mesosctl.transport import TransportError
from tests.helpers.toolkit.fake_hosts import FakeHosts
from tests.helpers.toolkit.fake_services import FakeServices
from tests.unit.cli import command_line

CAUSES = ("connection-lost", "error", "timeout")


class Call(NamedTuple):
    """Hosts work in parallel, so the calls are numbered for each host and kind."""

    host: str
    kind: str
    number: int


class Failure(NamedTuple):
    call: Call
    cause: str
    lasts: bool
    """Whether the host's later calls of that kind fail too."""


class Outcome(NamedTuple):
    code: int
    output: str
    calls: list[Call]
    effects: set[tuple[str, str]]
    """Each host and resource that has changed, except for written files and folders."""

    @property
    def warnings(self):
        return set(re.findall(r"(?im)^\W*((?:warning|note):.*|.*could not be reached.*)", self.output))


class FailingCalls(FakeServices):
    def __init__(self, monkeypatch):
        self._failure, self._counts, self._effects = None, Counter(), set()
        gather, adding, connect = FakeHosts._gather, FakeHosts._adding, FakeHosts._connect

        def connect_failing(hosts, host):
            connection = connect(hosts, host)
            connection.run = self.intercept("script", connection.run, lambda *_: host.name)
            connection.open_tcp_channel = Mock(side_effect=ConnectionRefusedError)
            return connection

        monkeypatch.setattr("mesosctl.transport.pool._Login.close_if_dead", lambda *_: None)  # depends on the time
        monkeypatch.setattr(FakeHosts, "_connect", connect_failing)
        monkeypatch.setattr(FakeHosts, "_gather", self.intercept("facts", gather, lambda *args: args[2].name))
        monkeypatch.setattr(FakeHosts, "_adding", lambda hosts, kind: self.intercept(kind, adding(hosts, kind)))
        super().__init__(monkeypatch)
        monkeypatch.setattr(launches, "fetch_last_statuses", self.intercept("tasks", launches.fetch_last_statuses))

    def intercept(self, kind, function, get_host=lambda _, host, *rest: host.name):
        """Return a function that counts as a remote call, and raises TransportError if it is to fail."""

        def call(*args, **options):
            if self._count_call(get_host(*args), kind):
                raise TransportError("failed", "injected error", host=get_host(*args))
            return function(*args, **options)

        return call

    def save(self, folder):
        """Return a function that takes the cluster and the control machine back to their present state."""
        shutil.copytree(Path.cwd(), folder, dirs_exist_ok=True)
        hosts = {name: replace(host, resources=dict(host.resources)) for name, host in self.hosts.items()}
        state = {name: copy.copy(getattr(self, name)) for name in ("settings", "dirty", "tasks", "_starts")}

        def restore():
            shutil.rmtree("state")
            shutil.copytree(folder, Path.cwd(), dirs_exist_ok=True)
            self.hosts.update({name: replace(host, resources=dict(host.resources)) for name, host in hosts.items()})
            vars(self).update({name: copy.copy(value) for name, value in state.items()})

        return restore

    def run(self, line, failure=None):
        self._failure, self._counts, self._effects = failure, Counter(), set()
        for host in self.hosts.values():
            host.lock = ""  # a real host lets the same control machine take its lock over
        done = command_line.run(*line.split())
        calls = [Call(*key, number) for key, count in sorted(self._counts.items()) for number in range(count)]
        return Outcome(done.returncode, done.stdout + done.stderr, calls, self._effects)

    def _count_call(self, host, kind):
        """Raise TransportError if this call loses its connection or times out. Return whether it gets an error."""
        number, failure = self._counts[host, kind], self._failure
        self._counts[host, kind] += 1
        if not failure or failure.call[:2] != (host, kind):
            return False
        fails = number >= failure.call.number if failure.lasts else number == failure.call.number
        if fails and failure.cause != "error":
            raise TransportError(failure.cause, f"injected {failure.cause}", host=host)
        return fails

    def _make_program(self, name, resources, mode, **options):
        program = super()._make_program(name, resources, mode, **options)
        run = self.intercept("write" if mode.write else "dry run", program.run, lambda _: name)
        return SimpleNamespace(reader=program.reader, run=run)

    def _apply(self, name, resource, mode, dirty):
        for line in super()._apply(name, resource, mode, dirty):
            if line.startswith("changed") and (mode.revert or not isinstance(resource, File | Directory)):
                self._effects.add((name, resource.id))
            yield line

    def _query(self, run, host, script, make_collector, *, timeout):
        if not self._count_call(host.name, "query"):
            return super()._query(run, host, script, make_collector, timeout=timeout)

        # The script reaches its end, but the programs that it asks print nothing.
        values = make_collector("N")
        for service in self.hosts[host.name].facts.enabled if "show_units" in script else ():
            values.add_line(f"N unit {service} ")
        return values

    def _ask(self, run, host, program, answer_of, *, timeout):
        if self._count_call(host.name, "apps"):
            return answer_of("N")
        return super()._ask(run, host, program, answer_of, timeout=timeout)

    def _launch(self, *args):
        try:
            return self.intercept("launch", super()._launch)(*args)
        except TransportError as error:
            return launches.LaunchResult(failure=error.what, has_answer=False)
