"""An agent that takes over from one that was killed: at any moment, with any of its checkpoints."""

from __future__ import annotations

import asyncio
import os
import pwd
import random
import shutil
import subprocess
import time
import uuid
from contextlib import suppress
from pathlib import Path
from typing import Any, cast

import msgspec
import pytest

from mesosctl.runtime import agent_protocol
from mesosctl.runtime.agent import journal as journal_module
from mesosctl.runtime.agent.adopted import UNKNOWN_STATUS
from mesosctl.runtime.agent.capacity import find_shortfalls
from mesosctl.runtime.agent.checkpoint import LATEST, META, RESOURCES
from mesosctl.runtime.agent.journal import Journal, replay_journal
from mesosctl.runtime.agent.master_link import MasterLink
from mesosctl.runtime.agent.program import connect_after_recovery
from mesosctl.runtime.agent.recovery.checkpoint_reader import RecoveredState, RecoveryError, read_checkpoints
from mesosctl.runtime.agent.recovery.compatibility import find_incompatibility
from mesosctl.runtime.agent.recovery.takeover import take_over
from mesosctl.runtime.agent.volume_keeper import VolumeKeeper
from mesosctl.runtime.agent.volumes import link_volumes
from mesosctl.runtime.flags.agent import AgentFlags
from mesosctl.runtime.flags.base import load
from mesosctl.runtime.protocol.basics import FrameworkID, TaskID
from mesosctl.runtime.protocol.cluster import AgentInfo
from mesosctl.runtime.protocol.executor import Call
from mesosctl.runtime.protocol.resources import Attribute, Resource, Value, Volume
from mesosctl.runtime.protocol.tasks import TaskInfo, TaskState, TaskStatus
from mesosctl.runtime.resources import Resources
from tests.helpers.runtime.agent_bench import AGENT_ID, CUSTOM, MASTER, Bench, task
from tests.helpers.tiers import needs
from tests.unit.agent.restarts import Disk, KilledError, first_agent, next_agent, run_journal, volume

Reason = TaskStatus.Reason
TERMINAL = {TaskState.TASK_FINISHED, TaskState.TASK_FAILED, TaskState.TASK_DROPPED, TaskState.TASK_KILLED}


def adopted(bench: Bench, index: int = 0) -> None:
    """Let `records()` of a bench find what is adopted."""
    bench.launched = bench.adopted


def states(statuses: list[TaskStatus]) -> list[str]:
    return [status.state.removeprefix("TASK_") for status in statuses]


def test_tasks_and_updates_are_taken_over(tmp_path: Path) -> None:
    first = first_agent(tmp_path)
    first.run(task("a"))
    first.subscribe()
    first.update("a", TaskState.TASK_STARTING)
    assert states(first.acknowledge_all()) == ["STARTING"]
    running = first.update("a", TaskState.TASK_RUNNING)

    second = next_agent(tmp_path)
    adopted(second)
    (executor,) = second.adopted
    assert (executor.pid, executor.is_command, executor.container_id) == (4711, True, first.launched[0].container_id)
    assert second.agent.info.id == AGENT_ID
    assert second.agent.missing == {executor.container_id}
    finished = TaskStatus(task_id=TaskID("a"), state=TaskState.TASK_FINISHED, uuid=uuid.uuid4().bytes)
    second.subscribe(call=Call.Subscribe((), (Call.Update(running), Call.Update(finished))))
    assert second.agent.missing == set()
    assert second.event_types() == ["SUBSCRIBED", "ACKNOWLEDGED", "ACKNOWLEDGED"]
    assert second.sent == []
    (reported,) = second.agent.make_registration().tasks
    assert reported.status.state is TaskState.TASK_FINISHED
    second.agent.on_registered(AGENT_ID, MASTER)
    assert states(second.acknowledge_all()) == ["RUNNING", "FINISHED"]
    second.exit()
    assert second.agent.registry.frameworks == {}

    third = next_agent(tmp_path)
    assert third.adopted == []
    (framework,) = third.agent.registry.completed_frameworks.values()
    (executor,) = framework.completed
    assert [record.state for record in executor.completed] == [TaskState.TASK_FINISHED]


def test_acknowledged_end_of_a_task_whose_executor_lives_on(tmp_path: Path) -> None:
    first = first_agent(tmp_path)
    first.run(task("a"), executor=CUSTOM)
    first.run(task("b"), executor=CUSTOM)
    first.subscribe()
    finished = first.update("a", TaskState.TASK_FINISHED)
    first.update("b", TaskState.TASK_RUNNING)
    first.acknowledge_all()
    second = next_agent(tmp_path)
    adopted(second)
    second.subscribe(call=Call.Subscribe((), (Call.Update(finished),)))
    second.agent.on_registered(AGENT_ID, MASTER)
    assert second.acknowledge_all() == []
    assert [running.task.task_id.value for running in second.agent.make_registration().tasks] == ["b"]
    second.update("b", TaskState.TASK_FINISHED)
    assert states(second.acknowledge_all()) == ["FINISHED"]


def test_executor_that_does_not_come_back(tmp_path: Path) -> None:
    first = first_agent(tmp_path)
    first.run(task("a"))
    first.subscribe()
    first.update("a", TaskState.TASK_RUNNING)
    first.acknowledge_all()
    second = next_agent(tmp_path)
    adopted(second)
    second.clock.advance(2)
    assert second.destroyed == second.adopted
    second.exit(status=UNKNOWN_STATUS)
    assert second.agent.missing == set()
    second.agent.on_registered(AGENT_ID, MASTER)
    (status,) = second.acknowledge_all()
    assert (status.state, status.reason) == (TaskState.TASK_FAILED, Reason.REASON_EXECUTOR_REREGISTRATION_TIMEOUT)
    assert status.message == "Executor did not reregister within 2secs"


def test_task_that_never_reached_its_executor(tmp_path: Path) -> None:
    first = first_agent(tmp_path)
    first.run(task("a"))
    second = next_agent(tmp_path)
    adopted(second)
    second.subscribe()
    assert second.event_types() == ["SUBSCRIBED", "SHUTDOWN"]
    second.agent.on_registered(AGENT_ID, MASTER)
    (status,) = second.acknowledge_all()
    assert (status.state, status.reason) == (TaskState.TASK_DROPPED, Reason.REASON_AGENT_RESTARTED)


def test_task_whose_executor_was_not_started(tmp_path: Path) -> None:
    first = first_agent(tmp_path, limit=4)
    with pytest.raises(KilledError):
        first.run(task("a"))
    assert [*tmp_path.rglob("task.info")]
    assert not [*tmp_path.rglob("forked.pid")]
    second = next_agent(tmp_path)
    assert (second.adopted, second.agent.missing) == ([], set())
    second.agent.on_registered(AGENT_ID, MASTER)
    (status,) = second.acknowledge_all()
    assert (status.state, status.reason) == (TaskState.TASK_DROPPED, Reason.REASON_AGENT_RESTARTED)


def test_reboot(tmp_path: Path) -> None:
    first = first_agent(tmp_path)
    first.run(task("a"))
    first.subscribe()
    first.update("a", TaskState.TASK_RUNNING)
    second = next_agent(tmp_path, boot_id="other")
    assert (second.adopted, second.agent.missing) == ([], set())
    assert second.agent.make_registration().agent.id == AGENT_ID
    second.agent.on_registered(AGENT_ID, MASTER)
    statuses = second.acknowledge_all()
    assert states(statuses) == ["RUNNING", "GONE"]
    assert statuses[-1].reason is Reason.REASON_AGENT_RESTARTED
    assert second.agent.registry.frameworks == {}


def test_only_the_newest_of_the_runs_that_ended_are_read(tmp_path: Path) -> None:
    first = first_agent(tmp_path)
    names = [*"abcde"]
    for age, name in enumerate(reversed(names)):
        first.run(task(name))
        first.subscribe()
        if name != "c":
            first.update(name, TaskState.TASK_FINISHED)
            first.acknowledge_all()
            first.exit()
            (run,) = tmp_path.glob(f"meta/slaves/latest/frameworks/*/executors/{name}/runs/*")
            os.utime(run, (1000 + age, 1000 + age))
    next(tmp_path.rglob("executors/e/runs/*/run.info")).write_text("not read, so no error")
    found = read_checkpoints(str(tmp_path), strict=True, boot_id="b", completed=2)
    runs = [(run.executor.executor_id.value, run.completed) for run in found.frameworks[0].runs]
    assert runs == [("c", False), ("a", True), ("b", True)]


def test_framework_without_checkpoint_leaves_nothing(tmp_path: Path) -> None:
    read_checkpoints(str(tmp_path), strict=True, boot_id="b")
    first = Bench(store=Disk(tmp_path))
    first.run(task("a"))
    first.subscribe()
    first.update("a", TaskState.TASK_RUNNING)
    assert read_checkpoints(str(tmp_path), strict=True, boot_id="b").frameworks == []


def test_any_name_of_a_task(tmp_path: Path) -> None:
    first = first_agent(tmp_path)
    for name in ("..", "a/b", "a%2Fb", "ü"):
        first.run(TaskInfo(name=name, task_id=TaskID(name), agent_id=AGENT_ID), executor=CUSTOM)
    ((run,),) = (framework.runs for framework in read_checkpoints(str(tmp_path), strict=True, boot_id="b").frameworks)
    assert {each.info.task_id.value for each in run.tasks} == {"..", "a/b", "a%2Fb", "ü"}


def story(bench: Bench) -> None:
    """Two tasks of a custom executor and one of the command executor, to their ends."""
    bench.run(task("a"), task("b"), executor=CUSTOM)
    bench.run(task("c"))
    for index, names in ((0, "ab"), (1, "c")):
        bench.subscribe(index)
        for name in names:
            for state in (TaskState.TASK_STARTING, TaskState.TASK_RUNNING, TaskState.TASK_FINISHED):
                bench.update(name, state, index)
    bench.acknowledge_all()
    bench.exit(0)
    bench.exit(1)


def test_killed_at_every_write(tmp_path: Path) -> None:
    """Each task that the first agent wrote down ends once, whatever the first agent was doing when it was killed."""
    whole = first_agent(tmp_path / "whole")
    story(whole)
    store: Any = whole.agent._checkpoint._store
    assert store.count > 20
    for limit in range(store.count + 1):
        folder = tmp_path / str(limit)
        first = first_agent(folder, limit)
        with suppress(KilledError):
            story(first)
        found = read_checkpoints(str(folder), strict=True, boot_id="b")
        tasks = {
            each.info.task_id.value for framework in found.frameworks for run in framework.runs for each in run.tasks
        }
        ended = {
            each.info.task_id.value
            for framework in found.frameworks
            for run in framework.runs
            for each in run.tasks
            for status in each.statuses
            if status.state in TERMINAL and status.uuid in each.acknowledged
        }
        second = Bench(checkpoint=True, store=Disk(folder), found=found)
        for executor in list(second.adopted):
            second.agent.container_exited(executor.container_id, UNKNOWN_STATUS)
        assert second.agent.missing == set()
        second.agent.on_registered(AGENT_ID, MASTER)
        statuses = second.acknowledge_all()
        terminal = [status.task_id.value for status in statuses if status.state in TERMINAL]
        assert len(terminal) == len(set(terminal))
        assert set(terminal) | ended == tasks
        assert not set(terminal) & ended
        assert second.agent.registry.frameworks == {}


def corrupt(path: Path, content: bytes) -> None:
    assert path.exists()
    path.write_bytes(content)


def test_checkpoints_that_cannot_be_read(tmp_path: Path) -> None:
    first = first_agent(tmp_path)
    first.run(task("a"))
    first.run(task("b"))
    first.subscribe()
    first.update("b", TaskState.TASK_RUNNING)
    (updates,) = tmp_path.rglob("task.updates")
    good = updates.read_bytes()

    updates.write_bytes(good + b'{"type":"upd')
    second = next_agent(tmp_path)
    assert len(second.adopted) == 2
    assert updates.read_bytes() == good

    corrupt(updates, b"nonsense\n" + good)
    with pytest.raises(RecoveryError) as refused:
        read_checkpoints(str(tmp_path), strict=True, boot_id="b")
    assert str(updates) in str(refused.value)
    assert "--no-strict" in str(refused.value)
    assert "set `strict: false`" in str(refused.value)
    found = read_checkpoints(str(tmp_path), strict=False, boot_id="b")
    assert [each.info.task_id.value for run in found.frameworks[0].runs for each in run.tasks] == ["a"]

    corrupt(updates.parent.parent.parent / "run.info", b"{")
    assert len(read_checkpoints(str(tmp_path), strict=False, boot_id="b").frameworks[0].runs) == 1
    corrupt(next(tmp_path.rglob("slave.info")), b"")
    assert read_checkpoints(str(tmp_path), strict=False, boot_id="b").info is None


def info(resources: str, attributes: tuple[Attribute, ...] = (), **changes: Any) -> AgentInfo:
    made = AgentInfo(hostname="h", resources=Resources.parse(resources).to_messages(), attributes=attributes)
    return msgspec.structs.replace(made, **changes)


def text(name: str, value: str) -> Attribute:
    return Attribute(name=name, type=Value.Type.TEXT, text=Value.Text(value))


def ranges(begin: int, end: int) -> Attribute:
    return Attribute(name="x", type=Value.Type.RANGES, ranges=Value.Ranges((Value.Range(begin, end),)))


BEFORE = info("cpus:2;mem:10;ports:[1-9]", (text("rack", "r1"), ranges(1, 5)))


def test_what_differs_is_named() -> None:
    now = info("cpus:3;mem:10;ports:[1-9]", (*BEFORE.attributes, text("zone", "z")))
    assert (find_incompatibility("equal", BEFORE, now) or "").splitlines() == [
        "Incompatible agent info detected.",
        "resources: cpus:2; mem:10; ports:[1-9] -> cpus:3; mem:10; ports:[1-9]",
        'attributes: {"rack":"r1","x":"[1-5]"} -> {"rack":"r1","x":"[1-5]","zone":"z"}',
        "Start with --reconfiguration_policy=additive to keep the agent's id; that policy allows this change.",
    ]


@pytest.mark.parametrize(
    ("now", "equal", "additive"),
    [
        (info("ports:[1-4,5-9];mem:10;cpus:2", (ranges(1, 5), text("rack", "r1"))), True, None),
        (info("cpus:3;mem:10;ports:[1-10];gpus:1", (text("rack", "r1"), ranges(0, 9), text("n", "x"))), False, None),
        (info("cpus:1;mem:10;ports:[1-9]", BEFORE.attributes), False, "'cpus' decreased from 2 to 1"),
        (info("mem:10;ports:[1-9]", BEFORE.attributes), False, "Resource not found: cpus"),
        (info("cpus:2;mem:10;ports:[2-9]", BEFORE.attributes), False, "'ports' ([1-9]) not included in current [2-9]"),
        (info("cpus:2;mem:10;ports:[1-9]", (text("rack", "r2"), ranges(1, 5))), False, "attribute 'rack' changed"),
        (info("cpus:2;mem:10;ports:[1-9]", (text("rack", "r1"), ranges(2, 5))), False, "not included"),
        (info("cpus:2;mem:10;ports:[1-9]", (text("rack", "r1"),)), False, "Couldn't find attribute"),
        (info("cpus:2;mem:10;ports:[1-9]", BEFORE.attributes, hostname="i"), False, "Hostname changed from h to i"),
        (info("cpus:2;mem:10;ports:[1-9]", BEFORE.attributes, port=1), False, "Port changed from 5051 to 1"),
    ],
)
def test_the_policy_decides_which_reconfiguration_is_compatible(
    now: AgentInfo, equal: bool, additive: str | None
) -> None:
    before = msgspec.structs.replace(BEFORE, id=AGENT_ID)
    problem = find_incompatibility("equal", before, now)
    assert (problem is None) == equal
    if problem:
        assert problem.startswith("Incompatible agent info detected.\n")
        assert ("--reconfiguration_policy=additive" in problem) == (additive is None)
    problem = find_incompatibility("additive", before, now)
    assert (problem is None) == (additive is None)
    assert problem is None or (additive is not None and additive in problem)


def test_effects_come_in_order_and_after_what_was_written(tmp_path: Path) -> None:
    line = tmp_path / META / "slaves" / "A" / "journal"
    seen: list[tuple[str, int]] = []

    def note(name: str) -> None:
        seen.append((name, line.read_bytes().count(b"\n")))

    async def use(journal: Journal) -> None:
        journal.run_when_durable(lambda: note("at once"))
        journal.put("x/y", b"1")
        journal.add("x/log", b"a")
        journal.run_when_durable(lambda: note("first"))

        def second() -> None:
            note("second")
            journal.run_when_durable(lambda: note("fourth"))
            journal.put("x/y", b"2")
            journal.run_when_durable(lambda: note("fifth"))

        journal.run_when_durable(second)
        journal.run_when_durable(lambda: note("third"))

    run_journal(tmp_path, use)
    replay_journal(line.parent)
    assert seen == [("at once", 0), ("first", 1), ("second", 1), ("third", 1), ("fourth", 2), ("fifth", 2)]
    assert (line.parent / "x" / "y").read_bytes() == b"2"


@pytest.mark.parametrize("turns_before_closing", [0, 1])
def test_a_container_that_ends_while_the_agent_stops_has_no_effect(tmp_path: Path, turns_before_closing: int) -> None:
    errors: list[object] = []
    effects: list[str] = []

    async def scenario() -> None:
        asyncio.get_running_loop().set_exception_handler(lambda _, context: errors.append(context))
        journal = Journal(str(tmp_path), errors.append)
        journal.register("A", b"{}")
        journal.put("x/early", b"1")
        journal.run_when_durable(lambda: effects.append("early"))
        for _ in range(turns_before_closing):
            await asyncio.sleep(0)
        journal.close()
        journal.put("x/late", b"2")
        journal.run_when_durable(lambda: effects.append("late"))
        await asyncio.sleep(0.01)

    asyncio.run(scenario())
    folder = tmp_path / META / "slaves" / "A"
    replay_journal(folder)
    assert (errors, effects, files(folder)) == ([], [], {"x/early": b"1"})


def files(folder: Path) -> dict[str, bytes]:
    return {
        str(path.relative_to(folder)): path.read_bytes()
        for path in folder.rglob("*")
        if path.is_file() and not path.name.startswith("journal") and path.name != "slave.info"
    }


def test_a_journal_is_replayed(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    """Whatever of the files was written, and however far: after the replay they are what they were to be."""
    monkeypatch.setattr(journal_module, "_ROTATE_BYTES", 600)
    monkeypatch.setattr(journal_module, "_WRITE_DELAY_SECONDS", 0)
    monkeypatch.setattr(journal_module, "_delete_old_journal", lambda _: None)
    renew = Journal._rotate

    def slowly(journal: Journal) -> None:
        time.sleep(0.1)
        renew(journal)

    monkeypatch.setattr(Journal, "_rotate", slowly)
    folder = tmp_path / META / "slaves" / "A"
    random.seed(7)

    wanted: dict[str, bytes] = {}

    async def use(journal: Journal) -> None:
        for number in range(40):
            journal.put(f"p{number % 7}/f", str(number).encode())
            wanted[f"p{number % 7}/f"] = str(number).encode()
            name = f"logs{number % 3 if number < 21 else 0}/log"
            journal.add(name, f"line {number}".encode())
            wanted[name] = wanted.get(name, b"") + f"line {number}\n".encode()
            if number % 10 == 9:
                journal.remove(f"p{number % 7}")
                del wanted[f"p{number % 7}/f"]
            if number == 21:
                journal.remove("logs1")
                wanted.pop("logs1/log")
            await asyncio.sleep(0.005)
        while not folder.joinpath("journal.old").exists():
            journal.put("tick", b"")
            wanted["tick"] = b""
            await asyncio.sleep(0.01)

    run_journal(tmp_path, use)
    journal = b"".join(path.read_bytes() for path in (folder / "journal.old", folder / "journal") if path.exists())
    for path in folder.rglob("*"):
        if path.is_file() and path.name.startswith("journal"):
            path.unlink()
    for name in files(folder):
        if random.random() < 0.5:
            folder.joinpath(name).unlink()
    folder.joinpath("journal").write_bytes(journal + b'[["torn')
    replay_journal(folder)
    assert files(folder) == wanted
    assert not folder.joinpath("journal").exists()

    folder.joinpath("journal").write_bytes(b"nonsense\n" + journal)
    with pytest.raises(journal_module.JournalError, match="line 1"):
        replay_journal(folder)


def test_a_found_agent_is_one_that_registered(tmp_path: Path) -> None:
    found = read_checkpoints(str(tmp_path), strict=True, boot_id="b")
    assert found == RecoveredState(None, [], (), rebooted=False)
    assert tmp_path.joinpath(META, "boot_id").read_text() == "b"


def keep_volumes(work_dir: str, before: tuple[Resource, ...], now: tuple[Resource, ...]) -> None:
    keeper = VolumeKeeper(work_dir, 0.0, lambda: 0.0)
    Path(work_dir).mkdir(exist_ok=True)
    keeper.record_destroyed(before, now)
    keeper.finish_changes(before, now)


def test_volumes_are_made_shown_and_removed(tmp_path: Path) -> None:
    work_dir, sandbox = str(tmp_path / "work"), tmp_path / "sandbox"
    sandbox.mkdir()
    one, two = volume("one"), volume("two", str(tmp_path / "disk"))
    paths = [tmp_path / "work/volumes/roles/db main/one", tmp_path / "disk/volumes/roles/db main/two"]
    keep_volumes(work_dir, (), (one, two))
    assert [path.is_dir() for path in paths] == [True, True]
    link_volumes(work_dir, str(sandbox), (one, two), None)
    link_volumes(work_dir, str(sandbox), (one, two), None)
    sandbox.joinpath("data", "one", "file").write_text("kept")
    shutil.rmtree(sandbox)
    keep_volumes(work_dir, (one, two), (one, two))
    assert paths[0].joinpath("file").read_text() == "kept"
    keep_volumes(work_dir, (one, two), (two,))
    assert [path.exists() for path in paths] == [False, True]
    with pytest.raises(ValueError, match="does not exist"):
        link_volumes(work_dir, str(sandbox), (one,), None)
    assert two.disk is not None
    outside = Volume(container_path="../x", mode=Volume.Mode.RW)
    stray = msgspec.structs.replace(two, disk=msgspec.structs.replace(two.disk, volume=outside))
    with pytest.raises(ValueError, match="within the sandbox"):
        link_volumes(work_dir, str(sandbox), (stray,), None)


@pytest.mark.needs(needs.ROOT)
def test_several_users_work_in_one_volume(tmp_path: Path) -> None:
    """The first owns it; the others are let in, and nobody else."""
    work_dir, sandbox = str(tmp_path / "work"), tmp_path / "sandbox"
    sandbox.mkdir()
    keep_volumes(work_dir, (), (volume("one"),))
    for user in ("nobody", "daemon", "bin", "daemon", "root"):
        link_volumes(work_dir, str(sandbox), (volume("one"),), user)
    path = sandbox / "data" / "one"
    assert path.stat().st_uid == pwd.getpwnam("nobody").pw_uid

    def works(user: str) -> bool:
        """In what is there and by making something."""
        found = pwd.getpwnam(user)
        command = ["/bin/sh", "-c", f"printf x >>words && echo >{user}"]
        ids = {"user": found.pw_uid, "group": found.pw_gid}
        run = subprocess.run(command, cwd=path, **ids, extra_groups=[], stderr=subprocess.DEVNULL, check=False)
        return run.returncode == 0

    assert [works(user) for user in ("nobody", "daemon", "bin", "games")] == [True, True, True, False]
    assert path.joinpath("words").read_text() == "xxx"


def test_changed_flags_after_a_reboot_and_another_start(tmp_path: Path) -> None:
    """The agent is a new one, also where it starts again before any master has admitted it."""
    first_agent(tmp_path)
    flags, _ = load(
        AgentFlags, ["--master=127.0.0.1:1", f"--work_dir={tmp_path}", "--reconfiguration_policy=equal"], {}
    )
    boot_id = tmp_path / META / "boot_id"
    boot_id.unlink()
    with pytest.raises(RecoveryError, match="Incompatible agent info"):
        take_over(flags, info("cpus:7"))
    boot_id.write_text("before")
    assert take_over(flags, info("cpus:7")).info is None
    assert take_over(flags, info("cpus:7")).info is None
    assert take_over(flags, info("cpus:8")).frameworks == []


@pytest.mark.parametrize(
    ("given", "policy", "now", "offered"),
    [
        (None, "equal", "cpus:2;mem:1024;disk:90", "disk:100"),
        (None, "equal", "cpus:2;mem:1024;disk:110", "disk:100"),
        (None, "additive", "cpus:2;mem:1024;disk:90", "disk:100"),
        (None, "additive", "cpus:2;mem:1024;disk:110", "disk:110"),
        ("cpus:2;mem:1024", "equal", "cpus:2;mem:1024;disk:90", "disk:100"),
        ("disk:90", "equal", "cpus:2;mem:1024;disk:90", None),
        ("disk:90", "additive", "cpus:2;mem:1024;disk:90", None),
        ("disk:110", "additive", "cpus:2;mem:1024;disk:110", "disk:110"),
    ],
)
def test_a_disk_that_was_resized(tmp_path: Path, given: str | None, policy: str, now: str, offered: str | None) -> None:
    """An agent goes on with its tasks where it found the disk by itself; where a flag names it, as in Apache Mesos."""
    read_checkpoints(str(tmp_path), strict=True)
    first = Bench(checkpoint=True, store=Disk(tmp_path))
    before = info("cpus:2;mem:1024;disk:100")
    first.agent.info = before
    first.agent.on_registered(AGENT_ID, MASTER)
    first.run(task("a"))
    resources = [f"--resources={given}"] if given else []
    words = ["--master=127.0.0.1:1", f"--work_dir={tmp_path}", f"--reconfiguration_policy={policy}", *resources]
    flags, _ = load(AgentFlags, words, {})
    if offered is None:
        with pytest.raises(RecoveryError, match="disk"):
            take_over(flags, info(now))
        return
    bench = Bench(checkpoint=True, store=Disk(tmp_path), found=take_over(flags, info(now)))
    register = bench.agent.make_registration()
    assert register.agent.id == AGENT_ID
    assert Resources.from_messages(register.agent.resources) == Resources.parse(f"cpus:2;mem:1024;{offered}")
    assert [running.task.task_id.value for running in register.tasks] == ["a"]


def test_tasks_of_several_frameworks(tmp_path: Path) -> None:
    first = first_agent(tmp_path)
    other = msgspec.structs.replace(first.framework, id=FrameworkID("framework-0001"), name="other")
    first.run(task("a"))
    first.agent.handle_master_message(agent_protocol.RunTasks(other, (task("a"),)))
    second = next_agent(tmp_path)
    running = {each.framework_id.value: each.task.task_id.value for each in second.agent.make_registration().tasks}
    assert running == {"framework-0000": "a", "framework-0001": "a"}
    assert {each.name for each in second.agent.make_registration().frameworks} == {"fw", "other"}
    one, two = second.adopted
    for executor in (one, two):
        found = second.agent.registry.find_container(executor.container_id)
        assert found
        second.agent.on_executor_subscribed(*found, Call.Subscribe((task("a"),)))
    second.agent.handle_master_message(agent_protocol.ShutdownFramework(FrameworkID("framework-0000")))
    assert [type_ for type_ in second.event_types() if type_ == "SHUTDOWN"] == ["SHUTDOWN"]
    assert [each.framework_id.value for each in second.agent.make_registration().tasks] == ["framework-0001"]


def test_masters_wait_while_executors_come_back(tmp_path: Path) -> None:
    """Nothing is sent before they are here: a ping that stays away in that time is nothing that the agent sees."""
    first_agent(tmp_path).run(task("a"))
    second = next_agent(tmp_path)
    adopted(second)

    class Link:
        runs = False

        async def run(self) -> None:
            assert not second.agent.missing
            self.runs = True

    async def scenario() -> None:
        link = Link()
        connecting = asyncio.create_task(connect_after_recovery(second.agent, cast(MasterLink, link)))
        second.clock.advance(1.5)
        for _ in range(10):
            await asyncio.sleep(0)
        assert not link.runs
        second.subscribe()
        await asyncio.wait_for(connecting, 60)
        assert link.runs

    asyncio.run(scenario())


def test_reservations_and_volumes_are_kept(tmp_path: Path) -> None:
    first = first_agent(tmp_path)
    made = (volume("one"),)
    first.agent.handle_master_message(agent_protocol.Checkpoint(made))
    assert first.kept == first.agent.make_registration().checkpointed == made
    assert read_checkpoints(str(tmp_path), strict=True, boot_id="b").resources == made
    flags, _ = load(
        AgentFlags, ["--master=127.0.0.1:1", f"--work_dir={tmp_path}", "--reconfiguration_policy=equal"], {}
    )
    same_boot = tmp_path / META / "boot_id"
    same_boot.unlink()
    with pytest.raises(RecoveryError, match="Checkpointed resources are incompatible"):
        take_over(flags, info("disk:63"))
    tmp_path.joinpath(META, LATEST).unlink()
    assert take_over(flags, info("disk:64")).resources == made


@pytest.mark.parametrize("rebooted", [False, True])
def test_a_shrunken_agent_keeps_its_id_and_claims_only_what_is_held(tmp_path: Path, rebooted: bool) -> None:
    read_checkpoints(str(tmp_path), strict=True, boot_id="earlier" if rebooted else None)
    first = Bench(checkpoint=True, store=Disk(tmp_path))
    first.agent.handle_master_message(agent_protocol.Checkpoint((volume("one"),)))
    first.run(msgspec.structs.replace(task("a"), resources=Resources.parse("cpus:2").to_messages()))
    flags, _ = load(AgentFlags, ["--master=127.0.0.1:1", f"--work_dir={tmp_path}"], {})
    smaller = msgspec.structs.replace(info("cpus:1;disk:10"), hostname="renamed", port=first.agent.info.port)
    agent = Bench(checkpoint=True, store=Disk(tmp_path), found=take_over(flags, smaller)).agent

    cpus = 1 if rebooted else 2
    claimed = Resources.from_messages(agent.make_registration().agent.resources)
    assert (agent.info.id, agent.info.hostname) == (AGENT_ID, "renamed")
    assert claimed == Resources.parse(f"cpus:{cpus};disk:64")
    reasons = {item.id: item.reason for item in find_shortfalls(agent.real_resources, claimed)}
    assert reasons["disk"] == "tasks and reservations need 64 MB, but the agent has 10 MB"
    assert not agent.release_claims()

    agent.handle_master_message(agent_protocol.Checkpoint(()))
    assert agent.release_claims()
    assert Resources.from_messages(agent.info.resources) == Resources.parse(f"cpus:{cpus};disk:10")


def test_only_an_agent_without_started_tasks_may_change_its_port(tmp_path: Path) -> None:
    first = Bench(checkpoint=True, store=Disk(tmp_path))
    flags, _ = load(AgentFlags, ["--master=127.0.0.1:1", f"--work_dir={tmp_path}"], {})
    moved = msgspec.structs.replace(first.agent.info, port=6051)
    assert take_over(flags, moved).info == moved
    first.run(task("a"))
    assert take_over(flags, moved).info == moved, "the task has never started"

    first.subscribe()
    first.update("a", TaskState.TASK_RUNNING)
    with pytest.raises(RecoveryError, match="drain the agent first"):
        take_over(flags, moved)


def test_a_damaged_checkpoint_is_counted_before_the_agent_has_an_id(tmp_path: Path) -> None:
    (tmp_path / META / RESOURCES).parent.mkdir(parents=True)
    (tmp_path / META / RESOURCES).write_text("{")
    assert read_checkpoints(str(tmp_path), strict=False, boot_id="b").errors == 1


def test_rotated_journals_are_deleted_without_losing_a_change(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(journal_module, "_ROTATE_BYTES", 100)
    monkeypatch.setattr(journal_module, "_WRITE_DELAY_SECONDS", 0)
    syncs: list[None] = []
    monkeypatch.setattr("os.sync", lambda: syncs.append(None))
    written: dict[str, bytes] = {}

    async def use(journal: Journal) -> None:
        # The disk is flushed before each deletion, and the next rotation waits for that deletion.
        while len(syncs) < 3:
            name = f"tasks/{len(written)}"
            written[name] = name.encode()
            journal.put(name, written[name])
            await asyncio.sleep(0.001)

    run_journal(tmp_path, use)
    folder = tmp_path / META / "slaves" / "A"
    replay_journal(folder)
    assert files(folder) == written
