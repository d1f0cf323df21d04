"""Finds apps whose instances all run on one host, although another host could run some of the instances.

If that single host fails, the whole app is down. `mesosctl doctor` shows this as a warning.
"""

from collections.abc import Iterable, Sequence
from contextlib import closing

from mesosctl.clients import requirements, workloads
from mesosctl.clients.apis import ClusterApis
from mesosctl.clients.master import Agent
from mesosctl.clients.placement import predict_fits
from mesosctl.clients.state import AppState
from mesosctl.errors import MesosctlError
from mesosctl.model import Cluster, Role
from mesosctl.problems import Problem, Severity
from mesosctl.support.text import MAX_LISTED_NAMES, host_list, join_first_lines

ONE_HOST = "one-host"
_CONSTRAINT = '["hostname", "GROUP_BY"]'


def find_warnings(cluster: Cluster) -> list[Problem]:
    """Ask Marathon and the leading master, and return a warning if any apps depend on a single host."""
    if len(cluster.with_role(Role.AGENT)) < 2 or not cluster.with_role(Role.MARATHON):
        return []

    try:
        with closing(ClusterApis(cluster, via_ssh=True)) as apis:
            apps, agents = workloads.read_states(apis.marathon), apis.master().agents()
    except MesosctlError:
        # `doctor` reports a server that does not answer as a separate problem.
        return []
    return check_single_host_apps(apps.values(), agents)


def check_single_host_apps(apps: Iterable[AppState], agents: Sequence[Agent]) -> list[Problem]:
    """Return one warning that covers all apps which could be spread over more hosts, or an empty list."""
    affected = [(app, others) for app in apps if (others := _find_other_suitable_hosts(app, agents))]
    if not affected:
        return []

    # `app.active` has the instances that run or are starting. They share a host, so the first instance gives its name.
    evidence = [
        f"{app.id} has all {len(app.active)} instances on {app.active[0].host}; {host_list(others, 40)} would suit it"
        for app, others in affected
    ]
    warning = Problem(
        ONE_HOST,
        tuple(sorted({app.active[0].host for app, _ in affected})),
        join_first_lines(evidence),
        "; ".join(dict.fromkeys(_suggest_fix(app) for app, _ in affected[:MAX_LISTED_NAMES])),
        title="apps that depend on a single host",
        apps=tuple(app.id for app, _ in affected),
        severity=Severity.WARNING,
    )
    return [warning]


def _find_other_suitable_hosts(app: AppState, agents: Sequence[Agent]) -> list[str]:
    """Return the other hosts that could run an instance of an app whose instances all share one host.

    The result is empty if the app already uses several hosts, or has only one instance. It is also empty during a
    deployment, because Marathon is then still placing the instances.
    """
    if len(app.active) < 2 or app.deployments or len({instance.host for instance in app.active}) > 1:
        return []
    current_agent = next((agent for agent in agents if app.active[0].is_on(agent)), None)
    if current_agent is None:
        return []

    usable = [agent for agent in agents if agent.connected and not agent.deactivated]
    others = [agent for agent in usable if agent.hostname != current_agent.hostname]
    # Apply the app's constraints as if one instance moved, and all others stayed where they are.
    staying = [current_agent] * (len(app.active) - 1)
    return [fit.agent.hostname for fit in predict_fits(app, others, staying) if fit.fits]


def _suggest_fix(app: AppState) -> str:
    """Return advice on how to spread an app. Marathon spreads instances when it starts them."""
    if app.is_resident:  # it has persistent volumes
        return f"instances stay with their volumes: the constraint {_CONSTRAINT} spreads only new ones"
    if any(rule.operator == "GROUP_BY" for rule in requirements.read_constraints(app.spec)):
        return f"mesosctl app restart {app.id}"
    # Apache Marathon spreads an app only if it has a constraint.
    return f"mesosctl app restart {app.id} (if it stays on one host, give it the constraint {_CONSTRAINT})"
