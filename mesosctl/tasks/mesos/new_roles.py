"""Limits the roles of new `frameworks` before the masters restart and admit them. `quotas.py` explains the whole."""

from mesosctl.facts import Facts
from mesosctl.model import Cluster, Host, Role
from mesosctl.resources.types import Command, FileReverted, Resource
from mesosctl.tasks.mesos.quotas import ROLES_FILE, build_script

TITLE = "Roles of new frameworks"


def resources(cluster: Cluster, host: Host, facts: Facts) -> list[Resource]:
    """Return the command that adds new roles to `ROLES_FILE`, and limits them if the host's master leads."""
    if not host.has(Role.MASTER):
        return [FileReverted(path=ROLES_FILE)] if ROLES_FILE in facts.ownership.paths else []
    if not (cluster.frameworks or ROLES_FILE in facts.ownership.paths):
        return []

    script = build_script(cluster, host)
    return [
        Command(
            name=f"roles in {ROLES_FILE}",
            check=f'{script}\n[ -z "$(list_new_roles)" ]',
            apply=f"{script}\nadd_new_roles",
            revert_if=f"[ -e {ROLES_FILE} ]",
            revert=f"{script}\nstore_roles ''",
        )
    ]
