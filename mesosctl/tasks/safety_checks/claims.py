"""The places that a run takes on a host: the units, configuration files, directories and ports of its services.

They follow from the run's resources, so a new component is covered without a line here. A service is ours if the run
writes its unit, and a file is its configuration if a change restarts it. Files that are shared by design, such as
/etc/hosts or the settings of Docker, restart none of our services.
"""

from __future__ import annotations

from collections.abc import Iterable, Mapping
from dataclasses import replace

from mesosctl.facts import Facts
from mesosctl.model import Cluster, Host
from mesosctl.resources.types import Directory, File, Resource, Service
from mesosctl.support.frozen import frozen
from mesosctl.tasks import STAGES, ports, resources_of
from mesosctl.tasks.ports import Port

UNIT_FOLDERS = (
    "/etc/systemd/system",
    "/run/systemd/system",
    "/usr/local/lib/systemd/system",
    "/usr/lib/systemd/system",
)
_FIRST_STAGE = "configure"
"""The stages before it bring software and settings of the whole host."""


@frozen(kw_only=True)
class Claims:
    """The places that a run takes on one host."""

    units: Mapping[str, str]
    """The path of each service's unit or init script."""
    files: tuple[File, ...]
    """Units and configuration. Each notifies only our services."""
    directories: tuple[Directory, ...]
    """One for each path, with the entries of all services that write there."""
    ports: tuple[Port, ...]


def of(cluster: Cluster, host: Host, facts: Facts) -> Claims:
    """The places that `bootstrap` takes on a host."""
    stages = STAGES[[stage.name for stage in STAGES].index(_FIRST_STAGE) :]
    resources = [resource for stage in stages for resource in resources_of(stage, cluster, host, facts)]
    return in_resources(resources, ports.listening(cluster, host))


def in_resources(resources: list[Resource], listening: Iterable[Port]) -> Claims:
    files = {resource.path: resource for resource in resources if isinstance(resource, File)}
    services = [resource.name for resource in resources if isinstance(resource, Service)]
    units = {service: path for service in services for path in unit_paths(service) if path in files}
    directories: dict[str, Directory] = {}
    for resource in resources:
        if isinstance(resource, Directory) and resource.service:
            first = directories.get(resource.path, resource)
            directories[resource.path] = replace(first, entries=tuple(dict.fromkeys(first.entries + resource.entries)))
    readers = {path: tuple(name for name in file.notify if name in units) for path, file in files.items()}
    return Claims(
        units=units,
        files=tuple(replace(file, notify=readers[path]) for path, file in files.items() if readers[path]),
        directories=tuple(directories.values()),
        ports=tuple(port for port in listening if port.program in units),
    )


def unit_paths(service: str) -> tuple[str, ...]:
    """All places where a service of that name can be defined. Our definition hides the others."""
    return (*(f"{folder}/{service}.service" for folder in UNIT_FOLDERS), f"/etc/init.d/{service}")
