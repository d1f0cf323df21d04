"""Marathon's apps and pods in one form: where their instances run, what they need, and how they are scaled."""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass

from mesosctl.clients.answers import ShownSpec, Spec
from mesosctl.clients.marathon import MarathonClient
from mesosctl.clients.master import SCALARS, Agent
from mesosctl.shared.marathon_model import SINGLE_INSTANCE, Constraint
from mesosctl.shared.marathon_model.answers.status import AppAnswer, AppTask, PodAnswer, PodInstanceState

_ENDING = ("TASK_KILLING", "TASK_UNREACHABLE", "TASK_LOST", "TASK_GONE", "TASK_UNKNOWN", "TERMINAL")
"""States of tasks, and of a pod's instances, that no longer serve."""
LOCAL_VOLUMES = "it has local volumes"


@dataclass(frozen=True, slots=True)
class Replica:
    """A task of an app, or an instance of a pod."""

    id: str
    agent_id: str
    hostname: str
    ready: bool
    """Whether it runs, and passes its health and readiness checks."""
    ending: bool = False
    """Whether it is being killed, is lost, or is suspended."""

    def is_on(self, agent: Agent) -> bool:
        # Older Marathons name only the host of a pod's instance.
        return self.agent_id == agent.id if self.agent_id else self.hostname == agent.hostname


@dataclass(frozen=True, slots=True)
class Image:
    """A Docker image that an instance needs."""

    name: str
    is_always_pulled: bool = False
    may_have_login: bool = False
    """Whether its task may bring a login for the registry: as a secret, or among the files that it fetches."""


@dataclass(frozen=True, slots=True)
class Workload:
    """An app or a pod."""

    id: str
    instances: int
    replicas: tuple[Replica, ...]
    constraints: tuple[Constraint, ...]
    needs: Mapping[str, float]
    """The scalar resources of one instance."""
    pinned: str
    """Why a further instance cannot take the place of one that runs, "" if it can."""
    actions: tuple[str, ...]
    """What deployments do to it at the moment, such as `ScaleApplication`; `Wait` if a later step concerns it."""
    pod: Spec | None = None
    """The definition of a pod, which can only be changed as a whole."""
    volume_sizes: tuple[float, ...] = ()
    """Of the persistent volumes of one instance, in MB."""
    images: tuple[Image, ...] = ()

    @property
    def is_resident(self) -> bool:
        return self.pinned == LOCAL_VOLUMES

    @property
    def reserves(self) -> Mapping[str, float]:
        """What one instance needs, with its volumes."""
        return {**self.needs, "disk": self.needs.get("disk", 0) + sum(self.volume_sizes)}

    def on(self, agent: Agent) -> list[Replica]:
        return [replica for replica in self.replicas if replica.is_on(agent) and not replica.ending]

    def outside(self, agent: Agent) -> list[Replica]:
        return [replica for replica in self.replicas if not replica.is_on(agent) and not replica.ending]

    @property
    def ready(self) -> int:
        return sum(replica.ready for replica in self.replicas)

    @property
    def is_scaling(self) -> bool:
        """Whether a deployment changes its number of instances, and nothing else."""
        return bool(self.actions) and all(action.startswith("Scale") for action in self.actions)


def read(marathon: MarathonClient) -> dict[str, Workload]:
    """All apps and pods, by id."""
    actions: dict[str, tuple[str, ...]] = defaultdict(tuple)
    for deployment in marathon.deployments():
        current = {action.target: action.action for action in deployment.current_actions}
        for id in deployment.affected:
            actions[id] += (current.get(id, "Wait"),)
    listed = (*marathon.apps(embed=("tasks", "readiness")), *marathon.pods())
    return {shown.id: of(shown, actions[shown.id]) for shown in listed}


def of(shown: ShownSpec, actions: tuple[str, ...] = ()) -> Workload:
    """From a pod's status, or an app with its tasks."""
    if isinstance(shown.answer, AppAnswer):
        return _app(shown.spec, shown.answer, actions)
    return _pod(shown.spec, shown.answer, actions)


def scale(marathon: MarathonClient, workload: Workload, instances: int) -> None:
    """Set the number of instances. Replaces a deployment that only scales, and raises Locked for any other."""
    if workload.pod is None:
        marathon.update(workload.id, {"instances": instances}, force=workload.is_scaling)
    else:
        scaling = {**workload.pod.get("scaling", {"kind": "fixed"}), "instances": instances}
        marathon.update_pod({**workload.pod, "scaling": scaling}, force=workload.is_scaling)


def retire(marathon: MarathonClient, workload: Workload, ids: Sequence[str]) -> None:
    """Kill these instances, and scale down by as many. Raises as `scale` does."""
    if workload.pod is None:
        marathon.kill(ids, scale=True, force=workload.is_scaling)
    else:
        # Pods have no call for both. Marathon scales down by the instances that it has just begun to start.
        marathon.remove_pod_instances(workload.id, ids)
        scale(marathon, workload, workload.instances - len(ids))


def _app(app: Spec, status: AppAnswer, actions: tuple[str, ...]) -> Workload:
    unready = {result.task_id for result in status.readiness_check_results if not result.ready}

    # Marathon lists the reservations of stopped instances among the tasks. Unless the app lacks tasks, none will start.
    reservations = {task.id for task in status.tasks if task.local_volumes and task.staged_at is None}
    is_complete = len(status.tasks) - len(reservations) >= app["instances"]
    suspended = reservations if is_complete else set()

    def replica(task: AppTask) -> Replica:
        passed = sum(bool(result and result.alive) for result in task.health_check_results)
        ready = task.state == "TASK_RUNNING" and passed >= len(status.health_checks) and task.id not in unready
        ending = task.state in _ENDING or task.id in suspended
        return Replica(task.id, task.agent_id, task.host, ready=ready, ending=ending)

    volumes = (app.get("container") or {}).get("volumes") or ()
    pinned = ""
    if app.get("residency") or any(volume.get("persistent") for volume in volumes):
        pinned = LOCAL_VOLUMES
    elif any(volume.get("external") for volume in volumes):
        pinned = "only one instance can use its external volume"
    elif (app.get("labels") or {}).get(SINGLE_INSTANCE) == "true":
        pinned = "it may have only a single instance"
    return Workload(
        id=app["id"],
        instances=app["instances"],
        replicas=tuple(map(replica, status.tasks)),
        constraints=tuple(Constraint(*words) for words in app.get("constraints") or ()),
        needs={name: app.get(name) or 0 for name in SCALARS},
        pinned=pinned,
        actions=actions,
        volume_sizes=_volume_sizes(volumes),
        images=tuple(_app_images(app)),
    )


def _pod(pod: Spec, status: PodAnswer, actions: tuple[str, ...]) -> Workload:
    constraints = pod.get("scheduling", {}).get("placement", {}).get("constraints", ())
    parts = [pod.get("executorResources", {}), *(container["resources"] for container in pod["containers"])]
    volume_sizes = _volume_sizes(pod.get("volumes", ()))

    def replica(instance: PodInstanceState) -> Replica:
        ready, ending = instance.status == "STABLE", instance.status in _ENDING
        return Replica(instance.id, instance.agent_id, instance.agent_hostname, ready=ready, ending=ending)

    return Workload(
        id=status.id,
        instances=pod.get("scaling", {}).get("instances", 1),
        replicas=tuple(replica(instance) for instance in status.instances if instance.agent_hostname),
        constraints=tuple(Constraint(rule["fieldName"], rule["operator"], rule.get("value")) for rule in constraints),
        needs={name: sum(part.get(name, 0) for part in parts) for name in SCALARS},
        pinned=LOCAL_VOLUMES if volume_sizes else "",
        actions=actions,
        pod=pod,
        volume_sizes=volume_sizes,
        images=tuple(_pod_images(pod)),
    )


def _app_images(app: Spec) -> Iterator[Image]:
    if docker := (app.get("container") or {}).get("docker"):
        login = docker.get("pullConfig") or docker.get("credential") or app.get("fetch") or app.get("uris")
        yield Image(docker["image"], is_always_pulled=bool(docker.get("forcePullImage")), may_have_login=bool(login))


def _pod_images(pod: Spec) -> Iterator[Image]:
    for container in pod["containers"]:
        if image := container.get("image"):
            login = image.get("pullConfig") or container.get("artifacts")
            yield Image(image["id"], is_always_pulled=bool(image.get("forcePull")), may_have_login=bool(login))


def _volume_sizes(volumes: Sequence[Spec]) -> tuple[float, ...]:
    return tuple(volume["persistent"].get("size", 0) for volume in volumes if volume.get("persistent"))
