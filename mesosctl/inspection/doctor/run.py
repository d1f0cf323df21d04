"""Runs `mesosctl doctor`: gathers the hosts' facts, queries the services, tests the agents, and lists the causes.

`examine` is the entry point. It starts with the causes from `causes.py`, and adds the causes that the other modules of
this package find.
"""

from collections.abc import Sequence
from dataclasses import dataclass, field, replace
from functools import partial

from mesosctl.engine.run import Run
from mesosctl.inspection import spread
from mesosctl.inspection.check import proxy
from mesosctl.inspection.check.all_checks import run_fault_checks
from mesosctl.inspection.check.deep_survey import gather_deeply
from mesosctl.inspection.doctor import (
    client_ways,
    container_starts,
    disconnected_frameworks,
    docker_restarts,
    empty_volumes,
    largest_volumes,
    lost_agents,
    overdue_backup,
    silent_faults,
    stale_users,
    stuck_apps,
    volume_findings,
    work_causes,
)
from mesosctl.inspection.doctor.causes import (
    EXPIRES_SOON_TITLE,
    diagnose,
    fetch_installed_certificates,
    find_faulty_hosts,
)
from mesosctl.inspection.doctor.client_ways import ClientProbeResults
from mesosctl.inspection.overload import OverloadedHost, find_overloaded
from mesosctl.inspection.probes.agent_probes import AgentProbe, ProbeVerdict, probe_agents
from mesosctl.inspection.proxy import proxy_causes, proxy_processes
from mesosctl.inspection.proxy.installed_password import borrow_password, describe_missing_password
from mesosctl.inspection.proxy.proxy_processes import OutdatedTask
from mesosctl.inspection.status import control_machine, disks
from mesosctl.inspection.status.status import ClusterStatus, gather_status, with_disasters
from mesosctl.model import Cluster, Role
from mesosctl.problems import Problem, Severity, merge_problems
from mesosctl.support.background import run_in_background
from mesosctl.tasks.common import agent_hostname
from mesosctl.tasks.mesos.agent import find_memory_warnings
from mesosctl.tasks.safety_checks import authority, identity, own_certificates, state_folder


@dataclass(frozen=True, slots=True)
class Examination:
    """Everything that `doctor` has found out, for printing."""

    status: ClusterStatus
    causes: tuple[Problem, ...]
    """Why the cluster is unhealthy. A cause that can lead to other causes is listed before them."""
    probes: tuple[AgentProbe, ...]
    """The result of launching a test task on each agent."""
    client_probes: ClientProbeResults = field(default_factory=ClientProbeResults)
    """The results of requesting apps by URL, DNS name and virtual IP."""
    old_proxy_tasks: Sequence[OutdatedTask] = ()
    """Tasks that still have old proxy settings.

    They do not make the cluster unhealthy, because such a task might not use the proxy at all.
    """
    warnings: Sequence[Problem] = ()
    """Problems that will become causes if nothing is done. The cluster still counts as healthy."""
    overloaded: Sequence[OverloadedHost] = ()
    """Hosts with a very high load, which can explain why a request has timed out.

    A high load is neither a cause nor a warning, because it may pass in a minute.
    """

    @property
    def healthy(self) -> bool:
        """Whether no cause was found, and `mesosctl status` has no complaint either."""
        return not self.causes and self.status.green


def examine(run: Run, *, probe: bool) -> Examination:
    """Examine a cluster, and return its status, the causes of its trouble, and warnings.

    `run` has the cluster, the SSH connections to its hosts, and the facts that are gathered from the hosts. With
    `probe`, this function also launches a test task on each agent, and requests the apps as a client would. Raises
    KeyboardInterrupt if the run is interrupted while the facts and the status are gathered.
    """
    borrow_password(run)
    gather_deeply(run, prerequisites=False)
    cluster = run.cluster
    why_proxy_untested = describe_missing_password(cluster.proxy)
    if not why_proxy_untested:
        proxy.gather_proxy_facts(run)
    certificates = fetch_installed_certificates(run)
    # `with_disasters` fills `status.disasters` if ZooKeeper has lost its data or its quorum.
    status = with_disasters(run, gather_status(run))
    if run.report.interrupted:
        raise KeyboardInterrupt

    # Look for mismatches, which are signs that this machine's inventory or secrets do not belong to these hosts. Other
    # commands refuse to run after a mismatch, hence the name `find_refusals`. If the inventory is wrong, every other
    # result would be misleading, so only the mismatches are reported.
    mismatches = identity.find_refusals(cluster, run.facts)
    if mismatches and control_machine.makes_status_misleading(mismatches[0]):
        mismatch_causes = tuple(map(_convert_mismatch_to_cause, mismatches))
        return Examination(ClusterStatus(hosts=()), mismatch_causes, probes=())

    failures = {name: host.failure for name, host in run.report.hosts.items() if host.failure}
    causes = diagnose(
        cluster, run.facts, run_fault_checks(cluster, run.facts, failures), status, certificates=certificates
    )
    # Ask the master for details about unreachable agents. Skip that after a mismatch, because the master may then
    # belong to another cluster.
    if not mismatches:
        causes = lost_agents.explain_lost_hosts(cluster, status, causes)
        causes = disconnected_frameworks.add_names(cluster, causes)

    # These faults leave an agent able to run a test task, so they are added to the causes only after the probes.
    silent_problems = [
        *silent_faults.probe_hosts(run, find_faulty_hosts(causes)),
        *silent_faults.find_stale_filters(cluster, run.facts),
    ]

    # These questions to Marathon and the master depend on nothing below, so their round trips overlap with the probes.
    volume_search = run_in_background(partial(volume_findings.examine_volumes, cluster, dict(run.facts), status))
    lost_volume_warnings = run_in_background(partial(empty_volumes.find_warnings, cluster, status))
    # Warn about apps that depend on a single host. That needs answers from Marathon and the master, and a complete list
    # of agents. So do it only if the status is "green", which means that `mesosctl status` finds nothing wrong.
    spread_warnings = run_in_background(partial(spread.find_warnings, cluster)) if status.green else None

    # Test the cluster from end to end. While the agents launch their test tasks, read the agents' proxy settings, and
    # request the apps by URL, DNS name and virtual IP, as a client would (`client_ways`).
    may_probe = probe and not mismatches and not status.disasters
    agent_probes = run_in_background(partial(_run_agent_probes, run, status, causes)) if may_probe else None
    agent_proxy_settings = proxy_processes.gather(run, with_tasks=True)
    client_results = client_ways.run_probes(run, find_faulty_hosts(causes)) if may_probe else ClientProbeResults()
    container_problems = container_starts.probe_engines(run) if may_probe else []
    probes = agent_probes.result() if agent_probes else []
    # The probes may find blocked ports that `diagnose` has reported too. Keep only the probes' more precise cause.
    causes = [cause for cause in causes if not work_causes.is_covered_by_probes(cause, cluster, run.facts, probes)]

    # Add the remaining causes. `status.unlisted` has a problem for registered agents that the inventory does not list.
    # Leave that problem out if some host has changed its address. That host's agent is still registered under the old
    # address, and would wrongly look unlisted.
    unlisted = () if any(cause.id == "address" for cause in causes) else status.unlisted
    causes = [
        *map(_convert_mismatch_to_cause, mismatches),
        *unlisted,
        *work_causes.find_expiring_ca(cluster, status),
        *causes,
        *(problem for problem in silent_problems if problem.severity is not Severity.WARNING),
    ]
    if not why_proxy_untested:
        causes += proxy_causes.find(run, agent_proxy_settings)
    causes += [
        *work_causes.summarize_failed_probes(probes),
        *work_causes.find_apps_awaiting_agents(cluster, status),
        *work_causes.find_failed_acme_orders(status),
    ]
    causes += client_results.find_causes(troubled_apps={app.id for app in status.troubled_apps})

    # Report stored data that a server could not use, faulty Docker engines, and agents that the master cannot reach.
    causes += work_causes.find_set_aside_items(status)
    causes += work_causes.find_stopped_docker_engines(cluster, run.facts, status)
    failed_starts = [problem for problem in container_problems if problem.severity is not Severity.WARNING]
    causes += failed_starts or work_causes.find_broken_runtimes(status.troubled_apps)
    if not status.disasters:
        causes += work_causes.find_cut_off_agents(status, _list_affected_hostnames(cluster, causes))

    # Report persistent volumes that belong to a former Marathon, so that no app instance will get them again.
    volumes = volume_search.result()
    causes += volumes.list_causes()
    # Report stuck apps only if nothing else is broken, because any other cause may be why the apps are stuck. A
    # certificate that expires soon has not broken anything yet.
    if all(cause.title == EXPIRES_SOON_TITLE for cause in causes):
        causes += stuck_apps.find_causes(cluster, run.facts, status)

    # A restart of Docker explains only the apps that it has stopped, so it must not hide the stuck apps above.
    causes += docker_restarts.find_causes(run.facts, status.troubled_apps)
    # Neither must a certificate that only browsers see.
    causes += work_causes.find_expiring_marathon_certificates(cluster, status)
    causes += merge_problems(stale_users.find_causes(cluster, run.facts))

    # Report apps that are kept stopped for a restore of their volumes, blocked jobs, and other clusters that use this
    # cluster's secrets.
    causes += work_causes.find_held_apps_and_jobs(status)
    causes += state_folder.find_clusters_sharing_secrets(cluster)

    # Add details to the causes, and collect the warnings.
    volume_lines = largest_volumes.describe_troubled_disks(run, status.hosts)
    causes = largest_volumes.add_to_problems(causes, volume_lines)
    warnings = largest_volumes.add_to_problems(disks.find_warnings(cluster, status.hosts), volume_lines)
    warnings += lost_volume_warnings.result()
    warnings += overdue_backup.find_warnings(run)
    if all(cause.id != "certificate" for cause in causes):
        warnings += own_certificates.find_warnings(cluster, run.facts)
    warnings += find_memory_warnings(status.hosts)
    warnings += proxy_causes.find_warnings(run.facts)
    warnings += silent_faults.find_warnings(cluster, run.facts)
    warnings += merge_problems(problem for problem in silent_problems if problem.severity is Severity.WARNING)
    warnings += [problem for problem in container_problems if problem.severity is Severity.WARNING]
    warnings += docker_restarts.find_warnings(run.facts, status.troubled_apps)
    if why_proxy_untested:
        fix = "set that variable or create that file, and run doctor again"
        warnings.append(Problem("proxy", (), why_proxy_untested, fix, title="the proxy was not tested"))
    if spread_warnings:
        warnings += spread_warnings.result()

    return Examination(
        status=status,
        causes=tuple(causes),
        probes=tuple(probes),
        client_probes=client_results,
        old_proxy_tasks=proxy_processes.find_tasks_with_old_proxy(cluster, agent_proxy_settings),
        warnings=[*warnings, *volumes.list_warnings()],
        overloaded=find_overloaded(run.facts),
    )


def _list_affected_hostnames(cluster: Cluster, causes: Sequence[Problem]) -> set[str]:
    """Return the names of the hosts that these causes affect, including the names under which their agents register."""
    names = {name for cause in causes for name in cause.hosts}
    return names | {agent_hostname(cluster, host) for host in cluster.hosts if host.name in names}


def _convert_mismatch_to_cause(mismatch: Problem) -> Problem:
    """Return a mismatch between this machine and the hosts as a cause, with `doctor`'s id and title."""
    if mismatch.id == authority.CLUSTER_SECRETS:
        return replace(mismatch, id="secrets", title="missing secrets")
    return replace(mismatch, id="identity", title="the inventory does not match the hosts")


def _run_agent_probes(run: Run, status: ClusterStatus, causes: Sequence[Problem]) -> list[AgentProbe]:
    """Launch a test task on the agents, and return a result for each agent.

    An agent whose host has a known fault is reported as not probed, because its probe would only time out.
    """
    faulty = find_faulty_hosts(causes)
    down = {host.host for host in status.hosts if host.failure}
    master_states = {host.host: host.standings.get(Role.MASTER) for host in status.hosts}
    # Do not try the masters whose status shows that they do not lead. Such a master may be frozen, and never answer.
    non_leaders = {name for name, master in master_states.items() if master and not master.state.leads}
    masters = [host for host in run.cluster.with_role(Role.MASTER) if host.name not in down | non_leaders]
    marathons = [host for host in run.cluster.with_role(Role.MARATHON) if host.name not in down]

    agents = [host for host in run.hosts if host.has(Role.AGENT)]
    probed = probe_agents(run.cluster, [host for host in agents if host.name not in faulty], masters, marathons)
    by_host = {probe.host: probe for probe in probed}
    return [
        by_host.get(host.name) or AgentProbe(host.name, ProbeVerdict.NOT_PROBED, "another problem must be fixed first")
        for host in agents
    ]
