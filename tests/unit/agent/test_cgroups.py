"""What the cgroup isolators find, write and read, on files that stand for the kernel's."""

from __future__ import annotations

import math
from pathlib import Path

import pytest

from mesosctl.runtime.agent.containerizer.base import MB, AllocatedResources
from mesosctl.runtime.agent.containerizer.cgroup_isolators import CpuIsolator, MemoryIsolator
from mesosctl.runtime.agent.containerizer.cgroups import ContainerGroups, Hierarchy, parse_hierarchies
from mesosctl.runtime.process.control_groups import read_memory_statistics
from mesosctl.runtime.protocol.tasks import TaskStatus

HELD = AllocatedResources(cpus=0.5, memory=64 * MB, disk=0)


def groups(tmp_path: Path, version: int) -> ContainerGroups:
    made = ContainerGroups(Hierarchy(tmp_path, version), "mesos", "/work", "memory")
    made.path("c").mkdir()
    return made


def test_hierarchies_of_both_versions(tmp_path: Path) -> None:
    unified = tmp_path / "unified"
    unified.mkdir()
    unified.joinpath("cgroup.controllers").write_text("cpuset memory\n")
    mounts = f"""\
30 24 0:26 / {tmp_path}/cpu,cpuacct rw,nosuid shared:9 - cgroup cgroup rw,cpu,cpuacct
31 24 0:27 / {unified} rw - cgroup2 cgroup2 rw
32 24 0:28 / /elsewhere/pids rw - cgroup cgroup rw,pids
"""
    found = parse_hierarchies(mounts, str(tmp_path))
    assert found["cpu"] == found["cpuacct"] == Hierarchy(tmp_path / "cpu,cpuacct", 1)
    assert found["memory"] == Hierarchy(unified, 2)
    assert "pids" not in found


def test_controllers_are_handed_down_in_version_2(tmp_path: Path) -> None:
    path = groups(tmp_path, 2).path("c").parent
    for folder in (tmp_path, tmp_path / "mesos", path):
        assert folder.joinpath("cgroup.subtree_control").read_text() == "+memory"


def test_two_agents_share_no_group(tmp_path: Path) -> None:
    first = ContainerGroups(Hierarchy(tmp_path, 1), "mesos", "/a", "cpu")
    second = ContainerGroups(Hierarchy(tmp_path, 1), "mesos", "/b", "cpu")
    first.path("c").mkdir()
    assert first.list_container_ids() == {"c"}
    assert second.list_container_ids() == set()


@pytest.mark.parametrize(
    ("held", "enable_cfs", "version", "expected"),
    [
        (HELD, False, 1, {"cpu.shares": "512"}),
        (HELD, True, 1, {"cpu.shares": "512", "cpu.cfs_period_us": "100000", "cpu.cfs_quota_us": "50000"}),
        (HELD, False, 2, {"cpu.weight": "50", "cpu.max": "max 100000"}),
        (HELD, True, 2, {"cpu.weight": "50", "cpu.max": "50000 100000"}),
        (AllocatedResources(0.001, 0, 0, cpus_limit=2.0), False, 2, {"cpu.weight": "1", "cpu.max": "200000 100000"}),
        (AllocatedResources(0.001, 0, 0, cpus_limit=math.inf), True, 1, {"cpu.shares": "2"}),
    ],
)
def test_cpus_are_written_to_the_files_of_the_cgroup(
    tmp_path: Path, held: AllocatedResources, enable_cfs: bool, version: int, expected: dict[str, str]
) -> None:
    made = groups(tmp_path, version)
    CpuIsolator(made, enable_cfs=enable_cfs).update("c", held)
    assert {path.name: path.read_text() for path in made.path("c").iterdir()} == expected


@pytest.mark.parametrize(
    ("held", "version", "expected"),
    [
        (HELD, 1, {"memory.limit_in_bytes": 64 * MB, "memory.soft_limit_in_bytes": 64 * MB}),
        (HELD, 2, {"memory.max": 64 * MB}),
        (AllocatedResources(1, 1, 0), 2, {"memory.max": 32 * MB}),
        (AllocatedResources(1, 64 * MB, 0, memory_limit=128 * MB), 2, {"memory.max": 128 * MB}),
        (AllocatedResources(1, 64 * MB, 0, memory_limit=math.inf), 2, {"memory.max": "max"}),
    ],
)
def test_memory_is_written_to_the_files_of_the_cgroup(
    tmp_path: Path, held: AllocatedResources, version: int, expected: dict[str, object]
) -> None:
    made = groups(tmp_path, version)
    MemoryIsolator(made).update("c", held)
    written = {path.name: path.read_text() for path in made.path("c").iterdir()}
    assert written == {name: str(value) for name, value in expected.items()}


def test_a_memory_limit_grows_but_never_shrinks(tmp_path: Path) -> None:
    made = groups(tmp_path, 2)
    isolator = MemoryIsolator(made)
    for megabytes, expected in ((64, 64), (128, 128), (64, 128)):
        isolator.update("c", AllocatedResources(1, megabytes * MB, 0))
        assert int(made.read("c", "memory.max")) == expected * MB


def test_out_of_memory_kills_are_reported(tmp_path: Path) -> None:
    made = groups(tmp_path, 2)
    isolator = MemoryIsolator(made)
    isolator.update("c", HELD)
    made.write("c", "memory.events", "low 0\nmax 3\noom 0\noom_kill 0\n")
    assert isolator.find_exceeded_limit("c") is None
    made.write("c", "memory.events", "oom_kill 1\n")
    made.write("c", "memory.peak", 63 * MB)
    ending = isolator.find_exceeded_limit("c")
    assert ending is not None
    assert ending.reason is TaskStatus.Reason.REASON_CONTAINER_LIMITATION_MEMORY
    assert ending.message == "Memory limit exceeded: Requested: 64MB Maximum Used: 63MB"


def sliced(tmp_path: Path, version: int, controller: str) -> ContainerGroups:
    return ContainerGroups(Hierarchy(tmp_path, version), "mesos", "/work", controller, use_slice=True)


def test_groups_are_found_where_they_were_made_whatever_the_flags(tmp_path: Path) -> None:
    before, after = groups(tmp_path, 2), sliced(tmp_path, 2, "memory")
    after.create("new")
    tmp_path.joinpath("mesos.slice", "docker-0123.scope").mkdir()
    tmp_path.joinpath("mesos.slice", "0123456789abcdef").mkdir()  # as the driver cgroupfs names a container

    for agent in (before, after):
        assert agent.list_container_ids() == {"c", "new"}
        assert agent.path("c").parent.parent == tmp_path / "mesos"
        assert agent.path("new").parent == tmp_path / "mesos.slice"
        assert agent.path("new/nested-a").parent == agent.path("new")


@pytest.mark.parametrize("version", [1, 2])
def test_a_container_that_started_without_a_weight_gets_none(tmp_path: Path, version: int) -> None:
    earlier = groups(tmp_path, version) if version == 2 else groups(tmp_path / "memory", version)
    isolator = CpuIsolator(sliced(tmp_path, version, "cpu"), enable_cfs=False)

    isolator.update("c", HELD)
    isolator.prepare_nested("c/nested-a", HELD)

    assert not list(earlier.path("c").iterdir())
    assert not list(tmp_path.glob("mesos.slice/*-c"))


@pytest.mark.parametrize(
    ("held", "weight", "quota"),
    [
        (AllocatedResources(0.2, 0, 0, cpus_limit=0.2, executor_cpus=0.1), "10", "10000"),
        (AllocatedResources(1.1, 0, 0, cpus_limit=math.inf, executor_cpus=0.1), "100", "max"),
        (AllocatedResources(0.1, 0, 0, executor_cpus=0.1), "10", "max"),
    ],
)
def test_beside_containers_a_command_has_only_its_own_cpus(
    tmp_path: Path, held: AllocatedResources, weight: str, quota: str
) -> None:
    made = sliced(tmp_path, 2, "cpu")
    made.create("c")
    CpuIsolator(made, enable_cfs=False).update("c", held)
    assert (made.read("c", "cpu.weight"), made.read("c", "cpu.max")) == (weight, f"{quota} 100000")


def test_an_agent_that_stops_leaves_executors_enough_cpu_to_reconnect(tmp_path: Path) -> None:
    made, tiny = sliced(tmp_path, 2, "cpu"), AllocatedResources(0.11, 0, 0, cpus_limit=0.11, executor_cpus=0.1)
    made.create("c")
    isolator = CpuIsolator(made, enable_cfs=False)
    isolator.update("c", tiny)
    assert made.read("c", "cpu.max") == "1000 100000"

    isolator.hand_over()
    assert made.read("c", "cpu.max") == "11000 100000"
    isolator.update("c", tiny)
    assert made.read("c", "cpu.max") == "1000 100000"


@pytest.mark.parametrize(
    ("version", "file", "unlimited", "factor"),
    [(1, "memory.memsw.limit_in_bytes", str(2**63 - 4096), 2), (2, "memory.swap.max", "max", 1)],
)
@pytest.mark.parametrize("is_limited", [True, False])
def test_a_container_keeps_the_rule_for_swap_that_it_started_with(
    tmp_path: Path, version: int, file: str, unlimited: str, factor: int, is_limited: bool
) -> None:
    made = groups(tmp_path, version)
    made.write("c", file, unlimited)
    MemoryIsolator(made, limit_swap=is_limited).update("c", HELD)
    assert made.read("c", file) == (str(factor * 64 * MB) if is_limited else unlimited)

    MemoryIsolator(made, limit_swap=not is_limited).set_limits(
        "c", AllocatedResources(1, 128 * MB, 0), is_new_group=False
    )
    assert made.read("c", file) == (str(factor * 128 * MB) if is_limited else unlimited)


def test_a_kernel_that_does_not_account_for_swap_still_limits_memory(tmp_path: Path) -> None:
    made = groups(tmp_path, 2)
    MemoryIsolator(made, limit_swap=True).update("c", HELD)
    assert {path.name for path in made.path("c").iterdir()} == {"memory.max"}


@pytest.mark.parametrize(
    "files",
    [
        {"memory.stat": "rss 1\ntotal_rss 5\ntotal_cache 130\ntotal_shmem 100\ntotal_swap 20\n"},
        {"memory.stat": "anon 5\nfile 130\nshmem 100\n", "memory.swap.current": "20\n"},
    ],
    ids=["version 1", "version 2"],
)
def test_shared_memory_is_not_counted_as_the_cache_of_files(tmp_path: Path, files: dict[str, str]) -> None:
    for name, content in files.items():
        tmp_path.joinpath(name).write_text(content)
    found = read_memory_statistics(tmp_path)
    assert [found[f"mem_{kind}_bytes"] for kind in ("rss", "anon", "file", "swap")] == [5, 105, 30, 20]
