"""Sends a host the archives and other files that its resources need, before its program runs."""

from __future__ import annotations

from collections.abc import Callable, Iterator, Sequence
from typing import BinaryIO

from mesosctl.facts import Facts
from mesosctl.resources.program import STATE_DIR
from mesosctl.resources.types import Archive, Delivery, Resource, SentFile

Put = Callable[[BinaryIO, str], object]
"""Writes a file's content to a path on the host."""


def send(resources: Sequence[Resource], facts: Facts | None, put: Put, show_step: Callable[[str], None]) -> None:
    """Send what the host does not have yet."""
    for archive in missing(resources, facts):
        show_step(archive.id)
        with archive.source.open("rb") as source:
            put(source, path_of(archive))

    for resource in resources:
        if isinstance(resource, Delivery):
            _deliver(resource, facts, put, show_step)


def _deliver(delivery: Delivery, facts: Facts | None, put: Put, show_step: Callable[[str], None]) -> None:
    files = _unsent(delivery, facts)
    total = sum(file.size for file in files)
    sent = last_shown = 0

    for file in files:
        # A delivery can have hundreds of files, so progress is shown at the start and after each quarter.
        if sent == 0 or sent - last_shown > total / 4:
            show_step(f"{delivery.id}: {sent / 1e6:.0f} of {total / 1e6:.0f} MB sent")
            last_shown = sent

        with file.open() as source:
            put(source, file.path)
        sent += file.size


def missing(resources: Sequence[Resource], facts: Facts | None) -> Iterator[Archive]:
    """The archives that a host has neither packed nor unpacked."""
    for resource in resources:
        if isinstance(resource, Archive) and not (facts and _arrived(resource, facts)):
            yield resource


def _unsent(delivery: Delivery, facts: Facts | None) -> list[SentFile]:
    """The files of a delivery that a host does not have yet."""
    return [file for file in delivery.files if not facts or file.path.rpartition("/")[2] not in facts.uploads]


def path_of(archive: Archive) -> str:
    """The path at which the resource expects its archive on the host."""
    return f"{STATE_DIR}/upload/{archive.sha256}"


def _arrived(archive: Archive, facts: Facts) -> bool:
    return archive.sha256 in facts.uploads or (archive.path, archive.sha256) in facts.releases
