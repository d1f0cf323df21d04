"""Checks that each host in the inventory is a different machine, and has the name that the cluster knows it by.

The checks refuse three mistakes:

- One machine is listed as two hosts.
- A clone of a machine is listed in place of the original, although the original is still running.
- A host would be renamed by accident.

A host is declared in the lists of roles or in the mapping `hosts`, and the advice in the refusals differs accordingly.
"""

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


def find_duplicate_machines(cluster: Cluster, facts: Mapping[str, Facts]) -> Iterator[Problem]:
    """Yield a refusal for each host that is the same machine as another host of the inventory.

    Setting up either host would remove the services of the other host. The refusal advises keeping the host that comes
    first, so hosts that are already members are sorted first.
    """
    recorded = cluster.record.roles if cluster.record else {}
    members_first = sorted(cluster.hosts, key=lambda host: host.entry not in recorded)

    first_host_by_machine: dict[str, Host] = {}
    for host in members_first:
        machine = facts[host.name].network.machine if host.name in facts else ""
        first = first_host_by_machine.setdefault(machine, host) if machine else host
        if first is host:
            continue
        fix = f"delete {host.name}, and give its roles to {first.name}"
        if cluster.origins.is_declared_by_list(host.name):
            fix = f"in the lists, write {first.name} instead of {host.name}"
        yield Problem(HOST_TWICE, (host.name,), f"is the same machine as {first.name}", fix)


def check_changed_entries(
    cluster: Cluster, facts: Mapping[str, Facts], former_facts: Mapping[str, Facts]
) -> list[Problem]:
    """Return the refusals for members that the inventory now lists under another entry.

    The new entry may lead to a clone while the original still runs, or it may rename the member by accident. If there
    are clones, renames are not reported.

    `former_facts` has the facts of the machines that still answer at the members' old entries, by old entry.
    """
    clones: list[Problem] = []
    lines_by_host: dict[str, str] = {}
    for member, host in members.find_successors(cluster, facts):
        if host.name in facts and _is_clone(facts[host.name], former_facts.get(member.address)):
            clones.append(_make_clone_refusal(member, host))
        elif _is_accidental_rename(cluster, member, host):
            lines_by_host[host.name] = format_inventory_line(cluster, host, member.name)
    if clones:
        return clones
    return [_make_rename_refusal(cluster, lines_by_host)] if lines_by_host else []


def format_inventory_line(cluster: Cluster, host: Host, name: str) -> str:
    """Return the inventory line that lists `host` under `name`, with its present address and SSH settings."""
    if not cluster.origins.is_declared_by_list(host.name):
        return f"{name}: {{address: {host.entry}, …}}"

    # Leave out the user and the port if they are the defaults.
    user = None if host.ssh.user == Ssh().user else host.ssh.user
    port = None if host.ssh.port == Ssh().port else host.ssh.port
    line = host_entry.parse(host.ssh.address) if host.ssh.address else HostEntry(host.entry, port=port)
    return host_entry.format_entry(line._replace(name=name, user=user))


def _is_clone(facts: Facts, original: Facts | None) -> bool:
    """Return whether the machine with `facts` is a clone of another machine that is still running.

    `original` has the facts of that other machine. mesosctl stores an identity file (`identity.record`) on each
    machine, but a clone has a copy of that file. Only the id of the running machine (`network.machine`) tells the two
    apart.
    """
    if not (original and original.identity.record and facts.identity.record):
        # The member's old entry may no longer answer, or may lead to an unrelated machine by now.
        return False
    is_same_cluster = original.identity.record.id == facts.identity.record.id
    return is_same_cluster and original.network.machine != facts.network.machine


def _is_accidental_rename(cluster: Cluster, member: Member, host: Host) -> bool:
    """Return whether a new entry would rename a member of a secured cluster.

    Only a secured cluster has a `vault` of secrets. In such a cluster, a member's certificate and credentials are tied
    to the member's name, so a rename would replace them.

    A host that is named after its IP address is exempt, because its name must change with the address. `agents.py`
    checks what such a rename does to the host's agent.
    """
    is_named_after_address = all(map(is_address, (member.name, host.name))) and host.name == host.address
    return bool(cluster.vault) and member.name != host.name and not is_named_after_address


def _make_clone_refusal(member: Member, host: Host) -> Problem:
    return Problem(
        HOST_CLONED,
        (host.name,),
        f"is a clone of the member {member.name}, which is still running at {member.address}",
        "to add the clone, list both under different names. If the clone replaces the original, shut "
        f"{member.address} down",
        may_be_accepted=True,
    )


def _make_rename_refusal(cluster: Cluster, lines: Mapping[str, str]) -> Problem:
    """Return one refusal for all renamed hosts.

    `lines` has, for each host, the inventory line that would keep its old name. The advice is to use those lines now.
    The operator can still rename the host in a later run, once the new entry is recorded.
    """
    where = "in the lists" if all(map(cluster.origins.is_declared_by_list, lines)) else "below `hosts`"
    return Problem(
        HOST_RENAMED,
        tuple(lines),
        "the cluster knows this machine by another name, to which its certificate and credentials belong",
        "if this inventory is out of date, get the current one. Otherwise keep that name, which a later run can "
        f"change. Write {where}:\n    " + "\n    ".join(lines.values()),
        may_be_accepted=True,
    )
