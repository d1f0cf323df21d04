"""Executors on libmesos' driver: the recorded ones get what Apache Mesos' agent told them; restarts, refusals."""

from __future__ import annotations

import asyncio
import re
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager
from pathlib import Path

import pytest
from msgspec.structs import replace

from mesosctl.runtime import agent_protocol
from mesosctl.runtime.agent.checkpoint import Store
from mesosctl.runtime.agent.drivers.receiver import ExecutorDrivers
from mesosctl.runtime.agent.environment import AgentAddress, make_executor_environment
from mesosctl.runtime.agent.executor_api import ExecutorApi, ExecutorStreams
from mesosctl.runtime.agent.recovery.checkpoint_reader import RecoveredState, read_checkpoints
from mesosctl.runtime.agent.tokens import Tokens
from mesosctl.runtime.http.server import create_application, serve
from mesosctl.runtime.libprocess import messages
from mesosctl.runtime.protocol.basics import TaskID
from mesosctl.runtime.protocol.codec import MediaType, decode
from mesosctl.runtime.protocol.executor import Event
from mesosctl.runtime.protocol.tasks import TaskState, TaskStatus
from mesosctl.runtime.protocol.wire import WireMessage
from mesosctl.runtime.server_address import ServerAddress
from tests.helpers.recordings.native_driver import NativeDriver, native_driver, recorded
from tests.helpers.runtime.agent_bench import AGENT_ID, CUSTOM, FRAMEWORK_ID, Bench, task
from tests.helpers.waiting import eventually_async
from tests.unit.agent.restarts import Disk

AGENT = "slave(1)"


class Native(Bench):
    """A bench that serves executors on libmesos' driver."""

    def __init__(self, store: Store | None = None, found: RecoveredState | None = None) -> None:
        self.streams = ExecutorStreams()
        self.port = 0
        super().__init__(checkpoint=store is not None, store=store, found=found)

    def send_to_executor(self, container_id: str, event: Event) -> None:
        super().send_to_executor(container_id, event)
        self.streams.send(container_id, event)

    @asynccontextmanager
    async def serving(self, tokens: Tokens | None = None) -> AsyncIterator[ExecutorDrivers]:
        api = ExecutorApi(self.agent, self.streams, 15)
        address = ServerAddress("127.0.0.1", 5051, "127.0.0.1", 5051, "localhost")
        drivers = ExecutorDrivers(self.agent, api, self.streams, address, None, tokens, requires_tokens=bool(tokens))
        runner = await serve(create_application("/slave(1)", []), "127.0.0.1", 0, receive=drivers.receive)
        self.port = runner.addresses[0][1]
        try:
            yield drivers
        finally:
            await runner.cleanup()

    def states(self) -> list[str]:
        found = [each.status.state for each in self.sent if isinstance(each, agent_protocol.StatusUpdate)]
        return [each.removeprefix("TASK_") for each in found]


async def replay(session: str) -> None:
    """Launch the recorded task, and send what its executor sent."""
    from_executor, from_agent = [], []
    known: dict[str, WireMessage] = {}
    for each in recorded(session):
        if each.sender.startswith("executor"):
            from_executor.append(each)
        if each.sender == AGENT:
            from_agent.append(each)
            known[each.name] = decode(getattr(messages, each.name), each.body, MediaType.PROTOBUF)
    registered, run = known["ExecutorRegisteredMessage"], known["RunTaskMessage"]
    assert isinstance(registered, messages.ExecutorRegisteredMessage)
    assert isinstance(run, messages.RunTaskMessage)
    bench = Native()
    bench.agent.info = replace(registered.agent_info, id=registered.agent_id)
    bench.agent.registry.agent_id = registered.agent_id
    bench.framework = registered.framework_info
    async with bench.serving() as drivers, native_driver(bench.port, "executor(1)", AGENT) as driver:
        drivers.start()
        bench.run(run.task, executor=registered.executor_info)
        _, connection = await asyncio.open_connection("127.0.0.1", bench.port)
        for each in recorded(session):
            if each.sender.startswith("executor"):
                connection.write(re.sub(rb"@[\d.]+:\d+", b"@127.0.0.1:%d" % driver.pid.port, each.data))
            if each.sender != AGENT:
                continue
            if each.name == "ShutdownExecutorMessage":
                bench.agent.handle_master_message(agent_protocol.ShutdownFramework(registered.framework_id))
            kind = getattr(messages, each.name)
            heard, wanted = await driver.take(kind), decode(kind, each.body, MediaType.PROTOBUF)
            if isinstance(heard, messages.RunTaskMessage):  # ours passes messages on, and older executors want an id
                heard = replace(heard, pid=run.pid, framework_id=None)
            assert heard == wanted
        connection.close()
    assert bench.states() == ["STARTING"]  # the next ones wait for the scheduler


@pytest.mark.parametrize("session", ["scheduler-and-executor-1.11", "scheduler-and-executor-before-0.24"])
def test_the_recorded_executors(session: str) -> None:
    asyncio.run(asyncio.wait_for(replay(session), 30))


async def register(driver: NativeDriver) -> None:
    driver.master.send(messages.RegisterExecutorMessage(FRAMEWORK_ID, CUSTOM.executor_id))
    await driver.take(messages.ExecutorRegisteredMessage)


def update(driver: NativeDriver, name: str, state: TaskState, uuid: bytes) -> messages.StatusUpdateContent:
    """An update as older executors make it."""
    status = TaskStatus(TaskID(name), state)
    return messages.StatusUpdateContent(FRAMEWORK_ID, status, 1.0, CUSTOM.executor_id, AGENT_ID, uuid)


def test_the_life_of_an_executor(caplog: pytest.LogCaptureFixture) -> None:
    """Tasks, kills and messages; what others say in its name is ignored."""

    async def scenario() -> None:
        bench = Native()
        async with (
            bench.serving() as drivers,
            native_driver(bench.port, "executor(1)", AGENT) as driver,
            native_driver(bench.port, "executor(2)", AGENT) as other,
        ):
            drivers.start()
            bench.run(task("a"), task("b"), executor=CUSTOM)
            await register(driver)
            launched = [(await driver.take(messages.RunTaskMessage)).task.task_id.value for _ in range(2)]
            assert launched == ["a", "b"]
            running = update(driver, "a", TaskState.TASK_RUNNING, b"1" * 16)
            other.master.send(messages.StatusUpdateMessage(running))
            await eventually_async(lambda: "Executor custom is not registered there" in caplog.text)
            assert bench.states() == []
            driver.master.send(messages.StatusUpdateMessage(running))
            assert (await driver.take(messages.StatusUpdateAcknowledgementMessage)).uuid == b"1" * 16
            assert bench.states() == ["RUNNING"]
            bench.kill("b")
            assert (await driver.take(messages.KillTaskMessage)).task_id.value == "b"
            bench.agent.handle_master_message(agent_protocol.SchedulerMessage(FRAMEWORK_ID, CUSTOM.executor_id, b"to"))
            assert (await driver.take(messages.FrameworkToExecutorMessage)).data == b"to"
            answer = messages.ExecutorToFrameworkMessage(AGENT_ID, FRAMEWORK_ID, CUSTOM.executor_id, b"fro")
            driver.master.send(answer)
            await eventually_async(
                lambda: agent_protocol.ExecutorMessage(FRAMEWORK_ID, CUSTOM.executor_id, b"fro") in bench.sent
            )
            bench.agent.handle_master_message(agent_protocol.ShutdownExecutor(FRAMEWORK_ID, CUSTOM.executor_id))
            await driver.take(messages.ShutdownExecutorMessage)

    asyncio.run(asyncio.wait_for(scenario(), 30))


def test_a_restarted_agent_finds_its_executors(tmp_path: Path) -> None:
    """They tell it what the one before has not acknowledged."""

    async def scenario() -> None:
        read_checkpoints(str(tmp_path), strict=True, boot_id="b")
        first = Native(Disk(tmp_path))
        async with first.serving() as drivers, native_driver(first.port, "executor(1)", AGENT) as driver:
            drivers.start()
            first.run(task("a"), executor=CUSTOM)
            await register(driver)
            await driver.take(messages.RunTaskMessage)
            second = Native(Disk(tmp_path), read_checkpoints(str(tmp_path), strict=True, boot_id="b"))
            async with second.serving() as again, native_driver(second.port, "executor(1)", AGENT) as later:
                assert second.agent.missing
                finished = update(driver, "a", TaskState.TASK_FINISHED, b"2" * 16)
                again.start()
                assert (await driver.take(messages.ReconnectExecutorMessage)).agent_id == AGENT_ID
                later.master.send(
                    messages.ReregisterExecutorMessage(CUSTOM.executor_id, FRAMEWORK_ID, (task("a"),), (finished,))
                )
                await later.take(messages.ExecutorReregisteredMessage)
                assert (await later.take(messages.StatusUpdateAcknowledgementMessage)).uuid == b"2" * 16
                assert not second.agent.missing
                second.agent.registry.updates.resume()
                assert second.states() == ["FINISHED"]

    asyncio.run(asyncio.wait_for(scenario(), 30))


def test_where_executors_need_tokens(caplog: pytest.LogCaptureFixture) -> None:
    """The name of the agent's process, which only the executor gets, is its token."""

    async def scenario() -> None:
        bench, tokens = Native(), Tokens(b"key")
        bench.run(task("a"), executor=CUSTOM)
        process = tokens.make_process_name(bench.launched[0].container_id)
        agent = AgentAddress("10.0.0.1", 5051, AGENT_ID.value, tokens=tokens)
        environment = make_executor_environment({}, agent, bench.framework, bench.launched[0], 5.0, 900.0, 2.0)
        assert environment["MESOS_SLAVE_PID"] == f"{process}@10.0.0.1:5051"
        async with (
            bench.serving(tokens) as drivers,
            native_driver(bench.port, "executor(1)", AGENT) as stranger,
            native_driver(bench.port, "executor(2)", process) as executor,
        ):
            drivers.start()
            stranger.master.send(messages.RegisterExecutorMessage(FRAMEWORK_ID, CUSTOM.executor_id))
            await eventually_async(lambda: "The sender is not executor custom" in caplog.text)
            await register(executor)

    asyncio.run(asyncio.wait_for(scenario(), 30))
