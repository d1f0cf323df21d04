"""How members join and leave the ZooKeeper ensemble: who is restarted when, and what happens if a server fails."""

from collections.abc import Callable, Collection, Sequence
from typing import cast

import pytest

from mesosctl.engine.run import ApplyingRun
from mesosctl.facts import Facts
from mesosctl.model import Cluster, Host
from mesosctl.model.report import Action, HostFailure, HostReport, Report, Result, StageResult, Status
from mesosctl.operations.parts import ensemble
from mesosctl.resources.program import APPLY, Mode
from mesosctl.resources.reader import ResultReader
from mesosctl.resources.types import File, Resource, Service, ServiceRemoved
from mesosctl.tasks.zookeeper.members import plan_changes
from tests.unit.components.ensembles import NEW, member, with_others


class Servers:
    """Stands for a run over servers that do what they are told. `done` has who was started and stopped, in order."""

    def __init__(self, cluster: Cluster, leader: int, members: list[int], broken: Collection[str] = ()) -> None:
        self.cluster = cluster
        self.hosts = list(cluster.hosts)
        self.report = Report(run_id="r", cluster="c", action="a")
        self.report.hosts = {host.name: HostReport(host=host.name) for host in cluster.hosts}
        self.facts: dict[str, Facts] = dict.fromkeys(self.report.hosts, NEW)
        for number in members:
            self.facts[f"z{number}"] = member(number, members, "leader" if number == leader else "follower")
        self.done: list[str] = []
        self._broken = broken

    @property
    def alive(self) -> list[Host]:
        return [host for host in self.hosts if self.is_alive(host.name)]

    def is_alive(self, name: str) -> bool:
        return not self.report.hosts[name].failure

    def stage_report(self, host: Host, stage: str) -> StageResult:
        return StageResult(stage=stage)

    def on_hosts(self, stage: str, hosts: Sequence[Host], work: Callable[[Host], None], *, shown: bool = True) -> None:
        for host in hosts:
            work(host)

    def apply(self, host: Host, stage: str, resources: Sequence[Resource], mode: Mode, *, unlock: bool) -> None:
        for item in resources:
            if isinstance(item, ServiceRemoved):
                self.done.append(f"stop {host.name}")
                self.facts[host.name] = NEW
            elif isinstance(item, Service) and self._restarts(host, resources):
                self.done.append(host.name)
                if host.name in self._broken:
                    self.report.hosts[host.name].failure = HostFailure(cause="resource", message="it does not start")
                    return
                self._elect(host.name, self._members(resources))

    def dry_run(self, host: Host, resources: Sequence[Resource], *, only_restarts: bool) -> ResultReader:
        reader = ResultReader(resources, "n", mask=str)
        its = self.facts[host.name].zookeeper
        for index, item in enumerate(resources):
            if isinstance(item, Service):
                due = self._restarts(host, resources)
                reader.results[index] = Result(
                    resource=item.id,
                    status=Status.PENDING if due else Status.OK,
                    actions=frozenset([Action.RESTART] * due),
                )
                reader.members[index] = its.mode if its.serves else ""
        return reader

    def facts_of(self, hosts: Sequence[Host]) -> dict[str, Facts]:
        return {}

    def _members(self, resources: Sequence[Resource]) -> list[int]:
        text = next(
            (item.content for item in resources if isinstance(item, File) and item.path.endswith("zoo.cfg")), ""
        )
        return [int(line[7]) for line in str(text).splitlines() if line.startswith("server.")]

    def _restarts(self, host: Host, resources: Sequence[Resource]) -> bool:
        wanted = self._members(resources)
        return not wanted or sorted(self.facts[host.name].zookeeper.peers) != wanted

    def _elect(self, name: str, members: list[int]) -> None:
        """The server restarts; if it led, another one does so now."""
        its = self.facts[name].zookeeper
        ensemble = members or sorted(its.peers)
        others = [each for each in self.facts if each != name and self.facts[each].zookeeper.serves]
        if its.mode == "leader" and others:
            facts = self.facts[others[0]].zookeeper
            self.facts[others[0]] = member(int(others[0][1]), sorted(facts.peers), "leader")
        self.facts[name] = member(int(name[1]), ensemble, "follower" if others else "leader")


def change(old: list[int], new: list[int], leader: int, broken: Collection[str] = ()) -> tuple[list[str], list[str]]:
    """Who was started or stopped, and the members afterwards."""
    declared = with_others(new, *sorted(set(old) - set(new)))
    run = Servers(declared, leader, old, broken)
    found = ensemble.change_members(cast(ApplyingRun, run), declared, plan_changes(declared, run.facts), APPLY)
    assert run.cluster is declared
    return run.done, [host.name for host in found.hosts if host.zookeeper_id]


def test_a_new_server_starts_first_and_the_leader_restarts_last() -> None:
    assert change([1, 2, 3], [1, 2, 3, 4], 1) == (["z4", "z2", "z3", "z1"], ["z1", "z2", "z3", "z4"])


def test_a_server_is_stopped_once_the_others_do_without_it() -> None:
    assert change([1, 2, 3, 4], [1, 2, 3], 2) == (["z1", "z3", "z2", "stop z4"], ["z1", "z2", "z3"])


def test_the_third_of_three_servers_leaves_first() -> None:
    """Each of the others needs the other one, so none may miss a write."""
    assert change([1, 2, 3], [1, 2], 1) == (["stop z3", "z2", "z1"], ["z1", "z2"])


def test_a_leader_hands_over_before_it_leaves() -> None:
    assert change([1, 2, 3, 4], [1, 2, 3], 4)[0] == ["z4", "z2", "z3", "z1", "stop z4"]


@pytest.mark.parametrize(("broken", "done"), [("z2", ["z2"]), ("z3", ["z2", "z1", "z3"])])
def test_the_others_are_left_alone_if_a_new_server_fails(broken: str, done: list[str]) -> None:
    expected = ["z1"] if broken == "z2" else ["z1", "z2"]
    assert change([1], [1, 2, 3], 1, [broken]) == (done, expected)
