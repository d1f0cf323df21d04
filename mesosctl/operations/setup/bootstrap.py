"""`bootstrap`: takes the selected hosts through all stages of the install guide."""

from __future__ import annotations

from dataclasses import dataclass, replace

from mesosctl.facts import Facts
from mesosctl.inspection import disasters
from mesosctl.model import Cluster, Host, Role
from mesosctl.operations import hooks, workflow
from mesosctl.operations.access import agent_logins
from mesosctl.operations.agents import agent_changes
from mesosctl.operations.base import Operation, Plan, planned, with_dry_run
from mesosctl.operations.context import Context, expect
from mesosctl.operations.parts import key_files
from mesosctl.operations.parts.package_removals import SOFTWARE
from mesosctl.operations.preconditions import data_intact
from mesosctl.operations.refusals import refuse
from mesosctl.operations.setup import proxy
from mesosctl.operations.upgrade import canary, implicit
from mesosctl.operations.upgrade import steps as upgrade
from mesosctl.problems import Problem
from mesosctl.resources.program import APPLY, Mode
from mesosctl.support.text import host_list
from mesosctl.tasks.common import agent_hostname
from mesosctl.tasks.firewall import open_cluster
from mesosctl.tasks.network.hosts_file import has_line
from mesosctl.tasks.safety_checks import authority, edition, state_folder


@dataclass(frozen=True, slots=True, kw_only=True)
class BootstrapPlan(Plan):
    upgrade: implicit.ImplicitUpgrade | None = None
    """None if the hosts keep their versions."""
    exposure: str = ""
    """Who will be able to run commands as root, if new hosts are set up without passwords."""
    lost_data: Problem | None = None
    """What is left to repair afterwards, if the servers were reinstalled."""


@dataclass
class Bootstrap(Operation[BootstrapPlan, canary.Upgraded]):
    action: str = "bootstrap"
    use_canary: bool = True
    preflight: bool = False
    """Whether new hosts must pass the preflight checks."""
    may_shrink = True
    shows_left_out = True

    def plan(self, context: Context) -> BootstrapPlan:
        plan = planned(context, workflow.steps_for(context.limit), "Make these changes?")
        return BootstrapPlan(**plan.fields(), lost_data=_unmentioned_loss(context))

    def check(self, plan: BootstrapPlan, context: Context) -> None:
        data_intact(context)
        if self.preflight:
            from mesosctl.operations.setup.preflight import (
                new_hosts_are_fit,  # slow to import
            )

            new_hosts_are_fit(context)
        only_configures = hooks.CONFIGURE in (context.limit.stages or ()) and not _installs(context)
        if only_configures and implicit.is_possible(context):
            refuse(agent_changes.refusals_before_upgrade(context), context.accepted)
        _refuse_edition_ahead_of_upgrade(context)
        if any("proxy" in step.stage.components for step in plan.steps):
            proxy.review(context, overrides=context.preview)

    def preview(self, plan: BootstrapPlan, context: Context) -> BootstrapPlan:
        plan = replace(plan, exposure=exposure(context))
        if masters := _masters_to_tell(context):
            names = host_list([host.name for host in masters], 60)
            context.events.say(
                f"The masters outside --limit ({names}) will get the new agents' logins, without a restart."
            )
        _warn_of_unknown_names(context)
        if loss := plan.lost_data:
            context.events.warn(f"warning: {loss.text}. bootstrap will not bring back the apps' definitions")
        if key_files.is_borrowed(context.cluster):
            context.events.warn("note: this machine's SSH key came with an import. To get its own: mesosctl keys push")
        for problem in (*authority.postponed(context.cluster, context.facts), *state_folder.twins(context.cluster)):
            context.events.warn(f"warning: {problem}; {problem.fix}")
        if not (_installs(context) and implicit.is_possible(context)):
            return super().preview(plan, context)
        tried = with_dry_run(plan)
        assert tried.report
        if tried.pending and (new_version := implicit.planned(context, tried.report, use_canary=self.use_canary)):
            refuse(edition.with_upgrade(context.cluster, context.facts), context.accepted)
            return replace(tried, upgrade=new_version)
        # A dry run that nobody asked for is not shown, and does not stand in for the run.
        return tried if context.preview or tried.report.interrupted else plan

    def apply(self, plan: BootstrapPlan, context: Context) -> canary.Upgraded:
        if masters := _masters_to_tell(context):
            told = context.on(*masters).execute([agent_logins.step(context.cluster)], APPLY, final=True)
            expect(told, "then run this again")
        selected = (context.facts.get(host.name) for host in context.limit.hosts)
        resumes = context.limit.stages is None and any(facts and facts.upgrading for facts in selected)
        if not (plan.upgrade or resumes):
            report = context.execute(plan.steps, Mode(write=True, diff=context.diff), final=True)
            proxy.explain_failures(context, report)
            proxy.name_outdated_apps(context)
            return canary.Upgraded(report=report)
        steps = [upgrade.keep_step({}), *plan.steps] if plan.upgrade else plan.steps
        before, canaries = (plan.upgrade.before, plan.upgrade.canaries) if plan.upgrade else ({}, ())
        if plan.upgrade and plan.upgrade.finalizes_earlier:
            canary.finalize_earlier(context)
        upgraded = canary.roll_out(context, before, canaries, steps, implicit=True)
        proxy.name_outdated_apps(context)
        return upgraded


def _refuse_edition_ahead_of_upgrade(context: Context) -> None:
    """A run with --limit would record the edition, and leave the upgrade of the other hosts for later."""
    is_limited = not context.is_whole or context.limit.stages is not None
    refusals = edition.with_upgrade(context.cluster, context.facts)
    # With a bundle, only a dry run knows whether the hosts have its runtime.
    if refusals and is_limited and not context.source and implicit.is_possible(context.on(*context.cluster.hosts)):
        refuse(refusals, context.accepted)


def exposure(context: Context) -> str:
    """The warning for new hosts without passwords; "" if there are none."""
    facts = context.facts
    selected = [host.name for host in context.limit.hosts if host.roles and host.name in facts]
    if all(facts[name].enabled for name in selected):
        return ""

    is_taken_over = any(problem.id == "mesos-foreign" for problem in context.accepted.problems)
    is_new = not is_taken_over and not any(of_host.enabled for of_host in facts.values())
    return open_cluster.warning(context.cluster, is_new=is_new)


def _unmentioned_loss(context: Context) -> Problem | None:
    """A loss of ZooKeeper's data other than those that `check` refuses until the operator accepts them."""
    loss = disasters.lost_with_servers(context.cluster, context.facts)
    return loss if loss and not disasters.lost_data(context.cluster, context.facts) else None


def _masters_to_tell(context: Context) -> list[Host]:
    stages = context.limit.stages
    return agent_logins.masters_to_tell(context) if stages is None or hooks.CONFIGURE in stages else []


def _warn_of_unknown_names(context: Context) -> None:
    """An agent registers under its name, which only the hosts of this run get in /etc/hosts."""
    cluster, facts = context.cluster, context.facts
    selected = facts.keys() & {host.name for host in context.limit.hosts}
    is_joining = any(facts[name].enabled for name in facts.keys() - selected)
    agents = (host for host in cluster.with_role(Role.AGENT) if host.name in selected)
    new = [host.name for host in agents if _registers_under_a_new_name(cluster, host, facts[host.name])]
    if cluster.hosts_file and is_joining and new:
        context.events.warn(
            f"warning: the hosts outside --limit do not get {host_list(new, 60)} in /etc/hosts. Health checks, the "
            "ingress and VIPs may not reach tasks there until you run: mesosctl bootstrap --limit prepare"
        )


def _registers_under_a_new_name(cluster: Cluster, host: Host, facts: Facts) -> bool:
    """Whether its agent is new, or a copy of another that is still configured with that one's name."""
    needs_resolving = agent_hostname(cluster, host) == host.name and has_line(host)
    return needs_resolving and facts.mesos.agent_hostname != host.name


def _installs(context: Context) -> bool:
    return context.limit.stages is None or SOFTWARE.name in context.limit.stages
