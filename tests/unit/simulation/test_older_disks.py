"""An agent returns with another copy of its work folder. The master must neither create nor destroy a used volume."""

import shutil

import pytest

from mesosctl.runtime.agent.volumes import is_volume, persistence_id
from mesosctl.runtime.marathon.core.structs import Condition
from tests.unit.simulation.small_cluster import small_cluster

VOLUME = {"containerPath": "data", "persistent": {"size": 16}}
APP = {"id": "/db", "cmd": "run", "cpus": 0.1, "mem": 32, "container": {"volumes": [VOLUME]}}
POD = {
    "id": "/db",
    "volumes": [{"name": "data", "persistent": {"size": 16}}],
    "containers": [
        {
            "name": "main",
            "exec": {"command": {"shell": "run"}},
            "resources": {"cpus": 0.1, "mem": 32},
            "volumeMounts": [{"name": "data", "mountPath": "data"}],
        }
    ],
}


def boot_from(cluster, copy):
    """Reboot the agent's host with a copy of its work folder, and wait until all has settled."""
    cluster.host.reboot()
    shutil.rmtree(cluster.host.work_dir)
    shutil.copytree(copy, cluster.host.work_dir, symlinks=True)
    cluster.host.start_soon(1)
    cluster.world.clock.advance(300)


def describe(cluster):
    """Return whether the database runs, and the volumes that the agent has."""
    (instance,) = cluster.marathon.instances("/db")
    volumes = filter(is_volume, cluster.host.agent.agent.checkpointed)
    return instance.condition is Condition.RUNNING, list(map(persistence_id, volumes))


@pytest.mark.parametrize(
    ("kind", "definition", "between"),
    [("app", APP, "nothing"), ("pod", POD, "nothing"), ("app", APP, "restart_agent"), ("app", APP, "restart_master")],
)
def test_a_database_waits_until_its_disk_is_back(tmp_path, kind, definition, between):
    with small_cluster() as cluster:
        cluster.world.clock.advance(20)
        shutil.copytree(cluster.host.work_dir, tmp_path / "older", symlinks=True)
        cluster.submit(kind, definition)
        cluster.world.clock.advance(20)
        getattr(cluster, between, lambda: None)()
        cluster.world.clock.advance(60)
        is_running, volumes = describe(cluster)
        assert (is_running, len(volumes)) == (True, 1)
        shutil.copytree(cluster.host.work_dir, tmp_path / "newer", symlinks=True)

        boot_from(cluster, tmp_path / "older")
        assert describe(cluster) == (False, [])
        assert cluster.host.agent.agent.master, "it has registered"
        assert cluster.marathon.diagnose(cluster.marathon.specs["/db"]).cause == "volume"

        boot_from(cluster, tmp_path / "newer")
        assert describe(cluster) == (True, volumes)
