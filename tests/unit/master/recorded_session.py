"""Replays a session that was recorded with Apache Mesos."""

from __future__ import annotations

import json
from typing import Any

import msgspec

from mesosctl.runtime import agent_protocol
from mesosctl.runtime.protocol.basics import ExecutorID, FrameworkID
from mesosctl.runtime.protocol.codec import decode
from mesosctl.runtime.protocol.errors import DecodeError, Refusal
from mesosctl.runtime.protocol.scheduler import Call
from mesosctl.runtime.protocol.tasks import TaskStatus
from tests.helpers.recordings.mesos_golden import exchanges
from tests.helpers.runtime.master_cluster import FRAMEWORK, Cluster

Event = dict[str, Any]
PASSED_OVER = {"OFFERS", "RESCIND", "HEARTBEAT", "SUBSCRIBED"}
STALE = "20-accept-used-offer"
SESSION = {each.name.partition("/")[2]: each for each in exchanges() if each.name.startswith("scheduler/")}
CALLS = {name: each for name, each in sorted(SESSION.items()) if not each.events}


def recorded_events() -> list[Event]:
    """Of the whole session, each update once."""
    found: list[Event] = []
    for event in SESSION["00-stream-main"].events:
        if event["type"] not in PASSED_OVER and event not in found:
            found.append(event)
    return found[:-1]  # the last says that another scheduler took over


def is_agents(event: Event) -> bool:
    status = event.get("update", {}).get("status", {})
    return "failure" in event or status.get("source") == "SOURCE_EXECUTOR"


class Session:
    """A cluster with the agent of the recording, and what its executors have still to say."""

    def __init__(self) -> None:
        self.cluster = Cluster()
        self.cluster.register()
        self.cluster.subscribe(framework_id=None)
        self.seen: list[Event] = []
        self.to_say = [event for event in recorded_events() if is_agents(event)]

    def say_until(self, uuid: str | None) -> None:
        """Let the agent say all up to the update with this uuid."""
        if uuid not in [event["update"]["status"]["uuid"] for event in self.to_say if "update" in event]:
            return
        while self.say_one() != uuid:
            pass

    def say_one(self) -> str | None:
        event = self.to_say.pop(0)
        framework_id = FrameworkID(FRAMEWORK)
        if "failure" in event:
            executor = ExecutorID(event["failure"]["executor_id"]["value"])
            self.cluster.send("a1", agent_protocol.ExecutorExited(framework_id, executor, event["failure"]["status"]))
            return None
        status = decode(TaskStatus, json.dumps(event["update"]["status"]).encode())
        self.cluster.send("a1", agent_protocol.StatusUpdate(framework_id, status))
        uuid: str = event["update"]["status"]["uuid"]
        return uuid

    def play(self, name: str, body: Event) -> int:
        """A recorded call, with the offer that is outstanding now; gives the HTTP status."""
        body = json.loads(json.dumps(body))
        self.say_until(body.get("acknowledge", {}).get("uuid"))
        used = body.get("accept", body.get("decline", {}))
        if used.get("offer_ids") != [{"value": "no-such-offer"}] and used and name != STALE:
            used["offer_ids"] = [{"value": self.cluster.offer()}]
        try:
            call = decode(Call, json.dumps(body).encode())
            status = self.cluster.raw("s1", msgspec.to_builtins(call, builtin_types=(bytes,)))
        except (Refusal, DecodeError):
            return 400
        self.collect()
        return status

    def collect(self) -> None:
        for event in self.cluster.take("s1"):
            if event.type not in PASSED_OVER:
                self.seen.append(json.loads(msgspec.json.encode(event)))
