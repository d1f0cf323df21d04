"""Whether a busy server still answers others: `python -m tests.bench.health [SERVER …] [--json FILE]`.

One server at a time, each a real program with many peers: an agent with real tasks, a master with simulated agents,
and a Marathon on such a master, with many apps or with apps at their limits.

`/health` (`/ping` of Marathon) is asked twenty times a second, over a new connection each time: first alone, then while
another process asks for all the long answers at the same time, for each again a second after it has it. A question is
sent when it is due, also while earlier ones wait for their answers.

All of them share the machine's cores: who asks for long answers, and the simulated agents, run at the lowest priority.
What does not depend on what else runs is in CPU time: the longest step of the server's event loop, and the "work before
the answer", which the event loop's thread did between a question and its answer. On idle cores the wait is little more.
"""

import argparse
import http.client
import itertools
import json
import math
import os
import socket
import tempfile
import threading
import time
from collections.abc import Callable, Iterator, Sequence
from concurrent.futures import ProcessPoolExecutor, ThreadPoolExecutor
from contextlib import AbstractContextManager, contextmanager, nullcontext
from functools import partial
from multiprocessing import get_context
from pathlib import Path
from statistics import median
from typing import NamedTuple
from unittest.mock import patch

from mesosctl.shared.marathon_model.field_table import MARATHON_LIMITS
from tests.bench import marathon as marathons
from tests.bench.framework import Framework, task
from tests.bench.master import HOST, LIMIT, Master, SwarmProcesses, allow_files, wait_until
from tests.bench.processes import thread_seconds
from tests.helpers import at_limits
from tests.integration.marathon import Marathon, site

INTERVAL = 0.05
"""Seconds between two questions for `/health`."""
PAUSE = 1.0
"""Seconds between a long answer and the next question for it."""
SECONDS = 30.0
JSON, PROTOBUF = "application/json", "application/x-protobuf"
NUMBER = "NUMBER"
"""Stands in a body for how often it was sent before."""
LIMITS_OF_APPS = ("instances", "ports", "constraints", "variables", "list_length", "pattern_length", "definition_size")
"""The costly ones that simulated agents can run."""


class Ask(NamedTuple):
    name: str
    path: str
    body: str | None = None
    """Of a POST; without one it is a GET."""
    accept: str = JSON
    first_record: bool = False
    """The answer has no end: read its first record."""


class Server(NamedTuple):
    port: int
    health: str
    asks: Sequence[Ask]
    pid: int
    steps: Path
    """What it writes down of its event loop (see `steps/sitecustomize.py`)."""
    events: str | None = None
    """A stream of events that somebody reads meanwhile."""


def gets(*paths: str) -> list[Ask]:
    return [Ask(path, path) for path in paths]


def call(kind: str, accept: str = JSON) -> Ask:
    """One of the operator API."""
    name = f"{kind}, protobuf" if accept == PROTOBUF else kind
    return Ask(name, "/api/v1", json.dumps({"type": kind}), accept, first_record=kind == "SUBSCRIBE")


OF_AGENTS = [*gets("/monitor/statistics", "/containers", "/state", "/metrics/snapshot"), call("GET_STATE")]
OF_MASTERS = [
    *gets("/state", "/tasks", "/state-summary", "/metrics/snapshot"),
    *(call(kind, accept) for kind in ("GET_STATE", "GET_TASKS", "SUBSCRIBE") for accept in (JSON, PROTOBUF)),
]
OF_MARATHONS = [
    *gets("/v2/apps", "/v2/apps?embed=apps.tasks", "/v2/groups", "/v2/tasks", "/v2/deployments"),
    Ask("an app posted", "/v2/apps", json.dumps(marathons.app(f"/posted/app-{NUMBER}"))),
]


@contextmanager
def noted(folder: Path) -> Iterator[None]:
    """Programs that are started meanwhile write down their long steps."""
    with patch.dict(os.environ, PYTHONPATH=str(Path(__file__).with_name("steps")), BENCH_STEPS=str(folder)):
        yield


@contextmanager
def agent(folder: Path, tasks: int) -> Iterator[Server]:
    with noted(folder), site(folder) as programs:
        framework = Framework(HOST, programs.master_port, {"user": "root", "name": "bench"}, LIMIT)
        offer = framework.event("OFFERS")["offers"]["offers"][0]
        names = (f"task-{number}" for number in range(tasks))
        framework.launch([offer], [task(name, offer["agent_id"], 0.001, 1, "sleep 100000") for name in names], 3600)
        running = 0
        while running < tasks:
            status = framework.event("UPDATE")["update"]["status"]
            if status["state"] not in ("TASK_STARTING", "TASK_RUNNING"):
                raise RuntimeError(f"A task came to {status['state']}: {status.get('message')}")
            running += status["state"] == "TASK_RUNNING"
            framework.acknowledge(status)
        pid = programs.pid("agent")
        yield Server(programs.agent_port, "/health", OF_AGENTS, pid, folder / str(pid))


@contextmanager
def master(folder: Path, agents: int, tasks: int) -> Iterator[Server]:
    """`tasks` on each agent."""
    with crowded(folder, agents, tasks) as made:
        wait_until(lambda: made.metric("tasks_running") == agents * tasks)
        yield Server(made.port, "/health", OF_MASTERS, made.pid, folder / str(made.pid))


@contextmanager
def marathon(folder: Path, agents: int, apps: int, *, with_limits: bool = False) -> Iterator[Server]:
    """`with_limits`: it also has an app at each of the `LIMITS_OF_APPS`."""
    with crowded(folder, agents, 0) as made:
        program = Marathon(folder, f"{HOST}:{made.port}", f"file://{folder / 'state'}")
        try:
            with noted(folder):
                marathons.start_leading(program, "--disable_ha")
            for part in at_limits.in_parts([marathons.app(f"{marathons.GROUP}/app-{n}") for n in range(apps)]):
                program.change("PUT", "/v2/apps", part)
            for limit in MARATHON_LIMITS if with_limits else ():
                if limit.name in LIMITS_OF_APPS:
                    id = f"/limits/{limit.name.replace('_', '-')}"
                    program.change("POST", "/v2/apps", {**at_limits.app_at(limit.name, limit.default), "id": id})
            marathons.wait_until_deployed(program)
            steps = folder / str(program.pid)
            yield Server(program.port, "/ping", OF_MARATHONS, program.pid, steps, "/v2/events")
        finally:
            program.kill()


@contextmanager
def crowded(folder: Path, agents: int, tasks: int, *, lowest_priority: bool = True) -> Iterator[Master]:
    """A master with simulated agents."""
    allow_files(agents + 1000)
    made = Master(folder)
    with noted(folder):
        made.start()
    swarm = SwarmProcesses(made.port, agents, tasks)
    try:
        wait_until(lambda: swarm.registered == agents)
        if lowest_priority:
            swarm.give_way()
        yield made
    finally:
        swarm.end()
        made.kill()


def measure(server: Server, seconds: float) -> dict[str, float]:
    """Milliseconds until `/health` is answered, and seconds until each of the long answers is there, by name."""
    with ProcessPoolExecutor(1, mp_context=get_context("spawn")) as other:
        other.submit(load, server.port, (), 0.0).result()  # it runs, and has all modules
        other.submit(os.nice, 19).result()
        begin = time.monotonic()
        idle = waits(server, other.submit(time.sleep, seconds).done)
        middle = time.monotonic()
        loading = other.submit(load, server.port, server.asks, seconds, server.events)
        loaded = waits(server, loading.done)
        found = {
            "longest step of the event loop before, ms of CPU": longest_step(server, 0.0, begin),
            "longest step of the event loop, idle, ms of CPU": longest_step(server, begin, middle),
            "longest step of the event loop, loaded, ms of CPU": longest_step(server, middle, time.monotonic()),
        }
        for part, name in ((0.5, "median"), (0.99, "99th percentile"), (1.0, "longest")):
            for state, samples in (("idle", idle), ("loaded", loaded)):
                walls, works = zip(*samples, strict=True)
                found[f"{server.health}, {state}, {name}, ms"] = 1000 * percentile(walls, part)
                found[f"work before the answer, {state}, {name}, ms of CPU"] = 1000 * percentile(works, part)
        return found | {f"{name}, median, s": median(each) for name, each in loading.result().items()}


class Wait(NamedTuple):
    """Seconds from a question to its answer."""

    wall: float
    work: float
    """What the server's event loop used of the processor meanwhile."""


def waits(server: Server, ended: Callable[[], bool]) -> list[Wait]:
    """One for each time that `/health` was due."""

    def one() -> Wait:
        start, before = time.monotonic(), thread_seconds(server.pid)
        ask(server.port, Ask("", server.health))
        return Wait(time.monotonic() - start, thread_seconds(server.pid) - before)

    with ThreadPoolExecutor(1000) as pool:
        found = [pool.submit(one)]
        due = time.monotonic()
        while not ended():
            due += INTERVAL
            time.sleep(max(0.0, due - time.monotonic()))
            found.append(pool.submit(one))
        return [each.result() for each in found]


def longest_step(server: Server, begin: float, end: float) -> float:
    """0 where none was long enough to be written down."""
    lines = server.steps.read_text().splitlines() if server.steps.exists() else []
    steps = ((float(at), float(ms)) for at, ms, _ in (line.split(maxsplit=2) for line in lines))
    return max((ms for at, ms in steps if begin <= at <= end), default=0.0)


def percentile(samples: Sequence[float], part: float) -> float:
    """The least that is as long as this part of them."""
    return sorted(samples)[math.ceil(len(samples) * part) - 1]


def load(port: int, asks: Sequence[Ask], seconds: float, events: str | None = None) -> dict[str, list[float]]:
    """Ask for all at the same time, again and again: how long each answer took."""
    end = time.monotonic() + seconds

    def again(wanted: Ask) -> list[float]:
        found = []
        for number in itertools.count():
            start = time.monotonic()
            ask(port, wanted, number)
            found.append(time.monotonic() - start)
            if time.monotonic() + PAUSE > end:
                return found
            time.sleep(PAUSE)
        raise AssertionError

    with listening(port, events) if events else nullcontext(), ThreadPoolExecutor(max(1, len(asks))) as pool:
        return dict(zip((each.name for each in asks), pool.map(again, asks), strict=True))


@contextmanager
def listening(port: int, path: str) -> Iterator[None]:
    """Somebody reads a stream of events, and drops them."""
    with socket.create_connection((HOST, port), LIMIT) as connection:
        connection.sendall(f"GET {path} HTTP/1.1\r\nHost: {HOST}\r\nAccept: text/event-stream\r\n\r\n".encode())
        if not connection.recv(2**16).startswith(b"HTTP/1.1 200 "):
            raise OSError(f"{path} cannot be read")

        def read() -> None:
            while connection.recv(2**20):
                pass

        reading = threading.Thread(target=read)
        reading.start()
        try:
            yield
        finally:
            connection.shutdown(socket.SHUT_RDWR)
            reading.join()


def ask(port: int, wanted: Ask, number: int = 0) -> None:
    """Read the whole answer. Raises OSError, also where it is an error."""
    connection = http.client.HTTPConnection(HOST, port, timeout=LIMIT)
    try:
        body = wanted.body and wanted.body.replace(NUMBER, str(number))
        headers = {"Accept": wanted.accept, **({"Content-Type": JSON} if body else {})}
        connection.request("POST" if body else "GET", wanted.path, body, headers)
        answer = connection.getresponse()
        text = answer.read(int(answer.readline())) if wanted.first_record else answer.read()
        if answer.status >= 400:
            raise OSError(f"{wanted.name} was answered with {answer.status}: {text[:200]!r}")
    finally:
        connection.close()


def main() -> None:
    parser = argparse.ArgumentParser(prog="python -m tests.bench.health", description=__doc__)
    parser.add_argument("servers", nargs="*", metavar="agent|master|marathon|limits", help="default: all")
    parser.add_argument("--seconds", type=float, default=SECONDS, help="idle, and as long again loaded")
    parser.add_argument("--agent-tasks", type=int, default=500)
    parser.add_argument("--agents", type=int, default=1000, help="simulated, of the master; Marathon's has 100")
    parser.add_argument("--tasks", type=int, default=100, help="on each simulated agent")
    parser.add_argument("--apps", type=int, default=2000)
    parser.add_argument("--json", type=Path, help="write the figures to this file, too")
    options = parser.parse_args()
    servers: dict[str, Callable[[Path], AbstractContextManager[Server]]] = {
        "agent": partial(agent, tasks=options.agent_tasks),
        "master": partial(master, agents=options.agents, tasks=options.tasks),
        "marathon": partial(marathon, agents=100, apps=options.apps),
        "limits": partial(marathon, agents=100, apps=0, with_limits=True),
    }
    if unknown := set(options.servers) - set(servers):
        parser.error(f"unknown server: {', '.join(sorted(unknown))}")
    results = {}
    for name in options.servers or servers:
        with tempfile.TemporaryDirectory(prefix="bench-", dir="/tmp") as folder, servers[name](Path(folder)) as server:
            results[name] = measure(server, options.seconds)
        print(name)
        for figure, value in results[name].items():
            print(f"  {figure:60} {value:12.3f}")
    print(f"{'load of the machine, one minute':60} {os.getloadavg()[0]:12.1f}")
    if options.json:
        options.json.write_text(json.dumps(results, indent=1) + "\n")


if __name__ == "__main__":
    main()
