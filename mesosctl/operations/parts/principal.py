"""Gives Marathon another principal in a running cluster of Apache Mesos, while its tasks keep running.

Apache's masters refuse a framework that subscribes again with another principal. The leading one knows it from Marathon
itself or, after a restart, from the agents that run Marathon's tasks. So Marathons and agents stop, the leading master
restarts, and Marathon registers before the agents do, which take over its new principal.
"""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from dataclasses import replace

from mesosctl import tasks
from mesosctl.engine.run import ApplyingRun
from mesosctl.engine.stage import StageRun
from mesosctl.model import Cluster, Host, Role
from mesosctl.model.report import HostFailure, Result, Status
from mesosctl.operations.parts import services
from mesosctl.resources.program import APPLY
from mesosctl.resources.types import Command, Resource
from mesosctl.tasks.marathon import principal
from mesosctl.tasks.marathon.component import COMPONENT as MARATHON
from mesosctl.tasks.mesos.agent import COMPONENT as AGENT
from mesosctl.tasks.mesos.master import COMPONENT as MASTER

STAGE = MARATHON.stage
"""The stage that this precedes."""
ABSENCE = 300
"""Seconds until an agent starts by itself, should the run end in between: executors wait for it for 15 minutes."""
AWAY = "/run/mesosctl-agent-away"


def is_due(run: ApplyingRun, cluster: Cluster) -> bool:
    """Whether Marathon has run with another principal than the declared one, or the leading master still has that."""
    runs = any(MASTER.service in facts.running for facts in run.facts.values())
    if runs and principal.former(cluster, run.facts) is not None:
        return True
    results: list[Result] = []

    def look(host: Host) -> None:
        known = principal.forgotten(cluster, host, run.facts[host.name])
        results.extend(run.dry_run(host, [known]).results.values())

    run.on_hosts(STAGE, [host for host in run.alive if host.has(Role.MASTER)], look, shown=False)
    return any(result.status is Status.PENDING for result in results)


def announce(run: ApplyingRun, cluster: Cluster) -> None:
    """Report in a dry run what will happen."""
    text = (
        f"becomes {principal.declared(cluster) or 'none'}: Marathons and agents will stop, the leading master will "
        "restart, and all will start again. Tasks will keep running"
    )
    for host in run.alive:
        if host.has(Role.MARATHON):
            result = Result(resource="Marathon's principal", status=Status.PENDING, message=text)
            run.stage_report(host, STAGE).results.append(result)


def change(run: ApplyingRun, cluster: Cluster) -> None:
    """Let Marathon register again.

    The Marathons stay as they are if a host is missing: its agent would tell the masters of the former principal.
    """
    alive = {host.name for host in run.alive}
    missing = [host.name for host in cluster.hosts if host.name not in alive and _takes_part(host)]
    if missing:
        for host in run.alive:
            if host.has(Role.MARATHON):
                run.fail(host, STAGE, _held_back(missing))
        return

    def started(stage: str, host: Host) -> list[Resource]:
        return list(services.started(tasks.stage(stage)).resources(cluster, host, run.facts[host.name]))

    _take(run, {host.name: [*_stopped(run, cluster, host), *_away(run, cluster, host)] for host in run.alive})
    masters = [host for host in run.alive if host.has(Role.MASTER)]
    _take(
        run,
        {
            host.name: [principal.forgotten(cluster, host, run.facts[host.name]), *started(MASTER.stage, host)]
            for host in masters
        },
    )
    _take(run, {host.name: started(MARATHON.stage, host) for host in run.alive if host.has(Role.MARATHON)})
    _take(run, {host.name: [principal.registered(cluster, host)] for host in masters})
    _take(run, {host.name: [_BACK, *started(AGENT.stage, host)] for host in run.alive if host.has(Role.AGENT)})


def _takes_part(host: Host) -> bool:
    return any(host.has(role) for role in (Role.MASTER, Role.AGENT, Role.MARATHON))


def _held_back(missing: Sequence[str]) -> HostFailure:
    return HostFailure(
        cause="held-back",
        message=f"Marathon keeps its principal: that changes on all hosts at once, and {', '.join(missing)} is missing",
        fix="fix what failed, then run this again for all hosts",
    )


def _take(run: ApplyingRun, resources: Mapping[str, Sequence[Resource]]) -> None:
    StageRun(run=run, name=STAGE, resources=resources, mode=APPLY, is_last=False).apply()


def _stopped(run: ApplyingRun, cluster: Cluster, host: Host) -> Sequence[Resource]:
    return services.stop_step(MARATHON).resources(cluster, host, run.facts[host.name])


def _away(run: ApplyingRun, cluster: Cluster, host: Host) -> list[Resource]:
    """The agent stops, and comes back in time whatever becomes of this run."""
    facts = run.facts[host.name]
    start = f"systemctl start {AGENT.service}" if facts.init == "systemd" else f"/etc/init.d/{AGENT.service} start"
    later = f'sleep {ABSENCE}; [ "$(cat {AWAY})" != $0 ] || {{ rm {AWAY}; {start}; }}'
    return [
        replace(item, apply=f"echo $$ >{AWAY}; setsid sh -c '{later}' $$ </dev/null >/dev/null 2>&1 &\n{item.apply}")
        for item in services.stop_step(AGENT).resources(cluster, host, facts)
        if isinstance(item, Command)
    ]


_BACK = Command(name=f"{AGENT.service} comes back", check=f"[ ! -e {AWAY} ]", apply=f"rm {AWAY}")
