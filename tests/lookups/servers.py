"""A company's name server, over UDP and TCP, with the faults of real ones."""

from __future__ import annotations

import socket
import socketserver
import struct
import threading
import time
from collections import Counter
from collections.abc import Iterator
from contextlib import contextmanager, suppress
from dataclasses import dataclass

ADDRESS = "192.0.2.7"
NOERROR, SERVFAIL, NXDOMAIN, REFUSED = 0, 2, 3, 5
A, CNAME = 1, 5
WARM_UP = "quick"
"""Names that begin with it are answered at once, as from a cache, by every server that answers at all."""


@dataclass(frozen=True)
class Behaviour:
    code: int = NOERROR
    delay: float = 0
    chain: int = 0
    """The number of CNAME records before the address."""
    addresses: int = 1
    lost: int = 0
    """How many copies of each question get no answer."""
    is_silent: bool = False
    is_closed: bool = False


def wire(name: str) -> bytes:
    return b"".join(bytes([len(label)]) + label.encode() for label in (*name.split("."), ""))


def _record(owner: bytes, kind: int, data: bytes) -> bytes:
    return owner + struct.pack("!HHIH", kind, 1, 60, len(data)) + data


def _question(query: bytes) -> tuple[str, int, int]:
    """The name, the type, and where the question ends."""
    at, labels = 12, []
    while length := query[at]:
        labels.append(query[at + 1 : at + 1 + length].decode().lower())
        at += 1 + length
    return ".".join(labels), int.from_bytes(query[at + 1 : at + 3]), at + 5


class NameServer:
    def __init__(self, behaviour: Behaviour) -> None:
        self.behaviour = behaviour
        self.asked: Counter[tuple[str, int]] = Counter()

    def answer(self, query: bytes, *, limit: int) -> bytes | None:
        name, kind, end = _question(query)
        self.asked[name, kind] += 1
        behaviour = self.behaviour
        if behaviour.is_silent:
            return None
        if name.startswith(WARM_UP) or name == "localhost":
            behaviour = Behaviour()
        if not name.endswith((".example", ".c", "localhost")):
            behaviour = Behaviour(NXDOMAIN)
        if self.asked[name, kind] <= behaviour.lost:
            return None
        time.sleep(behaviour.delay)
        records = [] if behaviour.code else _records(name, kind, behaviour)
        flags = 0x8180 | behaviour.code
        if end + sum(map(len, records)) > limit:
            flags, records = flags | 0x200, []
        return query[:2] + struct.pack("!5H", flags, 1, len(records), 0, 0) + query[12:end] + b"".join(records)


def _records(name: str, kind: int, behaviour: Behaviour) -> list[bytes]:
    """The links of a chain are `N.c`, where N is the number of those that follow."""
    links = int(name.removesuffix(".c")) if name.endswith(".c") else behaviour.chain
    owner, records = b"\xc0\x0c", []
    for link in reversed(range(links)):
        records.append(_record(owner, CNAME, wire(f"{link}.c")))
        owner = wire(f"{link}.c")
    if kind == A:
        first = int.from_bytes(socket.inet_aton(ADDRESS))
        records += [_record(owner, A, (first + number).to_bytes(4)) for number in range(behaviour.addresses)]
    return records


@contextmanager
def serving(address: str, behaviour: Behaviour) -> Iterator[NameServer]:
    server = NameServer(behaviour)

    class Datagrams(socketserver.BaseRequestHandler):
        def handle(self) -> None:
            query, listener = self.request
            if reply := server.answer(query, limit=512):
                with suppress(OSError):  # the test has ended
                    listener.sendto(reply, self.client_address)

    class Stream(socketserver.StreamRequestHandler):
        def handle(self) -> None:
            with suppress(OSError):
                while length := int.from_bytes(self.rfile.read(2)):
                    if reply := server.answer(self.rfile.read(length), limit=65535):
                        self.wfile.write(len(reply).to_bytes(2) + reply)

    class Udp(socketserver.ThreadingUDPServer):
        daemon_threads = True

    class Tcp(socketserver.ThreadingTCPServer):
        daemon_threads = allow_reuse_address = True
        request_queue_size = 128

    listeners = [] if behaviour.is_closed else [Udp((address, 53), Datagrams), Tcp((address, 53), Stream)]
    for listener in listeners:
        threading.Thread(target=listener.serve_forever, args=(0.02,), daemon=True).start()
    try:
        yield server
    finally:
        for listener in listeners:
            listener.shutdown()
            listener.server_close()
