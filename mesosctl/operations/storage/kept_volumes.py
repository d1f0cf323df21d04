"""Keeps the data of volumes that cannot move on a host that leaves the cluster.

Emptying the host deletes all volumes in the agent's work directory, so those to keep are renamed out of the way first.
"""

from __future__ import annotations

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
"""In the work directory. With this prefix it is neither deleted by a reset nor refused if the host joins again."""


@dataclass(frozen=True, slots=True)
class KeptVolume:
    volume: StoredVolume
    path: str
    """Where its data will be once the host has left."""


def choose_kept(holdings: Sequence[Holdings], moved: Collection[str]) -> list[KeptVolume]:
    """Return all live volumes whose ids are not among the `moved` ones, also those that Marathon does not know."""
    kept = []
    for agent in holdings:
        roles = PurePosixPath(agent.work_dir, "volumes", "roles")
        for volume in (volume for volume in agent.volumes if volume.id not in moved):
            path = PurePosixPath(volume.path)
            if path.is_relative_to(roles):  # nothing is deleted on other disks
                path = PurePosixPath(agent.work_dir, FOLDER, path.relative_to(roles))
            kept.append(KeptVolume(volume, str(path)))
    return kept


def build_step(kept: Sequence[KeptVolume]) -> Step:
    """Return the step of a reset that renames these volumes. It must run after their tasks have ended."""
    commands = [_build_rename(item) for item in kept if item.path != item.volume.path]
    return Step(STAGE, lambda cluster, host, facts: commands)


def _build_rename(kept: KeptVolume) -> Command:
    source, target = shlex.quote(kept.volume.path), shlex.quote(kept.path)
    parent = shlex.quote(str(PurePosixPath(kept.path).parent))
    # Only root may enter, because the volume's owner may be another account by the time that somebody looks.
    # Another framework may use an id twice, so what an earlier removal has kept under that name gets a number.
    rename = f"(umask 077 && mkdir -p {parent}) && mv -T --backup=numbered {source} {target} && sync {parent}"
    return Command(
        name=f"volume {kept.volume.id}, kept as {kept.path}", check=f"[ -d {source} ]", apply="false", revert=rename
    )
