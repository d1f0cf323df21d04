"""Parses and evaluates access control lists (ACLs), as Apache Mesos' local authorizer does.

There is a list of rules for each action. A rule has two sides: the principals (the callers), and the objects of the
action, such as `roles` or `users`. Each side is either a list of values, or one of the special types ANY and NONE. In a
list, the role `a/%` stands for all roles below `a`. ANY and NONE both match every value, and differ only in the
outcome.

The first rule that matches both the principal and the object decides. That rule forbids the action if one of its sides
is NONE, and allows the action otherwise. If no rule matches, the setting `permissive` decides.
"""

from __future__ import annotations

import difflib
import json
from collections.abc import Mapping
from typing import Any

import msgspec

_CONTAINER_ACTIONS = (
    "attach_containers_input",
    "attach_containers_output",
    "kill_nested_containers",
    "kill_standalone_containers",
    "launch_nested_container_sessions_as_user",
    "launch_nested_container_sessions_under_parent_with_user",
    "launch_nested_containers_as_user",
    "launch_nested_containers_under_parent_with_user",
    "launch_standalone_containers",
    "remove_nested_containers",
    "remove_standalone_containers",
    "view_containers",
    "view_standalone_containers",
    "wait_nested_containers",
    "wait_standalone_containers",
)
OBJECT_KEYS: Mapping[str, str] = {
    **dict.fromkeys(_CONTAINER_ACTIONS, "users"),
    "access_mesos_logs": "logs",
    "access_sandboxes": "users",
    "create_block_disks": "roles",
    "create_mount_disks": "roles",
    "create_volumes": "roles",
    "deactivate_agents": "agents",
    "destroy_block_disks": "roles",
    "destroy_mount_disks": "roles",
    "destroy_raw_disks": "roles",
    "destroy_volumes": "creator_principals",
    "drain_agents": "agents",
    "get_endpoints": "paths",
    "get_maintenance_schedules": "machines",
    "get_maintenance_statuses": "machines",
    "get_quotas": "roles",
    "mark_agents_gone": "agents",
    "mark_resource_providers_gone": "resource_providers",
    "modify_resource_provider_configs": "resource_providers",
    "prune_images": "images",
    "reactivate_agents": "agents",
    "register_agents": "agents",
    "register_frameworks": "roles",
    "reserve_resources": "roles",
    "resize_volumes": "roles",
    "run_tasks": "users",
    "set_log_level": "level",
    "start_maintenances": "machines",
    "stop_maintenances": "machines",
    "teardown_frameworks": "framework_principals",
    "unreserve_resources": "reserver_principals",
    "update_maintenance_schedules": "machines",
    "update_quotas": "roles",
    "update_weights": "roles",
    "view_executors": "users",
    "view_flags": "flags",
    "view_frameworks": "users",
    "view_resource_providers": "resource_providers",
    "view_roles": "roles",
    "view_tasks": "users",
}
"""For each action, the JSON key under which its rules list their objects."""
_SUBROLES_SUFFIX = "/%"


class _Entity(msgspec.Struct, frozen=True):
    """One side of a rule: its principals, or its objects."""

    values: frozenset[str] | None
    """The listed values. None stands for the types ANY and NONE, which both match every value."""
    denies: bool = False
    """True for the type NONE, which makes the rule forbid the action."""

    def matches(self, value: str | None) -> bool:
        """Check whether the rule applies to this value. The value None matches only the types ANY and NONE."""
        if self.values is None or value in self.values:
            return True

        # `pattern[:-1]` is the pattern without its `%`.
        prefixes = (pattern[:-1] for pattern in self.values if pattern.endswith(_SUBROLES_SUFFIX))
        return value is not None and any(map(value.startswith, prefixes))


class Acls(msgspec.Struct, frozen=True):
    """The parsed value of the flag `acls`."""

    text: str
    """The flag as it was given."""
    permissive: bool
    """Whether an action is allowed when no rule matches."""
    rules: Mapping[str, tuple[tuple[_Entity, _Entity], ...]]
    """The rules of each action, in order. A rule is a pair of principals and objects."""

    def allows(self, action: str, principal: str | None, value: str | None) -> bool:
        """Check whether a principal may perform an action on the object `value`.

        `principal` is None if the caller did not authenticate. `value` is None to ask about the action on all objects.
        """
        decision = self.decide(action, principal, value)
        return self.permissive if decision is None else decision

    def decide(self, action: str, principal: str | None, value: str | None) -> bool | None:
        """Return whether the first matching rule allows an action, or None if no rule matches."""
        for principals, objects in self.rules.get(action, ()):
            if principals.matches(principal) and objects.matches(value):
                return not (principals.denies or objects.denies)
        return None


def parse_acls(text: str) -> Acls:
    """Parse the flag `acls`. Raises ValueError for anything unknown, because a misspelt rule would forbid nothing."""
    try:
        document = json.loads(text)
    except ValueError as error:
        raise ValueError(f"ACLs are not JSON: {error}") from None
    if not isinstance(document, dict):
        raise ValueError("ACLs are not a JSON object")

    permissive = document.get("permissive", True)
    if not isinstance(permissive, bool):
        raise ValueError("'permissive' of ACLs is neither true nor false")

    rules = {action: _parse_rules(action, entries) for action, entries in document.items() if action != "permissive"}
    return Acls(text, permissive, rules)


def _parse_rules(action: str, raw_rules: Any) -> tuple[tuple[_Entity, _Entity], ...]:
    """Parse the JSON list of an action's rules into pairs of principals and objects. Raises ValueError."""
    if action not in OBJECT_KEYS:
        candidates = difflib.get_close_matches(action, OBJECT_KEYS) or sorted(OBJECT_KEYS)
        raise ValueError(f"'{action}' is not an ACL action; use one of {', '.join(candidates)}")

    required_keys = {"principals", OBJECT_KEYS[action]}
    if not isinstance(raw_rules, list) or not all(
        isinstance(rule, dict) and set(rule) == required_keys for rule in raw_rules
    ):
        raise ValueError(f"'{action}' of ACLs is not a list of objects with 'principals' and '{OBJECT_KEYS[action]}'")

    return tuple(
        (_parse_entity(action, rule["principals"]), _parse_entity(action, rule[OBJECT_KEYS[action]]))
        for rule in raw_rules
    )


def _parse_entity(action: str, raw: Any) -> _Entity:
    """Parse one side of a rule, such as `{"values": ["web"]}` or `{"type": "ANY"}`. Raises ValueError."""
    is_well_formed = isinstance(raw, dict) and set(raw) <= {"type", "values"}
    kind = raw.get("type", "SOME") if is_well_formed else None
    if kind in ("ANY", "NONE"):
        return _Entity(None, denies=kind == "NONE")

    values = raw.get("values", []) if kind == "SOME" else None
    if not isinstance(values, list) or not all(isinstance(value, str) for value in values):
        raise ValueError(
            f"'{action}' of ACLs: {json.dumps(raw)} is neither a list of 'values' nor of the 'type' ANY or NONE"
        )
    return _Entity(frozenset(values))
