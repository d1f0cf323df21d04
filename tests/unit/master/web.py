"""A master behind its HTTP server."""

from __future__ import annotations

import asyncio
import json
from collections.abc import AsyncIterator, Awaitable, Callable
from contextlib import asynccontextmanager
from dataclasses import dataclass
from typing import Any

import aiohttp
from aiohttp import web

from mesosctl.runtime import agent_protocol
from mesosctl.runtime.flags.base import load
from mesosctl.runtime.flags.master import MasterFlags
from mesosctl.runtime.http.credentials import Secrets
from mesosctl.runtime.http.logins import Logins
from mesosctl.runtime.http.server import create_application, serve
from mesosctl.runtime.libprocess.dialer import Dialer
from mesosctl.runtime.master import endpoints
from mesosctl.runtime.master.drivers.receiver import Drivers
from mesosctl.runtime.master.options import MasterOptions
from mesosctl.runtime.master.server import STREAM_ID_HEADER, Server
from mesosctl.runtime.protocol.basics import Address
from mesosctl.runtime.protocol.cluster import AgentInfo, MasterInfo
from mesosctl.runtime.protocol.recordio import RecordDecoder
from mesosctl.runtime.resources import Resources
from mesosctl.runtime.tls import Tls
from tests.helpers.runtime.master_cluster import FRAMEWORK, INFO, MASTER, RESOURCES

PLAIN = ("Content-Type", "Accept", "Accept-Encoding", "User-Agent")
"""Headers that aiohttp's client adds by itself."""


@dataclass
class Running:
    server: Server
    session: aiohttp.ClientSession
    url: str

    async def request(
        self, method: str, path: str, headers: dict[str, str] | None = None, body: bytes | None = None
    ) -> tuple[aiohttp.ClientResponse, bytes]:
        async with self.session.request(
            method, self.url + path, headers=headers, data=body, allow_redirects=False
        ) as answer:
            return answer, await answer.read()

    async def register(self) -> None:
        """An agent that says nothing more."""
        info = AgentInfo(hostname="localhost", resources=Resources.parse(RESOURCES).to_messages())
        self.server.master.register_agent("agent", "127.0.0.1", agent_protocol.Register(info, "1.11.0"))

    @asynccontextmanager
    async def subscribed(
        self, accept: str = "application/json", framework_id: str | None = FRAMEWORK
    ) -> AsyncIterator[tuple[str, Callable[[], Awaitable[bytes]]]]:
        """The id of a stream, and what reads its next record."""
        info: dict[str, Any] = dict(INFO)
        call: dict[str, Any] = {"type": "SUBSCRIBE", "subscribe": {"framework_info": info}}
        if framework_id:
            info["id"] = call["framework_id"] = {"value": framework_id}
        headers = {"Content-Type": "application/json", "Accept": accept}
        async with self.session.post(self.url + "/api/v1/scheduler", headers=headers, data=json.dumps(call)) as answer:
            assert answer.status == 200
            records, waiting = RecordDecoder(), []

            async def read() -> bytes:
                while not waiting:
                    waiting.extend(records.feed(await answer.content.readany()))
                return waiting.pop(0)

            yield answer.headers[STREAM_ID_HEADER], read


def run(
    scenario: Callable[[Running], Awaitable[None]],
    *flags: str,
    credentials: Secrets | None = None,
    logins: str | None = None,
    secure: Tls | None = None,
) -> None:
    """Play `scenario` against a master on a port of its own. `credentials`: those that native frameworks need."""

    async def play() -> None:
        address = Address(hostname="localhost", ip="127.0.0.1", port=5050)
        kinds = MasterInfo.Capability.Type
        info = MasterInfo(
            id=MASTER,
            ip=16777343,
            port=5050,
            pid="master@127.0.0.1:5050",
            hostname="localhost",
            version="1.12.0",
            address=address,
            capabilities=tuple(
                MasterInfo.Capability(type=kind) for kind in (kinds.AGENT_UPDATE, kinds.AGENT_DRAINING, kinds.QUOTA_V2)
            ),
        )
        server = Server(MasterOptions(info=info))
        given, _ = load(MasterFlags, ["--ip=127.0.0.1", "--work_dir=/var/lib/mesos", *flags], {})
        routes = [*server.routes(), *endpoints.build_routes(server, given.format_values())]
        dialer = Dialer(tls=secure.client if secure else None)
        drivers = Drivers(
            server,
            lambda: True,
            dialer,
            Logins(logins, credentials),
            requires_login=credentials is not None,
            is_alone=True,
        )
        runner = await serve(create_application("/master", routes), "127.0.0.1", 0, secure, drivers.receive)
        server.master.start()
        try:
            async with aiohttp.ClientSession(skip_auto_headers=PLAIN) as session:
                await scenario(Running(server, session, url(runner)))
        finally:
            server.close()
            await runner.cleanup()

    asyncio.run(asyncio.wait_for(play(), 30))


def url(runner: web.AppRunner) -> str:
    ip, port = runner.addresses[0][:2]
    return f"http://{ip}:{port}"


def body_of(request: dict[str, Any]) -> bytes | None:
    body = request["body"]
    if body is None:
        return None
    return body.encode() if isinstance(body, str) else json.dumps(body).encode()


OWN = MasterInfo(id="own", ip=16777343, port=5050, hostname="one")


JSON = {"Content-Type": "application/json"}


async def ask(running: Running, kind: str, **fields: Any) -> Any:
    """The Response to a call, as JSON values; None where the answer is empty."""
    body = json.dumps({"type": kind, **({kind.lower(): fields} if fields else {})}).encode()
    answer, text = await running.request("POST", "/api/v1", JSON, body)
    assert answer.status in (200, 202), text
    return json.loads(text) if text else None
