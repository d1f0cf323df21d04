"""Determines an agent's resources and attributes from its flags and its host.

If `--resources` leaves out a resource, the default is the same as in Apache Mesos. The agent offers all processors, all
memory except 1 GB, the work directory's disk except 5 GB, and the ports from 31000 to 32000.
"""

from __future__ import annotations

import hashlib
import os
import shutil

from mesosctl.runtime.protocol.resources import Attribute, Value
from mesosctl.runtime.resources import Resources
from mesosctl.shared.offered_memory import compute_offered_mb

_MB = 2**20
_SYSTEM_DISK_MB = 5 * 1024
_DEFAULT_PORTS = "[31000-32000]"


def detect_resources(flag: str | None, work_dir: str, *, reserved_memory: int | None = None) -> Resources:
    """Return the resources in `flag`, the value of `--resources`, plus defaults for the resources that are left out.

    `reserved_memory` is the value of that flag, in bytes.

    Raises ResourcesError if the flag is invalid, and OSError if `work_dir` does not exist.
    """
    named = Resources.parse(flag or "")
    detected = {
        "cpus": str(os.cpu_count() or 1),
        "mem": str(compute_offered_mb(_detect_memory_mb(), (reserved_memory or 0) // _MB)),
        "disk": str(_subtract_system_share(shutil.disk_usage(work_dir).total // _MB, _SYSTEM_DISK_MB)),
        "ports": _DEFAULT_PORTS,
    }
    missing = [f"{name}:{amount}" for name, amount in detected.items() if name not in named.names()]
    return named + Resources.parse(";".join(missing))


def _detect_memory_mb() -> int:
    return os.sysconf("SC_PAGE_SIZE") * os.sysconf("SC_PHYS_PAGES") // _MB


def _subtract_system_share(total: int, system_share: int) -> int:
    """Return how much of `total` is offered: all but `system_share`, or half on a small machine."""
    return total - system_share if total >= 2 * system_share else total // 2


def parse_attributes(flag: str | None) -> tuple[Attribute, ...]:
    """Parse the flag `--attributes`: `name:value;name:value`. Raises ValueError.

    A value is a number, a list of ranges such as `[1-5,8-9]`, or a text.
    """
    parts = [part.strip() for part in (flag or "").replace("\n", ";").split(";")]
    return tuple(_parse_attribute(part) for part in parts if part)


def _parse_attribute(text: str) -> Attribute:
    name, colon, value = text.partition(":")
    if not colon or not name or not value:
        raise ValueError(f"Invalid attribute key:value pair '{text}'")
    if value.startswith("[") and value.endswith("]"):
        ranges = Value.Ranges(tuple(_parse_range(part) for part in value[1:-1].split(",")))
        return Attribute(name=name, type=Value.Type.RANGES, ranges=ranges)
    try:
        return Attribute(name=name, type=Value.Type.SCALAR, scalar=Value.Scalar(float(value)))
    except ValueError:
        return Attribute(name=name, type=Value.Type.TEXT, text=Value.Text(value))


def _parse_range(text: str) -> Value.Range:
    begin, dash, end = text.strip().partition("-")
    is_valid = dash and begin.isdecimal() and end.isdecimal() and int(begin) <= int(end)
    if not is_valid:
        raise ValueError(f"Expecting a range such as 1-5, not '{text}'")
    return Value.Range(int(begin), int(end))


def agent_key(work_dir: str) -> str:
    """Return a short hash of an agent's work directory.

    Several agents on one host may share a directory, such as a cache. Each agent names its subdirectory after this
    hash.
    """
    return hashlib.sha256(os.path.abspath(work_dir).encode()).hexdigest()[:8]
