"""Agents as the master reports them, and the apps on them."""

from mesosctl.clients.master import Agent
from mesosctl.clients.workloads import Replica, Workload
from mesosctl.model import Host, Role
from mesosctl.operations.patch.batches import Occupancy


def agent(name, rack="a", **more):
    settings = {"deactivated": False, "attributes": {"rack": rack}, "free": {"cpus": 2, "mem": 1024}, **more}
    return Agent(id=name, hostname=name, endpoint="", state="", **settings)


AGENT = agent("h1")


NAMES = [f"a{number}" for number in range(1, 21)]


def host(name, *roles):
    return Host(name=name, address=name, roles=frozenset({Role.AGENT, *roles}))


def app(id, places, *, pinned="", constraints=(), actions=()):
    replicas = tuple(Replica(f"{id}.{name}", name, name, ready=True) for name in places)
    return Workload(id, len(replicas), replicas, constraints, {"cpus": 1}, pinned, actions)


def occupancy(*apps, free=None, **more):
    """`free` has the free CPUs of the agents that have any. Without it, all have plenty."""
    cpus = dict.fromkeys(NAMES, 100) if free is None else free
    agents = [Agent(name, name, "", False, "", free={"cpus": cpus.get(name, 0)}) for name in NAMES]
    return Occupancy(agents, {each.id: each for each in apps}, **more)
