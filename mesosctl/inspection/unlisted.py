"""Finds a leading master or registered agents that are part of the cluster, but are not in the inventory.

`mesosctl status` and `doctor` report them, because the inventory is then out of date, or a host was deleted from it
without `mesosctl remove`.
"""

from __future__ import annotations

from collections.abc import Iterator, Mapping

from mesosctl.facts.answer import PrintedValues
from mesosctl.facts.identity import parse_server_addresses
from mesosctl.model import Cluster, Role
from mesosctl.model.record import read_cached
from mesosctl.model.state import ClusterState
from mesosctl.problems import Problem
from mesosctl.tasks.common import agent_hostname
from mesosctl.tasks.mesos.flags import master_flags
from mesosctl.tasks.mesos.master import unpack_agents


def find_problems(cluster: Cluster, answers: Mapping[str, PrintedValues]) -> Iterator[Problem]:
    """Yield a problem for each such host. `answers` has each host's output of the status program, by host name."""
    listed_names = {alias for host in cluster.hosts for alias in host.aliases}
    listed_names.update(master_flags(cluster, host)["hostname"] for host in cluster.with_role(Role.MASTER))
    listed_names.update(agent_hostname(cluster, host) for host in cluster.with_role(Role.AGENT))

    # A master that does not lead reports the leader's address under `follows`. The leader reports its registered agents
    # under `slaves`.
    leaders = {address for answer in answers.values() for address in parse_server_addresses(answer.first("follows"))}
    for address in sorted(leaders - listed_names):
        yield _make_problem(cluster, [address], "the leading master")

    for answer in answers.values():
        for agent in unpack_agents(answer.first("slaves")):
            aliases = [str(agent.get("hostname")), *parse_server_addresses(str(agent.get("pid", "")))]
            if agent.get("active", True) and listed_names.isdisjoint(aliases):
                yield _make_problem(cluster, aliases, "a registered agent")


def _make_problem(cluster: Cluster, aliases: list[str], what: str) -> Problem:
    """Return the problem for an unlisted host that is known by `aliases`. `what` says which role it plays.

    The cluster's servers keep a record of its members, of which this machine has a cached copy. If that record has the
    host, its name from there is used.
    """
    record = read_cached(ClusterState(cluster.state_dir))
    members = record.members if record else ()
    member_names = [member.name for member in members if member.name in aliases or member.address in aliases]
    name = member_names[0] if member_names else aliases[0]

    way_out = (
        "To take the host out" if member_names else "To take the host out, list it, run `mesosctl bootstrap`, and then"
    )
    return Problem(
        "unlisted",
        (name,),
        f"{name} is {what}, but the inventory does not list it",
        f"if this inventory is out of date, get the current one. {way_out}: mesosctl remove {name}",
        title="missing from the inventory",
    )
