"""Compares the secrets of the restored apps with the backup's, and sets those that are missing."""

from __future__ import annotations

from collections.abc import Collection, Mapping, Sequence
from contextlib import suppress
from dataclasses import dataclass, field
from enum import StrEnum

import msgspec

from mesosctl.clients.marathon import MarathonClient
from mesosctl.clients.secrets import SecretClient
from mesosctl.errors import MesosctlError, RefusedError
from mesosctl.model.secret_keys import SecretKeys
from mesosctl.operations.backup import trees
from mesosctl.operations.backup.contents import Data, Znode
from mesosctl.operations.context import ClusterReader, ClusterWriter
from mesosctl.operations.parts import secret_key_file
from mesosctl.shared import secret_cipher


class SecretState(StrEnum):
    MISSING = "missing"
    """It will be set to the backup's value."""
    SAME = "same"
    DIFFERS = "differs"
    """It keeps its present value."""
    UNKNOWN = "unknown"
    """It keeps its present value, and one of the two cannot be read."""


@dataclass(frozen=True, slots=True)
class ComparedSecret:
    name: str
    state: SecretState
    value: bytes = field(default=b"", repr=False)
    """Of a missing one."""


class _Sealed(msgspec.Struct, frozen=True):
    """The part of Marathon's record that holds the current value."""

    key: str
    data: bytes


def compare(
    context: ClusterReader, marathon: MarathonClient, backup: Data, keys: SecretKeys, names: Collection[str]
) -> list[ComparedSecret]:
    """Return the state of those secrets that the backup has. Raises RefusedError if a missing one cannot be read."""
    names = sorted(trees.secrets(backup).keys() & set(names))
    if not names:
        return []
    try:
        existing = SecretClient(marathon).secrets()
    except MesosctlError as error:
        raise RefusedError(f"the apps have secrets, but: {error.what}", where=error.where, fix=error.fix) from None

    # A backup lacks the key if the machine that made it could not get it.
    keys = (*keys, *secret_key_file.add_secret_keys(context.cluster, context.facts, store=False).secret_keys)
    present = _stored(context, backup, [name for name in names if name in existing])
    compared = []
    for name in names:
        saved = _value(backup, name, keys)
        if name in existing:
            compared.append(ComparedSecret(name, _state(saved, _value(present, name, keys))))
        elif saved is not None:
            compared.append(ComparedSecret(name, SecretState.MISSING, saved))
        else:
            raise RefusedError(
                f"the secret {name} is missing, and no key of the backup or the cluster opens the saved one",
                fix=f"mesosctl secret set {name}, then run this again",
            )
    return compared


def set_missing(context: ClusterWriter, marathon: MarathonClient, secrets: Sequence[ComparedSecret]) -> None:
    client = SecretClient(marathon)
    missing = [secret for secret in secrets if secret.state is SecretState.MISSING]
    existing = client.secrets() if missing else {}  # somebody may have set one while the operator was asked
    for secret in missing:
        if secret.name not in existing:
            context.events.say(f"Setting the secret {secret.name}")
            context.record_change(f"secret {secret.name} set")
            client.set(secret.name, secret.value)


def _stored(context: ClusterReader, backup: Data, names: Sequence[str]) -> Data:
    """The cluster's records of these secrets, as far as ZooKeeper gives them. No route of Marathon tells a value."""
    from mesosctl.clients.zookeeper import session

    nodes = {}
    if names:
        with suppress(MesosctlError), session(context.cluster) as zookeeper:
            for path in (trees.node_of(backup, trees.SECRET + name) for name in names):
                nodes[path] = Znode(zookeeper.get(context.cluster.marathon.zk_path + path)[0])
    return Data(mesos={}, marathon=nodes)


def _value(data: Data, name: str, keys: SecretKeys) -> bytes | None:
    try:
        sealed = msgspec.convert(trees.record(data, trees.SECRET + name), _Sealed)
    except msgspec.ValidationError:
        return None
    by_fingerprint: Mapping[str, bytes] = {secret_cipher.fingerprint(key): key for key in map(str.encode, keys)}
    key = by_fingerprint.get(sealed.key)
    return secret_cipher.decrypt(key, name, sealed.data) if key else None


def _state(saved: bytes | None, present: bytes | None) -> SecretState:
    if saved is None or present is None:
        return SecretState.UNKNOWN
    return SecretState.SAME if saved == present else SecretState.DIFFERS
