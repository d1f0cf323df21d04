"""The parts that the plans of all operations on apps, pods and groups have in common.

A plan lists a `SpecChange` for each app or pod. The plan also carries a `Verdict`, which is the result of Marathon's
dry run of the change.
"""

from collections.abc import Callable, Collection, Mapping, Sequence
from dataclasses import field, replace
from enum import StrEnum
from functools import partial

from mesosctl.apps.inspection import deployments
from mesosctl.apps.inspection.connection import ClusterConnection
from mesosctl.apps.operations import admission
from mesosctl.apps.operations.base import MarathonPlan
from mesosctl.clients import specs
from mesosctl.clients.answers import Spec
from mesosctl.clients.errors import Locked
from mesosctl.clients.trash import Holdings
from mesosctl.shared.marathon_model.answers.verdict import Change, Finding, Verdict
from mesosctl.support.frozen import frozen
lazy from mesosctl.apps.definitions.files import Definition
lazy from mesosctl.apps.inspection.diff import diff_update, list_differences


class ChangeKind(StrEnum):
    CREATE = "create"
    UPDATE = "update"
    SCALE = "scale"
    RESTART = "restart"
    KILL = "kill"
    ROLLBACK = "rollback"
    CANCEL = "cancel"
    DESTROY = "destroy"
    NONE = "none"


@frozen(kw_only=True)
class SpecChange:
    """What happens to one app or pod."""

    id: str
    kind: ChangeKind
    before: Spec = field(default_factory=dict)
    """The stored definition. It is empty if the app or pod is new."""
    after: Spec = field(default_factory=dict)
    """The definition that is sent to Marathon."""
    fields: tuple[str, ...] = ()
    """The names of the fields that differ."""
    make_diff: Callable[[], Sequence[str]] = field(default=tuple, compare=False, repr=False)
    """Returns the differences as a unified diff, without secrets. That takes time, and most commands show none."""
    wants_zero_instances: bool = False
    """Whether the user's definition explicitly sets the number of instances to 0."""
    based_on: str = ""
    """The version of `before`, for a change that must not overwrite a later version. It is "" for a new app or pod."""

    @property
    def instances_before(self) -> int:
        return specs.instances_of(self.before)

    @property
    def instances_after(self) -> int:
        return specs.instances_of(self.after)

    @property
    def resumes(self) -> bool:
        """Whether the change starts an app that the rollback of a failed deployment had scaled to zero."""
        return specs.is_suspended_by_rollback(self.before) and specs.instances_of(self.after, 0) > 0


def compare_specs(
    before: Spec, after: Spec, *, replaces_definition: bool, kind: ChangeKind = ChangeKind.UPDATE
) -> SpecChange:
    """Return the change from one definition to another. Its kind is `kind`, or NONE if the definitions do not differ.

    If `replaces_definition` is true, `after` replaces `before` entirely. Otherwise `after` is a partial definition, and
    the fields that it omits keep their values.
    """
    fields = tuple(
        difference.field for difference in list_differences(after, before, replaces_definition=replaces_definition)
    )
    return SpecChange(
        id=before["id"],
        kind=kind if fields else ChangeKind.NONE,
        before=before,
        after=after,
        fields=fields,
        make_diff=partial(diff_update, before, after, replaces_definition=replaces_definition),
        based_on=before.get("version", ""),
    )


@frozen(kw_only=True)
class DestructionLosses:
    """The tasks and volumes that are lost when apps and pods are destroyed."""

    holdings: tuple[Holdings, ...] | None = None
    """The tasks and volumes on each agent, or None if the user has no inventory, which is needed to find the agents."""
    with_volumes: tuple[str, ...] = ()
    """The ids of the apps and pods that have persistent volumes."""


@frozen(kw_only=True)
class AppsPlan(MarathonPlan):
    """The plan of an operation on apps, pods or groups."""

    changes: tuple[SpecChange, ...] = ()
    verdict: Verdict = Verdict()
    accepted: tuple[str, ...] = ()
    """The codes given to `--accept`.

    A likely mistake in a definition stops the command, unless the mistake's code is listed here.
    """
    replaced: tuple[deployments.RunningDeployment, ...] = ()
    """The deployments in progress that this operation overrides."""
    warnings: tuple[str, ...] = ()
    losses: DestructionLosses | None = None

    def select_changes(self, *kinds: ChangeKind) -> list[SpecChange]:
        return [change for change in self.changes if change.kind in kinds]

    @property
    def based_on(self) -> dict[str, str]:
        """The version of each app and pod that the plan changes, by id. It is "" for a new one."""
        return {change.id: change.based_on for change in self.changes if change.kind is not ChangeKind.NONE}


def add_verdict[AnyPlan: AppsPlan](
    plan: AnyPlan,
    connection: ClusterConnection,
    change: Change,
    *,
    command: str,
    accepted: Collection[str] = (),
    sources: Mapping[str, Definition] | None = None,
    mistakes: Sequence[Finding] = (),
) -> AnyPlan:
    """Ask Marathon for a dry run of `change`, and return the plan with the resulting verdict.

    If the verdict forbids the change, the plan's `refusal` is set to the error that will stop the command. The other
    arguments shape that error. `command` is the user's command, and `accepted` has the codes given with `--accept`.
    `sources` maps the id of each app or pod to its definition in a file. `mistakes` are those that the caller has
    found itself.
    """
    verdict = admission.add_mistakes(admission.fetch_verdict(connection, change), mistakes)
    refusal = plan.refusal or admission.make_refusal_error(verdict, accepted, sources, command=command)
    if isinstance(refusal, Locked):
        blocking = {id for finding in verdict.refusals for id in finding.deployments}
        refusal = deployments.explain_lock(connection.marathon, blocking) or refusal

    return replace(
        plan,
        verdict=verdict,
        accepted=tuple(accepted),
        replaced=deployments.describe_running(
            connection.marathon, verdict.overridden, [planned.id for planned in plan.changes]
        ),
        refusal=refusal,
    )


def find_losses(
    connection: ClusterConnection, doomed: Collection[Spec], groups: Collection[str] = ()
) -> DestructionLosses:
    """Return the tasks and volumes that are lost if the apps and pods in `doomed` are destroyed.

    If whole `groups` are destroyed, return all tasks and volumes that the agents have for these groups.
    """
    with_volumes = tuple(spec["id"] for spec in doomed if specs.has_volumes(spec))
    if not connection.cluster:
        return DestructionLosses(with_volumes=with_volumes)
    # `connection.trash()` is the client for the agents' deleted volumes, but it also reports their running tasks and
    # live volumes.
    trash = connection.trash()
    holdings = trash.holdings_below(list(groups)) if groups else trash.holdings_of(list(doomed))
    return DestructionLosses(holdings=tuple(holdings), with_volumes=with_volumes)
