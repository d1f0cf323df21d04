"""A host that is down or new does not keep a safety check from judging the hosts after it."""

from dataclasses import replace
from pathlib import Path

import pytest

from mesosctl.facts import make_typical_facts
from mesosctl.facts.mesos import MesosFacts, ServiceConfiguration
from mesosctl.facts.zookeeper import DataDirectory, ZooKeeperFacts
from mesosctl.model import Cluster, Host, Mesos, MesosAgent, MesosMaster, Role
from mesosctl.tasks import safety_checks
from mesosctl.tasks.mesos.flags import agent_flags, master_flags

NEW = make_typical_facts("debian")
ROLES = frozenset({Role.ZOOKEEPER, Role.MASTER, Role.AGENT})
FIRST, LAST = (Host(name=f"h{n}", address=f"192.0.2.{n}", roles=ROLES, zookeeper_id=n) for n in (1, 2))
CLUSTER = Cluster(name="c", path=Path("i"), state_dir=Path("s"), hosts=(FIRST, LAST), distribution="bundled")


def install(host, **mesos):
    master = ServiceConfiguration(runtime="bundled", started=True, flags=master_flags(CLUSTER, host), zk_path="/mesos")
    agent = ServiceConfiguration(runtime="bundled", started=True, flags=agent_flags(CLUSTER, host))
    return replace(NEW, mesos=MesosFacts(master=master, agent=agent, **mesos))


BUSY = install(LAST, tasks=("web.1",))
FOREIGN_ZOOKEEPER = replace(make_typical_facts("redhat"), zookeeper=ZooKeeperFacts(config="read", version="3.5.0"))
ONLY_A_LOG = ZooKeeperFacts(
    config="read",
    ours=True,
    without_snapshot=frozenset({"/data"}),
    settings={"dataDir": "/data"},
    directories={"/data": DataDirectory(path="/data", logs=True, commits=True)},
)
DANGERS = {
    "zookeeper-snapshot": (Mesos(), replace(NEW, zookeeper=ONLY_A_LOG)),
    "mesos-kernel": (Mesos(), replace(NEW, kernel="3.10.0")),
    "zookeeper-package": (Mesos(), FOREIGN_ZOOKEEPER),
    "mesos-registry": (Mesos(zk_path="/other"), BUSY),
    "framework-authentication": (Mesos(master=MesosMaster(flags={"authenticate_frameworks": "true"})), BUSY),
    "agent-work-dir": (Mesos(agent=MesosAgent(work_dir="/srv/agent")), BUSY),
}
"""By the id of its refusal, the inventory's section and the facts of the host that is in danger."""


@pytest.mark.parametrize("first", [{}, {"h1": NEW}], ids=["down", "new"])
@pytest.mark.parametrize("id", DANGERS)
def test_the_last_host_is_refused_until_that_is_accepted(id, first):
    mesos, facts = DANGERS[id]
    refusals = safety_checks.find_refusals(replace(CLUSTER, mesos=mesos), {**first, "h2": facts})
    assert [refusal.may_be_accepted for refusal in refusals if refusal.id == id] == [True]


def test_a_host_that_has_the_new_registry_path_does_not_excuse_one_that_lacks_it():
    former = replace(BUSY, mesos=replace(BUSY.mesos, master=replace(BUSY.mesos.master, zk_path="/former")))
    refusals = safety_checks.find_refusals(CLUSTER, {"h1": install(FIRST), "h2": former})
    assert [refusal.hosts for refusal in refusals if refusal.id == "mesos-registry"] == [("h2",)]
