"""The limit of open files for containers on Docker 29 and later, which give them only 1024 instead of 1048576."""

from __future__ import annotations

import json
import resource
from pathlib import Path
from typing import Any

Json = dict[str, Any]

LOWERED_SINCE = 1, 52
"""The version of Docker 29's API."""
DAEMON_JSON = Path("/etc/docker/daemon.json")
_ENGINE_SOFT, _ENGINE_HARD = 1024, 524288
"""systemd's defaults, which containers inherit from containerd."""


def with_own_limit(body: Json) -> Json:
    """Return the body of a create call with the limit of this process, which is the agent's.

    A limit that the task or the engine's settings ask for stays. So does the engine's hard limit, to which Java and Go
    programs raise their own.
    """
    soft, _ = resource.getrlimit(resource.RLIMIT_NOFILE)
    host_config = body.get("HostConfig", {})
    limits = host_config.get("Ulimits") or []
    if soft <= _ENGINE_SOFT or any(limit["Name"] == "nofile" for limit in limits) or _engine_has_default():
        return body
    limit = {"Name": "nofile", "Soft": soft, "Hard": max(soft, _ENGINE_HARD)}
    return {**body, "HostConfig": {**host_config, "Ulimits": [*limits, limit]}}


def _engine_has_default() -> bool:
    try:
        return "nofile" in json.loads(DAEMON_JSON.read_bytes())["default-ulimits"]
    except (OSError, ValueError, KeyError, TypeError):
        return False
