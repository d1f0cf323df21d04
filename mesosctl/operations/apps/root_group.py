"""Runs a definition of the root group. It always exists, and replacing it would destroy every other app."""

from __future__ import annotations

from mesosctl.clients import specs
from mesosctl.clients.marathon import Deployment, MarathonClient
from mesosctl.definitions.files import Definition
from mesosctl.errors import RefusedError
from mesosctl.marathon_model import absolute


def create_missing(marathon: MarathonClient, root: Definition, *, force: bool) -> tuple[list[str], Deployment | None]:
    """Create the missing groups, then the missing apps in one deployment, which follows their dependencies. Returns
    these apps' ids and their deployment. Raises RefusedError first if an existing group lacks a dependency."""
    present, members = {each.id: each.body for each in specs.members(marathon.group("/"))}, root.members
    desired = {
        group.id: sorted({absolute(str(id), group.id) for id in group.body.get("dependencies") or ()})
        for group in members
        if group.is_group
    }
    for id, dependencies in desired.items():
        if id in present and not set(dependencies) <= set(present[id].get("dependencies") or ()):
            fix = f"change it: mesosctl app apply {root.source}"
            raise RefusedError(f"the group {id} already exists with other dependencies", fix=fix)
    for id, dependencies in desired.items():
        if id not in present:
            marathon.set_dependencies(id, dependencies, force=force)
    apps = [member for member in members if member.kind == "app" and member.id not in present]
    return [app.id for app in apps], marathon.replace_apps([app.body for app in apps], force=force) if apps else None
