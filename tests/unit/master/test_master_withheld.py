"""The master does not offer what an agent withholds: occupied ports, and MOUNT disks that hold trash."""

from __future__ import annotations

from typing import Any

import msgspec
import pytest

from mesosctl.runtime import agent_protocol, docker_down
from mesosctl.runtime.agent_protocol import Pong, Withheld
from mesosctl.runtime.protocol.cluster import AgentInfo
from mesosctl.runtime.protocol.offers import Offer
from mesosctl.runtime.protocol.resources import Resource
from mesosctl.runtime.resources import Resources
from tests.helpers.runtime.master_cluster import Cluster
from tests.unit.master.operations import DYNAMIC, perform, resource

SOURCE = {"type": "MOUNT", "mount": {"root": "/mnt/a"}}
DISK: dict[str, Any] = resource("disk", 100, disk={"source": SOURCE})
RESERVED = DISK | {"reservations": [DYNAMIC]}
MOUNTED = {"persistence": {"id": "v"}, "volume": {"container_path": "data", "mode": "RW"}}
VOLUME = RESERVED | {"disk": {"source": SOURCE, **MOUNTED}}


@pytest.fixture
def cluster() -> Cluster:
    cluster = Cluster()
    resources = (*Resources.parse("cpus:2;mem:512;ports:[31000-31002]").to_messages(), msgspec.convert(DISK, Resource))
    info = AgentInfo(hostname="localhost", resources=resources)
    cluster.master.register_agent("a1", "127.0.0.1", agent_protocol.Register(info, "1.11.0"))
    cluster.subscribe(roles=["eng"])
    return cluster


def offered(cluster: Cluster) -> Resources:
    cluster.clock.advance(6)
    return Resources.total([offer.resources for offer in cluster.master.state.offers.values()])


def test_occupied_ports_are_offered_again_once_they_are_free(cluster: Cluster) -> None:
    assert len(offered(cluster).ranges("ports")) == 3
    cluster.send("a1", Pong(Withheld(ports=frozenset({31000, 31002}))))
    assert str(offered(cluster).ranges("ports")) == "[31001-31001]"
    cluster.send("a1", Pong())
    assert len(offered(cluster).ranges("ports")) == 3


def test_a_mount_disk_is_not_offered_until_the_agent_finds_no_trash_on_it(cluster: Cluster) -> None:
    perform(cluster, "RESERVE", resources=[RESERVED])
    perform(cluster, "CREATE", volumes=[VOLUME])
    perform(cluster, "DESTROY", volumes=[VOLUME])
    assert offered(cluster).scalar("disk") == 0
    cluster.send("a1", Pong(Withheld(disks=frozenset({"/mnt/a"}))))
    perform(cluster, "UNRESERVE", resources=[RESERVED])
    assert offered(cluster).scalar("disk") == 0
    cluster.send("a1", Pong())
    assert offered(cluster).scalar("disk") == 100


def test_offers_say_that_docker_is_down_and_return_at_once_when_it_is_back(cluster: Cluster) -> None:
    def latest_offer() -> Offer:
        cluster.clock.advance(1)
        return [offer for event in cluster.take("s1", "OFFERS") if event.offers for offer in event.offers.offers][-1]

    cluster.send("a1", Pong(Withheld(containers=True)))
    marked = latest_offer()
    assert docker_down.marks_offer(marked)
    assert Resources.from_messages(marked.resources).scalar("cpus") == 2

    cluster.call("s1", "DECLINE", offer_ids=[{"value": marked.id.value}], filters={"refuse_seconds": 3600})
    cluster.send("a1", Pong())
    assert not docker_down.marks_offer(latest_offer())
