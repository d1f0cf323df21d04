"""Compares the inventory's hosts with the members in the cluster's record, and refuses unsafe differences.

The checks refuse an inventory that drops a member with services or tasks, that reverts a colleague's change, or that
adds an unreachable ZooKeeper or master host.
"""

from collections.abc import Collection, Iterator, Mapping
from dataclasses import replace

from mesosctl.facts import Facts
from mesosctl.model import Cluster, Role
from mesosctl.model.host import SERVER_ROLES
from mesosctl.model.record import Member, Record, find_diverged_copies
from mesosctl.model.report import HostFailure
from mesosctl.problems import Problem
from mesosctl.support.text import list_some
from mesosctl.tasks import identity
from mesosctl.tasks.components import COMPONENTS
from mesosctl.tasks.record import cache, members, recall
from mesosctl.tasks.safety_checks.lost_hosts import advise_updating_inventory

AGENT_REMOVED = "agent-removed"
SERVER_REMOVED = "server-removed"
SERVER_UNREACHED = "server-unreached"
OLD_INVENTORY = "old-inventory"
RECORD_DIVERGED = "record-diverged"


def find_refusals(
    cluster: Cluster, facts: Mapping[str, Facts], unlisted_facts: Mapping[str, Facts], leaving: Collection[str] = ()
) -> Iterator[Problem]:
    """Yield refusals for conflicting copies of the record, for dropped members, and for changes that would be undone.

    A member is dropped if the inventory no longer lists it. That is refused only if the member may still be in use, or
    if dropping it reverts someone else's change.

    `unlisted_facts` has the facts of the dropped members that have answered. `leaving` names the members that the
    current command removes on purpose, as `mesosctl remove` does.
    """
    if not cluster.record or all(host.is_new_host and not host.identity.record for host in facts.values()):
        # Nothing is installed yet, or everything has been removed.
        return

    # Two copies of the record have diverged if each has a change that the other lacks.
    diverged_copies = find_diverged_copies(recall.list_known_records(cluster, facts))
    if diverged_copies:
        yield _make_diverged_refusal(diverged_copies)

    # Find the recorded changes that this inventory would undo. With diverged copies, there is no single history to
    # compare with. Changes made from this machine may be undone, and are left out. The token identifies this machine.
    undone = (
        []
        if diverged_copies
        else members.find_undone_changes(cluster, cluster.record, facts, cache.read_machine_token(cluster))
    )
    undone_by_address = {change.address: change for change in undone if change.name not in leaving}

    for member in members.find_unlisted(cluster, facts):
        if member.name in leaving:
            continue
        change = undone_by_address.pop(member.address, None)
        remaining_work, may_be_accepted = _describe_remaining_work(
            member, unlisted_facts.get(member.name), cluster.record.id
        )
        if remaining_work or change:
            reasons = ". ".join(filter(None, (remaining_work, str(change or ""))))
            is_unreachable = member.name not in unlisted_facts
            # If somebody else has added the member, the inventory is probably old.
            update = advise_updating_inventory(cluster, facts) if change else ""
            refusal = make_removed_member_refusal(cluster, member, reasons, is_lost=is_unreachable, update=update)
            yield replace(refusal, may_be_accepted=may_be_accepted)

    # The remaining changes of other people that this inventory would undo.
    for change in undone_by_address.values():
        # If a member gets a new entry, the record shows a removal of the old entry (no roles `after`). A member with
        # the same name then still exists.
        has_moved = not change.after and any(member.name == change.name for member in cluster.record.members)
        description = f"{change.author.user} changed its name or address in the inventory" if has_moved else str(change)
        what = f"{description}, and this inventory would undo that"
        fix = advise_updating_inventory(cluster, facts)
        yield Problem(OLD_INVENTORY, (change.name,), what, fix, may_be_accepted=True)


def check_new_servers_reachable(cluster: Cluster, unreachable: Mapping[str, HostFailure]) -> Iterator[Problem]:
    """Refuse to add a server that cannot be reached, because its address may be mistyped.

    The other servers would otherwise count on the missing server for their quorum.
    """
    record = cluster.record
    if not (record and record.revision):
        return
    known = {*record.roles, *record.other_addresses, *(member.name for member in record.members)}

    for host in identity.servers(cluster):
        if host.name in unreachable and known.isdisjoint((host.entry, host.name)):
            failure = unreachable[host.name]
            what = f"would become a server, but cannot be reached: {failure.message}"
            fix = "; or ".join(filter(None, ("correct its entry", failure.fix)))
            yield Problem(SERVER_UNREACHED, (host.name,), what, fix, may_be_accepted=True)


def make_removed_member_refusal(
    cluster: Cluster, member: Member, reason: str, *, is_lost: bool = False, update: str = ""
) -> Problem:
    """Return the refusal for a member that was simply deleted from the inventory.

    The advice is `mesosctl replace` if the inventory has a new host with the member's roles, and otherwise `mesosctl
    remove`. `is_lost` says that the member did not answer, and adds advice about `--force`. `update` says how to
    bring the inventory up to date.
    """
    recorded = cluster.record.roles if cluster.record else {}
    candidates = [host for host in cluster.hosts if host.entry not in recorded and host.roles >= set(member.roles)]

    command = f"mesosctl remove {member.name}"
    # Until the record has its first revision, every host looks new.
    if candidates and cluster.record and cluster.record.revision:
        # NAME=ENTRY, or just NAME if the two are the same.
        successor = "=".join(dict.fromkeys((candidates[0].name, candidates[0].entry)))
        command = f"mesosctl replace {member.name} {successor}"

    fix = f"if this inventory is out of date, {update or 'get the current one'}. To take the host out: {command}"
    if is_lost:
        fix += f". If it is permanently lost: {command} --force"

    return Problem(
        SERVER_REMOVED if member.is_server else AGENT_REMOVED,
        (member.name,),
        f"is a member of the cluster, but is missing from the inventory. {reason}",
        fix,
        may_be_accepted=True,
    )


def _describe_remaining_work(member: Member, facts: Facts | None, cluster_id: str) -> tuple[str, bool]:
    """Return why a member cannot simply be forgotten, and whether the operator may override that with `--accept`.

    The reason is "" if the member can be forgotten. `facts` is None if the member did not answer.
    """
    if facts is None:
        reason = "It cannot be reached, and its servers may still run" if member.is_server else ""
        return reason, True
    if facts.identity.record and facts.identity.record.id not in ("", cluster_id):
        # The machine now belongs to another cluster.
        return "", True

    # Look at enabled services, not only running ones, because a stopped service comes back with the next reboot.
    services = [
        component.service
        for component in COMPONENTS
        if component.role in SERVER_ROLES and component.service in facts.enabled
    ]
    if services:
        # The operator may override the refusal only if the services are known to be stopped. `facts.running` is known
        # only on hosts with systemd.
        is_stopped = facts.init == "systemd" and facts.running.isdisjoint(services)
        return (
            f"It still has {', '.join(services)}, which could become the leader after the host is cut off",
            is_stopped,
        )

    if Role.AGENT in member.roles and facts.mesos.tasks:
        return f"These tasks would keep running outside the cluster: {list_some(facts.mesos.tasks, 'tasks')}", True
    if Role.AGENT in member.roles and facts.mesos.volume_paths:
        return f"Apps would lose these volumes: {list_some(facts.mesos.volume_paths, 'volumes')}", True
    return "", True


def _make_diverged_refusal(copies: Collection[Record]) -> Problem:
    """Return the refusal for copies of the record that disagree. It lists the changes that only some copies have."""
    common = set.intersection(*(set(copy.changes) for copy in copies))
    differences = (
        list_some([str(change) for change in copy.changes if change not in common], "changes") for copy in copies
    )
    return Problem(
        RECORD_DIVERGED,
        (),
        f"the members were changed while different servers were down: {'; meanwhile '.join(differences)}",
        "make the inventory list exactly the hosts that should stay, and accept this. Anything that either change "
        "revoked stays revoked",
        may_be_accepted=True,
    )
