"""Improves the advice of `mesosctl doctor` for an agent that neither this machine nor the master can reach.

If only SSH fails, the fault may lie in the network between this machine and the host. If the master has lost the agent
too, the host itself is down or cut off. The operator then needs to know how to continue without the host, especially if
apps have persistent volumes on that host.
"""

from collections.abc import Collection, Iterable, Sequence
from contextlib import closing, suppress
from dataclasses import replace

from mesosctl.clients.apis import ClusterApis
from mesosctl.clients.master import Agent, AgentRoster, is_agent_of_host
from mesosctl.clients.residents import Residents, select_bound_to
from mesosctl.errors import MesosctlError
from mesosctl.inspection.status.status import ClusterStatus
from mesosctl.model import Cluster, Host, Role
from mesosctl.problems import Problem
from mesosctl.shared.marathon_model.answers.residents import Resident
from mesosctl.support.text import list_some, printable
from mesosctl.tasks.common import agent_hostname
from mesosctl.tasks.marathon.component import MarathonHealth
from mesosctl.tasks.mesos.master import MastersHealth

_NO_ANSWER = ("unreachable", "timeout")
"""The kinds of SSH failure that occur when a host is switched off.

A refused connection and a failed login are not listed, because they show that something has answered.
"""


def format_restore_command(apps: Iterable[str], *, are_held: bool = False) -> str:
    """Return the command that restores apps from a backup on other hosts, in place of their lost volumes."""
    options = " ".join(f"--app {printable(app)}" for app in apps)
    return f"mesosctl restore FILE {options}" + ("" if are_held else " --replace-volume --accept lost-volumes")


def explain_lost_hosts(cluster: Cluster, status: ClusterStatus, causes: Sequence[Problem]) -> list[Problem]:
    """Return the causes, with better evidence and advice for the hosts that neither SSH nor the master can reach.

    Each such host gets a cause of its own. The causes are returned unchanged if the master cannot be asked.
    """
    silent = {host.host for host in status.hosts if host.failure and host.failure.cause in _NO_ANSWER}
    agents = [host for host in cluster.with_role(Role.AGENT) if host.name in silent]
    masters = status.healths.get("masters")
    has_leading_master = isinstance(masters, MastersHealth) and bool(masters.leaders)
    if not agents or status.disasters or not has_leading_master:
        return list(causes)

    try:
        with closing(ClusterApis(cluster, via_ssh=True)) as apis:
            roster = apis.master().roster()
            residents = _list_residents(cluster, status, apis)
    except MesosctlError:
        return list(causes)  # nothing is known about the master's view

    fixes = {}
    for host in agents:
        hostnames = {*host.aliases, agent_hostname(cluster, host)}
        # The apps with volumes on the host, or None if Marathon could not be asked.
        apps = None
        if residents is not None:
            apps = sorted({resident.app for resident in select_bound_to(residents, hostnames)})
        if _is_lost(host, hostnames, roster, has_volumes=bool(apps)):
            fixes[host.name] = _format_advice(host.name, apps)

    explained = []
    for cause in causes:
        lost = [name for name in cause.hosts if cause.id == "ssh" and name in fixes]
        for name in lost:
            evidence = f"{cause.text}\nthe master has lost its agent too, so the host is probably down or cut off"
            explained.append(replace(cause, hosts=(name,), text=evidence, fix=fixes[name]))

        # One cause can cover several hosts, such as all hosts behind one bastion, and the master may have lost only
        # some of them. Keep the original cause for the remaining hosts. Also keep a cause that names no hosts at all.
        others = tuple(name for name in cause.hosts if name not in lost)
        if others or not lost:
            explained.append(replace(cause, hosts=others))
    return explained


def _list_residents(cluster: Cluster, status: ClusterStatus, apis: ClusterApis) -> Sequence[Resident] | None:
    """Return the app instances that have persistent volumes, or None if Marathon cannot be asked."""
    if not cluster.with_role(Role.MARATHON):
        return ()

    marathons = status.healths.get("marathon")
    if isinstance(marathons, MarathonHealth) and marathons.leaders:
        with suppress(MesosctlError):
            return Residents(apis.marathon).list()
    return None


def _is_lost(host: Host, hostnames: Collection[str], roster: AgentRoster, *, has_volumes: bool) -> bool:
    """Whether the host's agent was once connected to the master, and is not connected now.

    `roster` is the master's list of all agents that it knows. The agent was once connected if it is on that list, or if
    apps have volumes on the host. A host that has never joined is not lost, because its address in the inventory may
    simply be wrong.
    """

    def select_own(agents: Iterable[Agent]) -> list[Agent]:
        return [agent for agent in agents if is_agent_of_host(agent, host) or agent.hostname in hostnames]

    # A drained (deactivated) agent always has `connected` false, even if it is reachable. So it never counts as lost.
    if any(agent.connected or agent.deactivated for agent in select_own(roster.registered)):
        return False
    return has_volumes or bool(select_own([*roster.registered, *roster.recovering, *roster.unreachable]))


def _format_advice(host: str, apps: Sequence[str] | None) -> str:
    """Return the advice for a lost host. `apps` are the apps with volumes on it, or None if that is unknown."""
    opening = "start the host, or repair its network. If it is permanently lost, switch it off"
    remove = f"mesosctl remove {host} --force"
    if apps is None:
        return f"{opening} and run `{remove}`. Then restore from a backup any app that had a volume on it"
    if not apps:
        return f"{opening} and run `{remove}`"
    return (
        f"{opening} and run `{remove}`. Then restore the apps that had volumes on it "
        f"({list_some(apps, 'in all')}) from a backup: `{format_restore_command(apps, are_held=True)}`"
    )
