"""A container on cgroup v2 ends up with 100 of weight for each processor, whichever formula its runtime has."""

from __future__ import annotations

import asyncio
from collections.abc import Callable
from pathlib import Path
from typing import Any

import pytest

from mesosctl.runtime.docker import cpu_weight
from mesosctl.runtime.docker.create import ContainerSettings, SharedCgroup, build_create_request
from mesosctl.runtime.protocol.basics import Parameter
from mesosctl.runtime.protocol.containers import CommandInfo, ContainerInfo

FORMULAS = {"line": cpu_weight._convert_linearly, "curve": cpu_weight._convert_by_curve}


class Runtime:
    """An engine with one container, whose control group is `group`."""

    def __init__(self, group: Path, convert: Callable[[int], int]) -> None:
        self.file = group / "cpu.weight"
        self.convert = convert
        self.changes = 0

    async def update(self, name: str, resources: dict[str, Any]) -> None:
        self.changes += 1
        self.file.write_text(str(self.convert(resources["CpuShares"])))


def host_config(cpus: float, version: int = 2, *parameters: Parameter) -> dict[str, Any]:
    place = ContainerSettings("/s", "n", "/d", "/m", "/w", cpus, 32, shared_group=SharedCgroup("mesos.slice", version))
    docker = ContainerInfo.DockerInfo("image", parameters=parameters)
    container = ContainerInfo(type=ContainerInfo.Type.DOCKER, docker=docker)
    return dict(build_create_request(place, container, CommandInfo(shell=False))["HostConfig"])


def start(runtime: Any, config: dict[str, Any], cpus: float) -> int:
    asyncio.run(runtime.update("c", config))
    asyncio.run(cpu_weight.correct_weight(runtime, {"Id": "c", "State": {"Pid": 1}, "HostConfig": config}, cpus))
    return int(runtime.file.read_text())


@pytest.fixture(autouse=True)
def group(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(cpu_weight, "find_container_group", lambda *_: tmp_path)


def test_the_formulas_give_the_weights_that_runtimes_are_known_for() -> None:
    shares = (2, 102, 1024, 262144)
    assert list(map(FORMULAS["line"], shares)) == [1, 4, 39, 10000]
    assert list(map(FORMULAS["curve"], shares)) == [1, 17, 100, 10000]


@pytest.mark.parametrize("formula", FORMULAS)
@pytest.mark.parametrize(("cpus", "weight"), [(0.001, 1), (0.1, 10), (0.29, 29), (1, 100), (64, 6400), (500, 10000)])
def test_the_weight_is_that_of_a_command(tmp_path: Path, formula: str, cpus: float, weight: int) -> None:
    runtime = Runtime(tmp_path, FORMULAS[formula])
    assert start(runtime, host_config(cpus), cpus) == weight
    assert runtime.changes == 1 or formula == "curve"


def test_shares_from_a_parameter_are_left_alone(tmp_path: Path) -> None:
    config = host_config(0.1, 2, Parameter("cpu-shares", "1024"))
    assert start(Runtime(tmp_path, FORMULAS["curve"]), config, 0.1) == 100


@pytest.mark.parametrize(("cpus", "shares"), [(0.5, 512), (0, 102)])
def test_on_version_1_the_shares_are_those_of_a_command(cpus: float, shares: int) -> None:
    config = host_config(cpus, 1)
    assert (config["CgroupParent"], config["CpuShares"]) == ("mesos.slice", shares)
