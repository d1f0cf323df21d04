"""The definitions with which missing apps come back, and the two releases that apply them."""

from __future__ import annotations

from collections.abc import Collection, Iterable, Iterator, Sequence
from dataclasses import dataclass
from enum import StrEnum

from msgspec import structs

from mesosctl.clients import specs
from mesosctl.clients.answers import Spec
from mesosctl.definitions.files import Definition
from mesosctl.errors import RefusedError
from mesosctl.inspection.apps.connection import ClusterConnection
from mesosctl.operations.apps import admission
from mesosctl.operations.apps.apply import ApplyApps
from mesosctl.operations.apps.events import EmitAppEvent
from mesosctl.operations.apps.tracking import WaitOptions
from mesosctl.operations.apps.trashed_data import WAITING_DATA
from mesosctl.shared.marathon_model import secret_name
from mesosctl.shared.marathon_model.answers.residents import Resident
from mesosctl.shared.marathon_model.answers.verdict import Code, Verdict
from mesosctl.shared.marathon_model.own_labels import BY_RESTORE, NEVER_ROOT, SUSPENDED

SOURCE = "the backup"
_AS_IT_WAS = (*(code.value for code in Code), WAITING_DATA)
"""An app has run with its probable mistakes before, so it comes back with them."""
_OWN_DEFINITION = (
    "nothing was changed. To restore the data anyway, apply a corrected definition with `instances: 0`, and add "
    "--replace-volume"
)


class Obstacle(StrEnum):
    """Why a missing app comes back without instances."""

    NO_DATA = "no-data"
    """The backup lacks its volumes, and it must not start on empty ones by itself."""
    NO_AGENT = "no-agent"
    """Its constraints name none of the agents. Its restore stays unfinished until they do."""
    OTHER_MESOS = "other-mesos"
    """This cluster's agents cannot run it as it is."""


@dataclass(frozen=True, slots=True, kw_only=True)
class Comeback:
    """An app or a pod that is missing, or that an interrupted restore has created."""

    definition: Spec
    """With the backup's number of instances."""
    exists: bool
    is_never_root: bool = False
    taken_ports: Sequence[int] = ()
    """Its service ports that other apps have by now. Marathon assigns new ones."""
    obstacle: Obstacle | None = None

    @property
    def id(self) -> str:
        return str(self.definition["id"])

    @property
    def instances(self) -> int:
        return specs.instances_of(self.definition)

    @property
    def suspended(self) -> Spec:
        labels = {**specs.labels_of(self.definition), SUSPENDED: BY_RESTORE}
        if self.is_never_root:
            labels[NEVER_ROOT] = "true"
        return {**specs.with_instances(self.definition, 0), "labels": labels}

    @property
    def final(self) -> Spec:
        return specs.with_instances(self.definition, 0) if self.obstacle else self.definition


def is_unfinished(present: Spec, residents: Iterable[Resident]) -> bool:
    """Whether a restore has created this app, and it has never run. Only then may its volumes be filled unasked."""
    is_labelled = specs.labels_of(present).get(SUSPENDED) == BY_RESTORE and specs.instances_of(present) == 0
    own = (resident for resident in residents if resident.app == present["id"])
    return is_labelled and all(resident.stopped and resident.incarnation == 1 for resident in own)


def of_unfinished(present: Spec, saved: Spec) -> Comeback:
    """It keeps its definition, in which the operator may have corrected what stopped the first run."""
    definition = specs.without_labels(specs.definition_of(present), SUSPENDED, NEVER_ROOT)
    return Comeback(definition=specs.with_instances(definition, specs.instances_of(saved)), exists=True)


def of_missing(saved: Spec, others: Iterable[Spec], *, is_never_root: bool) -> Comeback:
    """Marathon gives the service ports of a destroyed app to the next new one, so they may belong to `others`."""
    used = {holder[field] for other in others for holder, field in _service_ports(other)}
    taken = []
    for holder, field in _service_ports(saved):
        if holder[field] in used and not saved.get("requirePorts"):
            taken.append(holder[field])
            holder[field] = 0
    return Comeback(definition=saved, exists=False, is_never_root=is_never_root, taken_ports=taken)


def _service_ports(definition: Spec) -> Iterator[tuple[Spec, str]]:
    """Each object that has a service port, and the name of that field."""
    mappings = (definition.get("container") or {}).get("portMappings") or ()
    yield from ((port, "port") for port in definition.get("portDefinitions") or () if port.get("port"))
    yield from ((mapping, "servicePort") for mapping in mappings if mapping.get("servicePort"))


def secret_sources(definition: Spec) -> dict[str, str]:
    """The names of its secrets, by the fields that Marathon's findings name."""
    declared = (definition.get("secrets") or {}).items()
    return {f"/secrets({local})/source": secret_name(secret["source"]) for local, secret in declared}


def judge(
    connection: ClusterConnection,
    comebacks: Sequence[Comeback],
    groups: Sequence[Spec],
    coming_secrets: Collection[str],
) -> Verdict:
    """Return Marathon's verdict on the apps as they will run. Raises RefusedError if it would not take them."""
    if not comebacks:
        return Verdict()
    plan = _release([*groups, *(comeback.final for comeback in comebacks)], WaitOptions()).plan(connection)
    solved = {
        (comeback.id, field)
        for comeback in comebacks
        for field, name in secret_sources(comeback.definition).items()
        if name in coming_secrets
    }
    refusals = tuple(finding for finding in plan.verdict.refusals if (finding.id, finding.field) not in solved)
    if error := admission.refusal(Verdict(refusals=refusals), command="restore"):
        is_locked = all(finding.code == Code.LOCKED for finding in refusals)
        raise RefusedError(error.what, fix="run this again once it has ended" if is_locked else _OWN_DEFINITION)

    mistakes = tuple(mistake for mistake in plan.verdict.mistakes if mistake.code != WAITING_DATA)
    return structs.replace(plan.verdict, refusals=(), mistakes=mistakes)


def create(connection: ClusterConnection, comebacks: Sequence[Comeback], groups: Sequence[Spec]) -> None:
    """Create the missing groups, and the missing apps without instances."""
    if definitions := [*groups, *(comeback.suspended for comeback in comebacks if not comeback.exists)]:
        _apply(connection, _release(definitions, WaitOptions(stable=0)), lambda event: None)


def start(connection: ClusterConnection, comebacks: Sequence[Comeback], emit: EmitAppEvent) -> None:
    """Start the apps in the order of their dependencies, and wait until they work."""
    if definitions := [comeback.final for comeback in comebacks if comeback.obstacle is not Obstacle.NO_AGENT]:
        _apply(connection, _release(definitions, WaitOptions()), emit)


def _release(definitions: Sequence[Spec], options: WaitOptions) -> ApplyApps:
    """One that fails stays in place: there is nothing better to return to."""
    return ApplyApps(
        definitions=[Definition(SOURCE, body) for body in definitions],
        options=options,
        rolls_back=False,
        accepted=_AS_IT_WAS,
    )


def _apply(connection: ClusterConnection, release: ApplyApps, emit: EmitAppEvent) -> None:
    plan = release.plan(connection)
    if plan.refusal:
        raise plan.refusal
    release.apply(plan, connection, emit)
