"""Finds the control group hierarchies of this host (cgroups(7), v1 or v2), and manages the groups of containers.

A container's group is `CGROUPS_ROOT/AGENT/CONTAINER` in the hierarchy of each controller. AGENT is a hash of the
agent's work directory, so that two agents on one host leave each other's containers alone. A nested container's group
lies inside its parent's group.

With the flag `--enforce_container_cpus`, new groups are created as `SLICE/AGENT-CONTAINER` instead. SLICE is a systemd
slice that also holds Docker's containers (see `task_slice.py`), and is called "the slice" here.

A group is never moved, and the flag may have changed since the group was created. So the agent always looks in both
places.
"""

from __future__ import annotations

import errno
import os
import signal
from collections.abc import Iterator
from contextlib import suppress
from dataclasses import dataclass
from pathlib import Path

from mesosctl.runtime.agent.containerizer.task_slice import slice_name
from mesosctl.runtime.agent.host import agent_key
from mesosctl.runtime.process.control_groups import read_counters
from mesosctl.shared.trees import TreeEntry, walk_tree

_MOUNTS = Path("/proc/self/mountinfo")
NESTED = "nested-"
"""The prefix of the group of a nested container."""
_LEAF = "leaf"
"""The name of a subgroup that holds a container's own processes.

The subgroup is needed in cgroup v2, where a group cannot contain processes itself once its subgroups have limits.
"""


@dataclass(frozen=True)
class Hierarchy:
    path: Path
    """The mount point."""
    version: int


def parse_hierarchies(mountinfo: str, below: str) -> dict[str, Hierarchy]:
    """Return the hierarchy of each controller, by the controller's name.

    `mountinfo` is the content of /proc/self/mountinfo (see proc(5)). Only mounts at or below the path `below` count.
    """
    by_controller: dict[str, Hierarchy] = {}
    for line in mountinfo.splitlines():
        fields, _, rest = line.partition(" - ")
        path = Path(fields.split()[4])  # the mount point
        file_system_type, _, options = rest.split(maxsplit=2)
        if not path.is_relative_to(below):
            continue

        # In v1, the mount options name the controllers. In v2, a file lists them.
        if file_system_type == "cgroup":
            for controller in options.split(","):
                by_controller.setdefault(controller, Hierarchy(path, 1))
        elif file_system_type == "cgroup2":
            with suppress(OSError):
                for controller in path.joinpath("cgroup.controllers").read_text().split():
                    by_controller.setdefault(controller, Hierarchy(path, 2))
    return by_controller


def find_host_hierarchies(below: str) -> dict[str, Hierarchy]:
    """Return this host's hierarchy for each controller. Only mounts at or below `below` count. Raises OSError."""
    return parse_hierarchies(_MOUNTS.read_text(), below)


def find_tracking_hierarchy(below: str) -> Hierarchy | None:
    """Return a hierarchy whose groups can hold processes without limiting them, or None. Raises OSError.

    That is the hierarchy of the v1 controller `freezer`, or else the v2 hierarchy. Only mounts at or below the path
    `below` count.
    """
    mountinfo = _MOUNTS.read_text()
    v2_mount_points = (Path(line.split()[4]) for line in mountinfo.splitlines() if " - cgroup2 " in line)
    fallback = next((Hierarchy(path, 2) for path in v2_mount_points if path.is_relative_to(below)), None)
    return parse_hierarchies(mountinfo, below).get("freezer", fallback)


def _read_pids(procs: TreeEntry) -> list[int]:
    """Return the pids in a file `cgroup.procs`. Processes of other pid namespaces appear as 0, and are left out."""
    try:
        with open(os.open(procs.name, os.O_RDONLY, dir_fd=procs.parent), "rb") as file:
            return [pid for pid in map(int, file.read().split()) if pid]
    except FileNotFoundError:
        return []


class ContainerGroups:
    """The cgroups of one agent's containers, for one controller.

    A group's `name` is the container's id, or `PARENT/nested-CHILD` for a nested container. A parameter `container_id`
    accepts either form too.
    """

    def __init__(
        self, hierarchy: Hierarchy, root: str, work_dir: str, controller: str | None, *, use_slice: bool = False
    ) -> None:
        """Create the parent of the agent's groups, and enable the controller in it. Raises OSError if not permitted.

        `root` is the flag `cgroups_root`. `controller` is None for groups that only track processes. With `use_slice`,
        new groups are created in the slice.
        """
        self._controller = controller
        self.version = hierarchy.version
        self._agent_hash = agent_key(work_dir)
        self._own_parent = hierarchy.path / root / self._agent_hash
        """The parent of the groups that are not in the slice."""
        self._slice = hierarchy.path / slice_name(root)
        self._use_slice = use_slice

        # With `use_slice`, `agent_group` holds no containers. Its only purpose is to keep the controller enabled in the
        # slice. Otherwise systemd would disable the controller when the last Docker container ends. The kernel prevents
        # that as long as a child group has the controller in its `subtree_control`.
        agent_group = self._slice / self._agent_hash if use_slice else self._own_parent
        agent_group.mkdir(parents=True, exist_ok=True)
        if self.version == 2 and controller:
            for group in (hierarchy.path, agent_group.parent, agent_group):
                group.joinpath("cgroup.subtree_control").write_text(f"+{controller}")

    def path(self, name: str) -> Path:
        """Return the directory of a group. If the group does not exist, return where it would be created."""
        return self._slice / f"{self._agent_hash}-{name}" if self.is_in_slice(name) else self._own_parent / name

    def is_in_slice(self, name: str) -> bool:
        """Check whether a container's group is in the slice. For a new group, check whether it would be created
        there.
        """
        outermost = name.partition("/")[0]
        if self._use_slice:
            return not self._own_parent.joinpath(outermost).is_dir()
        return self._slice.joinpath(f"{self._agent_hash}-{outermost}").is_dir()

    def is_controller_enabled_for(self, name: str) -> bool:
        """Check whether this controller is enabled for a container's group.

        The controller may be missing if the agent had other flags when it started the container.
        """
        group = self.path(name.partition("/")[0])
        if not group.is_dir():
            return False
        if self.version == 1:
            return True
        enabled = group.parent.joinpath("cgroup.subtree_control").read_text().split()
        return any(controller.lstrip("+") == self._controller for controller in enabled)

    def create(self, container_id: str) -> None:
        self.path(container_id).mkdir(parents=True, exist_ok=True)

    def create_limited(self, name: str) -> None:
        """Create the group of a nested container, so that it can have limits of its own."""
        parent = self.path(name).parent
        if self.version == 2:
            # Move the parent's own processes to a subgroup first, or the kernel would refuse to enable the controller.
            parent.joinpath(_LEAF).mkdir(exist_ok=True)
            for pid in parent.joinpath("cgroup.procs").read_text().split():
                with suppress(ProcessLookupError):
                    parent.joinpath(_LEAF, "cgroup.procs").write_text(pid)
            parent.joinpath("cgroup.subtree_control").write_text(f"+{self._controller}")
        self.create(name)

    def find_group_to_join(self, name: str) -> str | None:
        """Return the directory of the group that a new process of a container should join, or None if there is none.

        A nested container that has no group of its own uses the group of its closest ancestor.
        """
        while name and not self.path(name).is_dir():
            name = name.rpartition("/")[0]
        if not name:
            return None
        leaf = self.path(name) / _LEAF
        return str(leaf if leaf.is_dir() else leaf.parent)

    def list_container_ids(self) -> set[str]:
        """Return the ids of all top-level containers of this agent that have a group."""
        outside_slice = {group.name for group in self._own_parent.glob("*") if group.is_dir()}
        return outside_slice | {group.name.partition("-")[2] for group in self._slice.glob(f"{self._agent_hash}-*")}

    def write(self, container_id: str, name: str, value: str | int) -> None:
        """Write a value to a file of a container's group. Here `name` is the file's name, such as `cpu.max`."""
        self.path(container_id).joinpath(name).write_text(str(value))

    def read(self, container_id: str, file_name: str) -> str:
        return self.path(container_id).joinpath(file_name).read_text()

    def read_numbers(self, container_id: str, file_name: str) -> dict[str, int]:
        """Parse a file of a container's group that has a key and a number on each line, such as `cpu.stat`."""
        return read_counters(self.path(container_id) / file_name)

    def list_processes(self, container_id: str) -> Iterator[int]:
        """Yield the pids in a container's group and in its subgroups."""
        with suppress(FileNotFoundError):
            for entry in walk_tree(self.path(container_id), on_error=lambda error: None):
                if entry.name == "cgroup.procs":
                    yield from _read_pids(entry)

    def kill(self, container_id: str) -> None:
        for pid in self.list_processes(container_id):
            with suppress(ProcessLookupError):
                os.kill(pid, signal.SIGKILL)

    def remove(self, container_id: str) -> bool:
        """Remove a container's group and its subgroups. Returns False if there are still processes in them."""
        try:
            with suppress(FileNotFoundError):
                for entry in walk_tree(self.path(container_id), on_error=lambda error: None):
                    if entry.is_directory:
                        with suppress(FileNotFoundError):
                            os.rmdir(entry.name, dir_fd=entry.parent)
                self.path(container_id).rmdir()
        except OSError as error:
            if error.errno != errno.EBUSY:
                raise
            return False
        return True
