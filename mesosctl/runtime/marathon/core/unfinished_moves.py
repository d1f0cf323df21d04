"""Remembers which instances a drain has added, until they listen or the app is scaled back.

A drain moves an app by scaling it up with a startup check. That check ends if another deployment overrides the move,
but the added instances stay, or return with a rollback. One that never opened its port would then pass for a standby,
and could outlive the instance that serves.

The moves are kept only in memory. A new leader learns of those whose deployment is still running.
"""

from __future__ import annotations

import math
from collections.abc import Collection, Iterable, Sequence
from dataclasses import dataclass

from mesosctl.runtime.marathon.core.port_checks import PortChecks
from mesosctl.runtime.marathon.core.reconciler import DesiredState
from mesosctl.runtime.marathon.core.structs import Condition, Instance
from mesosctl.shared.marathon_model import config_version
from mesosctl.shared.marathon_model.answers.ports import PortState


@dataclass(frozen=True, slots=True, kw_only=True)
class _Move:
    since: float
    configuration: str
    count: int
    """The app's temporary number of instances."""
    required_ports: Sequence[int]


class UnfinishedMoves:
    def __init__(self, ports: PortChecks) -> None:
        self._ports = ports
        self._moves: dict[str, _Move] = {}

    def record(self, desired: DesiredState, required_ports: Collection[int]) -> None:
        """Remember the indexes of the ports that the instances added by this deployment must open."""
        earlier = self._moves.get(desired.app.id)
        self._moves[desired.app.id] = _Move(
            since=earlier.since if earlier else desired.since,
            configuration=config_version(desired.app),
            count=desired.count,
            required_ports=sorted(required_ports),
        )

    def review(self, desired: DesiredState, running: Iterable[Instance]) -> None:
        """Forget the app's move once no original instance runs, or the app has been scaled for good."""
        move = self._moves.get(desired.app.id)
        if move is None:
            return

        has_originals = any(instance.created < move.since for instance in running)
        # A running deployment may still be rolled back to the temporary count.
        is_deploying = math.isfinite(desired.since) or desired.keep
        if not has_originals or (desired.count != move.count and not is_deploying):
            del self._moves[desired.app.id]

    def find_unopened_port(self, instance: Instance) -> int | None:
        """Return the index of a required port that an added instance has yet to open, or None."""
        move = self._moves.get(instance.app_id)
        if move is None or instance.condition is not Condition.RUNNING:
            return None
        if instance.created < move.since or config_version(instance.app) != move.configuration:
            return None

        for index in move.required_ports:
            if self._ports.query_state(instance, index) in (PortState.CLOSED, PortState.PENDING):
                return index
        return None
