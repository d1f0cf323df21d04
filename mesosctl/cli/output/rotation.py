"""The option `--pause` and its message, shared by `mesosctl secure --rotate` and `mesosctl recover secrets`.

Both commands replace the cluster's certificate authority (CA). With `--pause`, they stop while the old and the new CA
are both valid, so that the operator can give the new one to clients.
"""

import click

from mesosctl.model import Cluster
from mesosctl.model.state import ClusterState
from mesosctl.operations.dependents.before import LOST_AUTHORITY

pause_option = click.option(
    "--pause",
    is_flag=True,
    help="Pause the rotation while both the old and the new CA are valid, so that you can give the new CA "
    "certificate to clients.",
)


def format_pause_message(cluster: Cluster, command: str) -> list[str]:
    """Return the lines that explain the pause. `command` is the mesosctl command that continues the rotation."""
    return [
        "",
        "The rotation is paused. The old certificates and passwords are still in use.",
        f"Give this file, which has the old and the new CA, to all clients: "
        f"{ClusterState(cluster.state_dir).authorities}",
        "",
        f"Next: mesosctl {command} --accept {LOST_AUTHORITY}",
    ]
