"""A small scheduler on libmesos' protocol, and the messages recorded with the drivers of Apache Mesos."""

from __future__ import annotations

import asyncio
import hmac
import json
import re
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager
from typing import Any, NamedTuple, TypeVar

from mesosctl.runtime.libprocess import messages
from mesosctl.runtime.libprocess.address import Pid
from mesosctl.runtime.libprocess.inbox import Inbox, Incoming
from mesosctl.runtime.libprocess.link import Link, connect
from mesosctl.runtime.protocol.basics import FrameworkID
from mesosctl.runtime.protocol.cluster import FrameworkInfo
from mesosctl.runtime.protocol.codec import MediaType, decode, encode
from mesosctl.runtime.protocol.offers import Offer
from mesosctl.runtime.protocol.scheduler import Call
from mesosctl.runtime.protocol.wire import WireMessage
from mesosctl.runtime.tls import Tls
from tests.helpers.recordings.mesos_golden import FOLDER

M = TypeVar("M", bound=WireMessage)


class Recorded(NamedTuple):
    """A recorded message."""

    sender: str
    """The id of the process."""
    name: str
    """Without the package."""
    data: bytes
    body: bytes


def recorded(file: str) -> list[Recorded]:
    found = []
    for line in (FOLDER / "libprocess" / f"{file}.jsonl").read_text().splitlines():
        data = json.loads(line)["data"].encode("latin-1")
        head, _, rest = data.partition(b"\r\n\r\n")
        match = re.match(rb"POST /\S+/mesos\.\w+\.(\w+) .*?libprocess/(.*?)@", head, re.DOTALL)
        assert match
        size, _, body = rest.partition(b"\r\n")
        found.append(Recorded(match[2].decode(), match[1].decode(), data, body[: int(size or b"0", 16)]))
    return found


class NativeDriver:
    """Listens on a port of its own, and has a link to a master."""

    def __init__(self, pid: Pid, master: Link, server: asyncio.Server, received: asyncio.Queue[Incoming]) -> None:
        self.pid = pid
        self.master = master
        """Or the agent, for an executor."""
        self.server = server
        self.framework_id: FrameworkID | None = None
        self._received = received

    def call(self, kind: str, **fields: Any) -> None:
        call = Call(type=Call.Type(kind), framework_id=self.framework_id, **fields)
        self.master.send_encoded(messages.CALL, encode(call, MediaType.PROTOBUF))

    def subscribe(self, framework_id: FrameworkID | None = None, *, force: bool = False, **fields: Any) -> None:
        info = FrameworkInfo(**{"user": "root", "name": "native", "id": framework_id, **fields})
        wanted = messages.SubscribeCall.Subscribe(framework_info=info, force=force)
        call = messages.SubscribeCall(framework_id=framework_id, type=Call.Type.SUBSCRIBE, subscribe=wanted)
        self.master.send_encoded(messages.CALL, encode(call, MediaType.PROTOBUF))

    async def register(self, **fields: Any) -> FrameworkID:
        self.subscribe(**fields)
        self.framework_id = (await self.take(messages.FrameworkRegisteredMessage)).framework_id
        return self.framework_id

    async def offer(self) -> Offer:
        (offer,) = (await self.take(messages.ResourceOffersMessage)).offers
        return offer

    async def next(self) -> Incoming:
        return await asyncio.wait_for(self._received.get(), 20)

    async def log_in(self, principal: str, secret: str) -> str:
        """Log in by CRAM-MD5. Returns the name of the last message."""
        self.master.send(messages.AuthenticateMessage(str(self.pid)))
        session = (await self.next()).sender
        link = await connect(session, str(self.pid), lambda: None)
        link.send(messages.AuthenticationStartMessage("CRAM-MD5", b""))
        challenge = (await self.take(messages.AuthenticationStepMessage)).data
        answer = f"{principal} {hmac.new(secret.encode(), challenge, 'md5').hexdigest()}"
        link.send(messages.AuthenticationStepMessage(answer.encode()))
        name = (await self.next()).name
        link.close()
        return name.removeprefix(messages.INTERNAL)

    async def take(self, kind: type[M]) -> M:
        """The next message, which must be of this kind."""
        message = await self.next()
        assert message.name == messages.INTERNAL + kind.__name__
        return decode(kind, message.body, MediaType.PROTOBUF)


@asynccontextmanager
async def native_driver(
    port: int, name: str = "scheduler(1)", to: str = "master", secure: Tls | None = None
) -> AsyncIterator[NativeDriver]:
    """A driver that is linked to the program on this port of loopback. At the end it closes all connections."""
    received: asyncio.Queue[Incoming] = asyncio.Queue()
    connections: list[asyncio.BaseTransport] = []

    class Remembered(Inbox):
        def connection_made(self, transport: asyncio.BaseTransport) -> None:
            connections.append(transport)
            super().connection_made(transport)

    loop = asyncio.get_running_loop()
    server = await loop.create_server(lambda: Remembered(received.put), "127.0.0.1", 0, ssl=secure and secure.server)
    pid = Pid(name, *server.sockets[0].getsockname()[:2])
    link = await connect(Pid(to, "127.0.0.1", port), str(pid), lambda: None, secure and secure.client.context)
    try:
        yield NativeDriver(pid, link, server, received)
    finally:
        link.close()
        server.close()
        for each in connections:
            each.close()
