"""The parts of Marathon's answers that Apache's Marathon defines, and that only the toolkit reads.

What our Marathon adds is in `marathon_model.answers`. Every field has a default, because releases differ.
"""

from __future__ import annotations

from typing import Any, Generic, TypeVar

import msgspec

from mesosctl.clients.errors import MarathonError
from mesosctl.shared.marathon_model.answers.diagnosis import Diagnosis
from mesosctl.shared.marathon_model.answers.status import AppAnswer, PodAnswer
from mesosctl.support.frozen import frozen

Spec = dict[str, Any]
"""The definition of an app, a pod or a group. It stays JSON, so that the fields of later Marathons are kept."""
Document = dict[str, Any]
"""An answer that is only passed on, as `-o json` does. Nothing is decided by it."""

Struct = TypeVar("Struct")


def decoded(document: object, kind: type[Struct], server: str) -> Struct:
    """Raises MarathonError if the answer of `server` has another form."""
    try:
        return msgspec.convert(document, kind)
    except msgspec.ValidationError as error:
        what = f"gave an answer that cannot be read: {error}"
        raise MarathonError(what, where=server, fix="is it a Marathon? Check --marathon") from None


@frozen()
class Verbatim(Generic[Struct]):
    """An answer both ways: decoded, and as it came."""

    answer: Struct
    document: Document


@frozen()
class ShownSpec:
    """An app or a pod, with its state."""

    answer: AppAnswer | PodAnswer
    document: Document

    @property
    def id(self) -> str:
        return self.answer.id

    @property
    def kind(self) -> str:
        return "pod" if isinstance(self.answer, PodAnswer) else "app"

    @property
    def spec(self) -> Spec:
        """Its definition. That of an app includes what Marathon adds; see `specs.definition_of`."""
        return self.answer.spec if isinstance(self.answer, PodAnswer) else self.document


class _Lenient(msgspec.Struct, frozen=True, kw_only=True, rename="camel"):
    pass


class MarathonConfigAnswer(msgspec.Struct, frozen=True, kw_only=True):
    features: tuple[str, ...] = ()
    mesos_role: str | None = None
    mesos_leader_ui_url: str | None = None


class InfoAnswer(_Lenient, frozen=True, kw_only=True):
    """`/v2/info`."""

    buildref: str = ""
    framework_id: str | None = None
    master_url: str | None = None
    config: MarathonConfigAnswer = msgspec.field(default=MarathonConfigAnswer(), name="marathon_config")
    setup: dict[str, Any] | None = None
    """A `marathon_model.Setup`, from our Marathon since 0.2."""


class ActionAnswer(_Lenient, frozen=True, kw_only=True):
    action: str = ""
    """`StartApplication`, `ScalePod` …"""
    app: str = ""
    pod: str = ""

    @property
    def target(self) -> str:
        return self.app or self.pod


class StepAnswer(_Lenient, frozen=True, kw_only=True):
    actions: tuple[ActionAnswer, ...] = ()


class DeploymentAnswer(_Lenient, frozen=True, kw_only=True):
    """A deployment in progress."""

    id: str
    version: str = ""
    affected_apps: tuple[str, ...] = ()
    affected_pods: tuple[str, ...] = ()
    steps: tuple[StepAnswer, ...] = ()
    current_actions: tuple[ActionAnswer, ...] = ()
    current_step: int = 0
    total_steps: int = 0

    @property
    def affected(self) -> tuple[str, ...]:
        return (*self.affected_apps, *self.affected_pods)

    @property
    def created(self) -> tuple[str, ...]:
        """The apps and pods that did not exist before."""
        actions = (action for step in self.steps for action in step.actions)
        return tuple(action.target for action in actions if action.action in ("StartApplication", "StartPod"))


class QueuedSpec(_Lenient, frozen=True, kw_only=True):
    id: str = ""


class QueueDelay(_Lenient, frozen=True, kw_only=True):
    time_left_seconds: float = 0.0
    overdue: bool = True


class DeclinedOffers(_Lenient, frozen=True, kw_only=True):
    reason: str = ""
    """A NoOfferMatchReason of Marathon: `InsufficientMemory`."""
    declined: int = 0
    processed: int = 0


class OffersAnswer(_Lenient, frozen=True, kw_only=True):
    processed_offers_count: int = 0
    reject_summary_last_offers: tuple[DeclinedOffers, ...] = ()
    reject_summary_launch_attempt: tuple[DeclinedOffers, ...] = ()


class QueueAnswer(_Lenient, frozen=True, kw_only=True):
    """An item of `/v2/queue`: the instances of one app or pod that wait to be launched."""

    app: QueuedSpec | None = None
    pod: QueuedSpec | None = None
    count: int = 0
    delay: QueueDelay = QueueDelay()
    processed_offers_summary: OffersAnswer = OffersAnswer()
    diagnosis: Diagnosis | None = None

    @property
    def id(self) -> str:
        return (self.app or self.pod or QueuedSpec()).id


class EventAnswer(_Lenient, frozen=True, kw_only=True):
    """An event of `/v2/history`."""

    id: str = ""
    time: str = ""
    kind: str = ""
    message: str = ""
    by: str | None = None
    version: str | None = None
    deployment: str | None = None
    host: str | None = None


class LogSourceAnswer(_Lenient, frozen=True, kw_only=True):
    """A task of `/v2/logs/sources`."""

    task_id: str
    instance: str = ""
    host: str = ""
    agent_id: str = ""
    staged_at: str = ""
    container: str | None = None
    ended: bool = False


class LogPart(_Lenient, frozen=True, kw_only=True):
    """`/v2/logs`."""

    data: str = ""
    next_offset: int = 0
    size: int = 0


class RouteAnswer(msgspec.Struct, frozen=True, kw_only=True):
    """One port of an app, as the ingress is told to serve it."""

    index: int = 0
    port: int | None = None
    groups: tuple[str, ...] = ()
    mode: str = "tcp"
    hosts: tuple[str, ...] = ()
    paths: tuple[str, ...] = ()


class RoutesAnswer(_Lenient, frozen=True, kw_only=True):
    """`/v2/ingress?id=`."""

    routes: tuple[RouteAnswer, ...] = ()
    problems: dict[str, tuple[str, ...]] = {}
    attached: bool = False
    """Whether an ingress reads them."""


class VipAnswer(_Lenient, frozen=True, kw_only=True):
    name: str
    port: int


class AppNamesAnswer(_Lenient, frozen=True, kw_only=True):
    names: tuple[str, ...] = ()
    vips: tuple[VipAnswer, ...] = ()
    problems: tuple[str, ...] = ()


class NameListAnswer(_Lenient, frozen=True, kw_only=True):
    """`/v2/names?id=`."""

    apps: dict[str, AppNamesAnswer] = {}
    attached: bool = False
    """Whether a name server reads them."""
