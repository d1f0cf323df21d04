"""Creates and starts the apps that `mesosctl restore --app` finds missing from the cluster.

A `Comeback` describes one such app or pod. The app's definition is sent to Marathon twice. First, `create_suspended`
creates the app without instances, and with a label that marks the restore as unfinished. The caller then copies the
backup's data into the app's volumes. Finally, `start_apps` sends the definition again, with its instances and without
the label.
"""

from collections.abc import Collection, Iterable, Iterator, Sequence
from dataclasses import dataclass
from enum import StrEnum

from msgspec import structs

from mesosctl.apps.definitions.files import Definition
from mesosctl.apps.inspection.connection import ClusterConnection
from mesosctl.apps.operations import admission
from mesosctl.apps.operations.apply import ApplyApps
from mesosctl.apps.operations.events import EmitAppEvent
from mesosctl.apps.operations.tracking import WaitOptions
from mesosctl.apps.operations.trashed_data import WAITING_DATA
from mesosctl.clients import specs
from mesosctl.clients.answers import Spec
from mesosctl.errors import RefusedError
from mesosctl.shared.marathon_model import secret_name
from mesosctl.shared.marathon_model.answers.residents import Resident
from mesosctl.shared.marathon_model.answers.verdict import Code, Verdict
from mesosctl.shared.marathon_model.own_labels import BY_RESTORE, NEVER_ROOT, SUSPENDED

SOURCE = "the backup"
"""The text that messages show in place of the name of a definition's file."""
_ACCEPTED_WARNINGS = (*(code.value for code in Code), WAITING_DATA)
"""The ids of all warnings about probable mistakes in a definition.

These warnings would normally stop a deployment. A restore accepts them, because the app already ran with the same
definition before the backup.
"""
_CORRECT_DEFINITION_ADVICE = (
    "nothing was changed. To restore the data anyway, apply a corrected definition with `instances: 0`, and add "
    "--replace-volume"
)


class Obstacle(StrEnum):
    """Why a missing app comes back without instances."""

    NO_DATA = "no-data"
    """The backup lacks the app's volumes. Only the operator may decide to start the app with empty volumes."""
    NO_AGENT = "no-agent"
    """The app's constraints match none of the agents. Its restore stays unfinished until an agent matches."""
    OTHER_MESOS = "other-mesos"
    """The backup comes from another implementation of Mesos, and this cluster's agents cannot run the app as it is."""


@dataclass(frozen=True, slots=True, kw_only=True)
class Comeback:
    """An app or a pod to bring back. Either it is missing, or an interrupted restore has already created it."""

    definition: Spec
    """The app's definition, with the number of instances from the backup."""
    exists: bool
    """Whether an interrupted restore has already created the app."""
    is_never_root: bool = False
    """Whether the backup says that the app's tasks must not run as root."""
    taken_ports: Sequence[int] = ()
    """The app's former service ports that now belong to other apps. Marathon assigns new ports instead."""
    obstacle: Obstacle | None = None

    @property
    def id(self) -> str:
        return str(self.definition["id"])

    @property
    def instances(self) -> int:
        return specs.instances_of(self.definition)

    @property
    def suspended_definition(self) -> Spec:
        """The definition for creating the app: without instances, and labelled as an unfinished restore."""
        labels = {**specs.labels_of(self.definition), SUSPENDED: BY_RESTORE}
        if self.is_never_root:
            labels[NEVER_ROOT] = "true"
        return {**specs.with_instances(self.definition, 0), "labels": labels}

    @property
    def final_definition(self) -> Spec:
        """The definition that the app has after the restore."""
        return specs.with_instances(self.definition, 0) if self.obstacle else self.definition


def is_unfinished(present: Spec, residents: Iterable[Resident]) -> bool:
    """Whether the app with the definition `present` was created by a restore, and has never run.

    Such an app has no data of its own yet, so its volumes may be overwritten without `--replace-volume`. `residents`
    are the cluster's instances with persistent volumes.
    """
    is_labelled = specs.labels_of(present).get(SUSPENDED) == BY_RESTORE and specs.instances_of(present) == 0
    app_instances = (resident for resident in residents if resident.app == present["id"])
    # An instance's incarnation is the sequence number of its current or next task. So a stopped instance with number 1
    # has never run.
    return is_labelled and all(resident.stopped and resident.incarnation == 1 for resident in app_instances)


def resume_comeback(present: Spec, saved: Spec) -> Comeback:
    """Return the comeback of an app that an interrupted restore has created.

    The app keeps its `present` definition, because the operator may have edited it to fix what stopped the first
    restore. Only the number of instances comes from the `saved` definition.
    """
    definition = specs.without_labels(specs.definition_of(present), SUSPENDED, NEVER_ROOT)
    return Comeback(definition=specs.with_instances(definition, specs.instances_of(saved)), exists=True)


def make_comeback(saved: Spec, others: Iterable[Spec], *, is_never_root: bool) -> Comeback:
    """Return the comeback of a missing app, from its `saved` definition.

    When an app is destroyed, Marathon may give its service ports to a new app. So a port in `saved` may now belong to
    one of the cluster's present apps (`others`). This function changes such a port to 0 in `saved`, which lets Marathon
    choose a free port. An app with `requirePorts` keeps its ports.
    """
    used = {port_entry[field] for other in others for port_entry, field in _find_service_ports(other)}
    taken = []
    for port_entry, field in _find_service_ports(saved):
        if port_entry[field] in used and not saved.get("requirePorts"):
            taken.append(port_entry[field])
            port_entry[field] = 0
    return Comeback(definition=saved, exists=False, is_never_root=is_never_root, taken_ports=taken)


def _find_service_ports(definition: Spec) -> Iterator[tuple[Spec, str]]:
    """Yield each part of the definition that has a service port, with the name of the port's field."""
    mappings = (definition.get("container") or {}).get("portMappings") or ()
    yield from ((port, "port") for port in definition.get("portDefinitions") or () if port.get("port"))
    yield from ((mapping, "servicePort") for mapping in mappings if mapping.get("servicePort"))


def find_secret_names(definition: Spec) -> dict[str, str]:
    """Return the names of the secrets that a definition uses.

    The keys are field paths, in the form that Marathon uses in its error messages.
    """
    declared = (definition.get("secrets") or {}).items()
    return {f"/secrets({local_name})/source": secret_name(secret["source"]) for local_name, secret in declared}


def validate_comebacks(
    connection: ClusterConnection,
    comebacks: Sequence[Comeback],
    groups: Sequence[Spec],
    coming_secrets: Collection[str],
) -> Verdict:
    """Let Marathon check the final definitions and the groups in a dry run, and return Marathon's warnings.

    Raises RefusedError if Marathon would reject a definition. `coming_secrets` names the secrets that are missing now,
    but that the restore will set before it creates the apps. Errors about these secrets are ignored.
    """
    if not comebacks:
        return Verdict()
    plan = _make_release([*groups, *(comeback.final_definition for comeback in comebacks)], WaitOptions()).plan(
        connection
    )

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

    # `WAITING_DATA` warns that an agent still keeps deleted volumes of an app that is being created. Drop this warning,
    # because the restore's plan lists such volumes itself.
    mistakes = tuple(mistake for mistake in plan.verdict.mistakes if mistake.code != WAITING_DATA)
    return structs.replace(plan.verdict, refusals=(), mistakes=mistakes)


def create_suspended(connection: ClusterConnection, comebacks: Sequence[Comeback], groups: Sequence[Spec]) -> None:
    """Create the missing groups, and the missing apps without instances."""
    if definitions := [*groups, *(comeback.suspended_definition for comeback in comebacks if not comeback.exists)]:
        _apply_release(connection, _make_release(definitions, WaitOptions(stable=0)), lambda event: None)


def start_apps(connection: ClusterConnection, comebacks: Sequence[Comeback], emit: EmitAppEvent) -> None:
    """Start the apps in the order of their dependencies, and wait until they work."""
    if definitions := [
        comeback.final_definition for comeback in comebacks if comeback.obstacle is not Obstacle.NO_AGENT
    ]:
        _apply_release(connection, _make_release(definitions, WaitOptions()), emit)


def _make_release(definitions: Sequence[Spec], options: WaitOptions) -> ApplyApps:
    """Return a "release": the operation that sends these definitions to Marathon and waits for the result.

    A failed release is not rolled back, because there is no better version to return to.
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
