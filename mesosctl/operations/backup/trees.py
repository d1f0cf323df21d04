"""Reads the trees of Mesos and Marathon in ZooKeeper, as far as a restore needs them.

The bundled runtime keeps each value in a node of its own, `registry/SHARD/KEY`, with keys such as `app:/web` or
`quotas/dev` (see `registry_zookeeper`, `marathon.store.records` and `master.registrar` of `mesosctl.runtime`). Apache
Marathon keeps apps at `state/app/BUCKET/ID`, an Apache master nothing.

A restore has to fit what it writes to the agents of the cluster, which a master knows by their ids: instances on other
agents are left out, and Marathon starts new ones; those on the same agents keep running.
"""

from __future__ import annotations

import json
import zlib
from collections import Counter
from collections.abc import Iterator, Mapping
from dataclasses import dataclass
from typing import Any
from urllib.parse import unquote

from mesosctl.model import Cluster
from mesosctl.operations.backup.contents import Data, Nodes, Znode
from mesosctl.operations.backup.znodes import OWN, ForeignError, ZooKeeper

REGISTRY = "/registry"
"""The node of the bundled runtime that its programs read first. They refuse to start if it contains more than a number
(`mesosctl.runtime.stored_data`)."""
UNFINISHED = b"0 run `mesosctl restore` again, it was interrupted "
"""Its content during a restore, followed by the names of other trees that are being written, as JSON."""
FRAMEWORK, HANDOVER, INSTANCE = "framework", "handover", "instance:"
AGENT, RESTRICTION, GONE = "agents/", "restrictions/", "gone/"
SETTINGS = {"quotas/": "quota of", "weights/": "weight of", "machines/": "maintenance of"}
"""What operators have set in the masters."""


@dataclass(frozen=True, slots=True)
class Lost:
    """What a restore would lose: apps and settings that the backup lacks, or has in another version."""

    apps: tuple[str, ...]
    settings: tuple[str, ...]

    def __bool__(self) -> bool:
        return bool(self.apps or self.settings)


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
    return Data(mesos=zookeeper.copy(mesos), marathon=zookeeper.copy(marathon), others=others, foreign=tuple(foreign))


def apps(data: Data) -> dict[str, str]:
    """The apps and pods of Marathon, each with a text that changes with its definition."""
    found = {}
    for key, node in _values(data.marathon):
        kind, _, id = key.partition(":")
        if kind in ("app", "pod") and "@" not in id:
            found[id] = node.data.decode(errors="replace")
    for path, node in data.marathon.items():
        match path.split("/"):
            case ["", "state", "app" | "pod", _, name] if node.data:
                found["/" + name.replace("_", "/")] = str(zlib.crc32(node.data))
    return found


def settings(data: Data) -> dict[str, bytes]:
    """The settings that operators made in the masters, as text for the report."""
    return {
        f"{words} {key.removeprefix(kind)}": node.data
        for key, node in _values(data.mesos)
        for kind, words in SETTINGS.items()
        if key.startswith(kind)
    }


def agents(data: Data) -> set[str]:
    """Ids of the agents that the masters know."""
    return {key.removeprefix(AGENT) for key, _ in _values(data.mesos) if key.startswith(AGENT)}


def interrupted(data: Data) -> list[str] | None:
    """The other trees that an interrupted restore was writing, or None."""
    for tree in (data.mesos, data.marathon):
        content = tree.get(REGISTRY, Znode()).data
        if content.startswith(UNFINISHED):
            found: list[str] = json.loads(content.removeprefix(UNFINISHED))
            return found
    return None


def lost(present: Data, backup: Data) -> Lost:
    """The items that the cluster has and the backup lacks."""
    kept_apps, kept_settings = apps(backup), settings(backup)
    return Lost(
        tuple(id for id, version in sorted(apps(present).items()) if kept_apps.get(id) != version),
        tuple(name for name, value in sorted(settings(present).items()) if kept_settings.get(name) != value),
    )


def names(data: Data) -> list[str]:
    """Names of the trees in ZooKeeper that belong neither to Mesos nor to Marathon."""
    return sorted({path.split("/")[1] for path in data.others})


def missing(backup: Data, present: Data) -> list[str]:
    """Items that only the backup has. What others keep in the cluster is not touched."""
    return [name for name in names(backup) if name not in (*names(present), *present.foreign)]


def tasks(data: Data) -> Counter[str]:
    """The number of running instances of each app."""
    instances = (_decoded(node) for key, node in _values(data.marathon) if key.startswith(INSTANCE))
    return Counter(str(each["app"][0]) for each in instances if each["condition"] == "Running" and not each.get("pod"))


def without_volumes(backup: Data, present: Data) -> list[str]:
    """Apps whose volumes are on agents that the cluster does not have."""
    known = agents(present)
    found = {
        str(instance["app"][0])
        for key, node in _values(backup.marathon)
        if key.startswith(INSTANCE)
        and (instance := _decoded(node)).get("reservation")
        and _agent(instance) not in known
    }
    return sorted(found)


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


def write_marathon(zookeeper: ZooKeeper, cluster: Cluster, backup: Data) -> list[str]:
    """Put Marathon's state in place, once the agents have registered. Returns the apps whose volumes are missing."""
    present = read(zookeeper, cluster)
    nodes = marathon(backup, present)
    for path, node in nodes.items():
        if _key(path) == FRAMEWORK:
            zookeeper.put(cluster.marathon.zk_path + path, node.data)  # first: a run after an interruption keeps it
    zookeeper.write(cluster.marathon.zk_path, nodes, last=REGISTRY)
    return without_volumes(backup, present)


def masters(backup: Data, present: Data) -> Nodes:
    """The registry of the backup with the cluster's present agents: masters wait for all agents that it names."""
    if REGISTRY not in backup.mesos:
        return {}
    known = agents(present)
    found = {}
    for path, node in backup.mesos.items():
        key = _key(path)
        if not key.startswith(AGENT) and not (
            key.startswith(RESTRICTION) and key.removeprefix(RESTRICTION) not in known
        ):
            found[path] = node
    for path, node in present.mesos.items():
        if _key(path).startswith((AGENT, RESTRICTION, GONE)):
            found[path] = node
            found.setdefault(path.rpartition("/")[0], Znode())
    return found


def marathon(backup: Data, present: Data) -> Nodes:
    """Marathon's state without instances on missing agents, because Marathon would wait for the volumes of some.

    If Marathon has instances now, it keeps its framework id, and so can end their tasks.
    """
    known = agents(present)
    found = {}
    for path, node in backup.marathon.items():
        key = _key(path)
        if key != HANDOVER and not (key.startswith(INSTANCE) and _agent(_decoded(node)) not in known):
            found[path] = node
    if any(_key(path).startswith(INSTANCE) for path in present.marathon):
        found |= {path: node for path, node in present.marathon.items() if _key(path) == FRAMEWORK}
    return found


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
    found: Mapping[str, Any] = json.loads(text)
    return found


def _agent(instance: Mapping[str, Any]) -> str:
    return str((instance.get("agent") or {}).get("id", ""))
