"""Finds the app or pod that a user has named, and suggests one if there is none."""

from __future__ import annotations

import posixpath
from collections.abc import Iterator, Sequence
from contextlib import contextmanager

from mesosctl.clients import specs
from mesosctl.clients.answers import ShownSpec
from mesosctl.clients.errors import NotFound
from mesosctl.clients.marathon import absolute
from mesosctl.errors import MesosctlError
from mesosctl.inspection.apps.connection import ClusterConnection

__all__ = ["absolute", "find", "suggesting"]
_MOST = 5


def find(connection: ClusterConnection, name: str) -> ShownSpec:
    """Raises NotFound."""
    with suggesting(connection, absolute(name)):
        return specs.shown(connection.marathon, absolute(name))


@contextmanager
def suggesting(connection: ClusterConnection, id: str) -> Iterator[None]:
    """Adds the ids that may have been meant to a NotFound about this one."""
    try:
        yield
    except NotFound as error:
        if error.fix:  # the server is not a Marathon
            raise
        try:
            ids = connection.ids()
        except MesosctlError:
            raise error from None
        if id in ids:  # something else is missing, such as a version
            raise
        fix = _suggestion(id, ids) or f"see: {connection.command('list')}"
        raise NotFound(error.what, where=error.where, fix=fix) from None


def _suggestion(id: str, ids: Sequence[str]) -> str:
    import difflib  # commands that find their app start faster without it

    if members := [other for other in ids if other.startswith(f"{id}/")]:
        more = f" and {len(members) - _MOST} more" if len(members) > _MOST else ""
        return f"{id} is a group, which contains {', '.join(members[:_MOST])}{more}"
    names = {posixpath.basename(other) for other in ids}
    name = posixpath.basename(id)
    near_names = [name] if name in names else difflib.get_close_matches(name, names, 1, 0.7)
    near = [other for other in ids if posixpath.basename(other) in near_names]
    near = near or difflib.get_close_matches(id, ids, 1, 0.8)
    return f"did you mean {' or '.join(near[:_MOST])}?" if near else ""
