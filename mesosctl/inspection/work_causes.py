"""The causes that show only in the cluster's work: in what Marathon says of apps, and in the probe of the agents.

An app that is itself at fault is only listed, and the cluster counts as healthy.
"""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Sequence

from mesosctl.app_diagnosis import AppDiagnosis
from mesosctl.inspection.agent_probes import AgentProbe, ProbeVerdict
from mesosctl.inspection.doctor import Cause
from mesosctl.inspection.status import ClusterStatus
from mesosctl.model import Cluster, Role
from mesosctl.model.expiry import AUTHORITY
from mesosctl.tasks import set_aside
from mesosctl.tasks.ingress import acme
from mesosctl.tasks.mesos.master import Masters
from mesosctl.tasks.refusal import SHOWN

_LACKS_AGENTS = ("resources", "ports", "constraint", "no-offers")
"""Causes of waiting that one more agent may remove."""


def drained(status: ClusterStatus) -> tuple[str, ...]:
    masters = status.healths.get("masters")
    return (*masters.drained, *masters.draining) if isinstance(masters, Masters) else ()


def of_apps(cluster: Cluster, status: ClusterStatus) -> Iterator[Cause]:
    """Agents that apps wait for, although nothing is wrong with their hosts."""
    agents = {name for host in cluster.with_role(Role.AGENT) for name in (host.name, host.address)}
    bound = [app for app in status.troubled if app.cause == "volume"]
    homeless = [app for app in status.troubled if app.cause in _LACKS_AGENTS]
    for host in sorted({host for app in bound for host in app.hosts}):
        apps = _evidence([app for app in bound if host in app.hosts])
        if host in drained(status):
            yield Cause("drained-volume", "a drained agent holds a volume", (host,), apps, f"mesosctl undrain {host}")
        elif host not in agents:
            fix = "add the host to the inventory again; or destroy the app and run it again, with an empty volume"
            yield Cause("lost-volume", "a volume is outside the cluster", (host,), apps, fix)
    if homeless and (hosts := drained(status)):
        fix = f"if the maintenance is over: {'; '.join(f'mesosctl undrain {host}' for host in hosts[:SHOWN])}"
        yield Cause("drained", "apps wait while an agent is drained", hosts, _evidence(homeless), fix)


def of_probes(probes: Iterable[AgentProbe]) -> Iterator[Cause]:
    """One cause for each way in which probes have failed."""
    failed: dict[ProbeVerdict, list[AgentProbe]] = {}
    for probe in probes:
        if probe.failed:
            failed.setdefault(probe.verdict, []).append(probe)
    for verdict, alike in failed.items():
        hosts = tuple(probe.host for probe in alike)
        what, fix = (
            "tasks' logs cannot be read",
            f"mesosctl logs mesos-agent --limit {','.join(hosts[:SHOWN])} shows why",
        )
        if verdict is ProbeVerdict.LAUNCH:
            what = "tasks cannot be launched"
        elif verdict is ProbeVerdict.PORT:
            what = "a firewall blocks the tasks' ports"
            fix = "open the agent's port range (by default 31000-32000) for Marathon's hosts, which check the tasks"
        yield Cause(verdict, what, hosts, "\n".join(f"{probe.host}: {probe.message}" for probe in alike[:SHOWN]), fix)


def of_authority(cluster: Cluster, status: ClusterStatus) -> Iterator[Cause]:
    for notice in status.expiry_notices(cluster):
        if notice.kind == AUTHORITY and notice.expired:
            yield Cause("authority", "expired certificate authority", notice.hosts, notice.message, notice.fix)


def of_acme(status: ClusterStatus) -> Iterator[Cause]:
    """Failed orders of certificates, one cause for each fix."""
    by_fix: dict[str, list[tuple[str, str]]] = {}
    for host in status.hosts:
        for problem in host.problems:
            if problem.cause == acme.CAUSE:
                by_fix.setdefault(problem.fix, []).append((host.host, problem.message))
    for fix, failures in by_fix.items():
        hosts = tuple(dict.fromkeys(host for host, _ in failures))
        evidence = "\n".join(f"{host}: {message}" for host, message in failures[:SHOWN])
        yield Cause(acme.CAUSE, "failed certificate orders", hosts, evidence, fix)


def of_set_aside(status: ClusterStatus) -> Iterator[Cause]:
    """Stored items that a server works without."""
    for host in status.hosts:
        for problem in host.problems:
            if problem.cause == set_aside.CAUSE:
                yield Cause(set_aside.CAUSE, "a stored item is set aside", (host.host,), problem.message, problem.fix)


def _evidence(apps: Sequence[AppDiagnosis]) -> str:
    more = [f"and {len(apps) - SHOWN} more"] if len(apps) > SHOWN else []
    return "\n".join([*(f"{app.id} is waiting: {app.message}" for app in apps[:SHOWN]), *more])
