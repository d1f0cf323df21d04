"""Assigns service ports, the cluster-wide ports on which a load balancer accepts connections for an app.

An app asks for any free port by setting the service port to 0. Marathon then picks a port between its flags
`--local_port_min` and `--local_port_max` that no other app uses. Source: docs/ports.md of Marathon 1.5.
"""

from __future__ import annotations

import itertools
from collections.abc import Iterable, Iterator

import msgspec

from mesosctl.shared.marathon_model.app import App, PortDefinition, PortMapping
from mesosctl.shared.marathon_model.errors import ValidationError, Violation
from mesosctl.shared.marathon_model.group import Group, RunSpec, collect_apps, put_all
from mesosctl.shared.marathon_model.ingress import labelled_ports

PORT_RANGE_END = 2**16
_replace = msgspec.structs.replace


def assign_service_ports(old: Group, new: Group, low: int, high: int, restorable: Iterable[RunSpec] = ()) -> Group:
    """Return the new tree of groups, with each service port 0 replaced by a free port from `range(low, high)`.

    An app that exists in the old tree reuses its old ports before it gets new ones. Raise ValidationError if too few
    ports are free.

    `restorable` has the definitions that a rollback may return to. Giving their ports to other apps would prevent that.
    """
    new_apps, old_apps = collect_apps(new), collect_apps(old)
    unassigned = [
        app for id, app in new_apps.items() if app is not old_apps.get(id) and not _has_all_service_ports(app)
    ]
    if not unassigned:
        return new

    used = {port for app in new_apps.values() for port in app.service_ports}
    kept = {app.id: _find_reusable_ports(old_apps.get(app.id), low, high, used) for app in unassigned}
    used.update(port for ports in kept.values() for port in ports)
    # An app's `HAPROXY_` labels can make the load balancer listen on other ports than its service ports.
    used.update(port for app in new_apps.values() for port in labelled_ports(app))
    for earlier in (*restorable, *old_apps.values()):
        if isinstance(earlier, App) and earlier.id in new_apps:
            given_up = _find_reusable_ports(earlier, low, high, used)
            kept.setdefault(earlier.id, []).extend(given_up)
            used.update(given_up)

    free = (port for port in range(low, high) if port not in used)
    return put_all(new, [_fill_service_ports(app, itertools.chain(kept[app.id], free)) for app in unassigned])


def keep_service_ports(old: App, new: App) -> App:
    """Return the new app with each service port 0 replaced by one of the old app's ports.

    If the old app has too few ports, the remaining service ports stay 0.
    """
    if _has_all_service_ports(new):
        return new
    kept = _find_reusable_ports(old, low=1, high=PORT_RANGE_END, used=set(new.service_ports))
    return _fill_service_ports(new, itertools.chain(kept, itertools.repeat(0)))


def _has_all_service_ports(app: App) -> bool:
    """Return whether no service port needs to be assigned to the app.

    With `requirePorts`, the port 0 means any host port, and is not replaced.
    """
    return app.requirePorts or 0 not in app.service_ports


def _find_reusable_ports(before: App | None, low: int, high: int, used: set[int]) -> list[int]:
    """Return the service ports of an app's old definition that are within the range and not in `used`."""
    return [port for port in before.service_ports if low <= port < high and port not in used] if before else []


def _fill_service_ports(app: App, ports: Iterator[int]) -> App:
    """Return the app with each service port 0 replaced by the next of `ports`."""
    if app.network == "host":
        return _replace(app, portDefinitions=tuple(_fill_definition(port, ports) for port in app.portDefinitions or ()))
    assert app.container is not None
    mappings = tuple(_fill_mapping(port, ports) for port in app.container.portMappings or ())
    return _replace(app, container=_replace(app.container, portMappings=mappings))


def _fill_definition(port: PortDefinition, ports: Iterator[int]) -> PortDefinition:
    return port if port.port else _replace(port, port=_take_port(ports))


def _fill_mapping(port: PortMapping, ports: Iterator[int]) -> PortMapping:
    return port if port.servicePort else _replace(port, servicePort=_take_port(ports))


def _take_port(ports: Iterator[int]) -> int:
    port = next(ports, None)
    if port is None:
        raise ValidationError(Violation("/", "no service port is free between --local_port_min and --local_port_max"))
    return port
