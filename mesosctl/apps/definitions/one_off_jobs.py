"""Builds the temporary jobs of `mesosctl job run`, from a command or an image, and optionally from an app's settings.

A temporary job has a random id, and a label that makes Marathon remove it if mesosctl does not.

Some accounts may deploy only to certain groups. Throughout, `own_groups` are those groups, or None for an admin.
"""

import posixpath
import secrets
from collections.abc import Iterator, Sequence

import msgspec

from mesosctl.apps.definitions.files import Json
from mesosctl.apps.definitions.jobs import job_id
from mesosctl.errors import MesosctlError
from mesosctl.shared.marathon_model import App, is_below, secret_group, secret_sources
from mesosctl.shared.marathon_model.app import Container
from mesosctl.shared.marathon_model.job import ONE_OFF
from mesosctl.shared.marathon_model.own_labels import NEVER_ROOT
from mesosctl.support.frozen import frozen

DEFAULT_CPUS, DEFAULT_MEM = 0.1, 128.0
"""The CPUs and the memory in MB of a temporary job that has no app to take them from."""
MIN_CPUS, MIN_MEM = 0.01, 32.0
"""The least that Marathon accepts for a job. An app may have less."""

_MAX_NAME_CHARACTERS = 40
_OMITTED_PARAMETERS = frozenset(
    {"volume", "volumes-from", "volume-driver", "mount"}  # They could reach the app's data.
    | {"name", "publish", "publish-all", "ip", "ip6", "mac-address", "network-alias", "net-alias"}  # They are taken.
    | {"entrypoint", "restart"}  # They would change what runs, or how often.
)
"""The Docker parameters of an app that its job does not get."""
_BRIDGE = {"mode": "container/bridge"}


@frozen(kw_only=True)
class OneOffTask:
    """A command or an image to run once, without a stored job."""

    cmd: str | None = None
    image: str | None = None
    app: str | None = None
    """The id of the app that supplies all settings that are not given here."""
    cpus: float | None = None
    mem: float | None = None


def define_one_off_job(task: OneOffTask, own_groups: Sequence[str] | None) -> Json:
    """Return the definition of a job that runs a command or an image once, with no other settings."""
    run = _apply_task({"cpus": DEFAULT_CPUS, "mem": DEFAULT_MEM, "disk": 0}, task, own_groups)
    return {"id": _make_id(own_groups[0] if own_groups else "/", "run"), "labels": {ONE_OFF: "true"}, "run": run}


def define_job_for_app(task: OneOffTask, app: App, own_groups: Sequence[str] | None) -> Json:
    """Return the definition of a job that runs a command once with the settings of an app.

    The job gets what the app's program needs to start: its image, variables, secrets, files, user, network and size. It
    gets no ports, checks or labels, and no volumes except for secrets. Raises MesosctlError if no job could have the
    app's secrets.
    """
    run: Json = {
        "cpus": max(app.cpus, MIN_CPUS),
        "mem": max(app.mem, MIN_MEM) if app.mem else DEFAULT_MEM,  # An app with 0 has no limit.
        "disk": app.disk,
        "user": app.user,
        "env": app.env,
        "secrets": app.secrets,
        "artifacts": app.fetch,
        "networks": app.networks if app.network != "host" else (),
        "volumes": [
            {"containerPath": volume.containerPath, "secret": volume.secret} for volume in app.volumes if volume.secret
        ],
        "placement": {"constraints": list(_convert_constraints(app))},
        "taskKillGracePeriodSeconds": app.taskKillGracePeriodSeconds,
        **_convert_image(app.container),
    }
    run = _apply_task(msgspec.json.decode(msgspec.json.encode(run)), task, own_groups)

    # The job must not be root where the app is not. And only with this label may an account that is no admin choose a
    # user of the image, as it may for the app.
    labels = {ONE_OFF: "true"}
    if app.is_never_root or (own_groups is not None and app.user):
        labels[NEVER_ROOT] = "true"

    name = posixpath.basename(app.id).replace(".", "-")[:_MAX_NAME_CHARACTERS]
    return {"id": _make_id(_choose_group(app, own_groups), f"{name}-run"), "labels": labels, "run": run}


def list_omitted_volumes(app: App) -> list[str]:
    """Return the paths at which the app has a volume, and its job has none."""
    # A Docker app may declare a persistent volume under one name, and then mount that name at another path.
    mounted_names = {volume.hostPath for volume in app.volumes}
    return [
        volume.containerPath
        for volume in app.volumes
        if not volume.secret and not (volume.persistent and volume.containerPath in mounted_names)
    ]


def _apply_task(run: Json, task: OneOffTask, own_groups: Sequence[str] | None) -> Json:
    """Return a job's field `run` with the values that the user has given on the command line."""
    given = {"cmd": task.cmd, "cpus": task.cpus, "mem": task.mem}
    run = run | {name: value for name, value in given.items() if value}
    if not task.image:
        return run

    if "ucr" in run:
        run["ucr"]["image"]["id"] = task.image
    elif "docker" in run:
        run["docker"]["image"] = task.image
    else:
        # Only an admin may give a container the host's network without further precautions.
        run |= {"docker": {"image": task.image}, "networks": [] if own_groups is None else [_BRIDGE]}
    return run


def _convert_image(container: Container | None) -> Json:
    """Return a job's field `docker` or `ucr` for the image of an app's container, or nothing if there is no image."""
    if container is None:
        return {}
    if appc := container.appc:
        return {"ucr": {"image": {"id": appc.image, "kind": "appc", "forcePull": appc.forcePullImage}}}

    docker = container.docker
    if docker is None:
        return {}
    if container.type != "DOCKER":
        return {"ucr": {"image": {"id": docker.image, "forcePull": docker.forcePullImage}}}
    return {
        "docker": {
            "image": docker.image,
            "forcePullImage": docker.forcePullImage,
            "privileged": docker.privileged,
            "parameters": [parameter for parameter in docker.parameters if parameter.key not in _OMITTED_PARAMETERS],
        }
    }


def _convert_constraints(app: App) -> Iterator[Json]:
    """Yield the app's constraints that select agents. The others only spread instances, of which a job has one."""
    for constraint in app.constraints:
        operator = "IS" if constraint.operator == "CLUSTER" else constraint.operator
        if operator in ("IS", "LIKE", "UNLIKE") and constraint.value:
            yield {"attribute": constraint.fieldName, "operator": operator, "value": constraint.value}


def _choose_group(app: App, own_groups: Sequence[str] | None) -> str:
    """Return a group in which the user may create a job that can use the app's secrets.

    The app's own group is best, because the job then runs under the same Unix account. The app's id serves as a group
    if the user's rights or a secret are limited to that id. A group with a dot in its name can have no jobs, because
    dots separate the groups in a job's id. Then only a group further up remains.
    """
    ancestors = [posixpath.dirname(app.id)]
    while ancestors[-1] != "/":
        ancestors.append(posixpath.dirname(ancestors[-1]))

    secret_groups = [secret_group(name) for _, name in secret_sources(app)]
    for group in (ancestors[0], app.id, *ancestors[1:]):
        is_own = own_groups is None or any(_contains(own, group) for own in own_groups)
        has_secrets = all(_contains(owner, group) for owner in secret_groups)
        if is_own and has_secrets and "." not in group:
            return group
    raise MesosctlError(
        f"no job can run with the rights and secrets of {app.id}, because a job's group cannot have a dot in its name",
        fix=f"run the command in one of the app's instances: mesosctl app exec {app.id} -- COMMAND",
    )


def _contains(group: str, other: str) -> bool:
    return group == other or is_below(group, other)


def _make_id(group: str, name: str) -> str:
    return job_id(f"{group}/{name}-{secrets.token_hex(4)}")
