"""The file in which hosts remember the time of the last complete backup, if the inventory sets `backups.every`.

`backup` writes it, and `doctor` and the node exporter read it. The newest copy counts, so a host may be lost or miss a
backup. Times come from the hosts' clocks, so that a control machine with a wrong clock cannot silence the alert.
"""

from mesosctl.model import Cluster, Host, Role
from mesosctl.model.host import SERVER_ROLES
from mesosctl.resources.types import Command
from mesosctl.tasks.monitoring.programs import TEXTFILES

PATH = f"{TEXTFILES}/backup.prom"
WRITE_SCRIPT = (
    f'umask 022 && mkdir -p {TEXTFILES} && echo "mesosctl_backup_timestamp_seconds $(date +%s)" >{PATH}.new && '
    f"sync {PATH}.new && mv {PATH}.new {PATH}"
)
READ_SCRIPT = f'tell now "$(date +%s)"\nif [ -f {PATH} ] && read -r _name _time <{PATH}; then tell made "$_time"; fi\n'
REMOVAL = Command(
    name="time of the last backup",
    check=f"[ -e {PATH} ]",
    apply="false",  # only `reset` uses this resource
    revert=f"rm -f {PATH} {PATH}.new && rmdir --ignore-fail-on-non-empty {TEXTFILES}",
)


def list_keepers(cluster: Cluster) -> list[Host]:
    return [host for host in cluster.hosts if host.roles & {*SERVER_ROLES, Role.MONITORING}]
