"""Requests that several tests send to Marathon."""

from __future__ import annotations

from typing import Any

NIGHTLY = {"id": "nightly", "cron": "30 2 * * *", "timezone": "Europe/Berlin"}


def job(id: str = "shop.dump", **task: Any) -> dict[str, Any]:
    return {"id": id, "run": {"cmd": "dump", "cpus": 0.1, "mem": 32, "disk": 0, **task}}


CHANGES = [
    ("POST", "/v2/apps"),
    ("PUT", "/v2/apps"),
    ("PATCH", "/v2/apps"),
    ("PUT", "/v2/apps/there"),
    ("PATCH", "/v2/apps/there"),
    ("PUT", "/v2/apps/there?partialUpdate=false"),
    ("POST", "/v2/groups"),
    ("PUT", "/v2/groups"),
    ("PUT", "/v2/groups/g"),
    ("PUT", "/v2/groups/g?dryRun=true"),
    ("POST", "/v2/groups/g/h"),
    ("POST", "/v2/tasks/delete"),
    ("POST", "/logging"),
]
