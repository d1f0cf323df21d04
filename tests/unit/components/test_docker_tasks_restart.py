"""A restart of Docker under Apache's agents: the order on the host, stray containers, and the wait for the apps."""

import subprocess
from contextlib import nullcontext
from types import SimpleNamespace

import pytest

from mesosctl.facts import make_typical_facts
from mesosctl.model import Host, Role
from mesosctl.operations.dependents import after, docker_tasks, listing
from mesosctl.resources.program import read_compact_script
from mesosctl.tasks.docker import containers, restart

DOCKER = """#!/bin/sh
case $1 in
ps) echo ids ;;
inspect) cat running ;;
stop) echo docker "$@" >>log; shift; for name; do sed -i "/^.$name|/d" running; done ;;
esac
"""
RUNNING = """/mesos-task||/data|/work/slaves/S0/runs/task|
/mesos-executor|executor|/work/slaves/S0/runs/executor|
/mesos-of-another-agent||/other/work/slaves/S1/runs/task|
/mesos-dns||/work|
/reads-mesos-logs||/work/slaves/S0|
"""


@pytest.fixture
def sh(tmp_path):
    (tmp_path / "docker").write_text(DOCKER)
    (tmp_path / "docker").chmod(0o755)
    (tmp_path / "running").write_text(RUNNING)

    def run(commands):
        script = f"""S=$PWD/state docker=$PWD/docker limit=60 manager=systemd agent=mesos-agent
            {restart.read_restart_script()}{containers.build_shell_functions("/work/")}{read_compact_script("tasks/docker/tasks_restart.sh")}
            {read_compact_script("resources/trees.sh")}
            daemon_pid() {{ echo 1; }}
            unit() {{ loaded=1 active=1; [ ! -e stop ] || active=; }}
            control() {{ echo "$2 $3" >>log; touch "$2"; }}
            {commands}"""
        return subprocess.check_output(["dash", "-c", script], cwd=tmp_path, text=True).splitlines()

    return run


@pytest.mark.parametrize("was_interrupted", [False, True])
def test_the_agent_starts_only_after_its_own_containers_have_stopped(sh, was_interrupted):
    if was_interrupted:
        sh("hold_tasks")
    log = sh("! tasks_held && hold_tasks && tasks_held && echo restart >>log && release_tasks && ls state && cat log")
    assert log == ["stop mesos-agent", "restart", "docker stop mesos-executor mesos-task", "start mesos-agent"]


def test_a_stopped_agent_stays_stopped(sh):
    assert sh("touch stop; hold_tasks && release_tasks && cat log") == ["docker stop mesos-executor mesos-task"]


def test_containers_stop_first_if_the_agent_is_not_ours(sh):
    log = sh("agent=; hold_tasks && echo restart >>log && release_tasks && cat log")
    assert log == ["docker stop mesos-executor mesos-task", "restart"]


def test_a_container_is_stray_once_its_docker_run_has_ended(sh):
    with subprocess.Popen(["sh", "-c", "read _", "run", "--name", "mesos-task"], stdin=subprocess.PIPE):
        assert sh("stray_containers") == []
    assert sh("stray_containers") == ["mesos-task"]


def listed(*task_ids):
    tasks = [{"id": id, "appId": "/web", "host": "h1", "slaveId": "S0", "state": "TASK_RUNNING"} for id in task_ids]
    container = {"type": "DOCKER", "docker": {"image": "web"}}
    app = {"id": "/web", "instances": 2, "cpus": 1, "mem": 32, "disk": 0, "container": container, "tasks": tasks}
    return listing.Listing(apps=[app])


def watched(monkeypatch, answers, restart):
    monkeypatch.setattr(after, "POLL_SECONDS", 0)
    monkeypatch.setattr(listing, "fetch_in_run", lambda run, hosts: answers.pop(0))
    run = SimpleNamespace(
        facts={"h1": make_typical_facts("debian")}, is_alive=bool, show_waiting=lambda host, what: nullcontext()
    )
    host = Host(name="h1", address="192.0.2.1", roles=frozenset({Role.AGENT}))
    return docker_tasks.restart_and_wait([host], run, host, restart)


def test_only_new_tasks_count_as_a_recovery(monkeypatch):
    answers = [listed("old"), listed("old"), None, listed(), listed("new")]
    assert watched(monkeypatch, answers, lambda: None) is None
    assert not answers


def test_an_app_that_does_not_recover_fails_the_host(monkeypatch):
    monkeypatch.setattr(after, "SETTLE_SECONDS", 0)
    assert "/web did not recover" in watched(monkeypatch, [listed("old"), listed()], lambda: None).message


def test_docker_does_not_restart_while_marathon_is_silent(monkeypatch):
    monkeypatch.setattr(after, "SETTLE_SECONDS", 0)
    assert "Marathon does not answer" in watched(monkeypatch, [None], pytest.fail).message
