"""The gate that every run of steps passes: it gathers the facts that their checks need, and judges them."""

from __future__ import annotations

import operator
from collections.abc import Sequence
from typing import TYPE_CHECKING

from mesosctl.engine.claim_conflicts import with_occupants
from mesosctl.engine.run import Run
from mesosctl.engine.step import Step
from mesosctl.facts.extras import Extra
from mesosctl.inventory.resolve import resolve_cluster
from mesosctl.model import Host
from mesosctl.operations import hooks
from mesosctl.operations.parts import package_removals
from mesosctl.operations.refusals import refuse
from mesosctl.problems import Problem
from mesosctl.problems.accepted import Accepted
from mesosctl.support.frozen import frozen
from mesosctl.tasks import Effect, safety_checks
from mesosctl.tasks.safety_checks.check import SafetyCheck, SurveyedRun

if TYPE_CHECKING:
    from mesosctl.operations.bundles.offline import BundleSource


@frozen(kw_only=True)
class GateVerdict:
    """What the checks have found. An operation's check, its dry run and its first run usually ask the same."""

    inputs: Sequence[object]
    """The immutable objects that it follows from."""
    survey: SurveyedRun
    problems: Sequence[Problem]

    def follows_from(self, inputs: Sequence[object]) -> bool:
        return len(inputs) == len(self.inputs) and all(map(operator.is_, inputs, self.inputs))


def checks_of(steps: Sequence[Step], *, revert: bool) -> list[SafetyCheck]:
    return safety_checks.protecting(
        {(name, Effect.REMOVE if revert else step.effect) for step in steps for name in step.stage.components}
    )


def admit(
    run: Run,
    steps: Sequence[Step],
    *,
    revert: bool,
    servers: Sequence[Host],
    accepted: Accepted,
    source: BundleSource | None,
    earlier: GateVerdict | None,
) -> GateVerdict:
    """Raise RefusedError unless the run's hosts may take these steps.

    `servers` are those outside the run. No host is asked for anything that the operation's survey still has, and
    the checks do not run again on the very facts of an `earlier` verdict.
    """
    checks = checks_of(steps, revert=revert)
    needs = {extra for check in checks for extra in check.needs}
    run.gather()
    if source and not revert:
        source.gather_packages(run, steps)
    if Extra.PACKAGES in needs:
        run.gather_extra(Extra.PACKAGES, package_removals.with_packages)
    if Extra.OCCUPANTS in needs:
        run.gather_extra(Extra.OCCUPANTS, with_occupants)
    outside = run.facts_of(servers)
    facts = {host.name: run.facts[host.name] for host in run.alive}
    changes_members = hooks.changes_members(run, steps)
    inputs = (run.cluster, *checks, *run.hosts, *facts.values(), changes_members, *outside.values())
    if earlier and earlier.follows_from(inputs):
        verdict = earlier
    else:
        survey = SurveyedRun(
            # An earlier run of the same operation may have changed the record, or given hosts their certificates.
            cluster=resolve_cluster(run.cluster, outside | run.facts, refresh_only=True),
            hosts=run.hosts,
            facts=facts,
            servers=outside,
            changes_members=changes_members,
        )
        verdict = GateVerdict(inputs=inputs, survey=survey, problems=safety_checks.judge(checks, survey))
    refuse(verdict.problems, accepted)
    return verdict
