"""The interface of an operation on Marathon: a release, a rollback, a change of a job or a secret.

It needs only a login: no inventory, SSH or lock on the hosts. It prints nothing and asks nothing. Its plan, its events
and its outcome are data, which `cli.perform` renders.
"""

from __future__ import annotations

from abc import ABC, abstractmethod
from collections.abc import Callable
from typing import Generic, TypeVar

from mesosctl.errors import MesosctlError
from mesosctl.inspection.apps.connection import ClusterConnection
from mesosctl.support.frozen import frozen


@frozen(kw_only=True)
class MarathonPlan:
    """What an operation will do. Operations add fields of their own, with `@frozen(kw_only=True)`."""

    pending: bool = True
    """False if it would change nothing. It is applied all the same, because it may have to wait for something."""
    question: str = ""
    """What the user has to confirm; "" if the operation needs no confirmation."""
    refusal: MesosctlError | None = None
    """Why it must not be applied, if the plan is worth seeing anyway. Ends a dry run and a real run alike."""


P = TypeVar("P", bound=MarathonPlan)
E = TypeVar("E")
R = TypeVar("R")


class MarathonOperation(ABC, Generic[P, E, R]):
    """One command's change, with the types of its plan, its events and its outcome."""

    @abstractmethod
    def plan(self, connection: ClusterConnection) -> P:
        """Find out what has to be done, and change nothing. A dry run ends here. Raises MesosctlError."""

    @abstractmethod
    def apply(self, plan: P, connection: ClusterConnection, emit: Callable[[E], None]) -> R:
        """Carry out the plan, and `emit` what happens. Raises MesosctlError: the events say how far it came."""
