"""`remove` on real hosts, with each kind of instance that has a volume. `pytest -s` shows the screens."""

import json
import re

import pytest

from mesosctl.errors import ExitCode
from mesosctl.lab import ImageKind
from tests.cluster.labs import initialized
from tests.helpers.waiting import eventually

pytestmark = [pytest.mark.hosts, pytest.mark.slow]

ROLES = {"h1": "zookeeper master marathon agent", "h2": "agent", "h3": "agent"}
COMMAND = "echo started >>data/starts && exec sleep 100000"


def app(id, hosts):
    volume = {"containerPath": "data", "mode": "RW", "persistent": {"size": 16}}
    return {
        "id": id,
        "cmd": COMMAND,
        "cpus": 0.01,
        "mem": 16,
        "constraints": [["hostname", "LIKE", hosts]],
        "container": {"type": "MESOS", "volumes": [volume]},
    }


POD = {
    "id": "/pod",
    "volumes": [{"name": "data", "persistent": {"size": 16}}],
    "containers": [
        {
            "name": "main",
            "exec": {"command": {"shell": COMMAND}},
            "resources": {"cpus": 0.01, "mem": 32},
            "volumeMounts": [{"name": "data", "mountPath": "data"}],
        }
    ],
}


@pytest.fixture(scope="module")
def cluster(make_lab, tmp_path_factory):
    """All volumes are on h3."""
    folder = tmp_path_factory.mktemp("moving")
    cluster = initialized(make_lab("moving", 3, ImageKind.BAKED), ROLES, folder / "inventory.yaml")
    cluster.mesosctl("bootstrap", "--yes")
    cluster.mesosctl("start-cluster")
    for host in ("h1", "h2"):
        cluster.mesosctl("drain", host, "--yes")
    for definition in (app("/running", "h.*"), app("/suspended", "h2|h3"), app("/pinned", "h3"), POD):
        (folder / "app.json").write_text(json.dumps(definition))
        cluster.mesosctl("app", "run", str(folder / "app.json"), "--stable", "0")
    eventually(lambda: starts(cluster, "h3") == {"running": 1, "suspended": 1, "pinned": 1, "pod": 1})
    cluster.mesosctl("app", "scale", "/suspended", "0")
    cluster.mesosctl("undrain", "h2")
    return cluster


def starts(cluster, host):
    """How many tasks have started on each app's volume."""
    lines = cluster.sh(host, "cd /var/lib/mesos/agent/volumes/roles/marathon && grep -cH . */starts || :").split()
    return {line.partition("#")[0]: int(line.rpartition(":")[2]) for line in lines}


def test_all_that_can_move_keeps_its_data_and_its_state(cluster):
    screen = cluster.mesosctl("remove", "h3", "--yes").stdout
    print(screen)
    assert "/pinned: its volume on h3 cannot move" in screen
    assert "/pinned: an instance stays stopped" in screen
    (kept,) = re.findall(r"/pinned: its data were left on h3, in (\S+)", screen)
    assert cluster.sh("h3", f"wc -l <'{kept}/starts'") == "1\n"
    assert starts(cluster, "h2") == {"running": 2, "suspended": 1, "pod": 2}
    cluster.mesosctl("app", "scale", "/suspended", "1")
    eventually(lambda: starts(cluster, "h2")["suspended"] == 2)
    cluster.mesosctl("app", "destroy", "/pinned", "/suspended", "--yes")


def test_apps_of_a_lost_host_start_empty_only_when_told_to(cluster):
    cluster.mesosctl("undrain", "h1")
    cluster.mesosctl("app", "scale", "/running", "0")
    cluster.sh("h2", "systemctl stop mesos-agent")
    print(cluster.mesosctl("remove", "h2", "--yes", expect=ExitCode.REFUSED).stderr)
    cluster.lab.stop("h2")
    print(cluster.mesosctl("remove", "h2", "--force", "--yes").stdout)
    cluster.mesosctl("app", "scale", "/running", "1")
    assert starts(cluster, "h1") == {}
    for id in ("/running", "/pod"):
        cluster.mesosctl("volume", "start-empty", id, "--yes")
    eventually(lambda: starts(cluster, "h1") == {"running": 1, "pod": 1})
    assert "/running started with an empty volume" in cluster.mesosctl("doctor").stdout
