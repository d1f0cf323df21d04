"""The restart of a running Docker engine: what it needs on each host, and its shell functions on a prepared folder."""

import json
import os
import subprocess
from dataclasses import replace
from pathlib import Path

import pytest

from mesosctl.facts import make_typical_facts
from mesosctl.facts.docker import DockerFacts
from mesosctl.resources.program import read_compact_script
from mesosctl.resources.types import Obstacle, Resource, Service
from mesosctl.tasks.docker import daemon_json
from mesosctl.tasks.docker import restart as docker_restart
from mesosctl.tasks.proxy import configuration as proxy_configuration
from tests.unit.components.daemon_plans import make_agent

ENGINE = DockerFacts(
    path="/usr/sbin/dockerd",
    package="docker.io",
    client="docker",
    running=True,
    version="20.10.24",
    live_restore=False,
    containers=("db", "nginx.1"),
)
LIVE_RESTORE = "live-restore while Docker restarts, so that containers keep running"
DOCKER = """#!/bin/sh
case "$1 $*" in
version*) [ ! -e hung ] ;;
info*) cat live ;;
ps*) printf '%s\\n' 'a Up 14 seconds' 'b Up 2 days (healthy)' 'ill Up 1 hour (unhealthy)' 'crashing Up 1 second' ;;
inspect*) cat containers ;;
esac
"""
"""A `docker` whose daemon is a few files: `live` has what it makes of live-restore."""


def resources(**changes: object) -> list[Resource]:
    return docker_restart.resources(replace(make_typical_facts("debian"), docker_engine=replace(ENGINE, **changes)))  # type: ignore[arg-type]


def names(**changes: object) -> list[str]:
    return [item.id for item in resources(**changes)]


def test_containers_go_on_while_an_engine_restarts() -> None:
    first, keep, restart, after = resources()
    assert isinstance(first, Obstacle)
    assert keep.id == LIVE_RESTORE
    assert isinstance(restart, Service)
    assert (restart.only_if_installed, restart.start) == (True, False)
    assert after.id == "wait for the containers after Docker has restarted"


def test_an_engine_that_does_not_run_has_no_containers_to_keep() -> None:
    assert names(running=False) == ["service docker"]
    assert names(running=False, restarting=True) == names()


@pytest.mark.parametrize(
    ("changes", "reason"),
    [
        (
            {"settings": '{"live-restore": false}', "live_restore": True},
            "/etc/docker/daemon.json turns live-restore off",
        ),
        ({"swarm": True}, "the engine is part of a swarm"),
        ({"settings": '{"live-restore": false}'}, "/etc/docker/daemon.json turns live-restore off"),
    ],
)
def test_the_plan_names_the_containers_that_end(changes: dict[str, object], reason: str) -> None:
    assert f"containers that will stop when Docker restarts, because {reason}: db, nginx.1" in names(**changes)
    assert LIVE_RESTORE not in names(**changes)
    assert len(names(**changes, containers=())) == 3


@pytest.mark.parametrize("settings", ["{", "[]", '{"debug": true,}', "debug"])
def test_docker_is_not_restarted_with_a_configuration_that_it_refuses(settings: str) -> None:
    obstacle = resources(settings=settings)[1]
    assert isinstance(obstacle, Obstacle)
    assert "/etc/docker/daemon.json is not valid" in obstacle.name


@pytest.mark.parametrize("shell", ["dash", "bash"])
@pytest.mark.parametrize(
    "before",
    [
        "",
        "{}",
        "\ufeff{}",
        " {\n}\n",
        '{"debug": true}',
        '{\n  "log-opts": {"max-size": "10m"},\n  "labels": ["a{b", "c\\\\d"]\n}',
        '\n\n{\n"hosts": ["fd://"]}\n\n',
    ],
)
def test_live_restore_joins_the_settings_of_the_operator(before: str, shell: str) -> None:
    script = f"S=/nonexistent\n{docker_restart.read_restart_script()}\nwith_live_restore true"
    done = subprocess.run([shell, "-c", script], input=before, capture_output=True, text=True, check=True)
    assert json.loads(done.stdout) == {**daemon_json.parse(before), "live-restore": True}


class Host:
    """A folder that stands for a host: daemon.json, the state of mesosctl, and a daemon that reloads on SIGHUP."""

    def __init__(self, folder: Path) -> None:
        self.folder = folder
        self.config = folder / "etc" / "daemon.json"
        (folder / "state" / "dirty").mkdir(parents=True)
        (folder / "docker").write_text(DOCKER)
        (folder / "docker").chmod(0o755)
        (folder / "sleep").symlink_to("/bin/true")
        (folder / "live").write_text("false\n")
        self.containers("aaa /a true 0 ", "bbb /b true 0 healthy")

    def containers(self, *states: str) -> None:
        (self.folder / "containers").write_text("".join(f"{state}\n" for state in states))

    def run(self, commands: str) -> subprocess.CompletedProcess[str]:
        """Run commands with the functions; the daemon understands what daemon.json says unless there is `deaf`."""
        script = f"""
            S=$PWD/state dirty= service=docker docker=$PWD/docker config=$PWD/etc/daemon.json
            {docker_restart.read_restart_script()}
            {read_compact_script("resources/trees.sh")}{read_compact_script("resources/files.sh")}
            {read_compact_script("resources/changes/files.sh")}
            place() {{ mv -f "$1" "$2"; }}
            label() {{ :; }}
            PATH=$PWD:$PATH
            daemon_pid() {{ echo 1; }}
            kill() {{ [ -e deaf ] || sed -n 's/.*"live-restore": \\([a-z]*\\).*/\\1/p' etc/daemon.json >live; }}
            {commands}
        """
        return subprocess.run(["dash", "-c", script], cwd=self.folder, capture_output=True, text=True, check=False)


@pytest.fixture
def host(tmp_path: Path) -> Host:
    return Host(tmp_path)


@pytest.mark.parametrize("before", [None, '{\n  "debug": true\n}\n'])
def test_daemon_json_is_as_before_once_docker_has_restarted(host: Host, before: str | None) -> None:
    if before:
        host.config.parent.mkdir()
        host.config.write_text(before)
        host.config.chmod(0o640)
    kept = host.run("keep_containers && prepared")
    assert (kept.returncode, kept.stdout) == (0, "")
    assert json.loads(host.config.read_text())["live-restore"] is True
    assert (host.folder / "live").read_text() == "true\n"
    assert host.run("settle").returncode == 0
    assert (host.folder / "live").read_text() == "false\n"
    assert (host.config.read_text() if host.config.exists() else None) == before
    if before:
        assert host.config.stat().st_mode & 0o777 == 0o640
    assert os.listdir(host.folder / "state") == ["dirty"]


@pytest.mark.parametrize(
    ("live", "before"), [("true", None), ("true", '{"debug": true}'), ("false", '{"live-restore": true}')]
)
def test_both_the_daemon_and_its_file_have_live_restore_for_the_restart(host, live, before):
    (host.folder / "live").write_text(f"{live}\n")
    if before:
        host.config.parent.mkdir()
        host.config.write_text(before)
    assert LIVE_RESTORE in names(live_restore=live == "true", settings=before)

    assert host.run("! survives_restart && keep_containers && survives_restart").returncode == 0
    assert host.config.read_text().count('"live-restore": true') == 1

    assert host.run("settle").returncode == 0
    assert (host.config.read_text() if host.config.exists() else None) == before
    assert (host.folder / "live").read_text().strip() == "true"


def test_a_daemon_with_the_flag_does_not_get_the_key_which_it_would_refuse(host):
    (host.folder / "live").write_text("true\n")
    with subprocess.Popen(["dash", "-s", "--", "--live-restore"], stdin=subprocess.PIPE) as daemon:
        assert host.run(f"daemon_pid() {{ echo {daemon.pid}; }}; keep_containers").returncode == 0
    assert not host.config.exists()


def test_changes_by_the_operator_during_a_restart_are_kept(host: Host) -> None:
    assert host.run("keep_containers").returncode == 0
    host.config.write_text('{"live-restore": true, "debug": true}')
    assert host.run("settle").returncode == 0
    assert host.config.read_text() == '{"live-restore": true, "debug": true}'


def test_a_link_to_a_device_in_place_of_daemon_json_is_refused(host: Host) -> None:
    """A terminal stands for /dev/null, which a failing test must not replace."""
    controller, terminal = os.openpty()
    try:
        host.config.parent.mkdir()
        host.config.symlink_to(os.ttyname(terminal))
        done = host.run("cp() { return 1; }; keep_containers")
    finally:
        os.close(terminal)
        os.close(controller)
    assert done.returncode == 1
    assert "remove the link" in done.stdout
    assert os.listdir(host.folder / "state") == ["dirty"]


def test_a_daemon_that_does_not_answer_is_noticed(host: Host) -> None:
    assert host.run("answers").returncode == 0
    (host.folder / "hung").touch()
    assert host.run("answers").returncode != 0


def test_docker_does_not_restart_if_it_refuses_live_restore(host: Host) -> None:
    (host.folder / "deaf").touch()
    done = host.run("keep_containers")
    assert done.returncode == 1
    assert "did not turn on live-restore" in done.stdout
    assert not host.config.exists()


def test_the_next_host_waits_for_the_containers_of_this_one(host: Host) -> None:
    host.containers("aaa /a true 0 ", "bbb /b true 0 healthy", "ccc /ill true 0 unhealthy")
    assert host.run("keep_containers").returncode == 0
    assert (host.folder / "state/docker-restart/running").read_text().split() == ["a", "b"]
    host.containers("aaa /a false 137 ", "bbb /b true 0 starting", "ddd /done false 0 ", "")
    done = host.run("settle")
    assert (done.returncode, done.stdout) == (1, "these containers do not run any more, or are not healthy: a b \n")


@pytest.mark.parametrize(("dirty", "due"), [("docker", True), ("", False), ("other", False)])
def test_when_a_restart_is_due(host: Host, dirty: str, due: bool) -> None:
    assert (host.run(f"dirty=' {dirty} '; due").returncode == 0) is due
    if dirty:
        (host.folder / "state/dirty" / dirty).touch()
        assert (host.run("due").returncode == 0) is due


@pytest.mark.parametrize("backend", ["iptables", "nftables"])
def test_only_the_nftables_backend_gets_a_warning_about_closed_ports(backend: str) -> None:
    engine = replace(ENGINE, settings=f'{{"firewall-backend": "{backend}"}}')
    resources = docker_restart.resources(replace(make_typical_facts("debian"), docker_engine=engine))
    assert ("published ports refuse connections" in str(resources)) is (backend == "nftables")


def test_an_interrupted_restart_is_not_described_as_a_change_of_the_proxy():
    [wait] = [
        item
        for item in proxy_configuration.resources(*make_agent("", restarting=True))
        if item.id.startswith("wait for")
    ]
    assert wait.purpose.action == wait.purpose.undo == "finish an interrupted restart of Docker"
