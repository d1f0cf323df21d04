"""`POST /v2/verdict`: the dry run of a change.

The body is a `Change`. Marathon takes it down the path of every real change, with the caller's rights, and stops before
it stores anything. The answer is 200 with a `Verdict`, also if the change would be refused. Apache's Marathon and our
releases before 0.4 answer 404; for them, `marathon_model.preview` makes the checks that need no server.
"""

from __future__ import annotations

from enum import StrEnum
from typing import Any, Literal

import msgspec

PATH = "/v2/verdict"

Definition = dict[str, Any]
"""As its author wrote it, with any unknown fields, and with an absolute id."""


class Change(msgspec.Struct, frozen=True, omit_defaults=True, forbid_unknown_fields=True, rename="camel"):
    """Everything that one command wants. The fields are judged in this order, each on top of the ones before it.

    So a host name is not free for one of `apps` just because its holder is among the `removals`.
    """

    groups: tuple[Definition, ...] = ()
    """Each as for `PUT /v2/groups`. A list that is left out (`apps`, `groups`) keeps what the group has."""
    apps: tuple[Definition, ...] = ()
    """As for one `PUT /v2/apps`."""
    pods: tuple[Definition, ...] = ()
    """Each is created or replaced."""
    restarts: tuple[str, ...] = ()
    """Ids of apps."""
    removals: tuple[str, ...] = ()
    """Ids of apps, pods and groups."""
    jobs: tuple[Definition, ...] = ()
    """Each is created or replaced, with its schedules, as by `/v0/scheduled-jobs`."""
    partial: bool = False
    """Whether `apps` keep the fields that they leave out, as with `?partialUpdate=true`."""
    create_only: bool = False
    """Whether an app, pod or job that already exists is refused, as by a `POST`."""
    force: bool = False
    """Whether running deployments may be overridden."""


class Code(StrEnum):
    """The kinds of findings. That of a probable mistake is also the id with which a user accepts it."""

    # Refusals.
    UNREADABLE = "unreadable"
    """A wrong type, or a missing field."""
    INVALID = "invalid"
    FORBIDDEN = "forbidden"
    """The caller's login may not do this."""
    NOT_FOUND = "not-found"
    ID_TAKEN = "id-taken"
    NAME_TAKEN = "name-taken"
    """A host name, service port, DNS name or VIP belongs to another app."""
    LOCKED = "locked"
    """A running deployment changes the same app. `force` overrides it."""
    OVER_LIMIT = "over-limit"

    # Probable mistakes if the change introduces them, else warnings.
    UNKNOWN_FIELD = "unknown-field"
    """A field that Marathon does not have, such as `replicas`."""
    DROPPED_FIELD = "dropped-field"
    """A known field that has no effect where it stands, such as `portMappings` on the host's network."""
    UNKNOWN_LABEL = "unknown-label"
    """A label for the ingress or for a VIP that is misspelt, or is for a port that does not exist."""
    NOT_SERVED = "not-served"
    """The labels ask for a host name, port or VIP that will not be served."""
    UNKNOWN_VOLUME = "unknown-volume"
    """A writable relative `hostPath` that names nothing. What is written there is lost at the next restart."""
    UNKNOWN_REFERENCE = "unknown-reference"
    """A dependency, a user, or a variable such as `$PORT1`, that names nothing."""
    SPLIT_DATA = "split-data"
    """A new, empty volume behind a VIP that serves the data of another app."""

    # Warnings.
    EMPTY_VOLUME = "empty-volume"
    """A new, empty volume behind a VIP that serves the app's own data."""
    UNPINNED_HOST_PATH = "unpinned-host-path"
    """A writable directory of the host, in an app that may start on another one."""
    NO_ROOM = "no-room"
    """As the agents are now, the new instances could not be placed."""
    NO_EFFECT = "no-effect"
    """A field or label that is ignored without harm."""
    UNCOVERED_VOLUME = "uncovered-volume"
    """Nothing is mounted at a `VOLUME` of a resident app's image. Known only while the app runs that image."""
    AMBIGUOUS_SCHEDULE = "ambiguous-schedule"
    EXPOSED_SECRET = "exposed-secret"
    """A secret that other accounts of the agent's host can read."""
    ABRUPT_STOP = "abrupt-stop"
    """A program that would be killed without its grace period."""
    VOLUME_OWNER = "volume-owner"
    """A volume that the image's user may be unable to write to."""
    NOT_REPLACED = "not-replaced"
    """A new single-instance app, which stays down while its host is lost."""
    MAY_RUN_TWICE = "may-run-twice"
    """A single-instance app whose `unreachableStrategy` replaces a task that may still be running. Or a change that
    replaces an unreachable task, although the strategy is `disabled`."""


class Finding(msgspec.Struct, frozen=True, omit_defaults=True, rename="camel"):
    """A refusal, a probable mistake or a warning."""

    code: str
    """A `Code`, or one that a later release has added."""
    id: str
    """The app, pod, group or job; empty if the finding is about the whole change."""
    field: str
    """In Marathon's notation, from the top of that definition: `/container/volumes(1)/hostPath`; `/` for all of it."""
    message: str
    """What is wrong with the field, for people. It reads on from the field: "must be a number"."""
    fix: str = ""
    """What to do, for people: "did you mean external?"."""
    suggestion: str | None = None
    """The name or value that was probably meant. `fix` already mentions it."""
    status: int | None = None
    """Of a refusal: the HTTP status with which the real request would be answered."""
    deployments: tuple[str, ...] = ()
    """Of `locked`: the ids of the deployments in the way."""


class GainedAndLost(msgspec.Struct, frozen=True, omit_defaults=True):
    gained: tuple[str, ...] = ()
    lost: tuple[str, ...] = ()

    def __bool__(self) -> bool:
        return bool(self.gained or self.lost)


class VolumeChange(msgspec.Struct, frozen=True, rename="camel"):
    """A persistent volume that keeps its data, and gets another path or size. Sizes are in MB."""

    path_before: str
    path: str
    size_before: int
    size: int


Action = Literal["create", "replace", "scale", "restart", "destroy", "none"]


class Consequences(msgspec.Struct, frozen=True, omit_defaults=True, rename="camel"):
    """What a change does to one app, pod or job."""

    id: str
    kind: Literal["app", "pod", "job"]
    action: Action
    instances_before: int = 0
    instances_after: int = 0
    restarts: int = 0
    """Instances that will be replaced by new ones."""
    urls: GainedAndLost = GainedAndLost()
    """At the ingress: `https://shop.example.com/api`."""
    ports: GainedAndLost = GainedAndLost()
    """Service ports of the ingress: `10001`."""
    names: GainedAndLost = GainedAndLost()
    """`web.shop.marathon.mesos`."""
    vips: GainedAndLost = GainedAndLost()
    """`shopdb.marathon.l4lb.thisdcos.directory:5432`."""
    volumes: GainedAndLost = GainedAndLost()
    """Persistent volumes, by name: `gained` are created, and `lost` are released with their data."""
    changed_volumes: tuple[VolumeChange, ...] = ()
    without_effect: tuple[str, ...] = ()
    """Fields and labels that will have no effect. Each also has a mistake or a warning, which says why."""


class Verdict(msgspec.Struct, frozen=True, rename="camel"):
    refusals: tuple[Finding, ...] = ()
    """Why Marathon would refuse the change. The real request is answered with the first one's `status`."""
    mistakes: tuple[Finding, ...] = ()
    """Probable mistakes that the change introduces. The HTTP API accepts them; the commands refuse them unless the
    user accepts their `code`."""
    warnings: tuple[Finding, ...] = ()
    """These include the probable mistakes that the stored definition already has."""
    consequences: tuple[Consequences, ...] = ()
    """For each app, pod and job that the change names or removes, sorted by id. Empty if there are refusals."""
    overridden: tuple[str, ...] = ()
    """With `force`: the ids of the running deployments that the change would replace."""

    def unaccepted(self, accepted: frozenset[str] | tuple[str, ...] = ()) -> tuple[Finding, ...]:
        """The mistakes at which a command stops, given the codes that its user has accepted."""
        return tuple(mistake for mistake in self.mistakes if mistake.code not in accepted)
