"""Lists what a run would claim on a host: the units, configuration files, directories and ports of its services.

The safety check `ownership` refuses a host if any of these things already belongs to another program.

The claims are derived from the run's resources. So adding a service to mesosctl needs no change here. A service counts
as mesosctl's if the run writes its unit. A file counts as that service's configuration if a change of the file restarts
the service. Files that are shared by design, such as /etc/hosts or Docker's settings, restart none of these services,
and so are not claimed.
"""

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
"""The first stage that makes claims. The earlier stages install software and change settings of the whole host."""


@frozen(kw_only=True)
class Claims:
    """The units, files, directories and ports that a run would use on one host."""

    units: Mapping[str, str]
    """The path of each service's unit or init script, by the service's name."""
    files: tuple[File, ...]
    """The unit files and configuration files.

    A file's `notify` lists the services that restart when the file changes. Here it lists only the services in `units`.
    """
    directories: tuple[Directory, ...]
    """The directories in which the services keep their data or logs, with each path listed once.

    A directory's `entries` are patterns for the names that the services create there.
    """
    ports: tuple[Port, ...]


def list_bootstrap_claims(cluster: Cluster, host: Host, facts: Facts) -> Claims:
    """Return what `bootstrap` would claim on a host."""
    first_index = [stage.name for stage in STAGES].index(_FIRST_STAGE)
    stages = STAGES[first_index:]
    resources = [resource for stage in stages for resource in resources_of(stage, cluster, host, facts)]
    return collect_claims(resources, ports.list_listening_ports(cluster, host))


def collect_claims(resources: list[Resource], listening: Iterable[Port]) -> Claims:
    """Return the claims that follow from these resources. `listening` has the ports of the host's programs."""
    files = {resource.path: resource for resource in resources if isinstance(resource, File)}
    services = [resource.name for resource in resources if isinstance(resource, Service)]
    units = {service: path for service in services for path in list_unit_paths(service) if path in files}

    # Merge the directories that have the same path.
    directories: dict[str, Directory] = {}
    for resource in resources:
        if isinstance(resource, Directory) and resource.service:
            first = directories.get(resource.path, resource)
            directories[resource.path] = replace(first, entries=tuple(dict.fromkeys(first.entries + resource.entries)))

    # For each file, the services of mesosctl that restart when the file changes.
    readers = {path: tuple(name for name in file.notify if name in units) for path, file in files.items()}
    return Claims(
        units=units,
        files=tuple(replace(file, notify=readers[path]) for path, file in files.items() if readers[path]),
        directories=tuple(directories.values()),
        ports=tuple(port for port in listening if port.program in units),
    )


def list_unit_paths(service: str) -> tuple[str, ...]:
    """Return every path that could define a service with this name.

    Another program's unit at any of these paths is a conflict, because mesosctl's unit would override that unit.
    """
    return (*(f"{folder}/{service}.service" for folder in UNIT_FOLDERS), f"/etc/init.d/{service}")
