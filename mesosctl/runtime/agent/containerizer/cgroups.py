"""Finds the control groups of this host (cgroups(7), version 1 or 2), and manages those of containers.

A container's group is `CGROUPS_ROOT/AGENT/CONTAINER` in the hierarchy of each controller. AGENT stands for the work
directory, so that two agents on one host leave each other's containers alone. The groups of nested containers are
within their parent's (see `group_name`).

With `--enforce_container_cpus` a new group is `SLICE/AGENT-CONTAINER` instead (see `task_slice`). No group ever moves,
so an agent looks in both places, whatever its flags.
"""

from __future__ import annotations

import errno
import os
import signal
from collections.abc import Iterator, Sequence
from contextlib import suppress
from dataclasses import dataclass
from pathlib import Path

from mesosctl.runtime.agent.containerizer.task_slice import slice_name
from mesosctl.runtime.agent.host import agent_key
from mesosctl.runtime.agent.trees import TreeEntry, walk_tree
from mesosctl.runtime.process.control_groups import numbers

_MOUNTS = Path("/proc/self/mountinfo")
NESTED = "nested-"
_LEAF = "leaf"
"""Version 2 allows no processes in a group whose subgroups have limits. They move into this subgroup."""


@dataclass(frozen=True)
class Hierarchy:
    path: Path
    """The mount point."""
    version: int


def hierarchies(mountinfo: str, below: str) -> dict[str, Hierarchy]:
    """Return the usable controllers of hierarchies mounted at or below a path. `mountinfo`: see proc(5)."""
    by_controller: dict[str, Hierarchy] = {}
    for line in mountinfo.splitlines():
        fields, _, rest = line.partition(" - ")
        path = Path(fields.split()[4])
        kind, _, options = rest.split(maxsplit=2)
        if not path.is_relative_to(below):
            continue
        if kind == "cgroup":
            for controller in options.split(","):
                by_controller.setdefault(controller, Hierarchy(path, 1))
        elif kind == "cgroup2":
            with suppress(OSError):
                for controller in path.joinpath("cgroup.controllers").read_text().split():
                    by_controller.setdefault(controller, Hierarchy(path, 2))
    return by_controller


def host_hierarchies(below: str) -> dict[str, Hierarchy]:
    """Return the hierarchies of this host. Raises OSError."""
    return hierarchies(_MOUNTS.read_text(), below)


def tracking_hierarchy(below: str) -> Hierarchy | None:
    """Return a hierarchy whose groups can hold processes without limiting them. Raises OSError."""
    mountinfo = _MOUNTS.read_text()
    unified = (Path(line.split()[4]) for line in mountinfo.splitlines() if " - cgroup2 " in line)
    fallback = next((Hierarchy(path, 2) for path in unified if path.is_relative_to(below)), None)
    return hierarchies(mountinfo, below).get("freezer", fallback)


def group_name(ids: Sequence[str]) -> str:
    """Return the name of a container's group. `ids`: from the outermost container on."""
    return f"/{NESTED}".join(ids)


def _read_pids(procs: TreeEntry) -> list[int]:
    """Read a file `cgroup.procs`. It lists the processes of other pid namespaces as 0, and these are left out."""
    try:
        with open(os.open(procs.name, os.O_RDONLY, dir_fd=procs.parent), "rb") as file:
            return [pid for pid in map(int, file.read().split()) if pid]
    except FileNotFoundError:
        return []


class ContainerGroups:
    """The groups of one agent's containers for one controller."""

    def __init__(
        self, hierarchy: Hierarchy, root: str, work_dir: str, controller: str | None, *, use_slice: bool = False
    ) -> None:
        """Create the parent of new groups. Raises OSError if that is not permitted."""
        self._controller = controller
        self.version = hierarchy.version
        self._agent = agent_key(work_dir)
        self._own_parent = hierarchy.path / root / self._agent
        self._slice = hierarchy.path / slice_name(root)
        self._use_slice = use_slice

        # In the slice the agent's group stays empty. While it hands a controller down, the kernel does not let systemd
        # take that controller from the slice, as it would when the last Docker container ends.
        agent_group = self._slice / self._agent if use_slice else self._own_parent
        agent_group.mkdir(parents=True, exist_ok=True)
        if self.version == 2 and controller:
            for group in (hierarchy.path, agent_group.parent, agent_group):
                group.joinpath("cgroup.subtree_control").write_text(f"+{controller}")

    def path(self, name: str) -> Path:
        """Return where a group is, or else where it will be."""
        return self._slice / f"{self._agent}-{name}" if self.is_in_slice(name) else self._own_parent / name

    def is_in_slice(self, name: str) -> bool:
        outermost = name.partition("/")[0]
        if self._use_slice:
            return not self._own_parent.joinpath(outermost).is_dir()
        return self._slice.joinpath(f"{self._agent}-{outermost}").is_dir()

    def governs(self, name: str) -> bool:
        """Check whether the controller applies to a container. An agent with other flags may have started it."""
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
            parent.joinpath(_LEAF).mkdir(exist_ok=True)
            for pid in parent.joinpath("cgroup.procs").read_text().split():
                with suppress(ProcessLookupError):
                    parent.joinpath(_LEAF, "cgroup.procs").write_text(pid)
            parent.joinpath("cgroup.subtree_control").write_text(f"+{self._controller}")
        self.create(name)

    def joined_by(self, name: str) -> str | None:
        """Return the directory for a new process of a container: its own group or the closest one around it."""
        while name and not self.path(name).is_dir():
            name = name.rpartition("/")[0]
        if not name:
            return None
        leaf = self.path(name) / _LEAF
        return str(leaf if leaf.is_dir() else leaf.parent)

    def names(self) -> set[str]:
        own = {group.name for group in self._own_parent.glob("*") if group.is_dir()}
        return own | {group.name.partition("-")[2] for group in self._slice.glob(f"{self._agent}-*")}

    def write(self, container_id: str, name: str, value: str | int) -> None:
        self.path(container_id).joinpath(name).write_text(str(value))

    def read(self, container_id: str, name: str) -> str:
        return self.path(container_id).joinpath(name).read_text()

    def numbers(self, container_id: str, name: str) -> dict[str, int]:
        """Read a file with a name and a number on each line."""
        return numbers(self.path(container_id) / name)

    def processes(self, container_id: str) -> Iterator[int]:
        """Yield the processes of a container's group and of those within it."""
        with suppress(FileNotFoundError):
            for entry in walk_tree(self.path(container_id), on_error=lambda error: None):
                if entry.name == "cgroup.procs":
                    yield from _read_pids(entry)

    def kill(self, container_id: str) -> None:
        for pid in self.processes(container_id):
            with suppress(ProcessLookupError):
                os.kill(pid, signal.SIGKILL)

    def remove(self, container_id: str) -> bool:
        """Remove a container's group and those within it. Returns False if there are still processes in them."""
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
