"""Sends Marathon's kills to the master, and repeats them until their tasks have ended."""

from __future__ import annotations

from collections.abc import Callable
from dataclasses import dataclass
from functools import partial

from mesosctl.runtime.clock import Clock, Timer
from mesosctl.runtime.marathon.core import events
from mesosctl.runtime.marathon.core.departures import Departures
from mesosctl.runtime.marathon.core.effects import MarathonEffects
from mesosctl.runtime.marathon.core.grace_periods import compute_stop_seconds, make_kill_policy
from mesosctl.runtime.marathon.core.structs import (
    Instance,
)
from mesosctl.runtime.marathon.fair_share import TurnQueue
from mesosctl.runtime.marathon.options import Options
from mesosctl.runtime.protocol.containers import KillPolicy
from mesosctl.shared.marathon_model import Pod, RunSpec

_DEFAULT_GRACE_SECONDS = 3.0
"""The grace period that an executor grants a task without a kill policy."""


@dataclass(eq=False, repr=False)
class KillQueue:
    """Sends kills to the master, a limited number at a time, and repeats each kill until its task has ended.

    The waiting kills of different apps are sent in rotation. A kill that had to be repeated no longer counts towards
    the limit. So tasks that are slow to exit cannot delay the deployment of another app for long.

    Clients may reach a task through the cluster's load balancer (the *ingress*), or through a virtual IP address (VIP)
    of the DNS service. Both must stop sending requests before the task is killed. So a task passes through these
    stages, and `on_task_ended` takes the task out of any stage:

        leaving    `Departures` waits for the balancers to confirm; skipped if they send the task no requests
        waiting    the kill waits until fewer than `_options.kill_chunk` kills are under way
        sent       the kill is repeated every `_options.kill_retry` seconds, because Mesos may lose it
    """

    _options: Options
    _clock: Clock
    _effects: MarathonEffects
    _leaving: Departures
    _definition: Callable[[Instance], RunSpec]

    def __post_init__(self) -> None:
        self._waiting: TurnQueue[Instance] = TurnQueue()
        self._sent: dict[str, tuple[Instance, Timer]] = {}
        """The kills that were sent, each with the timer for its repetition.

        The keys are task ids, as in `_waiting`. So a pod's instance appears once for each of its tasks.
        """
        self._repeated: set[str] = set()
        self._first_sent_at: dict[str, float] = {}

    def kill(self, instance: Instance, *, is_unhealthy: bool = False) -> None:
        """Kill the instance's current tasks. Skip any task that is being killed already."""
        # A second request must not shorten the time in which the task leaves the ingress.
        if instance.task_id in self._leaving:
            return
        enqueue = partial(self._enqueue, instance)
        if not self.pending(instance.task_id) and self._leaving.begin(instance, enqueue, is_unhealthy=is_unhealthy):
            # The ingress and the DNS service follow Marathon's events. This event prompts them to drop the task.
            self._effects.publish(events.add_timestamp(events.instance_changed(instance), self._clock.now()))
        else:
            self._enqueue(instance)

    def _enqueue(self, instance: Instance) -> None:
        for task in instance.tasks:
            if task.id not in self._sent and not task.condition.terminal:
                self._waiting.put(instance.app_id, task.id, instance)
        self._send_waiting_kills()

    def pending(self, task_id: str) -> bool:
        """Return whether a kill of this task is in any stage."""
        return task_id in self._waiting or task_id in self._sent or task_id in self._leaving

    def is_within_grace_period(self, instance: Instance) -> bool:
        """Return whether a task of the instance has been told to stop, and still has time to do so."""
        sent_at = [self._first_sent_at[task.id] for task in instance.tasks if task.id in self._first_sent_at]
        allowed = (compute_stop_seconds(spec, self._options) for spec in (instance.app, self._definition(instance)))
        return bool(sent_at) and self._clock.monotonic() < max(sent_at) + max(allowed)

    def on_task_ended(self, task_id: str) -> None:
        """Cancel the kill of a task that has ended or was given up, which makes room for the next kill."""
        self._waiting.discard(task_id)
        self._repeated.discard(task_id)
        self._first_sent_at.pop(task_id, None)
        self._leaving.cancel(task_id)
        if sent := self._sent.pop(task_id, None):
            _, repeat_timer = sent
            repeat_timer.cancel()
            self._send_waiting_kills()

    def resend(self) -> None:
        """Send all unconfirmed kills again at once."""
        for task_id, (instance, timer) in list(self._sent.items()):
            timer.cancel()
            self._send(task_id, instance)

    def _send_waiting_kills(self) -> None:
        while self._waiting and len(self._sent) - len(self._repeated) < self._options.kill_chunk:
            self._send(*self._waiting.take())

    def _repeat(self, task_id: str, instance: Instance) -> None:
        self._repeated.add(task_id)
        self._send(task_id, instance)
        self._send_waiting_kills()

    def _send(self, task_id: str, instance: Instance) -> None:
        timer = self._clock.after(self._options.kill_retry, lambda: self._repeat(task_id, instance))
        self._sent[task_id] = (instance, timer)
        self._first_sent_at.setdefault(task_id, self._clock.monotonic())
        agent = instance.agent.id if instance.agent else None
        self._effects.kill(task_id, agent, self._choose_kill_policy(instance))

    def _choose_kill_policy(self, instance: Instance) -> KillPolicy | None:
        """Return the kill policy to send with a kill, or None if there is no policy to send.

        The policies of the instance's own definition and of the app's newest definition are compared, and the longer
        grace period wins. So if a deployment raises the grace period, the old tasks already get the longer time.
        """
        own, newest = instance.app, self._definition(instance)
        if isinstance(own, Pod):
            return None
        if isinstance(newest, Pod):
            return make_kill_policy(own, self._options)
        return max(make_kill_policy(own, self._options), make_kill_policy(newest, self._options), key=_grace_seconds)


def _grace_seconds(policy: KillPolicy | None) -> float:
    return policy.grace_period.nanoseconds / 1e9 if policy and policy.grace_period else _DEFAULT_GRACE_SECONDS
