"""Assigns an app's tasks to the server slots of an HAProxy backend, and builds the commands that update the slots.

A backend is configured with more `server` lines (slots `s0`, `s1`, …) than the app has tasks. When tasks come and go,
HAProxy's runtime API can then fill and empty the slots without a reload.
"""

from __future__ import annotations

from collections.abc import Collection, Sequence

from mesosctl.runtime.balancing.backends import ProxyBackend, ServerSlot
from mesosctl.shared.marathon_model.ingress import IngressRoute

_FEWEST_SLOTS = 8
_MOST_SPARE_SLOTS = 256
"""The number of slots up to which a backend gets spare slots for future tasks.

A backend with more tasks than this gets only enough slots for its current tasks.
"""


def assign_slots(route: IngressRoute, old_slots: Sequence[ServerSlot]) -> tuple[ServerSlot, ...]:
    """Return a backend's new slots, given its `old_slots` and the current tasks of its route.

    A route is one port of an app, and the route's upstreams are the app's tasks. A slot holds a task's (host, port), or
    None if the slot is free. A task keeps its slot, and new tasks take free slots.

    The number of slots never shrinks. It is doubled until there is room for twice the app's instances, so that a
    rolling upgrade needs no reload. `_MOST_SPARE_SLOTS` limits this extra room.
    """
    addresses = {(upstream.host, upstream.port) for upstream in route.upstreams}
    needed_size = max(len(addresses), min(2 * route.instances, _MOST_SPARE_SLOTS))
    size = len(old_slots) or _FEWEST_SLOTS
    while size < needed_size:
        size *= 2
    if size == len(old_slots) and addresses == set(filter(None, old_slots)):
        return tuple(old_slots)

    # Go through the old and the added slots. A slot stays unchanged if its task still exists. Any other slot gets the
    # next new address, or becomes free when no new address is left.
    new_addresses = iter(sorted(addresses.difference(old_slots)))
    added_slots = [None] * (size - len(old_slots))
    return tuple(slot if slot in addresses else next(new_addresses, None) for slot in (*old_slots, *added_slots))


def build_slot_commands(old: ProxyBackend | None, new: ProxyBackend) -> list[str]:
    """Return the runtime API commands that change a backend's slots from `old.slots` to `new.slots`.

    Additions come before removals, so that the backend is not empty in between.
    """
    if old is None or old.slots == new.slots:
        return []

    additions, removals = [], []
    for number, (before, after) in enumerate(zip(old.slots, new.slots, strict=False)):
        server = f"set server {new.name}/s{number}"
        if after and after != before:
            host, port = after
            additions += [f"{server} addr {host} port {port}", f"{server} state ready", f"{server} health up"]
        elif before and not after:
            removals.append(f"{server} state maint")
    return additions + removals


def find_down_addresses(backend: ProxyBackend, failed_servers: Collection[tuple[str, str]]) -> set[tuple[str, int]]:
    """Return the addresses of a backend's tasks that HAProxy has marked as down.

    `failed_servers` are pairs of backend name and server name, from `Haproxy.list_down_servers`.
    """
    name = backend.name
    return {slot for number, slot in enumerate(backend.slots) if slot and (name, f"s{number}") in failed_servers}
