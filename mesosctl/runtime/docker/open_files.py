"""Raises the limit of open files for containers on Docker 29 and later.

These versions give a container a soft limit of only 1024, where earlier ones gave 1048576. `Engine.create` therefore
passes on the agent's own limit.
"""

from __future__ import annotations

import json
import resource
from pathlib import Path
from typing import Any

Json = dict[str, Any]

LOWERED_SINCE = 1, 52
"""The API version of Docker 29."""
DAEMON_JSON = Path("/etc/docker/daemon.json")
_ENGINE_SOFT, _ENGINE_HARD = 1024, 524288
"""The limits that a container gets by default. They are systemd's defaults, inherited through containerd."""


def with_own_limit(body: Json) -> Json:
    """Return the body of a create call with a `nofile` limit that equals this process's, which is the agent's.

    The body is unchanged if the task or the engine's daemon.json sets that limit. The hard limit is never set below the
    engine's default, because Java and Go programs raise their soft limit to the hard one.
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
