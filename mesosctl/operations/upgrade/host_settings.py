"""Plans the part of an upgrade that waits for `upgrade --finalize`, because a rollback could not undo it.

That is whatever else `bootstrap` of the new release would change, such as the proxy's files, Docker and monitoring.
Nothing here may refuse to finalize, because several other refusals name that command as the way out.
"""

from collections.abc import Sequence
from dataclasses import dataclass, replace
from functools import partial

from mesosctl import tasks
from mesosctl.engine.step import Step
from mesosctl.errors import MesosctlError
from mesosctl.facts import Facts
from mesosctl.model import Cluster, Host
from mesosctl.model.old_defaults import list_later_changes
from mesosctl.model.report import Action, Report, Status
from mesosctl.operations import membership, proxy_gate, settings_edit, workflow
from mesosctl.operations.agents import agent_changes
from mesosctl.operations.base import PlannedRun
from mesosctl.operations.context import ClusterReader
from mesosctl.operations.upgrade import steps as upgrade
from mesosctl.operations.upgrade.package_versions import SOFTWARE
from mesosctl.problems.refusals import SafetyRefusal, refuse
from mesosctl.resources.types import Resource, concerns_foreign_service
from mesosctl.support.text import host_list
from mesosctl.tasks import components
from mesosctl.tasks.docker import containers, restart
from mesosctl.tasks.selinux import describe_mode_change


@dataclass(frozen=True, slots=True, kw_only=True)
class HostSettings:
    steps: Sequence[Step] = ()
    """The steps that update the settings. There are none if nothing can or must be changed."""
    left_to_bootstrap: Sequence[str] = ()
    """A description of each change that the steps omit, with the reason."""


def plan_update(context: ClusterReader) -> HostSettings:
    """Return the steps that leave the selected hosts with a clean `plan`, as far as they stop no task."""
    try:
        return _plan_or_raise(context)
    except SafetyRefusal as error:
        return _leave_everything("; ".join(map(str, error.refusals)))
    except MesosctlError as error:
        return _leave_everything(error.what)


def _plan_or_raise(context: ClusterReader) -> HostSettings:
    steps = workflow.build_bootstrap_steps(context.limit)
    report = _make_dry_run(context, steps)
    if report.failures.keys() - context.unreachable.keys():
        return _leave_everything(f"`mesosctl plan` fails on {host_list(list(report.failures), 60)}")
    if not report.count(Status.PENDING):
        return HostSettings()
    if _has_other_changes(context):
        return _leave_everything("the inventory or mesosctl has changed since the hosts were set up or upgraded")

    run = PlannedRun(context, steps)
    # The refusal `old-defaults` has asked for these lines as a part of the upgrade.
    requested = tuple(old.key for old in list_later_changes())
    refuse(settings_edit.find_refusals(settings_edit.find_changes(run), context, requested=requested))
    refuse(membership.find_refusals(context, (), configures=True))
    refuse(agent_changes.find_agent_refusals(context))
    proxy_gate.check_changed_proxy_settings(context)
    return HostSettings(
        steps=[replace(step, resources=partial(_list_harmless_resources, step)) for step in steps],
        left_to_bootstrap=_describe_omissions(context, report),
    )


def _leave_everything(reason: str) -> HostSettings:
    return HostSettings(left_to_bootstrap=[f"the hosts' settings, because {reason}"])


def _make_dry_run(context: ClusterReader, steps: Sequence[Step]) -> Report:
    report = context.dry_run_steps(steps)
    if report.interrupted:
        raise KeyboardInterrupt
    return report


def _has_other_changes(context: ClusterReader) -> bool:
    """Return whether `bootstrap` would make a change that the upgrade cannot have left over."""
    cluster = context.cluster
    if upgrade.list_irreversible_changes(cluster, context.facts):
        return True
    if any(proxy.configured for proxy in proxy_gate.find_previous_proxies(context)):
        return True

    for name, facts in context.facts.items():
        services = {component.service for component in components.list_components(cluster.host(name))}
        if not services <= facts.enabled or describe_mode_change(cluster, facts):
            return True

    # `upgrade` has applied these stages. A difference in them is a further upgrade, which needs its own canary.
    stages = (SOFTWARE, tasks.get_stage("configure"), *upgrade.SERVICE_STAGES)
    steps = [Step(stage, partial(tasks.resources_of, stage)) for stage in stages]
    return bool(upgrade.find_hosts_to_upgrade(_make_dry_run(context, steps)))


def _loses_containers_at_restart(cluster: Cluster, host: Host, facts: Facts) -> bool:
    """Return whether a restart of Docker would stop the host's containers or units, or end their tasks."""
    engine = facts.docker_engine
    if not engine.running:
        return False
    return containers.has_tasks_that_fail_on_restart(cluster, host) or bool(
        engine.dependent_units or restart.explain_unavailable_live_restore(engine)
    )


def _list_harmless_resources(step: Step, cluster: Cluster, host: Host, facts: Facts) -> Sequence[Resource]:
    """Return a step's resources. Where Docker must not restart, omit that restart and the files that call for it."""
    resources = step.resources(cluster, host, facts)
    if not _loses_containers_at_restart(cluster, host, facts):
        return resources
    docker = facts.docker_engine.service
    return [item for item in resources if docker not in item.notify and not concerns_foreign_service(item)]


def _describe_omissions(context: ClusterReader, dry_run: Report) -> list[str]:
    """Describe the pending changes that `_list_harmless_resources` omits. Hosts with the same changes share a line."""
    cluster = context.cluster
    hosts_by_change: dict[str, list[str]] = {}
    for host in context.limit.hosts:
        facts = context.facts.get(host.name)
        if not facts or not _loses_containers_at_restart(cluster, host, facts):
            continue

        docker = facts.docker_engine.service
        results = (result for stage in dry_run.hosts[host.name].stages for result in stage.results)
        pending = {result.resource: result for result in results if result.status is Status.PENDING}
        restarts = any(result.subject == docker and Action.RESTART in result.actions for result in pending.values())

        declared = (
            item for name in ("proxy", "docker") for item in tasks.resources_of_component(name, cluster, host, facts)
        )
        causes = [item.id for item in declared if docker in item.notify and item.id in pending]
        if causes or restarts:
            hosts_by_change.setdefault(", ".join(causes) or "Docker's new settings", []).append(host.name)

    return [
        f"{change} on {host_list(names, 60)}, because Docker must restart for it, which would stop tasks or units there"
        for change, names in hosts_by_change.items()
    ]
