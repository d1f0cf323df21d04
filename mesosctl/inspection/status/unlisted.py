"""Finds a leading master or registered agents that are part of the cluster, but are not in the inventory.

`mesosctl status` and `doctor` report these hosts. Either the inventory is out of date, or someone has deleted a host
from it without running `mesosctl remove`.
"""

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
    """Yield a problem for each unlisted host.

    `answers` has the values that each host printed for `mesosctl status`, by host name.
    """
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


def _make_problem(cluster: Cluster, aliases: list[str], role: str) -> Problem:
    """Return the problem for an unlisted host. `aliases` are its names and addresses, and `role` describes what it is.

    The cluster's servers keep a record of all member hosts, and this machine has a cached copy of that record. If the
    record lists the host, the message uses the recorded name.
    """
    record = read_cached(ClusterState(cluster.state_dir))
    members = record.members if record else ()
    member_names = [member.name for member in members if member.name in aliases or member.address in aliases]
    name = member_names[0] if member_names else aliases[0]

    removal_advice = (
        "To take the host out" if member_names else "To take the host out, list it, run `mesosctl bootstrap`, and then"
    )
    return Problem(
        "unlisted",
        (name,),
        f"{name} is {role}, but the inventory does not list it",
        f"if this inventory is out of date, get the current one. {removal_advice}: mesosctl remove {name}",
        title="missing from the inventory",
    )
