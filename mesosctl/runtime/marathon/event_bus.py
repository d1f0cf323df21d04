"""Marathon's event bus: every subscriber gets every event as JSON, and a slow one delays nobody."""

from __future__ import annotations

import asyncio
import logging
import time
from collections.abc import Callable, Mapping, Sequence
from typing import Any, NamedTuple

import msgspec
from msgspec.structs import replace

from mesosctl.runtime.http.pieces import in_turns
from mesosctl.shared.marathon_model import App, Group, Pod, app_json, group_json, pod_json, run_specs, version_text

log = logging.getLogger(__name__)
Event = dict[str, Any]

MAX_WAITING = 10_000
"""Number of events that a subscriber may be behind before it is disconnected."""
MAX_WAITING_BYTES = 128 * 2**20
"""The same in bytes: every event about a deployment has its plan, which has all apps twice."""

_TREES = ("original", "target")
"""The large parts of a deployment's plan."""
_encode = msgspec.json.Encoder().encode
Written = dict[int, tuple[App | Pod, msgspec.Raw]]
"""The JSON of apps and pods, by their `id()`."""


class WrittenGroup(NamedTuple):
    """A group with its JSON, and that of everything in it."""

    group: Group
    json: msgspec.Raw
    items: Written
    groups: Mapping[str, WrittenGroup]


class Subscription:
    """One subscriber. `light` omits the trees in deployments' plans; without `kinds` it gets all events.

    `cut_off` is called once it is too far behind. It still gets the events that wait for it then, but no later ones.
    """

    def __init__(self, kinds: frozenset[str], light: bool, cut_off: Callable[[], None]) -> None:
        self.light = light
        self._kinds = kinds
        self._cut_off = cut_off
        self._waiting_bytes = 0
        self._closed = False
        self._waiting: asyncio.Queue[tuple[str, bytes] | None] = asyncio.Queue()

    def wants(self, kind: str) -> bool:
        return not self._kinds or kind in self._kinds

    def put(self, kind: str, text: bytes) -> None:
        if self._closed:
            return
        if self._waiting.qsize() < MAX_WAITING and self._waiting_bytes < MAX_WAITING_BYTES:
            self._waiting.put_nowait((kind, text))
            self._waiting_bytes += len(text)
            return
        log.warning("Disconnecting a slow event subscriber: %d bytes are queued for it", self._waiting_bytes)
        self.close()
        self._cut_off()

    async def next(self) -> tuple[str, bytes] | None:
        """Kind and JSON of the next event; None at the end."""
        event = await self._waiting.get()
        if event is not None:
            self._waiting_bytes -= len(event[1])
        return event

    def close(self) -> None:
        if not self._closed:
            self._closed = True
            self._waiting.put_nowait(None)


class Bus:
    def __init__(self) -> None:
        self._subscriptions: set[Subscription] = set()
        self._trees: tuple[WrittenGroup, ...] = ()
        """Those that were sent last: the next ones share most of their groups and apps."""
        self._prepared: Written = {}

    def publish(self, event: Event) -> None:
        """Send an event to all subscribers. It is encoded once for all that want the same form."""
        kind = event["eventType"]
        texts: dict[bool, bytes] = {}
        for subscription in self._subscriptions:
            if subscription.wants(kind):
                light = subscription.light
                if light not in texts:
                    plan = event.get("plan")
                    texts[light] = _encode(event | {"plan": self._plan(plan, light)} if plan else event)
                subscription.put(kind, texts[light])

    def say(self, kind: str, **fields: Any) -> None:
        """Publish an event that happens now."""
        self.publish({**fields, "eventType": kind, "timestamp": version_text(time.time())})

    def subscribe(
        self, kinds: frozenset[str], *, light: bool, cut_off: Callable[[], None] = lambda: None
    ) -> Subscription:
        subscription = Subscription(kinds, light, cut_off)
        self._subscriptions.add(subscription)
        return subscription

    async def prepare(self, root: Group) -> None:
        """Write the apps and pods of a tree before a plan has them. Thousands take long: others have their turn."""
        specs = tuple(run_specs(root).values())
        written = await in_turns(_written, specs)
        self._prepared = {id(spec): encoded for spec, encoded in zip(specs, written, strict=True)}

    def leave(self, subscription: Subscription) -> None:
        self._subscriptions.discard(subscription)

    def close(self) -> None:
        for subscription in self._subscriptions:
            subscription.close()

    def _plan(self, plan: Event, light: bool) -> Event:
        if light:
            return {name: value for name, value in plan.items() if name not in _TREES}
        trees: tuple[WrittenGroup, ...] = ()
        for name in _TREES:
            trees += (_tree(plan[name], trees + self._trees, self._prepared),)
        self._trees, self._prepared = trees, {}
        return plan | {name: tree.json for name, tree in zip(_TREES, trees, strict=True)}


def _tree(group: Group, known: Sequence[WrittenGroup], prepared: Written) -> WrittenGroup:
    """Write a group. What is in `known`, older groups with the same id, or in `prepared` is not encoded again."""
    for earlier in known:
        if earlier.group is group:
            return earlier
    sources = [known_group.items for known_group in known] + [prepared]

    def once(item: App | Pod) -> msgspec.Raw:
        entry = next((source[id(item)] for source in sources if id(item) in source), None) or _written(item)
        items[id(item)] = entry
        return entry[1]

    items: Written = {}
    groups = {
        id: _tree(below, [known_group.groups[id] for known_group in known if id in known_group.groups], prepared)
        for id, below in group.groups.items()
    }
    view = group_json(replace(group, apps={}, pods={}, groups={})) | {
        "apps": [once(app) for app in group.apps.values()],
        "groups": [below.json for below in groups.values()],
        "pods": [once(pod) for pod in group.pods.values()],
    }
    return WrittenGroup(group, msgspec.Raw(_encode(view)), items, groups)


def _written(item: App | Pod) -> tuple[App | Pod, msgspec.Raw]:
    return item, msgspec.Raw(_encode(pod_json(item) if isinstance(item, Pod) else app_json(item)))
