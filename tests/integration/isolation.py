"""Isolated tasks, and their control groups on this machine."""

from __future__ import annotations

import os
import subprocess
from pathlib import Path

import pytest

from mesosctl.runtime.agent.containerizer.cgroups import host_hierarchies
from mesosctl.runtime.protocol.containers import ContainerInfo
from mesosctl.runtime.protocol.resources import Resource, Value
from mesosctl.runtime.protocol.tasks import TaskStatus
from tests.integration.agent import TERMINAL
from tests.integration.fake_master import FakeMaster

CGROUPS = "/sys/fs/cgroup"
ROOT = f"mesosctl-test-{os.getpid()}"
HAS_CGROUPS = os.geteuid() == 0 and {"cpu", "memory", "pids"} <= host_hierarchies(CGROUPS).keys()
needs_cgroups = pytest.mark.skipif(not HAS_CGROUPS, reason="no cgroups here")


def resources(**scalars: float) -> tuple[Resource, ...]:
    return tuple(
        Resource(name=name, type=Value.Type.SCALAR, scalar=Value.Scalar(amount)) for name, amount in scalars.items()
    )


def mesos(**fields: object) -> ContainerInfo:
    return ContainerInfo(type=ContainerInfo.Type.MESOS, **fields)  # type: ignore[arg-type]


def ended(master: FakeMaster) -> TaskStatus:
    return master.statuses_until(lambda status: status.state in TERMINAL)[-1]


def groups() -> list[Path]:
    found = {hierarchy.path for hierarchy in host_hierarchies(CGROUPS).values()}
    return [group for path in found for group in path.glob(f"{ROOT}/*/*") if group.is_dir()]


def remove_groups() -> None:
    for path in {hierarchy.path / ROOT for hierarchy in host_hierarchies(CGROUPS).values()}:
        subprocess.run(["find", str(path), "-depth", "-type", "d", "-delete"], check=False, capture_output=True)
