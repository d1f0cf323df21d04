"""The structs for the JSON responses ("answers") of Marathon's REST API.

mesosctl's clients talk both to Apache Marathon and to a compatible Marathon that is part of mesosctl. Most of these
structs follow Apache Marathon's API. Nearly every field has a default, because releases of Marathon differ in what they
send.

Only the clients use these structs. The structs that mesosctl's Marathon also uses are in
`shared/marathon_model/answers`.
"""

from typing import Any

import msgspec

from mesosctl.clients.errors import MarathonError
from mesosctl.shared.log_pages import LogPage
from mesosctl.shared.marathon_model.answers.diagnosis import Diagnosis
from mesosctl.shared.marathon_model.answers.status import AppAnswer, PodAnswer
from mesosctl.support.frozen import frozen

Spec = dict[str, Any]
"""The definition of an app, a pod or a group, as plain JSON. A struct would drop fields of newer Marathon releases."""
Document = dict[str, Any]
"""The undecoded JSON of a response. It is only shown to the user, as with `-o json`, and never used for decisions."""


def decode_answer[Struct](document: object, kind: type[Struct], server: str) -> Struct:
    """Convert the JSON of a response to the type `kind`.

    Raises MarathonError if the JSON does not match that type. `server` is the URL for the error message.
    """
    try:
        return msgspec.convert(document, kind)
    except msgspec.ValidationError as error:
        what = f"gave an answer that cannot be read: {error}"
        raise MarathonError(what, where=server, fix="is it a Marathon? Check --marathon") from None


@frozen()
class Verbatim[Struct]:
    """A response both as a decoded struct and as its original JSON."""

    answer: Struct
    document: Document


@frozen()
class AppOrPod:
    """An app or a pod as Marathon reports it, with its definition and its current state.

    `answer` is the decoded struct, and `document` is the original JSON.
    """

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
        """The definition. For an app this is the whole response, so it includes status fields such as `tasks`.

        Use `specs.definition_of` to remove the status fields.
        """
        return self.answer.spec if isinstance(self.answer, PodAnswer) else self.document


# The base class of the structs whose JSON fields are in camel case.
class _CamelCaseStruct(msgspec.Struct, frozen=True, kw_only=True, rename="camel"):
    pass


class MarathonConfigAnswer(msgspec.Struct, frozen=True, kw_only=True):
    mesos_leader_ui_url: str | None = None


class InfoAnswer(_CamelCaseStruct, frozen=True, kw_only=True):
    """The response of `/v2/info`."""

    buildref: str = ""
    framework_id: str | None = None
    master_url: str | None = None
    config: MarathonConfigAnswer = msgspec.field(default=MarathonConfigAnswer(), name="marathon_config")
    setup: dict[str, Any] | None = None
    """The JSON of a `marathon_model.Setup`: the settings that determine which definitions Marathon accepts."""


class ActionAnswer(_CamelCaseStruct, frozen=True, kw_only=True):
    """One action in a step of a deployment. Either `app` or `pod` is set."""

    action: str = ""
    """The kind of action, such as `StartApplication` or `ScalePod`."""
    app: str = ""
    pod: str = ""

    @property
    def target(self) -> str:
        return self.app or self.pod


class StepAnswer(_CamelCaseStruct, frozen=True, kw_only=True):
    actions: tuple[ActionAnswer, ...] = ()


class DeploymentAnswer(_CamelCaseStruct, frozen=True, kw_only=True):
    """A deployment in progress."""

    id: str
    version: str = ""
    affected_apps: tuple[str, ...] = ()
    affected_pods: tuple[str, ...] = ()
    steps: tuple[StepAnswer, ...] = ()
    current_actions: tuple[ActionAnswer, ...] = ()
    current_step: int = 0
    total_steps: int = 0
    is_move: bool = msgspec.field(name="move", default=False)
    """Whether the deployment starts the replacements for a drain."""

    @property
    def affected(self) -> tuple[str, ...]:
        return (*self.affected_apps, *self.affected_pods)

    @property
    def created(self) -> tuple[str, ...]:
        """The ids of the apps and pods that this deployment creates."""
        actions = (action for step in self.steps for action in step.actions)
        return tuple(action.target for action in actions if action.action in ("StartApplication", "StartPod"))


class QueuedSpec(_CamelCaseStruct, frozen=True, kw_only=True):
    """The app or pod that an item of the launch queue is waiting to launch."""

    id: str = ""


class QueueDelay(_CamelCaseStruct, frozen=True, kw_only=True):
    """The back-off after crashes, during which no instance is launched. `overdue` is true if no back-off is running."""

    time_left_seconds: float = 0.0
    overdue: bool = True


class DeclinedOffers(_CamelCaseStruct, frozen=True, kw_only=True):
    """How many of the `processed` offers Marathon has `declined` for one reason."""

    reason: str = ""
    """Why the offers were declined, as one of Marathon's NoOfferMatchReason values, such as `InsufficientMemory`."""
    declined: int = 0
    processed: int = 0


class OffersAnswer(_CamelCaseStruct, frozen=True, kw_only=True):
    """A summary of the resource offers that Marathon has examined for a waiting app or pod."""

    processed_offers_count: int = 0
    reject_summary_last_offers: tuple[DeclinedOffers, ...] = ()
    reject_summary_launch_attempt: tuple[DeclinedOffers, ...] = ()


class QueueAnswer(_CamelCaseStruct, frozen=True, kw_only=True):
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


class EventAnswer(_CamelCaseStruct, frozen=True, kw_only=True):
    """An event of `/v2/history`."""

    id: str = ""
    time: str = ""
    kind: str = ""
    message: str = ""
    by: str | None = None
    """The user who caused the event, if any."""
    version: str | None = None
    deployment: str | None = None
    host: str | None = None
    task_id: str | None = None


class LogSourceAnswer(_CamelCaseStruct, frozen=True, kw_only=True):
    """A task in the response of `/v2/logs/sources`."""

    task_id: str
    instance: str = ""
    host: str = ""
    agent_id: str = ""
    staged_at: str = ""
    container: str | None = None
    ended: bool = False


class LogSources(_CamelCaseStruct, frozen=True, kw_only=True):
    """The response of `/v2/logs/sources`."""

    sources: tuple[LogSourceAnswer, ...] = ()
    complete_since: float | None = None
    """All tasks that have ended after this Unix time are listed. None if Marathon does not know such a time."""


class LogPart(_CamelCaseStruct, frozen=True, kw_only=True):
    """A piece of a task's log, from `/v2/logs`."""

    data: str = ""
    next_offset: int = 0
    size: int = 0
    page: LogPage | None = None
