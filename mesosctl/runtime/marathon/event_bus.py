"""Marathon's event bus, which delivers events as JSON to the clients of `/v2/events` and to HTTP callbacks.

Each subscriber has its own queue, so a slow subscriber delays nobody. A subscriber that falls too far behind is
disconnected.

An event about a deployment contains the deployment's plan. The plan has two "trees" with all groups, apps and pods: one
from before the change, and one from after it. A subscriber can ask for "light" events, which omit the trees. Encoding
the trees is expensive, so the bus keeps the JSON of the previous plan's trees, and encodes only what has changed.
"""

from __future__ import annotations

import asyncio
import logging
import time
from collections.abc import Callable, Mapping, Sequence
from typing import Any, NamedTuple

import msgspec
from msgspec.structs import replace

from mesosctl.runtime.http.pieces import map_in_turns
from mesosctl.shared.marathon_model import (
    App,
    Group,
    Pod,
    app_json,
    collect_run_specs,
    format_version,
    group_json,
    pod_json,
)

log = logging.getLogger(__name__)
Event = dict[str, Any]

MAX_WAITING_EVENTS = 10_000
"""How many events may be queued for a subscriber before it is disconnected."""
MAX_WAITING_BYTES = 128 * 2**20
"""The same limit in bytes. It is high because the two trees in an event about a deployment each list all apps."""

_TREE_KEYS = ("original", "target")
"""The keys of a deployment's plan that hold the tree of groups before and after the change."""
_encode = msgspec.json.Encoder().encode
EncodedSpecs = dict[int, tuple[App | Pod, msgspec.Raw]]
"""Encoded apps and pods. The key is the `id()` of the Python object, and the value is the object with its JSON."""


class EncodedGroup(NamedTuple):
    """A group with its JSON. `items` holds the group's encoded apps and pods, and `groups` its encoded subgroups."""

    group: Group
    json: msgspec.Raw
    items: EncodedSpecs
    groups: Mapping[str, EncodedGroup]


class Subscription:
    """The queue of events for one subscriber.

    `kinds` are the event types that the subscriber wants. An empty set means all types. With `light`, the trees are
    omitted from deployment plans.

    If the subscriber falls too far behind, the subscription ends and the callback `cut_off` is called. The events that
    are already queued can still be read.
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
        """Queue an event, or end the subscription if its queue is full."""
        if self._closed:
            return
        if self._waiting.qsize() < MAX_WAITING_EVENTS and self._waiting_bytes < MAX_WAITING_BYTES:
            self._waiting.put_nowait((kind, text))
            self._waiting_bytes += len(text)
            return

        log.warning("Disconnecting a slow event subscriber: %d bytes are queued for it", self._waiting_bytes)
        self.close()
        self._cut_off()

    async def next(self) -> tuple[str, bytes] | None:
        """Wait for the next event, and return its type and JSON. Return None once the subscription has ended."""
        event = await self._waiting.get()
        if event is not None:
            _, text = event
            self._waiting_bytes -= len(text)
        return event

    def close(self) -> None:
        if not self._closed:
            self._closed = True
            self._waiting.put_nowait(None)


class Bus:
    """Distributes Marathon's events to the current subscriptions."""

    def __init__(self) -> None:
        self._subscriptions: set[Subscription] = set()
        self._trees: tuple[EncodedGroup, ...] = ()
        """The trees of the plan that was sent last. The next plan usually shares most of their groups and apps."""
        self._prepared: EncodedSpecs = {}
        """The JSON that `encode_tree_in_advance` has computed for the next plan."""

    def publish(self, event: Event) -> None:
        """Send an event to all subscribers that want it.

        The event is encoded at most twice: once in full, and once in the light form.
        """
        kind = event["eventType"]
        json_by_form: dict[bool, bytes] = {}
        for subscription in self._subscriptions:
            if subscription.wants(kind):
                light = subscription.light
                if light not in json_by_form:
                    plan = event.get("plan")
                    content = event | {"plan": self._encode_plan(plan, light)} if plan else event
                    json_by_form[light] = _encode(content)
                subscription.put(kind, json_by_form[light])

    def publish_now(self, kind: str, **fields: Any) -> None:
        """Publish an event of type `kind` with these fields and the current time."""
        self.publish({**fields, "eventType": kind, "timestamp": format_version(time.time())})

    def subscribe(
        self, kinds: frozenset[str], *, light: bool, cut_off: Callable[[], None] = lambda: None
    ) -> Subscription:
        subscription = Subscription(kinds, light, cut_off)
        self._subscriptions.add(subscription)
        return subscription

    async def encode_tree_in_advance(self, root: Group) -> None:
        """Encode the apps and pods of a tree in advance, for the next event whose plan contains that tree.

        Encoding thousands of apps takes a long time. This method lets other tasks run in between, whereas the
        synchronous `publish` would block them.
        """
        specs = tuple(collect_run_specs(root).values())
        encoded_specs = await map_in_turns(_encode_spec, specs)
        self._prepared = {id(spec): encoded for spec, encoded in zip(specs, encoded_specs, strict=True)}

    def unsubscribe(self, subscription: Subscription) -> None:
        self._subscriptions.discard(subscription)

    def close(self) -> None:
        for subscription in self._subscriptions:
            subscription.close()

    def _encode_plan(self, plan: Event, light: bool) -> Event:
        """Return a deployment's plan with its two trees replaced by their JSON, or without them if `light`."""
        if light:
            return {name: value for name, value in plan.items() if name not in _TREE_KEYS}

        trees: tuple[EncodedGroup, ...] = ()
        for name in _TREE_KEYS:
            # Each tree can reuse JSON from the previous plan's trees. The second tree can also reuse JSON from the
            # first.
            trees += (_encode_group(plan[name], trees + self._trees, self._prepared),)
        self._trees, self._prepared = trees, {}
        return plan | {name: tree.json for name, tree in zip(_TREE_KEYS, trees, strict=True)}


def _encode_group(group: Group, earlier_encodings: Sequence[EncodedGroup], prepared: EncodedSpecs) -> EncodedGroup:
    """Encode a group and everything in it, reusing earlier JSON for the objects that have not changed.

    `earlier_encodings` has earlier versions of this group. `prepared` has apps and pods that were encoded in advance.
    Groups, apps and pods are immutable, so an object that was encoded before still has the same JSON.
    """
    for earlier in earlier_encodings:
        if earlier.group is group:
            return earlier

    sources = [known_group.items for known_group in earlier_encodings] + [prepared]
    items: EncodedSpecs = {}

    def encode_or_reuse(item: App | Pod) -> msgspec.Raw:
        """Return the JSON of an app or pod, and add it to `items`."""
        earlier_entry = next((source[id(item)] for source in sources if id(item) in source), None)
        entry = earlier_entry or _encode_spec(item)
        items[id(item)] = entry
        _, item_json = entry
        return item_json

    groups: dict[str, EncodedGroup] = {}
    for group_id, subgroup in group.groups.items():
        known_subgroups = [
            known_group.groups[group_id] for known_group in earlier_encodings if group_id in known_group.groups
        ]
        groups[group_id] = _encode_group(subgroup, known_subgroups, prepared)

    # Convert only the group's own fields, and then add its contents, which are already JSON.
    view = group_json(replace(group, apps={}, pods={}, groups={})) | {
        "apps": [encode_or_reuse(app) for app in group.apps.values()],
        "groups": [subgroup.json for subgroup in groups.values()],
        "pods": [encode_or_reuse(pod) for pod in group.pods.values()],
    }
    return EncodedGroup(group, msgspec.Raw(_encode(view)), items, groups)


def _encode_spec(item: App | Pod) -> tuple[App | Pod, msgspec.Raw]:
    return item, msgspec.Raw(_encode(pod_json(item) if isinstance(item, Pod) else app_json(item)))
