"""Today's runtime opens what each release stored, finds the same values, and keeps every key when it writes them."""

import asyncio
import json
import zlib
from pathlib import Path
from typing import Any

import msgspec
import pytest

from mesosctl.runtime import agent_protocol
from mesosctl.runtime.agent import checkpoint
from mesosctl.runtime.agent.nested.checkpoint import ContainerRecord, NestedCheckpoint
from mesosctl.runtime.agent.recovery.checkpoint_reader import RecoveredState, read_checkpoints
from mesosctl.runtime.coordination.registry import FileStorage
from mesosctl.runtime.marathon.core.structs import AppHistory
from mesosctl.runtime.marathon.store import records
from mesosctl.runtime.marathon.store.backup import read_backup, write_backup
from mesosctl.runtime.master.agent_records import AGENTS
from mesosctl.runtime.master.draining import GONE, RESTRICTIONS
from mesosctl.runtime.master.maintenance import MACHINES
from mesosctl.runtime.master.quota import QUOTAS
from mesosctl.runtime.master.weights import WEIGHTS
from mesosctl.runtime.protocol.basics import MachineID
from mesosctl.runtime.protocol.cluster import AgentInfo, DrainState, FrameworkInfo
from mesosctl.runtime.protocol.resources import Resource
from mesosctl.runtime.protocol.tasks import ExecutorInfo, TaskInfo, TaskState
from mesosctl.shared import marathon_model as model
from tests.helpers.recordings import recorded
from tests.helpers.runtime.marathon_api import serving
from tests.helpers.runtime.master_cluster import Cluster

KINDS = {kind.name: kind for kind in (AGENTS, GONE, RESTRICTIONS, MACHINES, QUOTAS, WEIGHTS)}
MARATHONS = {
    records.FRAMEWORK: str,
    records.SUBSCRIBERS: list[str],
    records.FAILURE: dict[str, Any],
    records.GROUP: records.GroupNode,
    records.CHANGE: records.TreeChange,
    records.INSTANCE: records.StoredInstance,
    records.DEPLOYMENT: records.StoredDeployment,
}


@pytest.fixture(params=recorded.releases("master.registry.gz"))
def release(request: pytest.FixtureRequest) -> str:
    return str(request.param)


def lost(stored: bytes | str, kind: Any) -> list[str]:
    """What stored JSON would lose if it were read as `kind` and written again."""
    return recorded.lost(json.loads(stored), json.loads(msgspec.json.encode(msgspec.json.decode(stored, type=kind))))


@pytest.mark.parametrize(
    ("fields", "places"),
    [
        ([("name", str), ("port", int | None, None), ("added", int | None, None)], []),
        ([("name", str)], ["[].port"]),
        ([("name", str), ("renamed", int | None, None)], ["[].port"]),
    ],
    ids=["added", "dropped", "renamed"],
)
def test_only_an_added_optional_field_loses_nothing(fields: list[Any], places: list[str]) -> None:
    changed: Any = msgspec.defstruct("Changed", fields)
    assert lost(b'[{"name": "a", "port": 1}]', list[changed]) == places


def from_file(release: str, folder: Path, name: str) -> dict[str, bytes]:
    """What a storage finds in a recorded file, which it leaves as it is."""
    content = recorded.content(release, f"{name}.gz")
    folder.joinpath("registry").write_bytes(content)

    async def take_over() -> dict[str, bytes]:
        storage = FileStorage(str(folder))
        found = await storage.take_over()
        await storage.close()
        return found

    found = asyncio.run(take_over())
    assert folder.joinpath("registry").read_bytes() == content
    return found


@pytest.fixture(params=["file", "zookeeper"])
def registry(request: pytest.FixtureRequest, release: str, tmp_path: Path) -> dict[str, bytes]:
    if request.param == "zookeeper":
        return recorded.values_in_zookeeper("/mesos", release)
    return from_file(release, tmp_path, "master.registry")


@pytest.fixture(params=["file", "zookeeper", "backup"])
def state(request: pytest.FixtureRequest, release: str, tmp_path: Path) -> dict[str, bytes]:
    """Marathon's."""
    if request.param == "zookeeper":
        return recorded.values_in_zookeeper("/marathon", release)
    if request.param == "file":
        return from_file(release, tmp_path, "marathon.registry")
    found = read_backup(str(recorded.copy(release, "backup.tar.gz", tmp_path / "backup.tar")))
    write_backup(str(tmp_path / "again.tar"), found)
    assert read_backup(str(tmp_path / "again.tar")) == found
    return found


def test_the_master_finds_its_whole_registry(registry: dict[str, bytes]) -> None:
    for key, value in registry.items():
        kind = KINDS[key.partition("/")[0]]
        assert not lost(value, kind.type), key

    cluster = Cluster(registry)
    state = cluster.master.state
    assert sorted(agent.info.hostname for agent in state.recovered.values()) == ["agent.example", "drained.example"]
    assert len(state.gone) == 1
    assert state.weights == {"store": 2.5}
    assert state.quotas["guaranteed"].guarantees["cpus"].value == 1
    (window,) = cluster.master.maintenance.build_schedule().windows
    assert window.machine_ids == (MachineID("other.example", "192.0.2.7"),)
    assert state.down == {("other.example", "192.0.2.7")}
    (restriction,) = (value for key, value in registry.items() if key.startswith("restrictions/"))
    drain = msgspec.json.decode(restriction, type=RESTRICTIONS.type).drain
    assert drain is not None
    assert drain.state is DrainState.DRAINED
    assert cluster.registry == registry


def test_master_and_agent_understand_what_they_are_told(release: str) -> None:
    kinds = set()
    for who, text in recorded.messages(release):
        kind: Any = agent_protocol.FromAgent if who == "agent" else agent_protocol.ToAgent
        assert not lost(text, kind)
        kinds.add(type(msgspec.json.decode(text, type=kind)))
    assert {
        agent_protocol.Register,
        agent_protocol.Registered,
        agent_protocol.RunTasks,
        agent_protocol.StatusUpdate,
    } < kinds


def test_an_upgraded_master_knows_the_tasks_of_an_agent_that_is_not(release: str, tmp_path: Path) -> None:
    registers = [text for who, text in recorded.messages(release) if who == "agent" and '"type":"Register"' in text]
    register = msgspec.json.decode(registers[-1], type=agent_protocol.Register)
    cluster = Cluster(from_file(release, tmp_path, "master.registry"))
    cluster.master.register_agent("a1", "127.0.0.1", register)
    registered, *_ = cluster.told["a1"]
    assert isinstance(registered, agent_protocol.Registered)
    assert registered.agent_id == register.agent.id
    running = {task.id for task in cluster.master.state.tasks() if task.state is TaskState.TASK_RUNNING}
    assert running == {each.task.task_id.value for each in register.tasks}
    assert len(running) == 6


def kind_of(key: str) -> Any:
    """What a value of Marathon's state holds."""
    prefix = f"{key.partition(':')[0]}:" if ":" in key else key
    if prefix in (records.APP, records.POD):
        return (model.App if prefix == records.APP else model.Pod) if "@" in key else str
    return AppHistory if prefix == records.HISTORY else MARATHONS[prefix]


def test_marathon_keeps_every_key_of_its_state(state: dict[str, bytes]) -> None:
    def plain(value: bytes) -> Any:
        return json.loads(zlib.decompress(value[1:]) if value.startswith(b"z") else value)

    for key, value in state.items():
        assert not recorded.lost(
            plain(value), plain(records.encode_value(records.decode_value(value, kind_of(key))))
        ), key
    assert {f"{key.partition(':')[0]}:" for key in state if ":" in key} - {records.HISTORY} == {
        *(key for key in MARATHONS if ":" in key),
        records.APP,
        records.POD,
    }
    assert any(value.startswith(b"z") for value in state.values())


def test_marathon_serves_what_was_stored(release: str, tmp_path: Path) -> None:
    from_file(release, tmp_path, "marathon.registry")

    async def check() -> None:
        storage = FileStorage(str(tmp_path))
        async with serving(storage=storage) as api:
            apps = {each["id"]: each for each in (await api("GET", "/v2/apps")).json["apps"]}
            assert {id: app["instances"] for id, app in apps.items()} == {
                "/failing": 1,
                "/shop/db": 1,
                "/shop/front": 2,
                "/waiting": 3,
            }
            assert apps["/shop/front"]["env"] == {"COLOR": "green"}
            assert len(apps["/shop/front"]["labels"]["long"]) == 9000
            versions = (await api("GET", "/v2/apps/shop/front/versions")).json["versions"]
            assert len(versions) == 2
            before = (await api("GET", f"/v2/apps/shop/front/versions/{versions[1]}")).json
            assert before["env"] == {"COLOR": "blue"}
            assert [each["id"] for each in (await api("GET", "/v2/pods")).json] == ["/pod"]
            groups = (await api("GET", "/v2/groups/shop")).json
            assert [each["dependencies"] for each in groups["groups"]] == [["/shop"]]
            (deployment,) = (await api("GET", "/v2/deployments")).json
            assert deployment["affectedApps"] == ["/waiting"]
            tasks = (await api("GET", "/v2/tasks")).json["tasks"]
            assert sorted(each["appId"] for each in tasks) == ["/shop/db", "/shop/front", "/shop/front"]
            assert len(api.context.writer.archive.subscribers) == 1
        await storage.close()

    asyncio.run(check())


CHECKPOINTS: dict[str, Any] = {
    checkpoint.AGENT_INFO: AgentInfo,
    checkpoint.FRAMEWORK_INFO: FrameworkInfo,
    checkpoint.EXECUTOR_INFO: ExecutorInfo,
    checkpoint.RUN_INFO: checkpoint.RunInfo,
    Path(checkpoint.FORKED_PID).name: checkpoint.Forked,
    checkpoint.TASK_INFO: TaskInfo,
    checkpoint.TASK_UPDATES: checkpoint.Update | checkpoint.Acknowledgement,
    Path(checkpoint.RESOURCES).name: tuple[Resource, ...],
}


def test_an_agent_recovers_all_of_its_checkpoints(release: str, tmp_path: Path) -> None:
    recorded.unpack(release, "checkpoints.json.gz", tmp_path / "meta")
    found: RecoveredState = read_checkpoints(str(tmp_path), strict=True, boot_id=recorded.BOOT_ID)
    assert (found.rebooted, found.errors, found.start_count) == (False, 0, 1)
    assert found.info is not None
    assert found.info.hostname == "agent.example"
    assert {
        each.disk.persistence.id.partition("#")[0] for each in found.resources if each.disk and each.disk.persistence
    } == {
        "kept",
        "shop_db",
    }
    assert {each.reservations[-1].role for each in found.resources if each.reservations} == {"store"}
    running = {
        (framework.info.name, task.info.name)
        for framework in found.frameworks
        for run in framework.runs
        for task in run.tasks
        if task.statuses[-1].state is TaskState.TASK_RUNNING and not run.completed and run.forked
    }
    assert running == {
        *(("marathon", name) for name in ("db.shop", "front.shop", "one", "two")),
        ("recorded", "task 1"),
    }
    assert all(task.acknowledged for each in found.frameworks for run in each.runs for task in run.tasks)
    nested = [*NestedCheckpoint(str(tmp_path)).read_all()]
    assert len(nested) == 2

    written = 0
    for path in tmp_path.rglob("*"):
        if path.is_file() and path.name in CHECKPOINTS:
            for line in path.read_bytes().splitlines():
                assert not lost(line, CHECKPOINTS[path.name]), path
                written += 1
        elif path.suffix == ".json":
            assert not lost(path.read_bytes(), ContainerRecord), path
    assert written > 50
    assert (tmp_path / "meta/starts").read_text() == "2"
