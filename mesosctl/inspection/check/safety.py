"""The safety checks of `bootstrap` as a part of the preflight check."""

from __future__ import annotations

from collections.abc import Iterator, Mapping, Sequence
from dataclasses import replace

from mesosctl.facts import Facts
from mesosctl.inspection.check import SAFETY
from mesosctl.model import Cluster
from mesosctl.problems import Problem, Severity
from mesosctl.problems.catalogue import canonical
from mesosctl.tasks import safety_checks
from mesosctl.tasks.safety_checks import identity, machines


def findings(
    cluster: Cluster, facts: Mapping[str, Facts], others: Sequence[Problem], unchecked: Mapping[str, Facts]
) -> Iterator[Problem]:
    """A finding for each refusal and each host that it names; the hosts without one are in order.

    `others` are the findings of the other checks, `unchecked` the facts of hosts that are not checked themselves.
    """
    errors = {(canonical(finding.id), finding.hosts) for finding in others if finding.severity is Severity.ERROR}
    everyone = {**unchecked, **facts}
    # What the other checks would say about another cluster's hosts misleads.
    misleading = identity.refusals(cluster, everyone) or list(machines.listed_twice(cluster, everyone))
    refusals = misleading or safety_checks.refusals(cluster, facts, unchecked or None, in_steps=not unchecked)
    for refusal in refusals:
        override = f"; to do it anyway: mesosctl bootstrap --accept {refusal.id}" if refusal.may_be_accepted else ""
        places: list[tuple[str, ...]] = [(name,) for name in refusal.hosts]
        for hosts in places or [()]:
            if (refusal.id, hosts) not in errors:
                yield replace(refusal, hosts=hosts, fix=refusal.fix + override)
    if all(refusal.hosts for refusal in refusals):
        for name in facts.keys() - {name for refusal in refusals for name in refusal.hosts}:
            yield Problem(SAFETY, (name,), "no safety check refuses bootstrap", severity=Severity.OK)
