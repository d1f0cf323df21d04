"""Orders for a frozen leader, which it reads when it wakes up deposed. None may take effect through it."""

import http.client
import json
import uuid
from abc import ABC, abstractmethod
from concurrent.futures import ThreadPoolExecutor
from contextlib import suppress

from kazoo.client import KazooClient

from mesosctl.clients.errors import NotFound
from mesosctl.clients.marathon import MarathonClient
from tests.bench.framework import Framework, task
from tests.chaos.steps import PATIENCE
from tests.chaos.tasks import insist, remove
from tests.cluster.campaign import AGENTS
from tests.cluster.conftest import Cluster

NAME = "deposed"
MARK = "/var/tmp/chaos-deposed"
"""On an agent's host: the ordered task has started there."""
COMMAND = f"touch {MARK}; exec sleep 100000"
_JSON = {"Content-Type": "application/json"}


class LateOrders(ABC):
    """Created while `host` leads: its open connections are the first thing that it reads when it wakes up."""

    def __init__(self, cluster: Cluster, marathon: MarathonClient, host: str, port: int, health: str) -> None:
        self._cluster, self._marathon = cluster, marathon
        self._name = f"{NAME}-{uuid.uuid4().hex[:8]}"
        """Differs from run to run, because Marathon keeps the history of removed apps."""
        self._address = cluster.lab.host(host).address
        self._connection = http.client.HTTPConnection(self._address, port, timeout=PATIENCE)
        self._connection.request("GET", health)
        self._connection.getresponse().read()
        for agent in AGENTS:
            cluster.sh(agent, f"rm -f {MARK}")

    @abstractmethod
    def send(self) -> None:
        """Called while it is frozen and another one leads."""

    @abstractmethod
    def effects(self) -> list[str]:
        """What the deposed leader did about them. Called when the cluster is healthy again."""

    def _answer(self) -> http.client.HTTPResponse | None:
        """The answer, if it says that the order was carried out."""
        with suppress(OSError, http.client.HTTPException):
            answer = self._connection.getresponse()
            return answer if answer.status < 300 else None
        return None

    def _traces(self, path: str) -> list[str]:
        """Of the orders: on the agents, and in the registry below `path`, where a successor would not notice them."""
        launches = [f"a launch on {agent}" for agent in AGENTS if self._cluster.sh(agent, f"ls {MARK} 2>&- || :")]
        zookeeper = KazooClient(f"{self._address}:2181")
        zookeeper.start(PATIENCE)
        try:
            shards = [f"{path}/registry/{shard}" for shard in zookeeper.get_children(f"{path}/registry")]
            nodes = [f"{shard}/{node}" for shard in shards for node in zookeeper.get_children(shard)]
        finally:
            zookeeper.stop()
            zookeeper.close()
        return launches + [f"a write of {node}" for node in nodes if self._name in node]


class MasterOrders(LateOrders):
    """A launch on an offer that it has made, and a weight for its registry."""

    def __init__(self, cluster: Cluster, marathon: MarathonClient, host: str) -> None:
        super().__init__(cluster, marathon, host, 5050, "/health")
        self._framework = Framework(self._address, 5050, {"user": "root", "name": NAME}, PATIENCE)
        self._offer, *others = self._framework.event("OFFERS")["offers"]["offers"]
        self._framework.call("DECLINE", offer_ids=[offer["id"] for offer in others])
        self._launcher = ThreadPoolExecutor(1)

    def send(self) -> None:
        launched = task(NAME, self._offer["agent_id"], 0.01, 16, COMMAND)
        self._launch = self._launcher.submit(self._framework.launch, [self._offer], [launched], 0)
        self._connection.request("PUT", "/weights", json.dumps([{"role": self._name, "weight": 2}]), _JSON)

    def effects(self) -> list[str]:
        effects = self._traces("/mesos")
        if self._answer():
            effects.append("an accepted weight")
        if self._launch.exception() is None:
            effects.append("an accepted launch")
        self._launcher.shutdown()
        return effects


class MarathonOrders(LateOrders):
    """A new app. It may pass that on to its successor, like any Marathon that does not lead."""

    def __init__(self, cluster: Cluster, marathon: MarathonClient, host: str) -> None:
        super().__init__(cluster, marathon, host, 8080, "/ping")

    def send(self) -> None:
        app = {"id": self._name, "cmd": COMMAND, "cpus": 0.01, "mem": 16}
        self._connection.request("POST", "/v2/apps", json.dumps(app), _JSON)

    def effects(self) -> list[str]:
        answer = self._answer()
        try:
            insist(lambda: self._marathon.app(f"/{self._name}"))
        except NotFound:
            return self._traces("/marathon") + (["an accepted app"] if answer else [])
        remove(self._marathon, f"/{self._name}")
        return []
