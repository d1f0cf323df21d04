"""Applies the inventory's `unmanaged_files`, the list of files that mesosctl leaves to another program."""

from collections.abc import Iterable

from mesosctl.model import Cluster
from mesosctl.resources.types import Block, File, FileReverted, Resource


def omit_unmanaged_files(cluster: Cluster, resources: Iterable[Resource]) -> list[Resource]:
    """Return the resources without those that would write, restore or remove an unmanaged file."""
    return [
        resource
        for resource in resources
        if not (isinstance(resource, File | FileReverted | Block) and resource.path in cluster.unmanaged_files)
    ]
