"""Lets a rollback finish although some services were down before it began.

- A service that crashes or has failed is started in the previous version, which may well repair it.
- A stopped service stays stopped, unless it is a ZooKeeper server or a master (a *voter*) that the quorum needs.
- If such a service fails to start, the rollback continues without it.
- If the quorum needs voters that the rollback cannot start, the rollback is refused.
"""

from collections.abc import Collection, Mapping, Sequence
from dataclasses import replace
from functools import partial

from mesosctl.engine.step import Step
from mesosctl.facts import Facts
from mesosctl.model import Cluster, Host
from mesosctl.model.report import Action, Report, Status
from mesosctl.operations.context import ClusterReader, ClusterWriter
from mesosctl.operations.upgrade.steps import find_services_meant_to_run
from mesosctl.operations.upgrade.voters import HostService, add_server_statuses, find_active, find_down, list_voters
from mesosctl.problems import Problem
from mesosctl.problems.refusals import refuse
from mesosctl.resources.types import Resource, Service
from mesosctl.tasks.components import COMPONENTS
from mesosctl.tasks.status import HostStatus


def find_dispensable(statuses: Mapping[str, HostStatus]) -> set[HostService]:
    """Return the services that are down, except those that an earlier attempt at the rollback may have broken.

    If the previous version does not start, each repetition would otherwise take down one more server.
    """
    restored = [host for host in statuses.values() if host.release == host.former_release]
    running = find_services_meant_to_run(restored)
    tried = {(host.host, name) for host in restored for name in host.awaiting_restart if name in running[host.host]}
    return find_down(statuses) - tried


def choose_voters_to_start(
    context: ClusterReader, steps: Sequence[Step], statuses: Mapping[str, HostStatus]
) -> set[HostService]:
    """Return the voters on the selected hosts that are down, but needed. Raise RefusedError if they are too few."""
    statuses = add_server_statuses(context, statuses)
    groups = list_voters(context.cluster, statuses)
    if all(voters.working == voters.names for voters in groups):
        return set()

    dry_run = context.dry_run_steps(steps)
    if dry_run.interrupted:
        raise KeyboardInterrupt
    running = find_services_meant_to_run(list(statuses.values()))
    active = find_active(statuses)
    selected = {host.name for host in context.limit.hosts if host.name in statuses}

    needed: set[HostService] = set()
    for voters in groups:
        service, restarted = voters.component.service, voters.find_affected(dry_run, {Action.RESTART})
        dependents = {later.service for later in COMPONENTS[COMPONENTS.index(voters.component) :]}
        if voters.are_enough(voters.working, restarted) or not any(running[name] & dependents for name in selected):
            continue

        # Without a quorum, an intact voter does not work either, but joins as soon as the others are back.
        waiting = {name for name in voters.names if not voters.has_quorum and (name, service) in active}
        absent = voters.names - voters.working - waiting - selected
        if not voters.are_enough(voters.names - absent, restarted):
            what = f"{service} is down or cannot be reached, and the rollback needs it for the quorum"
            fix = "bring it back first (`mesosctl doctor` shows the cause). If --limit leaves it out, include it"
            refuse([Problem(id="no-spare-voter", hosts=tuple(sorted(absent)), text=what, fix=fix)])
        needed |= {(name, service) for name in (voters.names - voters.working) & selected}
    return needed


def apply_steps(
    context: ClusterWriter, steps: Sequence[Step], dispensable: Collection[HostService]
) -> tuple[Report, bool]:
    """Apply the steps, and go on if only `dispensable` services fail. Also return whether all hosts have finished."""
    report = attempt = context.apply_steps(steps, diff=context.diff, release_locks=not dispensable)
    given_up: set[HostService] = set()
    while True:
        failed = {(name, result.subject) for name, result in attempt.results() if result.status is Status.FAILED}
        if attempt.interrupted or not failed or not failed <= set(dispensable) - given_up:
            return report, not attempt.failed

        given_up |= failed
        context.events.say("\nThe services that have failed were down before the rollback; continuing without them")
        unfinished = [context.cluster.host(name) for name in attempt.failures]
        for name in attempt.failures.keys() - {name for name, _ in given_up}:
            report.hosts[name].failure = None

        remaining = [replace(step, resources=partial(_leave_alone, given_up, step)) for step in steps]
        attempt = context.on(*unfinished).apply_steps(remaining, diff=context.diff)
        report.add(attempt)


def _leave_alone(
    services: Collection[HostService], step: Step, cluster: Cluster, host: Host, facts: Facts
) -> list[Resource]:
    """Return a step's resources, with these services neither started nor waited for, like stopped ones."""
    return [
        replace(item, start=False, restart=False)
        if isinstance(item, Service) and (host.name, item.name) in services
        else item
        for item in step.resources(cluster, host, facts)
    ]
