"""Looks up the ids of problems, for `mesosctl explain ID` and for the option `--accept ID`.

Every problem that mesosctl reports has a stable id, such as `agent-removed`. The modules in `ids/` declare them by
subject, each with its meaning and advice, and this module collects those declarations.
"""

from __future__ import annotations

import difflib

from mesosctl.errors import UsageError
from mesosctl.problems import Problem
from mesosctl.problems.ids import (
    Declaration,
    IdKind,
    agents,
    apps,
    connections,
    hosts,
    identity,
    masters,
    preflight,
    recovery,
    runs,
    services,
    zookeeper,
)

_SUBJECTS = (preflight, identity, hosts, zookeeper, masters, agents, services, apps, recovery, connections, runs)
_BY_SUBJECT = [declaration for subject in _SUBJECTS for declaration in subject.IDS]
DECLARATIONS: tuple[Declaration, ...] = tuple(row for kind in IdKind for row in _BY_SUBJECT if row.kind is kind)
"""All declarations, in the order of the manual: by kind, and then by subject."""
# A declaration with aliases has only one id.
_ID_BY_ALIAS = {alias: row.ids[0] for row in DECLARATIONS for alias in row.aliases}
_KNOWN = {id for row in DECLARATIONS for id in (*row.ids, *row.aliases)}


def resolve_alias(id: str) -> str:
    """Return the id that an alias stands for, and any other id unchanged."""
    return _ID_BY_ALIAS.get(id, id)


def is_known(id: str) -> bool:
    """Return whether an id is declared. It may have an argument, as in `package-removal:podman`."""
    return id.partition(":")[0] in _KNOWN


def accepts(id: str, problem: Problem) -> bool:
    """Return whether `--accept ID` overrides a problem.

    If the problem's id has an argument, the argument must match too, because it states what the operator gives up.
    """
    return problem.may_be_accepted and resolve_alias(id) == resolve_alias(problem.id)


def explain(id: str) -> list[Declaration]:
    """Return all declarations of an id, or raise UsageError if it is unknown.

    The id may be written as messages show it, such as `[package-removal:podman]`.
    """
    id = id.strip("[]").partition(":")[0].lower()
    if is_known(id):
        return [row for row in DECLARATIONS if id in (*row.ids, *row.aliases)]
    similar = difflib.get_close_matches(id, _KNOWN)
    hint = f"did you mean {' or '.join(similar)}? " if similar else ""
    raise UsageError(f"unknown id {id!r}", fix=f"{hint}`mesosctl explain` lists all ids")
