"""An in-memory copy of Marathon's key-value store, which turns changes of Marathon's state into values to write.

`Archive` is built from all stored values (see `records.py` for their keys). It provides the state that a newly elected
Marathon leader starts from, and the old versions of apps, pods and groups that the API shows. This module does no I/O.
`writer.py` reads and writes the store.

The root of the tree of groups gets a new version with every edit. The store has the current tree as three flat
*tables*: apps, pods and groups, each by id. For each version of the root, the store also has a *tree change*, which
lists the table entries that this version replaced. An earlier tree is rebuilt by undoing tree changes.

An *item* is an app or a pod. Each version of an item is stored once, as a *definition*, under a key such as
`app:<id>@<version>`.

The archive keeps the last `max_versions` tree changes, and the last `max_versions` definitions of each item. An older
definition or tree is kept as long as a stored tree change, an instance, a running deployment or a release record
refers to it.
"""

from __future__ import annotations

import logging
import zlib
from collections import Counter
from collections.abc import Iterable, Iterator, Sequence
from itertools import pairwise
from typing import Any, TypeVar

import msgspec
from msgspec.structs import replace

from mesosctl.runtime.coordination.registry import MAX_VALUE_BYTES
from mesosctl.runtime.marathon.core.effects import (
    DeploymentAdded,
    DeploymentRemoved,
    HistoryChanged,
    InstanceChanged,
    InstanceRemoved,
    LastFailureChanged,
    RootChanged,
    SecretChanged,
    StateChange,
)
from mesosctl.runtime.marathon.core.job_structs import JobChanged, JobsCurrent, JobStateChanged
from mesosctl.runtime.marathon.core.secrets import SealedSecret
from mesosctl.runtime.marathon.core.structs import (
    MAX_MESSAGE_CHARACTERS,
    AppHistory,
    Deployment,
    Instance,
    InstanceTask,
    Snapshot,
)
from mesosctl.runtime.marathon.store import records
from mesosctl.runtime.marathon.store.jobs import JobArchive
from mesosctl.runtime.marathon.store.records import (
    GroupNode,
    StoredDeployment,
    StoredInstance,
    TreeChange,
    decode_value,
    encode_value,
)
from mesosctl.runtime.marathon.store.trees import Tables, assemble_tree, diff_trees, merge_changes, set_or_delete
from mesosctl.shared.marathon_model import App, Group, ModelError, Pod, RunSpec
from mesosctl.shared.marathon_model.group import find_group

log = logging.getLogger(__name__)

_DISPENSABLE_PREFIXES = (
    records.DEPLOYMENT,
    records.FAILURE,
    records.HISTORY,
    records.JOB,
    records.JOB_STATE,
    records.SECRET,
    records.SUBSCRIBERS,
)
"""The key prefixes of the records that Marathon can do without. If such a record is damaged, it is skipped."""
_MAX_MERGED_BYTES = 64 * 1024
"""Two tree changes are merged only if the result has at most this size.

This is far below the size limit of a ZooKeeper node.
"""
Item = TypeVar("Item", App, Pod)
Values = dict[str, bytes | None]
"""Values to write, by key. None deletes the key."""
Failure = dict[str, Any]
DefinitionCache = dict[str, Any]
"""A cache of decoded definitions by key. Trees that are read with the same cache share their definition objects."""


class Archive:
    """The content of the store. Each method that changes the content returns the values that the caller must write."""

    def __init__(self, values: dict[str, bytes], max_versions: int) -> None:
        """Load `values`, which are all the keys and values of the store.

        Raise msgspec.MsgspecError or zlib.error if the tree or an instance is damaged. Marathon must not start without
        these records: it would take their running tasks for unknown ones, kill them, and destroy their volumes. Other
        damaged records are skipped, and listed in `unreadable`.
        """
        self.unreadable: dict[str, str] = {}
        """Why each skipped record cannot be read, by key. The damaged record stays in the store until it is
        overwritten.
        """
        self._max_versions = max_versions
        self._definitions: dict[str, bytes] = {}
        """All stored definitions by key, still encoded."""
        self._current = Tables()
        self._changes: dict[str, TreeChange] = {}
        """The tree changes, oldest first. The key is the root version that the change led to."""
        self._instances: dict[str, StoredInstance] = {}
        self._deployments: dict[str, StoredDeployment] = {}
        self._versions: dict[str, list[str]] = {}
        """The stored versions of each app and pod, oldest first. The key has no version, as in `app:<id>`."""
        self._reference_counts: Counter[str] = Counter()
        """How many of the stored tree changes and instances refer to each definition, by the definition's key."""

        self.framework_id: str | None = None
        self.subscribers: list[str] = []
        """URLs that events are posted to."""
        self.failures: dict[str, Failure] = {}
        """The last failure of each app's tasks, by app id, in the form that clients read."""
        self._histories: dict[str, AppHistory] = {}
        self.secrets: dict[str, SealedSecret] = {}
        self._jobs = JobArchive()

        for key, value in values.items():
            try:
                self._load_record(key, value)
            except (msgspec.MsgspecError, zlib.error, ModelError) as error:
                if not key.startswith(_DISPENSABLE_PREFIXES):
                    raise
                log.error("The record %s cannot be read, and is set aside: %s", key, error)
                self.unreadable[key] = f"it cannot be read: {error}"

        self._changes = dict(sorted(self._changes.items()))
        for versions in self._versions.values():
            versions.sort()
        for change in self._changes.values():
            self._reference_counts.update(_list_definition_keys(change))
        self._reference_counts.update(_instance_definition_key(instance) for instance in self._instances.values())

    # Writing.

    def set_framework_id(self, framework_id: str | None) -> Values:
        """Set Marathon's framework id, or delete it if it is None."""
        self.framework_id = framework_id
        return {records.FRAMEWORK: None if framework_id is None else encode_value(framework_id)}

    def set_subscribers(self, urls: list[str]) -> Values:
        self.subscribers = urls
        return {records.SUBSCRIBERS: encode_value(urls)}

    def record(self, changes: Sequence[StateChange]) -> Values:
        """Apply these changes of Marathon's state to the archive, and return the values to write.

        A `StateChange` can concern the tree, an instance, a deployment, a secret and so on.
        """
        values: Values = {}

        for change in changes:
            match change:
                case RootChanged(old, new):
                    self._record_root_change(old, new, values)
                case InstanceChanged(instance):
                    self._record_instance(instance, values)
                case InstanceRemoved(id):
                    self._record_instance_removal(id, values)
                case DeploymentAdded(deployment):
                    stored = records.to_stored_deployment(deployment)
                    self._deployments[deployment.id] = stored
                    values[f"{records.DEPLOYMENT}{deployment.id}"] = encode_value(stored)
                case DeploymentRemoved(id):
                    if self._deployments.pop(id, None):
                        values[f"{records.DEPLOYMENT}{id}"] = None
                case LastFailureChanged(app_id, failure):
                    self._record_last_failure(app_id, failure, values)
                case HistoryChanged(app_id, history):
                    set_or_delete(self._histories, app_id, history)
                    values[f"{records.HISTORY}{app_id}"] = _encode_unless_none(history)
                case SecretChanged(name, sealed):
                    set_or_delete(self.secrets, name, sealed)
                    values[f"{records.SECRET}{name}"] = _encode_unless_none(sealed)
                case JobChanged() | JobStateChanged() | JobsCurrent():
                    values |= self._jobs.record(change)

        return values

    # Reading.

    def snapshot(self) -> Snapshot:
        """Return the state that a new leader starts with: tree, instances, deployments, histories and jobs.

        A deployment is left out if its original tree or its target tree can no longer be rebuilt.
        """
        decoded: DefinitionCache = {}
        root = self._build_tree(self._current, decoded)
        trees = {root.version: root}

        deployments = []
        for id, stored in self._deployments.items():
            for version in (stored.original, stored.target):
                if version in trees:
                    continue
                tables = self._rebuild_tables(version)
                if tables is not None:
                    trees[version] = self._build_tree(tables, decoded)
            if stored.original in trees and stored.target in trees:
                deployments.append(
                    Deployment(
                        id=id,
                        version=stored.version,
                        original=trees[stored.original],
                        target=trees[stored.target],
                        steps=stored.steps,
                        kills=stored.kills,
                        startup_check=stored.startup_check,
                        undoes=stored.undoes,
                    )
                )

        instances = [
            Instance(
                id=id,
                app=self._read_instance_definition(stored, decoded),
                since=stored.since,
                condition=stored.condition,
                goal=stored.goal,
                incarnation=stored.incarnation,
                agent=stored.agent,
                task=stored.task,
                created=stored.created,
                others=stored.others,
                reservation=stored.reservation,
                crashes=stored.crashes,
                hold=stored.hold,
                move=stored.move,
                spare=stored.spare,
                hostname=stored.hostname,
            )
            for id, stored in self._instances.items()
        ]

        kept = tuple(self._read_kept_definitions(decoded))
        return Snapshot(root, tuple(instances), tuple(deployments), dict(self._histories), self._jobs.snapshot(), kept)

    def app_versions(self, id: str) -> list[str]:
        """Return the stored versions of an app, newest first."""
        return self._versions.get(f"{records.APP}{id}", [])[::-1]

    def app_at(self, id: str, version: str) -> App | None:
        key = records.definition_key(records.APP, id, version)
        return self._read_definition(key, App, {}) if key in self._definitions else None

    def pod_versions(self, id: str) -> list[str]:
        """Return the stored versions of a pod, newest first."""
        return self._versions.get(f"{records.POD}{id}", [])[::-1]

    def pod_at(self, id: str, version: str) -> Pod | None:
        key = records.definition_key(records.POD, id, version)
        return self._read_definition(key, Pod, {}) if key in self._definitions else None

    def root_at(self, version: str) -> Group | None:
        tables = self._rebuild_tables(version)
        return None if tables is None else self._build_tree(tables, {})

    def group_at(self, id: str, version: str) -> Group | None:
        root = self.root_at(version)
        return find_group(root, id) if root else None

    def group_versions(self, id: str) -> list[str]:
        """Return the versions of the root in which this group existed, newest first."""
        tables = self._current.copy()
        versions = []
        for version, change in reversed(self._changes.items()):
            if id in tables.groups:
                versions.append(version)
            tables.undo(change)
        return versions

    # Internals.

    def _load_record(self, key: str, value: bytes) -> None:
        """Decode one stored value into the attribute that its key belongs to. Unknown keys are ignored.

        Definitions are kept encoded until they are needed.
        """
        kind, _, rest = key.partition(":")
        id, has_version, version = rest.rpartition("@")

        match f"{kind}:":
            case records.APP | records.POD if has_version:
                self._definitions[key] = value
                self._versions.setdefault(f"{kind}:{id}", []).append(version)
            case records.APP:
                self._current.apps[rest] = decode_value(value, str)
            case records.POD:
                self._current.pods[rest] = decode_value(value, str)
            case records.GROUP:
                self._current.groups[rest] = decode_value(value, GroupNode)
            case records.CHANGE:
                self._changes[rest] = decode_value(value, TreeChange)
            case records.INSTANCE:
                self._instances[rest] = decode_value(value, StoredInstance)
            case records.DEPLOYMENT:
                self._deployments[rest] = decode_value(value, StoredDeployment)
            case records.FAILURE:
                self.failures[rest] = decode_value(value, Failure)
            case records.HISTORY:
                self._histories[rest] = decode_value(value, AppHistory)
            case records.SECRET:
                self.secrets[rest] = decode_value(value, SealedSecret)
            case _ if key.startswith((records.JOB, records.JOB_STATE, records.JOBS_CURRENT)):
                self._jobs.load(key, value)
            case _ if key == records.FRAMEWORK:
                self.framework_id = decode_value(value, str)
            case _ if key == records.SUBSCRIBERS:
                self.subscribers = decode_value(value, list[str])

    def _record_root_change(self, old: Group, new: Group, values: Values) -> None:
        """Record a new tree: its new definitions, the changed entries of the tables, and the `TreeChange`.

        Then delete the tree changes and definitions that have become too old. All writes are added to `values`.
        """
        change, added = diff_trees(old, new)
        for item in added:
            prefix = records.APP if isinstance(item, App) else records.POD
            key = records.definition_key(prefix, item.id, item.version)
            if key not in self._definitions:
                self._definitions[key] = encode_value(item)
                values[key] = self._definitions[key]
                self._versions.setdefault(f"{prefix}{item.id}", []).append(item.version)

        self._current.apply(change)
        for id in change.apps:
            values[f"{records.APP}{id}"] = _encode_unless_none(self._current.apps.get(id))
        for id in change.pods:
            values[f"{records.POD}{id}"] = _encode_unless_none(self._current.pods.get(id))
        for id in change.groups:
            values[f"{records.GROUP}{id}"] = _encode_unless_none(self._current.groups.get(id))

        values[f"{records.CHANGE}{new.version}"] = encode_value(change)
        self._changes[new.version] = change
        self._reference_counts.update(_list_definition_keys(change))

        self._prune_tree_changes(values)
        self._prune_definitions([*_list_item_keys(change)], values)

    def _prune_tree_changes(self, values: Values) -> None:
        """Remove the tree changes that are older than the last `max_versions`.

        Each running deployment refers to two trees: the original and the target. Both must stay readable, and
        rebuilding a tree means undoing every later tree change. So an old change that leads away from such a tree, or
        comes after it, cannot simply be removed. It is merged into the next change instead.
        """
        needed = {
            version for deployment in self._deployments.values() for version in (deployment.original, deployment.target)
        }
        versions = list(self._changes)
        excess_count = max(0, len(versions) - self._max_versions)

        # Go through the excess changes, oldest first, each with its successor.
        for version, following in pairwise(versions[: excess_count + 1]):
            if version in needed:
                continue
            is_oldest = version == next(iter(self._changes))
            if is_oldest and self._changes[version].previous not in needed:
                self._forget_change(version, values)
            elif following != versions[-1]:
                # Never merge into the newest change, because the tree just before the newest change would be lost. The
                # deployment that is now being started has that tree as its original. That deployment is recorded only
                # after the change, so its trees are not in `needed` yet.
                self._merge_changes(version, following, values)

    def _merge_changes(self, version: str, following: str, values: Values) -> None:
        """Merge a tree change into the following change, unless the result would be too large.

        The tree between the two changes can then no longer be rebuilt, so the definitions that only this tree used can
        be deleted. Without merging, one stuck deployment would keep every later version of all other apps in the store.
        """
        later = self._changes[following]
        merged = merge_changes(self._changes[version], later)
        value = encode_value(merged)
        if len(value) > _MAX_MERGED_BYTES:
            return

        self._changes[following] = merged
        values[f"{records.CHANGE}{following}"] = value
        self._reference_counts.update(_list_definition_keys(merged))
        self._reference_counts.subtract(_list_definition_keys(later))
        self._forget_change(version, values)

    def _forget_change(self, version: str, values: Values) -> None:
        """Delete a tree change, and any old definitions that only this change referred to."""
        change = self._changes.pop(version)
        values[f"{records.CHANGE}{version}"] = None
        self._reference_counts.subtract(_list_definition_keys(change))
        self._prune_definitions(_list_item_keys(change), values)

    def _prune_definitions(self, items: Iterable[str], values: Values) -> None:
        """Delete the old definitions of these apps and pods, unless something still refers to them.

        `items` are keys without a version. A definition is old if it is not among the item's last `max_versions`. If an
        item has been removed, all its definitions count as old.
        """
        for item in items:
            versions = self._versions.get(item, [])
            keep_count = self._max_versions if self._get_current_version(item) else 0
            too_old = versions[: max(0, len(versions) - keep_count)]
            needed = {self._get_current_version(item), *self._list_kept_versions(item.partition(":")[2])}
            for version in too_old:
                key = f"{item}@{version}"
                if self._reference_counts[key] <= 0 and version not in needed:
                    versions.remove(version)
                    del self._definitions[key], self._reference_counts[key]
                    values[key] = None
            if not versions:
                self._versions.pop(item, None)

    def _list_kept_versions(self, id: str) -> list[str]:
        """Return the versions that the release record of an app or a pod refers to."""
        history = self._histories.get(id)
        return [known.version for known in history.releases.known_versions] if history else []

    def _read_kept_definitions(self, decoded: DefinitionCache) -> Iterator[RunSpec]:
        """Yield the definitions that release records refer to. Marathon 0.8.0 may have deleted some of them."""
        for id in self._histories:
            for version in self._list_kept_versions(id):
                if (key := records.definition_key(records.APP, id, version)) in self._definitions:
                    yield self._read_definition(key, App, decoded)
                elif (key := records.definition_key(records.POD, id, version)) in self._definitions:
                    yield self._read_definition(key, Pod, decoded)

    def _record_instance(self, instance: Instance, values: Values) -> None:
        """Record a new or changed instance. Also record the definition that it runs, if that is not stored yet."""
        stored = StoredInstance(
            app=(instance.app.id, instance.app.version),
            since=instance.since,
            condition=instance.condition,
            goal=instance.goal,
            incarnation=instance.incarnation,
            agent=instance.agent,
            task=instance.task,
            created=instance.created,
            others=instance.others,
            reservation=instance.reservation,
            pod=isinstance(instance.app, Pod),
            crashes=instance.crashes,
            hold=instance.hold,
            move=instance.move,
            spare=instance.spare,
            hostname=instance.hostname,
        )

        before = self._instances.get(instance.id)
        key = _instance_definition_key(stored)
        if before is None or _instance_definition_key(before) != key:
            self._reference_counts[key] += 1
            if key not in self._definitions:
                self._definitions[key] = encode_value(instance.app)
                values[key] = self._definitions[key]
                self._versions.setdefault(_item_key(stored), []).append(instance.app.version)
            if before is not None:
                self._reference_counts[_instance_definition_key(before)] -= 1

        # An executor can make a task's status so long that the instance would not fit into one stored value.
        value = encode_value(stored)
        if len(value) > MAX_VALUE_BYTES:
            stored = _without_details(stored)
            value = encode_value(stored)
        self._instances[instance.id] = stored
        values[f"{records.INSTANCE}{instance.id}"] = value

    def _record_instance_removal(self, id: str, values: Values) -> None:
        stored = self._instances.pop(id, None)
        if stored:
            values[f"{records.INSTANCE}{id}"] = None
            self._reference_counts[_instance_definition_key(stored)] -= 1
            self._prune_definitions([_item_key(stored)], values)

    def _record_last_failure(self, app_id: str, failure: Failure | None, values: Values) -> None:
        if failure is not None:
            self.failures[app_id] = failure
        elif self.failures.pop(app_id, None) is None:
            # No failure is stored, so there is nothing to delete.
            return
        values[f"{records.FAILURE}{app_id}"] = _encode_unless_none(failure)

    def _get_current_version(self, item: str) -> str | None:
        """Return the current version of the app or pod with this key, or None if it has been removed."""
        kind, _, id = item.partition(":")
        return (self._current.apps if f"{kind}:" == records.APP else self._current.pods).get(id)

    def _rebuild_tables(self, version: str) -> Tables | None:
        """Return the tables as they were at a version of the root, or None if that version is no longer stored."""
        tables = self._current.copy()
        for changed_to, change in reversed(self._changes.items()):
            if changed_to == version:
                return tables
            tables.undo(change)
            if change.previous == version:
                return tables
        return None

    def _build_tree(self, tables: Tables, decoded: DefinitionCache) -> Group:
        apps = {
            id: self._read_definition(records.definition_key(records.APP, id, version), App, decoded)
            for id, version in tables.apps.items()
        }
        pods = {
            id: self._read_definition(records.definition_key(records.POD, id, version), Pod, decoded)
            for id, version in tables.pods.items()
        }
        return assemble_tree(tables.groups, apps, pods)

    def _read_instance_definition(self, stored: StoredInstance, decoded: DefinitionCache) -> RunSpec:
        key = _instance_definition_key(stored)
        return self._read_definition(key, Pod, decoded) if stored.pod else self._read_definition(key, App, decoded)

    def _read_definition(self, key: str, kind: type[Item], decoded: DefinitionCache) -> Item:
        if key not in decoded:
            decoded[key] = decode_value(self._definitions[key], kind)
        definition: Item = decoded[key]
        return definition


def _without_details(stored: StoredInstance) -> StoredInstance:
    """Return a smaller form of the instance, without the `data` of its tasks' statuses and with long messages cut.

    An executor can make `data` and `message` arbitrarily large.
    """

    def shorten(task: InstanceTask) -> InstanceTask:
        if task.status is None:
            return task
        message = task.status.message and task.status.message[:MAX_MESSAGE_CHARACTERS]
        return replace(task, status=replace(task.status, data=None, message=message))

    return replace(stored, task=stored.task and shorten(stored.task), others=tuple(map(shorten, stored.others)))


def _encode_unless_none(value: object) -> bytes | None:
    return None if value is None else encode_value(value)


def _instance_definition_key(stored: StoredInstance) -> str:
    """Return the key of the definition that the instance runs."""
    return records.definition_key(records.POD if stored.pod else records.APP, *stored.app)


def _item_key(stored: StoredInstance) -> str:
    """Return the key of the instance's app or pod, without a version."""
    id, _version = stored.app
    return f"{records.POD if stored.pod else records.APP}{id}"


def _list_item_keys(change: TreeChange) -> list[str]:
    """Return the keys, without a version, of the apps and pods that a change concerns."""
    return [*(f"{records.APP}{id}" for id in change.apps), *(f"{records.POD}{id}" for id in change.pods)]


def _list_definition_keys(change: TreeChange) -> list[str]:
    """Return the keys of all definitions, old and new, that a change refers to."""
    keys: list[str] = []
    for prefix, table in ((records.APP, change.apps), (records.POD, change.pods)):
        for id, old_and_new in table.items():
            keys += (records.definition_key(prefix, id, version) for version in old_and_new if version is not None)
    return keys
