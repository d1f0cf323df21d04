"""Questions to Apache's masters, which keep Marathon's principal for as long as they know its framework."""

from __future__ import annotations

import json
from collections.abc import Mapping

from mesosctl.facts import Facts
from mesosctl.model import Cluster, Host, Role
from mesosctl.resources.types import Command
from mesosctl.tasks.marathon.flags import marathon_flags
from mesosctl.tasks.marathon.service import framework
from mesosctl.tasks.mesos import service as mesos_service
from mesosctl.templates.filters import sh

FLAG = "mesos_authentication_principal"
WAIT = 120
"""Seconds until Marathon is registered."""
_FRAMEWORKS = (
    r"""sed -e 's/"completed_frameworks"/\n&/' -e 's/{"id":"/\n&/g' | """
    """sed '/^"completed_frameworks"/,$d' | grep '"failover_timeout"'"""
)
"""A line for each framework of an answer to `/frameworks`, without its tasks."""


def declared(cluster: Cluster) -> str:
    """The principal of the cluster's Marathons, "" for none."""
    hosts = cluster.with_role(Role.MARATHON)
    return marathon_flags(cluster, hosts[0]).get(FLAG, "") if hosts else ""


def former(cluster: Cluster, facts: Mapping[str, Facts]) -> str | None:
    """The principal of a Marathon that has run with another than the declared one ("" for none); None if none has."""
    marathons = (facts[host.name].mesos.marathon for host in cluster.with_role(Role.MARATHON) if host.name in facts)
    principals = {marathon.flags.get(FLAG, "") for marathon in marathons if marathon and marathon.started}
    return min(principals - {declared(cluster)}, default=None)


def forgotten(cluster: Cluster, host: Host, facts: Facts) -> Command:
    """The host's master does not know Marathon by another principal alone.

    Only the leading master knows frameworks, and it forgets them when it restarts. Another Marathon, run by this one,
    may have its name.
    """
    return Command(
        name=f"removal of Marathon's old principal from {mesos_service.MASTER}",
        check=f"""_known=$({_marathons(cluster, host)})
[ -z "$_known" ] || printf '%s\\n' "$_known" | {_by_principal(cluster)} >/dev/null""",
        apply=f"control {facts.init} restart {mesos_service.MASTER}",
    )


def registered(cluster: Cluster, host: Host) -> Command:
    """The host's master follows another one, or Marathon is registered with it."""
    follows = f'[ "$({mesos_service.standing(cluster, host)})" = follower ]'
    check = f"""{follows} || {_marathons(cluster, host)} | {_by_principal(cluster)} | grep -q '"connected":true'"""
    return Command(
        name="Marathon is registered",
        check=check,
        apply=f"for _ in $(seq {WAIT}); do ! {{ {check}; }} || exit 0; sleep 1; done; exit 1",
    )


def _marathons(cluster: Cluster, host: Host) -> str:
    name = f'"name":{json.dumps(framework(cluster))}'
    return f"{mesos_service.frameworks(cluster, host)} | {_FRAMEWORKS} | grep -F {sh(name)}"


def _by_principal(cluster: Cluster) -> str:
    """A filter for frameworks that have the declared principal."""
    if principal := declared(cluster):
        wanted = f'"principal":{json.dumps(principal)}'
        return f"grep -F {sh(wanted)}"
    return """grep -v '"principal":"'"""
