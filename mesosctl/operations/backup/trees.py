"""Reads the trees of Mesos and Marathon in ZooKeeper, as far as a restore needs them.

The bundled runtime keeps each value in a node of its own, `registry/SHARD/KEY`, with keys such as `app:/web` or
`quotas/dev` (see `registry_zookeeper`, `marathon.store.records` and `master.registrar` of `mesosctl.runtime`). Apache
Marathon keeps apps at `state/app/BUCKET/ID`, an Apache master nothing.

A restore has to fit what it writes to the agents of the cluster, which a master knows by their ids: instances on other
agents are left out, and Marathon starts new ones; those on the same agents keep running. An instance with volumes stays
as long as they may exist, whatever its agent's id is by now: Marathon releases the volumes that no instance has.
"""

from __future__ import annotations

import json
import zlib
from collections import Counter
from collections.abc import Iterator, Mapping
from dataclasses import dataclass
from typing import Any
from urllib.parse import unquote

from mesosctl.clients.zookeeper import ForeignError
from mesosctl.inspection.disasters import ABANDONED_NODE
from mesosctl.model import Cluster
from mesosctl.operations.backup.contents import Data, Nodes, Znode
from mesosctl.operations.backup.znodes import OWN, ZooKeeper

REGISTRY = "/registry"
"""The node of the bundled runtime that its programs read first. They refuse to start if it contains more than a number
(`mesosctl.runtime.stored_data`)."""
UNFINISHED = b"0 run `mesosctl restore` again, it was interrupted "
"""Its content during a restore, followed by the names of other trees that are being written, as JSON."""
FRAMEWORK, HANDOVER, INSTANCE = "framework", "handover", "instance:"
SECRET, SUBSCRIBERS = "secret:", "subscribers"
JOB, JOB_STATE, JOBS_CURRENT = "job:", "job-state:", "jobs-current"
"""Without the last key, Marathon starts no run that was planned before the restore: it may have happened."""
AGENT, RESTRICTION, GONE, MACHINE = "agents/", "restrictions/", "gone/", "machines/"
SETTINGS = {"quotas/": "quota of", "weights/": "weight of", MACHINE: "maintenance of"}
"""What operators have set in the masters."""


@dataclass(frozen=True, slots=True)
class Lost:
    """What a restore would lose: apps and settings that the backup lacks, or has in another version."""

    apps: tuple[str, ...]
    settings: tuple[str, ...]

    def __bool__(self) -> bool:
        return bool(self.apps or self.settings)


@dataclass(frozen=True, slots=True, kw_only=True)
class OnAgents:
    """What the agents say that they have."""

    frameworks: frozenset[str] = frozenset()
    """Ids of the frameworks that have tasks or volumes."""
    volumes: frozenset[str] = frozenset()
    tasks: frozenset[str] = frozenset()
    """Ids of the tasks that run, if the masters keep no list of their agents in ZooKeeper."""
    asked: frozenset[str] = frozenset()
    """Host names of the agents that have named all their volumes."""
    unasked: frozenset[str] = frozenset()
    """Those of the cluster's other agents."""


NOT_ASKED = OnAgents()


@dataclass(frozen=True, slots=True)
class InstanceIds:
    """The tasks and volumes that a state of Marathon has an instance for."""

    ids: frozenset[str]
    apache_instances: bytes
    """Apache Marathon's records, which are only searched."""

    def has_task(self, id: str) -> bool:
        return id in self.ids or id.encode() in self.apache_instances

    def has_volume(self, id: str) -> bool:
        return id in self.ids or id.rpartition("#")[2].encode() in self.apache_instances


def read(zookeeper: ZooKeeper, cluster: Cluster) -> Data:
    """All that the cluster keeps in ZooKeeper."""
    mesos, marathon = cluster.mesos.zk_path, cluster.marathon.zk_path
    own = (OWN, mesos, marathon)
    others: Nodes = {}
    foreign = []
    for name in sorted(zookeeper.children("/")):
        if f"/{name}" in own:
            continue
        try:
            tree = zookeeper.copy(f"/{name}", without=own, acls=True)
        except ForeignError:
            foreign.append(name)
            continue
        others |= {f"/{name}{path}": node for path, node in tree.items()}
    of_mesos, of_marathon = zookeeper.copy_together(mesos, marathon)
    return Data(mesos=of_mesos, marathon=of_marathon, others=others, foreign=tuple(foreign))


def apps(data: Data) -> dict[str, str]:
    """The apps and pods of Marathon, each with a text that changes with its definition."""
    by_id = {}
    for key, node in _values(data.marathon):
        kind, _, id = key.partition(":")
        if kind in ("app", "pod") and "@" not in id:
            by_id[id] = node.data.decode(errors="replace")
    for path, node in data.marathon.items():
        match path.split("/"):
            case ["", "state", "app" | "pod", _, name] if node.data:
                by_id["/" + name.replace("_", "/")] = str(zlib.crc32(node.data))
    return by_id


def records(data: Data) -> dict[str, Any]:
    """All values of the bundled Marathon, decoded, by key."""
    return {key: _decoded(node) for key, node in _values(data.marathon)}


def record(data: Data, key: str) -> Any:
    """One of these values; None if there is none."""
    return next((_decoded(node) for own, node in _values(data.marathon) if own == key), None)


def with_records(data: Data, changes: Mapping[str, Any]) -> Nodes:
    """Marathon's nodes with other values for some of its keys. None removes one."""
    nodes = {}
    for path, node in data.marathon.items():
        if (key := _key(path)) not in changes:
            nodes[path] = node
        elif changes[key] is not None:
            text = json.dumps(changes[key]).encode()
            nodes[path] = Znode(b"z" + zlib.compress(text) if node.data.startswith(b"z") else text)
    return nodes


def jobs(data: Data) -> list[str]:
    return sorted(key.removeprefix(JOB) for key, _ in _values(data.marathon) if key.startswith(JOB))


def active_runs(data: Data) -> set[tuple[str, str]]:
    """The ids of the jobs and of their runs that have not ended."""
    states = ((key, _decoded(node)) for key, node in _values(data.marathon) if key.startswith(JOB_STATE))
    return {(key.removeprefix(JOB_STATE), run["id"]) for key, state in states for run in state.get("active", ())}


def _jobs(data: Data) -> dict[str, str]:
    values = _values(data.marathon)
    return {f"job {key.removeprefix(JOB)}": str(zlib.crc32(node.data)) for key, node in values if key.startswith(JOB)}


def settings(data: Data) -> dict[str, bytes]:
    """The settings that operators made in the masters, as text for the report."""
    return {
        f"{words} {key.removeprefix(kind)}": node.data
        for key, node in _values(data.mesos)
        for kind, words in SETTINGS.items()
        if key.startswith(kind)
    }


def secrets(data: Data) -> dict[str, bytes]:
    """The encrypted secrets of apps, by name."""
    return {key.removeprefix(SECRET): node.data for key, node in _values(data.marathon) if key.startswith(SECRET)}


def node_of(data: Data, key: str) -> str:
    """The path of one of Marathon's values, which is the same in every cluster."""
    return next(path for path in data.marathon if _key(path) == key)


def agents(data: Data) -> set[str]:
    """Ids of the agents that the masters know."""
    return {key.removeprefix(AGENT) for key, _ in _values(data.mesos) if key.startswith(AGENT)}


def interrupted(data: Data) -> list[str] | None:
    """The other trees that an interrupted restore was writing, or None."""
    for tree in (data.mesos, data.marathon):
        content = tree.get(REGISTRY, Znode()).data
        if content.startswith(UNFINISHED):
            listed: list[str] = json.loads(content.removeprefix(UNFINISHED))
            return listed
    return None


def lost(present: Data, backup: Data) -> Lost:
    """The items that the cluster has and the backup lacks."""
    kept_apps, kept_settings, restored = apps(backup) | _jobs(backup), settings(backup), secrets(backup)
    replaced = (
        f"secret {name}" for name, value in sorted(secrets(present).items()) if restored.get(name, value) != value
    )
    return Lost(
        tuple(id for id, version in sorted((apps(present) | _jobs(present)).items()) if kept_apps.get(id) != version),
        (*(name for name, value in sorted(settings(present).items()) if kept_settings.get(name) != value), *replaced),
    )


def names(data: Data) -> list[str]:
    """Names of the trees in ZooKeeper that belong neither to Mesos nor to Marathon."""
    return sorted({path.split("/")[1] for path in data.others})


def missing(backup: Data, present: Data) -> list[str]:
    """Items that only the backup has. What others keep in the cluster is not touched."""
    return [name for name in names(backup) if name not in (*names(present), *present.foreign)]


def instances(data: Data) -> Iterator[tuple[str, str, Mapping[str, Any]]]:
    """The instances of the bundled Marathon: the path of the node, the id, and the record."""
    for path, node in data.marathon.items():
        if (key := _key(path)).startswith(INSTANCE):
            yield path, key.removeprefix(INSTANCE), _decoded(node)


def tasks(data: Data) -> Counter[str]:
    """The number of running instances of each app and pod."""
    running = (instance for _, _, instance in instances(data) if instance["condition"] == "Running")
    return Counter(str(instance["app"][0]) for instance in running)


def instances_of(data: Data) -> InstanceIds:
    ids = set()
    for key, node in _values(data.marathon):
        if key.startswith(INSTANCE) and (instance := _decoded(node))["goal"] != "Decommissioned":
            ids |= {task["id"] for task in (instance.get("task"), *instance.get("others", ())) if task}
            ids |= _volumes(instance)
    apache = (node.data for path, node in data.marathon.items() if path.startswith("/state/instance/"))
    return InstanceIds(frozenset(ids), b"\n".join(apache))


def framework_id(data: Data) -> str:
    """That of the bundled Marathon; "" if it has none."""
    return next((str(_decoded(node)) for key, node in _values(data.marathon) if key == FRAMEWORK), "")


def abandoned(data: Data) -> list[str]:
    """The ids of former Marathons whose tasks the operator has left running."""
    return data.marathon.get(ABANDONED_NODE, Znode()).data.decode(errors="replace").split()


def framework_after(backup: Data, present: Data, on_agents: OnAgents) -> str:
    """The framework id of the restored Marathon.

    That of the backup if it still has tasks or volumes, which no other id could take over. Otherwise a Marathon with
    instances keeps its own, and so can end their tasks.
    """
    has_instances = any(key.startswith(INSTANCE) for key, _ in _values(present.marathon))
    if has_instances and framework_id(backup) not in on_agents.frameworks:
        return framework_id(present) or framework_id(backup)
    return framework_id(backup)


def damage(data: Data) -> str:
    """What keeps a master or Marathon from starting with this state; "" if nothing does."""
    for name, nodes in (("the masters'", data.mesos), ("Marathon's", data.marathon)):
        if not (nodes.get(REGISTRY, Znode()).data.strip() or b"0").isdigit():
            return f"{name} state comes from a later release, or from an unfinished restore"
        if orphan := next((path for path in nodes if path and path.rpartition("/")[0] not in nodes), ""):
            return f"{name} state has the node {orphan} without its parent"
    values = dict(_values(data.marathon))
    for key, node in values.items():
        try:
            value: Any = _decoded(node)
            if key.startswith(("app:", "pod:")) and "@" not in key and f"{key}@{value}" not in values:
                return f"Marathon's state lacks the definition of {key}"
            if key.startswith(INSTANCE) and not {"app", "condition", "goal"} <= set(value):
                return f"Marathon's record {key} is incomplete"
        except (ValueError, TypeError, zlib.error):
            return f"Marathon's record {key} cannot be read"
    return ""


def without_volumes(backup: Data, present: Data, on_agents: OnAgents = NOT_ASKED) -> list[str]:
    """Apps whose volumes no agent of the cluster has."""
    known = agents(present)
    resident = (instance for _, _, instance in instances(backup) if instance.get("reservation"))
    return sorted({str(instance["app"][0]) for instance in resident if not stays(instance, known, on_agents)})


def write_masters(zookeeper: ZooKeeper, cluster: Cluster, backup: Data, others: list[str]) -> None:
    """Put the masters' state of a backup in place of the cluster's, and add `others`, the names of other trees.

    Masters and Marathons must be stopped. Until `write_marathon` is done, no Marathon starts.
    """
    mark = UNFINISHED + json.dumps(others).encode()
    nodes = masters(backup, read(zookeeper, cluster))
    zookeeper.put(cluster.marathon.zk_path + REGISTRY, mark)
    if nodes:
        zookeeper.put(cluster.mesos.zk_path + REGISTRY, mark)
    zookeeper.add({path: node for path, node in backup.others.items() if path.split("/")[1] in others})
    if nodes:
        zookeeper.write(cluster.mesos.zk_path, nodes, last=REGISTRY)


def write_marathon(zookeeper: ZooKeeper, cluster: Cluster, backup: Data, on_agents: OnAgents = NOT_ASKED) -> list[str]:
    """Put Marathon's state in place, once the agents have registered. Returns the apps whose volumes are missing."""
    present = read(zookeeper, cluster)
    nodes = marathon(backup, present, on_agents)
    for path, node in nodes.items():
        if _key(path) == FRAMEWORK:
            zookeeper.put(cluster.marathon.zk_path + path, node.data)  # first: a run after an interruption keeps it
    zookeeper.write(cluster.marathon.zk_path, nodes, last=REGISTRY)
    return without_volumes(backup, present, on_agents)


def masters(backup: Data, present: Data) -> Nodes:
    """The registry of the backup, with the agents as they are now: masters wait for all agents that it names, and a
    drain or a maintenance that has ended since must not begin again."""
    if REGISTRY not in backup.mesos:
        return {}
    kept = {}
    for path, node in backup.mesos.items():
        has_ended = _is_down(path, node) and not _is_down(path, present.mesos.get(path))
        if not _key(path).startswith((AGENT, RESTRICTION)) and not has_ended:
            kept[path] = node
    for path, node in present.mesos.items():
        if _key(path).startswith((AGENT, RESTRICTION, GONE)):
            kept[path] = node
            kept.setdefault(path.rpartition("/")[0], Znode())
    return kept


def _is_down(path: str, node: Znode | None) -> bool:
    """Whether this is the record of a machine that is down for maintenance, which shuts its agents out."""
    if node is None or not _key(path).startswith(MACHINE):
        return False
    return bool(_decoded(node).get("info", {}).get("mode") == "DOWN")


def marathon(backup: Data, present: Data, on_agents: OnAgents = NOT_ASKED) -> Nodes:
    """Marathon's state without instances whose agents or volumes are missing, which it would wait for. Secrets
    that only the cluster has stay."""
    known = agents(present)
    kept = {}
    for path, node in backup.marathon.items():
        key = _key(path)
        is_stranded = key.startswith(INSTANCE) and not stays(_decoded(node), known, on_agents)
        if key not in (HANDOVER, JOBS_CURRENT) and not is_stranded:
            kept[path] = node
    restored = secrets(backup)
    for path, node in present.marathon.items():
        if _key(path).startswith(SECRET) and _key(path).removeprefix(SECRET) not in restored:
            kept[path] = node
            for parent in ("", REGISTRY, path.rpartition("/")[0]):
                kept.setdefault(parent, Znode())
    if framework_after(backup, present, on_agents) != framework_id(backup):
        kept |= {path: node for path, node in present.marathon.items() if _key(path) == FRAMEWORK}
    return kept


def _values(nodes: Nodes) -> Iterator[tuple[str, Znode]]:
    return ((key, node) for path, node in nodes.items() if (key := _key(path)))


def _key(path: str) -> str:
    """The key of a value of the bundled runtime, "" for other nodes."""
    match path.split("/"):
        case ["", "registry", _, name]:
            return unquote(name)
    return ""


def _decoded(node: Znode) -> Mapping[str, Any]:
    """A value of Marathon's store; long ones are compressed."""
    text = zlib.decompress(node.data[1:]) if node.data.startswith(b"z") else node.data
    document: Mapping[str, Any] = json.loads(text)
    return document


def _volumes(instance: Mapping[str, Any]) -> set[str]:
    return {volume["id"] for volume in (instance.get("reservation") or {}).get("volumes", ())}


def stays(instance: Mapping[str, Any], known_agents: set[str], on_agents: OnAgents) -> bool:
    """Whether an instance can continue in the cluster: where it was, or on the new volumes that it is held for."""
    agent, volumes = instance.get("agent") or {}, _volumes(instance)
    if instance.get("hold") and not agent:
        return True
    if volumes and (volumes & on_agents.volumes or agent.get("host") in on_agents.unasked):
        return True
    if (instance.get("task") or {}).get("id") in on_agents.tasks:
        return True
    return agent.get("id") in known_agents and not (volumes and agent.get("host") in on_agents.asked)
