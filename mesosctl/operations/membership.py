"""Checks an operation's inventory against the hosts that the cluster is known to have.

The hosts in the cluster record are called its *members*. A member is *unlisted* if the operator has deleted it from the
inventory.

This module finds two mistakes, and returns a refusal for each. One mistake is to delete a host from the inventory while
it still matters, for example because it runs tasks. The other is to list one machine as two hosts. To find them, the
module examines the hosts' facts, and may contact unlisted members too.
"""

from collections.abc import Collection, Iterator, Sequence
from dataclasses import replace

from mesosctl.errors import MesosctlError
from mesosctl.facts import Facts
from mesosctl.inventory import edit
from mesosctl.model import Cluster, Host, Role
from mesosctl.model.record import Member, Record
from mesosctl.model.state import ClusterState
from mesosctl.operations.context import ClusterReader
from mesosctl.problems import Problem
from mesosctl.support.addresses import is_address, is_loopback
from mesosctl.support.text import host_list, list_some
from mesosctl.tasks.common import agent_hostname
from mesosctl.tasks.identity import own_addresses
from mesosctl.tasks.record import members
from mesosctl.tasks.safety_checks import machines, membership
lazy from mesosctl.clients.master import find_agent_of_host


def find_refusals(context: ClusterReader, leaving: Collection[str], *, configures: bool) -> list[Problem]:
    """Return refusals for members that must not be deleted from the inventory, or for machines that are listed wrongly.

    `leaving` has the names of the hosts that the operation itself removes, and those hosts may be missing from the
    inventory. `configures` is true if the operation writes the configuration of ZooKeeper, Mesos and Marathon. Only
    then is the inventory checked for wrongly listed machines, and for new servers that cannot be reached.
    """
    cluster = context.cluster
    # Stop here if a machine is listed wrongly. If a member's entry was changed, the member also appears to have been
    # deleted from the inventory. The checks below would then give misleading advice.
    if configures and (listing_refusals := _find_mistaken_machines(context)):
        return listing_refusals

    unlisted = members.find_unlisted(cluster, context.facts)
    leaving = {*leaving, *(member.name for member in unlisted if _is_half_removed(cluster, member))}
    unlisted = [member for member in unlisted if member.name not in leaving]

    unlisted_facts = _gather_facts(context, [members.build_host(cluster, member) for member in unlisted])
    problems = list(membership.find_refusals(cluster, context.facts, unlisted_facts, leaving))

    # If SSH does not reach an unlisted agent, ask the masters whether it has tasks.
    already_checked = {*unlisted_facts, *(host for problem in problems for host in problem.hosts)}
    unreachable_agents = [
        member for member in unlisted if Role.AGENT in member.roles and member.name not in already_checked
    ]
    problems += _find_agents_with_tasks(context, unreachable_agents)

    if configures:
        problems += membership.check_new_servers_reachable(cluster, context.unreachable)
    return problems


def announce_changes(context: ClusterReader, leaving: Collection[str]) -> None:
    """Print which unlisted members will be dropped from the cluster, and which addresses were found for the hosts."""
    _announce_addresses(context)
    unlisted = members.find_unlisted(context.cluster, context.facts)
    if dropped := [member.name for member in unlisted if member.name not in leaving]:
        # Only a cluster with `secure: true` has a vault, and so can lock a host out.
        effect = "the cluster will refuse it" if context.cluster.vault else "it will no longer be managed"
        context.events.say(f"The inventory no longer has {host_list(dropped, 60)}; {effect}.")


def _announce_addresses(context: ClusterReader) -> None:
    """Print the addresses that hosts are about to get, and warn of entries that will cause trouble."""
    cluster, facts = context.cluster, context.facts
    reached = [host for host in cluster.hosts if host.name in facts]
    # If the other hosts cannot use a host's entry, mesosctl works out another address for the host and sets
    # `host.place`. Announce that address unless the host already has it. `own_addresses` returns the addresses that a
    # host has been configured with so far.
    readdressed = [host for host in reached if host.place and host.address not in own_addresses(facts[host.name])]
    if readdressed:
        width = max(len(host.name) for host in readdressed)
        lines = "".join(f"\n  {host.name:{width}}  {host.address}" for host in readdressed)
        context.events.say(f"The hosts will reach each other at these addresses:{lines}")

    for host in readdressed:
        if is_loopback(host.entry) and not is_loopback(host.address):
            why = f"{host.entry} means a different host on each control machine"
            context.events.warn(f"note: {why}; to share the inventory, list the host by its name")

    # A host's name may itself be an IP address, for example a public address that the other hosts cannot reach. If the
    # agent registers under that name, other services would connect to the wrong address.
    for host in reached:
        hostname = agent_hostname(cluster, host)
        is_named_after_other_address = hostname == host.name and hostname != host.ip and is_address(hostname)
        if host.has(Role.AGENT) and is_named_after_other_address:
            context.events.warn(
                f"warning: the agent at {host.ip} registers as {hostname}, where health checks and the ingress "
                f"will not reach its tasks. After this run, delete `{hostname}=` from its entry and bootstrap again"
            )


def relist_members(cluster: Cluster, record: Record, name: str) -> tuple[bytes, list[Member]] | None:
    """Add the unlisted members to the inventory's text again. Return the new text and those members.

    The operator wants to remove the host `name`, but has already deleted it from the file. A proper removal needs the
    host to be listed. The other unlisted members are added too, because hosts must be removed one at a time.

    Returns None if `name` is not an unlisted member. Raises RefusedError if the file cannot be edited safely.
    """
    cluster = replace(cluster, record=record)
    unlisted = [member for member in members.find_unlisted(cluster, {}) if not _is_half_removed(cluster, member)]
    if all(member.name != name for member in unlisted):
        return None

    text = cluster.path.read_bytes()
    if any(Role.ZOOKEEPER in member.roles for member in unlisted):
        edit.require_zookeeper_ids(cluster, text, record.members)
    for member in unlisted:
        text = edit.with_member(cluster.path, text, member, members.find_host_with_same_login(cluster, member))
    return text, unlisted


def _find_mistaken_machines(context: ClusterReader) -> list[Problem]:
    """Return a refusal for each machine that is listed twice, or that the record knows under another entry.

    This may contact further hosts: possible duplicates whose facts are missing, and the former entries of members.
    """
    cluster, facts = context.cluster, dict(context.facts)
    facts |= _gather_facts(context, _list_possible_duplicates(context))
    if duplicates := list(machines.find_duplicate_machines(cluster, facts)):
        return duplicates

    # A host under a new entry may report that it was set up as an existing member. That host is either the same machine
    # or a clone. To tell which, find out whether a machine still answers at the member's former entry.
    former_hosts = [
        members.build_host(cluster, member)
        for member, host in members.find_successors(cluster, facts)
        if host.name in facts
    ]
    answers = _gather_facts(context, former_hosts)
    facts_at_former_entries = {host.entry: answers[host.name] for host in former_hosts if host.name in answers}
    return [
        problem
        for problem in machines.check_changed_entries(cluster, facts, facts_at_former_entries)
        if not context.accepted.covers(problem)
    ]


def _list_possible_duplicates(context: ClusterReader) -> list[Host]:
    """Return the hosts that have not been contacted yet, and may be the same machine as another host.

    A "new" host is one that the record does not list. There are two kinds of suspects. If a new host was once set up
    with the address of some listed host, that listed host is a suspect. And if any member is unlisted, all new hosts
    are suspects, because one of them may be that member under a new entry.
    """
    cluster, facts = context.cluster, context.facts
    roles_by_member_entry = cluster.record.roles if cluster.record else {}
    new_hosts = [host for host in cluster.hosts if host.entry not in roles_by_member_entry]
    claimed_addresses = {
        address for host in new_hosts if host.name in facts for address in own_addresses(facts[host.name])
    }

    suspects = [host for host in cluster.hosts if host.entry in claimed_addresses]
    if members.find_unlisted(cluster, facts):
        suspects += new_hosts
    return [host for host in suspects if host.name not in facts and host.name not in context.unreachable]


def _is_half_removed(cluster: Cluster, member: Member) -> bool:
    """Return whether an interrupted `remove` or `replace` has already deleted this member from the inventory."""
    return ClusterState(cluster.state_dir).departure_marker(member.name).exists()


def _gather_facts(context: ClusterReader, hosts: Sequence[Host]) -> dict[str, Facts]:
    """Return the facts of those hosts that answer, without adding them to the operation's own facts."""
    if not hosts:
        return {}

    # Do not reuse the operation's connections. They are stored by host name, and the name of an unlisted member may now
    # belong to another machine.
    with context.on(*hosts).open_run(transport=context.connect(context.cluster)) as run:
        run.gather()
    return run.facts


def _find_agents_with_tasks(context: ClusterReader, unreachable_agents: Sequence[Member]) -> Iterator[Problem]:
    """Yield a refusal for each of these agents that has tasks, according to the masters.

    An agent that SSH does not reach may still be connected to the masters. If the masters have lost the agent too, it
    counts as dead, and has no tasks to lose.
    """
    if not unreachable_agents:
        return

    try:
        with context.apis() as apis:
            agents, tasks = apis.master().agents(), apis.master().tasks()
    except MesosctlError:
        # Refuse nothing if the masters do not answer, since this operation may be the one that repairs them.
        return

    for member in unreachable_agents:
        agent = find_agent_of_host(members.build_host(context.cluster, member), agents)
        # The masters report a draining agent as deactivated instead of connected, although it is alive.
        if not agent or not (agent.connected or agent.deactivated):
            continue
        if running := [task.id for task in tasks if task.agent_id == agent.id]:
            reason = f"These tasks would keep running outside the cluster: {list_some(running, 'tasks')}"
            yield membership.make_removed_member_refusal(context.cluster, member, reason)
