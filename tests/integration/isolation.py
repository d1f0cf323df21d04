"""Isolated tasks, and their control groups on this machine."""

import os
import subprocess
from pathlib import Path

import pytest

from mesosctl.runtime.agent.containerizer.cgroups import find_host_hierarchies
from mesosctl.runtime.agent.containerizer.task_slice import slice_name
from mesosctl.runtime.protocol.containers import ContainerInfo
from mesosctl.runtime.protocol.resources import Resource, Value
from mesosctl.runtime.protocol.tasks import TaskStatus
from tests.integration.agent import TERMINAL
from tests.integration.fake_master import FakeMaster

CGROUPS = "/sys/fs/cgroup"
ROOT = f"mesosctl-test-{os.getpid()}"
SLICE = slice_name(ROOT)
HAS_CGROUPS = os.geteuid() == 0 and {"cpu", "memory", "pids"} <= find_host_hierarchies(CGROUPS).keys()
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
    patterns = (f"{ROOT}/*/*", f"{SLICE}/*-*")
    return [group for path in _mounted() for pattern in patterns for group in path.glob(pattern) if group.is_dir()]


def remove_groups() -> None:
    for path in {hierarchy / name for hierarchy in _mounted() for name in (ROOT, SLICE)}:
        subprocess.run(["find", str(path), "-depth", "-type", "d", "-delete"], check=False, capture_output=True)


def _mounted() -> set[Path]:
    return {hierarchy.path for hierarchy in find_host_hierarchies(CGROUPS).values()}
