"""Reports the file systems that are full or filling up, for `mesosctl status` and `mesosctl doctor`.

Only the file systems that the cluster's services write to are measured. `build_query` makes the shell script for a
host, and `parse_answer` reads its output. "Headroom" is the fraction of a disk that a Mesos agent tries to keep free.
"""

import shlex
from collections.abc import Iterable, Iterator, Mapping
from contextlib import suppress

from mesosctl.engine.deep_facts import list_data_folders
from mesosctl.engine.failure_causes import NO_SPACE
from mesosctl.engine.scripts import render_script
from mesosctl.facts.answer import PrintedValues
from mesosctl.model import Cluster, DiskType, Host, Role
from mesosctl.problems import Problem, Severity, merge_problems
from mesosctl.shared.disk_space import DEFAULT_HEADROOM, DiskSpace, Pressure
from mesosctl.tasks.status import HostStatus

FILLING = "disk-filling"
"""The id of the warning about a disk that is filling up."""
FULL_DISK_FIX = "free some space there; services that exited because of it restart automatically"
"""The advice for a full disk."""


def build_query(cluster: Cluster, host: Host) -> str:
    """Return the shell script that prints the free space of the file systems that a host's services write to.

    An agent's data disks of the type MOUNT are not measured. Each such disk belongs to one app, which may fill it on
    purpose.
    """
    folders = list_data_folders(cluster, host)
    has_docker = False
    if host.has(Role.AGENT):
        agent = cluster.agent(host)
        folders += [disk.path for disk in agent.disks if disk.type is DiskType.PATH]
        has_docker = "docker" in agent.containerizers

    variables = {"data_folders": "\n".join(folders), "has_docker": "1" if has_docker else ""}
    return render_script("engine/free_space.sh", {}) + render_script("inspection/status/disks.sh", variables)


def parse_answer(answer: PrintedValues) -> dict[str, DiskSpace]:
    """Return the space on each file system by mount point, from the output of `build_query`."""
    disks = {}
    for line in answer.all("space"):
        *figures, mount_point = line.split(maxsplit=4)
        # df prints a dash for the inodes of a file system that does not count them.
        free_kib, used_kib, free_inodes, inodes = (int(figure) if figure.isdecimal() else 0 for figure in figures)
        disks[mount_point] = DiskSpace(free_kib * 1024, (free_kib + used_kib) * 1024, free_inodes, inodes)
    return disks


def find_full_disks(disks: Mapping[str, DiskSpace]) -> Iterator[Problem]:
    return (_make_full_problem(mount_point, space) for mount_point, space in disks.items() if space.is_full)


def find_warnings(cluster: Cluster, hosts: Iterable[HostStatus]) -> list[Problem]:
    """Return a warning for each disk that is filling up, but not full yet.

    An agent deletes old sandboxes and destroyed volumes by itself when a disk fills up. A warning for an agent's disk
    therefore means that deleting those files has not freed enough space.
    """
    problems = (problem for status in hosts for problem in find_problems(cluster, status).values())
    return merge_problems(problem for problem in problems if problem.id == FILLING)


def find_problems(cluster: Cluster, status: HostStatus) -> dict[str, Problem]:
    """Return the problem of each disk of a host that is filling up or full, by its mount point."""
    host = cluster.host(status.host)
    headroom = get_agent_headroom(cluster, host)

    problems = {}
    for mount_point, space in status.disks.items():
        if space.is_full:
            problems[mount_point] = _make_full_problem(mount_point, space)
        # `Pressure.FILLING` means that the free space is close to the headroom, and `Pressure.SHORT` that it is below
        # the headroom. A host without an agent has a headroom of 0. Use at least the default headroom, so that such a
        # host gets a warning too.
        elif space.pressure(max(headroom, DEFAULT_HEADROOM)) in (Pressure.FILLING, Pressure.SHORT):
            problems[mount_point] = _make_filling_warning(host, mount_point, space, headroom)
    return problems


def _make_full_problem(mount_point: str, space: DiskSpace) -> Problem:
    free = f"{space.free_inodes} inodes" if space.is_fuller_in_inodes else f"{space.free_bytes // 2**20} MB"
    return Problem(NO_SPACE, (), f"{free} free in {mount_point}", FULL_DISK_FIX, title="full disk")


def _make_filling_warning(host: Host, mount_point: str, space: DiskSpace, headroom: float) -> Problem:
    text = f"{mount_point}: {space}"
    if headroom:
        text += f"; above {1 - headroom:.0%}, the agent deletes old sandboxes there, and then trash that is a day old"
        text += " (`mesosctl volume list` shows what it has deleted early)"

    unit = "--inodes" if space.is_fuller_in_inodes else "-h"
    largest = shlex.quote(f"du -x {unit} -d 4 {shlex.quote(mount_point)} | sort -h | tail")
    fix = f"free some space, or enlarge the disk; `mesosctl exec --limit {host.name} {largest}` shows what fills it"
    return Problem(FILLING, (host.name,), text, fix, title="a disk is filling up", severity=Severity.WARNING)


def get_agent_headroom(cluster: Cluster, host: Host) -> float:
    """Return the fraction of its disks that the host's agent tries to keep free, or 0 if the host has no agent."""
    if not host.has(Role.AGENT):
        return 0.0
    with suppress(KeyError, ValueError):
        return float(cluster.agent(host).flags["gc_disk_headroom"])
    return DEFAULT_HEADROOM
