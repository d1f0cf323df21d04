"""Parses the short message in which a host reports a change, such as `start and enable`, into `HostEffect`s.

The program prints a message for each resource, such as a file or a service, that is not as declared. Examples are
`create`, `start and enable` and `install curl tar`.

Plans and logs are worded from the effects.
"""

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
ADDED_KIND_BY_TYPE: dict[type[Resource], str] = {File: "file", Directory: "folder", Account: "user", Block: "block"}
"""What a newly created resource of each type is called in `HostEffect.adds`."""


def parse_effects(resource: Resource, message: str) -> tuple[HostEffect, ...]:
    """Return the effects described by `message`, which is the host's report about this resource.

    An unknown message becomes a single effect. That effect has the general verb CHANGE, and quotes the message's first
    line.
    """
    if not message:
        return ()

    # Bare verbs, such as "create" or "start and enable".
    clauses = message.split(" and ")
    if message in (Verb.CREATE, Verb.ADD):
        return (HostEffect(Verb(message), _describe_target(resource), adds=ADDED_KIND_BY_TYPE.get(type(resource), "")),)
    if VERBS.issuperset(clauses):
        # Only the last verb gets the target, so that the effects read like "start and enable NAME".
        return (
            *(HostEffect(Verb(verb)) for verb in clauses[:-1]),
            HostEffect(Verb(clauses[-1]), _describe_target(resource)),
        )

    # Verbs with package names, such as "install a b".
    split_clauses = [clause.partition(" ") for clause in clauses]
    if isinstance(resource, Packages) and all(verb in VERBS for verb, _, _ in split_clauses):
        return tuple(
            HostEffect(Verb(verb), names, adds="package" if verb == Verb.INSTALL else "")
            for verb, _, names in split_clauses
        )

    if isinstance(resource, Link) and message == f"link to {resource.target}":
        return (HostEffect(Verb.LINK, f"{resource.path} to {resource.target}"),)
    if message == "remove if empty":
        return (HostEffect(Verb.REMOVE, f"{_describe_target(resource)}, if it is empty"),)
    if message == "put the original back":
        return (HostEffect(Verb.RESTORE, f"the original {_describe_target(resource)}"),)
    return (HostEffect(Verb.CHANGE, f"{resource.id}: {message.splitlines()[0]}"),)


def _describe_target(resource: Resource) -> str:
    """Return the name of the resource in plans and logs.

    A file or an archive is named by its path, and a service by its name. Any other resource is named by its id, which
    includes its kind, as in `directory /etc/mesos`.
    """
    if isinstance(resource, File | FileReverted | Archive):
        return resource.path
    return resource.name if isinstance(resource, Service | ServiceRemoved) else resource.id
