"""Compares the cluster's secrets with a backup's, and sets the missing secrets, for `mesosctl restore --app`.

Only the secrets that the restored apps use are examined. A secret that exists in the cluster is never overwritten.
"""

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
lazy from mesosctl.clients import zookeeper as clients_zookeeper


class SecretState(StrEnum):
    """How a secret in the cluster compares with the one in the backup."""

    MISSING = "missing"
    """The cluster lacks the secret. It will be set to the backup's value."""
    SAME = "same"
    DIFFERS = "differs"
    """The secret keeps its present value."""
    UNKNOWN = "unknown"
    """The cluster's value or the backup's value cannot be read. The secret keeps its present value."""


@dataclass(frozen=True, slots=True)
class ComparedSecret:
    name: str
    state: SecretState
    value: bytes = field(default=b"", repr=False)
    """The backup's value, if the secret is missing."""


class _EncryptedValue(msgspec.Struct, frozen=True):
    """The part of a secret's record in ZooKeeper that holds its current value."""

    key: str
    """The fingerprint of the key that was used to encrypt `data`."""
    data: bytes


def compare_secrets(
    context: ClusterReader, marathon: MarathonClient, backup: Data, keys: SecretKeys, names: Collection[str]
) -> list[ComparedSecret]:
    """Compare the backup's value of each secret in `names` with the cluster's value.

    Secrets that are not in the backup are left out. `keys` are the backup's encryption keys. Raises RefusedError if the
    cluster's secrets cannot be listed, or if a secret is missing and its saved value cannot be decrypted.
    """
    names = sorted(trees.list_secrets(backup).keys() & set(names))
    if not names:
        return []
    try:
        existing = SecretClient(marathon).secrets()
    except MesosctlError as error:
        raise RefusedError(f"the apps have secrets, but: {error.what}", where=error.where, fix=error.fix) from None

    # Try the cluster's keys too. A backup lacks a key if the machine that made the backup could not get that key.
    keys = (*keys, *secret_key_file.add_secret_keys(context.cluster, context.facts, store=False).secret_keys)

    present = _read_present_records(context, backup, [name for name in names if name in existing])
    compared = []
    for name in names:
        saved = _decrypt_value(backup, name, keys)
        if name in existing:
            compared.append(ComparedSecret(name, _compare_values(saved, _decrypt_value(present, name, keys))))
        elif saved is not None:
            compared.append(ComparedSecret(name, SecretState.MISSING, saved))
        else:
            raise RefusedError(
                f"the secret {name} is missing, and no key of the backup or the cluster opens the saved one",
                fix=f"mesosctl secret set {name}, then run this again",
            )
    return compared


def set_missing(context: ClusterWriter, marathon: MarathonClient, secrets: Sequence[ComparedSecret]) -> None:
    """Set the secrets that were missing to their values in the backup."""
    client = SecretClient(marathon)
    missing = [secret for secret in secrets if secret.state is SecretState.MISSING]
    # List the secrets again, because somebody may have set one of them while the operator was reading the plan.
    existing = client.secrets() if missing else {}
    for secret in missing:
        if secret.name not in existing:
            context.events.say(f"Setting the secret {secret.name}")
            context.record_change(f"secret {secret.name} set")
            client.set(secret.name, secret.value)


def _read_present_records(context: ClusterReader, backup: Data, names: Sequence[str]) -> Data:
    """Read the cluster's records of these secrets from ZooKeeper. After an error, return the records read so far.

    Marathon's API cannot be used for this, because it never returns the value of a secret. `backup` only supplies the
    path of each record, which is the same in every cluster.
    """
    nodes = {}
    if names:
        with suppress(MesosctlError), clients_zookeeper.open_session(context.cluster) as zookeeper:
            for path in (trees.find_node_path(backup, trees.SECRET + name) for name in names):
                nodes[path] = Znode(zookeeper.get(context.cluster.marathon.zk_path + path)[0])
    return Data(mesos={}, marathon=nodes)


def _decrypt_value(data: Data, name: str, keys: SecretKeys) -> bytes | None:
    """Return the value of a secret in `data`, or None if its record is unreadable or none of the keys fits."""
    try:
        encrypted = msgspec.convert(trees.decode_record(data, trees.SECRET + name), _EncryptedValue)
    except msgspec.ValidationError:
        return None
    by_fingerprint: Mapping[str, bytes] = {secret_cipher.fingerprint(key): key for key in map(str.encode, keys)}
    key = by_fingerprint.get(encrypted.key)
    return secret_cipher.decrypt(key, name, encrypted.data) if key else None


def _compare_values(saved: bytes | None, present: bytes | None) -> SecretState:
    if saved is None or present is None:
        return SecretState.UNKNOWN
    return SecretState.SAME if saved == present else SecretState.DIFFERS
