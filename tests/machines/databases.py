"""Redis and PostgreSQL as apps on a machine, and clients that write to them all along."""

import itertools
import os
import socket
import struct
import subprocess
import threading
from abc import ABC, abstractmethod
from collections.abc import Iterator
from contextlib import contextmanager, suppress
from pathlib import Path
from typing import Any, BinaryIO, ClassVar

from mesosctl.distribution.debian import find_package_source
from mesosctl.lab import ImageKind, image
from mesosctl.lab.docker import ensure_engine
from mesosctl.lab.state import hold_machine_lock
from tests.machines.machine import Machine

ANSWER_SECONDS = 20


class Database(ABC):
    """Holds a set of numbers. The methods raise OSError while it does not work."""

    NAME: ClassVar[str]
    PORT: ClassVar[int]
    RECIPE: ClassVar[Path]
    DATA: ClassVar[str]
    COMMAND: ClassVar[str]

    def __init__(self, machine: Machine) -> None:
        self._machine = machine
        self.acknowledged: set[int] = set()

    @abstractmethod
    def add(self, stream: BinaryIO, number: int) -> None: ...

    @abstractmethod
    def numbers(self, stream: BinaryIO) -> set[int]: ...

    def log_in(self, stream: BinaryIO) -> None:  # noqa: B027
        """Begin a connection."""

    def app(self) -> dict[str, Any]:
        volume = {"containerPath": self.DATA, "mode": "RW", "persistent": {"size": 128}}
        return {
            "id": f"/{self.NAME}",
            "cmd": self.COMMAND,
            "cpus": 0.2,
            "mem": 128,
            "taskKillGracePeriodSeconds": 120,
            "container": {"type": "DOCKER", "docker": {"image": self.NAME}, "volumes": [volume]},
        }

    def load_image(self) -> None:
        tag, base = f"mesosctl-test-shop:{self.RECIPE.name}", image.compute_tags(find_package_source())[ImageKind.PLAIN]
        with hold_machine_lock("labs", lambda: None):
            docker = ensure_engine(lambda text: None)
            build = docker.command("build", "--network=host", f"--build-arg=BASE={base}", "-t", tag, str(self.RECIPE))
            subprocess.run(build, env={**os.environ, "DOCKER_BUILDKIT": "0"}, check=True)

        load = [*self._machine.ssh_command(), f"docker load --quiet && docker tag {tag} {self.NAME} && sync"]
        with subprocess.Popen(docker.command("save", tag), stdout=subprocess.PIPE) as save:
            subprocess.run(load, stdin=save.stdout, check=True)

    @contextmanager
    def written_to(self) -> Iterator[None]:
        """Up to five writes a second. Only those that the database has confirmed are `acknowledged`."""
        closed, numbers = threading.Event(), itertools.count()

        def write() -> None:
            while not closed.wait(2):
                with suppress(OSError), self._connection() as stream:
                    while not closed.wait(0.2):
                        self.add(stream, number := next(numbers))
                        self.acknowledged.add(number)

        writer = threading.Thread(target=write)
        writer.start()
        try:
            yield
        finally:
            closed.set()
            writer.join()

    def lost(self) -> set[int]:
        """The acknowledged writes that it lacks."""
        acknowledged = self.acknowledged.copy()
        with self._connection() as stream:
            return acknowledged - self.numbers(stream)

    @contextmanager
    def _connection(self) -> Iterator[BinaryIO]:
        address = (self._machine.address, self.PORT)
        with socket.create_connection(address, ANSWER_SECONDS) as channel, channel.makefile("rwb") as stream:
            self.log_in(stream)
            yield stream


class Redis(Database):
    """Below the shell of `cmd`, and with snapshots only: it keeps its last writes only if it gets its signal."""

    NAME, PORT, DATA = "redis", 7001, "/data"
    RECIPE = Path(__file__).with_name("redis_image")
    COMMAND = f"redis-server --dir {DATA} --port {PORT} --protected-mode no"

    def add(self, stream: BinaryIO, number: int) -> None:
        self._ask(stream, f"SADD numbers {number}")

    def numbers(self, stream: BinaryIO) -> set[int]:
        return {int(member) for member in self._ask(stream, "SMEMBERS numbers")}

    @staticmethod
    def _ask(stream: BinaryIO, command: str) -> list[bytes]:
        stream.write(f"{command}\r\n".encode())
        stream.flush()
        head = stream.readline()
        if head.startswith(b":"):
            return []
        if not head.startswith(b"*"):
            raise OSError(f"Redis answers {head!r}")
        lengths_and_members = [stream.readline() for _ in range(2 * int(head[1:]))]
        return lengths_and_members[1::2]


class Postgres(Database):
    NAME, PORT, DATA = "postgres", 7002, "/var/lib/postgresql/data"
    RECIPE = Path(__file__).parents[1] / "cluster" / "postgres_image"
    COMMAND = (
        "echo 'CREATE TABLE numbers (number integer)' >/docker-entrypoint-initdb.d/numbers.sql && "
        "echo 'host all all samenet trust' >/tmp/hba && export POSTGRES_USER=shop POSTGRES_PASSWORD=unused && "
        f"exec docker-entrypoint.sh postgres -p {PORT} -c hba_file=/tmp/hba"
    )
    _PROTOCOL = 3 << 16

    def log_in(self, stream: BinaryIO) -> None:
        self._exchange(stream, b"", struct.pack("!i", self._PROTOCOL) + b"user\0shop\0\0")

    def add(self, stream: BinaryIO, number: int) -> None:
        self._exchange(stream, b"Q", f"INSERT INTO numbers VALUES ({number})\0".encode())

    def numbers(self, stream: BinaryIO) -> set[int]:
        return {int(value) for value in self._exchange(stream, b"Q", b"SELECT number FROM numbers\0")}

    @staticmethod
    def _exchange(stream: BinaryIO, kind: bytes, body: bytes) -> list[bytes]:
        """Send a message, and read rows of one column until the server is ready for the next."""
        stream.write(kind + struct.pack("!i", len(body) + 4) + body)
        stream.flush()
        values = []
        while len(head := stream.read(5)) == 5:
            kind, length = struct.unpack("!ci", head)
            body = stream.read(length - 4)
            if kind == b"Z":
                return values
            if kind == b"E":
                raise OSError(f"PostgreSQL answers {body!r}")
            if kind == b"D":
                values.append(body[6:])  # after the number of columns and the length of the first
        raise OSError("PostgreSQL has closed the connection")
