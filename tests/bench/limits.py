"""What Marathon and the master spend on input at each limit: `python -m tests.bench.limits [LIMIT …]`.

Each row has new servers on loopback, and Marathon may have 2 GB of address space. It is sent input over the limit,
which it must refuse, then input at the limit, which it deploys. Then it is killed and restarted. All times are CPU
times, so other load on the machine matters little.
"""

import argparse
import resource
import tempfile
import time
from collections.abc import Callable, Iterator, Sequence
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager
from pathlib import Path
from typing import Any, NamedTuple

from mesosctl.runtime.master.validation import call_limits
from mesosctl.shared.marathon_model.field_table import MARATHON_LIMITS
from tests.bench import health
from tests.bench.framework import Framework, task
from tests.bench.marathon import start_leading, wait_until_deployed
from tests.bench.master import HOST, LIMIT, wait_until
from tests.bench.processes import cpu_seconds, megabytes
from tests.helpers import at_limits
from tests.integration.marathon import Marathon, site

ADDRESS_SPACE = 2 * 2**30
AGENTS = 100
DEFAULTS = {limit.name: limit.default for limit in MARATHON_LIMITS}
ON_A_REAL_AGENT = ("health_checks", "check_timeout", "path_length", "volumes", "volume_name")
"""Checks need a port on this machine, and volumes a disk. The other rows have simulated agents."""
_EXCESS = {"definition_size": 8192, "total_instances": 20}
"""The least by which input can be over these limits; 1 for the others."""
_FLAGS = ("--disable_ha", "--mesos_role", "bench", "--mesos_authentication_principal", "bench")
_RUNS_PER_JOB = 100


class Request(NamedTuple):
    method: str
    path: str
    body: Any = None


class Cost(NamedTuple):
    refusal_ms: float
    seconds: float
    longest_step_ms: float
    ping_ms: float
    """The work of the event loop before the answer, at the 99th percentile."""
    peak_megabytes: float
    restart_seconds: float


def _job_runs(count: int) -> list[Request]:
    """The runs never start, because no agent is large enough."""
    requests = []
    for number in range(count):
        id = f"j{number % (count // _RUNS_PER_JOB + 1)}"
        if number <= count // _RUNS_PER_JOB:
            requests.append(Request("POST", "/v1/jobs", {"id": id, "run": {"cmd": "x", "cpus": 1000, "mem": 32}}))
        requests.append(Request("POST", f"/v1/jobs/{id}/runs"))
    return requests


def _apps(count: int) -> list[Request]:
    """The last request adds one app, as in the functions below."""
    *apps, last = at_limits.GROUPS["total_apps"](count)["apps"]
    return [Request("PUT", "/v2/apps", part) for part in (*at_limits.in_parts(apps), [last])]


def _change(count: int) -> list[Request]:
    apps = at_limits.GROUPS["change_size"](2 * count - 1)["apps"]
    return [Request("PUT", "/v2/apps", apps[: count - 1]), Request("PUT", "/v2/apps", apps[count - 1 :])]


def _groups(count: int) -> list[Request]:
    size = DEFAULTS["change_size"]
    parents = [f"/g{number}" for number in range((count - 1) // size)]
    trees = [{"id": id, "groups": [{"id": f"g{number}"} for number in range(size - 1)]} for id in parents]
    return [Request("POST", "/v2/groups", tree) for tree in (*trees, {"id": "/last"})]


def _dependencies(pairs: int) -> list[Request]:
    first, second = at_limits.GROUPS["total_dependencies"](pairs - 1)["groups"]
    last = {**at_limits.APP, "instances": 0, "dependencies": [first["apps"][0]["id"]]}
    return [
        Request("POST", "/v2/groups", first),
        Request("POST", "/v2/groups", second),
        Request("POST", "/v2/apps", last),
    ]


def _patterns(characters: int) -> list[Request]:
    length = 1000
    rules = [
        [["hostname", "LIKE", f"{number:04}|{at_limits.hosts(length - 5)}"]]
        for number in range(characters // length + 1)
    ]
    apps = [{**at_limits.APP, "id": f"/a{number}", "constraints": rule} for number, rule in enumerate(rules)]
    return [Request("PUT", "/v2/apps", apps[:-1]), Request("POST", "/v2/apps", apps[-1])]


def _values(count: int) -> list[Request]:
    """Empty lists in a field that Marathon ignores are the most expensive values."""
    lists = count // 2 - 10
    return [Request("PUT", "/v2/apps/a", {**at_limits.APP, "_x": [[]] * number}) for number in (lists, lists + 20)]


_IN_SEVERAL: dict[str, Callable[[int], list[Request]]] = {
    "total_jobs": lambda count: [Request("POST", "/v1/jobs", at_limits.job(f"j{n}")) for n in range(count)],
    "total_job_runs": _job_runs,
    "total_secrets": lambda count: [Request("PUT", f"/v2/secrets/s{n}", {"value": "x"}) for n in range(count)],
    "change_size": _change,
    "total_apps": _apps,
    "total_groups": _groups,
    "total_dependencies": _dependencies,
    "total_patterns": _patterns,
    "request_values": _values,
}
ROWS = tuple(dict.fromkeys((*at_limits.APP_FIELDS, "containers", *at_limits.GROUPS, *_IN_SEVERAL)))


def requests_for(limit: str, amount: int) -> tuple[list[Request], Request]:
    """The requests that reach this amount, and one that would then exceed it."""
    if limit in _IN_SEVERAL:
        *within, beyond = _IN_SEVERAL[limit](amount + 1)
        return within, beyond
    return [_definition(limit, amount)], _definition(limit, amount + _EXCESS.get(limit, 1))


def _definition(limit: str, amount: int) -> Request:
    if limit == "containers":
        return Request("POST", "/v2/pods", {**at_limits.pod_at(amount), "id": f"/p{amount}"})
    if limit in at_limits.GROUPS:
        return Request("PUT", "/v2/groups", at_limits.GROUPS[limit](amount))
    return Request("PUT", "/v2/apps/a", at_limits.app_at(limit, amount))


@contextmanager
def master_port(folder: Path, limit: str) -> Iterator[int]:
    if limit in ON_A_REAL_AGENT:
        with site(folder, "--hostname=127.0.0.1") as programs:
            yield programs.master_port
    else:
        with health.crowded(folder, AGENTS, 0, lowest_priority=False) as master:
            yield master.port


def start_capped(marathon: Marathon, folder: Path, flags: Sequence[str]) -> None:
    """The cap is inherited, so it also holds while the store is loaded."""
    before = resource.getrlimit(resource.RLIMIT_AS)
    resource.setrlimit(resource.RLIMIT_AS, (ADDRESS_SPACE, before[1]))
    try:
        with health.noted(folder):
            start_leading(marathon, *flags)
    finally:
        resource.setrlimit(resource.RLIMIT_AS, before)


def measure(folder: Path, limit: str, amount: int) -> Cost:
    """Marathon's cost with this limit set to `amount`."""
    flags: tuple[str, ...] = _FLAGS if amount == DEFAULTS[limit] else (*_FLAGS, "--limits", f"{limit}={amount}")
    (folder / "keys").write_text("k" * 32)
    flags += ("--secret_keys", str(folder / "keys"))
    within, beyond = requests_for(limit, amount)
    with master_port(folder, limit) as port:
        marathon = Marathon(folder, f"{HOST}:{port}", f"file://{folder / 'state'}")
        try:
            start_capped(marathon, folder, flags)
            server = health.Server(marathon.port, "/ping", (), marathon.pid, folder / str(marathon.pid))
            began, before = time.monotonic(), cpu_seconds(marathon.pid)
            with ThreadPoolExecutor(1) as client:
                sending = client.submit(_reach, marathon, limit, within)
                waits = health.waits(server, sending.done)
                sending.result()
            reached, peak = cpu_seconds(marathon.pid), megabytes(marathon.pid, "VmHWM")
            longest_step = health.longest_step(server, began, time.monotonic())
            _require_refusal(marathon, limit, beyond)
            refusal = cpu_seconds(marathon.pid) - reached
            marathon.kill()
            start_capped(marathon, folder, flags)
            return Cost(
                refusal_ms=1000 * refusal,
                seconds=reached - before,
                longest_step_ms=longest_step,
                ping_ms=1000 * health.percentile([wait.work for wait in waits], 0.99),
                peak_megabytes=max(peak, megabytes(marathon.pid, "VmHWM")),
                restart_seconds=cpu_seconds(marathon.pid),
            )
        finally:
            marathon.kill()


def _reach(marathon: Marathon, limit: str, requests: Sequence[Request]) -> None:
    for request in requests:
        answer = marathon.request(*request)
        if answer.status >= 300:
            raise RuntimeError(f"{limit}: {answer.status} at the limit: {answer.body[:300]!r}")
    if limit == "total_instances":
        wait_until(lambda: _queued(marathon) == sum(app["instances"] for app in requests[0].body["apps"]))
    elif limit in ("health_checks", "check_timeout", "path_length"):  # nothing answers the checks
        wait_until(lambda: bool(marathon.running("/a")))
    else:
        wait_until_deployed(marathon)


def _queued(marathon: Marathon) -> int:
    time.sleep(0.2)
    return sum(item["count"] for item in marathon.get("/v2/queue").json["queue"])


def _require_refusal(marathon: Marathon, limit: str, request: Request) -> None:
    answer = marathon.request(*request)
    if answer.status != 422 or f"'{limit}'".encode() not in answer.body:
        raise RuntimeError(f"{limit}: {answer.status} beyond the limit: {answer.body[:300]!r}")


def longest_step_of_master(folder: Path, tasks: int) -> float:
    """Milliseconds of CPU for one call that launches so many tasks."""
    with health.crowded(folder, 1, 0, lowest_priority=False) as master:
        framework = Framework(HOST, master.port, {"user": "root", "name": "bench"}, LIMIT)
        offer = framework.event("OFFERS")["offers"]["offers"][0]
        began = time.monotonic()
        framework.launch([offer], [task(f"t{n}", offer["agent_id"], 0.001, 1, "x") for n in range(tasks)], 3600)
        wait_until(lambda: master.metric("tasks_running") == tasks)
        server = health.Server(master.port, "/health", (), master.pid, folder / str(master.pid))
        return health.longest_step(server, began, time.monotonic())


def main() -> None:
    parser = argparse.ArgumentParser(prog="python -m tests.bench.limits", description=__doc__)
    parser.add_argument("limits", nargs="*", metavar="LIMIT", help=f"default: all of {', '.join(ROWS)}, tasks")
    print("| limit | at | CPU, s | longest step, ms | before /ping, ms | peak MB | restart, s | refusal, ms |")
    for limit in parser.parse_args().limits or (*ROWS, "tasks"):
        with tempfile.TemporaryDirectory(prefix="bench-", dir="/tmp") as folder:
            if limit == "tasks":
                step = longest_step_of_master(Path(folder), call_limits.TASKS.default)
                print(f"master, {call_limits.TASKS.default} tasks in one call: longest step {step:.0f} ms")
                continue
            cost = measure(Path(folder), limit, DEFAULTS[limit])
        print(
            f"| `{limit}` | {DEFAULTS[limit]:,} | {cost.seconds:.2f} | {cost.longest_step_ms:.0f} | {cost.ping_ms:.0f} "
            f"| {cost.peak_megabytes:.0f} | {cost.restart_seconds:.1f} | {cost.refusal_ms:.0f} |",
            flush=True,
        )


if __name__ == "__main__":
    main()
