"""Builds acls.json, the access control lists (ACLs) of the Mesos masters and agents.

If the inventory has ACLs, the file contains those. Otherwise mesosctl generates ACLs, but only for a secured cluster
that runs Apache Mesos.

The generated ACLs separate three kinds of accounts: agents, frameworks and administrators. An agent's principal must
not act as a framework, a framework's principal must not act as an agent, and neither may administer the cluster.

The format is described under "Authorization" in the documentation of Apache Mesos. The first rule that matches decides,
and a rule whose object has the type NONE denies the action.
"""

import json
from typing import Any

from mesosctl.model import Cluster
from mesosctl.model.cluster_cache import once_per_cluster
from mesosctl.model.vault import METRICS
from mesosctl.tasks.mesos import logins

# Each table lists the actions of one kind of account. The value is the field that names the action's object in a rule.
# For example, a rule for `run_tasks` has the field `users`. Actions on containers need no rule. They are requested
# from an agent's API, and neither of the restricted kinds of account can log in there.
_AGENT_ACTIONS = {"register_agents": "agents"}
_FRAMEWORK_ACTIONS = {
    "create_volumes": "roles",
    "destroy_volumes": "creator_principals",
    "register_frameworks": "roles",
    "reserve_resources": "roles",
    "resize_volumes": "roles",
    "run_tasks": "users",
    "teardown_frameworks": "framework_principals",
    "unreserve_resources": "reserver_principals",
}
_ADMIN_ACTIONS = {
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
_DENIED = {"agent": _ADMIN_ACTIONS | _FRAMEWORK_ACTIONS, "framework": _ADMIN_ACTIONS | _AGENT_ACTIONS}
"""The actions that are denied to each kind of account."""


@once_per_cluster
def render_acls(cluster: Cluster) -> str:
    """Return the text of acls.json, or "" if the cluster needs no such file."""
    authentication = cluster.mesos.authentication
    if not authentication:
        return ""

    # Login files are used by a secured cluster that runs mesosctl's own implementation of Mesos. That
    # implementation separates the kinds of accounts itself, and needs no generated ACLs.
    if logins.uses_login_files(cluster):
        return _add_metrics_rule(authentication.acls) if authentication.acls else ""

    # The inventory's ACLs replace the generated ones. A cluster without a vault is not secured, and gets none
    # generated.
    if authentication.acls or not cluster.vault:
        return authentication.acls or ""

    rules_by_action: dict[str, list[dict[str, Any]]] = {}
    for principal in authentication.credentials:
        kind = logins.choose_login_kind(cluster, principal)
        for action, object_field in _DENIED.get(kind, {}).items():
            denial = {"principals": {"values": [principal]}, object_field: {"type": "NONE"}}
            rules_by_action.setdefault(action, []).append(denial)
    return json.dumps(rules_by_action, indent=2, sort_keys=True) + "\n" if rules_by_action else ""


def _add_metrics_rule(text: str) -> str:
    """Return the inventory's ACLs with a rule added that lets mesosctl's metrics account read the metrics.

    mesosctl creates that account itself, so the operator's ACLs do not cover it.
    """
    rules_by_action = json.loads(text)
    rule = {"principals": {"values": [METRICS]}, "paths": {"values": ["/metrics/snapshot"]}}
    endpoint_rules = [rule, *rules_by_action.get("get_endpoints", ())]
    return json.dumps({**rules_by_action, "get_endpoints": endpoint_rules}, indent=2) + "\n"
