"""Archives that must be sent to a host, and where they lie there until they are unpacked."""

from __future__ import annotations

from collections.abc import Iterator, Sequence

from mesosctl.facts import Facts
from mesosctl.resources.program import STATE_DIR
from mesosctl.resources.types import Archive, Delivery, Resource, SentFile


def missing(resources: Sequence[Resource], facts: Facts | None) -> Iterator[Archive]:
    """The archives that a host has neither packed nor unpacked."""
    for resource in resources:
        if isinstance(resource, Archive) and not (facts and _arrived(resource, facts)):
            yield resource


def unsent(delivery: Delivery, facts: Facts | None) -> list[SentFile]:
    """The files of a delivery that a host does not have yet."""
    return [file for file in delivery.files if not facts or file.path.rpartition("/")[2] not in facts.uploads]


def path_of(archive: Archive) -> str:
    """The path at which the resource expects its archive on the host."""
    return f"{STATE_DIR}/upload/{archive.sha256}"


def _arrived(archive: Archive, facts: Facts) -> bool:
    return archive.sha256 in facts.uploads or (archive.path, archive.sha256) in facts.releases
