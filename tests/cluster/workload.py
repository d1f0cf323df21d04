"""What users have on a cluster while it is operated on, and the proof that an operation did it no harm."""

import json
import os
import uuid
from collections.abc import Iterator
from contextlib import contextmanager
from unittest import mock

from kazoo.security import OPEN_ACL_UNSAFE

from mesosctl.clients.zookeeper import open_session
from mesosctl.inventory.load import load_inventory
from tests.cluster.conftest import Cluster
from tests.helpers.waiting import eventually

VOLUMES = {"flags": {"mesos_role": "marathon", "mesos_authentication_principal": "marathon"}}
"""What the inventory's `marathon` needs for persistent volumes."""
SESSIONS = "/sessions"
"""A znode that is open to clients without a login, as the root of a hardened cluster is not."""
WEB = {"id": "/web", "cmd": "exec sleep 100001", "cpus": 0.01, "mem": 16, "instances": 2}
DATABASE = {
    "id": "/database",
    "cmd": "echo $MESOS_TASK_ID >>data/starts && exec sleep 100002",
    "cpus": 0.01,
    "mem": 16,
    "constraints": [["hostname", "IS", "h1"]],
    "container": {"type": "MESOS", "volumes": [{"containerPath": "data", "mode": "RW", "persistent": {"size": 16}}]},
}


class Workload:
    """An app that can move, and one with a volume on h1. That host keeps its agent and its ZooKeeper server."""

    def __init__(self, cluster: Cluster) -> None:
        self.cluster = cluster
        for app in (WEB, DATABASE):
            self.run(app)
        eventually(lambda: bool(self._volume()))

    def run(self, app: dict[str, object]) -> None:
        definition = self.cluster.inventory.with_name("app.json")
        definition.write_text(json.dumps(app))
        self.cluster.mesosctl("app", "run", str(definition), "--stable", "0")

    def tasks(self, app: str) -> dict[str, str]:
        """The hosts of an app's running tasks, by task id."""
        tasks = self.cluster.report("app", "show", app)["app"]["tasks"]
        return {task["id"]: task["host"] for task in tasks if task["state"] == "TASK_RUNNING"}

    @contextmanager
    def unharmed(self, *, leaving: str = "") -> Iterator[None]:
        """As `surviving`; also the cluster is green again, and a client's ZooKeeper session lasts."""
        with self.surviving(leaving=leaving), self.cluster.client() as client:
            if not client.exists(SESSIONS):
                with (
                    mock.patch.dict(os.environ, self.cluster.environment()),
                    open_session(load_inventory(self.cluster.inventory, require_secrets=False)) as administrator,
                ):
                    administrator.create(SESSIONS, acl=OPEN_ACL_UNSAFE)
                client.sync("/")
            node = client.create(f"{SESSIONS}/{uuid.uuid4()}", ephemeral=True)
            yield
            self._until_green()
            assert client.retry(client.exists, node), "the session has ended"
            assert client.retry(client.get_children, "/mesos"), "clients without a login still find the leader"

    @contextmanager
    def surviving(self, *, leaving: str = "") -> Iterator[None]:
        """After the block tasks and the volume are as before.

        Only the tasks on the host `leaving` may have been replaced.
        """
        staying = {id: host for id, host in self.tasks("/web").items() if host != leaving}
        processes = {host: self._processes(host) for host in {"h1", *staying.values()}}
        volume = self._volume()
        yield
        tasks: dict[str, str] = {}

        def are_replaced() -> bool:
            nonlocal tasks
            tasks = self.tasks("/web")
            return len(tasks) == WEB["instances"] and leaving not in tasks.values()

        eventually(are_replaced)
        assert staying.items() <= tasks.items()
        for host, before in processes.items():
            assert before <= self._processes(host), host
        assert self._volume() == volume

    @contextmanager
    def database_untouched(self) -> Iterator[None]:
        """After the block the database is the same process, on the same data. Marathon is not asked."""
        find = "pgrep -fx 'sleep 100002'"
        before = self.cluster.sh("h1", find), self._volume()
        yield
        assert (self.cluster.sh("h1", find), self._volume()) == before

    def _until_green(self) -> None:
        try:
            self.cluster.green_status()
        except AssertionError:
            for service in ("mesos-master", "mesos-agent", "marathon"):
                print(self.cluster.mesosctl("logs", service, "-n", "25").stdout)
            raise

    def _processes(self, host: str) -> set[str]:
        return set(self.cluster.sh(host, "pgrep -fx 'sleep 10000[12]' || :").split())

    def _volume(self) -> str:
        """The database's file, with a line for each task that has started."""
        return self.cluster.sh("h1", "find /var/lib/mesos/agent/volumes -name starts -exec cat {} + 2>/dev/null || :")
