"""Shows what becomes of the persistent volumes of a host that leaves."""

from __future__ import annotations

from collections.abc import Iterator
from dataclasses import replace

import click

from mesosctl.cli.output.tasks_and_volumes import deletion_lines, described
from mesosctl.operations.apps.volume_plan import LossCause, VolumeLoss, VolumeMove, VolumePlan
from mesosctl.operations.hosts.remove import Departure
from mesosctl.support.text import printable

_COULD_BE_SAVED = (LossCause.PINNED, LossCause.NO_ROOM, LossCause.UNSUPPORTED)


def volume_lines(plan: Departure) -> Iterator[str]:
    """The volumes that move, then those that are deleted, and what that means for their apps."""
    for move in plan.volumes.moves:
        yield from _move_lines(plan, move)
    moved = plan.volumes.moved_volumes
    staying = [
        replace(agent, volumes=tuple(volume for volume in agent.volumes if volume.id not in moved))
        for agent in plan.holdings
    ]
    yield from deletion_lines(staying)
    yield from dict.fromkeys(_loss_line(plan.host.name, loss) for loss in plan.volumes.losses)
    if any(loss.cause in _COULD_BE_SAVED for loss in plan.volumes.losses):
        yield "    to keep such data, first run: mesosctl volume export APP FILE"


def _move_lines(plan: Departure, move: VolumeMove) -> Iterator[str]:
    verb = "has been copied" if move.is_copied else "will move"
    for volume in (volume for agent in plan.holdings for volume in agent.volumes if volume.id in move.volumes):
        yield f"  {described(volume)} {verb} to {printable(move.to)}"
    if move.is_suspended:
        yield "    its instance will stay suspended"
    elif move.is_copied:
        yield "    the original will be deleted once the instance is healthy there"
    else:
        yield "    free space and images will be checked there first"
        yield "    its instance will be stopped during the copy; the original will be deleted once it is healthy there"
    if not (move.keeps_hostname or move.is_copied):
        yield "    its host name will change: a program that files its data under that name would start empty"


def _loss_line(host: str, loss: VolumeLoss) -> str:
    fate = f"cannot move, because {loss.reason}" if loss.reason else "will be given up"
    if loss.cause is LossCause.PINNED:
        result = "The app will not start until an agent meets them. Change them first, and the volume can move"
    elif loss.cause is LossCause.NO_ROOM:
        result = "The app will start with an empty one once an agent suits it. Add one first, and the volume can move"
    else:
        result = "The app will start with an empty one"
    return f"  {printable(loss.app)}: its volume on {host} {click.style(printable(fate), fg='red')}\n    {result}"


def volumes_document(plan: VolumePlan) -> dict[str, object]:
    """The fields `moved_volumes` and `lost_volumes` of a command's document."""
    moves = [
        {"app": move.app, "instance": move.instance, "ids": list(move.volumes), "to": move.to} for move in plan.moves
    ]
    losses = [
        {"app": loss.app, "instance": loss.instance, "cause": loss.cause.value, "reason": loss.reason}
        for loss in plan.losses
    ]
    return {"moved_volumes": moves, "lost_volumes": losses}
