"""Extracts individual apps and pods from a backup, for `mesosctl restore --app`.

A backup holds Marathon's whole state (`Data`) as records by key. The record `app:ID` holds only the app's current
version, a timestamp. The definition itself is in the record `app:ID@VERSION`. Pods use `pod:` in the same way. `select`
turns each chosen app into a `SavedApp`, which has the definition and lists the saved persistent volumes of each
instance.
"""

from collections.abc import Collection, Iterator, Mapping, Sequence
from dataclasses import dataclass
from typing import Any

import msgspec

from mesosctl.clients import specs
from mesosctl.clients.answers import Spec
from mesosctl.errors import RefusedError
from mesosctl.operations.backup import instances, trees
from mesosctl.operations.backup.contents import Data, SavedVolume
from mesosctl.operations.backup.volumes import is_selected
from mesosctl.shared.marathon_model import App, Pod, RunSpec, app_json, pod_json
from mesosctl.shared.marathon_model.stated_strategy import has_explicit_strategy
from mesosctl.support.app_ids import absolute
from mesosctl.support.text import list_some

GROUP_KEY_PREFIX = "group:"


@dataclass(frozen=True, slots=True, kw_only=True)
class SavedInstance:
    """An instance of an app or pod whose volumes are in the backup."""

    id: str
    hostname: str
    """The stable host name of the instance's container, or "" if it had none.

    A restore should keep this name, because a program may have stored data under it.
    """
    is_suspended: bool
    volumes: Sequence[SavedVolume]


@dataclass(frozen=True, slots=True, kw_only=True)
class SavedApp:
    """An app or a pod from a backup."""

    spec: RunSpec
    instances: Sequence[SavedInstance]
    """The instances whose volumes are in the backup. Running instances come before suspended instances."""
    lacks_data: bool
    """Whether the app had volumes that the backup does not include."""

    @property
    def id(self) -> str:
        return self.spec.id

    @property
    def volumes(self) -> list[SavedVolume]:
        return [volume for instance in self.instances for volume in instance.volumes]

    @property
    def is_never_root(self) -> bool:
        """Whether Marathon had marked the app so that agents must not run its tasks as root."""
        return isinstance(self.spec, App) and self.spec.is_never_root

    @property
    def definition(self) -> Spec:
        """The definition as a user would write it in a file.

        The stored definition has an upgrade strategy even if the user never chose one. Such a default strategy is left
        out, so that Marathon does not take it for the user's choice. The labels that mesosctl adds are left out too.
        """
        if isinstance(self.spec, Pod):
            document = pod_json(self.spec)
            parent, strategy_key = document.get("scheduling", {}), "upgrade"
        else:
            document = app_json(self.spec)
            parent, strategy_key = document, "upgradeStrategy"
        if not has_explicit_strategy(self.spec):
            parent.pop(strategy_key, None)
        return specs.without_labels(specs.definition_of(document), *specs.OWN_LABELS)


def select(data: Data, volumes: Sequence[SavedVolume], selection: Collection[str]) -> list[SavedApp]:
    """Return the backup's apps and pods that are in `selection`, which lists ids of apps, pods and groups.

    `volumes` are the backup's saved volumes. Raises RefusedError if the backup is damaged, or if a selected id matches
    nothing. Also raises if the backup comes from the original Marathon, and not from the implementation that mesosctl
    ships.
    """
    ids = sorted(trees.list_app_versions(data))
    # Only the Marathon that mesosctl ships has the ZooKeeper node `trees.REGISTRY`.
    if ids and trees.REGISTRY not in data.marathon:
        raise RefusedError(
            "the backup is from Apache's Marathon, whose state can only be restored as a whole; nothing was changed",
            fix="use `mesosctl app apply` and `mesosctl volume import`, or leave out --app",
        )
    if damage := trees.find_damage(data):
        raise _make_damage_error(damage)
    for name in selection:
        if not any(is_selected(id, [name]) for id in ids):
            known = f"it has {list_some(ids, 'in all')}" if ids else None
            raise RefusedError(f"the backup has no app or pod {absolute(name)}, and none in such a group", fix=known)

    records, saved_ids = trees.decode_records(data), {volume.id for volume in volumes}
    without_data = {volume.app for volume in instances.list_volumes(data) if volume.id not in saved_ids}
    without_data |= {
        record["app"][0] for _, _, record in trees.iter_instances(data) if instances.awaits_restore(record)
    }
    return [
        SavedApp(
            spec=_load_definition(records, id),
            instances=_list_saved_instances(records, volumes, id),
            lacks_data=id in without_data,
        )
        for id in ids
        if is_selected(id, selection)
    ]


def list_groups(data: Data, selection: Collection[str]) -> Iterator[Spec]:
    """Yield the definitions of the selected groups, parents first.

    Each definition has the group's dependencies, but no apps or subgroups.
    """
    for key, record in sorted(trees.decode_records(data).items()):
        id = key.removeprefix(GROUP_KEY_PREFIX)
        if key.startswith(GROUP_KEY_PREFIX) and id != "/" and is_selected(id, selection):
            yield {"id": id, "groups": [], "dependencies": list(record.get("dependencies", ()))}


def keep_only_definitions(data: Data, kept: Collection[RunSpec]) -> Data:
    """Return a copy of the backup's data that has only the apps and pods in `kept`.

    The definitions in `kept` replace the saved definitions.
    """
    records = trees.decode_records(data)
    # `with_records` deletes each record whose new value is None. Mark all records for deletion, and then put back those
    # of the kept apps.
    changes: dict[str, Any] = dict.fromkeys(records)
    for spec in kept:
        key = _find_record_key(records, spec.id)
        changes |= {key: records[key], f"{key}@{records[key]}": msgspec.to_builtins(spec)}
    return Data(mesos={}, marathon=trees.with_records(data, changes))


def _find_record_key(records: Mapping[str, Any], id: str) -> str:
    """Return the key of the record that holds the current version of an app or pod."""
    return f"app:{id}" if f"app:{id}" in records else f"pod:{id}"


def _load_definition(records: Mapping[str, Any], id: str) -> RunSpec:
    """Return the current definition of an app or pod. Raises RefusedError if its record is invalid."""
    key = _find_record_key(records, id)
    record = records[f"{key}@{records[key]}"]
    try:
        return msgspec.convert(record, App) if key.startswith("app:") else msgspec.convert(record, Pod)
    except msgspec.ValidationError as error:
        raise _make_damage_error(f"the definition of {id} cannot be read ({error})") from None


def _list_saved_instances(records: Mapping[str, Any], volumes: Sequence[SavedVolume], app: str) -> list[SavedInstance]:
    """Return the instances of an app whose volumes were saved. Running instances come before suspended instances."""
    ids = (volume.instance for volume in volumes if volume.app == app)
    stored = {id: records.get(trees.INSTANCE + id, {}) for id in ids}
    hostnames = [record.get("hostname") or "" for record in stored.values()]

    saved = []
    for (id, record), hostname in zip(stored.items(), hostnames, strict=True):
        # Keep a host name only if it is the instance's own. A name that several instances share comes from the app's
        # definition.
        is_own_name = hostnames.count(hostname) == 1
        saved.append(
            SavedInstance(
                id=id,
                hostname=hostname if is_own_name else "",
                is_suspended=record.get("goal") == "Stopped",
                volumes=[volume for volume in volumes if volume.instance == id],
            )
        )
    return sorted(saved, key=lambda instance: (instance.is_suspended, instance.hostname, instance.id))


def _make_damage_error(what: str) -> RefusedError:
    return RefusedError(f"the backup is damaged: {what}; nothing was changed", fix="restore another one")
