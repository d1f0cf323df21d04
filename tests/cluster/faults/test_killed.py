"""A control machine that is killed at any moment."""

import os
import random
import signal
import time
from collections.abc import Callable, Iterator
from typing import Any

import pytest
from kazoo.client import KazooClient
from kazoo.exceptions import KazooException
from kazoo.handlers.threading import KazooTimeoutError

from mesosctl.lab import ImageKind
from tests.cluster.background import holder, start
from tests.cluster.conftest import Cluster, with_status
from tests.cluster.labs import cluster_of, leftovers
from tests.conftest import LabFactory
from tests.helpers.sites.lab_proxy import MIRRORS
from tests.helpers.waiting import eventually

SERVERS = ("h1", "h2", "h3")
DAEMON = "/etc/docker/daemon.json"
CONTENT = (
    "find /etc /root /usr/local /usr/bin/gitproxy /var/lib/zookeeper/myid -type f "
    "! -name '.*.mesosctl-new' ! -path '*/.cache/*' ! -path /etc/docker/key.json -exec sha256sum {} + 2>/dev/null || :"
)

Content = dict[str, str]
"""Checksums by path."""


@pytest.fixture(scope="module")
def three(make_lab: LabFactory, tmp_path_factory: pytest.TempPathFactory) -> Iterator[Cluster]:
    """Three servers, one of them an agent too; nothing was done to them yet."""
    roles = {"h1": "zookeeper master marathon", "h2": "zookeeper master", "h3": "zookeeper master agent"}
    with cluster_of(make_lab, "killed", roles, ImageKind.BAKED, tmp_path_factory.mktemp("killed")) as cluster:
        yield cluster


def plenty(document: dict[str, Any]) -> None:
    """One of two inventories that differ in much: files that come and go, lines in files of others, every service."""
    document.update(
        limits={"nofile": 70000},
        zookeeper={"max_client_connections": 99},
        mesos={"agent": {"attributes": {"rack": "r1"}}},
        proxy={
            "http": "http://127.0.0.9:3128",
            "username": "anna",
            "password": "env:PROXY_PASSWORD",
            "no_proxy": {"domains": MIRRORS},
        },
    )


def little(document: dict[str, Any]) -> None:
    """The other."""
    for key in ("limits", "zookeeper", "mesos", "proxy"):
        document.pop(key, None)


def content(cluster: Cluster) -> dict[str, Content]:
    """What all files hold now, by host."""
    found = {}
    for host in SERVERS:
        lines = cluster.sh(host, CONTENT).splitlines()
        found[host] = {path: digest for digest, path in (line.split(maxsplit=1) for line in lines)}
    return found


def write(cluster: Cluster, text: str) -> bool:
    """Write a node if the ensemble takes it right now."""
    client = KazooClient(cluster.servers(), timeout=15)
    try:
        client.start(timeout=15)
        client.create(f"/{text}", b"", makepath=True)
    except KazooException, KazooTimeoutError:
        return False
    finally:
        client.stop()
        client.close()
    return True


@pytest.mark.slow
@pytest.mark.timeout(2400)
def test_killed_at_random_moments(three: Cluster) -> None:
    """A moment is a while after some line of what a run says, so that it does not depend on the machine's speed.

    With an even number of kills the last run is one with `little`.
    """
    kills = 20
    seed = int(os.environ.get("MESOSCTL_TEST_SEED", "17"))
    print(f"MESOSCTL_TEST_SEED={seed}")
    moments = random.Random(seed)
    states = [content(three)]
    lengths: dict[Callable[[dict[str, Any]], None], int] = {}
    for change in (little, plenty, little):
        three.edit(change)
        lengths[change] = len(three.mesosctl("bootstrap", "--yes", "--verbose").stdout.splitlines())
        states.append(content(three))
    managed = {
        (host, path)
        for host in SERVERS
        for path in {path for state in states for path in state[host]}
        if len({state[host].get(path) for state in states}) > 1
    }
    assert len(managed) > 60

    acknowledged = []
    finished = 0
    for number in range(kills):
        change = (plenty, little)[number % 2]
        three.edit(change)
        process = start(three)
        lines, delay = moments.randrange(lengths[change]), moments.uniform(0, 0.5)
        assert process.stdout
        for _ in zip(range(lines), process.stdout, strict=False):
            pass
        time.sleep(delay)
        process.kill()
        process.communicate()
        finished += process.returncode != -signal.SIGKILL
        now = content(three)
        for host, path in managed:
            allowed = {state[host].get(path) for state in states}
            assert now[host].get(path) in allowed, f"after kill {number} of seed {seed}: {host} {path}"
        strange = {path for host in SERVERS for path in now[host].keys() - {p for s in states for p in s[host]}}
        assert not strange - {DAEMON}, "which has live-restore while Docker restarts"
        if write(three, f"killed-{kills}/{number}"):
            acknowledged.append(str(number))
    print(f"{finished} of {kills} runs ended before their kill, {len(acknowledged)} writes in between")
    assert finished < kills / 2

    three.mesosctl("bootstrap", "--yes")
    assert with_status(three.report("bootstrap", "--yes"), "changed") == []
    assert three.mesosctl("plan").returncode == 0
    final = content(three)
    for host, path in managed:
        assert final[host].get(path) == states[-1][host].get(path), f"{host} {path}"
    assert not [host for host in SERVERS if DAEMON in final[host]]
    for host in SERVERS:
        assert leftovers(three, host) == []
        assert holder(three, host) == ""
        assert three.sh(host, "ls -A /var/lib/mesosctl/dirty | grep -v apt-lists || :") == ""
        assert not three.sh(host, "grep -i 'corrupt\\|unable to load database' /var/log/zookeeper/*.log || :")
    eventually(lambda: sorted(three.modes().values()) == ["follower", "follower", "leader"])
    client = KazooClient(three.servers(), timeout=10)
    client.start(timeout=30)
    try:
        assert set(client.get_children(f"/killed-{kills}")) >= set(acknowledged), "no acknowledged write was lost"
    finally:
        client.stop()
        client.close()
