"""A minimal Mesos scheduler that launches one test task on each agent, to check that the agents work.

`agent_probes.py` uses this scheduler for `mesosctl doctor` and `mesosctl verify`. The task, `probe_task.sh`, only
listens on a port. It uses free resources that the master offers, so it never displaces another task.
"""

import secrets
import time
from collections.abc import Collection, Iterator, Mapping
from concurrent.futures import Executor, Future
from dataclasses import dataclass, field
from typing import Any

from mesosctl.clients.scheduler import TransientFramework
from mesosctl.model import Host
from mesosctl.resources.program import read_script
from mesosctl.support.text import without_unprintable

Json = dict[str, Any]
NAME = "mesosctl-probe"
"""The framework's name, and the prefix of its task ids.

mesosctl's own implementation of Mesos recognizes this name, and keeps the test tasks out of its history of finished
tasks.
"""
NEEDS = {"cpus": 0.01, "mem": 32.0}
"""The resources of one task, besides a port."""
OFFER_SECONDS = 5.0
"""How long to wait for offers."""
LAUNCH_SECONDS = 30.0
"""How long to wait for the launched tasks to run, in addition to `OFFER_SECONDS`."""
EXIT_SECONDS = 0.25
"""How long a running task is watched for an immediate exit."""
_STARTING = ("TASK_STAGING", "TASK_STARTING")
_BLAMELESS_REASONS = ("REASON_TASK_UNAUTHORIZED", "REASON_INVALID_OFFERS")
"""Reasons for a task's failure that are not the agent's fault."""


@dataclass(slots=True)
class ProbeTask:
    """The test task for one agent. It is pending until one of `running`, `failure` and `skipped` is set."""

    host: Host
    agent_id: str
    id: str = field(default_factory=lambda: f"{NAME}.{secrets.token_hex(6)}")
    port: int = 0
    """The port that the task listens on. It is 0 until the task is launched."""
    running: bool = False
    failure: str = ""
    """Why the agent could not run the task."""
    skipped: str = ""
    """Why the agent could not be tested. This does not count against the agent."""
    reason: str = ""
    """Mesos' code for why the task did not run, if it has given one."""

    @property
    def pending(self) -> bool:
        return not (self.running or self.failure or self.skipped)


def has_room(resources: Mapping[str, float]) -> bool:
    """Return whether these scalar resources are enough for a test task."""
    # The 1e-6 allows for rounding errors.
    return all(resources.get(name, 0) >= need - 1e-6 for name, need in NEEDS.items())


def launch(
    framework: TransientFramework, tasks: Mapping[str, ProbeTask], pool: Executor, awaited_agents: Collection[str] = ()
) -> dict[str, Json]:
    """Launch the tasks, and wait until each task is running, has failed or is skipped. `tasks` is keyed by agent id.

    The results are stored in the tasks. A task is skipped if it gets no suitable offer in time. A task has failed if it
    is launched and does not start in time. Calls to the master run in the threads of `pool`. Raises MesosctlError if
    the framework itself fails.

    Returns an offer of each agent that was offered, by its id. Offers of the `awaited_agents` are waited for too.
    """
    calls: list[Future[None]] = []
    began = time.monotonic()
    offers: dict[str, Json] = {}

    while (pending := [task for task in tasks.values() if task.pending]) or set(awaited_agents) - offers.keys():
        unlaunched = [task for task in pending if not task.port]
        allowed_seconds = OFFER_SECONDS if unlaunched or not pending else OFFER_SECONDS + LAUNCH_SECONDS
        seconds_left = began + allowed_seconds - time.monotonic()

        # There is no event if the time has run out.
        if event := framework.next_event(seconds_left):
            calls += [pool.submit(framework.call, kind, **fields) for kind, fields in _handle_event(event, tasks)]
            offers |= {offer["agent_id"]["value"]: offer for offer in event.get("offers", {}).get("offers", ())}
        elif not pending:
            break
        elif unlaunched:
            for task in unlaunched:
                task.skipped = "the master offers none of its unreserved resources"
        else:
            for call in calls:
                # If a call to the master has failed, the agent is not to blame. Raise that call's error instead.
                call.result()
            for task in pending:
                task.failure = f"the task was not running after {LAUNCH_SECONDS:g} s"

    # Ask the master to send no more offers.
    pool.submit(framework.call, "SUPPRESS")
    return offers


def watch_for_exit(framework: TransientFramework, task: ProbeTask) -> None:
    """Record a failure if a running task exits at once. Mesos calls it running even if its shell can start nothing."""
    deadline = time.monotonic() + EXIT_SECONDS
    while task.running and (event := framework.next_event(deadline - time.monotonic())):
        status = event.get("update", {}).get("status", {})
        if status.get("state") == "TASK_FAILED":
            task.running, task.failure = False, without_unprintable(status.get("message") or "it exits at once")


def _handle_event(event: Json, tasks: Mapping[str, ProbeTask]) -> Iterator[tuple[str, Json]]:
    """Update the tasks from an event of the master, and yield the type and fields of each call to send in reply.

    An offer is accepted if its agent's task still has to be launched, and is declined otherwise. A status update is
    acknowledged, and may decide a task's result.
    """
    unused_offers = []
    for offer in event.get("offers", {}).get("offers", ()):
        task = tasks.get(offer["agent_id"]["value"])
        info: Json | None = None
        if task and task.pending and not task.port:
            info = _build_task_info(task, offer)

        if info:
            operation = {"type": "LAUNCH", "launch": {"task_infos": [info]}}
            yield "ACCEPT", {"offer_ids": [offer["id"]], "operations": [operation], "filters": {"refuse_seconds": 600}}
        else:
            unused_offers.append(offer["id"])
    if unused_offers:
        yield "DECLINE", {"offer_ids": unused_offers, "filters": {"refuse_seconds": 600}}

    status = event.get("update", {}).get("status", {})
    if "uuid" in status:
        yield "ACKNOWLEDGE", {key: status[key] for key in ("agent_id", "task_id", "uuid")}

    task = tasks.get(status.get("agent_id", {}).get("value"))
    if task and task.pending and status["state"] not in _STARTING:
        message = without_unprintable(status.get("message") or status["state"])
        task.reason = status.get("reason", "")
        if status["state"] == "TASK_RUNNING":
            task.running = True
        elif task.reason in _BLAMELESS_REASONS:
            task.skipped = message
        else:
            task.failure = message


def _build_task_info(task: ProbeTask, offer: Json) -> Json | None:
    """Return the TaskInfo that launches the task on an offer, and set `task.port`.

    Returns None if the offer has too few unreserved resources, or no port.
    """
    free: dict[str, Json] = {}
    for offered in offer.get("resources", ()):
        is_unreserved = offered.get("role", "*") == "*" and not offered.get("reservations")
        if is_unreserved and "revocable" not in offered:
            free[offered["name"]] = offered

    ranges = free.get("ports", {}).get("ranges", {}).get("range", ())
    if not ranges or any(name not in free or free[name]["scalar"]["value"] < need for name, need in NEEDS.items()):
        return None

    # Take the highest port, because apps seldom ask for that port specifically.
    task.port = max(int(port_range["end"]) for port_range in ranges)
    resources = [{**free[name], "scalar": {"value": need}} for name, need in NEEDS.items()]
    resources.append({**free["ports"], "ranges": {"range": [{"begin": task.port, "end": task.port}]}})

    variables = {"PORT0": str(task.port), "ANY": "::" if ":" in task.host.address else "0.0.0.0"}
    command = {
        "value": read_script("inspection/probes/probe_task.sh"),
        "environment": {"variables": [{"name": name, "value": value} for name, value in variables.items()]},
    }
    return {
        "name": NAME,
        "task_id": {"value": task.id},
        "agent_id": offer["agent_id"],
        "resources": resources,
        "command": command,
    }
