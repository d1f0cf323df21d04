"""Creates and removes reservations and persistent volumes on the agents of a Mesos master.

Each such operation is a list of *conversions*. A conversion replaces some of an agent's resources by others, for
example unreserved disk by reserved disk. The class `Reservations` handles the requests that come from the operator API.
The function `convert_agent_resources` also serves the operations that a framework sends in an ACCEPT call.
"""

from __future__ import annotations

from collections.abc import Iterable

from msgspec.structs import replace

from mesosctl.runtime import agent_protocol
from mesosctl.runtime.master.offers import Offers
from mesosctl.runtime.master.operations import count_operation
from mesosctl.runtime.master.records import NOTHING, RegisteredAgent
from mesosctl.runtime.master.state import State
from mesosctl.runtime.master.validation.operations import validate_operation
from mesosctl.runtime.protocol.errors import Refusal
from mesosctl.runtime.protocol.offers import Filters, Offer, OperationState
from mesosctl.runtime.resources import Conversion, Form, Resources, ResourcesError, apply_conversions, list_conversions
from mesosctl.runtime.resources.withheld import find_mount_disks_with_volumes

_Type = Offer.Operation.Type
_ERROR_OMITS_AGENT = frozenset({_Type.UNRESERVE, _Type.DESTROY})
"""Operations whose error messages do not name the agent."""


class Reservations:
    def __init__(self, state: State, offers: Offers) -> None:
        self._state = state
        self._offers = offers

    def perform(self, agent_id: str, operation: Offer.Operation) -> None:
        """Perform an operator's RESERVE, UNRESERVE, CREATE, DESTROY, GROW_VOLUME or SHRINK_VOLUME on an agent.

        Offers that contain the needed resources are rescinded first. Raises Refusal (400) if the agent is unknown or
        the operation is invalid, and Refusal (409) if the resources are in use.
        """
        agent = self._state.agents.get(agent_id)
        if agent is None:
            raise Refusal(400, "No agent found with specified ID")
        if problem := validate_operation(operation, None, agent):
            where = "" if operation.type in _ERROR_OMITS_AGENT else f" on agent {agent}"
            raise Refusal(400, f"Invalid {operation.type} operation{where}: {problem}")
        try:
            resource_conversions = list_conversions(operation)
        except ResourcesError as error:
            raise Refusal(400, str(error)) from None

        consumed = sum((conversion.consumed for conversion in resource_conversions), NOTHING)
        self._rescind_offers_containing(agent, consumed)
        try:
            self._state.allocator.update_available(agent.id, resource_conversions)
        except ResourcesError as error:
            raise Refusal(409, str(error)) from None

        convert_agent_resources(self._state, agent, resource_conversions)
        count_operation(self._state, operation, OperationState.OPERATION_FINISHED)
        self._offers.allocate_soon(agent.id)

    def _rescind_offers_containing(self, agent: RegisteredAgent, needed: Resources) -> None:
        """Rescind the agent's offers that contain some of the `needed` resources.

        Each offer is rescinded with the default `Filters()`. This keeps the allocator from offering the same resources
        to the same framework again for a few seconds.
        """
        for offer in [*agent.offers.values()]:
            # If subtracting an offer changes `needed`, the offer contains some of the needed resources.
            still_needed = needed - offer.resources.to_unallocated()
            if still_needed != needed:
                needed = still_needed
                self._offers.rescind(offer, filters=Filters())


def convert_agent_resources(state: State, agent: RegisteredAgent, resource_conversions: Iterable[Conversion]) -> None:
    """Apply conversions to an agent's total resources, and tell the agent to store its new reservations and volumes.

    Raises ResourcesError, and changes nothing, if the agent does not have the resources to convert.
    """
    old_total = agent.total
    agent.total = apply_conversions(old_total, (conversion.to_unallocated() for conversion in resource_conversions))
    agent.volumes.note_change(old_total, agent.total)

    # A MOUNT disk is a whole file system that holds at most one volume. Find the MOUNT disks that had a volume before
    # the conversions, and have none now.
    if emptied_disks := find_mount_disks_with_volumes(old_total) - find_mount_disks_with_volumes(agent.total):
        # A volume was destroyed on each of these disks, but the agent may not have erased its data yet. So do not offer
        # the disks for now. The agent's next answer to a ping reports which disks still hold data.
        withheld = state.allocator.withheld(agent.id)
        state.allocator.withhold(agent.id, replace(withheld, disks=withheld.disks | emptied_disks))

    agent.checkpointed = agent.total.select_checkpointed().to_messages(Form.REFINED)
    state.send_to_agent(agent, agent_protocol.Checkpoint(agent.checkpointed))
