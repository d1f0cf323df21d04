"""The access control lists of masters and agents ("Authorization" of Apache Mesos' documentation).

Those of the inventory take precedence. Without them, Apache Mesos gets lists that come as close to the kinds of
`logins` as it allows. The first rule that matches decides; objects of the type NONE deny.
"""

from __future__ import annotations

import json
from typing import Any

from mesosctl.model import Cluster
from mesosctl.model.cluster_cache import once_per_cluster
from mesosctl.model.vault import METRICS
from mesosctl.tasks.mesos import logins

_OF_AGENTS = {"register_agents": "agents"}
_OF_FRAMEWORKS = {
    "create_volumes": "roles",
    "destroy_volumes": "creator_principals",
    "register_frameworks": "roles",
    "reserve_resources": "roles",
    "resize_volumes": "roles",
    "run_tasks": "users",
    "teardown_frameworks": "framework_principals",
    "unreserve_resources": "reserver_principals",
}
_OF_ADMINISTRATORS = {
    "access_mesos_logs": "logs",
    "access_sandboxes": "users",
    "deactivate_agents": "agents",
    "drain_agents": "agents",
    "mark_agents_gone": "agents",
    "reactivate_agents": "agents",
    "set_log_level": "level",
    "start_maintenances": "machines",
    "stop_maintenances": "machines",
    "update_maintenance_schedules": "machines",
    "update_quotas": "roles",
    "update_weights": "roles",
    "view_executors": "users",
    "view_flags": "flags",
    "view_frameworks": "users",
    "view_tasks": "users",
}
"""Actions, with the name of their objects. Those on containers are missing, because agents do not know the principals
that are limited."""
_DENIED = {"agent": _OF_ADMINISTRATORS | _OF_FRAMEWORKS, "framework": _OF_ADMINISTRATORS | _OF_AGENTS}


@once_per_cluster
def content(cluster: Cluster) -> str:
    """The text of acls.json; "" if there is none."""
    granted = cluster.mesos.authentication
    if not granted:
        return ""
    if logins.are_used(cluster):
        return _with_metrics(granted.acls) if granted.acls else ""
    if granted.acls or not cluster.vault:
        return granted.acls or ""
    lists: dict[str, list[dict[str, Any]]] = {}
    for principal in granted.credentials:
        for action, objects in _DENIED.get(logins.kind_of(cluster, principal), {}).items():
            lists.setdefault(action, []).append({"principals": {"values": [principal]}, objects: {"type": "NONE"}})
    return json.dumps(lists, indent=2, sort_keys=True) + "\n" if lists else ""


def _with_metrics(text: str) -> str:
    """The inventory's lists cannot know the principal that reads metrics."""
    lists = json.loads(text)
    rule = {"principals": {"values": [METRICS]}, "paths": {"values": ["/metrics/snapshot"]}}
    return json.dumps({**lists, "get_endpoints": [rule, *lists.get("get_endpoints", ())]}, indent=2) + "\n"
