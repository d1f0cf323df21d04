"""Runs the safety checks of `mesosctl bootstrap` as a part of `mesosctl check`.

This module turns the refusals of the safety checks into findings of `mesosctl check`. The operator thus learns about
them before running `bootstrap`.
"""

from collections.abc import Iterator, Mapping, Sequence
from dataclasses import replace

from mesosctl.facts import Facts
from mesosctl.inspection.check import SAFETY
from mesosctl.model import Cluster
from mesosctl.problems import Problem, Severity
from mesosctl.problems.catalogue import resolve_alias
from mesosctl.tasks import safety_checks
from mesosctl.tasks.safety_checks import identity, machines


def check_bootstrap_safety(
    cluster: Cluster,
    facts: Mapping[str, Facts],
    other_findings: Sequence[Problem],
    unselected_facts: Mapping[str, Facts],
) -> Iterator[Problem]:
    """Yield a finding for each host that a refusal concerns, and an OK finding for each other host.

    A refusal that concerns the whole cluster yields one finding, and then no host is reported as OK. A refusal is
    skipped if `other_findings`, the results of the other checks, already have the same error.

    `facts` has the facts of the hosts that the operator has selected. `unselected_facts` covers the ZooKeeper and
    master hosts that were not selected, because the safety checks need their facts too.
    """
    reported_errors = {
        (resolve_alias(finding.id), finding.hosts) for finding in other_findings if finding.severity is Severity.ERROR
    }
    all_facts = {**unselected_facts, **facts}

    # If a host belongs to another cluster or is listed twice, the other safety checks would give misleading advice.
    identity_refusals = identity.find_refusals(cluster, all_facts) or list(
        machines.find_duplicate_machines(cluster, all_facts)
    )
    # `bootstrap` can add or remove ZooKeeper servers one at a time, but only if all servers are selected.
    # They are all selected if `unselected_facts` is empty. `changes_members` then tells the checks to assume that
    # servers are added and removed in this safe way.
    refusals = identity_refusals or safety_checks.find_refusals(
        cluster, facts, servers=unselected_facts or None, changes_members=not unselected_facts
    )

    for refusal in refusals:
        override = f"; to do it anyway: mesosctl bootstrap --accept {refusal.id}" if refusal.may_be_accepted else ""
        # Make one finding for each host, or a single one without hosts if the whole cluster is concerned.
        host_groups: list[tuple[str, ...]] = [(name,) for name in refusal.hosts]
        for hosts in host_groups or [()]:
            if (refusal.id, hosts) not in reported_errors:
                yield replace(refusal, hosts=hosts, fix=refusal.fix + override)

    if all(refusal.hosts for refusal in refusals):
        refused_hosts = {name for refusal in refusals for name in refusal.hosts}
        for name in facts.keys() - refused_hosts:
            yield Problem(SAFETY, (name,), "no safety check refuses bootstrap", severity=Severity.OK)
