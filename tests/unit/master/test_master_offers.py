"""When resources are offered that became free between two allocations of the master."""

from __future__ import annotations

from mesosctl.runtime.master.allocator.options import AllocatorOptions
from tests.helpers.runtime.master_cluster import AGENT, FRAMEWORK, MASTER, OLD_INFO, Cluster

INTERVAL = 10.0
SOON = 0.1


def cluster(agents: int = 1) -> Cluster:
    """With a framework that has an offer of every agent."""
    made = Cluster(allocation=AllocatorOptions(allocation_interval=INTERVAL))
    for number in range(agents):
        made.register(f"a{number + 1}", port=5051 + number)
    made.subscribe()
    made.clock.advance(0)
    return made


def test_unused_resources_of_an_offer_are_offered_at_once() -> None:
    site = cluster()
    site.launch("t1")
    site.clock.advance(SOON)
    site.launch("t2")
    site.clock.advance(SOON)
    assert len(site.take("s1", "OFFERS")) == 3


def test_resources_of_an_ended_task_are_offered_at_once() -> None:
    site = cluster()
    site.launch("t1", cpus=2)
    site.clock.advance(SOON)
    site.take("s1")
    site.call("s1", "DECLINE", offer_ids=[{"value": site.offer()}], filters={"refuse_seconds": 1000})
    site.clock.advance(SOON)
    assert not site.take("s1", "OFFERS")
    site.update("t1", "TASK_FINISHED")
    site.clock.advance(SOON)
    assert len(site.take("s1", "OFFERS")) == 1


def test_declined_resources_are_offered_to_the_next_framework_at_once() -> None:
    site = cluster()
    site.subscribe("s2", None, **OLD_INFO)
    site.clock.advance(SOON)
    assert not site.take("s2", "OFFERS")
    site.call("s1", "DECLINE", offer_ids=[{"value": site.offer()}])
    site.clock.advance(SOON)
    assert len(site.take("s2", "OFFERS")) == 1


def test_a_decline_without_a_filter_lasts_until_the_next_interval() -> None:
    site = cluster()
    site.take("s1")
    site.call("s1", "DECLINE", offer_ids=[{"value": site.offer()}], filters={"refuse_seconds": 0})
    site.clock.advance(INTERVAL / 2)
    assert not site.take("s1", "OFFERS")
    site.clock.advance(INTERVAL / 2)
    assert len(site.take("s1", "OFFERS")) == 1


def test_after_many_agents_at_once_the_next_ones_wait_longer() -> None:
    site = cluster(agents=100)
    offers = list(site.master.state.frameworks[FRAMEWORK].offers.values())
    other = next(offer for offer in offers if offer.agent_id != AGENT)
    rest = [{"value": offer.id} for offer in offers if offer is not other]
    site.subscribe("s2", f"{MASTER}-0001", **OLD_INFO)
    site.call("s1", "DECLINE", offer_ids=rest)
    site.clock.advance(SOON)
    assert len(site.master.state.frameworks[f"{MASTER}-0001"].offers) == 99
    site.call("s1", "DECLINE", offer_ids=[{"value": other.id}])
    site.clock.advance(SOON)
    assert len(site.master.state.frameworks[f"{MASTER}-0001"].offers) == 99
    site.clock.advance(1)
    assert len(site.master.state.frameworks[f"{MASTER}-0001"].offers) == 100
