"""Stores secrets for Marathon's apps, such as passwords, and decrypts them at each launch.

A secret is stored *sealed*, which means encrypted with AES-256-GCM. The secret's name is part of the encryption, so a
record that is copied to another name cannot be decrypted. The record also keeps the previous value, for a rollback.
`SecretStore` decrypts the values for a launch, and computes the new record when a value is set.

A task gets the values that are current at its launch, and keeps them. So a task's launch time shows which value the
task has, and nothing about secrets has to be stored with the task.
"""

from __future__ import annotations

import hmac
from collections.abc import Callable, Iterator, Mapping, Sequence
from types import MappingProxyType
from typing import NamedTuple

import msgspec
from msgspec.structs import replace

from mesosctl.runtime.protocol.basics import Secret
from mesosctl.shared import secret_cipher
from mesosctl.shared.marathon_model import (
    SECRETS_OFF,
    Pod,
    RunSpec,
    Violation,
    secret_name,
    secret_sources,
    secret_uses,
)
from mesosctl.shared.marathon_model.apache_mesos import find_refused_secrets

SecretValues = Mapping[str, Secret]
"""The decrypted values for one definition, by their local names."""
NO_SECRETS: SecretValues = MappingProxyType({})
_MIN_CHANGE_INTERVAL = 0.002
"""The minimum seconds between two changes of a secret. Clients tell changes apart by their timestamps."""


class SealedSecret(msgspec.Struct, frozen=True):
    """A secret as it is stored."""

    key: str = msgspec.field(name="key")
    """The fingerprint of the key that encrypted the value."""
    data: bytes = msgspec.field(name="data")
    """The nonce, the ciphertext and the tag."""
    changed: float = msgspec.field(name="changed")
    """When this value was set."""
    by: str | None = msgspec.field(name="by", default=None)
    """The account that set this value, if known."""
    periods: tuple[tuple[float, float], ...] = msgspec.field(name="periods", default=())
    """The start and end of each earlier period in which this was the current value.

    A value can become current more than once, as after a rollback. A period is kept only while a task that was launched
    in that period still exists.
    """
    previous: SealedSecret | None = msgspec.field(name="previous", default=None)
    """The value that a rollback returns to. Its own `previous` is always None."""
    is_rollback: bool = msgspec.field(name="is_rollback", default=False)
    """Whether a rollback made this the current value, and nobody has set the secret since."""

    def was_current(self, at: float) -> bool:
        """Return whether this time falls into one of the value's earlier `periods`."""
        return any(start <= at < end for start, end in self.periods)


class SecretUsers(NamedTuple):
    """The "users" of a secret: the ids of the apps and pods that use it, grouped by the value that their tasks have."""

    outdated: set[str]
    """Apps and pods with a task that does not have the current value."""
    on_previous: set[str]
    """Apps and pods with a task that has the previous value. They are also `outdated`."""
    up_to_date: set[str]
    """Apps and pods that have a started task, and whose tasks all have the current value."""


class SecretLaunch(NamedTuple):
    """An existing task whose definition refers to a secret. `at` is the time of its launch."""

    id: str
    """The id of its app or pod."""
    at: float
    has_started: bool


class UnavailableSecretError(Exception):
    """A secret cannot be read or written. The message says why, and never contains a value."""


class SecretStore:
    """Encrypts and decrypts secrets. It does not write to Marathon's store itself.

    `keys` returns the current encryption keys, or raises UnavailableSecretError. New values are encrypted with the
    first key. If `keys` is None, secrets are turned off. `apache_mesos` tells whether the cluster runs Apache Mesos
    instead of mesosctl's own implementation of Mesos.
    """

    def __init__(
        self,
        sealed: Mapping[str, SealedSecret] | None = None,
        keys: Callable[[], Sequence[bytes]] | None = None,
        *,
        apache_mesos: bool = False,
    ) -> None:
        self.sealed: Mapping[str, SealedSecret] = {} if sealed is None else sealed
        """The stored secrets, by name. The caller updates this whenever it stores a secret."""
        self._keys = keys
        self._apache_mesos = apache_mesos

    def resolve(self, spec: RunSpec) -> SecretValues:
        """Return the decrypted values for a task of this definition, or raise UnavailableSecretError."""
        if unsupported := self._find_unsupported_uses(spec):
            raise UnavailableSecretError(unsupported[0].message)

        values: dict[str, Secret] = {}
        for local_name, secret in spec.secrets.items():
            value = self._read_value_for(spec, secret_name(secret.source))
            values[local_name] = Secret(type=Secret.Type.VALUE, value=Secret.Value(value))
        return values

    def violations(self, spec: RunSpec) -> Iterator[Violation]:
        """Yield each reason why the secrets of this definition would keep a task from being launched now."""
        if spec.instances:
            yield from self._find_unsupported_uses(spec)
        for path, name in secret_sources(spec):
            try:
                self._read_value_for(spec, name)
            except UnavailableSecretError as error:
                yield Violation(path, str(error))

    def _find_unsupported_uses(self, spec: RunSpec) -> list[Violation]:
        """Return a violation for each use of a secret that this cluster cannot provide because it runs Apache Mesos.

        The API refuses such definitions. They can still arrive in a backup from a cluster that ran mesosctl's own
        Mesos.
        """
        uses = find_refused_secrets(spec) if self._apache_mesos else ()
        return [Violation("/secrets", f"{use.path}: {use.message}") for use in uses]

    def explain_unreadable(self, name: str) -> str | None:
        """Return why a secret cannot be read, or None if it can."""
        try:
            self._read_value(name)
        except UnavailableSecretError as error:
            return str(error)
        return None

    def list_outdated_names(self, spec: RunSpec, launched_at: float) -> list[str]:
        """Return the names of the definition's secrets whose value differs from the value at the time `launched_at`."""
        names = {name for _, name in secret_sources(spec) if name in self.sealed}
        return sorted(name for name in names if not _is_current(self.sealed[name], launched_at))

    def make_updated_secret(
        self, name: str, value: bytes, launches: Sequence[SecretLaunch], now: float, by: str | None
    ) -> SealedSecret:
        """Return the record to store when a secret is set to `value`.

        The record includes the value for a rollback, which is normally the value being replaced. `launches` are the
        existing tasks that use the secret, and `by` is the account that sets the value. Setting the current value again
        keeps the time of the last change, so no app becomes outdated. Raise UnavailableSecretError if the value cannot
        be encrypted.
        """
        current = self.sealed.get(name)
        if current is None:
            return self.seal(name, value, now, by)
        if self._has_value(name, current, value):
            return replace(current, is_rollback=False)

        now = max(now, current.changed + _MIN_CHANGE_INTERVAL)
        superseded = replace(current, periods=(*current.periods, (current.changed, now)), previous=None)
        updated = self.seal(name, value, now, by)
        previous = current.previous

        # If the secret returns to its previous value, the tasks that still have that value are up to date again.
        if previous and self._has_value(name, previous, value):
            periods = _prune_periods(previous, launches).periods
            return replace(updated, periods=periods, previous=_prune_periods(superseded, launches))

        users = classify_users(current, launches)
        if previous and users.on_previous and not users.up_to_date:
            # No app has fully moved to the value that is being replaced, so that value is not known to work. Keep the
            # older value, which some apps still run with, as the value for a rollback.
            return replace(updated, previous=_prune_periods(previous, launches))
        return replace(updated, previous=_prune_periods(superseded, launches))

    def read_previous_value(self, name: str) -> bytes | None:
        """Return the value that a rollback would restore, or None. Raise UnavailableSecretError if it is unreadable."""
        previous = self.sealed[name].previous
        return self._decrypt(name, previous) if previous else None

    def seal(self, name: str, value: bytes, now: float, by: str | None) -> SealedSecret:
        """Encrypt a value with the first key. Raise UnavailableSecretError if there is no key."""
        key = self._get_keys()[0]
        return SealedSecret(secret_cipher.fingerprint(key), secret_cipher.encrypt(key, name, value), now, by)

    def _read_value_for(self, spec: RunSpec, name: str) -> bytes:
        """Return a secret's value, or raise UnavailableSecretError.

        A binary value is refused if the definition puts the secret into an environment variable.
        """
        value = self._read_value(name)
        if is_variable(spec, name) and not is_text(value):
            raise UnavailableSecretError(f"the secret {name} is not text, so it can only be a file")
        return value

    def _has_value(self, name: str, sealed: SealedSecret, value: bytes) -> bool:
        """Return whether a sealed secret has this value. Return False if the secret cannot be decrypted."""
        try:
            return hmac.compare_digest(self._decrypt(name, sealed), value)
        except UnavailableSecretError:
            return False

    def _read_value(self, name: str) -> bytes:
        if name not in self.sealed:
            # If secrets are turned off, this call raises an error that says so. That is more useful than "does not
            # exist".
            self._get_keys()
            raise UnavailableSecretError(f"the secret {name} does not exist; run: mesosctl secret set {name}")
        return self._decrypt(name, self.sealed[name])

    def _decrypt(self, name: str, sealed: SealedSecret) -> bytes:
        key = next((key for key in self._get_keys() if secret_cipher.fingerprint(key) == sealed.key), None)
        if key is None:
            raise UnavailableSecretError(
                f"the secret {name} was encrypted with a key that this Marathon lacks ({sealed.key}); run "
                "`mesosctl bootstrap` on a control machine that has it"
            )
        value = secret_cipher.decrypt(key, name, sealed.data)
        if value is None:
            raise UnavailableSecretError(f"the secret {name} is damaged; set it again with --force")
        return value

    def _get_keys(self) -> Sequence[bytes]:
        if self._keys is None:
            raise UnavailableSecretError(SECRETS_OFF)
        return self._keys()


def classify_users(sealed: SealedSecret, launches: Sequence[SecretLaunch]) -> SecretUsers:
    """Group the apps and pods that use a secret by the value that their tasks were launched with."""
    old = [launch for launch in launches if not _is_current(sealed, launch.at)]
    outdated = {launch.id for launch in old}
    return SecretUsers(
        outdated=outdated,
        on_previous={launch.id for launch in old if sealed.previous and sealed.previous.was_current(launch.at)},
        up_to_date={launch.id for launch in launches if launch.has_started} - outdated,
    )


def _is_current(sealed: SealedSecret, launched_at: float) -> bool:
    """Return whether a task that was launched at this time has the secret's current value."""
    return launched_at >= sealed.changed or sealed.was_current(launched_at)


def _prune_periods(sealed: SealedSecret, launches: Sequence[SecretLaunch]) -> SealedSecret:
    """Return the secret with only those `periods` in which an existing task was launched. This keeps the record
    small.
    """
    periods = ((start, end) for start, end in sealed.periods if any(start <= launch.at < end for launch in launches))
    return replace(sealed, periods=tuple(periods))


def launch_bytes(spec: RunSpec, values: SecretValues) -> int:
    """Return an upper bound for the bytes that the secrets add to the launch of one instance."""
    if not values:
        return 0
    used = (values.get(use.local_name) for use in secret_uses(spec))
    size = sum(len(secret.value.data) for secret in used if secret and secret.value)
    # In a pod, each container may get a copy.
    return size * (len(spec.containers) if isinstance(spec, Pod) else 1)


def is_variable(spec: RunSpec, name: str) -> bool:
    """Return whether the definition puts this secret into an environment variable."""
    sources = (spec.secrets.get(use.local_name) for use in secret_uses(spec) if use.is_variable)
    return any(secret and secret_name(secret.source) == name for secret in sources)


def is_text(value: bytes) -> bool:
    """Return whether an environment variable can hold the value, which must be UTF-8 without NUL."""
    return b"\0" not in value and value.decode(errors="ignore").encode() == value
