"""Checks and stores the weights that operators give to roles in the Mesos master.

The cluster's resources are shared among roles. A role with weight 2 gets twice as much as a role with the default
weight of 1. The weights are kept in the registry, the master's durable storage. The allocator applies the weights when
it decides what to offer.
"""

from __future__ import annotations

import math
from collections.abc import Iterable

from mesosctl.runtime.master.offers import Offers
from mesosctl.runtime.master.registrar import Record, RecordKind, RegistryChange
from mesosctl.runtime.master.state import State
from mesosctl.runtime.master.validation.frameworks import validate_role
from mesosctl.runtime.protocol.errors import Refusal
from mesosctl.runtime.protocol.resources import WeightInfo

WEIGHTS = RecordKind("weights", WeightInfo)
"""The weight records in the registry, keyed by role."""
_ERROR_PREFIX = "Failed to validate update weights request JSON"


class Weights:
    def __init__(self, state: State, offers: Offers) -> None:
        self._state = state
        self._offers = offers
        self._unstored_weights: dict[str, float] = {}
        """The weights from the flag `--weights` that are in effect, but not in the registry yet."""

    def infos(self) -> tuple[WeightInfo, ...]:
        return tuple(WeightInfo(role=role, weight=weight) for role, weight in self._state.weights.items())

    def prepare_update(self, infos: Iterable[WeightInfo]) -> RegistryChange:
        """Return the change that sets the weights of these roles. Nothing happens until the caller commits the change.

        If any framework uses one of these roles, the change also rescinds all offers, so that the resources are shared
        anew. Raises Refusal (400) for an invalid role or weight.
        """
        new_weights: dict[str, float] = {}
        for info in infos:
            role = (info.role or "").strip()
            if problem := validate_role(role):
                raise Refusal(400, f"{_ERROR_PREFIX}: Invalid role '{role}': {problem}")
            if not self._state.options.admits_role(role):
                raise Refusal(400, f"{_ERROR_PREFIX}: Unknown role '{role}'")
            if not 0 < info.weight < math.inf:
                problem = f"Invalid weight '{info.weight:g}': Weights must be positive"
                raise Refusal(400, f"{_ERROR_PREFIX} for role '{role}': {problem}")
            new_weights[role] = info.weight

        # A master uses the flag `--weights` only while the registry has no weights (see `recover`). So the first change
        # also stores the flag's weights. Otherwise they would be lost when the next master takes over.
        weights_to_store = self._unstored_weights | new_weights

        def take_effect() -> None:
            self._unstored_weights = {}
            self._state.weights |= new_weights
            self._state.allocator.update_weights(new_weights)
            if any(role in framework.roles for framework in self._state.frameworks.values() for role in new_weights):
                self._offers.rescind_all()
                self._offers.allocate_soon()

        records = (Record(WEIGHTS, role, WeightInfo(weight, role)) for role, weight in weights_to_store.items())
        return RegistryChange(tuple(records), take_effect)

    def recover(self) -> None:
        """Load the weights from the registry, or from the flag `--weights` if the registry has none.

        This is called when the master becomes the leader. The caller, `Master.recover`, then passes the weights to the
        allocator.
        """
        recovered = self._state.registrar.read_recovered(WEIGHTS)
        self._state.weights = {role: info.weight for role, info in recovered.items()}
        self._unstored_weights = {} if recovered else dict(self._state.options.weights)
        self._state.weights |= self._unstored_weights
