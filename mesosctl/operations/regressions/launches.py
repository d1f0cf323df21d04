"""Tests the agents by way of the leading master: whether they are offered, start a task, and keep their tasks.

The requests go through an SSH tunnel to the leader's host, so they need no login to an agent.
"""

from collections.abc import Mapping, Sequence
from concurrent.futures import ThreadPoolExecutor
from contextlib import closing, suppress
from dataclasses import field
from functools import partial

from mesosctl.clients import endpoints
from mesosctl.clients.master import Agent, LastStatus, Master
from mesosctl.clients.scheduler import TransientFramework
from mesosctl.errors import MesosctlError
from mesosctl.inspection.probes import agent_probes, probe_tasks
from mesosctl.inspection.probes.probe_route import SshRoute
from mesosctl.model import Cluster, Host, Role
from mesosctl.operations.regressions.baseline import Ability, Faults, Kind
from mesosctl.support.frozen import frozen

_DOCKER_DOWN = "mesosctl.docker"
"""The attribute that the bundled master adds to the offers of an agent that cannot reach Docker."""
_UNAUTHORIZED = "REASON_TASK_UNAUTHORIZED"
"""The test task has the operator's principal, so its refusal says nothing about Marathon's tasks."""


@frozen(kw_only=True)
class LaunchResult:
    """What one short-lived framework has seen. Agents are given by the names of their hosts."""

    offered: frozenset[str] = frozenset()
    offer_faults: Faults = field(default_factory=dict)
    """For each ability that concerns offers and whose state is known, its fault or ""."""
    host: str = ""
    """The agent that got the test task, or "" if none did."""
    failure: str = ""
    """Why the task did not start on `host`, or why no agent got it. It is "" if the task started."""
    has_answer: bool = True
    """False if the master could not be asked."""


def try_launch(
    cluster: Cluster,
    leader: Host,
    marathon_flags: Mapping[str, str],
    candidates: Sequence[Host],
    awaited: Sequence[Host],
) -> LaunchResult:
    """Start a test task on the first of the `candidates` that has room, and wait for offers of the `awaited` agents."""
    urls = [endpoints.build_service_url(cluster, leader, Role.MASTER)]
    info = agent_probes.build_framework_info(cluster, marathon_flags)
    try:
        with closing(SshRoute(cluster)) as route, ThreadPoolExecutor() as pool:
            connect = partial(agent_probes.connect_over, route, cluster)
            master = Master(connect, urls)
            agents = master.agents()
            idle_ids = {agent.id for agent in agents if agent_probes.should_be_offered(agent)}
            hosts = {host.name: host for host in (*candidates, *awaited)}
            tasks = {name: agent_probes.prepare_task(cluster, host, agents) for name, host in hosts.items()}
            awaited_ids = {tasks[host.name].agent_id for host in awaited} & idle_ids

            usable = [tasks[host.name] for host in candidates if tasks[host.name].pending]
            task = max(usable, key=lambda task: task.agent_id in idle_ids, default=None)
            with TransientFramework(connect, urls, info) as framework:
                offers = probe_tasks.launch(framework, {task.agent_id: task} if task else {}, pool, awaited_ids)
                if task:
                    probe_tasks.watch_for_exit(framework, task)

            # Another framework may have taken the resources meanwhile.
            if missing_ids := awaited_ids - offers.keys():
                missing_ids &= {agent.id for agent in master.agents() if agent_probes.should_be_offered(agent)}
    except MesosctlError as error:
        return LaunchResult(failure=error.what, has_answer=False)

    faults = {Ability(Role.MARATHON, Kind.OFFERS): _check_accepted_roles(marathon_flags, agents)}
    for name, each in tasks.items():
        if offer := offers.get(each.agent_id):
            lacks_docker = any(attribute["name"] == _DOCKER_DOWN for attribute in offer.get("attributes", ()))
            faults[Ability(Role.AGENT, Kind.OFFERS, name)] = ""
            faults[Ability(Role.AGENT, Kind.OFFERS_DOCKER, name)] = "cannot reach Docker" if lacks_docker else ""
        elif each.agent_id in missing_ids:
            faults[Ability(Role.AGENT, Kind.OFFERS, name)] = "has room, but the master does not offer it"

    return LaunchResult(
        offered=frozenset(name for name in tasks if tasks[name].agent_id in offers),
        offer_faults=faults,
        host=task.host.name if task and task.port and task.reason != _UNAUTHORIZED else "",
        failure=(task.failure or task.skipped) if task else "the selected agents are full, drained, or run only Docker",
    )


def _check_accepted_roles(marathon_flags: Mapping[str, str], agents: Sequence[Agent]) -> str:
    """Return why Marathon would decline every offer, including the one that the test task gets, or "".

    The test app would show this too, but it is left out if Marathon has no apps, or keeps its settings.
    """
    accepted = marathon_flags.get("default_accepted_resource_roles") or "*"
    available = {"*"}.union(*(agent.reserved for agent in agents))
    if available.isdisjoint(role.strip() for role in accepted.split(",")):
        return f"accepts only resources that are reserved for {accepted}, and no agent has any"
    return ""


def find_dead_agents(cluster: Cluster, leader: Host, agents: Sequence[Host]) -> set[str]:
    """Return the agents whose port accepts no connection from the leader's host. If that host fails, return none."""
    names = {(host.address, cluster.mesos.agent.port): host.name for host in agents}
    with closing(SshRoute(cluster)) as route, suppress(MesosctlError):
        return {names[target] for target in route.try_connections(leader, list(names))}
    return set()


def fetch_last_statuses(cluster: Cluster, leader: Host) -> dict[str, LastStatus]:
    """Return the last status of each task by its id. Raises MesosctlError if the master does not answer."""
    urls = [endpoints.build_service_url(cluster, leader, Role.MASTER)]
    with closing(SshRoute(cluster)) as route:
        return Master(partial(agent_probes.connect_over, route, cluster), urls).fetch_last_statuses()
