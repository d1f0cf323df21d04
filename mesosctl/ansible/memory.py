"""Shares values between the processes of one Ansible playbook run, through encrypted files.

Some results, such as the outcome of the safety checks, are computed once and needed by all tasks. These results cannot
stay in a process's memory, because Ansible starts a new process for each task and host. Ansible's variables are
unsuitable too: the results contain passwords and keys, which Ansible's callbacks and fact caches would expose.
"""

import fcntl
import hashlib
import io
import pickle
import secrets
from collections.abc import Callable, Iterator, Mapping
from contextlib import contextmanager
from dataclasses import dataclass, fields, replace
from pathlib import Path
from typing import Any

from cryptography.fernet import Fernet

from mesosctl.errors import MesosctlError
from mesosctl.facts.extras import NotGathered
from mesosctl.model import Cluster

_KEY = Fernet.generate_key()
"""The key that encrypts the files.

The key is never written to disk, so nobody can read the files that a killed playbook leaves behind. All workers have
the same key, because Ansible imports this module before it forks them.
"""
_RUN_TOKEN = secrets.token_hex(8)
"""A random value that goes into each file name, so that two playbook runs never use the same name."""


@dataclass(frozen=True, slots=True)
class RunMemory:
    """A store of named values, in a folder that is deleted when the playbook ends."""

    folder: Path
    scope: str = ""

    def within(self, scope: str) -> RunMemory:
        """Return a view of the store in which all names belong to the namespace `scope`."""
        return replace(self, scope=f"{self.scope}/{scope}")

    def once[Value](
        self, name: str, compute: Callable[[], Value], *, is_outdated: Callable[[Value], bool] | None = None
    ) -> Value:
        """Return the value `name`. The first process that asks computes the value, and the others wait for the result.

        If `compute` raises MesosctlError, every process gets an error with the same message. A stored value is computed
        again if `is_outdated` returns true for it.
        """
        with self.hold_lock(name):
            stored = self.get(name)
            needs_computing = stored is None or (
                is_outdated and not isinstance(stored, _Failure) and is_outdated(stored)
            )
            if needs_computing:
                try:
                    stored = compute()
                except MesosctlError as error:
                    self.put(name, _Failure(str(error)))
                    raise
                self.put(name, stored)

        if isinstance(stored, _Failure):
            raise MesosctlError(stored.text)
        value: Value = stored
        return value

    def get(self, name: str) -> Any:
        """Return a stored value, or None if there is none."""
        try:
            return pickle.loads(Fernet(_KEY).decrypt(self._path(name).read_bytes()))
        except FileNotFoundError:
            return None

    def put(self, name: str, value: object) -> None:
        """Store a value. The file is replaced atomically, so readers need no lock."""
        data = io.BytesIO()
        _Pickler(data).dump(value)

        unfinished = self._path(name).with_suffix(f".{secrets.token_hex(4)}")
        unfinished.write_bytes(Fernet(_KEY).encrypt(data.getvalue()))
        unfinished.replace(self._path(name))

    def take(self, name: str) -> Any:
        """Return a stored value like `get`, and delete it."""
        value = self.get(name)
        self._path(name).unlink(missing_ok=True)
        return value

    @contextmanager
    def hold_lock(self, name: str) -> Iterator[None]:
        """Hold the lock of this name, so that only one process at a time runs the body."""
        with self._path(name).with_suffix(".lock").open("a") as file:
            fcntl.flock(file, fcntl.LOCK_EX)
            yield

    def _path(self, name: str) -> Path:
        digest = hashlib.sha256(f"{_RUN_TOKEN}{self.scope}/{name}".encode()).hexdigest()
        return self.folder / f"mesosctl-{digest[:32]}"


@dataclass(frozen=True, slots=True)
class _Failure:
    """The message of an error that `compute` has raised, stored in place of the value."""

    text: str


class _Pickler(pickle.Pickler):
    """A pickler that also handles two types that mesosctl uses and plain pickle cannot store."""

    def reducer_override(self, value: Any) -> Any:
        kind = type(value)
        if kind is NotGathered:
            # `NotGathered` is a placeholder for a host fact that was not gathered. Almost any use of the placeholder
            # raises an error, so read its `_name` through `vars`.
            return NotGathered, (vars(value)["_name"],)
        # Store only the constructor's arguments. The other fields of a `Cluster` are a cache of derived values.
        if kind is Cluster:
            return _restore_cluster, (
                {field.name: getattr(value, field.name) for field in fields(value) if field.init},
            )
        return NotImplemented


def _restore_cluster(values: Mapping[str, Any]) -> Cluster:
    return Cluster(**values)
