"""What an agent offers: the value of its flag `resources`, with its data disks.

The flag is `name:value;name:value`, or JSON if there are disks, which that form cannot express. An agent that is given
any disk no longer measures its work_dir, so that one is listed too, with the size that the agent would have found.
"""

from __future__ import annotations

import json
import re
from collections.abc import Mapping
from typing import Any

from mesosctl.facts import Facts
from mesosctl.model import Disk, MesosAgent

_KEPT_FOR_THE_SYSTEM = 5 * 1024
"""Megabytes of the work_dir's file system that Mesos does not offer."""
_DISK = re.compile(r"disk \((?:path|mount) (.+)\)")


def flag(agent: MesosAgent, facts: Facts | None) -> str:
    """Without facts, sizes that only the host knows are 0."""
    if not agent.disks:
        return ";".join(f"{name}:{value}" for name, value in agent.resources.items())
    present = amounts(facts.mesos.agent.flags.get("resources", "")) if facts and facts.mesos.agent else {}

    def measured(path: str) -> int:
        return facts.disks[path].size if facts and path in facts.disks else 0

    def at_least_present(name: str, megabytes: int) -> int:
        """The size of ZFS and Btrfs varies, and an agent should not restart for that."""
        return max(megabytes, int(float(present.get(name, 0))))

    resources = dict(agent.resources)
    if not any(name.partition("(")[0] == "disk" for name in resources):
        resources["disk"] = str(at_least_present("disk", _offered_part(measured(agent.work_dir))))
    entries = [_entry(name, value) for name, value in resources.items()]
    for disk in agent.disks:
        size = disk.size or at_least_present(_name(disk), measured(disk.path))
        source = {"type": disk.type.name, str(disk.type): {"root": disk.path}}
        entries.append(_entry("disk", str(size)) | {"disk": {"source": source}})
    return json.dumps(entries, separators=(",", ":"))


def amounts(text: str) -> dict[str, str]:
    """The value of each name in a flag of either form. A data disk has a name such as `disk (mount /mnt/db)`."""
    try:
        return dict(map(named_amount, json.loads(text)))
    except (ValueError, LookupError, TypeError, AttributeError):
        pairs = (part.partition(":") for part in text.split(";") if part.strip())
        return {name.strip(): "".join(value.split()) for name, _, value in pairs}


def disk_paths(text: str) -> list[str]:
    """The data disks in a flag."""
    return list(filter(None, map(disk_path, amounts(text))))


def disk_path(name: str) -> str:
    """The path in one of the names of `amounts`; "" unless it is a data disk."""
    match = _DISK.fullmatch(name)
    return match[1] if match else ""


def _offered_part(total: int) -> int:
    return total - _KEPT_FOR_THE_SYSTEM if total >= 2 * _KEPT_FOR_THE_SYSTEM else total // 2


def _name(disk: Disk) -> str:
    return f"disk ({disk.type} {disk.path})"


def _entry(name_and_role: str, value: str) -> dict[str, Any]:
    """A `Resource` of Mesos. The inventory has checked the value."""
    name, _, role = name_and_role.removesuffix(")").partition("(")
    entry: dict[str, Any] = {"name": name, "role": role} if role else {"name": name}
    if value.startswith("["):
        bounds = (pair.split("-") for pair in value[1:-1].split(","))
        ranges = [{"begin": int(begin), "end": int(end)} for begin, end in bounds]
        return entry | {"type": "RANGES", "ranges": {"range": ranges}}
    if value.startswith("{"):
        return entry | {"type": "SET", "set": {"item": value[1:-1].split(",")}}
    return entry | {"type": "SCALAR", "scalar": {"value": float(value) if "." in value else int(value)}}


def named_amount(entry: Mapping[str, Any]) -> tuple[str, str]:
    """The name and the value of a `Resource` of Mesos, as `amounts` has them."""
    name = entry["name"] if entry.get("role", "*") == "*" else f"{entry['name']}({entry['role']})"
    if source := entry.get("disk", {}).get("source"):
        kind = source["type"].lower()
        name = f"disk ({kind} {source[kind]['root']})"
    if "ranges" in entry:
        return name, "[" + ",".join(f"{pair['begin']}-{pair['end']}" for pair in entry["ranges"]["range"]) + "]"
    if "set" in entry:
        return name, "{" + ",".join(entry["set"]["item"]) + "}"
    return name, str(entry["scalar"]["value"])
