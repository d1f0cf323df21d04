"""Destroys several apps, pods or groups in one deployment, for `app destroy` and `app apply --prune`."""

from collections.abc import Sequence

from mesosctl.apps.operations.events import Reached
from mesosctl.apps.operations.plans import SpecChange
from mesosctl.apps.operations.tracking import DeploymentTracker
from mesosctl.clients import specs
from mesosctl.clients.errors import NoSuchMethod, NotFound
from mesosctl.support.text import list_some


def try_to_destroy_together(
    tracker: DeploymentTracker, changes: Sequence[SpecChange], groups: Sequence[str] = (), *, force: bool
) -> bool:
    """Destroy the apps and pods in `changes`, or else the `groups` that contain them, and follow the deployment.

    Return False if nothing was changed, and the caller must destroy them one by one. That happens if this Marathon
    lacks the route, as Apache Marathon does, or if one of them no longer exists.
    """
    marathon, ids = tracker.connection.marathon, [change.id for change in changes]
    try:
        if groups:
            deployment = marathon.destroy_many(groups=groups, force=force)
        else:
            apps = [change.id for change in changes if not specs.is_pod(change.before)]
            pods = [change.id for change in changes if specs.is_pod(change.before)]
            deployment = marathon.destroy_many(apps=apps, pods=pods, force=force)
    except NotFound, NoSuchMethod:
        return False

    tracker.follow(ids, deployment, f"destroy {list_some(groups or ids, 'in all')}", Reached.DESTROYED)
    return True
