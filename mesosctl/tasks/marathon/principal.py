"""Helps to change Marathon's principal, the name with which it authenticates to the Mesos masters.

The masters of Apache Mesos remember a framework's principal for as long as they know the framework, and refuse the
framework under any other principal. This module detects a change of Marathon's principal, and builds two commands. The
first makes a master forget the old principal, and the second waits for Marathon to register again.
`operations/parts/principal.py` runs them in the right order.
"""

import json
from collections.abc import Mapping

from mesosctl.facts import Facts
from mesosctl.model import Cluster, Host, Role
from mesosctl.resources.types import Command
from mesosctl.tasks.marathon.flags import build_marathon_flags
from mesosctl.tasks.marathon.service import get_framework_name
from mesosctl.tasks.mesos import service as mesos_service
from mesosctl.templates.filters import sh

PRINCIPAL_FLAG = "mesos_authentication_principal"
REGISTRATION_TIMEOUT = 120
"""How many seconds to wait for Marathon to register."""
_ONE_LINE_PER_FRAMEWORK = (
    r"""sed -e 's/"completed_frameworks"/\n&/' -e 's/{"id":"/\n&/g' | """
    """sed '/^"completed_frameworks"/,$d' | grep '"failover_timeout"'"""
)
"""A shell filter that turns a master's response to `/frameworks` into one line per framework, without its tasks.

The first `sed` starts a new line at each JSON object with an id. The second `sed` drops the completed frameworks.
`grep` then drops the lines of tasks, because only a framework has a `failover_timeout`.
"""


def get_declared_principal(cluster: Cluster) -> str:
    """Return the principal that the inventory gives to Marathon, or "" if it gives none."""
    hosts = cluster.with_role(Role.MARATHON)
    return build_marathon_flags(cluster, hosts[0]).get(PRINCIPAL_FLAG, "") if hosts else ""


def find_former_principal(cluster: Cluster, facts: Mapping[str, Facts]) -> str | None:
    """Return the principal that a Marathon was started with, if it differs from the inventory's principal.

    The result is "" if that Marathon was started without a principal. The result is None if every started Marathon has
    the inventory's principal.
    """
    marathons = (facts[host.name].mesos.marathon for host in cluster.with_role(Role.MARATHON) if host.name in facts)
    principals = {marathon.flags.get(PRINCIPAL_FLAG, "") for marathon in marathons if marathon and marathon.started}
    former_principals = principals - {get_declared_principal(cluster)}
    return min(former_principals, default=None)


def build_forget_command(cluster: Cluster, host: Host, facts: Facts) -> Command:
    """Return the command that restarts the host's master, if that master knows Marathon only under an old principal.

    Only the leading master knows the frameworks, and it forgets them when it restarts.

    Several frameworks may have Marathon's name, because a second Marathon can run as an app of the first. So no restart
    is needed if any of those frameworks has the inventory's principal.
    """
    # The check passes if the master lists no framework with Marathon's name, or if a listed framework has the
    # inventory's principal.
    return Command(
        name=f"removal of Marathon's old principal from {mesos_service.MASTER}",
        check=f"""_known=$({_build_framework_query(cluster, host)})
[ -z "$_known" ] || printf '%s\\n' "$_known" | {_build_principal_filter(cluster)} >/dev/null""",
        apply=f"control {facts.init} restart {mesos_service.MASTER}",
    )


def build_registration_wait(cluster: Cluster, host: Host) -> Command:
    """Return the command that waits until Marathon is registered with the host's master under the new principal.

    The command succeeds at once on a master that is not the leader.
    """
    is_follower = f'[ "$({mesos_service.build_leadership_query(cluster, host)})" = follower ]'
    framework_query = _build_framework_query(cluster, host)
    check = f"""{is_follower} || {framework_query} | {_build_principal_filter(cluster)} | grep -q '"connected":true'"""
    # `apply` repeats the check once a second. It exits with 0 as soon as the check passes, and with 1 after the
    # timeout.
    return Command(
        name="Marathon is registered",
        check=check,
        apply=f"for _ in $(seq {REGISTRATION_TIMEOUT}); do ! {{ {check}; }} || exit 0; sleep 1; done; exit 1",
    )


def _build_framework_query(cluster: Cluster, host: Host) -> str:
    """Return a shell command that prints a line for each framework with Marathon's name on the host's master."""
    name = f'"name":{json.dumps(get_framework_name(cluster))}'
    return f"{mesos_service.build_frameworks_query(cluster, host)} | {_ONE_LINE_PER_FRAMEWORK} | grep -F {sh(name)}"


def _build_principal_filter(cluster: Cluster) -> str:
    """Return a shell filter that keeps the lines of frameworks with the inventory's principal.

    If the inventory gives no principal, the filter keeps the frameworks that have no principal.
    """
    if principal := get_declared_principal(cluster):
        json_field = f'"principal":{json.dumps(principal)}'
        return f"grep -F {sh(json_field)}"
    return """grep -v '"principal":"'"""
