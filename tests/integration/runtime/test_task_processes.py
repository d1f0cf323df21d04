"""A task is all of its processes, and has its own environment, secrets and limits. With a real agent."""

import math
import os
import stat
import sys
import tempfile
import urllib.error
from collections.abc import Callable, Iterator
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
from tests.helpers.tiers import needs
from tests.helpers.waiting import eventually
from tests.integration.agent import AgentProcess, running_agent
from tests.integration.fake_master import FRAMEWORK_ID, FakeMaster
from tests.integration.isolation import ROOT, groups, mesos, needs_cgroups, remove_groups, resources
from tests.integration.restarting_agent import CHECKPOINTED, SLEEP, Site, site
from tests.integration.task_groups import ends, group, member
from tests.integration.task_secrets import KEY, PASSWORD, SECRET_VARIABLE, SECRET_VOLUME, assert_hides_secrets, shown_by

__all__ = ["site"]  # fixtures

WITHOUT_CGROUPS = "--cgroups_hierarchy=/nonexistent"
INHERITED = {"JAVA_HOME": "/opt/java", "LANG": "C.UTF-8", "ftp_proxy": "http://proxy.invalid", "SSL_CERT_DIR": "/c"}
"""Variables of the agent that tasks get too."""


def daemon(number: int) -> str:
    """Return a command that starts a process which leaves its session, its parent and its environment."""
    return f"(env -i setsid {SLEEP}7{number} &)"


def has_daemon(number: int) -> bool:
    return bool(processes.running(f"{SLEEP}7{number}"))


@pytest.fixture(params=[f"--cgroups_root={ROOT}", WITHOUT_CGROUPS], ids=["cgroup", "subreaper"])
def restart_agent(site: Site, request: pytest.FixtureRequest) -> Iterator[Callable[[], None]]:
    """Start an agent that tracks processes in one of its two ways. Yield a function that kills and restarts it."""
    site.start(request.param)

    def restart() -> None:
        site.kill()
        site.start(request.param)

    yield restart
    remove_groups()


def run_task(master: FakeMaster, task: TaskInfo) -> None:
    master.send(agent_protocol.RunTasks(CHECKPOINTED, (task,)))
    master.states_until("RUNNING", task.name)


def run_pod(master: FakeMaster, *tasks: TaskInfo, launches_executor: bool = True) -> None:
    master.send(replace(group(*tasks), framework=CHECKPOINTED, launches_executor=launches_executor))
    master.states_until("RUNNING", tasks[-1].name)


def kill_tasks(master: FakeMaster, *names: str) -> None:
    for name in names:
        master.send(agent_protocol.KillTask(FRAMEWORK_ID, TaskID(name)))


def await_final_states(master: FakeMaster, count: int) -> dict[str, str]:
    return {name: status.state for name, status in ends(master, count).items()}


def wait_for_file(path: Path) -> str:
    return f"until test -e {path}; do sleep 0.05; done"


def test_a_task_that_exits_leaves_no_daemon(site: Site, restart_agent: Callable[[], None]) -> None:
    may_exit = site.folder / "may-exit"
    run_task(site.master, member("app", f"{daemon(1)}; {wait_for_file(may_exit)}"))
    run_pod(site.master, member("member", f"{daemon(2)}; {wait_for_file(may_exit)}"), member("stays", f"exec {SLEEP}"))
    eventually(lambda: has_daemon(1) and has_daemon(2))
    restart_agent()

    may_exit.touch()
    assert await_final_states(site.master, 2) == {"app": "TASK_FINISHED", "member": "TASK_FINISHED"}
    assert not has_daemon(1)
    assert not has_daemon(2)


def test_a_killed_executor_takes_only_its_own_daemon_with_it(site: Site, restart_agent: Callable[[], None]) -> None:
    run_task(site.master, member("victim", f"echo $PPID >executor; {daemon(1)}; exec {SLEEP}"))
    run_task(site.master, member("other-app", f"{daemon(2)}; exec {SLEEP}"))
    run_pod(site.master, member("other-pod", f"{daemon(3)}; exec {SLEEP}"))
    eventually(lambda: has_daemon(1) and has_daemon(2) and has_daemon(3))
    restart_agent()

    processes.kill(int(site.agent.sandbox("victim").joinpath("executor").read_text()))
    assert list(ends(site.master, 1)) == ["victim"]
    eventually(lambda: not has_daemon(1))
    assert has_daemon(2)
    assert has_daemon(3)


def test_each_process_of_a_killed_task_may_clean_up(site: Site, restart_agent: Callable[[], None]) -> None:
    folder, may_exit = site.folder, site.folder / "may-exit"
    folder.joinpath("server").write_text(
        f"trap 'touch {folder}/stopping.$1; {wait_for_file(may_exit)}; touch {folder}/cleaned.$1; exit' TERM\n"
        f"touch {folder}/ready.$1; while :; do sleep 0.05; done"
    )

    def make_server(name: str) -> TaskInfo:
        """Return a task whose shell exits on SIGTERM at once, while its child in another session takes longer."""
        command = f"setsid sh {folder}/server {name}; echo after"
        return member(name, command, kill_policy=KillPolicy(DurationInfo(600 * 10**9)))

    def have_both_written(name: str) -> bool:
        return folder.joinpath(f"{name}.app").exists() and folder.joinpath(f"{name}.member").exists()

    run_task(site.master, make_server("app"))
    run_pod(site.master, member("neighbour", f"{daemon(1)}; exec {SLEEP}"))
    run_pod(site.master, make_server("member"), launches_executor=False)
    eventually(lambda: has_daemon(1) and have_both_written("ready"))
    restart_agent()

    kill_tasks(site.master, "app", "member")
    eventually(lambda: have_both_written("stopping"))
    site.run("brief", "true")  # gives the agent the time to report the killed tasks too early
    assert list(ends(site.master, 1)) == ["brief"]

    may_exit.touch()
    assert await_final_states(site.master, 2) == {"app": "TASK_KILLED", "member": "TASK_KILLED"}
    assert have_both_written("cleaned")
    assert has_daemon(1), "the neighbour shares the member's executor, but was not killed"


@pytest.fixture
def open_folder() -> Iterator[Path]:
    with tempfile.TemporaryDirectory() as name:  # other users cannot enter pytest's folders
        yield Path(name)


@pytest.fixture
def agent(master: FakeMaster, open_folder: Path, monkeypatch: pytest.MonkeyPatch) -> Iterator[AgentProcess]:
    """An agent with variables of its own, which keeps the files of secrets below `open_folder`/run."""
    for name, value in (INHERITED | {"VAULT_TOKEN": "private", "TZ": "UTC"}).items():
        monkeypatch.setenv(name, value)
    flags = (f"--runtime_dir={open_folder}/run", '--executor_environment_variables={"TZ": "Europe/Oslo"}')
    with running_agent(master, open_folder, *flags) as agent:
        yield agent
        # Stopping the agent does not wait for its tasks, and the next test would find their processes.
        master.send(agent_protocol.ShutdownFramework(FRAMEWORK_ID))
        eventually(lambda: not agent.get("/state")["frameworks"])


def run_tasks_with_secrets(master: FakeMaster) -> list[dict[str, str]]:
    """Run the task `app` and the pod member `member` as nobody, and return their environments.

    They keep running only if they have both the secret variable and the secret file.
    """
    script = f'test "${{#PASSWORD}} $(wc -c <etc/key)" = "{len(PASSWORD)} {len(KEY)}" && exec {SLEEP}8$NUMBER'
    environments = []
    for number, (name, run) in enumerate([("app", run_task), ("member", run_pod)]):
        variables = Environment((SECRET_VARIABLE, Environment.Variable("NUMBER", value=str(number))))
        command = CommandInfo(value=script, user="nobody", environment=variables)
        run(master, replace(member(name, ""), command=command, container=mesos(volumes=(SECRET_VOLUME,))))

        (pid,) = wait_for_processes(f"{SLEEP}8{number}")
        lines = processes.read(pid, "environ").rstrip("\0").split("\0")
        environments.append(dict(line.split("=", 1) for line in lines))
    return environments


@pytest.mark.needs(needs.HOSTS)
@pytest.mark.usefixtures("agent")
def test_a_task_has_its_secrets_and_none_of_the_agent(master: FakeMaster) -> None:
    expected = INHERITED | {"PASSWORD": PASSWORD, "TZ": "Europe/Oslo", "USER": "nobody", "PATH": os.environ["PATH"]}
    for environment in run_tasks_with_secrets(master):
        assert environment.items() >= expected.items()
        assert environment["HOME"] == environment["MESOS_SANDBOX"]  # the home of nobody does not exist
        assert "VAULT_TOKEN" not in environment


@pytest.mark.needs(needs.HOSTS)
def test_the_agent_shows_the_secrets_of_a_task_nowhere(master: FakeMaster, agent: AgentProcess) -> None:
    for environment in run_tasks_with_secrets(master):
        with pytest.raises(urllib.error.HTTPError, match="400"):
            agent.get(f"/files/read?offset=0&path={environment['MESOS_SANDBOX']}/etc/key")
    assert_hides_secrets(shown_by(agent))
    assert not processes_of(PASSWORD)

    for path in agent.work_dir.rglob("*"):
        with suppress(FileNotFoundError):  # a temporary file that was renamed
            if path.is_file() and not path.is_symlink() and not is_only_for_root(path):
                assert_hides_secrets(path.read_text(errors="replace"))


def is_only_for_root(path: Path) -> bool:
    return path.stat().st_uid == 0 and not path.stat().st_mode & 0o077


@pytest.mark.needs(needs.HOSTS)
@pytest.mark.usefixtures("agent")
def test_a_secret_file_belongs_to_its_task_and_is_deleted_with_it(master: FakeMaster, open_folder: Path) -> None:
    run_tasks_with_secrets(master)
    files = list(open_folder.glob("run/**/*.secret"))
    assert len(files) == 2
    for file in files:
        assert file.owner() == "nobody"
        assert stat.S_IMODE(file.stat().st_mode) == 0o400

    kill_tasks(master, "app", "member")
    ends(master, 2)
    eventually(lambda: not os.listdir(open_folder / "run/secrets"))


@pytest.mark.needs(needs.HOSTS)
@pytest.mark.usefixtures("agent")
def test_a_task_of_an_unknown_user_fails(master: FakeMaster) -> None:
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
