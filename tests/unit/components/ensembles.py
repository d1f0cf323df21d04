"""ZooKeeper ensembles, the facts of their servers, and what is refused for them."""

from dataclasses import replace
from pathlib import Path

from mesosctl.facts import Facts, make_typical_facts
from mesosctl.facts.zookeeper import DataDirectory, ZooKeeperFacts
from mesosctl.model import Cluster, Host, Role, Zookeeper
from mesosctl.problems import Problem
from mesosctl.tasks import safety_checks

NEW = make_typical_facts("debian")
DATA = "/var/lib/zookeeper"
WRITTEN = DataDirectory(
    path=DATA, snapshots=True, logs=True, commits=True, identity="1:1", owner="zookeeper:zookeeper", mount="/"
)


def server(number: int) -> Host:
    return Host(name=f"z{number}", address=f"10.0.0.{number}", roles=frozenset({Role.ZOOKEEPER}), zookeeper_id=number)


def cluster(members: list[int], **settings: object) -> Cluster:
    zookeeper = Zookeeper(**settings)  # type: ignore[arg-type]
    hosts = tuple(server(number) for number in members)
    return Cluster(name="c", path=Path("i"), state_dir=Path("s"), hosts=hosts, zookeeper=zookeeper)


def member(number: int, ensemble: list[int], mode: str = "follower", **its: object) -> Facts:
    """A host whose server mesosctl has set up for an ensemble; an empty ensemble is a standalone server."""
    settings = {"dataDir": DATA, "clientPort": "2181"}
    settings |= {f"server.{other}": f"10.0.0.{other}:2888:3888" for other in ensemble}
    data = replace(WRITTEN, myid=str(number))
    known = {"config": "read", "ours": True, "settings": settings, "mode": mode, "directories": {DATA: data}}
    return replace(NEW, zookeeper=ZooKeeperFacts(**{**known, **its}))  # type: ignore[arg-type]


def found(declared: Cluster, facts: dict[int, Facts]) -> list[Problem]:
    refusals = safety_checks.find_refusals(declared, {f"z{number}": its for number, its in facts.items()})
    assert all(refusal.text and refusal.fix for refusal in refusals)
    return refusals


def refused(members: list[int], facts: dict[int, Facts], **settings: object) -> list[str]:
    return [refusal.id for refusal in found(cluster(members, **settings), facts)]


def with_others(members: list[int], *others: int) -> Cluster:
    """These members, and hosts that have another role."""
    declared = cluster(members)
    agents = tuple(replace(server(number), roles=frozenset({Role.AGENT}), zookeeper_id=None) for number in others)
    return replace(declared, hosts=declared.hosts + agents)
