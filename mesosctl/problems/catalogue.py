"""Looks up the ids of problems, for `mesosctl explain ID` and for the option `--accept ID`.

Every problem that mesosctl reports has a stable id, such as `agent-removed`. The package `ids` has a module for each
subject, which declares ids with their meaning and advice. This module collects those declarations.
"""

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
"""All declarations, in the order of the manual: by kind (preflight check, refusal and so on), and then by subject."""
# An alias is a second spelling of an id, such as its former name. Only a declaration with a single id may have aliases,
# so they all stand for `ids[0]`.
_ID_BY_ALIAS = {alias: row.ids[0] for row in DECLARATIONS for alias in row.aliases}
KNOWN_IDS = {id for row in DECLARATIONS for id in (*row.ids, *row.aliases)}


def resolve_alias(id: str) -> str:
    """Return the id that an alias stands for. An id that is not an alias is returned unchanged."""
    return _ID_BY_ALIAS.get(id, id)


def is_known(id: str) -> bool:
    """Return whether an id is declared. It may have an argument, as in `package-removal:podman`."""
    return id.partition(":")[0] in KNOWN_IDS


def accepts(id: str, problem: Problem) -> bool:
    """Return whether `--accept ID` overrides a problem.

    If the problem's id has an argument, the operator must give the same argument. For example, `package-removal:podman`
    allows only the removal of podman.
    """
    return problem.may_be_accepted and resolve_alias(id) == resolve_alias(problem.id)


def find_declarations(id: str) -> list[Declaration]:
    """Return all declarations of an id. The list is empty if the id is unknown.

    An id has several declarations if it is reported in several situations. The id may be copied from a message, with
    brackets and an argument: `[package-removal:podman]`.
    """
    id = id.strip("[]").partition(":")[0].lower()
    return [row for row in DECLARATIONS if id in (*row.ids, *row.aliases)]
