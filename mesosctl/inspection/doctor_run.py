"""All that `doctor` does: looks at the hosts, asks the services, and probes the agents."""

from __future__ import annotations

from collections.abc import Sequence
from contextlib import closing
from dataclasses import dataclass, field, replace

from mesosctl.clients import workloads
from mesosctl.clients.apis import ClusterApis
from mesosctl.clients.placement import is_crowded_out
from mesosctl.engine.run import Run
from mesosctl.errors import MesosctlError
from mesosctl.inspection import (
    client_ways,
    control_machine,
    disks,
    empty_volumes,
    largest_volumes,
    lost_agents,
    orphaned_volumes,
    spread,
    work_causes,
)
from mesosctl.inspection.agent_probes import AgentProbe, ProbeVerdict, probe_agents
from mesosctl.inspection.check import proxy
from mesosctl.inspection.check.all_checks import faults
from mesosctl.inspection.client_ways import ClientWays
from mesosctl.inspection.deep_survey import gather_deeply
from mesosctl.inspection.doctor import ENDS_SOON, diagnose, faulty_hosts, installed_certificates
from mesosctl.inspection.overload import OverloadedHost, find_overloaded
from mesosctl.inspection.proxy import proxy_causes, proxy_processes
from mesosctl.inspection.proxy.proxy_processes import OutdatedTask
from mesosctl.inspection.status import ClusterStatus, gather, with_disasters
from mesosctl.model import Cluster, Role
from mesosctl.problems import Problem
from mesosctl.tasks.common import agent_hostname
from mesosctl.tasks.safety_checks import authority, identity, state_folder


@dataclass(frozen=True, slots=True)
class Examination:
    status: ClusterStatus
    causes: tuple[Problem, ...]
    """Those that explain others come first."""
    probes: tuple[AgentProbe, ...]
    ways: ClientWays = field(default_factory=ClientWays)
    old_proxy_tasks: Sequence[OutdatedTask] = ()
    """They are no fault of the cluster, and may not use the proxy at all."""
    warnings: Sequence[Problem] = ()
    """What will become a cause if nothing is done. The cluster is still healthy."""
    overloaded: Sequence[OverloadedHost] = ()
    """Neither a cause nor a warning, because a load may pass in a minute. It can explain answers that came too late."""

    @property
    def healthy(self) -> bool:
        return not self.causes and self.status.green


def examine(run: Run, *, probe: bool) -> Examination:
    """Raises KeyboardInterrupt."""
    gather_deeply(run, prerequisites=False)
    cluster = run.cluster
    proxy.gather(run)
    certificates = installed_certificates(run)
    status = with_disasters(run, gather(run))
    if run.report.interrupted:
        raise KeyboardInterrupt
    own_faults = identity.refusals(cluster, run.facts)
    if own_faults and control_machine.misleads(own_faults[0]):
        return Examination(ClusterStatus(hosts=()), tuple(map(_cause, own_faults)), ())
    failures = {name: host.failure for name, host in run.report.hosts.items() if host.failure}
    causes = diagnose(cluster, run.facts, faults(cluster, run.facts, failures), status, certificates=certificates)
    if not own_faults:  # otherwise the master may be that of another cluster
        causes = lost_agents.explain(cluster, status, causes)
    may_probe = probe and not own_faults and not status.disasters
    probes = _probes(run, status, causes) if may_probe else []
    ways = client_ways.go(run, faulty_hosts(causes)) if may_probe else ClientWays()
    causes = [cause for cause in causes if not work_causes.repeats_probes(cause, cluster, run.facts, probes)]
    # A host that has moved is still registered at its former address.
    unlisted = () if any(cause.id == "address" for cause in causes) else status.unlisted
    causes = [*map(_cause, own_faults), *unlisted, *work_causes.of_authority(cluster, status), *causes]
    agents = proxy_processes.gather(run, with_tasks=True)
    causes += proxy_causes.find(run, agents)
    causes += [*work_causes.of_probes(probes), *work_causes.of_apps(cluster, status), *work_causes.of_acme(status)]
    causes += ways.causes(troubled_apps={app.id for app in status.troubled})
    causes += work_causes.of_set_aside(status)
    causes += work_causes.of_docker(cluster, run.facts, status)
    if not status.disasters:
        causes += work_causes.of_cut_off_agents(status, _hostnames(cluster, causes))
    orphans = orphaned_volumes.find(cluster, run.facts, status)
    causes += orphans.causes()
    if all(cause.title == ENDS_SOON for cause in causes):  # otherwise these may be mere symptoms
        causes += work_causes.of_stuck_apps(cluster, status, _crowded_out(cluster, status))
    causes += work_causes.of_standstills(status)
    causes += state_folder.twins(cluster)

    volume_lines = largest_volumes.find(run, status.hosts)
    causes = largest_volumes.add_to(causes, volume_lines)
    warnings = largest_volumes.add_to(disks.warnings(cluster, status.hosts), volume_lines)
    warnings += empty_volumes.find_warnings(cluster, status)
    if status.green:  # otherwise a server may not answer, and agents may be missing
        warnings += spread.warnings(cluster)
    return Examination(
        status,
        tuple(causes),
        tuple(probes),
        ways,
        proxy_processes.tasks_with_old_proxy(cluster, agents),
        [*warnings, *orphans.warnings()],
        find_overloaded(run.facts),
    )


def _crowded_out(cluster: Cluster, status: ClusterStatus) -> set[str]:
    """The apps that wait for resources which other tasks have. Marathon sees only offers, so the master is asked."""
    waiting = {app.id for app in status.troubled if app.cause == "resources"}
    if not waiting:
        return set()
    try:
        with closing(ClusterApis(cluster, via_ssh=True)) as apis:
            current, agents = workloads.read(apis.marathon), apis.master().agents()
    except MesosctlError:
        return set()  # they are still listed as waiting
    return {id for id in waiting & current.keys() if is_crowded_out(current[id], agents)}


def _hostnames(cluster: Cluster, causes: Sequence[Problem]) -> set[str]:
    """The hosts of these causes, also by the names under which their agents register."""
    names = {name for cause in causes for name in cause.hosts}
    return names | {agent_hostname(cluster, host) for host in cluster.hosts if host.name in names}


def _cause(refusal: Problem) -> Problem:
    if refusal.id == authority.CLUSTER_SECRETS:
        return replace(refusal, id="secrets", title="missing secrets")
    return replace(refusal, id="identity", title="the inventory does not match the hosts")


def _probes(run: Run, status: ClusterStatus, causes: Sequence[Problem]) -> list[AgentProbe]:
    """Agents whose host has a known fault are left out: their probe would only wait, and then repeat it."""
    faulty = faulty_hosts(causes)
    down = {host.host for host in status.hosts if host.failure}
    standings = {host.host: host.standings.get(Role.MASTER) for host in status.hosts}
    # A master that does not lead, or may be frozen, is not asked.
    idle = {name for name, standing in standings.items() if standing and not standing.state.leads}
    masters = [host for host in run.cluster.with_role(Role.MASTER) if host.name not in down | idle]
    marathons = [host for host in run.cluster.with_role(Role.MARATHON) if host.name not in down]
    agents = [host for host in run.hosts if host.has(Role.AGENT)]
    probed = probe_agents(run.cluster, [host for host in agents if host.name not in faulty], masters, marathons)
    by_host = {probe.host: probe for probe in probed}
    return [
        by_host.get(host.name) or AgentProbe(host.name, ProbeVerdict.NOT_PROBED, "another problem must be fixed first")
        for host in agents
    ]
