"""An agent that is killed and started again while real tasks run, against a master that the test plays."""

import json
import os
import queue
import random
import shutil
import signal
import subprocess
import threading
import time
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import suppress
from dataclasses import replace
from pathlib import Path

import msgspec
import pytest

from mesosctl.facts import make_typical_facts
from mesosctl.facts.mesos import MesosFacts, ServiceConfiguration
from mesosctl.runtime import agent_protocol
from mesosctl.runtime.agent.log_rotation import LOGROTATE_MODULE
from mesosctl.runtime.agent.recovery.processes import iter_sandboxed_processes
from mesosctl.runtime.process.processes import kill_all
from mesosctl.runtime.protocol.basics import ExecutorID, TaskID
from mesosctl.runtime.protocol.containers import CommandInfo
from mesosctl.runtime.protocol.resources import Resource, Volume
from mesosctl.runtime.protocol.tasks import ExecutorInfo, TaskInfo, TaskStatus
from mesosctl.runtime.resources import Resources
from mesosctl.tasks.mesos.service import build_task_functions
from tests.helpers import processes
from tests.helpers.logs import assert_no_traceback
from tests.helpers.processes import processes_of, wait_for_processes
from tests.helpers.waiting import eventually
from tests.integration.agent import TERMINAL
from tests.integration.fake_master import AGENT_ID, FRAMEWORK, FRAMEWORK_ID, FakeMaster
from tests.integration.isolation import ROOT, SLICE, groups, needs_cgroups, remove_groups
from tests.integration.restarting_agent import CHECKPOINTED, SLEEP, Site, site

__all__ = ["site"]  # fixtures

Reason = TaskStatus.Reason


def test_tasks_go_on(site: Site) -> None:
    """One task lives on, one ends while there is no agent, and nothing is told twice."""
    site.start()
    site.running("a", f"exec {SLEEP}41")
    site.running("b", "echo $PPID >> pids; while test ! -e gate; do sleep 0.05; done; exit 3")
    (before,) = wait_for_processes(f"{SLEEP}41")
    sandbox = site.agent.sandbox("b").resolve()
    (fork_server,) = processes.children(site.agent.process.pid)
    site.kill()
    sandbox.joinpath("gate").touch()
    eventually(sandbox.joinpath("pids").read_text)
    (executor,) = sandbox.joinpath("pids").read_text().split()
    eventually(lambda: not processes.children(int(executor)))
    site.run("lost", "true")

    register = site.start()
    assert register.agent.id == AGENT_ID
    assert {running.task.task_id.value for running in register.tasks} == {"a", "b"}
    assert register.frameworks == (CHECKPOINTED,)
    (status,) = site.master.statuses_until(lambda status: status.state in TERMINAL)
    assert (status.task_id.value, status.state, status.message) == (
        "b",
        "TASK_FAILED",
        "Command exited with status 3",
    )
    assert processes_of(f"{SLEEP}41") == [before]
    eventually(lambda: [each["id"] for each in site.agent.get("/state")["frameworks"][0]["executors"]] == ["a"])

    site.running("c", f"exec {SLEEP}42")
    site.kill()
    register = site.start()
    assert {running.task.task_id.value for running in register.tasks} == {"a", "c"}
    site.master.send(agent_protocol.KillTask(FRAMEWORK_ID, TaskID("a")))
    assert site.master.states_until("KILLED", "a")[-2:] == ["KILLING", "KILLED"]
    eventually(lambda: not processes.is_alive(fork_server))  # it stayed for its last executor


def test_the_executor_api_is_closed_until_the_agent_has_recovered(site: Site) -> None:
    """A checkpoint is a pipe here, which the agent waits for. Calls of the operator API, where the default executor
    waits for the end of its tasks, are answered afterwards."""
    site.start()
    site.running("a", f"exec {SLEEP}52")
    site.kill()
    boot_id = site.meta / "boot_id"
    content = boot_id.read_bytes()
    boot_id.unlink()
    os.mkfifo(boot_id)
    site.launch()
    subscribe = {
        "type": "SUBSCRIBE",
        "framework_id": {"value": FRAMEWORK_ID.value},
        "executor_id": {"value": "a"},
        "subscribe": {"unacknowledged_tasks": [], "unacknowledged_updates": []},
    }
    answers: list[tuple[int, bytes]] = []

    def answered() -> bool:
        with suppress(ConnectionRefusedError):
            answers.append(site.agent.post("/api/v1/executor", subscribe))
        return bool(answers)

    eventually(answered)
    assert answers == [(503, b"Agent has not finished recovery")]
    assert site.agent.get("/version")["version"]
    with ThreadPoolExecutor() as others:
        health = others.submit(site.agent.post, "/api/v1", {"type": "GET_HEALTH"})
        assert site.agent.get("/version")["version"]
        boot_id.write_bytes(content)
        assert health.result()[0] == 200
    register = site.master.registrations.get(timeout=60)
    assert [running.task.task_id.value for running in register.tasks] == ["a"]
    assert '"result": "failed"' not in site.agent.log.read_text(), "an executor that knocks has attempted no change"
    (statistics,) = site.agent.get("/monitor/statistics")
    assert statistics["executor_id"] == "a"
    metrics = site.agent.get("/metrics/snapshot")
    assert metrics["slave/recovery_errors"] == 0
    assert metrics["slave/recovery_time_secs"] > 0
    assert metrics["gc/path_removals_failed"] == 0
    assert statistics["statistics"]["mem_rss_bytes"] > 0


def test_executors_that_are_gone_when_the_agent_comes_back(site: Site) -> None:
    """A command executor was killed; another process has the id of a custom executor."""
    site.start()
    site.running("a", f"exec {SLEEP}43")
    custom = ExecutorInfo(executor_id=ExecutorID("custom"), command=CommandInfo(value=f"exec {SLEEP}44"))
    site.run("b", "", custom)
    wait_for_processes(f"{SLEEP}44")
    eventually(lambda: len(list(site.meta.rglob("forked.pid"))) == 2)
    (forked,) = site.meta.rglob("custom/runs/*/pids/forked.pid")
    (executor,) = site.meta.rglob("executors/a/runs/*/pids/forked.pid")
    site.kill()
    processes.kill(msgspec.json.decode(executor.read_bytes())["pid"])
    processes.kill(*processes_of(f"{SLEEP}43"), *processes_of(f"{SLEEP}44"))
    bystander = subprocess.Popen(["sleep", "1000"], start_new_session=True)
    recorded = msgspec.json.decode(forked.read_bytes())
    forked.write_bytes(msgspec.json.encode(recorded | {"pid": bystander.pid}))
    site.meta.joinpath("slaves", AGENT_ID.value, "journal").unlink()
    try:
        site.start()
        ended: dict[str, TaskStatus] = {}
        while len(ended) < 2:
            (*_, status) = site.master.statuses_until(lambda status: status.state in TERMINAL)
            ended[status.task_id.value] = status
        for status in ended.values():
            assert (status.state, status.reason) == ("TASK_FAILED", Reason.REASON_EXECUTOR_TERMINATED)
        assert bystander.poll() is None
    finally:
        bystander.kill()
        bystander.wait()


def test_executors_without_a_checkpoint_are_killed(site: Site) -> None:
    """Neither the task of a framework without checkpoint goes on, nor an executor that ignores the agent's end."""
    site.start()
    site.master.run("a", f"exec {SLEEP}46")
    site.master.states_until("RUNNING")
    custom = ExecutorInfo(executor_id=ExecutorID("custom"), command=CommandInfo(value=f"exec {SLEEP}47"))
    task = TaskInfo(name="b", task_id=TaskID("b"), agent_id=AGENT_ID, executor=custom)
    site.master.send(agent_protocol.RunTasks(FRAMEWORK, (task,), custom))
    wait_for_processes(f"{SLEEP}47")
    site.kill()
    assert not list(site.meta.rglob("framework.info"))
    register = site.start()
    assert register.agent.id == AGENT_ID
    assert (register.tasks, register.executors) == ((), ())
    eventually(lambda: processes_of(f"{SLEEP}46") + processes_of(f"{SLEEP}47") == [])


def test_executors_end_by_themselves(site: Site) -> None:
    site.start("--recovery_timeout=1secs")
    site.running("a", f"exec {SLEEP}48")
    site.kill()
    eventually(lambda: processes_of(f"{SLEEP}48") == [])
    site.start()
    (status,) = site.master.statuses_until(lambda status: status.state in TERMINAL)
    assert (status.state, status.reason) == ("TASK_FAILED", Reason.REASON_EXECUTOR_TERMINATED)


def test_reset_ends_executors_that_wait_for_a_stopped_agent(site: Site) -> None:
    """And a task without an environment, which only its executor knows, and the container of a pod."""
    site.start("--recovery_timeout=5200weeks")
    site.running("a", f"exec env -i {SLEEP}91")
    pod = ExecutorInfo(executor_id=ExecutorID("pod"), framework_id=FRAMEWORK_ID, type=ExecutorInfo.Type.DEFAULT)
    task = TaskInfo(name="b", task_id=TaskID("b"), agent_id=AGENT_ID, command=CommandInfo(value=f"exec {SLEEP}91"))
    site.master.send(agent_protocol.RunTasks(CHECKPOINTED, (task,), pod, group=True))
    site.master.states_until("RUNNING", "b")
    site.kill()
    work_dir = str(site.folder / "work")
    assert '"recovery_timeout":3144960000.0' in next(site.meta.rglob("run.info")).read_text()

    stopped = ServiceConfiguration(flags={"work_dir": work_dir})
    functions = build_task_functions(
        replace(make_typical_facts("debian"), init="script", mesos=MesosFacts(agent=stopped))
    )
    without_services = "unit() { :; }; task_containers() { :; }"
    subprocess.run(["sh", "-c", f"{functions}\n{without_services}\nend_agent"], check=True)

    assert processes_of(f"{SLEEP}91") == []
    assert [
        process
        for process, folder in iter_sandboxed_processes()
        if folder.startswith(work_dir) and not process.is_zombie
    ] == []


def test_changed_flags(site: Site) -> None:
    site.start("--attributes=rack:r1")
    site.running("a", f"exec {SLEEP}49")
    site.kill()
    site.launch("--attributes=rack:r2", "--reconfiguration_policy=equal")
    assert site.agent.process.wait(60) == 1
    text = site.agent.log.read_text()
    assert "Failed to perform recovery: Incompatible agent info detected." in text
    assert "start once with --recover=cleanup" in text
    assert_no_traceback(text)
    assert len(processes_of(f"{SLEEP}49")) == 1
    site.launch("--attributes=rack:r2", "--reconfiguration_policy=additive")
    assert site.agent.process.wait(60) == 1
    assert "attribute 'rack' changed" in site.agent.log.read_text()
    register = site.start("--attributes=rack:r1;size:9", "--reconfiguration_policy=additive")
    assert register.agent.id == AGENT_ID
    assert [attribute.name for attribute in register.agent.attributes] == ["rack", "size"]
    assert [running.task.task_id.value for running in register.tasks] == ["a"]
    site.kill()

    register = site.start("--attributes=rack:r3", "--hostname=renamed")
    assert (register.agent.id, register.agent.hostname, len(register.tasks)) == (AGENT_ID, "renamed", 1)
    site.kill()

    site.launch("--reconfiguration_policy=equal", "--recover=cleanup")
    assert site.agent.process.wait(60) == 0
    assert processes_of(f"{SLEEP}49") == []
    assert site.start("--attributes=rack:r2").agent.id is None


@pytest.fixture
def small_disk(tmp_path: Path) -> Iterator[Path]:
    """The agent's work directory, on a disk of its own."""
    work = tmp_path / "work"
    work.mkdir()
    subprocess.run(["mount", "-t", "tmpfs", "-o", "size=64m,nr_inodes=4000,mode=755", "none", work], check=True)
    yield work
    subprocess.run(["umount", "--lazy", work], check=True)


def test_a_task_that_fills_the_disk(small_disk: Path, site: Site) -> None:
    """An agent starts all the same, and removes what filled the disk once the task has ended."""
    site.start()
    eventually(lambda: (site.meta / "reserve").exists())
    site.running("a", f"cat /dev/zero >data; exec {SLEEP}61")
    eventually(lambda: shutil.disk_usage(small_disk).free < 2**20)
    wait_for_processes(f"{SLEEP}61")
    for _ in range(2):
        site.kill()
        assert [running.task.task_id.value for running in site.start().tasks] == ["a"]
    site.master.send(agent_protocol.KillTask(FRAMEWORK_ID, TaskID("a")))
    site.master.states_until("KILLED", "a")
    eventually(lambda: shutil.disk_usage(small_disk).free > 32 * 2**20)


def test_a_full_disk_without_a_reserve(small_disk: Path, site: Site) -> None:
    """The sandboxes in which nothing runs make room."""
    site.start()
    site.running("b", f"exec {SLEEP}62")
    site.running("a", "cat /dev/zero >data; exec sleep 1000")
    eventually(lambda: shutil.disk_usage(small_disk).free < 2**20)
    site.kill()
    reserve = site.meta / "reserve"
    with suppress(OSError), small_disk.joinpath("more").open("wb", buffering=0) as file:
        reserve.write_bytes(b"")
        while True:
            file.write(bytes(4096))
    (executor,) = site.meta.rglob("executors/a/runs/*/pids/forked.pid")
    kill_all(msgspec.json.decode(executor.read_bytes())["pid"])
    assert {running.task.task_id.value for running in site.start().tasks} == {"a", "b"}
    (status,) = site.master.statuses_until(lambda status: status.state in TERMINAL)
    assert (status.task_id.value, status.state) == ("a", "TASK_FAILED")
    assert len(processes_of(f"{SLEEP}62")) == 1


@pytest.mark.slow
def test_the_fetchers_cache_goes_before_any_sandbox(small_disk: Path, site: Site, tmp_path: Path) -> None:
    download = tmp_path / "download"
    download.write_bytes(bytes(8 * 2**20))
    command = CommandInfo(value="true", uris=(CommandInfo.URI(value=str(download), cache=True),))
    site.start()
    task = TaskInfo(name="a", task_id=TaskID("a"), agent_id=AGENT_ID, command=command)
    site.master.send(agent_protocol.RunTasks(CHECKPOINTED, (task,), None))
    site.master.states_until("FINISHED", "a")
    (cached,) = small_disk.glob("fetch/*/*")

    small_disk.joinpath("other").write_bytes(bytes(shutil.disk_usage(small_disk).free - 12 * 2**20))
    eventually(lambda: not cached.exists())
    site.running("b", f"exec {SLEEP}65")
    assert site.agent.sandbox("a").joinpath("download").exists()


def use_up_inodes(folder: Path) -> None:
    with suppress(OSError):
        for number in range(4000):
            folder.joinpath(f"filler-{number}").touch()
    assert os.statvfs(folder).f_favail == 0


@pytest.mark.slow
@pytest.mark.parametrize("filler", ["a finished task", "somebody else"])
def test_an_agent_starts_without_free_inodes(small_disk: Path, site: Site, filler: str) -> None:
    """It removes what is its own, and otherwise lives on its reserve."""
    site.start()
    site.running("b", f"exec {SLEEP}63")
    site.run("a", "echo why it ended")
    site.master.states_until("FINISHED", "a")
    eventually(site.meta.joinpath("reserve.inodes", "127").exists)
    sandbox = site.agent.sandbox("a").resolve()
    eventually(lambda: any(site.meta.rglob("executors/a/runs/*/executor.sentinel")))
    site.kill()
    if filler == "a finished task":
        shutil.rmtree(site.meta / "reserve.inodes")  # as after an upgrade
    use_up_inodes(sandbox if filler == "a finished task" else small_disk)

    assert [running.task.task_id.value for running in site.start().tasks] == ["b"]
    if filler == "a finished task":
        site.running("c", f"exec {SLEEP}64")
    else:
        assert "why it ended" in sandbox.joinpath("stdout").read_text()
    site.master.send(agent_protocol.KillTask(FRAMEWORK_ID, TaskID("b")))
    site.master.states_until("KILLED", "b")
    assert site.agent.process.poll() is None


@needs_cgroups
def test_changed_isolation(site: Site, request: pytest.FixtureRequest) -> None:
    """Tasks live on under an agent that would start them otherwise, and end with all their processes."""
    plain, held = "--isolation=posix", "--isolation=cgroups/all,namespaces/pid"
    root = f"--cgroups_root={ROOT}"
    request.addfinalizer(remove_groups)
    site.start(plain, root)
    site.running("a", f"{SLEEP}53 & {SLEEP}53")
    site.kill()
    register = site.start(held, root)
    assert [running.task.task_id.value for running in register.tasks] == ["a"]
    site.running("b", f"{SLEEP}54 & {SLEEP}54")
    site.master.send(agent_protocol.KillTask(FRAMEWORK_ID, TaskID("a")))
    assert site.master.states_until("KILLED", "a")[-1] == "KILLED"
    eventually(lambda: processes_of(f"{SLEEP}53") == [])
    site.kill()
    register = site.start(plain, root)
    assert "b" in [running.task.task_id.value for running in register.tasks]
    site.master.send(agent_protocol.KillTask(FRAMEWORK_ID, TaskID("b")))
    assert site.master.states_until("KILLED", "b")[-1] == "KILLED"
    eventually(lambda: processes_of(f"{SLEEP}54") == [])
    site.kill()
    site.start(held, root)
    eventually(lambda: groups() == [])
    assert_no_traceback(site.agent.log.read_text())


@pytest.mark.slow
@needs_cgroups
def test_tasks_stay_in_their_groups_when_cpu_weights_come_and_go(site: Site, request: pytest.FixtureRequest) -> None:
    def groups_of(pid: int) -> str:
        return Path(f"/proc/{pid}/cgroup").read_text()

    without = (f"--cgroups_root={ROOT}", "--enforce_container_mem")
    weighted = (*without, "--enforce_container_cpus", "--limit_container_swap")
    request.addfinalizer(remove_groups)
    site.start(*without)
    site.running("a", f"exec {SLEEP}55")
    (earlier,) = wait_for_processes(f"{SLEEP}55")
    places = {earlier: groups_of(earlier)}

    site.kill()
    site.start(*weighted)
    site.running("b", f"exec {SLEEP}56")
    (later,) = wait_for_processes(f"{SLEEP}56")
    places[later] = groups_of(later)
    assert [SLICE in places[pid] for pid in (earlier, later)] == [False, True]
    assert os.getpriority(os.PRIO_PROCESS, later) == 0, "only its executor has a higher priority"

    for flags in (without, weighted):
        site.kill()
        assert {running.task.task_id.value for running in site.start(*flags).tasks} == {"a", "b"}
        assert {pid: groups_of(pid) for pid in places} == places
        assert all(entry["statistics"]["mem_total_bytes"] for entry in site.agent.get("/monitor/statistics"))

    for name in ("a", "b"):
        site.master.send(agent_protocol.KillTask(FRAMEWORK_ID, TaskID(name)))
        site.master.states_until("KILLED", name)
    eventually(lambda: groups() == [])
    assert_no_traceback(site.agent.log.read_text())


def test_two_agents_on_one_host(site: Site, tmp_path: Path) -> None:
    """Each takes its own tasks over, and leaves the other's alone."""
    folder = tmp_path / "second"
    folder.mkdir()
    with FakeMaster() as master:
        second = Site(master, folder)
        try:
            for each, name in ((site, "a"), (second, "b")):
                each.start()
                each.running(name, f"exec {SLEEP}55")
            before = wait_for_processes(f"{SLEEP}55", 2)
            site.kill()
            second.kill()
            for each, name in ((second, "b"), (site, "a")):
                assert [running.task.task_id.value for running in each.start().tasks] == [name]
            assert sorted(processes_of(f"{SLEEP}55")) == before
        finally:
            second.end()


def test_volumes_stay(site: Site) -> None:
    (disk,) = Resources.parse("disk:64").to_messages()
    reservation = Resource.ReservationInfo(type=Resource.ReservationInfo.Type.DYNAMIC, role="db")
    info = Resource.DiskInfo(
        persistence=Resource.DiskInfo.Persistence("v1"),
        volume=Volume(container_path="data", mode=Volume.Mode.RW),
    )
    volume = msgspec.structs.replace(disk, reservations=(reservation,), disk=info)
    site.start()
    for count in (1, 2):
        site.master.send(agent_protocol.Checkpoint((volume,)))
        task = TaskInfo(
            name=f"t{count}",
            task_id=TaskID(f"t{count}"),
            agent_id=AGENT_ID,
            resources=(volume,),
            command=CommandInfo(value=f"echo {count} >> data/file"),
        )
        site.master.send(agent_protocol.RunTasks(CHECKPOINTED, (task,)))
        assert site.master.states_until("FINISHED", f"t{count}")[-1] == "FINISHED"
        site.kill()
        assert site.start().checkpointed == (volume,)
    directory = site.folder / "work" / "volumes" / "roles" / "db" / "v1"
    assert directory.joinpath("file").read_text() == "1\n2\n"
    site.master.send(agent_protocol.Checkpoint(()))
    eventually(lambda: not directory.exists())


def test_reboot(site: Site) -> None:
    site.start()
    site.running("a", f"exec {SLEEP}50")
    site.kill()
    site.meta.joinpath("boot_id").write_text("before")
    register = site.start()
    assert register.agent.id == AGENT_ID
    (status,) = site.master.statuses_until(lambda status: status.state in TERMINAL)
    assert (status.task_id.value, status.state) == ("a", "TASK_LOST")
    eventually(lambda: processes_of(f"{SLEEP}50") == [])
    site.kill()
    site.meta.joinpath("boot_id").write_text("before")
    register = site.start("--attributes=new:1", "--reconfiguration_policy=equal")
    assert register.agent.id is None


@pytest.mark.slow
def test_an_agent_that_is_started_for_a_shutdown_stops_the_tasks_and_keeps_its_id(site: Site) -> None:
    site.start()
    site.running("a", f"exec {SLEEP}52")
    site.kill()
    site.start("--recover=shutdown")
    status = site.master.statuses_until(lambda status: status.state in TERMINAL)[-1]
    assert (status.state, status.reason) == ("TASK_KILLED", "REASON_AGENT_DRAINING")
    assert site.agent.process.wait(60) == 0
    assert processes_of(f"{SLEEP}52") == []
    assert site.start().agent.id == AGENT_ID


def test_leaving_for_good(site: Site) -> None:
    site.start()
    site.running("a", f"exec {SLEEP}51")
    site.agent.process.send_signal(signal.SIGUSR1)
    site.master.wait_for(agent_protocol.Unregister)
    assert site.agent.process.wait(60) == 0
    assert processes_of(f"{SLEEP}51") == []
    assert site.start().agent.id is None


def test_disk_space_comes_back(site: Site) -> None:
    """The sandbox of what ended goes, the output of what runs is bounded."""
    parameters = [{"key": "max_stdout_size", "value": "1KB"}, {"key": "logrotate_stdout_options", "value": "rotate 1"}]
    module = {"name": LOGROTATE_MODULE, "parameters": parameters}
    modules = json.dumps({"libraries": [{"modules": [module]}]})
    site.start(
        "--gc_delay=1ms",
        "--disk_watch_interval=100ms",
        f"--container_logger={LOGROTATE_MODULE}",
        f"--modules={modules}",
    )
    site.run("a", "true")
    site.master.states_until("FINISHED", "a")
    site.running("b", "while sleep 0.05; do printf %0200d 7; done")
    sandbox = site.agent.sandbox("b")
    eventually(lambda: not site.agent.sandbox("a").parent.parent.exists())
    eventually(sandbox.joinpath("stdout.1").exists)
    assert sandbox.joinpath("stderr").exists()
    site.kill()
    assert [running.task.task_id.value for running in site.start().tasks] == ["b"]
    checkpoints = "slaves/*/frameworks/*/executors/*/executor.info"
    eventually(lambda: {path.parent.name for path in site.meta.glob(checkpoints)} == {"b"})


class Ledger:
    """A master's book of tasks: launches them as agents register, acknowledges what it hears."""

    def __init__(self, site: Site, commands: dict[str, str]) -> None:
        self.ends: dict[str, set[bytes]] = {name: set() for name in commands}
        self.states: dict[str, str] = {}
        self._site = site
        self._commands = commands
        self._stop = False
        self._thread = threading.Thread(target=self._listen)

    def __enter__(self) -> Ledger:
        self._thread.start()
        return self

    def __exit__(self, *_: object) -> None:
        self._stop = True
        self._thread.join()

    def registered(self, register: agent_protocol.Register, count: int) -> None:
        """Launch tasks: what the agent does not know, and of which no end was heard, never arrived there."""
        known = {running.task.task_id.value for running in register.tasks}
        missing = [name for name in self._commands if name not in known and not self.ends[name]]
        for name in missing[:count]:
            self._site.run(name, self._commands[name])

    def done(self) -> bool:
        return all(self.ends.values())

    def _listen(self) -> None:
        while not self._stop:
            try:
                message = self._site.master.received.get(timeout=0.1)
            except queue.Empty:
                continue
            if isinstance(message, agent_protocol.StatusUpdate):
                status = message.status
                assert status.uuid is not None
                name = status.task_id.value
                if status.state in TERMINAL:
                    self.ends[name].add(status.uuid)
                    self.states[name] = status.state
                self._site.master.send(agent_protocol.Acknowledge(FRAMEWORK_ID, status.task_id, status.uuid))


@pytest.mark.parametrize("kills", [5, pytest.param(20, marks=pytest.mark.slow)])
def test_killed_again_and_again(site: Site, kills: int) -> None:
    """Every one of some short tasks ends once, although the agent is killed at random moments.

    On a busy machine each kill may come before any executor has registered, so five tasks are left for the last agent.
    """
    choice = random.Random(2026)
    commands = {f"t{number}": f"sleep {choice.random():.2f}" for number in range(5 * (kills + 1))}
    with Ledger(site, commands) as ledger:
        for _ in range(kills):
            ledger.registered(site.start(), 5)
            time.sleep(choice.random() * 0.6)
            site.kill()
        ledger.registered(site.start(), len(commands))
        eventually(ledger.done, 120)
        eventually(lambda: site.agent.get("/state")["frameworks"] == [], 60)
    assert {name: len(ends) for name, ends in ledger.ends.items()} == dict.fromkeys(commands, 1)
    assert "TASK_FINISHED" in ledger.states.values()
