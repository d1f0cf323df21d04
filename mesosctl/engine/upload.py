"""Uploads the files that a host's resources need, before the shell program that applies those resources runs.

Two kinds of resource need uploads. An `Archive` is one tarball to unpack. A `Delivery` is a set of files, together with
a command that uses the files.

A file is not sent again if the host already has it. mesosctl learns that from the host's `Facts`.
"""

from collections.abc import Callable, Iterator, Sequence
from typing import BinaryIO

from mesosctl.facts import Facts
from mesosctl.resources.program import STATE_DIR
from mesosctl.resources.types import Archive, Delivery, Resource

Put = Callable[[BinaryIO, str], object]
"""A function that writes the content of a file to a path on the host."""


def send_missing_files(
    resources: Sequence[Resource], facts: Facts | None, put: Put, show_step: Callable[[str], None]
) -> None:
    """Upload the archives and delivery files that the host lacks, or all of them if `facts` is None.

    `show_step` is called with a text about the progress.
    """
    for archive in find_missing_archives(resources, facts):
        show_step(archive.id)
        with archive.source.open("rb") as source:
            put(source, get_upload_path(archive))

    for resource in resources:
        if isinstance(resource, Delivery):
            _deliver(resource, facts, put, show_step)


def _deliver(delivery: Delivery, facts: Facts | None, put: Put, show_step: Callable[[str], None]) -> None:
    """Upload the files of a delivery that the host lacks, and show the progress."""
    uploaded = facts.uploads if facts else ()
    files = [file for file in delivery.files if file.path.rpartition("/")[2] not in uploaded]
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


def find_missing_archives(resources: Sequence[Resource], facts: Facts | None) -> Iterator[Archive]:
    """Yield the archives that the host has neither received nor unpacked."""
    for resource in resources:
        if isinstance(resource, Archive) and not (facts and _has_archive(resource, facts)):
            yield resource


def get_upload_path(archive: Archive) -> str:
    """Return the path on the host to which the archive is uploaded."""
    return f"{STATE_DIR}/upload/{archive.sha256}"


def _has_archive(archive: Archive, facts: Facts) -> bool:
    return archive.sha256 in facts.uploads or facts.has_complete_release(archive.path, archive.sha256)
