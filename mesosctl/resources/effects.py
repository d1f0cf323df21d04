"""Decodes the words with which a host's program reports a change: `create`, `start and enable`, `install a b` …"""

from __future__ import annotations

from mesosctl.model.report import HostEffect, Verb
from mesosctl.resources.types import (
    Account,
    Archive,
    Block,
    Directory,
    File,
    FileReverted,
    Link,
    Packages,
    Resource,
    Service,
    ServiceRemoved,
)

VERBS = frozenset(Verb)
KINDS: dict[type[Resource], str] = {File: "file", Directory: "folder", Account: "user", Block: "block"}


def effects(resource: Resource, words: str) -> tuple[HostEffect, ...]:
    """What happens to the resource. Words that are not known here are kept, and never count as an addition."""
    if not words:
        return ()
    clauses = words.split(" and ")
    if words in (Verb.CREATE, Verb.ADD):
        return (HostEffect(Verb(words), _name(resource), adds=KINDS.get(type(resource), "")),)
    if VERBS.issuperset(clauses):
        return (*(HostEffect(Verb(verb)) for verb in clauses[:-1]), HostEffect(Verb(clauses[-1]), _name(resource)))
    parts = [clause.partition(" ") for clause in clauses]
    if isinstance(resource, Packages) and all(verb in VERBS for verb, _, _ in parts):
        return tuple(
            HostEffect(Verb(verb), names, adds="package" if verb == Verb.INSTALL else "") for verb, _, names in parts
        )
    if isinstance(resource, Link) and words == f"link to {resource.target}":
        return (HostEffect(Verb.LINK, f"{resource.path} to {resource.target}"),)
    if words == "put the original back":
        return (HostEffect(Verb.RESTORE, f"the original {_name(resource)}"),)
    return (HostEffect(Verb.CHANGE, f"{resource.id}: {words.splitlines()[0]}"),)


def _name(resource: Resource) -> str:
    """Without its kind, where the name and the verb give that away."""
    if isinstance(resource, File | FileReverted | Archive):
        return resource.path
    return resource.name if isinstance(resource, Service | ServiceRemoved) else resource.id
