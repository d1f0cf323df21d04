"""What `secure --rotate` and `recover secrets` share: the pause in which clients get the new authority."""

from __future__ import annotations

import click

from mesosctl.model import Cluster
from mesosctl.model.state import ClusterState
from mesosctl.operations.dependents.before import LOST_AUTHORITY

pause_option = click.option(
    "--pause", is_flag=True, help="Stop while both authorities are valid, so that clients can get the new one."
)


def paused_lines(cluster: Cluster, command: str) -> list[str]:
    return [
        "",
        "The rotation is paused. The old certificates and passwords are still in use.",
        f"Give this file, which has both authorities, to all clients: {ClusterState(cluster.state_dir).authorities}",
        "",
        f"Next: mesosctl {command} --accept {LOST_AUTHORITY}",
    ]
