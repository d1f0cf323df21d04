"""Creates and starts the apps that `mesosctl restore --app` finds missing from the cluster.

A `Comeback` is such an app or pod, with the definition that it will get. It is applied twice. `create_suspended`
creates it without instances, and with a label that marks the restore as unfinished. Once its volumes have their data,
`start_apps` applies it with its instances and without the label.
"""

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
"""What messages call the origin of the definitions, in place of a file name."""
_ACCEPTED_WARNINGS = (*(code.value for code in Code), WAITING_DATA)
"""The ids of all warnings about probable mistakes in a definition.

They are accepted, because the app has run with those mistakes before.
"""
_CORRECT_DEFINITION_ADVICE = (
    "nothing was changed. To restore the data anyway, apply a corrected definition with `instances: 0`, and add "
    "--replace-volume"
)


class Obstacle(StrEnum):
    """Why a missing app comes back without instances."""

    NO_DATA = "no-data"
    """The backup lacks its volumes, and it must not start on empty ones by itself."""
    NO_AGENT = "no-agent"
    """Its constraints match none of the agents. Its restore stays unfinished until they do."""
    OTHER_MESOS = "other-mesos"
    """This cluster's agents cannot run it as it is."""


@dataclass(frozen=True, slots=True, kw_only=True)
class Comeback:
    """An app or a pod to bring back: one that is missing, or that an interrupted restore has created."""

    definition: Spec
    """Its definition, with the number of instances that it had in the backup."""
    exists: bool
    """Whether an interrupted restore has already created it."""
    is_never_root: bool = False
    """Whether it had Marathon's mark that keeps its tasks from running as root."""
    taken_ports: Sequence[int] = ()
    """Those of its service ports that other apps have by now. Marathon assigns new ones instead."""
    obstacle: Obstacle | None = None

    @property
    def id(self) -> str:
        return str(self.definition["id"])

    @property
    def instances(self) -> int:
        return specs.instances_of(self.definition)

    @property
    def suspended(self) -> Spec:
        """The definition with which it is created: without instances, and labelled as an unfinished restore."""
        labels = {**specs.labels_of(self.definition), SUSPENDED: BY_RESTORE}
        if self.is_never_root:
            labels[NEVER_ROOT] = "true"
        return {**specs.with_instances(self.definition, 0), "labels": labels}

    @property
    def final(self) -> Spec:
        """The definition that it has after the restore."""
        return specs.with_instances(self.definition, 0) if self.obstacle else self.definition


def is_unfinished(present: Spec, residents: Iterable[Resident]) -> bool:
    """Whether a restore has created the app `present`, and the app has never run.

    Only then may its volumes be filled without `--replace-volume`. `residents` are the cluster's instances with
    persistent volumes.
    """
    is_labelled = specs.labels_of(present).get(SUSPENDED) == BY_RESTORE and specs.instances_of(present) == 0
    app_instances = (resident for resident in residents if resident.app == present["id"])
    # An instance's incarnation is the sequence number of its current or next task. So a stopped instance with number 1
    # has never run.
    return is_labelled and all(resident.stopped and resident.incarnation == 1 for resident in app_instances)


def resume_comeback(present: Spec, saved: Spec) -> Comeback:
    """Return the comeback of an app that an interrupted restore has created.

    The app keeps its `present` definition, in which the operator may have corrected what stopped the first restore.
    Only the number of instances comes from the `saved` definition.
    """
    definition = specs.without_labels(specs.definition_of(present), SUSPENDED, NEVER_ROOT)
    return Comeback(definition=specs.with_instances(definition, specs.instances_of(saved)), exists=True)


def make_comeback(saved: Spec, others: Iterable[Spec], *, is_never_root: bool) -> Comeback:
    """Return the comeback of a missing app, from its `saved` definition.

    Marathon gives the service ports of a destroyed app to the next new one. Ports that now belong to one of the
    `others` are therefore set to 0 in `saved`, unless the app has `requirePorts`.
    """
    used = {port_entry[field] for other in others for port_entry, field in _find_service_ports(other)}
    taken = []
    for port_entry, field in _find_service_ports(saved):
        if port_entry[field] in used and not saved.get("requirePorts"):
            taken.append(port_entry[field])
            port_entry[field] = 0
    return Comeback(definition=saved, exists=False, is_never_root=is_never_root, taken_ports=taken)


def _find_service_ports(definition: Spec) -> Iterator[tuple[Spec, str]]:
    """Yield each part of the definition that has a service port, with the name of the field that holds it."""
    mappings = (definition.get("container") or {}).get("portMappings") or ()
    yield from ((port, "port") for port in definition.get("portDefinitions") or () if port.get("port"))
    yield from ((mapping, "servicePort") for mapping in mappings if mapping.get("servicePort"))


def find_secret_names(definition: Spec) -> dict[str, str]:
    """Return the names of the secrets that a definition uses, by the field path under which Marathon reports them."""
    declared = (definition.get("secrets") or {}).items()
    return {f"/secrets({local_name})/source": secret_name(secret["source"]) for local_name, secret in declared}


def validate_comebacks(
    connection: ClusterConnection,
    comebacks: Sequence[Comeback],
    groups: Sequence[Spec],
    coming_secrets: Collection[str],
) -> Verdict:
    """Let Marathon check the final definitions and the groups in a dry run, and return its warnings.

    Raises RefusedError if Marathon would reject a definition. A missing secret does not count as a reason for rejection
    if it is among `coming_secrets`, which the restore will set first.
    """
    if not comebacks:
        return Verdict()
    plan = _make_release([*groups, *(comeback.final for comeback in comebacks)], WaitOptions()).plan(connection)

    fields_with_coming_secret = {
        (comeback.id, field)
        for comeback in comebacks
        for field, name in find_secret_names(comeback.definition).items()
        if name in coming_secrets
    }

    refusals = tuple(
        finding for finding in plan.verdict.refusals if (finding.id, finding.field) not in fields_with_coming_secret
    )
    if error := admission.make_refusal_error(Verdict(refusals=refusals), command="restore"):
        # An app is locked while another deployment is changing it.
        is_locked = all(finding.code == Code.LOCKED for finding in refusals)
        raise RefusedError(
            error.what, fix="run this again once it has ended" if is_locked else _CORRECT_DEFINITION_ADVICE
        )

    # `WAITING_DATA` warns that the trash has data of an app that is being created. The restore's plan lists such data
    # itself.
    mistakes = tuple(mistake for mistake in plan.verdict.mistakes if mistake.code != WAITING_DATA)
    return structs.replace(plan.verdict, refusals=(), mistakes=mistakes)


def create_suspended(connection: ClusterConnection, comebacks: Sequence[Comeback], groups: Sequence[Spec]) -> None:
    """Create the missing groups, and the missing apps without instances."""
    if definitions := [*groups, *(comeback.suspended for comeback in comebacks if not comeback.exists)]:
        _apply_release(connection, _make_release(definitions, WaitOptions(stable=0)), lambda event: None)


def start_apps(connection: ClusterConnection, comebacks: Sequence[Comeback], emit: EmitAppEvent) -> None:
    """Start the apps in the order of their dependencies, and wait until they work."""
    if definitions := [comeback.final for comeback in comebacks if comeback.obstacle is not Obstacle.NO_AGENT]:
        _apply_release(connection, _make_release(definitions, WaitOptions()), emit)


def _make_release(definitions: Sequence[Spec], options: WaitOptions) -> ApplyApps:
    """Return the operation that applies these definitions to Marathon, which is called a "release".

    A failure is not rolled back, because there is no better version to return to.
    """
    return ApplyApps(
        definitions=[Definition(SOURCE, body) for body in definitions],
        options=options,
        rolls_back=False,
        accepted=_ACCEPTED_WARNINGS,
    )


def _apply_release(connection: ClusterConnection, release: ApplyApps, emit: EmitAppEvent) -> None:
    plan = release.plan(connection)
    if plan.refusal:
        raise plan.refusal
    release.apply(plan, connection, emit)
