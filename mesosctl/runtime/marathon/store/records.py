"""The keys of Marathon's persistent store, and the structs and the encoding of their values.

Values are JSON, and long values are compressed. The root group gets a new version with every change to the tree of
groups. The keys are:

    framework              Marathon's framework id
    subscribers            the URLs that events are posted to
    failure:<id>           the last failure of an app's tasks
    history:<id>           the recent events of an app or a pod, its last good version and its latest release
    secret:<name>          an encrypted secret
    handover               a backup or restore that the next elected Marathon leader must carry out first
    app:<id>, pod:<id>     the current version of an app or a pod
    app:<id>@<version>     one version of an app's definition, which never changes (pods likewise)
    group:<id>             a group's own fields, without the apps, pods and groups inside it
    change:<version>       what was replaced when the root changed to this version
    instance:<id>          an instance, which refers to its app by id and version
    deployment:<id>        a running deployment, with the root's versions before and after the deployment
    job:<id>               a job with its schedule
    job-state:<id>         a job's planned times, runs and history
    jobs-current           a mark that the stored states of the jobs are up to date. A restore removes the mark,
                           because jobs may have run since the backup was made.
"""

from __future__ import annotations

import zlib
from typing import TypeVar

import msgspec
from msgspec import field

from mesosctl.runtime.marathon.core.structs import (
    Condition,
    CrashSeries,
    Deployment,
    Goal,
    Hold,
    InstanceTask,
    Relocation,
    Reservation,
    ReservationSite,
    Step,
    TaskAgent,
)
from mesosctl.shared.marathon_model.answers.release import StartupCheck

T = TypeVar("T")

FRAMEWORK = "framework"
SUBSCRIBERS = "subscribers"
HANDOVER = "handover"
APP = "app:"
POD = "pod:"
GROUP = "group:"
CHANGE = "change:"
INSTANCE = "instance:"
DEPLOYMENT = "deployment:"
FAILURE = "failure:"
HISTORY = "history:"
SECRET = "secret:"
JOB = "job:"
JOB_STATE = "job-state:"
JOBS_CURRENT = "jobs-current"

_COMPRESS_ABOVE_BYTES = 8192
_COMPRESSED = b"z"
"""First byte of a compressed value. No JSON begins with it."""
_encode = msgspec.json.Encoder().encode


class Handover(msgspec.Struct, frozen=True, omit_defaults=True):
    """Work for the next leader: write a backup to the file `backup`, then restore the store from `restore`."""

    backup: str | None = field(name="backup", default=None)
    restore: str | None = field(name="restore", default=None)


class GroupNode(msgspec.Struct, frozen=True, gc=False, omit_defaults=True):
    """A group's own fields, without the apps, pods and groups inside it."""

    version: str = field(name="version", default="")
    dependencies: tuple[str, ...] = field(name="dependencies", default=())


class TreeChange(msgspec.Struct, frozen=True, omit_defaults=True):
    """The difference between two consecutive versions of the tree. `previous` is the root's older version.

    `apps`, `pods` and `groups` each map a changed id to a pair of the old and the new value. None means that the app,
    pod or group did not exist.
    """

    previous: str = field(name="previous")
    apps: dict[str, tuple[str | None, str | None]] = field(name="apps", default={})
    """The old and the new version of each changed app."""
    pods: dict[str, tuple[str | None, str | None]] = field(name="pods", default={})
    groups: dict[str, tuple[GroupNode | None, GroupNode | None]] = field(name="groups", default={})


class StoredInstance(msgspec.Struct, frozen=True, gc=False, omit_defaults=True):
    """The stored form of an `Instance`. `app` is the id and the version of its app or pod."""

    app: tuple[str, str] = field(name="app")
    since: float = field(name="since")
    condition: Condition = field(name="condition")
    goal: Goal = field(name="goal")
    incarnation: int = field(name="incarnation")
    agent: TaskAgent | None = field(name="agent", default=None)
    task: InstanceTask | None = field(name="task", default=None)
    created: float = field(name="created", default=0.0)
    others: tuple[InstanceTask, ...] = field(name="others", default=())
    reservation: Reservation | None = field(name="reservation", default=None)
    pod: bool = field(name="pod", default=False)
    crashes: CrashSeries | None = field(name="crashes", default=None)
    hold: Hold | None = field(name="hold", default=None)
    move: Relocation | None = field(name="move", default=None)
    spare: ReservationSite | None = field(name="spare", default=None)
    hostname: str | None = field(name="hostname", default=None)


class StoredDeployment(msgspec.Struct, frozen=True, omit_defaults=True):
    """The stored form of a `Deployment`. `original` and `target` are the root's versions before and after deploying."""

    version: str = field(name="version")
    original: str = field(name="original")
    target: str = field(name="target")
    steps: tuple[Step, ...] = field(name="steps")
    kills: dict[str, tuple[str, ...]] = field(name="kills", default={})
    """The instances to kill first when an app is scaled down, by app id."""
    startup_check: StartupCheck | None = field(name="startupCheck", default=None)
    undoes: bool = field(name="undoes", default=False)
    follows: str = field(name="follows", default="")
    """Only 0.12.0 writes and reads this."""


def to_stored_deployment(deployment: Deployment) -> StoredDeployment:
    return StoredDeployment(
        deployment.version,
        deployment.original.version,
        deployment.target.version,
        deployment.steps,
        deployment.kills,
        deployment.startup_check,
        deployment.undoes,
    )


def encode_value(value: object) -> bytes:
    """Encode a value as JSON, and compress it if it is long."""
    text = _encode(value)
    return _COMPRESSED + zlib.compress(text) if len(text) > _COMPRESS_ABOVE_BYTES else text


def decode_value(value: bytes, kind: type[T]) -> T:
    """Decode a stored value as `kind`. Raise msgspec.MsgspecError or zlib.error if it is damaged."""
    text = zlib.decompress(value[1:]) if value.startswith(_COMPRESSED) else value
    return msgspec.json.decode(text, type=kind)


def is_backup_key(name: str) -> bool:
    """Return whether a name can occur as a key in a backup. Every key of the store can, except `handover`."""
    prefixes = (APP, POD, GROUP, CHANGE, INSTANCE, DEPLOYMENT, FAILURE, HISTORY, SECRET, JOB, JOB_STATE, JOBS_CURRENT)
    return name in (FRAMEWORK, SUBSCRIBERS) or name.startswith(prefixes)


def definition_key(prefix: str, id: str, version: str) -> str:
    return f"{prefix}{id}@{version}"
