"""Preserves the data of persistent volumes that cannot be moved off a host that leaves the cluster.

Removing a host resets it, which deletes all volumes in the agent's work directory. So the volumes to keep are first
renamed into a folder that the reset does not touch.
"""

import shlex
from collections.abc import Collection, Sequence
from dataclasses import dataclass
from pathlib import PurePosixPath

from mesosctl.clients.trash import Holdings, StoredVolume
from mesosctl.engine.step import Step
from mesosctl.resources.types import Command
from mesosctl.tasks import Stage

STAGE = Stage("kept", "Volumes that cannot move", ())
FOLDER = ".mesosctl-kept-volumes"
"""The folder for kept volumes, in the agent's work directory.

The prefix `.mesosctl-` marks the folder as mesosctl's own. So a reset does not delete it, and the host may later join
the cluster again although its work directory is not empty.
"""


@dataclass(frozen=True, slots=True)
class KeptVolume:
    volume: StoredVolume
    path: str
    """Where the volume's data will be once the host has left."""


def choose_kept(holdings: Sequence[Holdings], moved: Collection[str]) -> list[KeptVolume]:
    """Return the volumes that stay on the host, each with the path where its data will be kept.

    `holdings` lists the volumes of each agent, including volumes that Marathon does not know. `moved` has the ids of
    the volumes that move to other hosts. All other volumes stay.
    """
    kept = []
    for agent in holdings:
        volumes_folder = PurePosixPath(agent.work_dir, "volumes", "roles")
        for volume in (volume for volume in agent.volumes if volume.id not in moved):
            path = PurePosixPath(volume.path)
            # A volume on another disk keeps its path, because a reset deletes nothing there.
            if path.is_relative_to(volumes_folder):
                path = PurePosixPath(agent.work_dir, FOLDER, path.relative_to(volumes_folder))
            kept.append(KeptVolume(volume, str(path)))
    return kept


def build_step(kept: Sequence[KeptVolume]) -> Step:
    """Return an extra step for the reset, which renames these volumes. It must run after their tasks have ended."""
    commands = [_build_rename(item) for item in kept if item.path != item.volume.path]
    return Step(STAGE, lambda cluster, host, facts: commands)


def _build_rename(kept: KeptVolume) -> Command:
    """Return the command that renames a volume.

    A reset undoes each command: it runs the `revert` script if the `check` script succeeds. So the rename is in
    `revert`, and `apply` is never run.
    """
    source, target = shlex.quote(kept.volume.path), shlex.quote(kept.path)
    parent = shlex.quote(str(PurePosixPath(kept.path).parent))
    # Create the parent folder, rename the volume into it, and flush the folder to disk. Only root may enter the folder,
    # because the volume's uid may later belong to another account. An earlier removal may have kept a volume under the
    # same name, because a framework other than Marathon may reuse a volume id. `--backup=numbered` keeps that older
    # volume under a numbered name.
    rename = f"(umask 077 && mkdir -p {parent}) && mv -T --backup=numbered {source} {target} && sync {parent}"
    # Between two mounts, `mv` copies the volume and then deletes it, with all that is mounted in it.
    rename = f"refuse_mounts {source} && {rename}"
    return Command(
        name=f"volume {kept.volume.id}, kept as {kept.path}", check=f"[ -d {source} ]", apply="false", revert=rename
    )
