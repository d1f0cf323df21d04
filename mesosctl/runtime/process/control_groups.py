"""Helpers for Linux control groups (cgroups) that apply to both plain tasks and Docker containers.

Both kinds of task use these helpers, so that they get the same CPU weight for their `cpus`, and report their memory
usage in the same way.
"""

from __future__ import annotations

import re
from pathlib import Path, PurePosixPath

WEIGHT_PER_CPU, MIN_WEIGHT, MAX_WEIGHT = 100, 1, 10_000
_CGROUP_ROOT = Path("/sys/fs/cgroup")
_MEMORY_V1 = re.compile(rb"\ntotal_(?:rss|shmem|swap) (\d+)")
_MEMORY_V2 = re.compile(rb"\n(?:anon|shmem) (\d+)")


def cpu_weight(cpus: float) -> int:
    """Return the `cpu.weight` of cgroup v2 for an amount of processors."""
    return min(max(round(cpus * WEIGHT_PER_CPU), MIN_WEIGHT), MAX_WEIGHT)


def read_counters(file: Path) -> dict[str, int]:
    """Read a file with a name and a number on each line. Raises OSError."""
    lines = (line.split() for line in file.read_text().splitlines())
    return {line[0]: int(line[1]) for line in lines if len(line) == 2}


def read_memory_statistics(group: Path) -> dict[str, int | None]:
    """Return the fields of Mesos' ResourceStatistics that break down a cgroup's memory usage. Raises OSError.

    The kernel counts shared memory as cache. But unlike other cache, shared memory cannot be dropped to stay within the
    cgroup's memory limit. So this function moves shared memory from `mem_file_bytes` to `mem_anon_bytes`.
    """
    details = read_counters(group / "memory.stat")
    swap_file = group / "memory.swap.current"

    if "total_rss" in details:  # cgroup v1
        private, cache, shared = details["total_rss"], details["total_cache"], details.get("total_shmem", 0)
        mapped, locked = details.get("total_mapped_file"), details.get("total_unevictable")
        swap = details.get("total_swap")
    else:
        private, cache, shared = details["anon"], details["file"], details.get("shmem", 0)
        mapped, locked = details.get("file_mapped"), details.get("unevictable")
        swap = int(swap_file.read_text()) if swap_file.exists() else None

    return {
        "mem_rss_bytes": private,
        "mem_anon_bytes": private + shared,
        "mem_cache_bytes": cache,
        "mem_file_bytes": max(cache - shared, 0),
        "mem_mapped_file_bytes": mapped,
        "mem_swap_bytes": swap,
        "mem_unevictable_bytes": locked,
    }


def find_container_group(pid: int, container_id: str, controller: str) -> Path:
    """Return the directory of a container's cgroup for one controller, such as "cpu". Raises OSError.

    `pid` is the container's first process.
    """
    for line in Path(f"/proc/{pid}/cgroup").read_text().splitlines():
        _, controllers, path = line.split(":", 2)
        # A line is `ID:CONTROLLERS:PATH`. The line for cgroup v2, the unified hierarchy, lists no controllers. Use that
        # line only if cgroup v2 is mounted at the root, which the file `cgroup.controllers` shows.
        is_unified = not controllers and _CGROUP_ROOT.joinpath("cgroup.controllers").exists()
        if not is_unified and controller not in controllers.split(","):
            continue

        hierarchy = _CGROUP_ROOT if is_unified else _CGROUP_ROOT / controller
        # The process may be in a subgroup of the container's group, so search upwards.
        for group in (PurePosixPath(path), *PurePosixPath(path).parents):
            if container_id in group.name:
                return hierarchy / group.relative_to("/")
    raise FileNotFoundError(f"Process {pid} is in no control group of container {container_id}")


class GroupMeter:
    """Reads only the CPU time and the memory of a container's cgroups, at the least cost. Raises OSError."""

    def __init__(self, pid: int, container_id: str) -> None:
        cpu, memory = (find_container_group(pid, container_id, controller) for controller in ("cpuacct", "memory"))
        self._is_v1 = (cpu / "cpuacct.usage").exists()
        self._cpu_file = f"{cpu}/cpuacct.usage" if self._is_v1 else f"{cpu}/cpu.stat"
        self._memory_file = f"{memory}/memory.stat"
        self._events_file = f"{memory}/memory.oom_control" if self._is_v1 else f"{memory}/memory.events"
        self._swap_file = f"{memory}/memory.swap.current" if (memory / "memory.swap.current").exists() else ""
        # In cgroup v2, the group also exists if its memory is not accounted.
        self.read_memory()

    @classmethod
    def find_in_docker(cls, pid: int) -> GroupMeter:
        """Return the meter of the innermost Docker container around a process."""
        if not (ids := re.findall("[0-9a-f]{64}", Path(f"/proc/{pid}/cgroup").read_text())):
            raise FileNotFoundError(f"Process {pid} is in no control group of Docker")
        return cls(pid, ids[-1])

    def read_cpu_seconds(self) -> float:
        content = _read_small_file(self._cpu_file)
        return int(content) / 1e9 if self._is_v1 else int(content.partition(b"usage_usec")[2].split()[0]) / 1e6

    def read_memory(self) -> int:
        """Return the bytes that the kernel cannot drop: private memory, shared memory and swap."""
        pattern = _MEMORY_V1 if self._is_v1 else _MEMORY_V2
        swap = int(_read_small_file(self._swap_file)) if self._swap_file else 0
        return swap + sum(map(int, pattern.findall(b"\n" + _read_small_file(self._memory_file))))

    def read_memory_kills(self) -> int:
        """Return how many processes the kernel has killed. A Docker container outlives its child processes."""
        match = re.search(rb"\noom_kill (\d+)", _read_small_file(self._events_file))
        return int(match[1]) if match else 0


def _read_small_file(path: str) -> bytes:
    with open(path, "rb", buffering=0) as file:
        return file.read(8192)
