"""Finds what Marathon would ignore or refuse in definitions, before anything is sent."""

from __future__ import annotations

import difflib
from collections.abc import Iterator, Sequence
from dataclasses import dataclass
from typing import Any

from mesosctl.clients import specs
from mesosctl.clients.errors import MarathonError
from mesosctl.clients.marathon import MarathonClient
from mesosctl.definitions.files import Definition, Kind
from mesosctl.errors import UsageError
from mesosctl.inspection.apps import diff
from mesosctl.marathon_model import refusals, unknown_fields

CLOSE = 0.8
"""From 0 to 1: how similar an unknown field's name must be to a known one to count as a typing error."""


@dataclass(frozen=True, slots=True)
class UnknownField:
    path: str
    """`container.docker.img`."""
    near: str
    """The field that was probably meant, "" if none is similar."""


def check(definition: Definition) -> list[str]:
    """Paths of fields that Marathon will ignore. Raises UsageError for typing errors in known ones."""
    if "run" in definition.body and not definition.body.keys() & {"cmd", "args", "container"}:
        fix = "use `mesosctl job apply` for it; nothing was sent to Marathon"
        raise UsageError("defines a job, not an app", where=definition.source, fix=fix)
    fields = [field for member in definition.members for field in unknown(member.body, member.kind)]
    if slips := [f"there is no field {each.path}; did you mean {each.near}?" for each in fields if each.near]:
        raise UsageError(
            "\n".join(dict.fromkeys(slips)),
            where=definition.source,
            fix="correct the name; nothing was sent to Marathon",
        )
    return list(dict.fromkeys(each.path for each in fields))


def unknown(body: dict[str, Any], kind: Kind = "app") -> Iterator[UnknownField]:
    """The fields that no release of Marathon has, at any depth."""
    for field in unknown_fields(kind, body):
        near = difflib.get_close_matches(field.name, field.siblings, 1, CLOSE)
        yield UnknownField(field.path, near[0] if near else "")


def refuse_unsupported(marathon: MarathonClient, definitions: Sequence[Definition]) -> None:
    """Raise MarathonError with everything that the bundled Marathon would refuse in these apps, pods and groups."""
    if diff.setup_of(marathon) is None:
        return
    problems, present = group_problems(marathon, definitions), None
    for member in (member for definition in definitions for member in definition.members if not member.is_group):
        problem = _problem(marathon, member, None)
        if problem:  # an existing app may keep what it has, and fills in what the definition omits
            present = present or {
                each.id: each.body for each in specs.members(marathon.group("/")) if not each.is_group
            }
            problem = _problem(marathon, member, present[member.id]) if member.id in present else problem
        problems += [problem] if problem else []
    if problems:
        raise MarathonError("\n".join(problems), fix="nothing was changed; docs/fields.md lists all fields")


def group_problems(marathon: MarathonClient, definitions: Sequence[Definition]) -> list[str]:
    """The refused fields of the groups themselves."""
    groups = [member for definition in definitions for member in definition.members if member.is_group]
    setup = diff.setup_of(marathon) if groups else None
    return [
        f"{group.source}: group {group.id}:\n  {violation.path}: {violation.message}"
        for group in groups
        for violation in (refusals("group", group.body, setup) if setup else ())
    ]


def _problem(marathon: MarathonClient, member: Definition, stored: dict[str, Any] | None) -> str:
    try:
        diff.check(marathon, stored or {"id": member.id}, member.body, whole=stored is None)
    except MarathonError as error:
        return f"{member.source}: {member.id}: {error.what}"
    return ""
