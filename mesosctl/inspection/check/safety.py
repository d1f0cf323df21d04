"""The safety checks of `bootstrap` as a part of the preflight check."""

from __future__ import annotations

from collections.abc import Iterator, Mapping, Sequence

from mesosctl.facts import Facts
from mesosctl.inspection.check import CheckResult
from mesosctl.model import Cluster
from mesosctl.problems import Severity
from mesosctl.problems.catalogue import canonical
from mesosctl.tasks import safety_checks
from mesosctl.tasks.safety_checks import identity

ID = "safety"


def findings(
    cluster: Cluster, facts: Mapping[str, Facts], others: Sequence[CheckResult], unchecked: Mapping[str, Facts]
) -> Iterator[CheckResult]:
    """A finding for each refusal and each host that it names; the hosts without one are in order.

    `others` are the findings of the other checks, `unchecked` the facts of hosts that are not checked themselves.
    """
    errors = {(canonical(finding.check), finding.host) for finding in others if finding.severity is Severity.ERROR}
    refused: set[str] = set()
    everyone = {**unchecked, **facts}
    # What the other checks would say about another cluster's hosts misleads.
    refusals = identity.refusals(cluster, everyone) or safety_checks.refusals(cluster, everyone, in_steps=not unchecked)
    for refusal in refusals:
        for name in refusal.hosts or [""]:
            refused.add(name)
            if (refusal.id, name) in errors:
                continue
            override = f"; to do it anyway: bootstrap --accept {refusal.id}" if refusal.may_be_accepted else ""
            yield CheckResult(
                check=ID,
                host=name,
                severity=Severity.ERROR,
                message=refusal.text,
                fix=refusal.fix + override,
                refusal=refusal.id,
            )
    if "" in refused:
        return
    for host in cluster.hosts:
        if host.name in facts and host.name not in refused:
            yield CheckResult(
                check=ID, host=host.name, severity=Severity.OK, message="no safety check refuses bootstrap"
            )
