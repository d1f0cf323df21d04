"""Refuses an inventory that takes one machine for two hosts, two machines for one, or a member for a stranger.

A host's mark says which member it was installed as, but a clone has the same mark. Only the running machine can tell
them apart (`NetworkFacts.machine`), so the member's recorded entry is asked too.
"""

from __future__ import annotations

from collections.abc import Iterator, Mapping

from mesosctl.facts import Facts
from mesosctl.model import Cluster, Host, Ssh
from mesosctl.model.record import Member
from mesosctl.problems import Problem
from mesosctl.settings import host_entry
from mesosctl.settings.host_entry import HostEntry
from mesosctl.support.addresses import is_address
from mesosctl.tasks.record import members

HOST_TWICE = "host-twice"
HOST_CLONED = "host-cloned"
HOST_RENAMED = "host-renamed"


def listed_twice(cluster: Cluster, facts: Mapping[str, Facts]) -> Iterator[Problem]:
    """Each of the two would take the other's services away."""
    recorded = cluster.record.roles if cluster.record else {}
    members_first = sorted(cluster.hosts, key=lambda host: host.entry not in recorded)

    first_of: dict[str, Host] = {}
    for host in members_first:
        machine = facts[host.name].network.machine if host.name in facts else ""
        first = first_of.setdefault(machine, host) if machine else host
        if first is host:
            continue
        fix = f"delete {host.name}, and give its roles to {first.name}"
        if cluster.origins.has_lists:
            fix = f"in the lists, write {first.name} instead of {host.name}"
        yield Problem(HOST_TWICE, (host.name,), f"is the same machine as {first.name}", fix)


def under_other_entries(cluster: Cluster, facts: Mapping[str, Facts], at_former: Mapping[str, Facts]) -> list[Problem]:
    """`at_former` has the facts of whatever still answers at the members' recorded entries, by entry."""
    clones: list[Problem] = []
    respelled: dict[str, str] = {}
    for member, host in members.find_successors(cluster, facts):
        if host.name in facts and _is_clone(facts[host.name], at_former.get(member.address)):
            clones.append(_cloned(member, host))
        elif _is_respelled(cluster, member, host):
            respelled[host.name] = line_for(cluster, host, member.name)
    return clones or ([_renamed(cluster, respelled)] if respelled else [])


def line_for(cluster: Cluster, host: Host, name: str) -> str:
    """How the inventory gives a host another name, and reaches it as it does now."""
    if not cluster.origins.has_lists:
        return f"{name}: {{address: {host.entry}, …}}"

    user = None if host.ssh.user == Ssh().user else host.ssh.user
    port = None if host.ssh.port == Ssh().port else host.ssh.port
    entry = host_entry.parse(host.ssh.address) if host.ssh.address else HostEntry(host.entry, port=port)
    return host_entry.text(entry._replace(name=name, user=user))


def _is_clone(facts: Facts, original: Facts | None) -> bool:
    if not (original and original.identity.record and facts.identity.record):
        return False  # the entry may belong to an unrelated machine by now
    is_member = original.identity.record.id == facts.identity.record.id
    return is_member and original.network.machine != facts.network.machine


def _is_respelled(cluster: Cluster, member: Member, host: Host) -> bool:
    """Whether a new entry would give the host another certificate and login, although nobody has asked for that.

    A host that is named after its address has to change its name with it. `agents.py` judges what that costs.
    """
    has_new_address = all(map(is_address, (member.name, host.name))) and host.name == host.address
    return bool(cluster.vault) and member.name != host.name and not has_new_address


def _cloned(member: Member, host: Host) -> Problem:
    return Problem(
        HOST_CLONED,
        (host.name,),
        f"is a clone of the member {member.name}, which is still running at {member.address}",
        f"to add the clone, list both under different names. If it takes that one's place, shut {member.address} down",
        may_be_accepted=True,
    )


def _renamed(cluster: Cluster, lines: Mapping[str, str]) -> Problem:
    """`lines` are what to write instead, by host."""
    where = "in the lists" if cluster.origins.has_lists else "below `hosts`"
    return Problem(
        HOST_RENAMED,
        tuple(lines),
        "the cluster knows this machine by another name, to which its certificate and logins belong",
        "if this inventory is out of date, get the current one. Otherwise keep that name, which a later run can "
        f"change. Write {where}:\n    " + "\n    ".join(lines.values()),
        may_be_accepted=True,
    )
