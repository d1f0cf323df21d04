"""The app that runs while faults happen, and what became of its tasks: by Marathon's word, and by what hosts show."""

import threading
import time
from collections import Counter
from collections.abc import Callable, Mapping, Sequence
from contextlib import suppress
from dataclasses import dataclass, field
from typing import Any

from mesosctl.clients.errors import Exists, Locked, NotFound, Unavailable
from mesosctl.clients.marathon import MarathonClient
from mesosctl.errors import MesosctlError
from mesosctl.support.polling import retry, wait_until
from mesosctl.transport import TransportError
from tests.chaos.steps import PATIENCE, until
from tests.cluster.campaign import AGENTS
from tests.cluster.conftest import Cluster

INSTANCES = 4
STARTED = "/var/tmp/chaos-started"
"""On an agent's host: the id of each task that has started there, one a line."""
APP: dict[str, Any] = {
    "id": "/web",
    "cmd": f'echo "$MESOS_TASK_ID" >>{STARTED}; mkdir -p "$MESOS_TASK_ID"; '
    'exec python3 -m http.server "$PORT0" --directory "$MESOS_TASK_ID" >/dev/null 2>&1',
    "cpus": 0.01,
    "mem": 32,
    "instances": INSTANCES,
    "portDefinitions": [{"port": 0}],
    "constraints": [["hostname", "MAX_PER", str(INSTANCES // len(AGENTS))]],
    "healthChecks": [
        {
            "protocol": "HTTP",
            "path": "/",
            "portIndex": 0,
            "intervalSeconds": 3,
            "timeoutSeconds": 10,
            "gracePeriodSeconds": 60,
            "maxConsecutiveFailures": 3,
        }
    ],
}
PROBE: dict[str, Any] = {"id": "/probe", "cmd": "exec sleep 100000", "cpus": 0.01, "mem": 16}
"""Shows when the cluster starts something new."""
WANDERER: dict[str, Any] = {"id": "/wanderer", "cmd": "exec sleep 200000", "cpus": 0.01, "mem": 16}
"""Shows when the task of a lost host is replaced. Those of `APP` are not: its constraint leaves them no room."""


@dataclass(frozen=True, slots=True)
class Tasks:
    """Those of the app at one moment, by their ids."""

    known: Mapping[str, str]
    """Hosts of those that run, as Marathon says."""
    processes: Sequence[str]
    """One for each process that serves."""
    started: Sequence[str] = field(default_factory=tuple)
    """One for each start, from the beginning on."""

    @property
    def settled(self) -> bool:
        return len(self.known) == INSTANCES and sorted(self.known) == sorted(self.processes)


def twice(now: Tasks) -> list[str]:
    """Tasks that started twice, run twice, or run though Marathon does not know them any more."""
    several = {task for seen in (now.started, now.processes) for task, count in Counter(seen).items() if count > 1}
    return sorted(several | (set(now.processes) - now.known.keys()))


def lost(before: Tasks, now: Tasks, powerless: str | None) -> list[str]:
    """Tasks that ran before and do not run now, though their host did not lose its power; and those that Marathon says
    run, and do not; and `none` for each that there should be another one for."""
    gone = {task for task, host in before.known.items() if host != powerless} | now.known.keys()
    missing = INSTANCES - len(now.known)
    return sorted(gone - set(now.processes)) + ["none"] * missing


class App:
    """The app, from its start on."""

    def __init__(self, cluster: Cluster, marathon: MarathonClient) -> None:
        self._cluster, self._marathon = cluster, marathon

    def start(self) -> Tasks:
        """Returns when all instances are healthy."""
        self.remove()
        create(self._marathon, APP)
        until(
            f"{INSTANCES} tasks of {APP['id']} are healthy",
            lambda: insist(lambda: self._marathon.app(APP["id"]).document)["tasksHealthy"] == INSTANCES,
        )
        return self.look()

    def settle(self) -> Tasks:
        """Wait for the tasks to settle, and return them even if they do not."""
        wait_until(lambda: self.look().settled, timeout=PATIENCE, interval=1)
        return self.look()

    def look(self) -> Tasks:
        known = {
            task["id"]: task["host"]
            for task in insist(lambda: self._marathon.app(APP["id"]).document)["tasks"]
            if task["state"] == "TASK_RUNNING"
        }
        processes = [line.split()[-1] for line in self._on_agents("pgrep -af '^python3 -m http.server' || :")]
        return Tasks(known, processes, self._on_agents(f"cat {STARTED}"))

    def remove(self) -> None:
        """With all that it has left on the hosts, and the new task."""
        for app in (APP, PROBE, WANDERER):
            remove(self._marathon, app["id"])
        until(
            f"the tasks of {APP['id']} have ended with it",
            lambda: not self._on_agents("pgrep -f '^python3 -m http.server' || :"),
        )
        self._on_agents(f"rm -f {STARTED}; touch {STARTED}")

    def _on_agents(self, script: str) -> list[str]:
        """The lines that a script writes on all of them."""
        return [line for host in AGENTS for line in self._cluster.sh(host, script).splitlines()]


def runs_wanderer(cluster: Cluster, host: str) -> bool:
    return bool(cluster.sh(host, "pgrep -fx 'sleep 200000' || :"))


def insist[Answer](ask: Callable[[], Answer]) -> Answer:
    """Ask Marathon until it answers: it may just elect a leader."""
    return retry(ask, on=(TransportError, Unavailable), timeout=PATIENCE, interval=0.5)


def create(marathon: MarathonClient, app: dict[str, Any]) -> None:
    with suppress(Exists):  # by a request whose answer was lost
        insist(lambda: marathon.create(app))


def remove(marathon: MarathonClient, app: str) -> None:
    """Remove an app that may not be there; returns when it is gone."""
    with suppress(NotFound):
        insist(lambda: marathon.destroy(app, force=True))
        until(f"{app} is gone", lambda: not insist(lambda: marathon.app(app)))


def seconds_to_run(marathon: MarathonClient, host: str | None, limit: float, enough: threading.Event) -> float | None:
    """After how many seconds a new task runs, which is asked for until Marathon takes it; None: not within the limit.

    `host`: the only one where it may run. `enough` is set by a caller who does not want to know any more.
    """
    since = time.monotonic()
    probe = PROBE | ({"constraints": [["hostname", "LIKE", host]]} if host else {})
    taken = False
    while time.monotonic() - since < limit and not enough.is_set():
        try:
            if not taken:
                marathon.create(probe)
                taken = True
            if marathon.app(PROBE["id"]).document["tasksRunning"]:
                return time.monotonic() - since
        except Exists, Locked:
            taken = True
        except NotFound:
            taken = False
        except MesosctlError:
            pass
        time.sleep(0.5)
    return None
