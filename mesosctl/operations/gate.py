"""Runs the safety checks before mesosctl applies steps to hosts.

The checks themselves are in `tasks/safety_checks`.

This module selects the checks for the run's components. It gathers the facts that those checks need. Then it runs the
checks, and raises an error if they find problems.
"""

import operator
from collections.abc import Sequence

from mesosctl.engine.claim_conflicts import add_occupants
from mesosctl.engine.run import Run
from mesosctl.engine.step import Step
from mesosctl.facts.extras import Extra
from mesosctl.inventory.resolve import resolve_cluster
from mesosctl.model import Host
from mesosctl.operations import hooks
from mesosctl.operations.parts import package_removals
from mesosctl.problems import Problem
from mesosctl.problems.accepted import Accepted
from mesosctl.problems.refusals import refuse
from mesosctl.support.frozen import frozen
from mesosctl.tasks import Effect, safety_checks
from mesosctl.tasks.safety_checks.check import SafetyCheck, SurveyedRun
lazy from mesosctl.operations.bundles.offline import BundleSource


@frozen(kw_only=True)
class SafetyCheckResult:
    """The result of the safety checks, together with their inputs.

    An operation checks the same steps up to three times: for its plan, for a dry run and for the real run. The inputs
    are usually the same each time, so the result can be reused.
    """

    inputs: Sequence[object]
    """The immutable objects that the result was computed from."""
    checked_run: SurveyedRun
    problems: Sequence[Problem]

    def was_computed_from(self, inputs: Sequence[object]) -> bool:
        """Return whether `inputs` are the same objects, by identity, that this result was computed from."""
        return len(inputs) == len(self.inputs) and all(map(operator.is_, inputs, self.inputs, strict=True))


def select_checks(steps: Sequence[Step], *, revert: bool) -> list[SafetyCheck]:
    """Return the safety checks for what these steps do to their components.

    With `revert`, the steps are undone, which removes the components.
    """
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
    bundle: BundleSource | None,
    earlier: SafetyCheckResult | None,
) -> SafetyCheckResult:
    """Run the safety checks for these steps, and return their result.

    Raises RefusedError if the checks find a problem, unless the operator has overridden that problem (`accepted`).

    `servers` has those servers that are not part of the run. The checks need the facts of those hosts too. `earlier` is
    the result of the previous call, and is reused if no input has changed.
    """
    checks = select_checks(steps, revert=revert)
    run.gather()
    if bundle and not revert:
        bundle.gather_packages(run, steps)
    _gather_extra_facts(run, checks)

    server_facts = run.facts_of(servers)
    facts = {host.name: run.facts[host.name] for host in run.alive}
    # Adding or removing ZooKeeper servers is safer if the run can handle one server at a time. The checks take into
    # account whether this run can do so.
    can_change_members = hooks.can_change_zookeeper_members(run, steps)
    installs_software = any("mesos_package" in step.stage.components for step in steps)

    inputs = (run.cluster, *checks, *run.hosts, *facts.values(), can_change_members, *server_facts.values())
    if earlier and earlier.was_computed_from(inputs):
        result = earlier
    else:
        # `resolve_cluster` completes the cluster's description with the hosts' facts. Repeat that with the newest
        # facts. An earlier run of the same command may have changed what the servers store about the cluster, or
        # may have given hosts their certificates.
        refreshed = resolve_cluster(run.cluster, server_facts | run.facts, refresh_only=True)
        checked_run = SurveyedRun(
            # A mere copy would have to derive its values again, such as the runtime's bundle.
            cluster=run.cluster if refreshed == run.cluster else refreshed,
            hosts=run.hosts,
            facts=facts,
            servers=server_facts,
            installs_software=installs_software,
            changes_members=can_change_members,
        )
        problems = safety_checks.run_checks(checks, checked_run)
        result = SafetyCheckResult(inputs=inputs, checked_run=checked_run, problems=problems)

    refuse(result.problems, accepted)
    return result


def _gather_extra_facts(run: Run, checks: Sequence[SafetyCheck]) -> None:
    """Gather the facts that cost a further round trip, if any of the checks needs them."""
    needs = {extra for check in checks for extra in check.needs}
    assert needs <= {Extra.PACKAGES, Extra.OCCUPANTS}, "only the preflight checks gather the other groups of facts"

    # Find out which other packages would be removed or upgraded if the missing packages were installed.
    if Extra.PACKAGES in needs:
        run.gather_extra(Extra.PACKAGES, package_removals.add_package_facts)

    # Find out whether other programs already occupy the files, directories and ports that the run needs.
    if Extra.OCCUPANTS in needs:
        run.gather_extra(Extra.OCCUPANTS, add_occupants)
