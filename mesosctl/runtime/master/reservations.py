"""Makes and removes reservations and persistent volumes on agents, for operators and in an ACCEPT."""

from __future__ import annotations

from collections.abc import Iterable

from msgspec.structs import replace

from mesosctl.runtime import agent_protocol
from mesosctl.runtime.master.offers import Offers
from mesosctl.runtime.master.operations import count
from mesosctl.runtime.master.records import NOTHING, RegisteredAgent
from mesosctl.runtime.master.state import State
from mesosctl.runtime.master.validation.operations import problem_of_operation
from mesosctl.runtime.protocol.errors import Refusal
from mesosctl.runtime.protocol.offers import Filters, Offer, OperationState
from mesosctl.runtime.resources import Conversion, Form, Resources, ResourcesError, apply, conversions
from mesosctl.runtime.resources.withheld import disks_of_volumes

_Type = Offer.Operation.Type
_WITHOUT_AGENT = frozenset({_Type.UNRESERVE, _Type.DESTROY})
"""Operations whose error messages do not name the agent."""


class Reservations:
    def __init__(self, state: State, offers: Offers) -> None:
        self._state = state
        self._offers = offers

    def perform(self, agent_id: str, operation: Offer.Operation) -> None:
        """Perform an operator's RESERVE, UNRESERVE, CREATE, DESTROY, GROW_VOLUME or SHRINK_VOLUME on unused resources.

        Offers that contain these are rescinded. Raises Refusal: 400, or 409 if the resources are in use.
        """
        agent = self._state.agents.get(agent_id)
        if agent is None:
            raise Refusal(400, "No agent found with specified ID")
        if problem := problem_of_operation(operation, None, agent):
            where = "" if operation.type in _WITHOUT_AGENT else f" on agent {agent}"
            raise Refusal(400, f"Invalid {operation.type} operation{where}: {problem}")
        try:
            made = conversions(operation)
        except ResourcesError as error:
            raise Refusal(400, str(error)) from None
        self._free(agent, sum((conversion.consumed for conversion in made), NOTHING))
        try:
            self._state.allocator.update_available(agent.id, made)
        except ResourcesError as error:
            raise Refusal(409, str(error)) from None
        convert(self._state, agent, made)
        count(self._state, operation, OperationState.OPERATION_FINISHED)
        self._offers.allocate_soon(agent.id)

    def _free(self, agent: RegisteredAgent, needed: Resources) -> None:
        """Rescind the offers that contain some of these resources, with a filter so that they do not return at once."""
        for offer in [*agent.offers.values()]:
            left = needed - offer.resources.unallocated()
            if left != needed:
                needed = left
                self._offers.rescind(offer, filters=Filters())


def convert(state: State, agent: RegisteredAgent, made: Iterable[Conversion]) -> None:
    """Convert resources of an agent, and let it checkpoint the result.

    Raises ResourcesError if it does not have the resources to convert. Then nothing changes.
    """
    before = agent.total
    agent.total = apply(before, (conversion.unallocated() for conversion in made))
    if emptied := disks_of_volumes(before) - disks_of_volumes(agent.total):
        # Until the agent's next Pong says whether they hold trash.
        withheld = state.allocator.withheld(agent.id)
        state.allocator.withhold(agent.id, replace(withheld, disks=withheld.disks | emptied))
    agent.checkpointed = agent.total.checkpointed().messages(Form.REFINED)
    state.tell(agent, agent_protocol.Checkpoint(agent.checkpointed))
