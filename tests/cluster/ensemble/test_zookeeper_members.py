"""One ZooKeeper server becomes three and one again, and moves, while an app of Marathon runs on."""

import json
from collections.abc import Iterator
from pathlib import Path
from typing import Any

import pytest

from mesosctl.errors import ExitCode
from mesosctl.lab import ImageKind
from tests.cluster.conftest import Cluster
from tests.cluster.labs import cluster_of
from tests.conftest import LabFactory
from tests.helpers.waiting import eventually

pytestmark = pytest.mark.slow
APP = {"id": "/keep", "cmd": "sleep 100000", "cpus": 0.1, "mem": 32}


@pytest.fixture
def cluster(make_lab: LabFactory, tmp_path: Path) -> Iterator[Cluster]:
    roles = {"h1": "zookeeper master marathon agent", "h2": "zookeeper", "h3": "zookeeper"}
    with cluster_of(make_lab, "members", roles, ImageKind.BAKED, tmp_path) as made:
        yield made


def test_an_app_outlives_every_change_of_zookeeper(cluster: Cluster, tmp_path: Path) -> None:
    document: dict[str, Any] = {}
    cluster.edit(document.update)
    for name, number in {"h1": 2, "h2": 3, "h3": 1}.items():  # the last to join has the smallest
        document["hosts"][name]["zookeeper_id"] = number

    def servers(*names: str, **settings: Any) -> None:
        hosts = {name: document["hosts"][name] for name in names}
        cluster.edit(lambda inventory: inventory.update(hosts=hosts, zookeeper=settings))

    def tasks() -> str:
        return cluster.sh("h1", "pgrep -fx 'sleep 100000' || :")

    def kept() -> bool:
        found = cluster.status()
        return bool(found["green"]) and found["marathon"]["apps"] == 1

    servers("h1")
    cluster.mesosctl("bootstrap", "--yes")
    cluster.mesosctl("start-cluster")
    (tmp_path / "app.json").write_text(json.dumps(APP))
    cluster.mesosctl("app", "run", str(tmp_path / "app.json"))
    task = tasks()
    assert task

    names = ("h1", "h2", "h3")
    servers(*names)
    cluster.mesosctl("bootstrap", "--yes")
    eventually(kept)
    assert sorted(cluster.modes().values()) == ["follower", "follower", "leader"]

    place: dict[str, Any] = {"data_dir": "/srv/zookeeper"}
    servers(*names, **place)
    cluster.mesosctl("bootstrap", "--yes")
    eventually(kept)

    servers("h1", **place)
    refused = cluster.mesosctl("bootstrap", "--yes", expect=ExitCode.REFUSED)
    assert refused.stderr.count("[server-removed]") == 2, "nobody could stop the others"
    servers("h1", "h2", **place)
    cluster.sh("h3", "systemctl stop zookeeper")
    cluster.mesosctl("bootstrap", "--yes", "--accept", "server-removed")
    eventually(kept)
    servers(*names, **place)  # the third comes back, with its former data
    cluster.mesosctl("bootstrap", "--yes")
    eventually(kept)
    for name in ("h2", "h3"):
        document["hosts"][name]["roles"] = ["agent"]
        del document["hosts"][name]["zookeeper_id"]
    servers(*names, **place)
    cluster.mesosctl("bootstrap", "--yes")
    eventually(kept)
    assert cluster.modes() == {"h1": "leader", "h2": "", "h3": ""}

    place |= {"data_log_dir": "/srv/zookeeper-log", "client_port": 2281}
    servers("h1", **place, settings={"clientPortAddress": cluster.lab.host("h1").address})
    cluster.mesosctl("bootstrap", "--yes")
    eventually(kept)
    assert cluster.changed("bootstrap", "--yes") == []
    assert tasks() == task
