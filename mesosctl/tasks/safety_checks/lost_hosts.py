"""The safety check that an outdated inventory does not unblock a lost host.

A *lost host* was replaced while it was down. The other hosts block its address, which the inventory lists in
`lost_hosts`, so that it cannot rejoin. Deleting an address there is the documented way to lift its block, so that alone
is allowed. The run is refused only if the inventory also reverts a change of the cluster's members, as an old checkout
does. Such a checkout usually still lists the lost host. It does not matter on which machine the reverted change was
made.
"""

from __future__ import annotations

from collections.abc import Iterator, Mapping

from mesosctl.facts import Facts
from mesosctl.model import Cluster
from mesosctl.problems import Problem
from mesosctl.tasks.record import members

LOST_HOSTS = "lost-hosts"


def find_refusals(cluster: Cluster, facts: Mapping[str, Facts]) -> Iterator[Problem]:
    """Yield a refusal if the inventory would unblock an address that some host blocks, and looks outdated."""
    blocked = {address for host_facts in facts.values() for address in host_facts.record.lost_hosts}
    lifted = sorted(blocked - set(cluster.lost_hosts))
    if not lifted or not (evidence := _explain_why_outdated(cluster, facts, lifted)):
        return

    what = f"this inventory would lift the block of the lost host {', '.join(lifted)}, and looks outdated: {evidence}"
    fix = "get the current inventory, for example with `git pull`. Lift the block only after a reinstall or a reset"
    yield Problem(LOST_HOSTS, (), what, fix, may_be_accepted=True)


def _explain_why_outdated(cluster: Cluster, facts: Mapping[str, Facts], lifted: list[str]) -> str:
    """Return a phrase that says why the inventory looks older than the cluster, or "" if it does not."""
    record = cluster.record
    # The record has the history of the cluster's members. `machine=""` counts the changes of all machines.
    if record and (change := next(members.find_undone_changes(cluster, record, facts, machine=""), None)):
        return f"{change}, and it would undo that"

    # The inventory lists a host at an unblocked address. That is no evidence if the host has since rejoined the
    # cluster, and so is a recorded member. Another host may merely have missed the unblocking, because it was down.
    recorded = record.roles if record else {}
    relisted = [host.name for host in cluster.hosts if host.ip in lifted and host.entry not in recorded]
    return f"it still lists {', '.join(relisted)}" if relisted else ""
