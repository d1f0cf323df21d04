"""Adds the largest persistent volumes to what `mesosctl doctor` reports about a "troubled" disk.

A disk is troubled if it is filling up or full. `describe_troubled_disks` measures the volumes, and makes a line of text
for each such disk. `add_to_problems` appends each line to the problem that reports that disk.
"""

import shlex
from collections.abc import Iterable, Mapping, Sequence
from contextlib import closing, suppress
from dataclasses import replace

from mesosctl.clients.apis import ClusterApis
from mesosctl.clients.trash import StoredVolume
from mesosctl.engine.probe import ask
from mesosctl.engine.run import Run
from mesosctl.errors import MesosctlError
from mesosctl.inspection.status.disks import find_problems
from mesosctl.model import Host, Role
from mesosctl.problems import Problem
from mesosctl.support.text import MAX_LISTED_NAMES, printable_line
from mesosctl.tasks.status import HostStatus

VolumeLines = Mapping[tuple[str, str], str]
"""For each disk, a line of text about its largest volumes.

A disk is identified by the host's name and the text of the disk's `Problem`, which includes the mount point.
"""

MAX_LISTED_VOLUMES = 3


def describe_troubled_disks(run: Run, hosts: Sequence[HostStatus]) -> VolumeLines:
    """Return a line about the largest volumes for each disk that is filling up or full.

    Only the agents with such a disk are asked, because measuring a volume means reading all of its directories.
    """
    # The problem of each troubled disk, by host name and then by mount point.
    troubled = {status.host: disks for status in hosts if (disks := find_problems(run.cluster, status))}
    troubled_agents = [host for host in run.alive if host.name in troubled and host.has(Role.AGENT)]
    volumes = _measure_volumes(run, troubled_agents)
    if not volumes:
        return {}

    # Ask each host for the mount point of each volume. The volume's path does not reveal the mount point, because the
    # path may lead through symbolic links.
    hosts_with_volumes = [run.cluster.host(name) for name in volumes]
    answers = ask(run, "volumes", lambda host: _build_mount_point_query(volumes[host.name]), hosts=hosts_with_volumes)

    lines: dict[tuple[str, str], str] = {}
    for name, answer in answers.items():
        mount_points = {int(index): mount_point for index, mount_point in answer.pairs("mount_point")}
        for mount_point, problem in troubled[name].items():
            on_disk = [volume for index, volume in enumerate(volumes[name]) if mount_points.get(index) == mount_point]
            if on_disk:
                lines[name, problem.text] = f"its largest volumes on {name}: {describe_largest(on_disk)}"
    return lines


def add_to_problems(problems: Iterable[Problem], lines: VolumeLines) -> list[Problem]:
    """Return the problems, with the matching `lines` appended to their text.

    One problem can cover many hosts. In that case only the lines for the first few hosts are appended.
    """
    extended = []
    for problem in problems:
        about_disks = [lines[host, problem.text] for host in problem.hosts if (host, problem.text) in lines]
        extended.append(replace(problem, text="\n".join([problem.text, *about_disks[:MAX_LISTED_NAMES]])))
    return extended


def describe_largest(volumes: Iterable[StoredVolume]) -> str:
    """Return a list of the largest few volumes as text, such as `data of /db, 412 MB (200 MB are reserved)`."""
    descriptions = []
    for volume in sorted(volumes, key=lambda volume: volume.used_bytes or 0, reverse=True)[:MAX_LISTED_VOLUMES]:
        name = f"{volume.container_path} of {volume.app}" if volume.app else volume.id
        description = f"{printable_line(name)}, {(volume.used_bytes or 0) // 2**20} MB"
        if volume.is_over_size:
            description += f" ({volume.megabytes:.0f} MB are reserved)"
        descriptions.append(description)
    return "; ".join(descriptions)


def _measure_volumes(run: Run, agents: Sequence[Host]) -> dict[str, list[StoredVolume]]:
    """Return the volumes that use at least a megabyte, by host name.

    Errors are ignored. If an agent does not answer, `doctor` reports that as a separate problem.
    """
    volumes: dict[str, list[StoredVolume]] = {}
    if not agents:
        return volumes

    with suppress(MesosctlError), closing(ClusterApis(run.cluster, via_ssh=True)) as apis:
        # Despite its name, `trash()` is the client for all of the agents' volumes, not only destroyed volumes.
        # `holdings` returns an entry for each agent, with that agent's volumes.
        for agent in apis.trash().holdings(agents, measure=True):
            if sizeable := [volume for volume in agent.volumes if (volume.used_bytes or 0) >= 2**20]:
                volumes[agent.host] = sizeable
    return volumes


def _build_mount_point_query(volumes: Sequence[StoredVolume]) -> str:
    """Return the shell commands that report the index and the mount point of each volume.

    `df` prints a heading and the mount point, and `sed` removes the heading. The shell function `tell KEY VALUE` sends
    the result back to mesosctl.
    """
    return "".join(
        f'tell mount_point "{index} $(timeout 10 df --output=target -- {shlex.quote(volume.path)} 2>&1 | sed 1d)"\n'
        for index, volume in enumerate(volumes)
    )
