"""Builds and parses a Mesos agent's flag `resources`, which says what the agent offers to frameworks.

The flag usually has the form `name:value;name:value`. That form cannot express data disks, so an agent with data disks
gets JSON instead.

An agent normally measures the disk space of its work_dir itself, but not if the flag lists any disk. So the JSON also
lists the work_dir's space, with the size that the agent would have measured.
"""

import json
import re
from collections.abc import Mapping
from typing import Any

from mesosctl.facts import Facts
from mesosctl.model import Disk, MesosAgent

_MEGABYTES_KEPT_FOR_SYSTEM = 5 * 1024
"""Megabytes of the work_dir's file system that Mesos does not offer."""
_DATA_DISK_NAME = re.compile(r"disk \((?:path|mount) (.+)\)")


def format_resources_flag(agent: MesosAgent, facts: Facts | None) -> str:
    """Return the value of an agent's flag `resources`.

    If `facts` is None, a disk has the size 0 unless the inventory gives a size.
    """
    if not agent.disks:
        return ";".join(f"{name}:{value}" for name, value in agent.resources.items())

    current_amounts = parse_amounts(facts.mesos.agent.flags.get("resources", "")) if facts and facts.mesos.agent else {}

    def get_measured_size(path: str) -> int:
        """Return the megabytes of the file system that holds `path`, or 0 if the host has not reported them."""
        return facts.disks[path].size if facts and path in facts.disks else 0

    def keep_current_size(name: str, megabytes: int) -> int:
        """Return `megabytes`, or the size that the agent offers now if that is larger.

        The reported size of a ZFS or Btrfs file system varies over time. If the flag changed with every decrease, the
        agent would be restarted each time.
        """
        return max(megabytes, int(float(current_amounts.get(name, 0))))

    resources = dict(agent.resources)
    lists_work_dir_disk = any(name.partition("(")[0] == "disk" for name in resources)  # `disk` or `disk(ROLE)`
    if not lists_work_dir_disk:
        offered_megabytes = _compute_offered_megabytes(get_measured_size(agent.work_dir))
        resources["disk"] = str(keep_current_size("disk", offered_megabytes))

    entries = [_make_resource_json(name, value) for name, value in resources.items()]
    for disk in agent.disks:
        size = disk.size or keep_current_size(_format_disk_name(disk), get_measured_size(disk.path))
        # For example, {"type": "MOUNT", "mount": {"root": "/mnt/db"}}.
        source = {"type": disk.type.name, str(disk.type): {"root": disk.path}}
        entries.append(_make_resource_json("disk", str(size)) | {"disk": {"source": source}})
    return json.dumps(entries, separators=(",", ":"))


def parse_amounts(text: str) -> dict[str, str]:
    """Parse the value of the flag `resources`, and return the amount of each resource by name.

    The value may be JSON, or have the form `name:value;…`. A data disk gets a name like `disk (mount /mnt/db)`.
    """
    try:
        return dict(map(parse_resource_json, json.loads(text)))
    except ValueError, LookupError, TypeError, AttributeError:
        pairs = (part.partition(":") for part in text.split(";") if part.strip())
        return {name.strip(): "".join(value.split()) for name, _, value in pairs}


def list_disk_paths(text: str) -> list[str]:
    """Return the paths of the data disks in a value of the flag `resources`."""
    return list(filter(None, map(parse_disk_path, parse_amounts(text))))


def parse_disk_path(name: str) -> str:
    """Return `/mnt/db` for a data disk's name such as `disk (mount /mnt/db)`, or "" for any other resource name."""
    match = _DATA_DISK_NAME.fullmatch(name)
    return match[1] if match else ""


def _compute_offered_megabytes(total: int) -> int:
    """Return how many megabytes of the work_dir Mesos offers, if the file system has `total` megabytes."""
    return total - _MEGABYTES_KEPT_FOR_SYSTEM if total >= 2 * _MEGABYTES_KEPT_FOR_SYSTEM else total // 2


def _format_disk_name(disk: Disk) -> str:
    return f"disk ({disk.type} {disk.path})"


def _make_resource_json(name_and_role: str, value: str) -> dict[str, Any]:
    """Return a Mesos `Resource` as JSON data, from a name such as `cpus` or `cpus(ROLE)` and its value.

    The value was already validated when the inventory was read.
    """
    name, _, role = name_and_role.removesuffix(")").partition("(")
    entry: dict[str, Any] = {"name": name, "role": role} if role else {"name": name}

    if value.startswith("["):
        bounds = (pair.split("-") for pair in value[1:-1].split(","))
        ranges = [{"begin": int(begin), "end": int(end)} for begin, end in bounds]
        return entry | {"type": "RANGES", "ranges": {"range": ranges}}
    if value.startswith("{"):
        return entry | {"type": "SET", "set": {"item": value[1:-1].split(",")}}
    return entry | {"type": "SCALAR", "scalar": {"value": float(value) if "." in value else int(value)}}


def parse_resource_json(entry: Mapping[str, Any]) -> tuple[str, str]:
    """Return the name and the value of a Mesos `Resource`, in the form that `parse_amounts` uses."""
    name = entry["name"] if entry.get("role", "*") == "*" else f"{entry['name']}({entry['role']})"
    if source := entry.get("disk", {}).get("source"):
        kind = source["type"].lower()
        name = f"disk ({kind} {source[kind]['root']})"

    if "ranges" in entry:
        return name, "[" + ",".join(f"{pair['begin']}-{pair['end']}" for pair in entry["ranges"]["range"]) + "]"
    if "set" in entry:
        return name, "{" + ",".join(entry["set"]["item"]) + "}"
    return name, str(entry["scalar"]["value"])
