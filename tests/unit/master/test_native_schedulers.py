"""Schedulers on libmesos' driver: the recorded one gets what Apache Mesos told it; failover, errors, and the log."""

from __future__ import annotations

import asyncio
import json
import re
from pathlib import Path

import pytest
from msgspec.structs import replace

from mesosctl.runtime import agent_protocol
from mesosctl.runtime.libprocess import link, messages
from mesosctl.runtime.libprocess.address import Pid
from mesosctl.runtime.master.actions import Action, ToAgent
from mesosctl.runtime.master.drivers import login
from mesosctl.runtime.protocol.basics import AgentID, ExecutorID, FrameworkID, TaskID
from mesosctl.runtime.protocol.cluster import AgentInfo, FrameworkInfo
from mesosctl.runtime.protocol.codec import MediaType, decode
from mesosctl.runtime.protocol.containers import CommandInfo
from mesosctl.runtime.protocol.offers import Filters, Offer
from mesosctl.runtime.protocol.scheduler import Call, Event
from mesosctl.runtime.protocol.tasks import TaskInfo, TaskState, TaskStatus
from mesosctl.runtime.protocol.wire import WireMessage
from mesosctl.runtime.resources import Resources
from mesosctl.runtime.tls import load_server_tls
from mesosctl.shared.logins import LoginEntry
from tests.helpers.recordings.native_driver import NativeDriver, Recorded, native_driver, recorded
from tests.helpers.runtime.master_cluster import AGENT, FRAMEWORK, RESOURCES
from tests.helpers.runtime.master_cluster import running as task_of
from tests.helpers.sites.authority import Authority
from tests.helpers.waiting import eventually_async
from tests.unit.master.web import Running, run
from tests.unit.servers.access import write

AGENT_STREAM = "agent"


def port(running: Running) -> int:
    return int(running.url.rpartition(":")[2])


def told_agents(running: Running) -> list[agent_protocol.ToAgent]:
    """What the master tells agents from now on."""
    found: list[agent_protocol.ToAgent] = []
    state = running.server.master.state
    emit = state.emit

    def listen(action: Action) -> None:
        if isinstance(action, ToAgent):
            found.append(action.message)
        emit(action)

    state.emit = listen
    return found


def update(running: Running, framework_id: FrameworkID, status: TaskStatus) -> None:
    """An agent reports a status."""
    running.server.master.handle_agent_message(AGENT_STREAM, agent_protocol.StatusUpdate(framework_id, status))


def expected(message: Recorded) -> WireMessage:
    return decode(getattr(messages, message.name), message.body, MediaType.PROTOBUF)


def without_agents(message: WireMessage) -> WireMessage:
    """Our master passes on what drivers of Apache Mesos send to agents: it names itself in place of them."""
    if isinstance(message, messages.ResourceOffersMessage):
        return replace(message, pids=("",) * len(message.pids))
    if isinstance(message, messages.StatusUpdateMessage):
        return replace(message, pid=message.pid and "")
    return message


def take_recorded_ids(running: Running, session: list[Recorded]) -> messages.FrameworkRegisteredMessage:
    """The master becomes the recorded one; the next framework gets the recorded id. Returns its greeting."""
    (greeting,) = [expected(each) for each in session if each.name == "FrameworkRegisteredMessage"]
    assert isinstance(greeting, messages.FrameworkRegisteredMessage)
    state = running.server.master.state
    state.options = replace(state.options, info=greeting.master_info)
    state._next_numbers["framework"] = int(greeting.framework_id.value.rpartition("-")[2])
    return greeting


async def replay(running: Running, session: list[Recorded], end: TaskState) -> None:
    """Send what the recorded driver sent. The master must answer as the recorded one did. `end`: that of the task."""
    state = running.server.master.state
    greeting = take_recorded_ids(running, session)
    offers, *_ = [expected(each) for each in session if each.name == "ResourceOffersMessage"]
    assert isinstance(offers, messages.ResourceOffersMessage)
    offer = offers.offers[0]
    assert offer.url
    assert offer.url.address.port
    state._next_numbers["offer"] = int(offer.id.value.rpartition("-O")[2])
    state._next_numbers["agent"] = int(offer.agent_id.value.rpartition("-S")[2])
    info = AgentInfo(hostname=offer.hostname, port=offer.url.address.port, resources=offer.resources)
    running.server.master.register_agent(AGENT_STREAM, "127.0.0.1", agent_protocol.Register(info, "1.11.0"))
    async with native_driver(port(running)) as driver:
        _, connection = await asyncio.open_connection("127.0.0.1", port(running))
        for each in session:
            if each.sender.startswith("scheduler"):
                connection.write(re.sub(rb"@[\w.]+:\d+", b"@localhost:%d" % driver.pid.port, each.data))
            if each.sender != "master":
                continue
            wanted = expected(each)
            if isinstance(wanted, messages.StatusUpdateMessage):
                await eventually_async(lambda: state.frameworks[greeting.framework_id.value].tasks)
                update(running, greeting.framework_id, wanted.update.status)
            assert without_agents(await driver.take(type(wanted))) == without_agents(wanted)
        await eventually_async(lambda: not state.frameworks)
        connection.close()
    (completed,) = state.completed.values()
    assert completed.completed[0].state is end


@pytest.mark.parametrize(
    ("session", "end"),
    [
        ("scheduler-1.11-command-task", TaskState.TASK_FAILED),
        ("scheduler-and-executor-before-0.24", TaskState.TASK_FINISHED),
    ],
)
def test_the_recorded_drivers(session: str, end: TaskState) -> None:
    """They register, launch a task, acknowledge its updates, decline an offer, and stop."""
    run(lambda running: replay(running, recorded(session), end))


def test_the_recorded_login(monkeypatch: pytest.MonkeyPatch) -> None:
    """It answers the recorded challenge."""
    session = recorded("scheduler-1.11-cram-md5")
    challenges = [expected(each) for each in session if each.name == "AuthenticationStepMessage"]
    assert isinstance(challenges[0], messages.AuthenticationStepMessage)
    monkeypatch.setattr(login, "make_challenge", lambda: challenges[0].data)

    async def scenario(running: Running) -> None:
        state = running.server.master.state
        take_recorded_ids(running, session)
        async with native_driver(port(running)) as driver:
            _, connection = await asyncio.open_connection("127.0.0.1", port(running))
            for each in session:
                if each.sender.startswith(("master", "crammd5-authenticator-session")):
                    assert (await driver.next()).name.endswith(each.name)
                else:
                    connection.write(re.sub(rb"@[\d.]+:\d+", b"@127.0.0.1:%d" % driver.pid.port, each.data))
            await eventually_async(lambda: state.completed)
            connection.close()
        (completed,) = state.completed.values()
        assert completed.info.principal == "fw"

    run(scenario, credentials={"fw": ("older", "geheim")})


def test_a_driver_must_authenticate_before_it_registers(caplog: pytest.LogCaptureFixture) -> None:
    async def scenario(running: Running) -> None:
        state = running.server.master.state
        async with native_driver(port(running)) as driver:
            driver.subscribe()
            error = await driver.take(messages.FrameworkErrorMessage)
            assert error.message == "Framework is not authenticated"
            assert f"Refusing framework 'native' at {driver.pid}: {error.message}" in caplog.text
            for principal, secret in (("fw", "wrong"), ("unknown", "")):
                assert await driver.log_in(principal, secret) == "AuthenticationFailedMessage"
                assert f"Refusing the framework at {driver.pid}: wrong secret for '{principal}'" in caplog.text
            assert await driver.log_in("fw", "geheim") == "AuthenticationCompletedMessage"
            driver.subscribe(principal="operator")
            assert "does not match" in (await driver.take(messages.FrameworkErrorMessage)).message
            framework_id = await driver.register()
            assert state.frameworks[framework_id.value].info.principal == "fw"

    run(scenario, credentials={"fw": ("older", "geheim")})


def test_a_driver_needs_the_login_of_a_framework_for_as_long_as_it_is_registered(tmp_path: Path) -> None:
    logins = write(tmp_path / "logins", LoginEntry("fw", "framework"), LoginEntry("ann", "read"))

    async def scenario(running: Running) -> None:
        async with native_driver(port(running)) as driver:
            assert await driver.log_in("ann", "geheim") == "AuthenticationFailedMessage"
            assert await driver.log_in("fw", "geheim") == "AuthenticationCompletedMessage"
            await driver.register()
            write(tmp_path / "logins")
            assert (await driver.take(messages.FrameworkErrorMessage)).message == "The login 'fw' was revoked"

    run(scenario, credentials={"fw": ("geheim",), "ann": ("geheim",)}, logins=logins)


@pytest.mark.parametrize("principal", [None, "other"])
def test_only_its_own_principal_tears_a_framework_down(principal: str | None, caplog: pytest.LogCaptureFixture) -> None:
    async def scenario(running: Running) -> None:
        async with native_driver(port(running)) as owner, native_driver(port(running)) as stranger:
            await owner.log_in("fw", "geheim")
            framework_id = await owner.register()
            if principal:
                assert await stranger.log_in(principal, "geheim") == "AuthenticationCompletedMessage"

            stranger.framework_id = framework_id
            stranger.call("TEARDOWN")
            await eventually_async(lambda: "The sender has not logged in" in caplog.text)
            assert framework_id.value in running.server.master.state.frameworks

    run(scenario, credentials={"fw": ("geheim",), "other": ("geheim",)})


def test_a_login_that_is_given_up() -> None:
    """The driver starts again if it gets no answer."""

    async def scenario(running: Running) -> None:
        async with native_driver(port(running)) as driver:
            for _ in range(2):
                driver.master.send(messages.AuthenticateMessage(str(driver.pid)))
                await driver.take(messages.AuthenticationMechanismsMessage)
            assert await driver.log_in("fw", "geheim") == "AuthenticationCompletedMessage"
            await driver.register()

    run(scenario, credentials={"fw": ("geheim",)})


def test_a_login_where_there_are_no_credentials(caplog: pytest.LogCaptureFixture) -> None:
    async def scenario(running: Running) -> None:
        async with native_driver(port(running)) as driver:
            driver.master.send(messages.AuthenticateMessage(str(driver.pid)))
            await driver.take(messages.AuthenticationErrorMessage)
            assert "this master has no credentials" in caplog.text

    run(scenario)


def test_a_repeated_subscription_makes_no_second_framework() -> None:
    async def scenario(running: Running) -> None:
        async with native_driver(port(running)) as driver:
            driver.subscribe()
            driver.subscribe()
            first, second = [await driver.take(messages.FrameworkRegisteredMessage) for _ in range(2)]
            assert first == second
            (framework,) = running.server.master.state.frameworks.values()
            for path in ("/frameworks", "/state-summary"):
                answer = await running.session.get(running.url + path)
                (view,) = (await answer.json())["frameworks"]
                assert (view["pid"], view["id"]) == (str(driver.pid), framework.id)

    run(scenario)


def test_a_new_driver_takes_over_only_with_force(caplog: pytest.LogCaptureFixture) -> None:
    """A new driver takes over with `force`. Without it, it is refused: the other one is newer."""

    async def scenario(running: Running) -> None:
        await running.register()
        async with native_driver(port(running)) as old, native_driver(port(running)) as new:
            framework_id = await old.register(failover_timeout=60.0)
            await old.offer()
            new.subscribe(framework_id)
            assert (await new.take(messages.FrameworkErrorMessage)).message == "Framework failed over"
            assert f"Refusing framework 'native' at {new.pid}: Framework failed over" in caplog.text
            assert await new.register(framework_id=framework_id, force=True) == framework_id
            assert (await old.take(messages.FrameworkErrorMessage)).message == "Framework failed over"
            await new.offer()
            old.framework_id = framework_id
            old.call("REVIVE")
            await eventually_async(lambda: "The sender is not the scheduler of framework" in caplog.text)

    run(scenario)


def test_a_framework_changes_to_http_and_back() -> None:
    async def scenario(running: Running) -> None:
        framework_id = FrameworkID(FRAMEWORK)
        async with native_driver(port(running)) as old, native_driver(port(running)) as new:
            await old.register(framework_id=framework_id)
            framework = running.server.master.state.frameworks[FRAMEWORK]
            async with running.subscribed() as (_, read):
                assert (await old.take(messages.FrameworkErrorMessage)).message == "Framework failed over"
                assert framework.pid is None
                await new.register(framework_id=framework_id, force=True)
                assert framework.pid == str(new.pid)
                last = [decode(Event, await read()) for _ in range(3)][-1]
                assert last.error == Event.Error("Framework failed over")

    run(scenario)


def test_offers_of_an_agent_that_will_be_maintained() -> None:
    """Drivers know no inverse offers, and get none."""

    async def scenario(running: Running) -> None:
        await running.register()
        async with native_driver(port(running)) as driver:
            framework_id = await driver.register()
            first = await driver.offer()
            machine = {"hostname": "localhost", "ip": "127.0.0.1"}
            window = {"machine_ids": [machine], "unavailability": {"start": {"nanoseconds": 10**18}}}
            body = json.dumps({"windows": [window]}).encode()
            answer, _ = await running.request("POST", "/maintenance/schedule", None, body)
            assert answer.status == 200
            assert (await driver.take(messages.RescindResourceOfferMessage)).offer_id == first.id
            assert (await driver.offer()).unavailability
            framework = running.server.master.state.frameworks[framework_id.value]
            await eventually_async(lambda: framework.counters["events", Event.Type.INVERSE_OFFERS])
            driver.call("SUPPRESS")
            driver.subscribe()
            await driver.take(messages.FrameworkRegisteredMessage)

    run(scenario)


def test_a_driver_registers_again() -> None:
    """It is told that its offers are void, and that it was known."""

    async def scenario(running: Running) -> None:
        await running.register()
        async with native_driver(port(running)) as driver:
            framework_id = await driver.register()
            offer = await driver.offer()
            driver.subscribe(framework_id)
            received = {(message := await driver.next()).name.rpartition(".")[2]: message for _ in range(2)}
            rescinded = received["RescindResourceOfferMessage"]
            assert decode(messages.RescindResourceOfferMessage, rescinded.body, MediaType.PROTOBUF).offer_id == offer.id
            again = decode(
                messages.FrameworkReregisteredMessage,
                received["FrameworkReregisteredMessage"].body,
                MediaType.PROTOBUF,
            )
            assert again.framework_id == framework_id
            assert (await driver.offer()).id != offer.id

    run(scenario)


def test_a_framework_of_an_earlier_master() -> None:
    """A driver that was registered there comes with its id, and without `force`."""

    async def scenario(running: Running) -> None:
        async with native_driver(port(running)) as driver:
            framework_id = FrameworkID("an-earlier-master-0007")
            assert await driver.register(framework_id=framework_id) == framework_id

    run(scenario)


def test_a_driver_that_missed_a_restart_of_its_master() -> None:
    """Its next call brings a framework back that agents have reported, and ends a driver whose framework is gone."""

    async def scenario(running: Running) -> None:
        state = running.server.master.state
        resources = Resources.parse(RESOURCES).to_messages()
        info = AgentInfo(hostname="localhost", resources=resources, id=AgentID(AGENT))
        framework = FrameworkInfo(user="root", name="native", id=FrameworkID(FRAMEWORK), failover_timeout=60.0)
        register = agent_protocol.Register(info, "1.11.0", (task_of("t"),), frameworks=(framework,))
        running.server.master.register_agent(AGENT_STREAM, "127.0.0.1", register)
        async with native_driver(port(running)) as driver, native_driver(port(running)) as idle:
            driver.framework_id = framework.id
            await eventually_async(lambda: FRAMEWORK in state.frameworks)
            driver.call("REVIVE")
            await driver.take(messages.FrameworkRegisteredMessage)
            await driver.offer()
            idle.framework_id = FrameworkID("unknown")
            idle.call("REVIVE")
            assert (await idle.take(messages.FrameworkErrorMessage)).message == "Framework disconnected"
            driver.call("TEARDOWN")
            driver.call("REVIVE")
            assert (await driver.take(messages.FrameworkErrorMessage)).message == "Framework has been removed"

    run(scenario)


def test_the_end_of_the_link_disconnects_a_framework() -> None:
    """If its driver does not know, it is told as soon as it makes a call."""

    async def scenario(running: Running) -> None:
        state = running.server.master.state
        async with native_driver(port(running)) as driver:
            framework_id = await driver.register(failover_timeout=60.0)
            for stream in list(running.server.schedulers.values()):
                stream.close()
            await eventually_async(lambda: not state.frameworks[framework_id.value].connected)
            driver.call("REVIVE")
            assert (await driver.take(messages.FrameworkErrorMessage)).message == "Framework disconnected"
        async with native_driver(port(running)) as driver:
            await driver.register(framework_id=framework_id, force=True, failover_timeout=60.0)
            assert state.frameworks[framework_id.value].connected
        await eventually_async(lambda: not state.frameworks[framework_id.value].connected)

    run(scenario)


def test_the_last_words_of_a_driver_are_heard() -> None:
    """It closes its connections as soon as it has written them."""

    async def scenario(running: Running) -> None:
        state = running.server.master.state
        for _ in range(5):
            async with native_driver(port(running)) as driver:
                framework_id = await driver.register(failover_timeout=60.0)
                for kind in ("SUPPRESS", "REVIVE", "TEARDOWN"):
                    driver.call(kind)
            await eventually_async(lambda known=framework_id.value: known in state.completed)

    run(scenario)


async def launch(driver: NativeDriver) -> TaskInfo:
    offer = await driver.offer()
    scalars = tuple(each for each in offer.resources if each.name in ("cpus", "mem"))
    task = TaskInfo("t", TaskID("t"), offer.agent_id, scalars, command=CommandInfo(value="true"))
    operation = Offer.Operation(type=Offer.Operation.Type.LAUNCH, launch=Offer.Operation.Launch(task_infos=(task,)))
    driver.call("ACCEPT", accept=Call.Accept(offer_ids=(offer.id,), operations=(operation,)))
    return task


def test_updates_and_acknowledgements() -> None:
    """A driver can only acknowledge an update that has a uuid and an address."""

    async def scenario(running: Running) -> None:
        await running.register()
        told = told_agents(running)
        async with native_driver(port(running)) as driver:
            framework_id = await driver.register()
            task = await launch(driver)
            await eventually_async(lambda: any(isinstance(each, agent_protocol.RunTasks) for each in told))
            status = TaskStatus(task.task_id, TaskState.TASK_RUNNING, agent_id=task.agent_id, uuid=b"u" * 16)
            update(running, framework_id, status)
            heard = await driver.take(messages.StatusUpdateMessage)
            assert (heard.update.status, heard.update.uuid, bool(heard.pid)) == (status, status.uuid, True)
            assert task.agent_id
            acknowledge = Call.Acknowledge(agent_id=task.agent_id, task_id=task.task_id, uuid=b"u" * 16)
            driver.call("ACKNOWLEDGE", acknowledge=acknowledge)
            await eventually_async(lambda: agent_protocol.Acknowledge(framework_id, task.task_id, b"u" * 16) in told)
            driver.call("RECONCILE", reconcile=Call.Reconcile())
            answer = await driver.take(messages.StatusUpdateMessage)
            assert (answer.update.status.state, answer.update.uuid, answer.pid) == (TaskState.TASK_RUNNING, b"", None)

    run(scenario)


def test_messages_between_framework_and_executor() -> None:
    """The driver sends them to the address that came with the offer, or makes a call."""

    async def scenario(running: Running) -> None:
        await running.register()
        told = told_agents(running)
        async with native_driver(port(running)) as driver:
            framework_id = await driver.register()
            offers = await driver.take(messages.ResourceOffersMessage)
            assert offers.pids == (f"master@127.0.0.1:{port(running)}",)
            agent_id, executor_id = offers.offers[0].agent_id, ExecutorID("e")
            driver.master.send(messages.FrameworkToExecutorMessage(agent_id, framework_id, executor_id, b"direct"))
            driver.call("MESSAGE", message=Call.Message(agent_id, executor_id, b"call"))
            wanted = [agent_protocol.SchedulerMessage(framework_id, executor_id, data) for data in (b"direct", b"call")]
            await eventually_async(
                lambda: [each for each in told if isinstance(each, agent_protocol.SchedulerMessage)] == wanted
            )
            message = agent_protocol.ExecutorMessage(framework_id, executor_id, b"back")
            running.server.master.handle_agent_message(AGENT_STREAM, message)
            heard = await driver.take(messages.ExecutorToFrameworkMessage)
            assert heard == messages.ExecutorToFrameworkMessage(agent_id, framework_id, executor_id, b"back")

    run(scenario)


def test_older_messages() -> None:
    """Drivers before 0.24 have one for each call."""

    async def scenario(running: Running) -> None:
        await running.register()
        told = told_agents(running)
        async with native_driver(port(running)) as old, native_driver(port(running)) as new:
            info = FrameworkInfo(user="root", name="old", failover_timeout=60.0)
            old.master.send(messages.RegisterFrameworkMessage(info))
            framework_id = (await old.take(messages.FrameworkRegisteredMessage)).framework_id
            offer = await old.offer()
            refuse = Filters(refuse_seconds=1000.0)
            old.master.send(messages.LaunchTasksMessage(framework_id, filters=refuse, offer_ids=(offer.id,)))
            old.master.send(messages.ReviveOffersMessage(framework_id))
            assert (await old.offer()).id != offer.id
            old.master.send(messages.ReregisterFrameworkMessage(replace(info, id=framework_id), failover=False))
            await old.take(messages.RescindResourceOfferMessage)
            await old.take(messages.FrameworkReregisteredMessage)
            new.master.send(messages.ReregisterFrameworkMessage(replace(info, id=framework_id), failover=True))
            await new.take(messages.FrameworkRegisteredMessage)
            offer = await new.offer()
            scalars = tuple(each for each in offer.resources if each.name in ("cpus", "mem"))
            task = TaskInfo("t", TaskID("t"), offer.agent_id, scalars, command=CommandInfo(value="true"))
            new.master.send(messages.LaunchTasksMessage(framework_id, (task,), offer_ids=(offer.id,)))
            new.master.send(messages.ResourceRequestMessage(framework_id))
            new.master.send(messages.KillTaskMessage(framework_id, task.task_id))
            await eventually_async(lambda: agent_protocol.KillTask(framework_id, task.task_id) in told)
            lost = TaskStatus(TaskID("unknown"), TaskState.TASK_RUNNING)
            new.master.send(messages.ReconcileTasksMessage(framework_id, (lost,)))
            answer = await new.take(messages.StatusUpdateMessage)
            assert answer.update.status.state is TaskState.TASK_LOST
            new.master.send(messages.UnregisterFrameworkMessage(framework_id))
            await eventually_async(lambda: running.server.master.state.completed)

    run(scenario)


def test_an_aborted_driver_gets_no_more_offers() -> None:
    """Its tasks continue."""

    async def scenario(running: Running) -> None:
        await running.register()
        async with native_driver(port(running)) as driver:
            framework_id = await driver.register()
            task = await launch(driver)
            framework = running.server.master.state.frameworks[framework_id.value]
            await eventually_async(lambda: framework.tasks)
            driver.master.send(messages.DeactivateFrameworkMessage(framework_id))
            await eventually_async(lambda: not framework.active)
            assert (framework.connected, [*framework.tasks], [*framework.offers]) == (True, [task.task_id.value], [])

    run(scenario)


def test_a_driver_that_uses_tls(tmp_path: Path) -> None:
    """The master connects to it by TLS, too."""
    authority = Authority(tmp_path)
    certificate, key = authority.certificate("localhost", "127.0.0.1")
    files = {"CERT_FILE": certificate, "KEY_FILE": key, "CA_FILE": authority.file}
    switches = dict.fromkeys(("ENABLED", "VERIFY_SERVER_CERT", "VERIFY_IPADD"), "true")
    secure = load_server_tls({f"LIBPROCESS_SSL_{name}": str(value) for name, value in {**files, **switches}.items()})

    async def scenario(running: Running) -> None:
        await running.register()
        async with native_driver(port(running), secure=secure) as driver:
            await driver.register()
            await driver.offer()

    run(scenario, secure=secure)


def test_an_update_of_the_framework() -> None:
    async def scenario(running: Running) -> None:
        async with native_driver(port(running)) as driver:
            framework_id = await driver.register()
            info = FrameworkInfo(user="root", name="changed", id=framework_id)
            driver.call("UPDATE_FRAMEWORK", update_framework=Call.UpdateFramework(info))
            framework = running.server.master.state.frameworks[framework_id.value]
            await eventually_async(lambda: framework.info.name == "changed")
            other = replace(info, user="other")
            driver.call("UPDATE_FRAMEWORK", update_framework=Call.UpdateFramework(other))
            assert "user" in (await driver.take(messages.FrameworkErrorMessage)).message

    run(scenario)


def test_refused_frameworks_leave_a_line_in_the_log(caplog: pytest.LogCaptureFixture) -> None:
    async def scenario(running: Running) -> None:
        async with native_driver(port(running)) as driver:
            framework_id = await driver.register()
            driver.call("TEARDOWN")
            await eventually_async(lambda: running.server.master.state.completed)
            driver.subscribe(framework_id, force=True)
            assert (await driver.take(messages.FrameworkErrorMessage)).message == "Framework has been removed"
            assert f"Refusing framework {framework_id.value} (native): Framework has been removed" in caplog.text
            driver.server.close()
            driver.subscribe(name="unreachable")
            await eventually_async(lambda: "Refusing framework 'unreachable'" in caplog.text)
            assert "Set LIBPROCESS_IP" in caplog.text
            driver.call("ACKNOWLEDGE_OPERATION_STATUS")
            await eventually_async(lambda: "Ignoring mesos.scheduler.Call" in caplog.text)
            driver.master.send(messages.LostSlaveMessage(AgentID("a")))
            await eventually_async(lambda: "Ignoring mesos.internal.LostSlaveMessage" in caplog.text)

    run(scenario)


def test_a_refused_framework_over_http_leaves_a_line_too(caplog: pytest.LogCaptureFixture) -> None:
    async def scenario(running: Running) -> None:
        answer, _ = await running.request("POST", "/api/v1/scheduler", {"Content-Type": "application/json"}, b"{}")
        assert answer.status == 400
        assert "Refusing a framework at 127.0.0.1: Failed to validate scheduler::Call" in caplog.text

    run(scenario)


@pytest.mark.parametrize(
    ("lines", "problem"),
    [
        ("User-Agent: Mozilla/5.0", "without 'Libprocess-From'"),
        ("Libprocess-From: nobody", "'nobody' is not an address"),
        ("Libprocess-From: s@1.2.3.4:5\r\nOrigin: http://other.example", "sent by a web page"),
        ("Libprocess-From: s@1.2.3.4:5\r\nContent-Length: 99999999", "99999999 bytes; the limit is 33554432"),
        ("Libprocess-From: s@1.2.3.4:5\r\nContent-Length: x", "'x' is not a valid message length"),
        ("Libprocess-From: s@1.2.3.4:5\r\nTransfer-Encoding: chunked\r\n\r\nfffffff", "268435455 bytes"),
        ("X: " + 20000 * "x", "cannot be read"),
    ],
    ids=lambda value: value[:40],
)
def test_what_is_not_a_message(lines: str, problem: str, caplog: pytest.LogCaptureFixture) -> None:
    async def scenario(running: Running) -> None:
        reader, writer = await asyncio.open_connection("127.0.0.1", port(running))
        good = link.encode_request("master", "s@127.0.0.1:1", "mesos.internal.Good", b"")
        writer.write(good + f"POST /master/mesos.scheduler.Call HTTP/1.1\r\n{lines}\r\n\r\n".encode())
        assert b"HTTP/1.1 400 " in await reader.read()
        writer.close()
        assert problem in caplog.text
        await eventually_async(lambda: "Ignoring mesos.internal.Good" in caplog.text)

    run(scenario)


def test_a_message_in_pieces_and_two_at_once(caplog: pytest.LogCaptureFixture) -> None:
    async def scenario(running: Running) -> None:
        reader, writer = await asyncio.open_connection("127.0.0.1", port(running))
        one = link.encode_request("master", "s@127.0.0.1:1", "mesos.internal.One", b"body\r\n\r\n")
        for number in one:
            writer.write(bytes([number]))
            await writer.drain()
            await asyncio.sleep(0)
        empty = link.encode_request("master", "s@127.0.0.1:1", "mesos.internal.Empty", b"")
        writer.write(empty + one)
        await eventually_async(lambda: caplog.text.count("Ignoring mesos.internal.One") == 2)
        assert caplog.text.count("Ignoring mesos.internal.Empty") == 1
        for _ in range(3):
            assert b"202 Accepted" in await reader.readuntil(b"\r\n\r\n")
        writer.close()

    run(scenario)


def test_more_messages_than_are_read_at_once() -> None:
    """All are handled, in order."""

    async def scenario(running: Running) -> None:
        async with native_driver(port(running)) as driver:
            framework_id = await driver.register()
            framework = running.server.master.state.frameworks[framework_id.value]
            for _ in range(1500):
                driver.call("SUPPRESS")
                driver.call("REVIVE")
            await eventually_async(lambda: framework.counters["calls", Call.Type.REVIVE] == 1500)
            assert not framework.suppressed

    run(scenario)


def test_a_driver_that_does_not_read(monkeypatch: pytest.MonkeyPatch, caplog: pytest.LogCaptureFixture) -> None:
    """It is disconnected once too much is waiting for it."""
    monkeypatch.setattr(link, "MAX_WAITING_BYTES", 2**20)

    async def scenario() -> None:
        writers = []  # newer Pythons close a writer that nobody refers to

        def stop_reading(reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
            writers.append(writer)
            writer.transport.pause_reading()

        server = await asyncio.start_server(stop_reading, "127.0.0.1", 0)
        ended = asyncio.Event()
        slow = await link.connect(Pid("s", *server.sockets[0].getsockname()), "master@127.0.0.1:5050", ended.set)
        for _ in range(100):
            slow.send_encoded("mesos.internal.Long", bytes(2**20))
            await asyncio.sleep(0)
        await ended.wait()
        assert "which is not reading" in caplog.text
        server.close()

    asyncio.run(asyncio.wait_for(scenario(), 30))
