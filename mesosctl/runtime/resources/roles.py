"""Validates the names of Mesos roles, and compares them.

A role is a name under which frameworks get resources and reserve them. Slashes arrange roles in a hierarchy: `eng/web`
is below `eng`. The special role `*` stands for resources that are not reserved.
"""

from __future__ import annotations

from mesosctl.runtime.resources.amounts import ResourcesError

UNRESERVED = "*"
_FORBIDDEN = frozenset("\t\n\v\f\r \x7f")


def check_role(role: str) -> None:
    """Raise ResourcesError, with Mesos' message, if a role's name is not valid."""
    if role == UNRESERVED:
        return

    if not role:
        raise ResourcesError("Empty role name is invalid")
    if role.startswith("/"):
        raise ResourcesError(f"Role '{role}' cannot start with a slash")
    if role.endswith("/"):
        raise ResourcesError(f"Role '{role}' cannot end with a slash")
    if "//" in role:
        raise ResourcesError(f"Role '{role}' cannot contain two adjacent slashes")

    for component in role.split("/"):
        if component in (".", "..", "*"):
            raise ResourcesError(f"Role '{role}' cannot include '{component}' as a component")
        if component.startswith("-"):
            raise ResourcesError(f"Role component '{component}' is invalid because it begins with a dash")
        if _FORBIDDEN.intersection(component):
            raise ResourcesError(f"Role component '{component}' is invalid because it contains backspace or whitespace")


def is_below(role: str, ancestor: str) -> bool:
    """Check whether a role is strictly below another one."""
    return role.startswith(f"{ancestor}/")
