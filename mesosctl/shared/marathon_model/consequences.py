"""Works out the effects of changing an app or a pod, so that a dry run can show them to the user.

The effects concern instances, URLs, service ports, DNS names, VIPs (virtual service addresses) and persistent volumes.
"""

from __future__ import annotations

from collections.abc import Callable, Iterable, Iterator
from typing import NamedTuple

from mesosctl.shared.marathon_model.answers.release import PATIENCE
from mesosctl.shared.marathon_model.answers.verdict import Action, Consequences, GainedAndLost, VolumeChange
from mesosctl.shared.marathon_model.app import App
from mesosctl.shared.marathon_model.declared_times import compute_start_seconds
from mesosctl.shared.marathon_model.group import RunSpec
from mesosctl.shared.marathon_model.ingress import INTERNAL, IngressFacts, IngressRoute, has_labels
from mesosctl.shared.marathon_model.names import DOMAIN, VIP_DOMAIN, list_valid_vips, names_of, ports_of
from mesosctl.shared.marathon_model.succession import find_own_routing, list_routes, match_ports, pair_routes
from mesosctl.shared.marathon_model.versions import same_config
from mesosctl.shared.marathon_model.volume_changes import defined_sizes, shown_names


class ClusterServices(NamedTuple):
    """The features that a cluster has for making its apps reachable."""

    ingress: IngressFacts | None = None
    """The ingress's settings, or None if the cluster has no ingress."""
    has_names: bool = False
    """Whether the cluster has DNS names and VIPs for its apps."""
    apache_mesos: bool = False
    """Whether the agents run Apache Mesos or its fork Clusterd, instead of mesosctl's own Mesos."""


def compute_consequences(
    before: RunSpec | None, after: RunSpec | None, services: ClusterServices, *, is_restarted: bool = False
) -> Consequences:
    """Return the effects of changing a definition from `before` to `after`, including what is gained and lost.

    `before` is None if the app or pod is created, and `after` is None if it is removed. `is_restarted` says that the
    instances are replaced even if the definition stays the same.
    """
    spec = after or before
    assert spec is not None

    def compare(list_items: Callable[[RunSpec], Iterable[str]]) -> GainedAndLost:
        """Return the gained items, which only `after` has, and the lost items, which only `before` has.

        `list_items` lists the items of one definition.
        """
        old_items = dict.fromkeys(list_items(before) if before else ())
        new_items = dict.fromkeys(list_items(after) if after else ())
        gained = tuple(item for item in new_items if item not in old_items)
        lost = tuple(item for item in old_items if item not in new_items)
        return GainedAndLost(gained, lost)

    action = classify_change(before, after, is_restarted=is_restarted)
    instances_before = before.instances if before else 0
    instances_after = after.instances if after else 0
    starts_version = instances_after > 0 and action in ("create", "replace", "restart")
    ingress = services.ingress
    return Consequences(
        id=spec.id,
        kind="app" if isinstance(spec, App) else "pod",
        action=action,
        instances_before=instances_before,
        instances_after=instances_after,
        restarts=min(instances_before, instances_after) if action in ("replace", "restart") else 0,
        urls=compare(lambda definition: _list_urls(definition, ingress)) if ingress else GainedAndLost(),
        ports=compare(lambda definition: _list_service_ports(definition, ingress)) if ingress else GainedAndLost(),
        names=compare(_list_dns_names) if services.has_names else GainedAndLost(),
        vips=compare(_list_vips) if services.has_names else GainedAndLost(),
        volumes=compare(defined_sizes),
        changed_volumes=tuple(_find_changed_volumes(before, after)) if before and after else (),
        notes=tuple(_list_notes(before, spec, ingress)) if starts_version else (),
    )


def _list_notes(before: RunSpec | None, after: RunSpec, ingress: IngressFacts | None) -> Iterator[str]:
    """Yield what the user should know before the instances of `after` start."""
    is_routed = ingress and isinstance(after, App) and has_labels(after) and any(_list_served_routes(after, ingress))
    if is_routed and not after.has_health_checks:
        yield "it has no health check, so wrong answers such as 500, or a later hang, go unnoticed"
    if not (before and before.instances):
        return

    if before.resident and after.has_health_checks:
        seconds = compute_start_seconds(after) + PATIENCE
        yield f"with its volume, a failing check can keep an instance down for about {seconds:g} s before a rollback"
    if is_routed and isinstance(before, App) and isinstance(after, App) and find_own_routing(before, after):
        yield "the routes change once the new version works, and a URL that another app takes over once that app works"
    if ingress:
        yield from _describe_new_restrictions(before, after)
        yield from describe_lifted_restrictions(before, after)
        yield from _describe_moved_service_ports(before, after)

    old_names = {port.name for port in ports_of(before)}
    for old, new, heirs in zip(ports_of(before), ports_of(after), match_ports(before, after), strict=False):
        if old.name and new.name and new.name not in old_names and not heirs:
            yield f"the port {new.name} replaces {old.name}, and counts as a new port that need not open"


def _describe_new_restrictions(before: RunSpec, after: RunSpec) -> Iterator[str]:
    """Yield a note for each restriction that the old instances get too, before the new version has proved itself."""
    for old, new in pair_routes(before, after):
        name = _format_route(old)
        if new.auth and new.auth != old.auth:
            effect = "replaces the old one" if old.auth else "is required"
            yield f"the new password for {name} {effect} at once; a rollback undoes that"
        if new.networks and set(new.networks) != set(old.networks):
            yield f"the new list of allowed networks for {name} applies at once; a rollback undoes that"
        if _is_internal(new) and not _is_internal(old):
            yield f"{name} becomes internal at once; a rollback undoes that"


def describe_lifted_restrictions(before: RunSpec, after: RunSpec) -> Iterator[str]:
    """Yield a note for each restriction of a route that `before` has and `after` lacks."""
    for old, new in pair_routes(before, after):
        name = _format_route(new)
        if old.auth and not new.auth:
            yield f"{name} becomes reachable without a password"
        if old.networks and not new.networks:
            yield f"{name} loses its list of allowed networks"
        if _is_internal(old) and not _is_internal(new):
            yield f"{name} stops being internal, and joins the group {', '.join(new.groups)}"


def _describe_moved_service_ports(before: RunSpec, after: RunSpec) -> Iterator[str]:
    """Yield a note for each named port whose service port goes to another port, as when ports are reordered."""
    old_ports, new_ports = (
        {ports_of(spec)[route.index].name or route.index: route.port for route in list_routes(spec) if route.port}
        for spec in (before, after)
    )
    for name, number in old_ports.items():
        has_changed = isinstance(name, str) and new_ports.get(name, number) != number
        if has_changed and number in new_ports.values():
            yield f"the service port of {name} changes from {number} to {new_ports[name]}; to keep it, set its number"


def _is_internal(route: IngressRoute) -> bool:
    return set(route.groups) <= {INTERNAL}


def _format_route(route: IngressRoute) -> str:
    return route.hosts[0] + "".join(route.paths[:1]) if route.hosts else f"the port with index {route.index}"


def classify_change(before: RunSpec | None, after: RunSpec | None, *, is_restarted: bool = False) -> Action:
    """Return the kind of change between two definitions. None stands for an app or a pod that does not exist."""
    if before is None:
        return "create"
    if after is None:
        return "destroy"
    if not same_config(before, after):
        return "replace"
    if is_restarted:
        return "restart"
    return "none" if before.instances == after.instances else "scale"


def _list_served_routes(spec: RunSpec, ingress: IngressFacts) -> Iterator[IngressRoute]:
    """Return the routes of an app that the ingress would really serve. A pod has no routes."""
    return filter(ingress.serves, list_routes(spec))


def _list_urls(spec: RunSpec, ingress: IngressFacts) -> Iterator[str]:
    for route in _list_served_routes(spec, ingress):
        is_public = ingress.is_public(route)
        yield from (url if is_public else f"{url} (internal networks only)" for url in ingress.urls(route))


def _list_service_ports(spec: RunSpec, ingress: IngressFacts) -> Iterator[str]:
    return (
        str(route.port)
        for route in _list_served_routes(spec, ingress)
        if route.port and ingress.allows_service_port(route.port)
    )


def _list_dns_names(spec: RunSpec) -> Iterator[str]:
    return (f"{name}.{DOMAIN}" for name in names_of(spec))


def _list_vips(spec: RunSpec) -> Iterator[str]:
    return (f"{vip.name}.{VIP_DOMAIN}:{vip.port}" for vip in list_valid_vips(spec))


def _find_changed_volumes(before: RunSpec, after: RunSpec) -> Iterator[VolumeChange]:
    """Yield the persistent volumes that exist before and after the change, and that grow or get another path."""
    # Each of these dicts is keyed by the name under which a volume is stored.
    old_paths = shown_names(before)
    old_sizes = defined_sizes(before)
    new_paths = shown_names(after)

    for name, size in defined_sizes(after).items():
        if name in old_sizes and (size > old_sizes[name] or new_paths[name] != old_paths[name]):
            yield VolumeChange(
                path_before=old_paths[name], path=new_paths[name], size_before=old_sizes[name], size=size
            )
