"""Interprets the data that Mesos and Marathon keep in ZooKeeper, and prepares the data from a backup for a restore.

A `Data` holds ZooKeeper's trees of nodes: the masters' tree, Marathon's tree, and the "other" trees, which belong to
other programs. In this module, `backup` is the `Data` from the backup file, and `present` is the cluster's current
`Data`.

mesosctl ships its own, "bundled" Mesos and Marathon. These programs keep each value in its own node,
`registry/SHARD/KEY`, with keys such as `app:/web` or `quotas/dev`. See `registry_zookeeper`, `marathon.store.records`
and `master.registrar` in `mesosctl.runtime`. The original Marathon ("Apache's") keeps apps at `state/app/BUCKET/ID`,
and an Apache Mesos master stores no state in ZooKeeper.

A restore must adapt the backup's app instances to the agents that the cluster has now. An instance is kept if the
masters still know its agent's id. Most other instances are left out, and Marathon starts replacements. The exception is
an instance whose persistent volumes may still exist, even under a new agent id. That instance is kept, because Marathon
releases any volume that belongs to no instance.
"""

import json
import zlib
from collections import Counter
from collections.abc import Collection, Iterator, Mapping
from dataclasses import dataclass
from typing import Any
from urllib.parse import unquote

from mesosctl.clients.zookeeper import ForeignError
from mesosctl.inspection.status.disasters import ABANDONED_NODE
from mesosctl.model import Cluster
from mesosctl.operations.backup.contents import Data, Nodes, Znode
from mesosctl.operations.backup.znodes import INTERNAL_ROOT, ZooKeeper
from mesosctl.shared.unfinished_restore import UNFINISHED_RESTORE_MARK

REGISTRY = "/registry"
"""The node that the bundled master and Marathon each read first.

Both programs refuse to start if this node contains anything but a number. Any other content is taken for the marker of
an unknown storage format (see `mesosctl.runtime.stored_data`).
"""
UNFINISHED_MARK = f"0 {UNFINISHED_RESTORE_MARK} ".encode()
"""The content of the REGISTRY node during a restore. It is not a number, so the master and Marathon cannot start.

The mark is followed by a JSON list with the names of the other programs' trees that are being written.
"""

# The keys, and prefixes of keys, of Marathon's values.
FRAMEWORK = "framework"
HANDOVER = "handover"
"""The key of a request for a backup or restore, which Marathon's next leader must carry out before anything else.

This key is never restored.
"""
INSTANCE = "instance:"
SECRET = "secret:"
SUBSCRIBERS = "subscribers"
JOB = "job:"
JOB_STATE = "job-state:"
JOBS_CURRENT = "jobs-current"
"""The key that marks the planned job runs as valid.

This key is never restored. Without the key, Marathon discards the runs that were planned before the backup was made.
Such a run may have happened since then, and must not be repeated.
"""

# The prefixes of the keys of the masters' values.
AGENT = "agents/"
RESTRICTION = "restrictions/"
"""The prefix for agents that are deactivated or being drained."""
GONE = "gone/"
"""The prefix for agents that an operator has marked as gone for good."""
MACHINE = "machines/"
SETTINGS = {"quotas/": "quota of", "weights/": "weight of", MACHINE: "maintenance of"}
"""The key prefixes of the settings that operators make in the masters, each with its description for messages."""


@dataclass(frozen=True, slots=True)
class RestoreLosses:
    """What a restore would lose: the apps, jobs and settings that the backup lacks, or has in another version."""

    apps: tuple[str, ...]
    settings: tuple[str, ...]

    def __bool__(self) -> bool:
        return bool(self.apps or self.settings)


@dataclass(frozen=True, slots=True, kw_only=True)
class OnAgents:
    """What the cluster's agents report that they have."""

    frameworks: frozenset[str] = frozenset()
    """Ids of the frameworks that have tasks or volumes."""
    volumes: frozenset[str] = frozenset()
    tasks: frozenset[str] = frozenset()
    """Ids of the running tasks.

    They are collected only with Apache Mesos, whose masters do not list their agents in ZooKeeper.
    """
    asked: frozenset[str] = frozenset()
    """The host names of the agents that have listed all their volumes."""
    unasked: frozenset[str] = frozenset()
    """The host names of the cluster's other agents, whose volumes are unknown."""


NOT_ASKED = OnAgents()
"""The `OnAgents` for callers that have not asked any agent."""


@dataclass(frozen=True, slots=True)
class InstanceIds:
    """The ids of the tasks and volumes that belong to any instance in Marathon's state."""

    ids: frozenset[str]
    apache_instances: bytes
    """The raw instance records of Apache's Marathon. They are not decoded, but only searched for ids."""

    def has_task(self, id: str) -> bool:
        return id in self.ids or id.encode() in self.apache_instances

    def has_volume(self, id: str) -> bool:
        # A volume's id has the form `APP#NAME#UUID`. Apache's records are searched for the UUID.
        return id in self.ids or id.rpartition("#")[2].encode() in self.apache_instances


def read_all(zookeeper: ZooKeeper, cluster: Cluster) -> Data:
    """Return everything that the cluster keeps in ZooKeeper.

    Trees that belong to another ZooKeeper user cannot be read, and are only listed by name.
    """
    mesos, marathon = cluster.mesos.zk_path, cluster.marathon.zk_path
    known_roots = (INTERNAL_ROOT, mesos, marathon)

    others: Nodes = {}
    foreign = []
    for name in sorted(zookeeper.children("/")):
        if f"/{name}" in known_roots:
            continue
        try:
            tree = zookeeper.copy(f"/{name}", excluded_paths=known_roots, acls=True)
        except ForeignError:
            foreign.append(name)
            continue
        others |= {f"/{name}{path}": node for path, node in tree.items()}

    mesos_nodes, marathon_nodes = zookeeper.copy_together(mesos, marathon)
    return Data(mesos=mesos_nodes, marathon=marathon_nodes, others=others, foreign=tuple(foreign))


def list_app_versions(data: Data) -> dict[str, str]:
    """Return a version text for each app and pod, by id. The text changes whenever the definition changes."""
    by_id = {}
    for key, node in _iter_values(data.marathon):
        kind, _, id = key.partition(":")
        # `app:ID` holds an app's current version, and `app:ID@VERSION` holds the definition of each version. Pods use
        # `pod:` in the same way.
        if kind in ("app", "pod") and "@" not in id:
            by_id[id] = node.data.decode(errors="replace")

    # Apache's Marathon has a layout of its own.
    for path, node in data.marathon.items():
        match path.split("/"):
            case ["", "state", "app" | "pod", _, name] if node.data:
                by_id["/" + name.replace("_", "/")] = str(zlib.crc32(node.data))
    return by_id


def decode_records(data: Data) -> dict[str, Any]:
    """Return all values of the bundled Marathon, decoded, by key."""
    return {key: _decode_value(node) for key, node in _iter_values(data.marathon)}


def decode_record(data: Data, key: str) -> Any:
    """Return the bundled Marathon's value for one key, or None."""
    return next((_decode_value(node) for node_key, node in _iter_values(data.marathon) if node_key == key), None)


def with_records(data: Data, changes: Mapping[str, Any]) -> Nodes:
    """Return Marathon's nodes with new values for some existing keys. A value of None removes the key."""
    nodes = {}
    for path, node in data.marathon.items():
        if (key := _parse_key(path)) not in changes:
            nodes[path] = node
        elif changes[key] is not None:
            text = json.dumps(changes[key]).encode()
            nodes[path] = Znode(b"z" + zlib.compress(text) if node.data.startswith(b"z") else text)
    return nodes


def list_jobs(data: Data) -> list[str]:
    return sorted(key.removeprefix(JOB) for key, _ in _iter_values(data.marathon) if key.startswith(JOB))


def list_active_runs(data: Data) -> set[tuple[str, str]]:
    """Return the job id and the run id of each job run that has not ended."""
    states = ((key, _decode_value(node)) for key, node in _iter_values(data.marathon) if key.startswith(JOB_STATE))
    return {(key.removeprefix(JOB_STATE), run["id"]) for key, state in states for run in state.get("active", ())}


def _list_job_versions(data: Data) -> dict[str, str]:
    """Return a checksum of each job's definition. The keys of the result have the form "job ID"."""
    values = _iter_values(data.marathon)
    return {f"job {key.removeprefix(JOB)}": str(zlib.crc32(node.data)) for key, node in values if key.startswith(JOB)}


def list_master_settings(data: Data) -> dict[str, bytes]:
    """Return the settings that operators made in the masters, by a description such as `quota of dev`."""
    return {
        f"{words} {key.removeprefix(kind)}": node.data
        for key, node in _iter_values(data.mesos)
        for kind, words in SETTINGS.items()
        if key.startswith(kind)
    }


def list_secrets(data: Data) -> dict[str, bytes]:
    """Return the encrypted secrets of apps, by name."""
    return {key.removeprefix(SECRET): node.data for key, node in _iter_values(data.marathon) if key.startswith(SECRET)}


def find_node_path(data: Data, key: str) -> str:
    """Return the path of the node that holds one of Marathon's keys. The path is the same in every cluster."""
    return next(path for path in data.marathon if _parse_key(path) == key)


def list_agent_ids(data: Data) -> set[str]:
    """Return the ids of the agents that the masters know.

    The masters ignore the record of an agent that is marked as gone, and so does this function. Such a record can be
    left over, because a master stores the mark first and deletes the record afterwards.
    """
    keys = {key for key, _ in _iter_values(data.mesos)}
    recorded = {key.removeprefix(AGENT) for key in keys if key.startswith(AGENT)}
    return {agent_id for agent_id in recorded if GONE + agent_id not in keys}


def find_interrupted_restore(data: Data) -> list[str] | None:
    """Return the names of the other programs' trees that an interrupted restore was writing.

    The list may be empty. The result is None if no restore was interrupted.
    """
    for tree in (data.mesos, data.marathon):
        content = tree.get(REGISTRY, Znode()).data
        if content.startswith(UNFINISHED_MARK):
            listed: list[str] = json.loads(content.removeprefix(UNFINISHED_MARK))
            return listed
    return None


def find_losses(present: Data, backup: Data) -> RestoreLosses:
    """Return what the cluster has now, and would lose if the backup were restored.

    A restore keeps the secrets that the backup lacks. So a secret's value is lost only if the backup has the same
    secret with a different value.
    """
    backup_apps = list_app_versions(backup) | _list_job_versions(backup)
    backup_settings = list_master_settings(backup)
    backup_secrets = list_secrets(backup)
    present_apps = list_app_versions(present) | _list_job_versions(present)

    lost_apps = [id for id, version in sorted(present_apps.items()) if backup_apps.get(id) != version]
    lost_settings = [
        name for name, value in sorted(list_master_settings(present).items()) if backup_settings.get(name) != value
    ]
    for name, value in sorted(list_secrets(present).items()):
        if name in backup_secrets and backup_secrets[name] != value:
            lost_settings.append(f"secret {name}")
    return RestoreLosses(tuple(lost_apps), tuple(lost_settings))


def list_other_trees(data: Data) -> list[str]:
    """Return the names of the trees in ZooKeeper that belong neither to Mesos nor to Marathon."""
    return sorted({path.split("/")[1] for path in data.others})


def find_missing_trees(backup: Data, present: Data) -> list[str]:
    """Return the other programs' trees that only the backup has.

    A restore adds these trees, and never changes a tree that exists.
    """
    return [name for name in list_other_trees(backup) if name not in (*list_other_trees(present), *present.foreign)]


def iter_instances(data: Data) -> Iterator[tuple[str, str, Mapping[str, Any]]]:
    """Yield a tuple for each instance of the bundled Marathon: the path of its node, its id, and its record.

    The field `app` of a record is a pair of the app's id and version.
    """
    for path, node in data.marathon.items():
        if (key := _parse_key(path)).startswith(INSTANCE):
            yield path, key.removeprefix(INSTANCE), _decode_value(node)


def count_running_tasks(data: Data, except_for: Collection[str] = ()) -> Counter[str]:
    """Return the number of running instances of each app and pod. `except_for` has the ids of instances to skip."""
    counted = (instance for _, id, instance in iter_instances(data) if id not in except_for)
    return Counter(str(instance["app"][0]) for instance in counted if instance["condition"] == "Running")


def collect_instance_ids(data: Data) -> InstanceIds:
    """Return the ids of the tasks and volumes of all instances that Marathon has not decommissioned."""
    ids = set()
    for key, node in _iter_values(data.marathon):
        if key.startswith(INSTANCE) and (instance := _decode_value(node))["goal"] != "Decommissioned":
            ids |= {task["id"] for task in (instance.get("task"), *instance.get("others", ())) if task}
            ids |= _list_volume_ids(instance)
    apache = (node.data for path, node in data.marathon.items() if path.startswith("/state/instance/"))
    return InstanceIds(frozenset(ids), b"\n".join(apache))


def find_framework_id(data: Data) -> str:
    """Return the framework id of the bundled Marathon, or "" if it has none."""
    return next((str(_decode_value(node)) for key, node in _iter_values(data.marathon) if key == FRAMEWORK), "")


def list_abandoned_frameworks(data: Data) -> list[str]:
    """Return the framework ids of former Marathons whose tasks the operator has left running."""
    return data.marathon.get(ABANDONED_NODE, Znode()).data.decode(errors="replace").split()


def choose_framework_id(backup: Data, present: Data, on_agents: OnAgents) -> str:
    """Return the framework id that Marathon will have after the restore.

    In Mesos, tasks and volumes belong to a framework id, and only a framework with that id can manage them. So the
    backup's id is chosen if the agents still have tasks or volumes under that id. Otherwise the present id is chosen if
    Marathon has instances now, so that Marathon can stop their tasks. In all other cases the backup's id is chosen.
    """
    has_instances = any(key.startswith(INSTANCE) for key, _ in _iter_values(present.marathon))
    if has_instances and find_framework_id(backup) not in on_agents.frameworks:
        return find_framework_id(present) or find_framework_id(backup)
    return find_framework_id(backup)


def find_damage(data: Data) -> str:
    """Return why a master or Marathon could not start with `data`, or "" if nothing is wrong."""
    for name, nodes in (("the masters'", data.mesos), ("Marathon's", data.marathon)):
        registry_content = nodes.get(REGISTRY, Znode()).data.strip()
        if registry_content and not registry_content.isdigit():
            return f"{name} state comes from a later release, or from an unfinished restore"
        if orphan := next((path for path in nodes if path and path.rpartition("/")[0] not in nodes), ""):
            return f"{name} state has the node {orphan} without its parent"

    values = dict(_iter_values(data.marathon))
    for key, node in values.items():
        try:
            value: Any = _decode_value(node)
            points_to_version = key.startswith(("app:", "pod:")) and "@" not in key
            if points_to_version and f"{key}@{value}" not in values:
                return f"Marathon's state lacks the definition of {key}"
            if key.startswith(INSTANCE) and not {"app", "condition", "goal"} <= set(value):
                return f"Marathon's record {key} is incomplete"
        except ValueError, TypeError, zlib.error:
            return f"Marathon's record {key} cannot be read"
    return ""


def write_masters(zookeeper: ZooKeeper, cluster: Cluster, backup: Data, others: list[str]) -> None:
    """Replace the masters' state with the state from a backup, and add the other programs' trees named in `others`.

    The masters and Marathons must be stopped. Afterwards, no Marathon can start until `write_marathon` has finished.
    """
    mark = UNFINISHED_MARK + json.dumps(others).encode()
    nodes = build_master_nodes(backup, read_all(zookeeper, cluster))

    # If the restore is interrupted, these marks keep Marathon and the masters from starting on half-written data.
    zookeeper.put(cluster.marathon.zk_path + REGISTRY, mark)
    if nodes:
        zookeeper.put(cluster.mesos.zk_path + REGISTRY, mark)

    zookeeper.add({path: node for path, node in backup.others.items() if path.split("/")[1] in others})
    if nodes:
        zookeeper.write(cluster.mesos.zk_path, nodes, last=REGISTRY)


def write_marathon(zookeeper: ZooKeeper, cluster: Cluster, backup: Data, on_agents: OnAgents = NOT_ASKED) -> None:
    """Replace Marathon's state with the state from a backup.

    Call this only after the agents have registered with the masters. Otherwise their instances would be left out.
    """
    present = read_all(zookeeper, cluster)
    nodes = build_marathon_nodes(backup, present, on_agents)
    for path, node in nodes.items():
        if _parse_key(path) == FRAMEWORK:
            # Write the framework id first. If the restore is interrupted, the next attempt then chooses the same id.
            zookeeper.put(cluster.marathon.zk_path + path, node.data)
    zookeeper.write(cluster.marathon.zk_path, nodes, last=REGISTRY)


def build_master_nodes(backup: Data, present: Data) -> Nodes:
    """Return the masters' nodes to restore: the backup's registry, but with the agents as they are now.

    The backup's agents are not restored, because the masters would wait for every listed agent, even an agent that no
    longer exists. Drains and maintenances that have ended since the backup are left out too, so that they do not begin
    again.
    """
    if REGISTRY not in backup.mesos:
        return {}

    nodes = {}
    for path, node in backup.mesos.items():
        maintenance_has_ended = _is_down_for_maintenance(path, node) and not _is_down_for_maintenance(
            path, present.mesos.get(path)
        )
        if not _parse_key(path).startswith((AGENT, RESTRICTION)) and not maintenance_has_ended:
            nodes[path] = node

    for path, node in present.mesos.items():
        if _parse_key(path).startswith((AGENT, RESTRICTION, GONE)):
            nodes[path] = node
            # Make sure that the node's parent exists.
            nodes.setdefault(path.rpartition("/")[0], Znode())
    return nodes


def _is_down_for_maintenance(path: str, node: Znode | None) -> bool:
    """Return whether a node records that a machine is down for maintenance.

    The agent on such a machine cannot register.
    """
    if node is None or not _parse_key(path).startswith(MACHINE):
        return False
    return bool(_decode_value(node).get("info", {}).get("mode") == "DOWN")


def build_marathon_nodes(backup: Data, present: Data, on_agents: OnAgents = NOT_ASKED) -> Nodes:
    """Return Marathon's nodes to restore: the backup's nodes, adapted to the cluster as it is now.

    Instances whose agents or volumes are missing are left out, because Marathon would wait for those agents and
    volumes. Secrets that only the cluster has are kept. The cluster's present framework id is kept too, if
    `choose_framework_id` chooses that id.
    """
    agent_ids = list_agent_ids(present)
    nodes = {}
    for path, node in backup.marathon.items():
        key = _parse_key(path)
        is_stranded = key.startswith(INSTANCE) and not can_stay(_decode_value(node), agent_ids, on_agents)
        if key not in (HANDOVER, JOBS_CURRENT) and not is_stranded:
            nodes[path] = node

    backup_secrets = list_secrets(backup)
    for path, node in present.marathon.items():
        key = _parse_key(path)
        if key.startswith(SECRET) and key.removeprefix(SECRET) not in backup_secrets:
            nodes[path] = node
            # Make sure that the node's ancestors exist.
            for parent in ("", REGISTRY, path.rpartition("/")[0]):
                nodes.setdefault(parent, Znode())

    if choose_framework_id(backup, present, on_agents) != find_framework_id(backup):
        nodes |= {path: node for path, node in present.marathon.items() if _parse_key(path) == FRAMEWORK}
    return nodes


def _iter_values(nodes: Nodes) -> Iterator[tuple[str, Znode]]:
    """Yield the key and the node of each value that the bundled Mesos or Marathon has stored."""
    return ((key, node) for path, node in nodes.items() if (key := _parse_key(path)))


def _parse_key(path: str) -> str:
    """Return the key in a path of the form `/registry/SHARD/KEY`, or "" for any other path."""
    match path.split("/"):
        case ["", "registry", _, name]:
            return unquote(name)
    return ""


def _decode_value(node: Znode) -> Mapping[str, Any]:
    """Return the JSON value in a node of Marathon's store. Long values are compressed, and begin with `z`."""
    text = zlib.decompress(node.data[1:]) if node.data.startswith(b"z") else node.data
    document: Mapping[str, Any] = json.loads(text)
    return document


def _list_volume_ids(instance: Mapping[str, Any]) -> set[str]:
    return {volume["id"] for volume in (instance.get("reservation") or {}).get("volumes", ())}


def can_stay(instance: Mapping[str, Any], known_agents: set[str], on_agents: OnAgents) -> bool:
    """Return whether an instance from the backup can continue in the cluster.

    An instance can continue if its agent, task or volumes may still exist. `known_agents` has the ids of the agents
    that the masters know. An instance with a `hold` and no agent can continue too: the restore keeps such an instance
    stopped in order to give it new volumes.
    """
    agent, volumes = instance.get("agent") or {}, _list_volume_ids(instance)
    if instance.get("hold") and not agent:
        return True
    # The volumes may exist if an agent has reported one of them, or if their agent could not be asked.
    if volumes and (volumes & on_agents.volumes or agent.get("host") in on_agents.unasked):
        return True
    if (instance.get("task") or {}).get("id") in on_agents.tasks:
        return True
    # It is enough that the master knows the agent, unless the agent has listed its volumes and this instance's volumes
    # are missing from the list.
    are_volumes_gone = bool(volumes) and agent.get("host") in on_agents.asked
    return agent.get("id") in known_agents and not are_volumes_gone
