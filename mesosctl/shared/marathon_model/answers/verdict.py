"""The request and response of `POST /v2/verdict`, Marathon's dry run of a change to apps, pods, groups or jobs.

The request's body is a `Change`. Marathon processes the change as usual, with the caller's rights, but stops before
storing anything. Marathon responds with status 200 and a `Verdict`, even if it would refuse the change.

Only mesosctl's own Marathon has this endpoint. Apache Marathon responds with 404. The client then
falls back on `marathon_model.preview`, which makes the checks that need no server.
"""

from __future__ import annotations

from enum import StrEnum
from typing import Any, Literal

import msgspec

PATH = "/v2/verdict"

Definition = dict[str, Any]
"""The JSON of an app, pod, group or job as its author wrote it, including unknown fields, but with an absolute id."""


class Change(msgspec.Struct, frozen=True, omit_defaults=True, forbid_unknown_fields=True, rename="camel"):
    """All the changes that one command wants to make.

    Marathon applies the fields one after another, in the order below. For example, an app in `apps` cannot take over
    the host name of an app in `removals`, because removals come later.
    """

    groups: tuple[Definition, ...] = ()
    """Groups to create or update, as by `PUT /v2/groups`.

    If a group omits `apps` or `groups`, its stored apps or subgroups are kept.
    """
    apps: tuple[Definition, ...] = ()
    """Apps to create or update, as by a single `PUT /v2/apps`."""
    pods: tuple[Definition, ...] = ()
    """Pods to create or replace."""
    restarts: tuple[str, ...] = ()
    """The ids of the apps to restart."""
    removals: tuple[str, ...] = ()
    """The ids of the apps, pods and groups to remove."""
    jobs: tuple[Definition, ...] = ()
    """Jobs to create or replace together with their schedules, as by `/v0/scheduled-jobs`."""
    partial: bool = False
    """Whether each app in `apps` keeps the stored values of the fields that it omits, as with `?partialUpdate=true`."""
    create_only: bool = False
    """Whether an app, pod or job that already exists is refused, as by a `POST`."""
    force: bool = False
    """Whether running deployments may be overridden."""
    based_on: dict[str, str] = {}
    """The versions that the author has seen, by the id of an app or pod. "" means that it did not exist.

    The change is refused if any of them has another version now.
    """

    def __post_init__(self) -> None:
        ids = {*(str(raw.get("id")) for raw in (*self.apps, *self.pods)), *self.restarts, *self.removals}
        if unknown := self.based_on.keys() - ids:
            raise ValueError(f"basedOn has {min(unknown)}, which is not the id of an app or a pod in the change")


class Code(StrEnum):
    """The kinds of `Finding`: refusals, probable mistakes and warnings.

    A probable mistake stops a command, unless the user accepts the mistake's code on the command line. Below, a VIP is
    an app's virtual IP, and the ingress is the cluster's HAProxy load balancer.
    """

    # Refusals.
    UNREADABLE = "unreadable"
    """A wrong type, or a missing field."""
    INVALID = "invalid"
    FORBIDDEN = "forbidden"
    """The caller's account may not do this."""
    NOT_FOUND = "not-found"
    ID_TAKEN = "id-taken"
    NAME_TAKEN = "name-taken"
    """A host name, service port, DNS name or VIP already belongs to another app."""
    LOCKED = "locked"
    """A running deployment changes the same app. `force` overrides that deployment."""
    OUTDATED = "outdated"
    """The app or pod no longer has the version that the change is based on."""
    OVER_LIMIT = "over-limit"

    # Probable mistakes. They are only warnings if the stored definition has the same problem already.
    UNKNOWN_FIELD = "unknown-field"
    """A field that Marathon does not have, such as `replicas`."""
    DROPPED_FIELD = "dropped-field"
    """A known field that has no effect where it stands, such as `portMappings` on the host's network."""
    UNKNOWN_LABEL = "unknown-label"
    """A label for the ingress or for a VIP is misspelt, or refers to a port that does not exist."""
    NOT_SERVED = "not-served"
    """The labels ask for a host name, port or VIP that will not be served."""
    UNKNOWN_VOLUME = "unknown-volume"
    """A writable, relative `hostPath` that refers to no volume. What is written there is lost at the next restart."""
    UNKNOWN_REFERENCE = "unknown-reference"
    """A reference to a dependency, a user, or a variable such as `$PORT1` that does not exist."""
    SPLIT_DATA = "split-data"
    """A new, empty volume behind an address that serves the data of another app, or of the app's only instance."""
    UNMET_CONSTRAINT = "unmet-constraint"
    """A constraint that the agents with the app's volumes do not meet. Instances stay with their volumes."""

    # Probable mistakes of any change that replaces instances, even if the definition stays the same.
    UNCOVERED_VOLUME = "uncovered-volume"
    """A running container has no volume at a path that its image declares as a `VOLUME`, so its data would be lost."""
    MAY_RUN_TWICE = "may-run-twice"
    """An unreachable task would be replaced, although its `unreachableStrategy` is `disabled`.

    As a warning, this code is about a single-instance app with any other strategy.
    """

    # Warnings.
    UNPINNED_HOST_PATH = "unpinned-host-path"
    """An app writes to a directory of its host, but may be restarted on another host."""
    NO_ROOM = "no-room"
    """As the agents are now, the new instances could not be placed."""
    NO_EFFECT = "no-effect"
    """A field or label that is ignored without harm."""
    AMBIGUOUS_SCHEDULE = "ambiguous-schedule"
    """A job's cron expression or time zone that is valid, but may not mean what its author thinks."""
    NO_TIME_LIMIT = "no-time-limit"
    """A job whose runs may not overlap has no time limit, so one stuck run would block all later ones."""
    EXPOSED_SECRET = "exposed-secret"
    """A secret that other accounts of the agent's host can read."""
    ABRUPT_STOP = "abrupt-stop"
    """A program that would be killed without its grace period."""
    CACHED_IMAGE = "cached-image"
    """A release will not pull a tag such as `latest` again."""
    SHORT_GRACE = "short-grace"
    """An app with a persistent volume has only the executor's three seconds to stop."""
    VOLUME_OWNER = "volume-owner"
    """A volume that the image's user may be unable to write to."""
    NOT_REPLACED = "not-replaced"
    """A new single-instance app, which stays down while its host is lost."""


class Finding(msgspec.Struct, frozen=True, omit_defaults=True, rename="camel"):
    """A refusal, a probable mistake or a warning."""

    code: str
    """The value of a `Code`. It is a plain string, because a later release of mesosctl may add codes."""
    id: str
    """The app, pod, group or job; empty if the finding is about the whole change."""
    field: str
    """The field's path within that definition, such as `/container/volumes(1)/hostPath`.

    `/` means the whole definition.
    """
    message: str
    """What is wrong, worded so that it can be printed after the field's path: "must be a number"."""
    fix: str = ""
    """Advice for the user, such as "did you mean external?"."""
    suggestion: str | None = None
    """The name or value that was probably meant. `fix` already mentions it."""
    status: int | None = None
    """For a refusal, the HTTP status that the real request would get."""
    deployments: tuple[str, ...] = ()
    """For the code `locked`, the ids of the deployments that block the change."""


class GainedAndLost(msgspec.Struct, frozen=True, omit_defaults=True):
    """The items of one kind, such as URLs, that a change adds and removes. The struct is falsy if it has no items."""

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
    """URLs at the ingress, such as `https://shop.example.com/api`."""
    ports: GainedAndLost = GainedAndLost()
    """Service ports of the ingress: `10001`."""
    names: GainedAndLost = GainedAndLost()
    """DNS names, such as `web.shop.marathon.mesos`."""
    vips: GainedAndLost = GainedAndLost()
    """Virtual IPs, such as `shopdb.marathon.l4lb.thisdcos.directory:5432`."""
    volumes: GainedAndLost = GainedAndLost()
    """Persistent volumes, by name: `gained` are created, and `lost` are released with their data."""
    changed_volumes: tuple[VolumeChange, ...] = ()
    without_effect: tuple[str, ...] = ()
    """The fields and labels that will have no effect. The verdict's mistakes and warnings say why."""
    notes: tuple[str, ...] = ()
    """Sentences on how the release will go, and on what it cannot notice."""


class Verdict(msgspec.Struct, frozen=True, rename="camel"):
    """The result of a dry run: what is wrong with a change, and what the change would do."""

    refusals: tuple[Finding, ...] = ()
    """Why Marathon would refuse the change. The real request would get the `status` of the first refusal."""
    mistakes: tuple[Finding, ...] = ()
    """Probable mistakes that the change introduces.

    The HTTP API accepts them, but the commands stop unless the user accepts their `code`.
    """
    warnings: tuple[Finding, ...] = ()
    """The warnings. They include the probable mistakes that the stored definition already has."""
    consequences: tuple[Consequences, ...] = ()
    """One entry for each app, pod and job that the change lists or removes, sorted by id.

    It is empty if there are refusals.
    """
    overridden: tuple[str, ...] = ()
    """With `force`: the ids of the running deployments that the change would replace."""

    def list_unaccepted_mistakes(self, accepted: frozenset[str] | tuple[str, ...] = ()) -> tuple[Finding, ...]:
        """Return the mistakes that stop a command, because the user has not accepted their codes."""
        return tuple(mistake for mistake in self.mistakes if mistake.code not in accepted)
