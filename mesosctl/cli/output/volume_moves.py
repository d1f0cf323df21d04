"""Formats what happens to the persistent volumes of a host that is removed from the cluster."""

from collections.abc import Iterator, Sequence
from dataclasses import replace

import click

from mesosctl.apps.operations.volume_plan import LossCause, VolumeLoss, VolumeMove
from mesosctl.cli.output.tasks_and_volumes import describe_volume, format_deleted_volumes, format_volume_fate
from mesosctl.inspection.doctor.lost_agents import format_restore_command
from mesosctl.operations.hosts.remove import Departure
from mesosctl.shared.lost_data import advise_on_lost_volume
from mesosctl.support.text import printable


def format_volume_plan(plan: Departure) -> Iterator[str]:
    """Yield the lines that say what will happen to each volume, and how that affects the apps."""
    for move in plan.volumes.moves:
        yield from _format_move(plan, move)
    for kept in plan.kept:
        yield format_volume_fate(replace(kept.volume, path=kept.path), "will stay on that host, in:")

    surviving_ids = plan.volumes.moved_volumes | {kept.volume.id for kept in plan.kept}
    deleted_holdings = [
        replace(agent, volumes=tuple(volume for volume in agent.volumes if volume.id not in surviving_ids))
        for agent in plan.holdings
    ]
    yield from format_deleted_volumes(deleted_holdings)

    # Several instances of one app can produce the same text, which is shown only once.
    yield from dict.fromkeys(_format_loss(plan, loss) for loss in plan.volumes.losses)
    if plan.kept:
        yield "    to have such data in a file, first run: mesosctl volume export APP FILE"
        yield "    to delete all volumes of the host instead, and move none, add --delete-volumes"
    # With --force, the operator has declared the host permanently lost. Giving up its volumes is then a loss that the
    # operator has `REQUESTED`. Only a backup can bring the data back.
    if plan.force and not plan.keeps_stopped and any(loss.cause is LossCause.REQUESTED for loss in plan.volumes.losses):
        yield from _format_restore_advice(sorted(plan.volumes.lost_apps))


def _format_restore_advice(apps: Sequence[str]) -> Iterator[str]:
    advice = "If you have a backup, restore it first. The data then go to another host, and no empty instance serves:"
    yield f"  {click.style(advice, fg='yellow')}"
    yield f"    {format_restore_command(apps)}"


def format_kept_volumes(plan: Departure) -> Iterator[str]:
    """Yield a line for each volume that could not move, with the path of its data or the way to restore them."""
    for app in sorted(plan.volumes.lost_apps) if plan.keeps_stopped else ():
        yield printable(f"{app}: an instance stays stopped; {advise_on_lost_volume(app)}")
    for kept in plan.kept:
        owner = kept.volume.app or kept.volume.id
        yield printable(f"{owner}: its data were left on {plan.host.name}, in {kept.path}")


def _format_move(plan: Departure, move: VolumeMove) -> Iterator[str]:
    """Yield the lines that say where an instance's volumes will move, and what will happen to the instance.

    `move.is_copied` means that an earlier attempt was interrupted after it had copied the volumes.
    """
    verb = "has been copied" if move.is_copied else "will move"
    host_volumes = (volume for agent in plan.holdings for volume in agent.volumes)
    for volume in host_volumes:
        if volume.id in move.volumes:
            yield f"  {describe_volume(volume)} {verb} to {printable(move.to)}"

    if move.is_suspended:
        yield "    its instance will stay suspended"
    elif move.is_copied:
        yield "    the original will be deleted once the instance is healthy there"
    else:
        yield "    free space and images will be checked there first"
        yield "    its instance will be stopped during the copy; the original will be deleted once it is healthy there"
    if not (move.keeps_hostname or move.is_copied):
        yield "    its host name will change: a program that files its data under that name would start empty"


def _format_loss(plan: Departure, loss: VolumeLoss) -> str:
    """Return two lines that say why an app loses its volume, and how the app will start afterwards."""
    host = plan.host.name
    fate = f"cannot move, because {loss.reason}" if loss.reason else "will be given up"
    if plan.keeps_stopped:
        result = "Its instance will stay stopped until you restore it; other instances keep running"
    else:
        result = "The app will start with an empty one, once an agent suits it"
    if loss.cause is LossCause.PINNED:
        result += ". To move the volume instead, first change the constraints"
    elif loss.cause is LossCause.NO_ROOM:
        result += ". To move the volume instead, first add an agent"
    return f"  {printable(loss.app)}: its volume on {host} {click.style(printable(fate), fg='red')}\n    {result}"


def make_volumes_document(departure: Departure) -> dict[str, object]:
    """Return the fields `moved_volumes`, `lost_volumes` and `kept_volumes` of the command's JSON or YAML output."""
    plan = departure.volumes
    moves = [
        {"app": move.app, "instance": move.instance, "ids": list(move.volumes), "to": move.to} for move in plan.moves
    ]
    losses = [
        {"app": loss.app, "instance": loss.instance, "cause": loss.cause.value, "reason": loss.reason}
        for loss in plan.losses
    ]
    kept = [{"app": item.volume.app or None, "id": item.volume.id, "path": item.path} for item in departure.kept]
    return {"moved_volumes": moves, "lost_volumes": losses, "kept_volumes": kept}
