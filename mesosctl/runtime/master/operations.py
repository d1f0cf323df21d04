"""Tells schedulers the result of their offer operations, such as RESERVE or CREATE, in the Mesos master.

A scheduler asks for this feedback by giving the operation an id. The master completes or rejects every operation at
once, so an operation has just one status, which is final. The status of a successful ("finished") operation is repeated
until the scheduler acknowledges it. Unacknowledged statuses are kept only in memory, so they are lost when another
master takes over.
"""

from __future__ import annotations

import uuid
from dataclasses import dataclass

from msgspec.structs import replace

from mesosctl.runtime.clock import Timer
from mesosctl.runtime.master.records import Framework, RegisteredAgent
from mesosctl.runtime.master.state import State
from mesosctl.runtime.protocol import offers as wire
from mesosctl.runtime.protocol.basics import UUID, AgentID
from mesosctl.runtime.protocol.offers import Offer, OperationState, OperationStatus
from mesosctl.runtime.protocol.resources import Resource
from mesosctl.runtime.protocol.scheduler import Call, Event

_FIRST_RETRY_SECONDS = 10.0
"""The delay before an unacknowledged status is first repeated. The delay then doubles, up to `_MAX_RETRY_SECONDS`."""
_MAX_RETRY_SECONDS = 600.0


@dataclass
class _UnacknowledgedOperation:
    """A finished operation whose status has not been acknowledged, with the timer for repeating it."""

    operation: wire.Operation
    timer: Timer


class Operations:
    """Sends the statuses of operations, and remembers each status until it is acknowledged."""

    def __init__(self, state: State) -> None:
        self._state = state
        self._waiting: dict[tuple[str, str], _UnacknowledgedOperation] = {}
        """The unacknowledged operations, by framework id and operation id."""

    def report_failed(
        self, framework: Framework, operation: Offer.Operation, agent: RegisteredAgent, problem: str
    ) -> None:
        """Count a failed operation and, if it has an id, send its status once. A failure needs no acknowledgement."""
        count_operation(self._state, operation, OperationState.OPERATION_ERROR)
        if operation.id is not None:
            message = f"{problem}; on agent {agent}"
            self._send(framework, OperationStatus(OperationState.OPERATION_ERROR, operation.id, message))

    def report_finished(
        self, framework: Framework, operation: Offer.Operation, agent: RegisteredAgent, converted: tuple[Resource, ...]
    ) -> None:
        """Count a finished operation and, if it has an id, keep sending its status until the scheduler acknowledges it.

        `converted` are the resources that the operation produced.
        """
        count_operation(self._state, operation, OperationState.OPERATION_FINISHED)
        if operation.id is None:
            return

        status_uuid = UUID(uuid.uuid4().bytes)
        status = OperationStatus(
            OperationState.OPERATION_FINISHED,
            operation.id,
            converted_resources=converted,
            uuid=status_uuid,
            agent_id=AgentID(agent.id),
        )
        finished_operation = wire.Operation(
            info=operation,
            latest_status=status,
            uuid=status_uuid,
            framework_id=framework.framework_id,
            agent_id=status.agent_id,
            statuses=(status,),
        )

        key = framework.id, operation.id.value
        if previous := self._waiting.pop(key, None):
            previous.timer.cancel()
        self._send_until_acknowledged(key, finished_operation, _FIRST_RETRY_SECONDS)

    def acknowledge(self, framework: Framework, call: Call.AcknowledgeOperationStatus) -> None:
        """Stop repeating the status of an operation. An acknowledgement for an unknown status is only counted."""
        key = framework.id, call.operation_id.value
        waiting = self._waiting.get(key)
        is_valid = waiting is not None and waiting.operation.uuid.value == call.uuid
        validity = "valid" if is_valid else "invalid"
        self._state.counters[f"{validity}_operation_status_update_acknowledgements"] += 1
        if waiting and is_valid:
            waiting.timer.cancel()
            del self._waiting[key]

    def resend_statuses(self, framework_id: str) -> None:
        """Send a framework's unacknowledged statuses again, because its scheduler has just subscribed."""
        for key, waiting in [*self._waiting.items()]:
            owner_id, _ = key
            if owner_id == framework_id:
                waiting.timer.cancel()
                self._send_until_acknowledged(key, waiting.operation, _FIRST_RETRY_SECONDS)

    def reconcile(self, framework: Framework, call: Call.ReconcileOperations) -> None:
        """Handle RECONCILE_OPERATIONS: send the status of the listed operations, or of all if the list is empty.

        The statuses are sent without a `uuid`, which tells the scheduler not to acknowledge them. The master forgets an
        operation once its status is acknowledged, and reports the operation as OPERATION_UNKNOWN afterwards.
        """
        if not call.operations:
            for (framework_id, _), waiting in self._waiting.items():
                if framework_id == framework.id:
                    self._send(framework, replace(waiting.operation.latest_status, uuid=None))

        for requested in call.operations:
            unacknowledged = self._waiting.get((framework.id, requested.operation_id.value))
            if unacknowledged is not None:
                self._send(framework, replace(unacknowledged.operation.latest_status, uuid=None))
                continue

            hint = "" if requested.agent_id else " and no 'agent_id' was provided"
            status = OperationStatus(
                state=OperationState.OPERATION_UNKNOWN,
                operation_id=requested.operation_id,
                message=f"Reconciliation: Operation is unknown{hint}",
                agent_id=requested.agent_id,
                resource_provider_id=requested.resource_provider_id,
            )
            self._send(framework, status)

    def list_unacknowledged(self) -> tuple[wire.Operation, ...]:
        return tuple(waiting.operation for waiting in self._waiting.values())

    def _send_until_acknowledged(self, key: tuple[str, str], operation: wire.Operation, seconds: float) -> None:
        """Send an operation's status now, and again after `seconds`. The delay doubles with each repetition.

        The operation is forgotten if its framework has been removed.
        """
        framework_id, _ = key
        framework = self._state.frameworks.get(framework_id)
        if framework is None:
            del self._waiting[key]
            return

        timer = self._state.clock.after(
            seconds, lambda: self._send_until_acknowledged(key, operation, min(2 * seconds, _MAX_RETRY_SECONDS))
        )
        self._waiting[key] = _UnacknowledgedOperation(operation, timer)
        self._send(framework, operation.latest_status)

    def _send(self, framework: Framework, status: OperationStatus) -> None:
        event = Event.UpdateOperationStatus(status=status)
        self._state.send(framework, Event(type=Event.Type.UPDATE_OPERATION_STATUS, update_operation_status=event))


def count_operation(state: State, operation: Offer.Operation, result: OperationState) -> None:
    """Count an operation of a framework or an operator for the metrics."""
    kind = operation.type.lower() if operation.type else "unknown"
    state.counters[f"operations/{kind}/{result.lower().removeprefix('operation_')}"] += 1
