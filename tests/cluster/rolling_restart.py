"""Watches three ZooKeeper servers while something restarts them."""

import threading
import uuid
from collections.abc import Iterator
from contextlib import contextmanager

from tests.cluster.conftest import Cluster
from tests.helpers.waiting import is_listening

SERVERS = ("h1", "h2", "h3")


@contextmanager
def restarting_in_turn(cluster: Cluster) -> Iterator[None]:
    """The block restarts every ZooKeeper, the leader last, while a client writes."""
    leader, before = cluster.leader(), start_times(cluster)
    node = f"/rolling-{uuid.uuid4()}"
    written: list[str] = []
    without_quorum: list[dict[str, str]] = []
    down_together: list[set[str]] = []
    stop = threading.Event()

    def write() -> None:
        with cluster.client() as zookeeper:
            zookeeper.retry(zookeeper.ensure_path, node)
            while not stop.wait(0.05):
                written.append(zookeeper.retry(zookeeper.create, f"{node}/n-", b"", sequence=True))

    def watch() -> None:
        while not stop.wait(0.2):
            modes = cluster.modes()
            # The servers are asked in turn, so one round can mix answers from before and after a restart.
            if sum(bool(mode) for mode in modes.values()) < 2 and cluster.modes() == modes:
                without_quorum.append(modes)
            if len(down := not_listening(cluster) & not_listening(cluster)) > 1:
                down_together.append(down)

    threads = [threading.Thread(target=work) for work in (write, watch)]
    for thread in threads:
        thread.start()
    try:
        yield
    finally:
        stop.set()
        for thread in threads:
            thread.join()

    after = start_times(cluster)
    assert all(after[host] > before[host] for host in SERVERS)
    assert not down_together
    assert max(after, key=after.get) == leader, "the leader goes last"
    # Only while the leader itself is away do the two others elect, and say nothing until they have.
    assert not [modes for modes in without_quorum if modes[leader]], without_quorum

    assert written
    with cluster.client() as zookeeper:
        assert {f"{node}/{child}" for child in zookeeper.get_children(node)} >= set(written), "no write was lost"


def not_listening(cluster: Cluster) -> set[str]:
    """Unlike one that is restarting, a server that only waits for an election accepts connections."""
    return {host for host in SERVERS if not is_listening(cluster.lab.host(host).address, 2181)}


def start_times(cluster: Cluster) -> dict[str, int]:
    show = "systemctl show -p ActiveEnterTimestampMonotonic --value zookeeper"
    return {host: int(cluster.sh(host, show)) for host in SERVERS}
