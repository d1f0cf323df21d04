"""Keeps the recent events of each app and pod: who changed what, how deployments ended, what failed.

A history has two kinds of events. *Changes* concern the app's definition, its deployments and its volumes. Each change
is stored at once. *Incidents* happen to instances, such as a crash or the loss of a host.

Each app's history is a single value in Marathon's store. To limit the writes, incidents are stored at most every
`WRITE_INTERVAL_SECONDS`, and repetitions are counted instead of listed. So a crash loop of a thousand instances is one
event per host, and costs one write per interval. The only incident that is stored at once is the shutdown of a host.
"""

from __future__ import annotations

import re
from collections.abc import Callable, Collection, Iterable, Mapping, Sequence
from enum import StrEnum

import msgspec

from mesosctl.runtime.clock import Clock
from mesosctl.runtime.marathon.core.effects import HistoryChanged, MarathonEffects
from mesosctl.runtime.marathon.core.structs import (
    AppHistory,
    Goal,
    HistoryEvent,
    ImagePin,
    Instance,
    InstanceTask,
    ReleaseRecord,
    TaskPlace,
)
from mesosctl.shared.marathon_model import Pod, format_version

SERVERS = "/"
"""The id under which the events of the servers are stored. No app can have it."""
MAX_CHANGES = 100
MAX_INCIDENTS = 30
"""Incidents have a separate limit. So a flood of crashes cannot push out the change that caused the crashes."""
MAX_INCIDENTS_PER_CAUSE = 20
"""Keeps a crash loop on many hosts from pushing out all other incidents."""
MAX_ENDED_TASKS = 10
MAX_REMOVED_APPS = 100
"""The histories of this many removed apps are kept, so that users can still see who removed an app."""
WRITE_INTERVAL_SECONDS = 5.0
_REPEAT_SECONDS = 3600.0
"""An incident that recurs after a longer pause than this is a new event, not a repetition."""
_OUTAGE_SECONDS = 10.0
"""Tasks that are lost more than this long apart belong to different outages.

The master reports all tasks of a lost agent at once, so a short time is enough.
"""
_MAX_CHARACTERS = 400
_VARYING_WORD = re.compile(r"[0-9a-f]{8}|\d{4}|\d\.\d")
"""Finds the ids, ports, addresses and measurements in which two messages about the same cause may differ."""
_replace = msgspec.structs.replace


class EventKind(StrEnum):
    CREATED = "created"
    CHANGED = "changed"
    SCALED = "scaled"
    RESTARTED = "restarted"
    ROLLED_BACK = "rolled-back"
    REMOVED = "removed"
    DEPLOYED = "deployed"
    CANCELLED = "cancelled"
    CRASHED = "crashed"
    UNHEALTHY = "unhealthy"
    LOST = "lost"
    KILLED = "killed"
    SHUTDOWN = "shutdown"
    GRACE_EXCEEDED = "grace-exceeded"
    VOLUME_LOST = "volume-lost"
    VOLUME_FILLED = "volume-filled"
    SERVER = "server"


class Histories:
    """The histories of all apps and pods. `exists` tells whether there is an app or a pod with a given id."""

    def __init__(self, clock: Clock, effects: MarathonEffects, exists: Callable[[str], bool]) -> None:
        self._clock = clock
        self._effects = effects
        self._exists = exists
        self._apps: dict[str, AppHistory] = {}
        self.server_events: tuple[HistoryEvent, ...] = ()
        """The elections of Marathon's leaders, and the changes of their connection to the master."""
        self._removed: dict[str, None] = {}
        """Ids of removed apps, the oldest first."""
        self._unsaved: set[str] = set()
        self._is_pausing = False
        """Whether incidents were written recently, so that further incidents must wait for the next periodic write."""

    def load(self, histories: Mapping[str, AppHistory]) -> None:
        """Continue with the histories from the store, including the histories of apps that no longer exist."""
        self._apps = dict(histories)
        self.server_events = self._apps.pop(SERVERS, AppHistory()).incidents
        removed = [app_id for app_id in self._apps if not self._exists(app_id)]
        self._removed = dict.fromkeys(sorted(removed, key=lambda app_id: _get_last_change_time(histories[app_id])))

    def ids(self) -> Collection[str]:
        return self._apps.keys()

    def get_history(self, app_id: str) -> AppHistory:
        return self._apps.get(app_id) or AppHistory()

    def add(self, events: Iterable[tuple[str, HistoryEvent]]) -> list[HistoryChanged]:
        """Add changes to the histories, and return the updated histories, which the caller must store.

        `events` has pairs of an app id and a change. If too many removed apps have a history, the oldest of these
        histories are deleted. A deleted history is returned as None.
        """
        changed: dict[str, AppHistory | None] = {}
        for app_id, event in events:
            history = self.get_history(app_id)
            changes = (*history.changes, _shorten_message(event))[-MAX_CHANGES:]
            changed[app_id] = self._apps[app_id] = _replace(history, changes=changes)
            self._removed.pop(app_id, None)
            if not self._exists(app_id):
                self._removed[app_id] = None

        surplus_ids = list(self._removed)[:-MAX_REMOVED_APPS]  # all but the most recently removed
        for oldest in surplus_ids:
            del self._removed[oldest], self._apps[oldest]
            changed[oldest] = None

        self._unsaved -= changed.keys()
        return [HistoryChanged(app_id, history) for app_id, history in changed.items()]

    def record_incident(
        self,
        instance: Instance,
        kind: EventKind,
        message: str,
        task: InstanceTask | None = None,
        *,
        by: str | None = None,
        exit_status: int | None = None,
    ) -> None:
        """Add an incident to the history of the instance's app, and store the history soon.

        Nothing is recorded if the instance has no task, or if the app has been removed. If the same incident has
        happened recently on that host, and the app has not changed since, the two become one event with a count.

        For a pod, `task` is the task of the affected container. `by` is the user who caused the incident, if any.
        """
        # Find where the affected task runs. If no `task` is given, use the instance's first task.
        place = next(
            (candidate for candidate in list_task_places(instance) if task is None or candidate.task_id == task.id),
            None,
        )
        if place is None or not self._exists(instance.app_id):
            return

        history, now = self.get_history(instance.app_id), self._clock.now()
        event = HistoryEvent(now, kind.value, message, by, instance.app.version, task=place, exit_status=exit_status)
        self._apps[instance.app_id] = _add_incident(history, _shorten_message(event))

        # Store a shutdown at once. This Marathon may run on the same host, and may be stopped next.
        if kind is EventKind.SHUTDOWN:
            self.store([instance.app_id])
        else:
            self._save_soon(instance.app_id)

    def record_server_event(self, message: str) -> None:
        """Add an event about Marathon's or the masters' leader, and store it at once."""
        now = self._clock.now()
        event = HistoryEvent(now, EventKind.SERVER.value, message, by=None, version=format_version(now))
        self.server_events = (*self.server_events, event)[-MAX_INCIDENTS:]
        self._effects.persist([HistoryChanged(SERVERS, AppHistory(incidents=self.server_events))], lambda: None)

    def note_lost_volumes(self, instance: Instance) -> None:
        """Record that Marathon has abandoned an instance's persistent volumes, for example because their agent is gone.

        The instance that replaces this instance starts with empty volumes.
        """
        # An instance has a `site` (an agent and a reservation) once its volumes are known to exist. A decommissioned
        # instance was to be removed with its volumes anyway, so it has lost nothing.
        if instance.site and instance.goal is not Goal.DECOMMISSIONED:
            message = f"its volume on {instance.site.agent.host} was given up"
            self._add_volume_event(instance, EventKind.VOLUME_LOST, message)

    def note_filled_volumes(self, instance: Instance) -> None:
        """Record that a client has put saved data into an instance's volumes."""
        on_host = f" on {instance.agent.host}" if instance.agent else ""
        self._add_volume_event(instance, EventKind.VOLUME_FILLED, f"its volume{on_host} was filled with saved data")

    def last_volume_loss(self, app_id: str) -> HistoryEvent | None:
        """Return the last loss of an app's volumes, or None.

        A loss no longer counts once the volumes have been refilled, or the app has been removed or created again.
        """
        for event in reversed(self.get_history(app_id).changes):
            if event.kind == EventKind.VOLUME_LOST:
                return event
            if event.kind in (EventKind.VOLUME_FILLED, EventKind.CREATED, EventKind.REMOVED):
                break
        return None

    def _add_volume_event(self, instance: Instance, kind: EventKind, message: str) -> None:
        """Add an event about the instance's volumes, and store it at once.

        The event is kept among the changes. An empty volume may cause many crashes. If the event were kept among the
        incidents, those crashes would push it out of the history.
        """
        event = HistoryEvent(self._clock.now(), kind.value, message, None, instance.app.version)
        self._effects.persist(self.add([(instance.app_id, event)]), lambda: None)

    def record_ended_tasks(self, instance: Instance) -> None:
        """Remember on which agent the instance's tasks ran, so that their logs can be found.

        This method does not write to the store. The information is stored along with the app's next event.
        """
        if instance.task and (history := self._apps.get(instance.app_id)):
            places = list_task_places(instance)
            # Keep all containers of a pod, even if there are more of them than the limit allows.
            kept_count = max(MAX_ENDED_TASKS, len(places))
            ended = (*history.ended, *places)[-kept_count:]
            # Tasks whose end was not stored have ended by now.
            undated_count = max(0, len(history.ended) - len(history.end_times)) + len(places)
            end_times = (*history.end_times, *[self._clock.now()] * undated_count)[-kept_count - 1 :]
            self._apps[instance.app_id] = _replace(history, ended=ended, end_times=end_times)

    def find_last_forgotten_end(self, app_id: str) -> float | None:
        """Return when the last task ended whose logs can no longer be found: 0 if none did, and None if unknown."""
        history = self.get_history(app_id)
        if len(history.end_times) > len(history.ended):
            return history.end_times[0]
        return 0 if history.end_times or len(history.ended) < MAX_ENDED_TASKS else None

    def set_images(self, app_id: str, images: tuple[ImagePin, ...]) -> None:
        """Replace an app's image pins. They are stored along with the app's next event, or by `store`."""
        self._apps[app_id] = _replace(self.get_history(app_id), images=images)

    def set_releases(self, app_id: str, record: ReleaseRecord) -> None:
        """Replace an app's release record. It is stored along with the app's next event, or by `store`."""
        if record != (history := self.get_history(app_id)).releases:
            self._apps[app_id] = _replace(history, releases=record)

    def _save_soon(self, app_id: str) -> None:
        """Store the app's history now. If there was a recent write, wait for the next periodic write instead."""
        self._unsaved.add(app_id)
        if not self._is_pausing:
            self._save_periodically()

    def _save_periodically(self) -> None:
        """Store the unsaved histories, and repeat that every `WRITE_INTERVAL_SECONDS` until none is left."""
        self._is_pausing = bool(self._unsaved)
        if self._unsaved:
            self.store(sorted(self._unsaved))
            self._clock.after(WRITE_INTERVAL_SECONDS, self._save_periodically)

    def store(self, app_ids: Sequence[str]) -> None:
        self._unsaved.difference_update(app_ids)
        self._effects.persist([HistoryChanged(app_id, self._apps[app_id]) for app_id in app_ids], lambda: None)


def list_task_places(instance: Instance) -> list[TaskPlace]:
    """Return where each of the instance's current tasks runs: the ids and the host that locate its logs."""
    if instance.agent is None:
        return []
    return [
        TaskPlace(
            task_id=task.id,
            instance=instance.id if isinstance(instance.app, Pod) else task.id,
            host=instance.agent.host,
            agent_id=instance.agent.id,
            version=instance.app.version,
            staged_at=format_version(task.staged_at),
            container=task.container or None,
        )
        for task in instance.tasks
    ]


def _add_incident(history: AppHistory, event: HistoryEvent) -> AppHistory:
    """Return the history with a new incident, which absorbs the recent incident that it repeats."""
    incidents, cause = list(history.incidents), _identify_cause(event)
    similar = [earlier for earlier in incidents if _identify_cause(earlier) == cause]
    earliest = max(event.at - _REPEAT_SECONDS, _get_last_change_time(history))
    repeated = next((earlier for earlier in similar if earlier.at >= earliest and _is_repetition(event, earlier)), None)

    if repeated:
        incidents.remove(repeated)
        event = _replace(event, count=repeated.count + 1, first_at=repeated.first_at or repeated.at)
    elif len(similar) >= MAX_INCIDENTS_PER_CAUSE:
        incidents.remove(similar[0])
    return _replace(history, incidents=(*incidents, event)[-MAX_INCIDENTS:])


def _identify_cause(event: HistoryEvent) -> tuple[object, ...]:
    """Return a value that is equal for incidents with the same cause, on any host."""
    message = event.message.replace(f" on {event.task.host}", "") if event.task else event.message
    words = [word for word in message.split() if not _VARYING_WORD.search(word)]
    return event.kind, event.version, event.by, event.exit_status, words


def _is_repetition(event: HistoryEvent, earlier: HistoryEvent) -> bool:
    """Return whether two incidents with the same cause were on one host, and for lost tasks also in one outage."""
    if event.task is None or earlier.task is None or event.task.host != earlier.task.host:
        return False
    if event.kind == EventKind.LOST:
        return event.task.task_id != earlier.task.task_id and event.at - earlier.at <= _OUTAGE_SECONDS
    return True


def _get_last_change_time(history: AppHistory) -> float:
    return history.changes[-1].at if history.changes else 0.0


def _shorten_message(event: HistoryEvent) -> HistoryEvent:
    """Return the event with its message on one line, and cut off at `_MAX_CHARACTERS`."""
    message = " ".join(event.message[: _MAX_CHARACTERS + 1].split())
    return _replace(event, message=message if len(message) <= _MAX_CHARACTERS else f"{message[:_MAX_CHARACTERS]}…")
