"""Validates what a framework sends when it subscribes or updates its settings: its FrameworkInfo, roles and id.

The master uses these checks on the calls of schedulers. Each `validate_…` function returns a message that describes the
first problem, or None if there is none.
"""

from __future__ import annotations

import math
import re
from collections import Counter
from collections.abc import Iterable

from mesosctl.runtime.master.options import MasterOptions
from mesosctl.runtime.master.records import Framework, get_framework_roles, is_multi_role
from mesosctl.runtime.protocol.cluster import FrameworkInfo
from mesosctl.runtime.resources import ResourcesError, check_role

_FORBIDDEN_IN_ID = re.compile(r"[/\\\x00-\x1f\x7f]")
"""Matches the characters that an id must not contain: slashes, backslashes and control characters."""
# This is the longest file name that Linux allows.
_MAX_ID_BYTES = 255
# Mesos stores a duration as a signed 64-bit number of nanoseconds.
_MAX_DURATION_SECONDS = 2**63 / 1e9


def validate_framework(info: FrameworkInfo, suppressed: Iterable[str], options: MasterOptions) -> str | None:
    """Return what is wrong with a FrameworkInfo or with `suppressed`, or None.

    `suppressed` are the roles for which the framework wants no offers.
    """
    if problem := _validate_roles(info):
        return problem
    if unknown := sorted(role for role in get_framework_roles(info) if not options.admits_role(role)):
        return f"Roles {{ {', '.join(unknown)} }} are not present in the master's --roles"

    if info.id and info.id.value and (problem := validate_id(info.id.value)):
        return problem
    if not math.isfinite(info.failover_timeout) or abs(info.failover_timeout) > _MAX_DURATION_SECONDS:
        return f"The framework failover_timeout ({info.failover_timeout:g}) is invalid"

    if unknown := sorted(set(suppressed) - set(get_framework_roles(info))):
        return f"Suppressed roles {{ {', '.join(unknown)} }} are not contained in the set of roles"
    if info.user == "root" and not options.root_submissions:
        return "User 'root' is not allowed to run frameworks without authentication"
    return None


def validate_id(text: str) -> str | None:
    """Return what is wrong with the id of a task, executor or framework, or None.

    Agents use these ids as directory names, so an id must be a safe file name.
    """
    if not text:
        return "ID must not be empty"
    if len(text.encode()) > _MAX_ID_BYTES:
        return f"ID must not be greater than {_MAX_ID_BYTES} characters"
    if text in (".", ".."):
        return f"'{text}' is disallowed"
    if _FORBIDDEN_IN_ID.search(text):
        return f"'{text}' contains invalid characters"
    return None


def validate_same_principal(old: FrameworkInfo, new: FrameworkInfo) -> str | None:
    return "Changing framework's principal is not allowed." if old.principal != new.principal else None


def validate_framework_update(old: FrameworkInfo, new: FrameworkInfo) -> str | None:
    """Return why UPDATE_FRAMEWORK cannot change `old` into `new`, or None."""
    if problem := validate_same_principal(old, new):
        return problem
    for name in ("user", "checkpoint"):
        before = _format_value(getattr(old, name))
        after = _format_value(getattr(new, name))
        if before != after:
            return f"Updating 'FrameworkInfo.{name}' is unsupported; attempted to update from '{before}' to '{after}'"
    return None


def has_unknown_role(framework: Framework, roles: Iterable[str]) -> bool:
    """Return whether any of the roles in a REVIVE or SUPPRESS call is invalid, or is not a role of the framework."""
    return any(validate_role(role) or role not in framework.roles for role in roles)


def _validate_roles(info: FrameworkInfo) -> str | None:
    """Require valid, distinct roles in the right field: `roles` for a MULTI_ROLE framework, and otherwise `role`."""
    if not is_multi_role(info):
        if info.roles:
            return "'FrameworkInfo.roles' must not be set when the framework is not MULTI_ROLE capable"
        problem = validate_role(info.role or "*")
        return f"'FrameworkInfo.role' is not a valid role: {problem}" if problem else None

    if info.role is not None:
        return "'FrameworkInfo.role' must not be set when the framework is MULTI_ROLE capable"
    if duplicates := sorted(role for role, count in Counter(info.roles).items() if count > 1):
        return f"'FrameworkInfo.roles' contains duplicate items: {{ {', '.join(duplicates)} }}"
    for role in info.roles:
        if problem := validate_role(role):
            return f"'FrameworkInfo.roles' contains invalid role: {problem}"
    return None


def validate_role(role: str) -> str | None:
    try:
        check_role(role)
    except ResourcesError as error:
        return str(error)
    return None


def _format_value(value: object) -> str:
    """Format a value for a message as Mesos does, with `true` and `false` in lower case."""
    return str(value).lower() if isinstance(value, bool) else str(value)
