"""Formats the tasks and volumes that are lost when Marathon's stored state is replaced, for example by a backup.

Marathon kills the tasks that are missing from the new state, and releases their persistent volumes. The commands that
restore or recover a cluster list these `Losses` before they ask for confirmation.
"""

from collections import defaultdict
from collections.abc import Iterable, Iterator

import click

from mesosctl.cli.screen import Fields
from mesosctl.support.text import host_list, plural
lazy from mesosctl.clients.volumes import Task, Volume
lazy from mesosctl.operations.recovery.orphaned_workloads import Losses


def format_losses(losses: Losses) -> Iterator[str]:
    """Yield the lines that list the lost tasks and volumes. If nothing will be lost, yield a line saying so."""
    for line in (*format_task_counts(losses.tasks, "will end"), *losses.describe_volumes()):
        yield click.style(line, fg="red")
    yield from format_ownerless_volumes(losses.ownerless)
    # Despite its name, `unasked` has the hosts whose agents were asked for their tasks, but did not respond.
    if losses.unasked:
        silent_hosts = host_list(losses.unasked, width=60)
        yield f"{silent_hosts} is not responding: any newer tasks there will be killed once it is back"
    elif not losses.tasks and not losses.volumes:
        yield "no task will end, and no volume will be released"


def format_task_counts(tasks: Iterable[Task], verb_phrase: str) -> Iterator[str]:
    """Yield a line for each app, with the number and hosts of its tasks. An example of `verb_phrase` is "will end"."""
    hosts_by_app = defaultdict(list)
    for task in tasks:
        hosts_by_app[task.app].append(task.host)
    for app, hosts in sorted(hosts_by_app.items()):
        yield f"{plural(len(hosts), 'task')} of {app} {verb_phrase}, on {host_list(sorted(set(hosts)), width=60)}"


def format_ownerless_volumes(volumes: Iterable[Volume]) -> Iterator[str]:
    """Yield a message for each volume that belongs to an earlier Marathon installation.

    Such a volume is not released. It stays on its host, but no app uses it.
    """
    for volume in volumes:
        yield f"the volume of {volume.app} on {volume.host} will stay, but no app will use it\n    {volume.path}"


def build_losses_document(losses: Losses) -> Fields:
    """Return the fields that describe the losses in the JSON or YAML output."""
    volumes = [
        {
            "app": volume.app,
            "host": volume.host,
            "id": volume.id,
            "path": volume.path,
            "trash": losses.goes_to_trash(volume),
        }
        for volume in losses.volumes
    ]
    return {
        **build_ending_tasks_document(losses.tasks),
        "released_volumes": volumes,
        "unasked_agents": list(losses.unasked),
    }


def build_ending_tasks_document(tasks: Iterable[Task]) -> Fields:
    return {"ending_tasks": [{"app": task.app, "host": task.host, "id": task.id} for task in tasks]}
