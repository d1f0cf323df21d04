"""Reads and scales Marathon's apps and pods in the same way, for operations that move their instances.

The drain of a host, for example, scales an app up and then retires its instances on that host.
"""

from collections.abc import Sequence

from mesosctl.clients.marathon import MarathonClient
from mesosctl.clients.specs import is_pod, with_instances
from mesosctl.clients.state import AppState, build_states
from mesosctl.shared.marathon_model.answers.diagnosis import ReleaseState
from mesosctl.shared.marathon_model.answers.release import StartupCheck


def read_states(marathon: MarathonClient) -> dict[str, AppState]:
    """Return the state of all apps and pods, by id."""
    deployments = marathon.deployments()
    return build_states([*marathon.apps(embed=("tasks", "readiness")), *marathon.pods()], deployments=deployments)


def scale(marathon: MarathonClient, app: AppState, instances: int, *, check: StartupCheck | None = None) -> None:
    """Set the number of instances of an app or a pod.

    Raises Locked if a deployment of it is in progress that neither only scales it nor rolls it back.
    """
    force = _may_override(marathon, app)
    if is_pod(app.spec):
        # A pod is replaced as a whole, which must not undo a newer change.
        definition = with_instances(app.spec, instances)
        marathon.update_pod(definition, force=force, check=check, based_on=app.spec.get("version"))
    else:
        marathon.update(app.id, {"instances": instances}, force=force, check=check)


def retire(marathon: MarathonClient, app: AppState, ids: Sequence[str]) -> None:
    """Kill these instances, and scale down by as many. Raises Locked in the same case as `scale`."""
    if is_pod(app.spec):
        # For pods, Marathon has no call that both kills and scales. After the first call, it starts replacements for
        # the removed instances. Scaling down then stops exactly those replacements, because Marathon prefers to stop
        # instances that are still starting.
        marathon.remove_pod_instances(app.id, ids)
        scale(marathon, app, app.desired_instances - len(ids))
    else:
        marathon.kill(ids, scale=True, force=_may_override(marathon, app))


def _may_override(marathon: MarathonClient, app: AppState) -> bool:
    """Return whether scaling may take over the app's deployment.

    A rollback continues after scaling. It may be waiting for the very instance that a stuck drain has added, and must
    not keep that drain from being cancelled.
    """
    if app.is_scaling:
        return True
    overview = marathon.overview(app.id) if app.actions else None
    release = overview.diagnosis.release if overview else None
    return release is not None and release.state == ReleaseState.ROLLING_BACK
