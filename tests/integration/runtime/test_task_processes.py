"""A task is all of its processes, and has its own environment, secrets and limits. With a real agent."""

import math
import os
import pwd
import stat
import sys
import tempfile
import urllib.error
from collections.abc import Iterator
from contextlib import suppress
from pathlib import Path

import pytest
from msgspec.structs import replace

from mesosctl.runtime import agent_protocol
from mesosctl.runtime.protocol.basics import DurationInfo, TaskID
from mesosctl.runtime.protocol.containers import CommandInfo, Environment, KillPolicy, LinuxInfo
from mesosctl.runtime.protocol.resources import Value
from mesosctl.runtime.protocol.tasks import TaskInfo, TaskStatus
from tests.helpers import processes
from tests.helpers.processes import processes_of, wait_for_processes
from tests.helpers.waiting import eventually
from tests.integration.agent import running_agent
from tests.integration.fake_master import FRAMEWORK_ID, FakeMaster
from tests.integration.isolation import ROOT, groups, mesos, needs_cgroups, remove_groups, resources
from tests.integration.restarting_agent import CHECKPOINTED, SLEEP, Site, site
from tests.integration.task_groups import ends, group, member
from tests.integration.task_secrets import KEY, PASSWORD, SECRET_VARIABLE, SECRET_VOLUME, assert_hides_secrets, shown_by

__all__ = ["site"]  # fixtures

WITHOUT_CGROUPS = "--cgroups_hierarchy=/nonexistent"


def daemon(number: int) -> str:
    """Leaves its session, its parent and its environment."""
    return f"(env -i setsid {SLEEP}7{number} &)"


def has_daemon(number: int) -> bool:
    return bool(processes.running(f"{SLEEP}7{number}"))


@pytest.mark.parametrize("tracking", [f"--cgroups_root={ROOT}", WITHOUT_CGROUPS], ids=["cgroup", "subreaper"])
def test_a_task_ends_with_all_its_processes_after_a_restart_of_the_agent(
    site: Site,
    tracking: str,
    request: pytest.FixtureRequest,
) -> None:
    request.addfinalizer(remove_groups)
    gate, cleaned = site.folder / "gate", site.folder / "cleaned"
    wait = f"until test -e {gate}; do sleep 0.05; done"
    site.folder.joinpath("server").write_text(
        f"trap 'touch {cleaned}.term.$1; {wait}; touch {cleaned}.$1; exit' TERM\n"
        f"touch {cleaned}.ready.$1; while :; do sleep 0.05; done"
    )
    server = f"setsid sh {site.folder}/server"
    patient = KillPolicy(DurationInfo(600 * 10**9))
    site.start(tracking)
    for task in (
        member("exits", f"{daemon(1)}; {wait}"),
        member("shot", f"{daemon(2)}; echo $PPID >executor; exec {SLEEP}"),
        member("graceful", f"{server} app; echo after", kill_policy=patient),
    ):
        site.master.send(agent_protocol.RunTasks(CHECKPOINTED, (task,)))
        site.master.states_until("RUNNING", task.name)
    for tasks in (
        (member("pod-exits", f"{daemon(3)}; {wait}"), member("pod-stays", f"exec {SLEEP}")),
        (member("pod-graceful", f"{server} pod; echo after", kill_policy=patient),),
    ):
        site.master.send(replace(group(*tasks), framework=CHECKPOINTED, launches_executor=len(tasks) == 2))
        site.master.states_until("RUNNING", tasks[-1].name)
    eventually(lambda: all(map(has_daemon, (1, 2, 3))) and len(list(site.folder.glob("cleaned.ready.*"))) == 2)
    site.kill()
    site.start(tracking)

    for name in ("graceful", "pod-graceful"):
        site.master.send(agent_protocol.KillTask(FRAMEWORK_ID, TaskID(name)))
    eventually(lambda: len(list(site.folder.glob("cleaned.term.*"))) == 2)
    processes.kill(int(site.agent.sandbox("shot").joinpath("executor").read_text()))
    assert list(ends(site.master, 1)) == ["shot"]
    eventually(lambda: not has_daemon(2))
    assert has_daemon(1)
    assert has_daemon(3)
    gate.touch()
    assert {name: status.state for name, status in ends(site.master, 4).items()} == {
        "exits": "TASK_FINISHED",
        "graceful": "TASK_KILLED",
        "pod-exits": "TASK_FINISHED",
        "pod-graceful": "TASK_KILLED",
    }
    assert not any(map(has_daemon, (1, 3)))
    assert cleaned.with_suffix(".app").exists()
    assert cleaned.with_suffix(".pod").exists()


@pytest.fixture
def open_folder() -> Iterator[Path]:
    with tempfile.TemporaryDirectory() as name:  # other users cannot enter pytest's folders
        yield Path(name)


@pytest.mark.skipif(os.geteuid() != 0, reason="only root can run tasks as another user")
def test_a_task_has_its_secrets_and_none_of_the_agent(
    master: FakeMaster, open_folder: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    inherited = {"JAVA_HOME": "/opt/java", "LANG": "C.UTF-8", "ftp_proxy": "http://proxy.invalid", "SSL_CERT_DIR": "/c"}
    for name, value in (inherited | {"VAULT_TOKEN": "private", "TZ": "UTC"}).items():
        monkeypatch.setenv(name, value)
    run = open_folder / "run"
    flags = (f"--runtime_dir={run}", '--executor_environment_variables={"TZ": "Europe/Oslo"}')
    script = f'test "${{#PASSWORD}} $(wc -c <etc/key)" = "{len(PASSWORD)} {len(KEY)}" && exec {SLEEP}8$NUMBER'
    with running_agent(master, open_folder, *flags) as agent:
        for number, name in enumerate(("app", "member")):
            variables = Environment((SECRET_VARIABLE, Environment.Variable("NUMBER", value=str(number))))
            command = CommandInfo(value=script, user="nobody", environment=variables)
            task = replace(member(name, ""), command=command, container=mesos(volumes=(SECRET_VOLUME,)))
            master.send(group(task) if number else agent_protocol.RunTasks(CHECKPOINTED, (task,)))
            master.states_until("RUNNING", name)
            (pid,) = wait_for_processes(f"{SLEEP}8{number}")
            lines = processes.read(pid, "environ").rstrip("\0").split("\0")
            environment = dict(line.split("=", 1) for line in lines)
            expected = {"PASSWORD": PASSWORD, "TZ": "Europe/Oslo", "USER": "nobody", "PATH": os.environ["PATH"]}
            assert environment.items() >= (inherited | expected).items()
            assert environment["HOME"] == environment["MESOS_SANDBOX"]  # the home of nobody does not exist
            assert "VAULT_TOKEN" not in environment
            with pytest.raises(urllib.error.HTTPError, match="400"):
                agent.get(f"/files/read?offset=0&path={environment['MESOS_SANDBOX']}/etc/key")
        files = [path.stat() for path in run.rglob("*.secret")]
        nobody = pwd.getpwnam("nobody").pw_uid
        assert [(each.st_uid, stat.S_IMODE(each.st_mode)) for each in files] == [(nobody, 0o400)] * 2
        assert_hides_secrets(shown_by(agent))
        assert not processes_of(PASSWORD)
        for path in agent.work_dir.rglob("*"):
            with suppress(FileNotFoundError):  # a temporary file that was renamed
                if path.is_file() and not path.is_symlink() and (path.stat().st_uid or path.stat().st_mode & 0o077):
                    assert_hides_secrets(path.read_text(errors="replace"))

        for name in ("app", "member"):
            master.send(agent_protocol.KillTask(FRAMEWORK_ID, TaskID(name)))
        ends(master, 2)
        eventually(lambda: not os.listdir(run / "secrets"))
        master.run("stranger", CommandInfo(value="true", user="bad"))
        assert "No such user 'bad'" in (ends(master, 1)["stranger"].message or "")


def hungry(name: str, megabytes: int, limit: float, **fields: object) -> TaskInfo:
    command = f"exec {sys.executable} -S -c 'b\"x\" * ({megabytes} << 20)'"
    limits = {"mem": Value.Scalar(limit), "cpus": Value.Scalar(math.inf)}
    return member(name, command, resources=resources(cpus=0.5, mem=32), limits=limits, **fields)


@needs_cgroups
def test_a_task_may_use_memory_up_to_its_limit(master: FakeMaster, tmp_path: Path) -> None:
    flags = ("--isolation=cgroups/cpu,cgroups/mem", f"--cgroups_root={ROOT}", "--cgroups_enable_cfs")
    own = mesos(linux_info=LinuxInfo(share_cgroups=False))
    try:
        with running_agent(master, tmp_path, *flags):
            for task in (hungry("within", 100, 256), hungry("unlimited", 100, math.inf), hungry("beyond", 200, 64)):
                master.send(agent_protocol.RunTasks(CHECKPOINTED, (task,)))
            master.send(group(hungry("pod-within", 100, 256, container=own), name="a"))
            # The pod as a whole has enough.
            roomy = replace(hungry("roomy", 0, 1024, container=own), command=CommandInfo(value=f"exec {SLEEP}"))
            master.send(group(roomy, hungry("pod-beyond", 200, 64, container=own), name="b"))
            statuses = ends(master, 6)
            for name in ("within", "unlimited", "pod-within"):
                assert statuses[name].state == "TASK_FINISHED", statuses[name].message
            for name, limit in (("beyond", 96), ("pod-beyond", 64)):  # a command's executor has 32 MB
                assert statuses[name].reason is TaskStatus.Reason.REASON_CONTAINER_LIMITATION_MEMORY
                assert f"Requested: {limit}MB" in (statuses[name].message or "")
            eventually(lambda: not groups())
    finally:
        remove_groups()
