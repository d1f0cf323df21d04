"""Cuts the servers off from the agents, while clients send requests: `python -m tests.chaos.cuts [FAULT…]`.

It checks this rule for apps with the default `unreachableStrategy`: while an app's tasks are alive and clients can
reach them, no fault between the servers and the agents makes a request fail or leaves the app without a ready task.
README.md lists the faults.
"""

import argparse
import http.client
import signal
import sys
import threading
import time
from collections.abc import Callable, Iterator, Sequence
from concurrent.futures import Future, ThreadPoolExecutor
from contextlib import contextmanager
from dataclasses import dataclass
from typing import Any

from mesosctl.cli.connection import connect
from mesosctl.clients.marathon import MarathonClient
from mesosctl.lab import Lab
from mesosctl.shared.marathon_model import format_version
from tests.chaos.__main__ import End, hosts, on_signals
from tests.chaos.report import Requests
from tests.chaos.steps import TROUBLE, say, step, until
from tests.chaos.tasks import create, insist, remove
from tests.chaos.traffic import PAUSE, TIMEOUT
from tests.cluster.conftest import Cluster

INGRESS, SERVER = "h1", "h2"
AGENTS = ("h3", "h4")
PINNED_HOST = AGENTS[-1]
LONG_CUT_SECONDS = 120
"""Longer than the 90 s for which a master waits when most of its agents are silent."""
FLAPS, FLAP_SECONDS = 3, 18
"""Each cut is long enough for quick detection."""
AFTERMATH_SECONDS = 10
_MASTER_PORTS = ("INPUT -i eth0 -p tcp --dport 5050 -j DROP", "OUTPUT -o eth0 -p tcp --dport 5051 -j DROP")


def define_app(name: str, instances: int, constraints: list[list[str]]) -> dict[str, Any]:
    """Return a web server that needs three seconds to start. Marathon checks it, and is quick to kill it."""
    return {
        "id": f"/{name}",
        "cmd": 'sleep 3; exec python3 -m http.server "$PORT0" >/dev/null 2>&1',
        "cpus": 0.01,
        "mem": 48,
        "instances": instances,
        "constraints": constraints,
        "healthChecks": [{"path": "/", "intervalSeconds": 3, "timeoutSeconds": 5, "maxConsecutiveFailures": 3}],
        "labels": {"HAPROXY_GROUP": "external", "HAPROXY_0_VHOST": f"{name}.example.com"},
    }


APPS = {
    "spread": define_app("spread", 2, [["hostname", "LIKE", "|".join(AGENTS)], ["hostname", "GROUP_BY"]]),
    "pinned": define_app("pinned", 1, [["hostname", "IS", PINNED_HOST]]),
}


def drop_master_ports(cluster: Cluster) -> None:
    cluster.sh(SERVER, "; ".join(f"iptables -I {rule}" for rule in _MASTER_PORTS))
    try:
        time.sleep(LONG_CUT_SECONDS)
    finally:
        cluster.sh(SERVER, "; ".join(f"iptables -D {rule}" for rule in _MASTER_PORTS))


def cut_all_agents(cluster: Cluster) -> None:
    _cut_from_server(cluster, AGENTS, LONG_CUT_SECONDS)


def flap_link(cluster: Cluster) -> None:
    for _ in range(FLAPS):
        _cut_from_server(cluster, [PINNED_HOST], FLAP_SECONDS)
        time.sleep(FLAP_SECONDS)


def _cut_from_server(cluster: Cluster, agents: Sequence[str], seconds: float) -> None:
    cluster.lab.partition([SERVER], agents)
    try:
        time.sleep(seconds)
    finally:
        cluster.lab.heal()


FAULTS: dict[str, Callable[[Cluster], None]] = {
    "master-ports": drop_master_ports,
    "server-cut-off": cut_all_agents,
    "flapping-link": flap_link,
}


@dataclass(frozen=True, slots=True)
class Outcome:
    """What one fault did to one app."""

    requests: Requests
    killed: int
    """How many of its tasks from before the fault no longer run."""
    was_lost: bool
    """Whether Marathon took one of its tasks for unreachable. Otherwise the fault has shown nothing."""


def main() -> End:
    parser = argparse.ArgumentParser(prog="python -m tests.chaos.cuts", description=__doc__)
    parser.add_argument("faults", nargs="*", metavar="FAULT", help=", ".join(FAULTS))
    parser.add_argument("--name", default="cuts", help="of the lab (default: %(default)s)")
    parser.add_argument("--keep", action="store_true", help="leave the hosts as they are; the next run uses them")
    options = parser.parse_args()
    if unknown := set(options.faults) - FAULTS.keys():
        parser.error(f"unknown fault {min(unknown)}")

    on_signals(signal.default_int_handler)
    try:
        with hosts(options.name, options.keep, count=4) as made:
            with step("bootstrap"):
                cluster = bring_up(made)
            results = [check_fault(cluster, name) for name in options.faults or FAULTS]
    except KeyboardInterrupt:
        say("stopped")
        return End.STOPPED
    except TROUBLE as error:
        say(f"error: {error}")
        return End.TROUBLE
    return End.GOOD if all(results) else End.HARM


def bring_up(made: Lab) -> Cluster:
    """Start a cluster whose ingress has a host of its own, so that it still hears from Marathon during a cut."""
    cluster = Cluster(made, made.state.inventory)
    cluster.turn_off_defaults()
    cluster.assign(**{INGRESS: "ingress", SERVER: "zookeeper master marathon"}, **dict.fromkeys(AGENTS, "agent"))
    cluster.edit(lambda inventory: inventory.setdefault("mesos", {}).update(quick_detection=True))
    cluster.mesosctl("bootstrap", "--yes")
    cluster.mesosctl("start-cluster")
    return cluster


def check_fault(cluster: Cluster, fault: str) -> bool:
    """Print what a fault does to each app, and return whether the rule has held."""
    with step(fault):
        outcomes = _measure(cluster, FAULTS[fault])
        assert outcomes["pinned"].was_lost, "no task became unreachable"

    has_held = True
    for name, outcome in outcomes.items():
        # Another app may have had a ready replacement, and then its old task is rightly killed.
        is_good = not outcome.requests.failed and not (name == "pinned" and outcome.killed)
        has_held &= is_good
        figures = f"{outcome.requests} requests failed, {outcome.killed} of {APPS[name]['instances']} tasks killed"
        print(f"{'ok' if is_good else 'FAILED'}  {fault}: /{name}: {figures}", flush=True)
    return has_held


def _measure(cluster: Cluster, fault: Callable[[Cluster], None]) -> dict[str, Outcome]:
    marathon, ingress = connect(inventory=str(cluster.inventory)).marathon, cluster.lab.host(INGRESS).address
    until("earlier deployments have ended", lambda: not insist(marathon.deployments))
    for app in APPS.values():
        create(marathon, app)
    until("the apps are served", lambda: all(_is_settled(marathon, name) and _get(ingress, name) for name in APPS))
    before = {name: _list_tasks(marathon, name) for name in APPS}

    began = format_version(time.time())
    with _send_requests(ingress) as answers:
        fault(cluster)
        until("the apps have settled", lambda: all(_is_settled(marathon, name) for name in APPS))
        time.sleep(AFTERMATH_SECONDS)

    outcomes = {}
    for name, app in APPS.items():
        failed = sum(not answer.result() for answer in answers[name])
        outcomes[name] = Outcome(
            requests=Requests(failed, len(answers[name])),
            killed=len(before[name] - _list_tasks(marathon, name)),
            was_lost=any(
                event.document["kind"] == "lost" and event.document["time"] >= began
                for event in marathon.history(app["id"])
            ),
        )
        remove(marathon, app["id"])
    return outcomes


@contextmanager
def _send_requests(ingress: str) -> Iterator[dict[str, list[Future[bool]]]]:
    """Ask the ingress for each app at a steady pace, whether or not earlier requests have been answered."""
    answers: dict[str, list[Future[bool]]] = {name: [] for name in APPS}
    enough = threading.Event()
    with ThreadPoolExecutor(64) as pool:

        def send() -> None:
            while not enough.wait(PAUSE):
                for name in APPS:
                    answers[name].append(pool.submit(_get, ingress, name))

        sending = pool.submit(send)
        try:
            yield answers
        finally:
            enough.set()
            sending.result()


def _get(ingress: str, name: str) -> bool:
    """Return whether a request for an app succeeds."""
    connection = http.client.HTTPConnection(ingress, timeout=TIMEOUT)
    try:
        connection.request("GET", "/", headers={"Host": f"{name}.example.com"})
        return connection.getresponse().status == 200
    except OSError, http.client.HTTPException:
        return False
    finally:
        connection.close()


def _list_tasks(marathon: MarathonClient, name: str) -> set[str]:
    return {task["id"] for task in insist(lambda: marathon.app(f"/{name}").document)["tasks"]}


def _is_settled(marathon: MarathonClient, name: str) -> bool:
    app = insist(lambda: marathon.app(f"/{name}").document)
    return bool(len(app["tasks"]) == app["tasksHealthy"] == app["instances"] and not app["deployments"])


if __name__ == "__main__":
    sys.exit(main())
