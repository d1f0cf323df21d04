"""Builds acls.json, the access control lists (ACLs) of the Mesos masters and agents.

If the inventory has ACLs, the file contains those. Otherwise mesosctl generates ACLs, but only for a secured cluster
that runs Apache Mesos.

The generated ACLs separate three kinds of accounts: agents, frameworks and administrators. An agent's principal must
not act as a framework, a framework's principal must not act as an agent, and neither may administer the cluster.

The rules for the inventory's `frameworks` come before all others. Masters get them in a file of their own, because a
change of acls.json restarts the agents, which stops the tasks of frameworks that do not use checkpoints.

The format is described under "Authorization" in the documentation of Apache Mesos. The first rule that matches decides,
and a rule whose object has the type NONE denies the action.
"""

import json
from typing import Any

from mesosctl.model import Cluster
from mesosctl.model.cluster_cache import once_per_cluster
from mesosctl.model.vault import METRICS
from mesosctl.tasks.mesos import logins
lazy from mesosctl.shared.acls import OBJECT_KEYS

type RulesByAction = dict[str, list[dict[str, Any]]]

# The actions of each kind of account. Actions on containers need no rule. They are requested from an agent's API, and
# neither of the restricted kinds of account can log in there.
_AGENT_ACTIONS = ("register_agents",)
_FRAMEWORK_ACTIONS = (
    *("create_volumes", "destroy_volumes", "register_frameworks", "reserve_resources", "resize_volumes", "run_tasks"),
    *("teardown_frameworks", "unreserve_resources"),
)
_ADMIN_ACTIONS = (
    *("access_mesos_logs", "access_sandboxes", "deactivate_agents", "drain_agents", "mark_agents_gone"),
    *("reactivate_agents", "set_log_level", "start_maintenances", "stop_maintenances", "update_maintenance_schedules"),
    *("update_quotas", "update_weights", "view_executors", "view_flags", "view_frameworks", "view_tasks"),
)
_DENIED = {"agent": _ADMIN_ACTIONS + _FRAMEWORK_ACTIONS, "framework": _ADMIN_ACTIONS + _AGENT_ACTIONS}
"""The actions that are denied to each kind of account."""


@once_per_cluster
def render_acls(cluster: Cluster) -> str:
    """Return the text of acls.json, or "" if the cluster needs no such file."""
    text = _render_general_acls(cluster)
    # Agents check `run_tasks` too, so they need the frameworks' rules if other rules could decide in their place.
    general = json.loads(text or "{}")
    restricts_tasks = "run_tasks" in general or not general.get("permissive", True)
    has_own_acls = cluster.mesos.authentication and cluster.mesos.authentication.acls
    return render_master_acls(cluster) if cluster.frameworks and has_own_acls and restricts_tasks else text


def render_master_acls(cluster: Cluster) -> str:
    """Return the ACLs of a cluster with `frameworks`. Each of their rules names only the framework's own principal."""
    rules_by_action: RulesByAction = {}
    for name, framework in sorted(cluster.frameworks.items()):
        own_objects = {"roles": [framework.role], "users": list(framework.users)}
        for action in _FRAMEWORK_ACTIONS:
            # The objects of the remaining actions are principals, such as the creator of a volume.
            allowed = own_objects.get(OBJECT_KEYS[action], [name])
            _add_rule(rules_by_action, action, name, {"values": allowed})
        for action in (*_FRAMEWORK_ACTIONS, *_DENIED["framework"]):
            _add_rule(rules_by_action, action, name, {"type": "NONE"})

    return _prepend_rules(rules_by_action, _render_general_acls(cluster) or "{}")


def _render_general_acls(cluster: Cluster) -> str:
    """Return the ACLs without the rules for `frameworks`, or "" if there are none."""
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

    rules_by_action: RulesByAction = {}
    for principal in authentication.credentials:
        kind = logins.choose_login_kind(cluster, principal)
        for action in _DENIED.get(kind, ()):
            _add_rule(rules_by_action, action, principal, {"type": "NONE"})
    return json.dumps(rules_by_action, indent=2, sort_keys=True) + "\n" if rules_by_action else ""


def _add_metrics_rule(text: str) -> str:
    """Return the inventory's ACLs with a rule added that lets mesosctl's metrics account read the metrics.

    mesosctl creates that account itself, so the operator's ACLs do not cover it.
    """
    rules_by_action: RulesByAction = {}
    _add_rule(rules_by_action, "get_endpoints", METRICS, {"values": ["/metrics/snapshot"]})
    return _prepend_rules(rules_by_action, text)


def _add_rule(rules_by_action: RulesByAction, action: str, principal: str, objects: dict[str, Any]) -> None:
    rules_by_action.setdefault(action, []).append({"principals": {"values": [principal]}, OBJECT_KEYS[action]: objects})


def _prepend_rules(rules_by_action: RulesByAction, text: str) -> str:
    """Return the ACLs in `text`, with further rules that take precedence."""
    document = json.loads(text)
    joined = {action: [*rules, *document.get(action, ())] for action, rules in rules_by_action.items()}
    return json.dumps(document | joined, indent=2) + "\n"
