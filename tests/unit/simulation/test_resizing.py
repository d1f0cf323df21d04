"""A resident app grows on the real Marathon, master and agent, whichever of them is lost at whichever step."""

from __future__ import annotations

import json
from collections import Counter
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from typing import Any
from unittest import mock

import pytest
from msgspec.structs import replace

from mesosctl.runtime.agent.records import UnusableVolume
from mesosctl.runtime.marathon.core.offer_resources import size_of, volumes_by_id
from mesosctl.runtime.marathon.core.resizing import KEEP_SECONDS
from mesosctl.runtime.marathon.core.structs import Condition, VolumeRecord
from mesosctl.runtime.marathon.store import records
from mesosctl.runtime.master import accept_offers
from mesosctl.runtime.protocol.offers import Offer
from mesosctl.shared.marathon_model.volume_changes import defined_sizes
from tests.helpers.cases import sample_cases
from tests.unit.simulation import marathons
from tests.unit.simulation.agents import AgentProcess
from tests.unit.simulation.books import amounts
from tests.unit.simulation.small_cluster import Json, SmallCluster, small_cluster

_Type = Offer.Operation.Type


def database(sizes: dict[str, int], *, port: int = 10, **fields: Any) -> Json:
    volumes = [{"containerPath": path, "persistent": {"size": size}} for path, size in sizes.items()]
    ports = {"portDefinitions": [{"port": port}], "requirePorts": True}
    return {"id": "/db", "cmd": "run", "cpus": 2, "mem": 128, "container": {"volumes": volumes}, **ports, **fields}


SMALL = database({"data": 64})
LARGE = database({"data": 128, "logs": 32}, port=11, cpus=1, mem=256)
RESERVED_SMALL = {"cpus": 2, "mem": 128, "disk": 64, "ports": [10]}
RESERVED_LARGE = {"cpus": 1, "mem": 256, "disk": 160, "ports": [11]}
UNHEALTHY = {"healthChecks": [{"protocol": "COMMAND", "command": {"value": "x"}, "gracePeriodSeconds": 100000}]}
"""The simulated agent's checks never answer."""


class Trial:
    """Counts steps: Marathon's writes, accepts and kills, the master's operations and the agent's checkpoints."""

    def __init__(self, cluster: SmallCluster) -> None:
        self.cluster = cluster
        self.steps = 0
        self.faults: dict[int, Callable[[], None]] = {}
        self.operations: Counter[Offer.Operation.Type] = Counter()
        self.stored_ids: set[str] = set()

    def step(self) -> None:
        self.steps += 1
        if fault := self.faults.pop(self.steps, None):
            self.cluster.world.clock.after(0, fault)

    def accepted(self, _: object, offers: object, operations: list[Offer.Operation], seconds: float) -> None:
        self.operations.update(operation.type for operation in operations)
        assert not self.operations.keys() & {_Type.DESTROY, _Type.SHRINK_VOLUME}

    def checkpointed(self, _: object, before: Any, now: Any) -> None:
        assert self.stored_ids <= volumes_by_id(now).keys(), "the agent has lost a volume"
        self.stored_ids = set(volumes_by_id(now))

    def until(self, condition: Callable[[], object]) -> None:
        for _ in range(1500):
            self.cluster.world.clock.advance(1)
            if self.cluster.host.agent and condition():
                return
        raise AssertionError((self.cluster.marathon.diagnose_all(), self.reserved(), self.operations))

    def deploy(self, raw: Json, kind: str = "app") -> None:
        self.cluster.submit(kind, raw)
        self.until(lambda: not self.cluster.marathon.deployments)

    def cancel(self) -> None:
        self.cluster.marathon.cancel(*self.cluster.marathon.list_deployment_ids("/db"))
        self.until(lambda: not self.cluster.marathon.deployments)

    def reserved(self) -> Json:
        held = amounts(self.cluster.host.agent.agent.checkpointed)
        ports = sorted(int(name.split()[1]) for name in held if name.startswith("ports"))
        return {**{name: held[name] / 1000 for name in ("cpus", "mem", "disk")}, "ports": ports}

    def volumes(self) -> list[tuple[str, int]]:
        stored = volumes_by_id(self.cluster.host.agent.agent.checkpointed)
        return sorted((id.split("#")[1], size_of(volume)) for id, volume in stored.items())

    def running(self) -> dict[str, float]:
        """The `mem` of each running task."""
        instances = self.cluster.marathon.instances()
        return {i.task_id: i.app.mem for i in instances if i.condition is Condition.RUNNING}

    def message(self) -> str:
        return self.cluster.marathon.diagnose_all()[0].message


@contextmanager
def deployed(raw: Json = SMALL, kind: str = "app", **settings: Any) -> Iterator[Trial]:
    def as_step(owner: object, name: str, check: Callable[..., None] = lambda *_: None) -> Any:
        original = getattr(owner, name)

        def watched(*arguments: Any) -> None:
            check(*arguments)
            trial.step()
            original(*arguments)

        return mock.patch.object(owner, name, watched)

    with small_cluster(**settings) as cluster:
        trial = Trial(cluster)
        with (
            as_step(marathons._Effects, "persist"),
            as_step(marathons._Effects, "kill"),
            as_step(marathons._Effects, "accept", trial.accepted),
            as_step(accept_offers, "convert_agent_resources"),
            as_step(AgentProcess, "finish_volume_changes", trial.checkpointed),
        ):
            trial.deploy(raw, kind)
            trial.steps = 0
            trial.operations.clear()
            yield trial
            assert cluster.marathon.set_aside() == []


def succeed(trial: Trial) -> None:
    trial.deploy(LARGE)
    trial.until(lambda: trial.reserved() == RESERVED_LARGE and [*trial.running().values()] == [256])


def fail(trial: Trial) -> None:
    trial.cluster.submit("app", LARGE | UNHEALTHY)
    trial.until(lambda: [*trial.running().values()] == [256])
    trial.cancel()
    trial.until(lambda: trial.reserved() == RESERVED_SMALL | {"disk": 160} and [*trial.running().values()] == [128])


@pytest.mark.parametrize("release", [succeed, pytest.param(fail, marks=pytest.mark.slow)])
@pytest.mark.parametrize("fault", ["restart_marathon", "restart_master", "restart_agent", "restart"])
def test_a_server_that_is_lost_at_any_step_loses_nothing(fault: str, release: Callable[[Trial], None]) -> None:
    with deployed() as undisturbed:
        release(undisturbed)
    assert undisturbed.steps > 20
    for step in sample_cases(range(1, undisturbed.steps + 1), seed=fault):
        with deployed() as trial:
            (before,) = trial.cluster.marathon.instances()
            trial.faults[step] = getattr(trial.cluster, fault)
            release(trial)
            (after,) = trial.cluster.marathon.instances()
            assert not trial.faults
            assert (after.id, after.reservation.volumes[0].id) == (before.id, before.reservation.volumes[0].id)
            assert {volume.id for volume in after.reservation.volumes} == trial.stored_ids
            assert trial.volumes() == [("data", 128), ("logs", 32)], step
            assert len(trial.cluster.books.running) == 1


def test_it_restarts_once_and_keeps_its_old_reservation_until_after_the_release() -> None:
    with deployed() as trial:
        trial.deploy(LARGE)
        trial.cluster.world.clock.advance(KEEP_SECONDS - 2)
        assert trial.reserved() == {"cpus": 2, "mem": 256, "disk": 160, "ports": [10, 11]}
        trial.until(lambda: not trial.cluster.marathon._launcher.resizer.wants_offers)
        assert trial.reserved() == RESERVED_LARGE
        once = (_Type.RESERVE, _Type.GROW_VOLUME, _Type.CREATE, _Type.LAUNCH, _Type.UNRESERVE)
        assert trial.operations == Counter(once)


def test_a_failed_release_keeps_enlarged_and_added_volumes() -> None:
    with deployed() as trial:
        fail(trial)
        assert defined_sizes(trial.cluster.marathon.apps["/db"]) == {"data": 128, "logs": 32}


@pytest.mark.parametrize(
    ("raw", "words"),
    [
        (LARGE | {"mem": 9000}, "it needs another 8872 MB of memory, with 8064 free"),
        (database({"data": 5000}), "it needs another 4936 MB of disk, with 4032 free"),
        (database({"data": 64}, port=999), "port 999 is not on offer"),
    ],
)
def test_without_room_nothing_stops(raw: Json, words: str) -> None:
    with deployed() as trial:
        before, marathon = trial.running(), trial.cluster.marathon
        trial.cluster.submit("app", raw)
        trial.until(lambda: marathon.diagnose_all()[0].deploying.stuck)
        assert trial.message() == f"no room on h1, which has its volume: {words}"
        assert marathon.residents.describe(*marathon.instances()).resizing
        trial.cancel()
        assert (trial.running(), trial.operations) == (before, {})
        assert defined_sizes(marathon.apps["/db"]) == {"data": 64}
        assert not marathon.residents.describe(*marathon.instances()).resizing


def test_an_agent_that_offers_nothing_has_no_room() -> None:
    with deployed(resources="cpus:2;mem:128;disk:64;ports:[10-10]") as trial:
        trial.cluster.submit("app", LARGE)
        trial.until(trial.message)
        assert trial.message().endswith("that agent is full, drained or down")


def test_no_instance_stops_until_all_have_room() -> None:
    pair = SMALL | {"instances": 2, "requirePorts": False}
    with deployed(pair) as trial:
        before = trial.running()
        trial.cluster.submit("app", pair | {"mem": 5000})
        trial.cluster.world.clock.advance(200)
        trial.cancel()
        trial.until(lambda: trial.reserved()["mem"] == 256)
        assert trial.running() == before
        trial.deploy(pair | {"mem": 4096})
        assert [*trial.running().values()] == [4096, 4096]


def test_a_suspended_instance_grows_too_and_stays_suspended() -> None:
    any_port = {"requirePorts": False}
    with deployed(SMALL | any_port | {"instances": 2}) as trial:
        marathon = trial.cluster.marathon
        first, second = marathon.instances()
        marathon.kill([first.id], scale=True)
        trial.until(lambda: not marathon.deployments)
        trial.deploy(LARGE | any_port)
        trial.until(lambda: trial.volumes() == [("data", 128)] * 2 + [("logs", 32)] * 2)
        assert [instance.id for instance in marathon.instances() if instance.task] == [second.id]


def test_a_volume_without_a_recorded_size_grows() -> None:
    with deployed() as trial:
        store = trial.cluster.framework.store
        (key,) = (key for key in store if key.startswith(records.INSTANCE))
        stored = records.decode_value(store[key], records.StoredInstance)
        volumes = tuple(VolumeRecord(volume.path, volume.id) for volume in stored.reservation.volumes)
        store[key] = records.encode_value(replace(stored, reservation=replace(stored.reservation, volumes=volumes)))
        trial.cluster.restart_marathon()
        succeed(trial)
        assert trial.operations[_Type.RESERVE] == 1


def test_a_volume_grows_on_its_own_path_disk() -> None:
    def on_path(size: int) -> Json:
        volume = {"containerPath": "data", "persistent": {"size": size, "type": "path"}}
        return SMALL | {"portDefinitions": [], "container": {"volumes": [volume]}}

    def scalar(name: str, value: int) -> Json:
        return {"name": name, "type": "SCALAR", "scalar": {"value": value}}

    disks = [scalar("disk", 100) | {"disk": {"source": {"type": "PATH", "path": {"root": root}}}} for root in "ab"]
    with deployed(on_path(50), resources=json.dumps([scalar("cpus", 4), scalar("mem", 512), *disks])) as trial:
        trial.deploy(on_path(80))
        assert trial.volumes() == [("data", 80)]
        trial.cluster.submit("app", on_path(120))
        trial.until(trial.message)
        assert trial.message().endswith("another 40 MB of disk, with 20 free")


def test_a_pod_grows() -> None:
    def pod(mem: int, size: int) -> Json:
        container = {"name": "c", "resources": {"cpus": 1, "mem": mem}, "exec": {"command": {"shell": "run"}}}
        return {"id": "/db", "containers": [container], "volumes": [{"name": "data", "persistent": {"size": size}}]}

    with deployed(pod(128, 64), "pod") as trial:
        before = trial.reserved()["mem"]
        trial.deploy(pod(256, 128), "pod")
        assert (trial.volumes(), trial.reserved()["mem"]) == ([("data", 128)], before + 128)
        trial.deploy(pod(128, 128), "pod")
        trial.until(lambda: trial.reserved()["mem"] == before)


def test_it_returns_to_its_old_size_if_the_master_refuses_to_grow_it(monkeypatch: pytest.MonkeyPatch) -> None:
    with deployed() as trial:
        monkeypatch.setattr(accept_offers, "validate_permission", lambda asked, _: asked.grow_volume and "no")
        trial.cluster.submit("app", database({"data": 128}))
        trial.until(lambda: trial.message() == "the master does not carry out GROW_VOLUME on h1")
        trial.until(lambda: trial.cluster.marathon.diagnose_all()[0].deploying.stuck)
        assert trial.operations[_Type.GROW_VOLUME] < 10  # one for each allocation, and no busy loop
        trial.cancel()
        trial.until(lambda: trial.reserved() == RESERVED_SMALL and trial.running())


def test_it_returns_without_a_volume_that_the_agent_cannot_create(monkeypatch: pytest.MonkeyPatch) -> None:
    def prepare(_: object, before: object, now: Any) -> list[UnusableVolume]:
        return [UnusableVolume(volume, "read-only") for id, volume in volumes_by_id(now).items() if "#logs#" in id]

    with deployed() as trial:
        monkeypatch.setattr(AgentProcess, "prepare_volumes", prepare)
        trial.cluster.submit("app", LARGE)
        trial.until(lambda: "read-only" in trial.message())
        trial.cancel()
        assert [*trial.running().values()] == [128]
