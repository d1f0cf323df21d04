"""Fetches the apps and pods that `mesosctl app list` shows, each with its state and a summary of its definition."""

from collections.abc import Sequence

from mesosctl.apps.inspection.connection import ClusterConnection
from mesosctl.clients import specs
from mesosctl.clients.answers import AppOrPod, Document, Spec
from mesosctl.clients.marathon import APP_STATE_PARTS
from mesosctl.clients.probe_app import is_probe_app
from mesosctl.clients.state import AppState, build_states
from mesosctl.support.frozen import frozen


@frozen(kw_only=True)
class ListedApp:
    """One app or pod, as a row of `app list`."""

    state: AppState
    kind: str
    cpus: float
    """The CPUs of one instance."""
    mem: float
    """The memory of one instance, in MB."""
    runs: str
    """What the app or pod runs: an app's image and command, or the names of a pod's containers."""
    document: Document
    """Marathon's JSON for the app or pod, as it was received."""


def list_apps(connection: ClusterConnection, *, label: str | None, part: str | None) -> Sequence[ListedApp]:
    """Return the apps and then the pods, each in Marathon's order.

    `label` and `part` are optional filters. `label` is a label selector that must match, and `part` is a text that the
    id must contain.
    """
    marathon = connection.marathon
    apps = marathon.apps(label=label, id=part, embed=APP_STATE_PARTS)  # `embed` adds each app's tasks and other state
    apps = [app for app in apps if not is_probe_app(app.spec)]
    pods = [pod for pod in marathon.pods() if (part or "").lower() in pod.id]
    if label:
        pods = [pod for pod in pods if specs.has_labels(specs.labels_of(pod.spec), label)]

    states_by_id = build_states((*apps, *pods), marathon.queue(), marathon.deployments() if pods else ())
    return [_make_row(workload, states_by_id[workload.id]) for workload in (*apps, *pods)]


def _make_row(workload: AppOrPod, state: AppState) -> ListedApp:
    spec = workload.spec
    cpus, mem = _sum_resource(spec, "cpus"), _sum_resource(spec, "mem")
    return ListedApp(
        state=state, kind=workload.kind, cpus=cpus, mem=mem, runs=_describe_what_runs(spec), document=workload.document
    )


def _sum_resource(spec: Spec, resource: str) -> float:
    """Return how much of a resource one instance needs. For a pod, that is the sum of containers and executor."""
    parts = [container.get("resources") or {} for container in spec["containers"]] if specs.is_pod(spec) else [spec]
    return float(sum(part.get(resource, 0) for part in (*parts, spec.get("executorResources") or {})))


def _describe_what_runs(spec: Spec) -> str:
    if specs.is_pod(spec):
        return "pod: " + ", ".join(str(container.get("name")) for container in spec["containers"])
    container = spec.get("container") or {}
    image = (container.get("docker") or {}).get("image") or (container.get("appc") or {}).get("image") or ""
    command = spec.get("cmd") or " ".join(map(str, spec.get("args") or ()))
    return " ".join(f"{image} {command}".split())
