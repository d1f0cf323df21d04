"""Gives resources a `Purpose`, and finds the purposes that a list of resources takes away from a host."""

import functools
from collections.abc import Iterable
from dataclasses import replace

from mesosctl.model.purpose import Purpose
from mesosctl.resources.file_command import FileCommand
from mesosctl.resources.types import Block, Command, FileReverted, Resource


def with_purpose(purpose: Purpose, resources: Iterable[Resource]) -> list[Resource]:
    """Return the resources with this purpose. A resource that already has a purpose keeps it."""
    return [resource if resource.purpose else _add_purpose(resource, purpose) for resource in resources]


@functools.lru_cache(maxsize=1024)  # most resources are the same on many hosts
def _add_purpose(resource: Resource, purpose: Purpose) -> Resource:
    return replace(resource, purpose=purpose)


def find_undone_purposes(resources: Iterable[Resource]) -> set[Purpose | None]:
    """Return the purposes whose files are all removed when these resources are applied.

    For example, the proxy's files are replaced by `FileReverted` once the inventory has no proxy. A component that only
    deletes one obsolete file, and keeps the others, is not undone.
    """
    removed, kept = set(), set()
    for resource in resources:
        if isinstance(resource, FileReverted) or (isinstance(resource, Block) and not resource.content):
            removed.add(resource.purpose)
        # A plain command may just as well belong to a removal, so it counts as neither.
        elif isinstance(resource, FileCommand) or not isinstance(resource, Command):
            kept.add(resource.purpose)
    return removed - kept
