"""The lines about apps and certificates that `status` and `doctor` share."""

from __future__ import annotations

from collections.abc import Iterator

import click

from mesosctl.inspection.status import ClusterStatus
from mesosctl.model import Cluster
from mesosctl.problems import Severity
from mesosctl.shared.marathon_model.answers.diagnosis import TROUBLED
from mesosctl.support.text import host_list

MOST_APPS = 20


def app_lines(status: ClusterStatus) -> Iterator[str]:
    """The apps and pods in trouble, the failing ones first."""
    apps = sorted(status.troubled, key=lambda app: (TROUBLED.index(app.status), app.id))
    if apps:
        counts = {word: sum(app.status == word for app in apps) for word in TROUBLED}
        yield f"Apps: {', '.join(f'{count} {word}' for word, count in counts.items() if count)}"
    for app in apps[:MOST_APPS]:
        word = click.style(app.status, fg="yellow" if app.status == "waiting" else "red")
        name = f"{app.id} (pod)" if app.kind == "pod" else app.id
        running = f"{app.instances.running_or_old} of {app.instances.desired} running"
        yield f"  {name} is {word}, {running}: {app.message}"
    if len(apps) > MOST_APPS:
        yield f"  and {len(apps) - MOST_APPS} more; --output json lists all"


def certificate_lines(cluster: Cluster, status: ClusterStatus) -> Iterator[str]:
    for notice in status.expiry_notices(cluster):
        message = click.style(notice.text, fg="red" if notice.severity is Severity.ERROR else "yellow")
        yield f"Certificates on {host_list(notice.hosts, 40)}: {message}"
        yield f"  → {notice.fix}"
