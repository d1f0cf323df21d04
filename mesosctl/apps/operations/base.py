"""Defines the interface of an operation on Marathon, such as a deployment, a rollback, or a change of a job or secret.

Such an operation needs only credentials for Marathon. It needs no inventory, no SSH access and no lock on the hosts. An
operation neither prints nor asks anything. Its plan, its events and its outcome are data, which `cli.perform` shows to
the user.
"""

from abc import ABC, abstractmethod
from collections.abc import Callable
from typing import ClassVar

from mesosctl.apps.inspection.connection import ClusterConnection
from mesosctl.clients.errors import Outdated
from mesosctl.errors import MesosctlError
from mesosctl.support.frozen import frozen


@frozen(kw_only=True)
class MarathonPlan:
    """What an operation will do. Operations add fields of their own, with `@frozen(kw_only=True)`."""

    pending: bool = True
    """Whether the operation would change anything.

    `apply` is called even if nothing would change, because the operation may still have to wait until the apps are
    ready.
    """
    question: str = ""
    """What the user has to confirm; "" if the operation needs no confirmation."""
    refusal: MesosctlError | None = None
    """The error that forbids the operation, if any.

    The error is stored here instead of being raised, so that the plan can be shown first. Both a dry run and a real run
    then end with this error.
    """


class MarathonOperation[P: MarathonPlan, E, R](ABC):
    """One command's change. `P`, `E` and `R` are the types of its plan, its events and its outcome."""

    retries: ClassVar[int] = 0
    """How often to start over if someone else changes the app between `plan` and `apply`.

    Starting over suits an operation that asks no question, and means the same whatever the other change was.
    """
    changes_marathon: ClassVar[bool] = True
    """False for an operation that only calls the master, and so must also work while Marathon is down."""

    @abstractmethod
    def plan(self, connection: ClusterConnection) -> P:
        """Work out what has to be done, without changing anything. A dry run ends here. May raise MesosctlError."""

    @abstractmethod
    def apply(self, plan: P, connection: ClusterConnection, emit: Callable[[E], None]) -> R:
        """Carry out the plan, and report progress through `emit`.

        If this method raises MesosctlError, the events emitted so far show what has been done.
        """


def retry_if_outdated(plan_and_apply: Callable[[], None], *, retries: int, report: Callable[[str], None]) -> None:
    """Call `plan_and_apply`, and repeat it up to `retries` times if it raises Outdated."""
    for _ in range(retries):
        try:
            return plan_and_apply()
        except Outdated as error:
            report(f"{error.what}; trying again")
    return plan_and_apply()
