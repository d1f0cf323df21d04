"""Gives the roles of the inventory's `frameworks` their limits and weights, through the leading master's API.

The masters store quotas and weights in their registry, together with those that operators have set for other roles.
Each master's host therefore lists the declared roles in `ROLES_FILE`. A role stays in that list until its limit has
been lifted, so the removal of a framework survives an interruption or a stopped cluster.

A new role gets its limit before the masters accept the framework's password (`new_roles.py`). An old role loses its
limit in the last stage, when they no longer do. `quotas.sh` has the shell functions.
"""

from mesosctl.facts import Facts
from mesosctl.model import Cluster, Host, Role
from mesosctl.resources.program import STATE_DIR, read_compact_script
from mesosctl.resources.types import Command, Resource
from mesosctl.tasks.mesos import service
from mesosctl.templates.filters import sh

TITLE = "Limits and weights of frameworks"
ROLES_FILE = f"{STATE_DIR}/framework-roles"


def resources(cluster: Cluster, host: Host, facts: Facts) -> list[Resource]:
    """Return the command that sets the declared limits and weights, and lifts those of removed frameworks."""
    if not (host.has(Role.MASTER) and (cluster.frameworks or ROLES_FILE in facts.ownership.paths)):
        return []
    script = build_script(cluster, host)
    return [Command(name="limits and weights", check=f"{script}\ncheck_roles", apply=f"{script}\napply_roles")]


def build_script(cluster: Cluster, host: Host) -> str:
    """Return `quotas.sh`, together with the variables and functions that it needs."""
    lines = []
    for framework in cluster.frameworks.values():
        limits = (f"{name}={_format_amount(amount)}" for name, amount in sorted(framework.limit.items()))
        lines.append(" ".join((framework.role, _format_amount(framework.weight or 1), *limits)))

    return "\n".join(
        (
            f"roles_file={ROLES_FILE} declared={sh(';'.join(lines))}",
            f"standing() {{ {service.build_leadership_query(cluster, host)}; }}",
            f"get_quotas() {{ {service.build_master_request(cluster, host, '/quota')}; }}",
            f"get_weights() {{ {service.build_master_request(cluster, host, '/weights')}; }}",
            f"post_call() {{ {service.build_master_request(cluster, host, '/api/v1', body_variable='CALL')}; }}",
            read_compact_script("tasks/mesos/quotas.sh"),
        )
    )


def _format_amount(amount: float) -> str:
    """Return a number with the precision of Mesos, in the form in which `quotas.sh` compares it."""
    return f"{amount:.3f}".rstrip("0").rstrip(".")
