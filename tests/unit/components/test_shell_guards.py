"""Shell code that decides whether to delete, stop or restart something must not take a failed query for permission."""

import os
import subprocess
from typing import NamedTuple

import pytest

from mesosctl.resources.prelude import build_prelude
from mesosctl.resources.program import read_compact_script
from mesosctl.tasks.mesos import releases

DOCKER = "docker/restart docker/daemon_script docker/containers docker/tasks_restart"
HEAD = """
cd "${FOLDER:?}" && PATH=$PWD/bin:$PATH && [ "$(command -v docker)" = "$PWD/bin/docker" ] || exit
S=$PWD service=docker docker=docker config=$PWD/daemon.json manager=systemd work_dir=$PWD/work limit=9 w=1
kill() { false; }
say() { :; }
control() { :; }
delete_tree() { :; }
remove_packages() { : >removed; }
"""
"""Follows the prelude, which sets the folder and the PATH of a real host."""
PACKAGE = "manifest='package ours'; unpackages 0 apt ours; [ -e removed ]"
FAKES = {
    "systemctl": "echo MainPID=1",
    "docker": 'case $1 in info) echo "${INFO-true}" ;; ps) printf %s "$IDS" ;; esac',
    "apt-get": "echo Remv leftover",
    "dpkg-query": "echo installed ours",
    **dict.fromkeys(("apt-mark", "sleep", "systemd-run"), ":"),
}


class Guard(NamedTuple):
    scripts: str
    """The files in mesosctl/tasks that it needs besides the prelude."""
    permits: str
    """Shell code that succeeds if the guard lets the work go on."""
    query: str
    """The program that fails, and optionally its first argument."""


GUARDS = [
    Guard(DOCKER, "is_idle", "docker ps"),
    Guard(DOCKER, "answers", "docker version"),
    Guard(DOCKER, "require_no_containers", "docker ps"),
    Guard(DOCKER, "survives_restart", "docker info"),
    Guard(DOCKER, "keep_containers", "docker ps"),
    Guard(DOCKER, "await_containers web", "docker"),
    Guard(DOCKER, "export IDS=web; await_containers web", "docker inspect"),
    Guard(DOCKER, "reports Debug true", "docker info"),
    Guard(DOCKER, "hold_tasks", "docker ps"),
    Guard(DOCKER, "export IDS=web; hold_tasks", "docker inspect"),
    Guard(DOCKER, "export IDS=web; release_tasks", "docker inspect"),
    Guard(DOCKER, "agent=mesos-agent; hold_tasks", "systemctl"),
    Guard("mesos/end_tasks", "! agent_has_work", "systemctl"),
    Guard("mesos/end_tasks", "end_agent", "systemctl"),
    Guard("zookeeper/move", "mkdir -p a b/version-2; zk_free log a b", "find"),
    Guard("zookeeper/move", "stat() { echo $4; }; mkdir -p a b; zk_free log a b", "df"),
    Guard("", "manifest='started ours'; unservice 0 ours systemd 0", "systemctl"),
    Guard("", "w=0; service 0 ours systemd '' 1 0 1 0 true '' '' 0", "systemctl"),
    Guard("", "speak() { :; }; sleep() { :; }; stays_up systemd ours", "systemctl"),
    Guard("", "mkdir -p data/empty; has_own_entries data empty/-", "ls"),
    Guard("", "refuse_mounts bin", "awk"),
    Guard("", "refuse_mounts bin", "readlink"),
    Guard("", PACKAGE, "apt-get"),
    Guard("", PACKAGE, "apt-mark"),
    Guard("", PACKAGE, "dpkg-query -L"),
    Guard("", "list_attached_units() { :; }; restart_foreign systemd docker", "systemctl"),
]


@pytest.fixture
def succeeds(tmp_path):
    (tmp_path / "bin").mkdir()
    (tmp_path / "daemon.json").write_text('{"live-restore": true}')

    def run(scripts, code, failing="", status=1, **fakes):
        fakes = FAKES | fakes
        if failing:
            program, _, verb = failing.partition(" ")
            fakes[program] = f"case $1 in {verb or '*'}) exit {status} ;; esac; {fakes.get(program, ':')}"
        for name, body in fakes.items():
            (tmp_path / "bin" / name).write_text(f"#!/bin/sh\n{body}\n")
            (tmp_path / "bin" / name).chmod(0o755)
        (tmp_path / "removed").unlink(missing_ok=True)

        functions = "".join(read_compact_script(f"tasks/{name}.sh") for name in scripts.split())
        text = f"{build_prelude([functions, code], write=True)}{HEAD}{functions}{code}"
        command = ["dash", "-c", text.replace("-d /run/systemd/system", "-d .")]
        environment = {"PATH": os.defpath, "FOLDER": str(tmp_path)}
        return subprocess.run(command, cwd=tmp_path, env=environment, check=False).returncode == 0

    return run


@pytest.mark.parametrize("guard", GUARDS, ids=lambda guard: f"{guard.permits} without {guard.query}")
def test_a_guard_permits_nothing_after_an_error_or_a_timeout(succeeds, guard):
    assert succeeds(guard.scripts, guard.permits)
    assert not succeeds(*guard, status=1)
    assert not succeeds(*guard, status=124)


@pytest.mark.parametrize(
    "code",
    [
        "require_no_containers",
        "dirty=docker; ! due",
        "reports Debug true",
        "_file=$config; reload_with -",
        "mkdir -p $R; echo web >$R/running; settle",
    ],
)
def test_a_dead_docker_needs_no_protection_but_only_systemd_can_tell(succeeds, code):
    assert succeeds(DOCKER, code, "docker", systemctl="echo MainPID=0")
    assert not succeeds(DOCKER, code, "docker", systemctl="exit 1")


def test_what_is_gone_or_dead_holds_up_nothing(succeeds):
    assert succeeds("mesos/end_tasks", "end_agent", "docker")
    assert succeeds(DOCKER, "await_containers deleted", "docker inspect")
    assert succeeds("", PACKAGE, "apt-get", **{"dpkg-query": "exit 1"})


def test_no_release_is_outdated_while_the_current_one_is_unknown(succeeds, tmp_path):
    for name in "abc":
        (tmp_path / "opt" / name).mkdir(parents=True)
        (tmp_path / "opt" / name / ".mesosctl-archive").touch()
    (tmp_path / "opt/current").symlink_to("a")
    keeps_all = releases.remove_outdated_releases().check.replace(releases.HOME, f"{tmp_path}/opt")
    assert not succeeds("", keeps_all)
    assert succeeds("", keeps_all, "readlink")


@pytest.mark.parametrize(
    ("reported", "value", "matches"),
    [
        ("/data/docker", "/data/docker", True),
        ("/data/docker-old", "/data/docker", False),
        ("[https://a/ https://b/]", "https://a", True),
        ("[https://a/ https://b/]", "https://b/", True),
        ("[https://a.example/]", "https://a", False),
    ],
)
def test_docker_must_report_the_whole_value(succeeds, reported, value, matches):
    assert succeeds(DOCKER, f"export INFO='{reported}'; reports Field {value}") == matches
