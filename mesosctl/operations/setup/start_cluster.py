"""Implements `mesosctl start-cluster`, which starts the services that `bootstrap` has installed on the hosts."""

from collections.abc import Collection, Sequence
from dataclasses import replace
from functools import partial

from mesosctl.engine.step import Step
from mesosctl.facts import Facts
from mesosctl.facts.extras import ALL_SKIPPABLE, Skippable
from mesosctl.model import Cluster, Host
from mesosctl.model.report import HostFailure
from mesosctl.operations.base import Operation, Outcome, Plan, plan_steps
from mesosctl.operations.context import ClusterReader, ClusterWriter
from mesosctl.operations.parts.services import find_not_installed, make_start_steps, outline_resources
from mesosctl.operations.preconditions import require_no_disaster
from mesosctl.operations.setup import first_container
from mesosctl.resources.types import Resource
from mesosctl.tasks import Effect, Stage, resources_of
from mesosctl.tasks.mesos import quotas
from mesosctl.tasks.safety_checks import authority

_QUOTAS = Stage("quotas", quotas.TITLE, ("quotas",))


class StartCluster(Operation[Plan, Outcome]):
    """The operation that starts the installed services. It installs nothing.

    If one of a host's services is not installed, the host is marked as failed only at the end. The host's other
    services are therefore still started.
    """

    action = "start-cluster"

    def list_unused_facts(self, context: ClusterReader) -> frozenset[Skippable]:
        return ALL_SKIPPABLE

    def plan(self, context: ClusterReader) -> Plan:
        """Plan the steps that start the services. Hosts with outdated secrets are skipped."""
        # These hosts still have certificates from before the CA was replaced, for example because a VM was reverted to
        # a snapshot. Their services would never become ready.
        outdated_hosts = authority.find_hosts_behind(context.cluster, context.facts)
        steps = make_start_steps()
        had_frameworks = any(quotas.ROLES_FILE in facts.ownership.paths for facts in context.facts.values())
        if context.cluster.frameworks or had_frameworks:
            # The limits must be in force before the agents offer anything.
            position = next(index for index, step in enumerate(steps) if step.stage.name == "masters")
            steps.insert(position + 1, Step(_QUOTAS, partial(resources_of, _QUOTAS), Effect.START))
        return plan_steps(context, [_skip_hosts(step, outdated_hosts) for step in steps], question="")

    def check(self, plan: Plan, context: ClusterReader) -> None:
        # If all hosts are selected, refuse to start a cluster whose ZooKeeper has lost its data or its quorum.
        if context.selects_all_hosts:
            require_no_disaster(context)

    def apply(self, plan: Plan, context: ClusterWriter) -> Outcome:
        """Start the services. Then mark a host as failed if it has outdated secrets, or lacks one of its services.

        A first start that has succeeded so far ends with a test container.
        """
        untested_agent = first_container.choose_untested_agent(context)
        report = context.apply_steps(plan.steps, release_locks=True)
        outdated_hosts = authority.find_hosts_behind(context.cluster, context.facts)

        for host in context.limit.hosts:
            if report.interrupted or report.hosts[host.name].failure:
                continue
            if host.name in outdated_hosts:
                report.hosts[host.name].failure = HostFailure(
                    cause=authority.RETIRED_SECRETS,
                    message=f"nothing was started: {authority.HOST_BEHIND_MESSAGE}",
                    fix="`mesosctl bootstrap` gives it the current ones; then run this again",
                )
                continue

            facts = context.facts[host.name]
            # Collect the files and services that the host should have, to find the services that are not installed.
            declared = [
                item for step in plan.steps for item in outline_resources(step.stage, context.cluster, host, facts)
            ]
            if names := find_not_installed(declared, facts):
                report.hosts[host.name].failure = HostFailure(
                    cause="not-installed",
                    message=f"{', '.join(names)} {'was' if len(names) == 1 else 'were'} not started",
                    fix="start-cluster installs nothing: run `mesosctl bootstrap` first",
                )

        if untested_agent and not report.failed:
            first_container.run_test(context, untested_agent, report.hosts[untested_agent.name])
        return Outcome(report=report)


def _skip_hosts(step: Step, names: Collection[str]) -> Step:
    """Return a step that does nothing on the hosts with these names."""

    def resources(cluster: Cluster, host: Host, facts: Facts) -> Sequence[Resource]:
        return [] if host.name in names else step.resources(cluster, host, facts)

    return replace(step, resources=resources)
