"""Marathon's answers about apps and tasks, and a clock for following them."""

from typing import Any

import msgspec

from mesosctl.clients.answers import AppOrPod, QueueAnswer
from mesosctl.clients.state import AppState, build_states
from mesosctl.shared.marathon_model.answers.status import AppAnswer

BEGUN = "2026-01-31T12:00:00.000Z"
LATER = "2026-01-31T12:00:09.000Z"
EARLIER = "2026-01-31T11:00:00.000Z"
Json = dict[str, Any]


def task(state: str = "TASK_RUNNING", *, version: str = BEGUN, alive: bool | None = None, number: int = 1) -> Json:
    found: Json = {
        "id": f"web.instance-{number}._app.1",
        "host": "a1",
        "ports": [31000 + number],
        "state": state,
        "version": version,
        "stagedAt": version,
        "slaveId": "S1",
    }
    if alive is not None:
        found["healthCheckResults"] = [{"alive": alive}]
    return found


def app(*tasks: Json, instances: int = 1, **more: Any) -> Json:
    return {
        "id": "/web",
        "instances": instances,
        "tasks": list(tasks),
        "version": BEGUN,
        "versionInfo": {"lastConfigChangeAt": BEGUN},
        "deployments": [],
        **more,
    }


def failed(at: str) -> Json:
    return {"taskId": "t", "state": "TASK_FAILED", "message": "exited with status 3", "host": "a1", "timestamp": at}


def waiting(*reasons: tuple[str, int, int], seconds: int = 0, offers: int = 2) -> Json:
    return {
        "app": {"id": "/web"},
        "count": 1,
        "delay": {"timeLeftSeconds": seconds, "overdue": seconds == 0},
        "processedOffersSummary": {
            "processedOffersCount": offers,
            "rejectSummaryLastOffers": [
                {"reason": name, "declined": declined, "processed": processed} for name, declined, processed in reasons
            ],
        },
    }


def diagnosis(status: str = "running", **more: Any) -> Json:
    return {"id": "/web", "kind": "app", "status": status, "instances": {}, **more}


def answered(shown: Json) -> AppOrPod:
    return AppOrPod(msgspec.convert(shown, AppAnswer), shown)


def queued(items: Any) -> list[QueueAnswer]:
    return msgspec.convert(items, list[QueueAnswer])


def state(shown: Json, item: Json | None = None) -> AppState:
    return build_states([answered(shown)], queued([item] if item else []))["/web"]


class Clock:
    def __init__(self) -> None:
        self.now = 100.0

    def __call__(self) -> float:
        return self.now

    def sleep(self, seconds: float) -> None:
        self.now += seconds
