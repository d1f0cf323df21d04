"""Changes Marathon's principal in a running cluster of Apache Mesos, while its tasks keep running.

The principal is the name under which a framework authenticates to the masters. Apache's masters refuse a framework that
subscribes again with another principal. The leading master learns the old principal from Marathon itself or, after a
restart, from the agents that run Marathon's tasks. So the Marathons and the agents are stopped, and the leading master
is restarted. Marathon then registers before the agents do, and the agents take over its new principal.
"""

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
"""The stage that sets up Marathon. The principal is changed just before this stage."""
AUTO_START_SECONDS = 300
"""After how many seconds a stopped agent starts by itself, in case mesosctl dies.

This time is well within the 15 minutes that executors wait for their agent before they kill their tasks.
"""
AUTO_START_FILE = "/run/mesosctl-agent-away"
"""The file that exists on an agent's host while that automatic start is pending."""


def needs_change(run: ApplyingRun, cluster: Cluster) -> bool:
    """Whether the principal has to be changed.

    That is the case if Marathon has run with a principal that differs from the inventory's, or if the leading master
    still knows Marathon by such a principal.
    """
    is_master_running = any(MASTER.service in facts.running for facts in run.facts.values())
    if is_master_running and principal.find_former_principal(cluster, run.facts) is not None:
        return True

    # Make a dry run of the command that makes a master forget the old principal. The command is reported as pending
    # only on a master that still knows the old principal.
    results: list[Result] = []

    def check_master(host: Host) -> None:
        forget_command = principal.build_forget_command(cluster, host, run.facts[host.name])
        results.extend(run.dry_run(host, [forget_command]).results.values())

    run.on_hosts(STAGE, [host for host in run.alive if host.has(Role.MASTER)], check_master, shown=False)
    return any(result.status is Status.PENDING for result in results)


def announce_change(run: ApplyingRun, cluster: Cluster) -> None:
    """Add to the report of a dry run what the change of the principal will do."""
    new_principal = principal.get_declared_principal(cluster) or "none"
    text = (
        f"becomes {new_principal}: Marathons and agents will stop, the leading master will "
        "restart, and all will start again. Tasks will keep running"
    )
    for host in run.alive:
        if host.has(Role.MARATHON):
            result = Result(resource="Marathon's principal", status=Status.PENDING, message=text)
            run.stage_report(host, STAGE).results.append(result)


def change_principal(run: ApplyingRun, cluster: Cluster) -> None:
    """Restart the services in the order that lets Marathon register with its new principal.

    All master, agent and Marathon hosts must take part in the run. An agent that kept running would tell the masters
    the old principal. So if a host is missing, nothing is changed, and the Marathon hosts are marked as failed.
    """
    alive = {host.name for host in run.alive}
    involved = (host for host in cluster.hosts if host.roles & {Role.MASTER, Role.AGENT, Role.MARATHON})
    missing = [host.name for host in involved if host.name not in alive]
    if missing:
        for host in run.alive:
            if host.has(Role.MARATHON):
                run.fail(host, STAGE, _make_held_back_failure(missing))
        return

    def resources_to_start(stage: str, host: Host) -> list[Resource]:
        return list(services.make_starting_step(tasks.get_stage(stage)).resources(cluster, host, run.facts[host.name]))

    # Stop the Marathons and the agents, so that none of them can tell a master the old principal.
    stop_marathon = services.make_stop_step(MARATHON).resources
    stops = {
        host.name: [*stop_marathon(cluster, host, run.facts[host.name]), *_resources_to_stop_agent(run, cluster, host)]
        for host in run.alive
    }
    _apply_resources(run, stops)

    # Make the leading master forget the old principal. Every master gets the command, but only a master that knows the
    # old principal restarts.
    masters = [host for host in run.alive if host.has(Role.MASTER)]
    master_restarts = {
        host.name: [
            principal.build_forget_command(cluster, host, run.facts[host.name]),
            *resources_to_start(MASTER.stage, host),
        ]
        for host in masters
    }
    _apply_resources(run, master_restarts)

    # Start the Marathons, and wait until one has registered with its new principal.
    marathons = [host for host in run.alive if host.has(Role.MARATHON)]
    _apply_resources(run, {host.name: resources_to_start(MARATHON.stage, host) for host in marathons})
    _apply_resources(run, {host.name: [principal.build_registration_wait(cluster, host)] for host in masters})

    # Only now may the agents return.
    agents = [host for host in run.alive if host.has(Role.AGENT)]
    _apply_resources(run, {host.name: [_CANCEL_AUTO_START, *resources_to_start(AGENT.stage, host)] for host in agents})


def _make_held_back_failure(missing: Sequence[str]) -> HostFailure:
    return HostFailure(
        cause="held-back",
        message="Marathon keeps its principal, because the principal must change on all hosts at once, and "
        f"{', '.join(missing)} is missing",
        fix="fix what failed, then run this again for all hosts",
    )


def _apply_resources(run: ApplyingRun, resources: Mapping[str, Sequence[Resource]]) -> None:
    StageRun(run=run, name=STAGE, resources=resources, mode=APPLY, is_last=False).apply()


def _resources_to_stop_agent(run: ApplyingRun, cluster: Cluster, host: Host) -> list[Resource]:
    """Return the commands that stop the host's agent, and that start it again after `AUTO_START_SECONDS`.

    Each stop command gets a prefix with two steps. First, the shell writes its own PID (`$$`) to `AUTO_START_FILE`.
    Second, it starts a detached background process, and passes the same PID to that process as `$0`.

    The background process sleeps. If the file then still contains that PID, the process deletes the file and starts the
    agent. So the agent returns even if mesosctl dies, and deleting the file cancels the start.
    """
    facts = run.facts[host.name]
    start = f"systemctl start {AGENT.service}" if facts.init == "systemd" else f"/etc/init.d/{AGENT.service} start"
    # The script of the background process. Comparing the PIDs makes sure that a process left by an earlier attempt does
    # nothing.
    later = f'sleep {AUTO_START_SECONDS}; [ "$(cat {AUTO_START_FILE})" != $0 ] || {{ rm {AUTO_START_FILE}; {start}; }}'
    return [
        replace(
            item,
            apply=f"echo $$ >{AUTO_START_FILE}; setsid sh -c '{later}' $$ </dev/null >/dev/null 2>&1 &\n{item.apply}",
        )
        for item in services.make_stop_step(AGENT).resources(cluster, host, facts)
        if isinstance(item, Command)
    ]


_CANCEL_AUTO_START = Command(
    name=f"{AGENT.service} comes back", check=f"[ ! -e {AUTO_START_FILE} ]", apply=f"rm {AUTO_START_FILE}"
)
"""Cancels the automatic start of the agent."""
