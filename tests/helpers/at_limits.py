"""Valid definitions that use a given amount of one limit, for tests and benchmarks."""

from __future__ import annotations

from collections.abc import Callable
from typing import Any

from mesosctl.shared.marathon_model.field_table import CHANGE_SIZE

Json = dict[str, Any]
APP: Json = {"id": "/a", "cmd": "sleep 9999", "cpus": 0.001, "mem": 1, "portDefinitions": []}
_ENTRY_BYTES = 1024
_ROOM_FOR_THE_REST = 2048


def container(name: str) -> Json:
    return {"name": name, "resources": {"cpus": 0.001, "mem": 1}, "exec": {"command": {"shell": "sleep 9999"}}}


def _check(number: int, timeout: int = 20) -> Json:
    return {"protocol": "HTTP", "path": f"/{number}", "timeoutSeconds": timeout, "maxConsecutiveFailures": 0}


def _volume(name: str) -> Json:
    return {"containerPath": name, "mode": "RW", "persistent": {"size": 1}}


def hosts(length: int) -> str:
    """A regular expression that lists hosts, and matches any."""
    return ("|".join(f"host-{number}" for number in range(length)))[: length - 3] + "|.*"


def _labels(size: int) -> dict[str, str]:
    count = (size - _ROOM_FOR_THE_REST) // (2 * _ENTRY_BYTES)
    return {f"{number:08}": "x" * (2 * _ENTRY_BYTES - 14) for number in range(count)}


APP_FIELDS: dict[str, Callable[[int], Json]] = {
    "instances": lambda count: {"instances": count},
    "ports": lambda count: {"portDefinitions": [{"port": 0}] * count, "labels": {"HAPROXY_GROUP": "none"}},
    "health_checks": lambda count: {"portDefinitions": [{}], "healthChecks": [_check(n) for n in range(count)]},
    "check_timeout": lambda seconds: {"portDefinitions": [{}], "healthChecks": [_check(0, seconds)]},
    "constraints": lambda count: {"constraints": [["hostname", "MAX_PER", str(10**6 + n)] for n in range(count)]},
    "volumes": lambda count: {"container": {"type": "MESOS", "volumes": [_volume(f"v{n}") for n in range(count)]}},
    "fetches": lambda count: {"fetch": [{"uri": f"http://127.0.0.1:1/{number}"} for number in range(count)]},
    "variables": lambda count: {"env": {f"V{number}": "x" for number in range(count)}},
    "list_length": lambda count: {"labels": {f"L{number}": "x" for number in range(count)}},
    "name_length": lambda length: {"labels": {"L" * length: "x"}},
    "path_length": lambda length: {"portDefinitions": [{}], "healthChecks": [{"path": "/" * length}]},
    "pattern_length": lambda length: {"constraints": [["hostname", "LIKE", hosts(length)]]},
    "text_length": lambda length: {"labels": {"L": "x" * length}},
    "definition_size": lambda size: {"labels": _labels(size)},  # up to 4 KB less
    "volume_name": lambda size: {"container": {"type": "MESOS", "volumes": [_volume("v" * (size - len(APP["id"])))]}},
}
"""By the name of the limit: the fields to add to `APP`."""


def app_at(limit: str, amount: int) -> Json:
    return {**APP, **APP_FIELDS[limit](amount)}


def pod_at(containers: int) -> Json:
    return {"id": "/p", "containers": [container(f"c{number}") for number in range(containers)]}


def job(id: str) -> Json:
    return {"id": id, "run": {"cmd": "sleep 9999", "cpus": 0.01, "mem": 32}}


def _apps(count: int, group: str, **fields: Any) -> list[Json]:
    return [{**APP, "id": f"{group}/a{number}", "instances": 0, **fields} for number in range(count)]


def _dependent_groups(pairs: int) -> Json:
    needed = min(pairs, 100)
    waiting = {"id": "/g/second", "apps": _apps(pairs // needed, "/g/second"), "dependencies": ["/g/first"]}
    return {"id": "/g", "groups": [{"id": "/g/first", "apps": _apps(needed, "/g/first")}, waiting]}


GROUPS: dict[str, Callable[[int], Json]] = {
    "change_size": lambda count: {"id": "/g", "apps": _apps(count, "/g")},
    "total_apps": lambda count: {"id": "/g", "apps": _apps(count, "/g")},
    "total_groups": lambda count: {"id": "/g", "groups": [{"id": f"/g/g{number}"} for number in range(count - 1)]},
    "total_instances": lambda count: {"id": "/g", "apps": _apps(20, "/g", instances=count // 20, cpus=1000)},
    "total_dependencies": _dependent_groups,
}
"""By the name of the limit: a group that takes this much of a total. The instances are too large to be launched."""


def in_parts(items: list[Json]) -> list[list[Json]]:
    """As many at a time as one request may change."""
    size = CHANGE_SIZE.default
    return [items[start : start + size] for start in range(0, len(items), size)]
