"""What a lab works out before it makes anything: roles, inventory, package sources, refusals."""

import base64
import json
import os
import signal
import subprocess
import time
from contextlib import nullcontext
from pathlib import Path
from types import SimpleNamespace
from typing import Any
from unittest.mock import Mock, patch

import pytest

from mesosctl import cli, lab
from mesosctl.distribution import debian
from mesosctl.errors import ExitCode, UsageError
from mesosctl.inventory.load import load_inventory
from mesosctl.lab import docker, image, lifecycle, machine, user_image
from mesosctl.lab.docker import DockerEngine
from mesosctl.lab.inventory import assign_roles, render_lab_inventory
from mesosctl.lab.state import LabState
from mesosctl.model import Role
from tests.helpers.tiers import needs

SOURCES = """\
# The office's mirror
Types: deb deb-src
URIs: https://mirror.corp/debian/
Suites: bookworm bookworm-updates
Components: main contrib
Signed-By: /usr/share/keyrings/debian-archive-keyring.gpg

Types: deb
URIs: https://mirror.corp/security
Suites: bookworm-security
Components: main

Types: deb
Enabled: no
URIs: https://old.corp/debian
Suites: bookworm-updates
Components: main
"""


def host_key() -> str:
    """An ed25519 public key in OpenSSH's form."""
    blob = b"\0\0\0\x0bssh-ed25519\0\0\0\x20" + os.urandom(32)
    return f"ssh-ed25519 {base64.b64encode(blob).decode()}"


@pytest.mark.parametrize(
    ("hosts", "servers", "agents"),
    [(1, [1], [1]), (2, [1], [2]), (3, [1, 2, 3], [1, 2, 3]), (4, [1, 2, 3], [4]), (5, [1, 2, 3], [4, 5])],
)
def test_roles_of_a_lab(hosts: int, servers: list[int], agents: list[int]) -> None:
    given = assign_roles(hosts)
    assert len(given) == hosts
    for role in (Role.ZOOKEEPER, Role.MASTER, Role.MARATHON):
        assert [number for number, has in enumerate(given, 1) if role in has] == servers
    assert [number for number, has in enumerate(given, 1) if Role.AGENT in has] == agents


@pytest.mark.parametrize("count", range(1, 8))
def test_inventory_loads_and_says_what_was_meant(tmp_path: Path, count: int) -> None:
    addresses = {f"h{number}": f"172.30.0.{10 + number}" for number in range(1, count + 1)}
    keys = {name: [host_key(), host_key()] for name in addresses}
    private = tmp_path / "a folder: with #odd name" / "key"
    private.parent.mkdir()
    private.touch()
    path = tmp_path / "inventory.yaml"
    path.write_text(render_lab_inventory("lab-1", addresses, keys, private))

    cluster = load_inventory(path)

    assert cluster.name == "lab-1"
    assert {host.name: host.address for host in cluster.hosts} == addresses
    assert {host.name: list(host.host_keys) for host in cluster.hosts} == keys
    assert {(host.ssh.user, host.ssh.key) for host in cluster.hosts} == {("root", private)}
    assert [host.roles for host in cluster.hosts] == [frozenset(each) for each in assign_roles(count)]


def test_mirror_of_a_debian_machine_is_taken_over(tmp_path: Path) -> None:
    (tmp_path / "apt/sources.list.d").mkdir(parents=True)
    (tmp_path / "os-release").write_text('NAME="Debian"\nID=debian\n')
    (tmp_path / "apt/sources.list.d/foreign.list").write_text("deb https://apt.vendor.example bookworm main\n")
    (tmp_path / "apt/sources.list.d/debian.sources").write_text(SOURCES)

    source = debian.find_package_source(tmp_path)

    assert source.sources_list.splitlines() == [
        "deb https://mirror.corp/debian bookworm main",
        "deb https://mirror.corp/debian bookworm-updates main",
        "deb https://mirror.corp/security bookworm-security main",
    ]


def test_mirror_in_the_one_line_form(tmp_path: Path) -> None:
    (tmp_path / "apt").mkdir()
    (tmp_path / "os-release").write_text("ID=debian\n")
    (tmp_path / "apt/sources.list").write_text(
        "# deb http://off.corp/debian bookworm-updates main\n"
        "deb cdrom:[Debian]/ bookworm main\n"
        "deb [arch=amd64 signed-by=/k.gpg] http://m.corp/debian trixie main non-free-firmware\n"
        "deb [arch=amd64] http://m.corp/debian trixie-updates main\n"
        "deb http://m.corp/sec trixie-security main\n"
    )
    source = debian.find_package_source(tmp_path)
    assert (source.archive, source.security) == ("http://m.corp/debian", "http://m.corp/sec")


def test_another_system_uses_the_public_mirror(tmp_path: Path) -> None:
    (tmp_path / "apt").mkdir()
    (tmp_path / "os-release").write_text("ID=ubuntu\nID_LIKE=debian\n")
    (tmp_path / "apt/sources.list").write_text("deb http://archive.ubuntu.example/ubuntu noble-updates main\n")
    source = debian.find_package_source(tmp_path)
    assert (source.archive, source.security) == (debian.ARCHIVE, debian.SECURITY)


def test_each_release_has_its_own_images_and_suites() -> None:
    old, new = (debian.PackageSource("http://a", "http://s", "", release) for release in lab.Release)
    assert new.sources_list.splitlines() == [
        "deb http://a trixie main",
        "deb http://a trixie-updates main",
        "deb http://s trixie-security main",
    ]
    assert not set(image.compute_tags(old).values()) & set(image.compute_tags(new).values())


def test_image_changes_with_its_recipe(monkeypatch: pytest.MonkeyPatch) -> None:
    source = debian.PackageSource("http://a", "http://s", "")
    first = image.compute_tags(source)
    assert image.compute_tags(source) == first
    assert image.compute_tags(debian.PackageSource("http://b", "http://s", "")) != first

    monkeypatch.setattr(image, "BAKED_PACKAGES", [*image.BAKED_PACKAGES, "tinyproxy"])
    second = image.compute_tags(source)
    assert second[lab.ImageKind.PLAIN] == first[lab.ImageKind.PLAIN]
    assert second[lab.ImageKind.BAKED] != first[lab.ImageKind.BAKED]

    monkeypatch.setattr(image, "SERVER_PACKAGES", [*image.SERVER_PACKAGES, "nano"])
    assert image.compute_tags(source)[lab.ImageKind.BAKED] != second[lab.ImageKind.BAKED]


def test_name_servers_on_loopback_are_looked_behind(tmp_path: Path) -> None:
    stub, real = tmp_path / "stub", tmp_path / "real"
    stub.write_text("nameserver 127.0.0.53\noptions edns0\n")
    assert machine.read_usable_resolv_conf([stub, real]) == ""
    real.write_text("nameserver 10.1.1.1\nsearch corp\n")
    assert machine.read_usable_resolv_conf([stub, real]) == "nameserver 10.1.1.1\nsearch corp"


def test_kernel_limits_the_number_of_hosts(tmp_path: Path) -> None:
    (tmp_path / "limit").write_text("128\n")
    assert machine.read_host_limit(tmp_path / "limit") == 14


def test_key_is_private_and_stays(tmp_path: Path) -> None:
    state = LabState(tmp_path / "labs/x")
    public = state.ensure_public_key()
    assert public.startswith("ssh-ed25519 ")
    assert state.ensure_public_key() == public
    assert state.key.stat().st_mode & 0o777 == 0o600
    assert state.directory.stat().st_mode & 0o777 == 0o700


@pytest.mark.parametrize("name", ["", "Lab", "-x", "a/b", "x" * 21, "a b", "läb"])
def test_names_that_cannot_name_a_lab(name: str) -> None:
    with pytest.raises(UsageError):
        lab.up(name)


@pytest.mark.parametrize("hosts", [0, -1, 101])
def test_number_of_hosts_has_bounds(hosts: int) -> None:
    with pytest.raises(UsageError):
        lab.up("x", hosts)


def refusal(capsys: pytest.CaptureFixture[str], *arguments: str) -> str:
    """What a command that refuses says, without the name of the program."""
    with pytest.raises(SystemExit) as ended:
        cli.main(["lab", *arguments])
    assert ended.value.code == ExitCode.REFUSED
    seen = capsys.readouterr()
    assert seen.out == ""
    return seen.err


def test_without_root(monkeypatch: pytest.MonkeyPatch, capsys: pytest.CaptureFixture[str]) -> None:
    monkeypatch.setattr(os, "geteuid", lambda: 1000)
    for command in (["up"], ["list"], ["down"], ["stop", "h1"]):
        assert "needs root" in refusal(capsys, *command)


def test_without_docker(monkeypatch: pytest.MonkeyPatch, capsys: pytest.CaptureFixture[str], tmp_path: Path) -> None:
    monkeypatch.setattr(os, "geteuid", lambda: 0)
    monkeypatch.setenv("PATH", str(tmp_path))
    said = refusal(capsys, "up")
    assert "docker is not installed" in said
    assert docker.INSTALL_COMMAND in said


@pytest.mark.needs(needs.HOSTS)
def test_an_engine_ends_when_its_start_is_interrupted(monkeypatch: pytest.MonkeyPatch, tmp_path: Path) -> None:
    dockerd = tmp_path / "dockerd"
    dockerd.write_text("#!/bin/sh\nexec /bin/sleep 100\n")
    dockerd.chmod(0o755)
    monkeypatch.setenv("PATH", str(tmp_path))
    for name in ("DATA_DIR", "RUN_DIR", "MACHINE_STATE"):
        monkeypatch.setattr(docker, name, tmp_path)
    monkeypatch.setattr(docker, "SOCKET", tmp_path / "socket")
    started: list[subprocess.Popen[bytes]] = []

    class Started(subprocess.Popen[bytes]):
        def __init__(self, *arguments: Any, **options: Any) -> None:
            super().__init__(*arguments, **options)
            started.append(self)

    def interrupt(seconds: float) -> None:
        raise KeyboardInterrupt

    monkeypatch.setattr(subprocess, "Popen", Started)
    # not the sleep of the whole process: other threads of the tests use it
    monkeypatch.setattr(docker, "time", SimpleNamespace(monotonic=time.monotonic, sleep=interrupt))
    with pytest.raises(KeyboardInterrupt):
        docker._start_own_engine(lambda text: None)
    assert started[0].wait(10) == -signal.SIGTERM


def test_on_another_system(monkeypatch: pytest.MonkeyPatch, capsys: pytest.CaptureFixture[str]) -> None:
    monkeypatch.setattr("sys.platform", "darwin")
    assert "needs Linux" in refusal(capsys, "up")


def test_an_unknown_release(capsys: pytest.CaptureFixture[str]) -> None:
    with pytest.raises(SystemExit) as ended:
        cli.main(["lab", "up", "--release", "buster"])
    assert ended.value.code == ExitCode.USAGE
    assert "'buster' is not one of 'bookworm', 'trixie'" in capsys.readouterr().err


@pytest.mark.parametrize(
    ("arguments", "said"),
    [
        (["--from", "ubuntu:24.04", "--release", "bookworm"], "--from and --release"),
        (["--from", "ubuntu:24.04", "--baked"], "leave out --baked"),
        (["--from", ""], "--from is empty"),
        (["--from=--all-tags"], "not the name of a Docker image"),
        (["--from", "ubuntu 24.04", "--dry-run"], "not the name of a Docker image"),
    ],
)
def test_an_image_that_cannot_be_meant(arguments: list[str], said: str, capsys: pytest.CaptureFixture[str]) -> None:
    with pytest.raises(SystemExit) as ended:
        cli.main(["lab", "up", *arguments])
    assert ended.value.code == ExitCode.USAGE
    assert said in capsys.readouterr().err


class Registry:
    """In place of `DockerEngine.run`: an engine that has no image until it pulls one of these, and builds nothing."""

    def __init__(self, monkeypatch: pytest.MonkeyPatch, **ids: str) -> None:
        self.ids = ids
        self.pulled: list[str] = []
        monkeypatch.setattr(DockerEngine, "run", self.run)
        monkeypatch.setattr(user_image, "has_image", lambda *_: True)

    def run(self, *arguments: str, timeout: float = 0) -> str:
        name = arguments[-1]
        if arguments[0] == "pull" and name in self.ids:
            self.pulled.append(name)
        if name not in self.pulled:
            raise docker.DockerError("not found")
        return self.ids[name]


def test_an_image_is_pulled_once_and_its_hosts_follow_its_content(monkeypatch: pytest.MonkeyPatch) -> None:
    registry = Registry(monkeypatch, ubuntu="sha256:1")

    def host_image() -> str:
        return user_image.ensure_host_image(DockerEngine(), lab.UserImage("ubuntu"), lambda text: None)

    first = host_image()
    assert (host_image(), registry.pulled) == (first, ["ubuntu"])
    registry.ids["ubuntu"] = "sha256:2"
    assert host_image() != first


def test_an_image_that_no_registry_has(monkeypatch: pytest.MonkeyPatch) -> None:
    Registry(monkeypatch)
    with pytest.raises(UsageError, match="has no image ubunto, and cannot pull it: not found"):
        user_image.ensure_host_image(DockerEngine(), lab.UserImage("ubunto"), lambda text: None)


def test_list_shows_the_release(
    monkeypatch: pytest.MonkeyPatch, capsys: pytest.CaptureFixture[str], tmp_path: Path
) -> None:
    host = lab.LabHost(name="h1", address="172.30.0.11", container="c", running=True)
    made = lab.Lab(
        name="x", image="plain", hosts=(host,), docker=DockerEngine(), state=LabState(tmp_path), release="trixie"
    )
    monkeypatch.setattr(lab, "list_labs", lambda: [made])
    for arguments in ([], ["--output", "json"]):
        with pytest.raises(SystemExit):
            cli.main(["lab", "list", *arguments])
    table, _, document = capsys.readouterr().out.partition("[")
    assert table.splitlines()[1].split() == ["x", "h1", "172.30.0.11", "plain", "trixie", "on"]
    assert json.loads(f"[{document}")[0]["release"] == "trixie"


def test_list_without_labs_is_valid_json(monkeypatch: pytest.MonkeyPatch, capsys: pytest.CaptureFixture[str]) -> None:
    monkeypatch.setattr(lab, "list_labs", list)
    with pytest.raises(SystemExit):
        cli.main(["lab", "list", "--output", "json"])
    assert json.loads(capsys.readouterr().out) == []


@pytest.mark.parametrize(
    ("driver", "options"), [("cgroupfs", ["--cgroup-parent=/", "--cpu-shares=2048"]), ("systemd", [])]
)
def test_hosts_do_not_share_the_cpu_time_of_one_process(
    driver: str, options: list[str], monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(DockerEngine, "run", lambda self, *arguments: driver)
    assert DockerEngine().make_cpu_share_options() == options


@pytest.mark.parametrize(("containers", "stops"), [("", 1), ("0123abcd\n", 0)])
def test_the_engine_outlives_the_last_lab_only_for_other_containers(containers: str, stops: int) -> None:
    engine, stop = Mock(run=lambda *words: "" if "--filter" in words else containers), Mock()
    with patch.multiple(
        lifecycle,
        OWN_ENGINE=engine,
        find_running_engine=lambda: engine,
        stop_own_engine=stop,
        hold_machine_lock=lambda *_: nullcontext(),
        lab_state=Mock(),
    ):
        lifecycle.down("last")
    assert len(stop.call_args_list) == stops
