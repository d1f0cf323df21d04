"""The limit of open files that the agent chooses for Docker containers, with a fake /proc."""

import resource
from pathlib import Path

import pytest

from mesosctl.runtime.agent.containerizer import open_files
from mesosctl.runtime.docker.create import ContainerSettings, build_create_request
from mesosctl.runtime.protocol.basics import Parameter
from mesosctl.runtime.protocol.containers import CommandInfo, ContainerInfo

PID = 7
USUAL_FILES = {
    "cgroup": "0::/system.slice/containerd.service\n",
    "status": "CapEff:\t000001ffffffffff\n",
    "uid_map": "0 0 4294967295\n",
}
NO_CAPABILITY = {"status": "CapEff:\t000001fffeffffff\n"}
NO_UNIT = {"cgroup": "0::/\n"}


@pytest.fixture
def process(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Path:
    monkeypatch.setattr(open_files, "PROC", tmp_path)
    (tmp_path / str(PID)).mkdir()
    return tmp_path / str(PID)


@pytest.mark.parametrize(
    ("shown", "unit", "files", "agent", "expected"),
    [
        pytest.param("1048576 1048576", None, {}, 65536, None, id="containerd 1"),
        pytest.param("524287 524288", 1024, {}, 65536, (65536, 524288), id="containerd 2"),
        pytest.param("524288 524288", 1024, {}, 65536, (65536, 524288), id="older Go"),
        pytest.param("524287 524288", 200000, {}, 65536, None, id="raised in the unit"),
        pytest.param("524287 524288", 1024, {}, 10**6, (10**6, 10**6), id="above the hard limit"),
        pytest.param("19999 20000", 1024, NO_CAPABILITY, 65536, (20000, 20000), id="no capability"),
        pytest.param("19999 20000", 1024, {"uid_map": "0 100000 65536"}, 65536, (20000, 20000), id="user namespace"),
        pytest.param("524287 524288", None, NO_UNIT, 65536, (65536, 524288), id="low without systemd"),
        pytest.param("524288 524288", 1024, NO_UNIT, 65536, None, id="high without systemd"),
    ],
)
def test_the_limit_is_raised_as_far_as_needed_and_permitted(
    shown: str, unit: int | None, files: dict[str, str], agent: int, expected: object, process: Path, monkeypatch
) -> None:
    for name, content in {**USUAL_FILES, **files, "limits": f"Max open files  {shown}  files\n"}.items():
        (process / name).write_text(content)
    monkeypatch.setattr(open_files, "_ask_systemd_for_soft_limit", lambda *_: unit)
    monkeypatch.setattr(resource, "getrlimit", lambda _: (agent, agent))
    assert open_files.compute_limit(PID) == expected


@pytest.mark.parametrize(
    ("option", "settings", "expected"),
    [
        ("--default-ulimit\0nofile=10:20", "", True),
        ("--debug", '{"default-ulimits": {"nofile": {}}}', True),
        ("--default-ulimit=core=0", '{"default-ulimits": {"core": {}}}', False),
        ("--debug", "[", False),
    ],
)
def test_the_engines_own_default_is_recognised(option: str, settings: str, expected: bool, process: Path) -> None:
    (process / "daemon.json").write_text(settings)
    (process / "cmdline").write_text(f"dockerd\0--config-file={process}/daemon.json\0{option}\0")
    assert open_files.has_default_limit(PID) is expected


def test_no_limit_is_guessed_for_an_engine_that_cannot_be_examined(tmp_path: Path) -> None:
    assert open_files.choose_open_files_limit(str(tmp_path / "socket")) is None


@pytest.mark.parametrize(("own", "expected"), [("nofile=9", {"nofile": 9}), ("core=0", {"core": 0, "nofile": 4096})])
def test_a_tasks_own_limit_takes_precedence(own: str, expected: dict[str, int]) -> None:
    settings = ContainerSettings("", "c", "", "", "", 1.0, 32.0, open_files=(4096, 8192))
    docker = ContainerInfo.DockerInfo("web", parameters=(Parameter("ulimit", own),))
    container = ContainerInfo(type=ContainerInfo.Type.DOCKER, docker=docker)
    request = build_create_request(settings, container, CommandInfo(shell=False))
    assert {limit["Name"]: limit["Soft"] for limit in request["HostConfig"]["Ulimits"]} == expected
