"""Agents as the master reports them, and the apps on them."""

from dataclasses import replace

import msgspec

from mesosctl.clients.answers import AppOrPod
from mesosctl.clients.master import Agent
from mesosctl.clients.state import build_states
from mesosctl.model import Host, Role
from mesosctl.operations.patch.batches import Occupancy
from mesosctl.shared.marathon_model.answers.status import AppAnswer


def agent(name, rack="a", **more):
    settings = {"deactivated": False, "attributes": {"rack": rack}, "free": {"cpus": 2, "mem": 1024}, **more}
    return Agent(id=name, hostname=name, endpoint="", state="", **settings)


AGENT = agent("h1")


NAMES = [f"a{number}" for number in range(1, 21)]


def host(name, *roles):
    return Host(name=name, address=name, roles=frozenset({Role.AGENT, *roles}))


def app(id, places, *, volume_sizes=(), constraints=(), actions=(), **fields):
    """The state of an app with a running task on each of these agents."""
    definition = {
        "id": id,
        "cpus": 1,
        "instances": len(places),
        "constraints": msgspec.to_builtins(constraints),
        "container": {"volumes": [{"persistent": {"size": size}} for size in volume_sizes]},
        "tasks": [{"id": f"{id}.{name}", "slaveId": name, "host": name, "state": "TASK_RUNNING"} for name in places],
        **fields,
    }
    return replace(build_states([AppOrPod(msgspec.convert(definition, AppAnswer), definition)])[id], actions=actions)


def occupancy(*apps, free=None, **more):
    """`free` has the free CPUs of the agents that have any. Without it, all have plenty."""
    cpus = dict.fromkeys(NAMES, 100) if free is None else free
    agents = [Agent(name, name, "", False, "", free={"cpus": cpus.get(name, 0)}) for name in NAMES]
    return Occupancy(agents, {each.id: each for each in apps}, **more)
