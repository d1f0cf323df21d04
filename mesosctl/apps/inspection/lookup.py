"""Finds the app or pod that a user has named in a command, and suggests similar ids if it does not exist."""

import posixpath
import re
from collections.abc import Iterator, Sequence
from contextlib import contextmanager

from mesosctl.apps.inspection.connection import ClusterConnection
from mesosctl.clients import specs
from mesosctl.clients.answers import AppOrPod
from mesosctl.clients.errors import NotFound
from mesosctl.errors import MesosctlError
from mesosctl.support.app_ids import absolute
from mesosctl.support.spelling import find_near_names

_MAX_SUGGESTED = 5
"""The most ids that one suggestion lists."""


def find_app_or_pod(connection: ClusterConnection, name: str) -> AppOrPod:
    """Return the app or pod `name` as Marathon shows it. Raises NotFound, with a suggestion."""
    with suggest_ids_if_not_found(connection, absolute(name)):
        return specs.fetch_app_or_pod(connection.marathon, absolute(name))


@contextmanager
def suggest_ids_if_not_found(connection: ClusterConnection, id: str) -> Iterator[None]:
    """Catch a NotFound about the app or pod `id`, and raise it again with the ids that the user may have meant."""
    try:
        yield
    except NotFound as error:
        # A NotFound already has advice (`fix`) if the server is not a Marathon at all. Keep that advice.
        if error.fix:
            raise
        try:
            ids = connection.list_ids()
        except MesosctlError:
            raise error from None
        # If the app exists, something else is missing, such as a version.
        if id in ids:
            raise
        fix = _make_suggestion(id, ids) or f"see: {connection.format_command('list')}"
        if re.fullmatch(r"/[0-9a-f]{8}(-[0-9a-f]+){4}", id):
            fix = (
                f"if that is a deployment that has finished, undo it with: {connection.format_command('rollback')} APP"
            )
        raise NotFound(error.what, where=error.where, fix=fix) from None


def _make_suggestion(id: str, ids: Sequence[str]) -> str:
    """Return advice for an id that is not among the existing `ids`, or "" if there is nothing to suggest.

    If the id is a group, the advice lists the group's members. Otherwise it lists similar ids.
    """
    if members := [other for other in ids if other.startswith(f"{id}/")]:
        more = f" and {len(members) - _MAX_SUGGESTED} more" if len(members) > _MAX_SUGGESTED else ""
        return f"{id} is a group, which contains {', '.join(members[:_MAX_SUGGESTED])}{more}"

    # Prefer ids whose last part is the same or similar, since the user may only have left out the group.
    names = {posixpath.basename(other) for other in ids}
    name = posixpath.basename(id)
    near_names = [name] if name in names else find_near_names(name, names, cutoff=0.7)
    near = [other for other in ids if posixpath.basename(other) in near_names]
    near = near or find_near_names(id, ids, cutoff=0.8)
    return f"did you mean {' or '.join(near[:_MAX_SUGGESTED])}?" if near else ""
