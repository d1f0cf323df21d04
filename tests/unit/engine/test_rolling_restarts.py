"""In which order a stage takes hosts through it, if some of them restart a service."""

from collections.abc import Callable, Mapping, Sequence
from dataclasses import replace
from pathlib import Path
from typing import Any, cast

import pytest

from mesosctl.engine.rolling import split_into_batches
from mesosctl.engine.run import ApplyingRun, AppWatch
from mesosctl.engine.stage import StageRun
from mesosctl.model import Cluster, Host, Role
from mesosctl.model.report import Action, HostFailure, HostReport, Report, Result, StageResult, Status
from mesosctl.resources.program import APPLY, Mode
from mesosctl.resources.reader import ResultReader
from mesosctl.resources.types import AroundRestart, Command, File, Obstacle, Resource, Service

REVERT = Mode(write=True, revert=True)
FILE = File(path="/etc/proxy", content="", notify=("docker",))
READY = Obstacle(name="Docker is not responding", check="true", apply="false")
KEEP = AroundRestart(name="keep", check="true", apply="true")
DOCKER = Service(name="docker", only_if_installed=True)
SETTINGS = Command(name="service settings", check="false", apply="true", restarts="docker")
AGENT = Service(name="mesos-agent")


class Played:
    """Stands for a run. `turns` has the hosts that worked side by side, and the resources that they reached."""

    def __init__(self, hosts: int, *, broken: Sequence[str] = (), ill: Sequence[str] = (), idle: Sequence[str] = ()):
        members = tuple(Host(name=f"a{n}", address=f"10.0.0.{n}", roles=frozenset({Role.AGENT})) for n in range(hosts))
        self.cluster = Cluster(name="c", path=Path("i"), state_dir=Path("s"), hosts=members)
        self.report = Report(run_id="r", cluster="c", action="a")
        self.report.hosts = {host.name: HostReport(host=host.name) for host in members}
        self.turns: list[tuple[list[str], list[str]]] = []
        self.watch_apps: AppWatch | None = None
        self._broken, self._ill, self._idle = broken, ill, idle

    @property
    def alive(self) -> list[Host]:
        return [host for host in self.cluster.hosts if self.is_alive(host.name)]

    @property
    def failures(self) -> dict[str, str]:
        return {name: host.failure.cause for name, host in self.report.hosts.items() if host.failure}

    def is_alive(self, name: str) -> bool:
        return not self.report.hosts[name].failure

    def fail(self, host: Host, stage: str, failure: HostFailure) -> None:
        self.report.hosts[host.name].failure = failure

    def stage_report(self, host: Host, stage: str) -> StageResult:
        return StageResult(stage=stage)

    def on_hosts(self, stage: str, hosts: Sequence[Host], work: Callable[[Host], None], *, shown: bool = True) -> None:
        if shown and hosts:
            self.turns.append(([host.name for host in hosts], []))
        for host in hosts:
            work(host)

    def apply(self, host: Host, stage: str, resources: Sequence[Resource], mode: Mode, *, unlock: bool) -> None:
        self.turns[-1][1][:] = [f"{'undo ' if mode.revert else ''}{item.id}" for item in resources]
        if host.name in self._broken and any(isinstance(item, Service) or item is SETTINGS for item in resources):
            self.fail(host, stage, HostFailure(cause="resource", message="it does not start"))

    def dry_run(self, host: Host, resources: Sequence[Resource], *, only_restarts: bool) -> ResultReader:
        reader = ResultReader(resources, "n", mask=str)
        for index, item in enumerate(resources):
            due = host.name not in self._idle and (isinstance(item, Service) or item in (KEEP, SETTINGS))
            status = Status.PENDING if due or (item is READY and host.name in self._ill) else Status.OK
            reader.results[index] = Result(resource=item.id, status=status, actions=frozenset([Action.RESTART] * due))
        return reader

    def take(self, resources: Sequence[Resource], mode: Mode = APPLY, **how: bool) -> list[list[str]]:
        """The hosts of each turn in which a service could restart."""
        each: Mapping[str, Sequence[Resource]] = {host.name: resources for host in self.cluster.hosts}
        StageRun(run=cast(ApplyingRun, self), name="s", resources=each, mode=mode, is_last=True).apply(**cast(Any, how))
        return [hosts for hosts, done in self.turns if any(item.startswith("service") for item in done)]


@pytest.mark.parametrize(
    ("others", "sizes"), [(0, []), (1, [1]), (4, [1] * 4), (10, [1] * 10), (11, [2] * 5 + [1]), (299, [30] * 9 + [29])]
)
def test_a_tenth_of_the_hosts_at_a_time(others: int, sizes: list[int]) -> None:
    names = [f"a{n}" for n in range(others)]
    found = split_into_batches(names)
    assert [len(batch) for batch in found] == sizes
    assert [name for batch in found for name in batch] == names


@pytest.mark.parametrize("mode", [APPLY, REVERT])
def test_no_two_agents_restart_docker_at_once(mode: Mode) -> None:
    run = Played(4)
    assert run.take([FILE, READY, KEEP, DOCKER], mode) == [["a0"], ["a1"], ["a2"], ["a3"]]
    files, first, *_ = run.turns
    assert files == (["a0", "a1", "a2", "a3"], [f"{'undo ' if mode.revert else ''}file /etc/proxy"])
    assert first[1] == [READY.id, KEEP.id, DOCKER.id], "the restart is the same in both directions"


def test_hosts_without_a_restart_do_not_wait() -> None:
    assert Played(4, idle=["a0", "a2"]).take([FILE, DOCKER]) == [["a0", "a1", "a2"], ["a3"]]


def test_the_first_failure_ends_the_restarts_and_is_named() -> None:
    run = Played(5, broken=["a1"])
    assert run.take([FILE, DOCKER]) == [["a0"], ["a1"]]
    assert run.failures == {"a1": "resource", "a2": "held-back", "a3": "held-back", "a4": "held-back"}
    failure = run.report.hosts["a4"].failure
    assert failure
    assert "a1 did not start" in failure.message


def test_a_host_that_a_restart_would_harm_is_skipped() -> None:
    run = Played(3, ill=["a0"])
    assert run.take([FILE, READY, DOCKER]) == [["a1"], ["a2"]]
    assert run.failures == {"a0": "restart-unsafe"}


def test_a_restart_that_ends_tasks_takes_one_host_at_a_time_until_apps_fail() -> None:
    def watch(run: ApplyingRun, host: Host, restart: Callable[[], None]) -> HostFailure | None:
        restart()
        return HostFailure(cause="apps-not-ready", message="", fix="") if host.name == "a28" else None

    run = Played(30, idle=["a0", "a1"])
    run.watch_apps = watch
    turns = run.take([FILE, replace(DOCKER, ends_tasks=True)])
    assert turns == [["a0", "a1"], *([f"a{n}"] for n in range(2, 29))]
    assert run.failures == {"a28": "apps-not-ready", "a29": "held-back"}


def test_agents_follow_the_first_in_batches() -> None:
    assert Played(3).take([AGENT], canary=True) == [["a0"], ["a1"], ["a2"]]


@pytest.mark.parametrize("revert", [False, True])
def test_a_plan_shows_everything_in_one_go(revert: bool) -> None:
    run = Played(3)
    assert run.take([FILE, KEEP, DOCKER], Mode(write=False, revert=revert)) == [["a0", "a1", "a2"]]
    assert run.turns[-1][1][-2:] == [KEEP.id, DOCKER.id]


def test_a_command_that_restarts_docker_takes_one_host_at_a_time() -> None:
    assert Played(30, idle=["a0", "a1"]).take([SETTINGS]) == [["a0", "a1"], *([f"a{n}"] for n in range(2, 30))]


def test_a_host_whose_command_has_not_run_is_not_warned_of_new_files() -> None:
    run = Played(2, broken=["a0"])
    assert run.take([SETTINGS]) == [["a0"]]
    failure = run.report.hosts["a1"].failure
    assert failure
    assert (failure.cause, failure.fix) == ("held-back", "fix the failure of a0, and run this again")
