"""Refuses an outdated inventory that would accidentally unblock a lost host.

A *lost host* was replaced while it was down. The inventory lists its address in `lost_hosts`, and the other hosts block
that address, so that the lost host cannot rejoin.

The operator lifts the block by deleting the address from `lost_hosts`. But an old checkout of the inventory lacks the
address too. So the run is refused if there is also a sign that the inventory is old: it would undo a change of the
cluster's members, or it still lists the lost host as a host.
"""

from collections.abc import Iterator, Mapping

from mesosctl.facts import Facts
from mesosctl.model import Cluster
from mesosctl.problems import Problem
from mesosctl.tasks.record import members

LOST_HOSTS = "lost-hosts"


def find_refusals(cluster: Cluster, facts: Mapping[str, Facts]) -> Iterator[Problem]:
    """Yield a refusal if the inventory looks outdated, and would unblock an address that some host now blocks."""
    blocked = {address for host_facts in facts.values() for address in host_facts.record.lost_hosts}
    lifted = sorted(blocked - set(cluster.lost_hosts))
    if not lifted or not (evidence := _explain_why_outdated(cluster, facts, lifted)):
        return

    what = f"this inventory would lift the block of the lost host {', '.join(lifted)}, and looks outdated: {evidence}"
    fix = f"{advise_updating_inventory(cluster, facts)}. Lift the block only after a reinstall or a reset"
    yield Problem(LOST_HOSTS, (), what, fix, may_be_accepted=True)


def advise_updating_inventory(cluster: Cluster, facts: Mapping[str, Facts]) -> str:
    """Return the advice for an outdated inventory, with the current hosts. An old backup may be its only copy."""
    advice = "get the current inventory, for example with `git pull`"
    if not (cluster.record and cluster.record.members):
        return advice
    hosts = ", ".join(f"{host.name}={host.address} ({' '.join(host.roles)})" for host in cluster.record.members)
    blocked = ", ".join(sorted({address for host in facts.values() for address in host.record.lost_hosts}))
    return f"{advice}, or enter the cluster's hosts: {hosts}" + (f", and `lost_hosts: [{blocked}]`" if blocked else "")


def _explain_why_outdated(cluster: Cluster, facts: Mapping[str, Facts], lifted: list[str]) -> str:
    """Return a phrase that says why the inventory looks older than the cluster, or "" if it does not."""
    record = cluster.record
    # The record has the history of the cluster's members. With `machine=""`, undoing any change counts, even a change
    # that was made from the machine that runs mesosctl now.
    if record and (change := next(members.find_undone_changes(cluster, record, facts, machine=""), None)):
        return f"{change}, and it would undo that"

    # An inventory that lists a host at a blocked address is probably from before the host was lost. The exception is a
    # host that has since rejoined, and so is a recorded member (`entry` is how the inventory lists it). Its address may
    # still be blocked on some other host, which was down when the block was lifted.
    recorded = record.roles if record else {}
    relisted = [host.name for host in cluster.hosts if host.ip in lifted and host.entry not in recorded]
    return f"it still lists {', '.join(relisted)}" if relisted else ""
