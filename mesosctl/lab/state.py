"""The files and locks of labs, which are groups of throw-away hosts that run as containers on this machine.

Each lab has a folder that only root can read, with the lab's SSH key and password, its hosts' public keys and its
inventory. The list of a lab's hosts is not stored in a file. That list comes from the labels of the Docker containers,
which are correct even after a crash.
"""

import fcntl
import secrets
from collections.abc import Callable, Iterator
from contextlib import contextmanager, suppress
from dataclasses import dataclass
from pathlib import Path

lazy from cryptography.hazmat.primitives.asymmetric.ed25519 import Ed25519PrivateKey
lazy from cryptography.hazmat.primitives.serialization import (
    Encoding,
    NoEncryption,
    PrivateFormat,
    PublicFormat,
    load_ssh_private_key,
)

from mesosctl.model.private_files import write_private
from mesosctl.model.state import state_home
from mesosctl.shared.trees import delete_tree

MACHINE_STATE = Path("/var/lib/mesosctl-lab")
"""The folder for what all labs share: locks, image builds, and the data of mesosctl's private Docker engine."""

Progress = Callable[[str], None]
"""A callback that gets a few words about the next step. Only one thread calls it at a time."""


@dataclass(frozen=True, slots=True)
class LabState:
    """The paths of one lab's files. Some of the files may not exist."""

    directory: Path

    @property
    def key(self) -> Path:
        """The private SSH key that every host of the lab accepts, for root and for the sudo users `ops` and `opw`."""
        return self.directory / "key"

    @property
    def password(self) -> Path:
        """The file with the password of `ops` and `opw`."""
        return self.directory / "password"

    @property
    def known_hosts(self) -> Path:
        return self.directory / "known_hosts"

    @property
    def inventory(self) -> Path:
        return self.directory / "inventory.yaml"

    @property
    def cuts(self) -> Path:
        """The JSON file that lists which hosts are cut off from each other by a simulated network partition."""
        return self.directory / "cuts.json"

    def ensure_public_key(self) -> str:
        """Return the lab's public SSH key, and generate the key pair first if there is none."""
        self.directory.mkdir(mode=0o700, parents=True, exist_ok=True)
        if not self.key.exists():
            new_key = Ed25519PrivateKey.generate().private_bytes(Encoding.PEM, PrivateFormat.OpenSSH, NoEncryption())
            write_private(self.key, new_key.decode())
        private = load_ssh_private_key(self.key.read_bytes(), password=None)
        return private.public_key().public_bytes(Encoding.OpenSSH, PublicFormat.OpenSSH).decode()

    def generate_password(self) -> str:
        password = secrets.token_hex(16)
        write_private(self.password, password)
        return password

    def remove(self) -> None:
        with suppress(OSError):
            delete_tree(self.directory)


def lab_state(name: str) -> LabState:
    """Return the paths of a lab's files. The lab's folder is below mesosctl's usual folder for local state."""
    return LabState(state_home() / "labs" / name)


@contextmanager
def hold_machine_lock(name: str, on_wait: Callable[[], None]) -> Iterator[None]:
    """Hold the machine-wide lock `name`. If another process has it, call `on_wait` and then block until it is free."""
    MACHINE_STATE.mkdir(parents=True, exist_ok=True)
    with (MACHINE_STATE / f"{name}.lock").open("w") as lock:
        try:
            fcntl.flock(lock, fcntl.LOCK_EX | fcntl.LOCK_NB)
        except BlockingIOError:
            on_wait()
            fcntl.flock(lock, fcntl.LOCK_EX)
        yield
