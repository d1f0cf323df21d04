"""Marathon's REST API over real HTTP: its core is real, the master and the agents are a `FakeEffects`."""

from __future__ import annotations

import asyncio
import json
from collections.abc import AsyncIterator, Awaitable, Callable, Sequence
from contextlib import AsyncExitStack, asynccontextmanager
from typing import Any, cast

import aiohttp
from aiohttp.test_utils import TestServer

from mesosctl.runtime.clock import LoopClock
from mesosctl.runtime.coordination.address import HostPort
from mesosctl.runtime.coordination.registry import MemoryStorage, Storage
from mesosctl.runtime.flags.base import load
from mesosctl.runtime.flags.marathon import MarathonFlags
from mesosctl.runtime.marathon.api.context import Context
from mesosctl.runtime.marathon.api.proxy import Proxy
from mesosctl.runtime.marathon.api.server import create_application
from mesosctl.runtime.marathon.core.effects import ProbeResult, StateChange
from mesosctl.runtime.marathon.core.marathon import Marathon
from mesosctl.runtime.marathon.effects import Effects
from mesosctl.runtime.marathon.event_bus import Bus
from mesosctl.runtime.marathon.event_callbacks import Callbacks
from mesosctl.runtime.marathon.leader import MarathonLeadership
from mesosctl.runtime.marathon.options import Options
from mesosctl.runtime.marathon.store.writer import Writer
from mesosctl.runtime.protocol.basics import UUID, AgentID, TaskID
from mesosctl.runtime.protocol.tasks import TaskState, TaskStatus
from tests.helpers.runtime.marathon_core import FakeEffects, offer


class ApiEffects(FakeEffects):
    """The store and the bus are real."""

    def __init__(self, writer: Writer, bus: Bus) -> None:
        super().__init__()
        self._writer = writer
        self._effects = Effects(cast("Any", None), writer, bus, cast("Any", None))

    def check(self, changes: Sequence[StateChange]) -> None:
        self._writer.check(changes)

    def persist(self, changes: Sequence[StateChange], then: Callable[[], None]) -> None:
        self._writer.persist(changes, then)

    def publish(self, event: dict[str, Any]) -> None:
        self._effects.publish(event)


class Answer:
    def __init__(self, status: int, headers: Any, body: bytes) -> None:
        self.status = status
        self.headers = headers
        self.body = body

    @property
    def json(self) -> Any:
        return json.loads(self.body)


class Api:
    def __init__(self, session: aiohttp.ClientSession, url: str, context: Context, effects: ApiEffects) -> None:
        self.url = url
        self.session = session
        self.context = context
        self.effects = effects
        self._launched = 0
        self._offers = 0

    async def __call__(self, method: str, path: str, body: object = None, **headers: str) -> Answer:
        data = body if isinstance(body, bytes | None) else json.dumps(body).encode()
        sent = {"Content-Type": "application/json", **{name.replace("_", "-"): text for name, text in headers.items()}}
        async with self.session.request(
            method, self.url + path, data=data, headers=sent, allow_redirects=False
        ) as answer:
            return Answer(answer.status, answer.headers, await answer.read())

    async def settle(self, hosts: Sequence[str] = ("a1", "a2", "a3")) -> None:
        """Offers, statuses and probes until nothing happens: what is launched runs and is well, what is killed ends."""
        idle = 0
        while idle < 3:
            killed, self.effects.kills = self.effects.kills, []
            for task_id, _, _ in killed:
                self.status(task_id, TaskState.TASK_KILLED)
            for host in hosts:
                self._offers += 1
                self.context.marathon.handle_offers([offer(host, f"o{self._offers}")])
            await self.context.writer.flush()
            launched = self.effects.tasks()[self._launched :]
            self._launched += len(launched)
            for task in launched:
                self.status(task.task_id.value)
            probes, self.effects.probes = self.effects.probes, []
            for probe in probes:
                self.context.marathon.handle_probe_result(probe, ProbeResult(connected=True, status=200))
            # On a busy machine a turn seems long, and the reconciler would rest for longer than this loop waits.
            queue = self.context.marathon._queue
            was_behind = bool(queue._apps)
            queue.run()
            await self.context.writer.flush()
            idle = 0 if killed or launched or probes or was_behind else idle + 1

    def status(self, task_id: str, state: TaskState = TaskState.TASK_RUNNING, **more: Any) -> None:
        instance = self.context.marathon.find_instance(task_id)
        agent = AgentID(instance.agent.id if instance and instance.agent else "unknown")
        status = TaskStatus(task_id=TaskID(task_id), state=state, agent_id=agent, uuid=UUID(b"u").value, **more)
        self.context.marathon.handle_status(status)


@asynccontextmanager
async def serving(
    *flags: str, master: str = "127.0.0.1:1", leads: bool = True, storage: Storage | None = None
) -> AsyncIterator[Api]:
    async with AsyncExitStack() as stack:
        loaded, _ = load(MarathonFlags, ["--master", master, *flags], {})
        leadership = MarathonLeadership(HostPort("127.0.0.1", 1), None, 1.0)
        writer, bus = Writer(storage or MemoryStorage(), 50, loaded.zk_max_node_size), Bus()
        await writer.open()
        writing = asyncio.create_task(writer.run())
        stack.callback(writing.cancel)
        context = Context(loaded, leadership, bus, writer, Callbacks(bus))
        posting = asyncio.create_task(context.callbacks.run([]))
        stack.callback(posting.cancel)
        effects = ApiEffects(writer, bus)
        role, principal = loaded.mesos_role or "*", loaded.mesos_authentication_principal
        core = Marathon(Options(limits=loaded.limits, role=role, principal=principal), LoopClock(), effects)
        core.start(writer.archive.snapshot())
        core.on_connected()
        if leads:
            context.core, leadership.ready = core, True
        proxy = await stack.enter_async_context(Proxy(leadership, "http", 1.0, 1.0, None))
        server = TestServer(create_application(context, proxy))
        await server.start_server(auto_decompress=False)
        stack.push_async_callback(server.close)
        session = await stack.enter_async_context(aiohttp.ClientSession())
        yield Api(session, str(server.make_url("")).rstrip("/"), context, effects)


def api_test(test: Callable[[Api], Awaitable[None]]) -> Callable[[], None]:
    def run() -> None:
        async def inside() -> None:
            async with serving() as api:
                await test(api)

        asyncio.run(inside())

    run.__name__ = test.__name__
    return run
