"""The trees of Mesos and Marathon in ZooKeeper."""

import zlib
from urllib.parse import quote

from mesosctl.operations.backup import trees
from mesosctl.operations.backup.contents import Data, Nodes, Znode
from mesosctl.runtime.marathon.core.structs import Condition, Goal, InstanceTask, Reservation, TaskAgent, VolumeRecord
from mesosctl.runtime.marathon.store import records
from mesosctl.runtime.marathon.store.records import StoredInstance
from mesosctl.runtime.master.agent_records import AGENTS


def tree(values: dict[str, bytes]) -> Nodes:
    """Values by key, in the nodes in which the runtime keeps them."""
    found = {"": Znode(), trees.REGISTRY: Znode(b"7")}
    for key, value in values.items():
        shard = f"{trees.REGISTRY}/{zlib.crc32(key.encode()) % 64:02x}"
        found |= {shard: Znode(), f"{shard}/{quote(key, safe='')}": Znode(value)}
    return found


def instance(
    app: str,
    agent: str,
    *,
    volume: bool = False,
    text: str = "",
    task: str = "",
    volume_id: str = "",
    confirmed: bool = False,
) -> bytes:
    volumes = (VolumeRecord("data", volume_id),) if volume_id else ()
    return records.encode_value(
        StoredInstance(
            app=(app, "v1"),
            since=1.0,
            condition=Condition.RUNNING,
            goal=Goal.RUNNING,
            incarnation=1,
            agent=TaskAgent(agent, "h1", region=text),
            reservation=Reservation("r", volumes, confirmed) if volume or volumes else None,
            task=InstanceTask(task, 1.0) if task else None,
        )
    )


def cluster(
    agents: tuple[str, ...], masters: dict[str, bytes], marathon: dict[str, bytes], others: Nodes | None = None
) -> Data:
    return Data(
        mesos=tree({**{f"{AGENTS.name}/{id}": id.encode() for id in agents}, **masters}),
        marathon=tree(marathon),
        others=others or {},
    )
