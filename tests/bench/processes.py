"""What a process that runs has used so far."""

import os
import time
from contextlib import suppress
from pathlib import Path

_TICKS = os.sysconf("SC_CLK_TCK")


def cpu_seconds(pid: int) -> float:
    """User and system time."""
    fields = Path(f"/proc/{pid}/stat").read_text().rpartition(")")[2].split()
    return (int(fields[11]) + int(fields[12])) / _TICKS


def run_seconds(pid: int) -> float:
    """The same for processes that use little: of the threads that live, where `cpu_seconds` counts whole ticks."""
    return sum(int(path.read_text().split()[0]) for path in Path(f"/proc/{pid}/task").glob("*/schedstat")) / 1e9


def read_cpu_clock(pid: int) -> float:
    """The same, including the threads that have ended. Linux derives the id of a process's CPU clock from its pid."""
    return time.clock_gettime(~pid << 3 | 2)


def thread_seconds(pid: int) -> float:
    """The same of the first thread alone."""
    return int(Path(f"/proc/{pid}/task/{pid}/schedstat").read_text().split()[0]) / 1e9


def megabytes(pid: int, name: str = "VmRSS") -> float:
    """Of memory; VmHWM is the most that it ever had."""
    lines = Path(f"/proc/{pid}/status").read_text().splitlines()
    (found,) = (line.split()[1] for line in lines if line.startswith(f"{name}:"))
    return round(int(found) / 1024, 1)


def descendants(pid: int) -> list[int]:
    """All that a process and its children have started, as far as it still runs."""
    found = []
    with suppress(FileNotFoundError):  # it has ended meanwhile
        for thread in Path(f"/proc/{pid}/task").iterdir():
            for child in map(int, (thread / "children").read_text().split()):
                found += [child, *descendants(child)]
    return found
