"""Formats the tasks that a plan will kill and the persistent volumes that it will destroy, as text and as JSON.

Commands such as `mesosctl app destroy`, `remove` and `reset` print these lists before they ask for confirmation.
"""

from collections import defaultdict
from collections.abc import Iterable, Iterator, Sequence
from datetime import UTC, datetime
from pathlib import PurePosixPath

import click

from mesosctl.shared.disk_space import TOO_FULL_FOR_TRASH
from mesosctl.shared.durations import format_duration
from mesosctl.support.text import host_list, plural, printable
lazy from mesosctl.clients.trash import DeletedEntry, Holdings, StoredVolume
lazy from mesosctl.clients.volumes import Task
lazy from mesosctl.operations.storage.fill_cost import EndangeredEntry


def format_killed_tasks(tasks: Iterable[Task]) -> Iterator[str]:
    """Yield a line for each app, pod or other framework that loses tasks, with the number of tasks and their hosts."""
    task_hosts_by_owner = defaultdict(list)
    for task in tasks:
        task_hosts_by_owner[task.app or task.framework or "other frameworks"].append(task.host)
    for owner, task_hosts in sorted(task_hosts_by_owner.items()):
        where = host_list(list(dict.fromkeys(task_hosts)), 60)
        yield printable(f"  {owner}: {plural(len(task_hosts), 'task')} on {where} will be killed")


def format_deleted_volumes(holdings: Sequence[Holdings]) -> Iterator[str]:
    """Yield what will happen to each live or trashed volume when the agents' work directories are emptied."""
    for agent in holdings:
        for volume in (*agent.volumes, *agent.trash):
            is_deleted = PurePosixPath(volume.path).is_relative_to(agent.work_dir)
            yield format_volume_fate(volume, describe_deletion() if is_deleted else "will stay on its disk")
    yield from format_silent_agents(holdings, "the list is based only on its work_dir")


def format_released_volumes(holdings: Sequence[Holdings]) -> Iterator[str]:
    """Yield what will happen to each live volume when its app is destroyed."""
    for agent in holdings:
        for volume in agent.volumes:
            yield format_volume_fate(volume, _describe_released_fate(volume, agent.retention))
    yield from format_silent_agents(holdings, "tasks and volumes there are not listed")


def _describe_released_fate(volume: StoredVolume, retention: float) -> str:
    """Return a phrase that says what will happen to the volume of a destroyed app.

    `retention` is the number of seconds for which the agent keeps data in its trash, or 0 if the agent has no trash.
    """
    if volume.empty:
        return "is empty, and will be deleted"
    if not retention:
        return describe_deletion()

    # If the volume takes a whole disk, its trashed data are deleted as soon as another volume is created on that disk.
    is_whole_disk = volume.path == volume.disk
    limit = ", or until its disk gets a new volume" if is_whole_disk else ""
    return describe_trash_fate(volume, f" for {format_duration(retention)}{limit}")


def describe_trash_fate(volume: StoredVolume, how_long: str = "", *, incoming_bytes: int | None = 0) -> str:
    """Return a phrase that says whether a volume's data will go to the trash, or the disk is too full for that.

    `how_long` is a suffix such as " for 7 days". Some operations, such as an import, also write new data to the same
    disk, which leaves less room for the trash. `incoming_bytes` is the size of the new data, or None if that size is
    unknown.
    """
    if volume.trash_keeps(incoming_bytes):
        # `trash_caveat` adds a warning if the disk will be nearly full.
        return f"will go to the trash{how_long}{volume.trash_caveat(incoming_bytes or 0)}"
    if incoming_bytes is None and volume.room_until_deletion:
        return (
            f"will go to the trash, unless the new data take more than {format_byte_size(volume.room_until_deletion)}"
        )
    return click.style(TOO_FULL_FOR_TRASH, fg="red")


def format_endangered_entry(endangered: EndangeredEntry) -> str:
    """Return the warning that a trashed volume may be deleted to make room for new data, with advice on saving it.

    Here `endangered.entry` is the trashed volume itself, and not its id.
    """
    condition = ", if a new volume is created on its disk" if endangered.depends_on_placement else ""
    fate = f"may be deleted to make room for the new data{condition}"
    return click.style(f"{describe_volume(endangered.entry)} {fate}; {endangered.way_out}", fg="red")


def build_endangered_document(endangered: Sequence[EndangeredEntry]) -> dict[str, object]:
    """Return the JSON field `endangered_trash`. It lists the trashed volumes that may be deleted to make room."""
    return {"endangered_trash": [build_volume_document(item.entry) for item in endangered]}


def format_silent_agents(holdings: Sequence[Holdings], consequence: str) -> Iterator[str]:
    """Yield one line that lists the agents that did not report their volumes. Yield nothing if all agents did.

    `consequence` says what the missing reports mean for the plan.
    """
    if silent := [agent for agent in holdings if agent.error]:
        assert silent[0].error
        hosts = host_list([agent.host for agent in silent], 60)
        yield f"  {hosts}: no report from the agent ({silent[0].error.what}); {consequence}"


def format_volume_fate(volume: StoredVolume, fate: str) -> str:
    """Return a line with the volume and its `fate`, such as "will be deleted", and a second line with its path."""
    return f"  {describe_volume(volume)} {fate}\n    {printable(volume.path)}"


def describe_deletion() -> str:
    return f"will be {click.style('deleted', fg='red')}"


def describe_volume(volume: StoredVolume) -> str:
    """Return a description such as `/db: volume data on h1 (12 kB)`."""
    kind = f"trashed volume {volume.entry}" if volume.entry else f"volume {volume.container_path}".rstrip()
    size = "" if volume.used_bytes is None else f" ({format_used_size(volume)})"
    owner = volume.app or volume.id
    text = f"{kind} on {volume.host}{size}"
    return printable(f"{owner}: {text}" if owner else text)


def format_used_size(volume: StoredVolume) -> str:
    return "?" if volume.used_bytes is None else format_byte_size(volume.used_bytes)


def format_byte_size(count: int) -> str:
    """Format a number of bytes in the units of Mesos, which are powers of 1024. Sizes in kB are rounded up."""
    for unit, size in (("TB", 2**40), ("GB", 2**30), ("MB", 2**20)):
        if count >= size:
            return f"{count / size:.1f} {unit}"
    return f"{-(-count // 1024)} kB"  # an integer division that rounds up


def build_volume_document(volume: StoredVolume) -> dict[str, object]:
    return {
        "host": volume.host,
        "app": volume.app or None,
        "id": volume.id or None,
        "state": "trashed" if volume.entry else "live",
        "entry": volume.entry or None,
        "container_path": volume.container_path,
        "path": volume.path,
        "reserved_bytes": round(volume.megabytes * 2**20) or None,
        "used_bytes": volume.used_bytes,
        "over_size": volume.is_over_size,
        "since": _format_timestamp(volume.since),
        "expires": None if volume.claim else _format_timestamp(volume.expires),
        "claim": volume.claim or None,
        "used_by": list(volume.used_by),
    }


def build_holdings_document(holdings: Sequence[Holdings]) -> dict[str, object]:
    """Return the fields `volumes` and `silent_agents` for a command's JSON output."""
    return {
        "volumes": [build_volume_document(volume) for agent in holdings for volume in (*agent.volumes, *agent.trash)],
        "silent_agents": [{"host": agent.host, "error": agent.error.what} for agent in holdings if agent.error],
    }


def build_deleted_entry_document(entry: DeletedEntry) -> dict[str, object]:
    """Return the JSON object for a volume that an agent has permanently deleted from its trash."""
    return {
        "host": entry.host,
        "app": entry.app or None,
        "id": entry.id,
        "entry": entry.entry,
        "deleted": _format_timestamp(entry.deleted),
    }


def _format_timestamp(seconds: float | None) -> str | None:
    return None if seconds is None else datetime.fromtimestamp(seconds, UTC).isoformat(timespec="seconds")
