"""Refuses an outdated inventory that would lift the block of a lost host.

Deleting an address from `lost_hosts` is the documented way to lift its block, so that alone is not refused. An old
checkout gives itself away by also reverting a change of the members: usually it still lists the lost host. Here it
does not matter which control machine made that change.
"""

from __future__ import annotations

from collections.abc import Iterator, Mapping

from mesosctl.facts import Facts
from mesosctl.model import Cluster
from mesosctl.problems import Problem
from mesosctl.tasks.record import members

LOST_HOSTS = "lost-hosts"


def refusals(cluster: Cluster, facts: Mapping[str, Facts]) -> Iterator[Problem]:
    blocked = {address for host_facts in facts.values() for address in host_facts.record.lost_hosts}
    lifted = sorted(blocked - set(cluster.lost_hosts))
    if not lifted or not (evidence := _why_outdated(cluster, facts, lifted)):
        return

    what = f"this inventory would lift the block of the lost host {', '.join(lifted)}, and looks outdated: {evidence}"
    fix = "get the current inventory, for example with `git pull`. Lift the block only after a reinstall or a reset"
    yield Problem(LOST_HOSTS, (), what, fix, may_be_accepted=True)


def _why_outdated(cluster: Cluster, facts: Mapping[str, Facts], lifted: list[str]) -> str:
    """Return the sign that the inventory is older than the cluster, or "" if there is none."""
    record = cluster.record
    if record and (change := next(members.find_undone_changes(cluster, record, facts, machine=""), None)):
        return f"{change}, and it would undo that"

    # A host that has joined again since is no such sign: a host that was down at the time may still block it.
    recorded = record.roles if record else {}
    relisted = [host.name for host in cluster.hosts if host.ip in lifted and host.entry not in recorded]
    return f"it still lists {', '.join(relisted)}" if relisted else ""
