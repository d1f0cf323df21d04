"""A running ensemble gets TLS, loses it, and gets other members, while a client keeps its session."""

import json

import pytest

from mesosctl.lab import ImageKind
from tests.cluster.labs import cluster_of
from tests.helpers.waiting import eventually

pytestmark = pytest.mark.slow

APP = {"id": "/keep", "cmd": "sleep 100000", "cpus": 0.1, "mem": 32}
ROLES = {"h1": "zookeeper master marathon agent", "h2": "zookeeper", "h3": "zookeeper"}


@pytest.fixture(scope="module")
def running(make_lab, tmp_path_factory):
    folder = tmp_path_factory.mktemp("tls")
    with cluster_of(make_lab, "tls", ROLES, ImageKind.BAKED, folder) as cluster:
        cluster.mesosctl("bootstrap", "--yes")
        cluster.mesosctl("start-cluster")
        (folder / "app.json").write_text(json.dumps(APP))
        cluster.mesosctl("app", "run", str(folder / "app.json"))
        yield cluster


@pytest.fixture
def cluster(running):
    """The cluster. After the test it is healthy and as declared, and has the same task and client session."""
    task = running.sh("h1", "pgrep -fx 'sleep 100000'")
    with running.client() as client:
        client.create("/session", ephemeral=True)
        yield running
        eventually(lambda: running.status()["green"])
        running.mesosctl("plan")
        assert running.sh("h1", "pgrep -fx 'sleep 100000'") == task
        assert client.exists("/session")
        assert client.get_children("/mesos"), "clients without TLS and password still find the leader"


def switches(cluster):
    command = "grep -E '^(sslQuorum|portUnification)=' /etc/zookeeper/conf/zoo.cfg || :"
    return {" ".join(cluster.sh(host, command).split()) for host in ROLES}


def test_only_a_whole_bootstrap_changes_tls(cluster):
    cluster.mesosctl("secure", "--yes")
    cluster.edit(lambda document: document.update(zookeeper={"tls": False}))
    cluster.mesosctl("bootstrap", "--yes")
    cluster.mesosctl("plan")
    assert switches(cluster) == {""}
    assert "pem" not in cluster.sh("h2", "ls /etc/zookeeper/conf")
    cluster.edit(lambda document: document.pop("zookeeper"))
    checks = ("test_zookeeper_requires_tls", "test_zookeeper_certificate", "test_managed_files")
    cluster.comes_to_break({(host, check) for host in ROLES for check in checks})
    assert cluster.changed("bootstrap", "--yes", "--limit", "h1") == []
    cluster.mesosctl("upgrade", "--yes")
    assert switches(cluster) == {""}
    cluster.mesosctl("bootstrap", "--yes")
    cluster.comes_to_break(set())


def test_servers_leave_and_join_with_tls(cluster):
    def leave(document):
        for name in ("h2", "h3"):
            document["hosts"][name]["roles"] = ["agent"]
            del document["hosts"][name]["zookeeper_id"]

    def join(document):
        for number in (2, 3):
            document["hosts"][f"h{number}"].update(roles=["agent", "zookeeper"], zookeeper_id=number)

    cluster.mesosctl("secure", "--yes")
    cluster.edit(leave)
    cluster.mesosctl("bootstrap", "--yes")
    cluster.sh("h2", "test ! -e /etc/zookeeper/conf/keystore.pem")
    cluster.edit(join)
    cluster.mesosctl("bootstrap", "--yes")
    assert sorted(cluster.modes().values()) == ["follower", "follower", "leader"]
