"""What the processes of one playbook run share. Ansible starts a process for each task and host.

Ansible's own variables cannot carry it: it contains passwords and keys, which callbacks and fact caches would print.
"""

from __future__ import annotations

import fcntl
import hashlib
import io
import pickle
import secrets
from collections.abc import Callable, Iterator, Mapping
from contextlib import contextmanager
from dataclasses import dataclass, fields, replace
from pathlib import Path
from types import MappingProxyType
from typing import Any, TypeVar

from cryptography.fernet import Fernet

from mesosctl.errors import MesosctlError
from mesosctl.facts.extras import NotGathered
from mesosctl.model import Cluster

Value = TypeVar("Value")

_KEY = Fernet.generate_key()
"""Ansible loads the actions, and so this module, before it starts the processes. Only they can read and write the
files, so those that a killed playbook leaves behind are useless."""
_RUN = secrets.token_hex(8)


@dataclass(frozen=True, slots=True)
class RunMemory:
    """Values by name, in a folder that ends with the playbook."""

    folder: Path
    scope: str = ""

    def within(self, scope: str) -> RunMemory:
        """A part of the memory with names of its own."""
        return replace(self, scope=f"{self.scope}/{scope}")

    def once(
        self, name: str, compute: Callable[[], Value], *, is_outdated: Callable[[Value], bool] | None = None
    ) -> Value:
        """The value that the first process has computed, while the others waited. They also get its MesosctlError."""
        with self.alone(name):
            known = self.get(name)
            if known is None or (is_outdated and not isinstance(known, _Failure) and is_outdated(known)):
                try:
                    known = compute()
                except MesosctlError as error:
                    self.put(name, _Failure(str(error)))
                    raise
                self.put(name, known)

        if isinstance(known, _Failure):
            raise MesosctlError(known.text)
        value: Value = known
        return value

    def get(self, name: str) -> Any:
        """None if there is no such value."""
        try:
            return pickle.loads(Fernet(_KEY).decrypt(self._path(name).read_bytes()))
        except FileNotFoundError:
            return None

    def put(self, name: str, value: object) -> None:
        data = io.BytesIO()
        _Pickler(data).dump(value)

        unfinished = self._path(name).with_suffix(f".{secrets.token_hex(4)}")
        unfinished.write_bytes(Fernet(_KEY).encrypt(data.getvalue()))
        unfinished.replace(self._path(name))

    def take(self, name: str) -> Any:
        """Like `get`, and forget the value."""
        value = self.get(name)
        self._path(name).unlink(missing_ok=True)
        return value

    @contextmanager
    def alone(self, name: str) -> Iterator[None]:
        """Let one process at a time run the body."""
        with self._path(name).with_suffix(".lock").open("a") as file:
            fcntl.flock(file, fcntl.LOCK_EX)
            yield

    def _path(self, name: str) -> Path:
        digest = hashlib.sha256(f"{_RUN}{self.scope}/{name}".encode()).hexdigest()
        return self.folder / f"mesosctl-{digest[:32]}"


@dataclass(frozen=True, slots=True)
class _Failure:
    text: str


class _Pickler(pickle.Pickler):
    """Also knows those values of the model that pickle does not."""

    def reducer_override(self, value: Any) -> Any:
        kind = type(value)
        if kind is MappingProxyType:
            return _read_only, (dict(value),)
        if kind is NotGathered:
            return NotGathered, (vars(value)["_name"],)
        if kind is Cluster:  # without its cache of derived values
            return _cluster, ({field.name: getattr(value, field.name) for field in fields(value) if field.init},)
        return NotImplemented


def _read_only(values: Mapping[Any, Any]) -> Mapping[Any, Any]:
    return MappingProxyType(values)


def _cluster(values: Mapping[str, Any]) -> Cluster:
    return Cluster(**values)
