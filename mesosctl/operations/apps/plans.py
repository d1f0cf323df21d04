"""What the plans of all operations on apps, pods and groups have in common."""

from __future__ import annotations

from collections.abc import Collection, Mapping
from dataclasses import field, replace
from enum import StrEnum
from typing import TypeVar

from mesosctl.clients import specs
from mesosctl.clients.answers import Spec
from mesosctl.clients.trash import Holdings
from mesosctl.inspection.apps import deployments
from mesosctl.inspection.apps.connection import ClusterConnection
from mesosctl.inspection.apps.diff import diff, differences
from mesosctl.operations.apps import admission
from mesosctl.operations.apps.base import MarathonPlan
from mesosctl.shared.marathon_model.answers.verdict import Change, Verdict
from mesosctl.support.frozen import frozen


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
    """Empty if it is new."""
    after: Spec = field(default_factory=dict)
    """What is sent to Marathon."""
    fields: tuple[str, ...] = ()
    """The fields that differ."""
    diff: tuple[str, ...] = ()
    """The same as a unified diff, without secrets."""
    asks_for_none: bool = False
    """Whether the user has asked for 0 instances."""

    @property
    def instances_before(self) -> int:
        return specs.instances_of(self.before)

    @property
    def instances_after(self) -> int:
        return specs.instances_of(self.after)

    @property
    def resumes(self) -> bool:
        """Whether it starts what a rollback has suspended."""
        return specs.is_suspended_by_rollback(self.before) and specs.instances_of(self.after, 0) > 0


def compared(before: Spec, after: Spec, *, whole: bool, kind: ChangeKind = ChangeKind.UPDATE) -> SpecChange:
    """The change from one definition to another. Unless that is `whole`, the fields that it omits stay."""
    fields = tuple(difference.field for difference in differences(after, before, whole=whole))
    return SpecChange(
        id=before["id"],
        kind=kind if fields else ChangeKind.NONE,
        before=before,
        after=after,
        fields=fields,
        diff=tuple(diff(before, after, whole=whole)) if fields else (),
    )


@frozen(kw_only=True)
class DestructionLosses:
    """What ends with the apps and pods that are destroyed."""

    holdings: tuple[Holdings, ...] | None = None
    """None without an inventory, which lists the agents."""
    with_volumes: tuple[str, ...] = ()


@frozen(kw_only=True)
class AppsPlan(MarathonPlan):
    changes: tuple[SpecChange, ...] = ()
    verdict: Verdict = Verdict()
    accepted: tuple[str, ...] = ()
    """The codes of the probable mistakes that the user has accepted."""
    replaced: tuple[deployments.RunningDeployment, ...] = ()
    """The deployments in progress that it takes the place of."""
    warnings: tuple[str, ...] = ()
    losses: DestructionLosses | None = None

    def of_kind(self, *kinds: ChangeKind) -> list[SpecChange]:
        return [change for change in self.changes if change.kind in kinds]


AnyPlan = TypeVar("AnyPlan", bound=AppsPlan)


def admitted(
    plan: AnyPlan,
    connection: ClusterConnection,
    change: Change,
    *,
    command: str,
    accepted: Collection[str] = (),
    sources: Mapping[str, str] | None = None,
) -> AnyPlan:
    """The plan with Marathon's verdict on the requests that it will make."""
    verdict = admission.ask(connection, change)
    return replace(
        plan,
        verdict=verdict,
        accepted=tuple(accepted),
        replaced=deployments.described(connection.marathon, verdict.overridden),
        refusal=plan.refusal or admission.refusal(verdict, accepted, sources, command=command),
    )


def losses_of(
    connection: ClusterConnection, doomed: Collection[Spec], groups: Collection[str] = ()
) -> DestructionLosses:
    """The tasks and volumes of these apps and pods, or of these groups."""
    with_volumes = tuple(spec["id"] for spec in doomed if specs.has_volumes(spec))
    if not connection.cluster:
        return DestructionLosses(with_volumes=with_volumes)
    trash = connection.trash()
    holdings = trash.holdings_below(list(groups)) if groups else trash.holdings_of(list(doomed))
    return DestructionLosses(holdings=tuple(holdings), with_volumes=with_volumes)
