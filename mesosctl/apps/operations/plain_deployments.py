"""Sends a release to a Marathon that cannot take it in one request: Apache Marathon, or that of mesosctl 0.12.0.

The apps share one deployment, and each pod gets its own, without regard to dependencies. 0.12.0 judges each deployment
by the startup check, and rolls back the apps that have an earlier version. Apache Marathon ignores the check.
"""

from collections.abc import Iterator

from mesosctl.apps.operations.plans import ChangeKind, SpecChange
from mesosctl.apps.operations.release_plan import ReleasePlan
from mesosctl.clients import specs
from mesosctl.clients.marathon import Deployment, MarathonClient
from mesosctl.shared.marathon_model.answers.release import StartupCheck
from mesosctl.shared.marathon_model.answers.verdict import Change


def send_plain_deployments(
    marathon: MarathonClient, plan: ReleasePlan, request: Change, check: StartupCheck
) -> Iterator[tuple[Deployment, list[SpecChange]]]:
    """Carry out the `request` for a plan in several requests, and yield each deployment with its changes."""
    for group in plan.groups:
        marathon.set_dependencies(group.id, group.after, force=request.force)

    apps = [change for change in plan.released if not specs.is_pod(change.after)]
    if request.create_only and len(apps) == 1:
        # Unlike a PUT, this request fails if someone else has just created the app.
        yield marathon.create(apps[0].after, force=request.force, check=check), apps
    elif apps:
        yield marathon.replace_apps(request.apps, force=request.force, check=check), apps

    for change in plan.released:
        if specs.is_pod(change.after):
            is_new = change.kind is ChangeKind.CREATE and change.id not in plan.places
            send = marathon.create_pod if is_new else marathon.update_pod
            yield send(change.after, force=request.force, check=check), [change]
