"""An agent behind its HTTP server."""

from __future__ import annotations

import asyncio
import uuid
from collections.abc import AsyncIterator, Awaitable, Callable
from contextlib import asynccontextmanager
from typing import Any
from unittest.mock import AsyncMock

import aiohttp

from mesosctl.runtime.agent.endpoints import make_routes
from mesosctl.runtime.agent.executor_api import ExecutorApi, ExecutorStreams
from mesosctl.runtime.agent.nested.containers import NestedContainers
from mesosctl.runtime.agent.program import ROUTE_PREFIX
from mesosctl.runtime.agent.volume_keeper import VolumeKeeper
from mesosctl.runtime.flags.agent import AgentFlags
from mesosctl.runtime.flags.base import load
from mesosctl.runtime.http.authentication import Authentication
from mesosctl.runtime.http.server import create_application, serve
from mesosctl.runtime.protocol.basics import ExecutorID, FrameworkID, TaskID
from mesosctl.runtime.protocol.codec import encode
from mesosctl.runtime.protocol.executor import Call, Event
from mesosctl.runtime.protocol.tasks import TaskState, TaskStatus
from mesosctl.runtime.server_address import ServerAddress
from tests.helpers.ports import free_port
from tests.helpers.runtime.agent_bench import FRAMEWORK_ID, Bench, find_first_process, usage


class Web(Bench):
    """A bench with the agent's HTTP around it: one running task of a command executor, as when it was recorded."""

    def __init__(self) -> None:
        super().__init__()
        self.streams = ExecutorStreams()
        self.api = ExecutorApi(self.agent, self.streams, 0.05)
        given = ["--master=127.0.0.1:5050", "--work_dir=/w", "--ip=127.0.0.1", "--log_dir=/l", "--attributes=rack:r1"]
        self.flags, _ = load(AgentFlags, given, {})
        self.nested = NestedContainers(lambda _: None, AsyncMock(), "/w", "127.0.0.1", switch_user=False)
        self.volumes = VolumeKeeper("/w", 0.0, self.clock.now)
        self.url = ""
        self.asked: Authentication | None = None

    def send_to_executor(self, container_id: str, event: Event) -> None:
        super().send_to_executor(container_id, event)
        self.streams.send(container_id, event)

    async def post(
        self, session: aiohttp.ClientSession, call: Call | bytes, **headers: str
    ) -> tuple[int, str, aiohttp.typedefs.LooseHeaders]:
        body = encode(call) if isinstance(call, Call) else call
        sent = {name.replace("_", "-"): value for name, value in headers.items()}
        async with session.post(f"{self.url}/api/v1/executor", data=body, headers=sent) as answer:
            return answer.status, await answer.text(), answer.headers


@asynccontextmanager
async def running(web: Web) -> AsyncIterator[aiohttp.ClientSession]:
    port = free_port()
    address = ServerAddress("127.0.0.1", port, "127.0.0.1", port, "localhost")
    routes = make_routes(
        web.agent, web.api, web.nested, web.volumes, web.flags, address, web.clock, usage, find_first_process
    )
    app = create_application(ROUTE_PREFIX, routes)
    if web.asked:
        app.middlewares.append(web.asked.middleware())
    runner = await serve(app, "127.0.0.1", port)
    web.url = f"http://127.0.0.1:{port}"
    try:
        # Nothing is set that a request does not name: "no Content-Type" must mean that.
        async with aiohttp.ClientSession(skip_auto_headers=["Content-Type", "Accept"]) as session:
            yield session
    finally:
        await runner.cleanup()


def with_web(
    check: Callable[[Web, aiohttp.ClientSession], Awaitable[None]], asked: Authentication | None = None
) -> None:
    async def run() -> None:
        web = Web()
        web.asked = asked
        async with running(web) as session:
            await check(web, session)

    asyncio.run(run())


def update(name: str = "a", **changes: Any) -> Call:
    status = TaskStatus(
        task_id=TaskID(name),
        state=changes.pop("state", TaskState.TASK_RUNNING),
        source=changes.pop("source", TaskStatus.Source.SOURCE_EXECUTOR),
        uuid=changes.pop("uuid", uuid.uuid4().bytes),
        **changes,
    )
    return Call(
        executor_id=ExecutorID("a"), framework_id=FRAMEWORK_ID, type=Call.Type.UPDATE, update=Call.Update(status)
    )


def subscribe(executor: str = "a", framework: FrameworkID = FRAMEWORK_ID) -> Call:
    return Call(
        executor_id=ExecutorID(executor),
        framework_id=framework,
        type=Call.Type.SUBSCRIBE,
        subscribe=Call.Subscribe(),
    )
