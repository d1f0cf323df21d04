"""The files of labs: the key, the hosts' keys and the inventory of each, in a folder that only root can read.

The list of a lab's hosts is not stored here: the Docker engine knows it from labels, also after a crash.
"""

from __future__ import annotations

import fcntl
import shutil
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from dataclasses import dataclass
from pathlib import Path

from mesosctl.model.private_files import write_private
from mesosctl.model.state import state_home

MACHINE_STATE = Path("/var/lib/mesosctl-lab")
"""State shared by all labs: locks, image builds, our own Docker engine."""

Progress = Callable[[str], None]
"""Called with a few words about the next step, by one thread at a time."""


@dataclass(frozen=True, slots=True)
class LabState:
    """The files of one lab; not all of them need to exist."""

    directory: Path

    @property
    def key(self) -> Path:
        """Private key, accepted by every host for root, ops and opw."""
        return self.directory / "key"

    @property
    def known_hosts(self) -> Path:
        return self.directory / "known_hosts"

    @property
    def inventory(self) -> Path:
        return self.directory / "inventory.yaml"

    @property
    def cuts(self) -> Path:
        """The cuts between hosts, as JSON."""
        return self.directory / "cuts.json"

    def write(self, path: Path, content: str) -> None:
        """Write one of the files above, with mode 0600, whole or not at all."""
        write_private(path, content)

    def public_key(self) -> str:
        """The public half of the lab's key, which is made now if there is none."""
        from cryptography.hazmat.primitives.asymmetric.ed25519 import Ed25519PrivateKey
        from cryptography.hazmat.primitives.serialization import (
            Encoding,
            NoEncryption,
            PrivateFormat,
            PublicFormat,
            load_ssh_private_key,
        )

        self.directory.mkdir(mode=0o700, parents=True, exist_ok=True)
        if not self.key.exists():
            new = Ed25519PrivateKey.generate().private_bytes(Encoding.PEM, PrivateFormat.OpenSSH, NoEncryption())
            self.write(self.key, new.decode())
        private = load_ssh_private_key(self.key.read_bytes(), password=None)
        return private.public_key().public_bytes(Encoding.OpenSSH, PublicFormat.OpenSSH).decode()

    def remove(self) -> None:
        shutil.rmtree(self.directory, ignore_errors=True)


def lab_state(name: str) -> LabState:
    """The state of the lab of that name, next to the clusters' state."""
    return LabState(state_home() / "labs" / name)


@contextmanager
def locked(name: str, waiting: Callable[[], None]) -> Iterator[None]:
    """Hold a lock of this machine. Calls `waiting` if another process has it."""
    MACHINE_STATE.mkdir(parents=True, exist_ok=True)
    with (MACHINE_STATE / f"{name}.lock").open("w") as lock:
        try:
            fcntl.flock(lock, fcntl.LOCK_EX | fcntl.LOCK_NB)
        except BlockingIOError:
            waiting()
            fcntl.flock(lock, fcntl.LOCK_EX)
        yield
