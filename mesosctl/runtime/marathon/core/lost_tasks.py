"""Finds out whether the unreachable tasks that Marathon has replaced are still running."""

from __future__ import annotations

from collections.abc import Callable, Iterable, Sequence
from dataclasses import dataclass

from mesosctl.runtime.marathon.core.effects import (
    MarathonEffects,
)
from mesosctl.runtime.marathon.core.instance_lifecycle import InstanceLifecycle
from mesosctl.runtime.marathon.core.instances import Instances
from mesosctl.runtime.marathon.core.replaced_tasks import ReplacedTasks, is_record
from mesosctl.runtime.marathon.core.structs import (
    Instance,
)
from mesosctl.runtime.protocol.offers import Offer


@dataclass(eq=False, repr=False)
class LostTasks:
    _effects: MarathonEffects
    _instances: Instances
    _replaced: ReplacedTasks
    _lifecycle: InstanceLifecycle
    _is_connected: Callable[[], bool]

    def ask_master(self) -> None:
        self._ask_master_about(self._list_lost_instances())

    def review_offers(self, offers: Sequence[Offer]) -> None:
        """Use offers to find out which unreachable tasks have ended.

        If a task's host makes an offer under a new agent id, the task has ended. Marathon forgets the task at once,
        because another task may get the same ports and would then receive the old task's clients. If the task's own
        agent makes an offer, Marathon asks the master about the task.
        """
        lost = self._list_lost_instances()
        if not lost:
            return

        offers_by_address = {(offer.hostname, offer.url.address.port): offer for offer in offers if offer.url}
        for instance in lost:
            assert instance.agent
            assert instance.task
            offer = offers_by_address.get((instance.agent.host, instance.task.agent_port or 0))
            if offer is None or offer.agent_id.value == instance.agent.id:
                continue
            # A new agent listens at the same host and port, so the task's agent has stopped.
            if is_record(instance):
                self._replaced.drop(instance)
            else:
                self._lifecycle.remove_ended(instance)

        offering_agent_ids = {offer.agent_id.value for offer in offers}
        self._ask_master_about(
            instance for instance in lost if instance.agent and instance.agent.id in offering_agent_ids
        )

    def _list_lost_instances(self) -> list[Instance]:
        """Return the unreachable instances that were replaced, but whose tasks may still be running.

        There are two kinds. An instance in `fallbacks` may still get requests until its replacement is ready. An entry
        of `_replaced` is only the record of an instance that has been removed.
        """
        return [*self._instances.fallbacks.values(), *self._replaced.all()]

    def _ask_master_about(self, lost: Iterable[Instance]) -> None:
        """Ask the master for the status of the tasks of these unreachable instances.

        A master that was elected after a task became unreachable reports the task's end only when asked.
        """
        tasks: list[tuple[str, str | None]] = []
        for instance in lost:
            agent_id = instance.agent.id if instance.agent else None
            tasks += [(task.id, agent_id) for task in instance.tasks if not task.condition.terminal]
        if tasks and self._is_connected():
            self._effects.reconcile(tasks)
