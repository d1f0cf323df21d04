"""Refuses to deploy an image to a cluster of `mesosctl dev` that has no Docker."""

from collections.abc import Iterable, Mapping
from typing import Any

from mesosctl.apps.inspection.connection import ClusterConnection
from mesosctl.errors import RefusedError


def find_docker_refusal(connection: ClusterConnection, apps: Iterable[Mapping[str, Any]]) -> RefusedError | None:
    """Return an error if an app needs Docker, and the selected cluster is a `mesosctl dev` without Docker.

    Use it as a plan's last `refusal`, so that definitions can be checked on a machine that cannot run them.
    """
    for app in apps:
        container = app.get("container")
        needs_docker = isinstance(container, dict) and container.get("docker")
        if needs_docker and connection.dev_cluster and not connection.dev_cluster.has_docker:
            return RefusedError(
                f"{app['id']} needs Docker, which was not available when `mesosctl dev` started",
                fix="check that `docker ps` works for this user, then start `mesosctl dev` again",
            )
    return None
