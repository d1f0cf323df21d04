"""The operations behind `mesosctl stop-cluster` and `mesosctl restart`."""

import secrets
from collections.abc import Sequence
from dataclasses import dataclass

from mesosctl.errors import UsageError
from mesosctl.facts.extras import ALL_SKIPPABLE, Skippable
from mesosctl.model import Host
from mesosctl.operations.base import Impact, Operation, Outcome, Plan, StepsOperation, plan_steps
from mesosctl.operations.context import ClusterReader, ClusterWriter
from mesosctl.operations.hosts import while_stopped
from mesosctl.operations.parts import services
from mesosctl.support.text import host_list
from mesosctl.tasks.component import Component


@dataclass(frozen=True, slots=True, kw_only=True)
class StopPlan(Plan):
    """The plan to stop the services, with the consequences that the operator is shown first."""

    outages: Sequence[str]
    """A sentence for each thing that stops working at once."""
    deadlines: Sequence[str]
    """A sentence for each time limit. If the services stay stopped for longer than a limit, tasks are killed."""


class StopCluster(Operation[StopPlan, Outcome]):
    """Stops the cluster's services on the selected hosts."""

    action = "stop-cluster"

    def list_unused_facts(self, context: ClusterReader) -> frozenset[Skippable]:
        return ALL_SKIPPABLE

    def plan(self, context: ClusterReader) -> StopPlan:
        cluster, hosts = context.cluster, context.limit.hosts
        deadlines = while_stopped.describe_deadlines(cluster, hosts, context.facts)
        effect_on_tasks = "Tasks will end unless they are back in time." if deadlines else "Tasks will keep running."
        plan = plan_steps(
            context, services.make_stop_steps(), f"Stop these services of {cluster.name}? {effect_on_tasks}"
        )
        return StopPlan(
            **plan.fields(), outages=list(while_stopped.describe_outages(cluster, hosts)), deadlines=deadlines
        )

    def impact(self, plan: StopPlan, context: ClusterReader) -> Impact:
        # Marathon may be stopped afterwards, so the apps cannot be checked.
        return Impact(checks_apps_afterwards=False)

    def apply(self, plan: StopPlan, context: ClusterWriter) -> Outcome:
        return Outcome(report=context.apply_steps(plan.steps, diff=context.diff, release_locks=True))


def make_restart_operation(component: Component, selected: Sequence[Host]) -> StepsOperation:
    """Return the operation that restarts a service. Raises UsageError if no selected host runs the service."""
    hosts = [host.name for host in selected if host.has(component.role)]
    if not hosts:
        raise UsageError(f"no selected host runs {component.service}")
    restart_id = secrets.token_hex(4)
    return StepsOperation(
        action=f"restart {component.service}",
        steps=[services.make_restart_step(component, restart_id)],
        question=f"Restart {component.service} on {host_list(hosts, 60)}?",
    )
