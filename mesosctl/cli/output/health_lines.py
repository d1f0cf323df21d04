"""Formats the lines about troubled apps and expiring certificates, which both `mesosctl status` and `doctor` print."""

from collections.abc import Iterator

import click

from mesosctl.inspection.status.status import ClusterStatus
from mesosctl.model import Cluster
from mesosctl.problems import Severity
from mesosctl.shared.marathon_model.answers.diagnosis import PROBLEM_STATUSES
from mesosctl.support.text import host_list

MAX_LISTED_APPS = 20
"""How many troubled apps are listed at most."""


def format_troubled_apps(status: ClusterStatus) -> Iterator[str]:
    """Yield a line that counts the apps and pods in trouble, and then a line for each, the failing ones first.

    `PROBLEM_STATUSES` lists the statuses that mean trouble, in that order: failing, waiting, unhealthy and unserved.
    """
    apps = sorted(status.troubled_apps, key=lambda app: (PROBLEM_STATUSES.index(app.status), app.id))
    if apps:
        counts = {status_word: sum(app.status == status_word for app in apps) for status_word in PROBLEM_STATUSES}
        yield f"Apps: {', '.join(f'{count} {status_word}' for status_word, count in counts.items() if count)}"

    for app in apps[:MAX_LISTED_APPS]:
        status_word = click.style(app.status, fg="yellow" if app.status == "waiting" else "red")
        name = f"{app.id} (pod)" if app.kind == "pod" else app.id
        running = f"{app.instances.running_or_old} of {app.instances.desired} running"
        # A lost volume has lines of its own, with the instance and the commands.
        message = "a volume is lost" if app.is_only_awaiting_restore else app.message
        yield f"  {name} is {status_word}, {running}: {message}"
    if len(apps) > MAX_LISTED_APPS:
        yield f"  and {len(apps) - MAX_LISTED_APPS} more; --output json lists all"


def format_expiry_notices(cluster: Cluster, status: ClusterStatus) -> Iterator[str]:
    """Yield the warnings about certificates that have expired or will soon, each with its fix."""
    for notice in status.list_expiry_notices(cluster):
        message = click.style(notice.text, fg="red" if notice.severity is Severity.ERROR else "yellow")
        yield f"Certificates on {host_list(notice.hosts, width=40)}: {message}"
        yield f"  → {notice.fix}"
