"""Which task has which server slot of a backend, and the commands of HAProxy's runtime API that change it."""

from __future__ import annotations

from collections.abc import Collection, Sequence

from mesosctl.runtime.balancing.backends import ProxyBackend, ServerSlot
from mesosctl.shared.marathon_model.ingress import IngressRoute

_FEWEST_SLOTS, _MOST_SPARE_SLOTS = 8, 256


def assign_slots(route: IngressRoute, present: Sequence[ServerSlot]) -> tuple[ServerSlot, ...]:
    """Tasks keep their slots. There are enough for a rolling upgrade, which then needs no reload."""
    addresses = {(upstream.host, upstream.port) for upstream in route.upstreams}
    size = len(present) or _FEWEST_SLOTS
    while size < max(len(addresses), min(2 * route.instances, _MOST_SPARE_SLOTS)):
        size *= 2
    if size == len(present) and addresses == set(filter(None, present)):
        return tuple(present)
    new = iter(sorted(addresses.difference(present)))
    widened = (*present, *[None] * (size - len(present)))
    return tuple(slot if slot in addresses else next(new, None) for slot in widened)


def slot_commands(old: ProxyBackend | None, new: ProxyBackend) -> list[str]:
    """Additions come first, so that a backend is not empty in between."""
    if old is None or old.slots == new.slots:
        return []
    additions, removals = [], []
    for number, (before, after) in enumerate(zip(old.slots, new.slots, strict=False)):
        server = f"set server {new.name}/s{number}"
        if after and after != before:
            additions += [f"{server} addr {after[0]} port {after[1]}", f"{server} state ready", f"{server} health up"]
        elif before and not after:
            removals.append(f"{server} state maint")
    return additions + removals


def failed_slots(backend: ProxyBackend, failed_servers: Collection[tuple[str, str]]) -> set[tuple[str, int]]:
    """The addresses of a backend's tasks that HAProxy has taken out. See `Haproxy.failed_servers`."""
    name = backend.name
    return {slot for number, slot in enumerate(backend.slots) if slot and (name, f"s{number}") in failed_servers}
