"""Runs the safety checks before mesosctl applies steps to hosts.

A safety check refuses a run that would lose data or cannot work. The checks themselves are in `tasks/safety_checks`.
This module selects those that protect the components of the run, gathers the facts that they need, and raises an error
for the problems that they find. `workflow.check_and_prepare` calls it for every run.

A "run" is one pass over a set of hosts. Each of its "steps" sets up or removes some components, such as ZooKeeper.
"Facts" are what a host reports about itself. A "server" is a host that runs ZooKeeper, a master or Marathon.
"""

from __future__ import annotations

import operator
from collections.abc import Sequence
from typing import TYPE_CHECKING

from mesosctl.engine.claim_conflicts import add_occupants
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
    """The result of the safety checks.

    It is cached, because the check of a plan, its dry run and its first real run usually have the same inputs.
    """

    inputs: Sequence[object]
    """The immutable objects that the verdict was computed from."""
    survey: SurveyedRun
    """The cluster, the hosts and the facts that the checks have examined."""
    problems: Sequence[Problem]

    def was_computed_from(self, inputs: Sequence[object]) -> bool:
        """Return whether these are the very objects that the verdict was computed from."""
        return len(inputs) == len(self.inputs) and all(map(operator.is_, inputs, self.inputs))


def select_checks(steps: Sequence[Step], *, revert: bool) -> list[SafetyCheck]:
    """Return the safety checks for what these steps do to their components. With `revert`, the steps remove them."""
    return safety_checks.select_checks(
        {(name, Effect.REMOVE if revert else step.effect) for step in steps for name in step.stage.components}
    )


def check_run(
    run: Run,
    steps: Sequence[Step],
    *,
    revert: bool,
    servers: Sequence[Host],
    accepted: Accepted,
    source: BundleSource | None,
    earlier: GateVerdict | None,
) -> GateVerdict:
    """Run the safety checks of these steps, and return their verdict.

    Raises RefusedError if they find problems that the operator has not `accepted`. `servers` are the cluster's servers
    outside the run, and `source` is the bundle of software for hosts without internet, if there is one. Facts that are
    already known and still current are reused. So is the `earlier` verdict, if no input has changed.
    """
    checks = select_checks(steps, revert=revert)
    run.gather()
    if source and not revert:
        source.gather_packages(run, steps)
    _gather_extra_facts(run, checks)

    server_facts = run.facts_of(servers)
    facts = {host.name: run.facts[host.name] for host in run.alive}
    # Whether the run lets ZooKeeper's servers join and leave one at a time, which the checks judge differently.
    changes_members = hooks.changes_members(run, steps)

    inputs = (run.cluster, *checks, *run.hosts, *facts.values(), changes_members, *server_facts.values())
    if earlier and earlier.was_computed_from(inputs):
        verdict = earlier
    else:
        survey = SurveyedRun(
            # Complete the cluster with the new facts again. An earlier run of the same operation may have changed what
            # the servers store about the cluster, or given hosts their certificates.
            cluster=resolve_cluster(run.cluster, server_facts | run.facts, refresh_only=True),
            hosts=run.hosts,
            facts=facts,
            servers=server_facts,
            changes_members=changes_members,
        )
        verdict = GateVerdict(inputs=inputs, survey=survey, problems=safety_checks.run_checks(checks, survey))

    refuse(verdict.problems, accepted)
    return verdict


def _gather_extra_facts(run: Run, checks: Sequence[SafetyCheck]) -> None:
    """Gather the facts that cost a further round trip, if any of the checks needs them."""
    needs = {extra for check in checks for extra in check.needs}
    assert needs <= {Extra.PACKAGES, Extra.OCCUPANTS}, "only the preflight checks gather the other groups of facts"

    # Which other packages would be removed or upgraded by installing the missing ones.
    if Extra.PACKAGES in needs:
        run.gather_extra(Extra.PACKAGES, package_removals.add_package_facts)

    # Which files, directories and ports that the run needs already belong to other programs.
    if Extra.OCCUPANTS in needs:
        run.gather_extra(Extra.OCCUPANTS, add_occupants)
