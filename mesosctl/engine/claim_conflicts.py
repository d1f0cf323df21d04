"""Checks whether another program on a host already uses the files, directories or ports that mesosctl needs.

Most claims need no check. The host keeps a record of the paths that already belong to mesosctl, and a free port cannot
conflict. The remaining claims are inspected on the host, by the shell functions in `facts/claim_conflicts.sh`.

This module only adds the occupants to the host's `Facts`. A later safety check refuses to change a host that has
occupants.
"""

import hashlib
import re
import shlex
from collections.abc import Iterator
from dataclasses import replace
from typing import NamedTuple

from mesosctl.engine.host_program import Execute
from mesosctl.engine.scripts import render_script, run_query
from mesosctl.facts import Facts, site_listeners
from mesosctl.facts.answer import PrintedValues
from mesosctl.facts.ownership import ForeignDirectory, ForeignFile, ForeignListener, Occupant
from mesosctl.model import Cluster, Host
from mesosctl.resources.program import format_entries
from mesosctl.resources.shell_syntax import without_comments
from mesosctl.resources.types import Directory
from mesosctl.tasks.firewall.site_services import list_ranges_with_rules
from mesosctl.tasks.safety_checks.claims import Claims, list_bootstrap_claims, list_unit_paths


class PortHolder(NamedTuple):
    """A process that listens on a port."""

    unit: str
    """Its systemd unit, or `-` if that is unknown."""
    program: str
    """The cluster service that the process's command line looks like, such as `zookeeper`, or `-` if there is none."""
    place: str
    """Where the process runs: `host` or `container`."""
    name: str
    """The name of the process, from /proc/PID/comm."""


def add_occupants(cluster: Cluster, host: Host, facts: Facts, execute: Execute) -> Facts:
    """Return the host's facts, with the occupants of everything that `bootstrap` would use. Raises TransportError."""
    facts = add_site_listeners(cluster, host, facts, execute)
    return inspect_claims(list_bootstrap_claims(cluster, host, facts), host.name, facts, execute)


def add_site_listeners(cluster: Cluster, host: Host, facts: Facts, execute: Execute) -> Facts:
    """Return the host's facts with the site's services at the task ports, if any rules apply to those ports."""
    ranges = list_ranges_with_rules(cluster, host, facts)
    if not ranges:
        return facts

    variables = {
        "port_filter": " or ".join(f"( sport >= :{part.start} and sport <= :{part[-1]} )" for part in ranges),
        "cgroups_root": cluster.agent(host).flags.get("cgroups_root", "mesos").strip("/"),
        "docker_client": facts.docker_engine.client if facts.docker_engine.version else "",
    }
    script = without_comments(render_script("facts/site_listeners.sh", variables))
    listeners = site_listeners.read(run_query([script], host.name, execute, PrintedValues))
    return replace(facts, firewall=replace(facts.firewall, site_listeners=listeners))


def inspect_claims(claims: Claims, host: str, facts: Facts, execute: Execute) -> Facts:
    """Inspect these claims on the host, and return the host's facts with the occupants that were found.

    A port may be in use by a service that mesosctl itself has installed. That service is not an occupant, and its port
    is added to `facts.ownership.own_ports`. `execute` runs a shell program on the host.
    """
    calls = [f"{shlex.join(call)}\n" for call in _list_inspection_calls(claims, facts)]
    if not calls:
        return replace(facts, occupants=())

    # The shell program defines the inspection functions, and loads the host's record of mesosctl's paths with
    # `open_state`. Then it calls the functions, which print their results as `KEY VALUE` lines.
    claimed_directories = " ".join(directory.path for directory in claims.directories)
    functions = without_comments(render_script("facts/claim_conflicts.sh", {"managed": claimed_directories}))
    answer = run_query([functions, "open_state\n", *calls], host, execute, PrintedValues)

    # The program prints a path under the key "marked" if the file has mesosctl's header comment. Such a file belongs to
    # mesosctl even if the host's record lacks the path.
    own_paths = facts.ownership.paths.union(answer.all("marked"))
    # A service counts as installed by mesosctl if its unit or init script belongs to mesosctl. `list_unit_paths`
    # returns all paths at which a service's unit or init script could be.
    installed_services = {service for service in claims.units if own_paths.intersection(list_unit_paths(service))}

    holders = _parse_port_holders(answer)
    own_ports = {
        port.number
        for port in claims.ports
        if any(_is_ours(holder, port.program, installed_services, facts) for holder in holders.get(port.number, ()))
    }
    foreign_holders = {port: port_holders for port, port_holders in holders.items() if port not in own_ports}

    occupants: tuple[Occupant, ...] = (
        *_find_foreign_listeners(claims, foreign_holders),
        *_find_foreign_files(claims, installed_services, answer),
        *_find_foreign_directories(claims, answer),
    )
    ownership = replace(facts.ownership, own_ports=facts.ownership.own_ports | own_ports)
    return replace(facts, ownership=ownership, occupants=occupants)


def _list_inspection_calls(claims: Claims, facts: Facts) -> Iterator[tuple[str, ...]]:
    """Yield a call of a shell function for each claim that must be inspected. Each call is a tuple of words.

    A file or directory must be inspected unless it is recorded as mesosctl's. A port must be inspected if it is in use.
    """
    recorded = facts.ownership.paths
    paths = [file.path for file in claims.files]
    # Unless mesosctl has already written a service's unit, look for any other unit or init script with the same name.
    for service, unit in claims.units.items():
        if unit not in recorded:
            paths += list_unit_paths(service)
    yield from (("inspect_file", path) for path in dict.fromkeys(paths) if path not in recorded)

    # The last argument lets the shell function search configuration files for the path. A directory that is found in
    # those files is not reported.
    for directory in claims.directories:
        if directory.path not in recorded:
            yield (
                "inspect_directory",
                directory.path,
                format_entries(directory.entries),
                _make_path_pattern(directory.path),
            )

    yield from (
        ("inspect_port", str(port.number)) for port in claims.ports if port.number in facts.ownership.busy_ports
    )


def _make_path_pattern(path: str) -> str:
    """Return an extended regular expression that finds `path` in a configuration file, but not inside a longer path."""
    escaped = re.sub(r"[.+]", r"[\g<0>]", path)
    return f"(^|[^A-Za-z0-9_./-]){escaped}([^A-Za-z0-9_./-]|$)"


def _find_foreign_files(claims: Claims, installed: set[str], answer: PrintedValues) -> Iterator[ForeignFile]:
    """Return the existing foreign files that mesosctl would replace or override.

    `installed` has the services that mesosctl has already installed on the host. A file that already has exactly the
    right content does not count, because it would not be replaced.
    """
    # For each existing file, the host has printed the path and then the SHA-256 digest of the content.
    digests = {path: text.split()[0] for path, text in answer.pairs("file")}

    # If mesosctl has not installed a service yet, its new unit would override any existing unit with the same name.
    service_by_path = {path: name for name in claims.units if name not in installed for path in list_unit_paths(name)}
    for file in claims.files:
        # `notify` lists the services that restart when the file changes. The conflict is reported for the first of
        # these services.
        service_by_path[file.path] = file.notify[0]
        if digests.get(file.path) == hashlib.sha256(file.content.encode()).hexdigest():
            del service_by_path[file.path]

    return (ForeignFile(service=service_by_path[path], path=path) for path in digests if path in service_by_path)


def _find_foreign_directories(claims: Claims, answer: PrintedValues) -> Iterator[ForeignDirectory]:
    """Yield the claimed directories that already have content, and that do not belong to mesosctl."""
    status_by_path = dict(answer.pairs("directory"))
    file_paths = {file.path for file in claims.files}

    def list_entries(kind: str, path: str) -> tuple[str, ...]:
        """Return the names that the host has printed for a directory under the key `kind`.

        The host separates the names with slashes. Claimed files are left out, because they are checked separately.
        """
        listed = dict(answer.pairs(kind))[path].split("/")
        return tuple(name for name in listed if name and f"{path}/{name}" not in file_paths)

    for directory in claims.directories:
        if directory.path not in status_by_path:
            continue

        data, others = list_entries("own_names", directory.path), list_entries("other_names", directory.path)
        if data or others:
            yield ForeignDirectory(
                service=directory.service,
                path=directory.path,
                key=directory.key,
                data=data,
                others=others,
                is_writable=_is_writable(directory, status_by_path[directory.path]),
            )


def _is_writable(directory: Directory, status: str) -> bool:
    """Return whether the user who should own the claimed directory could write to the directory as it is now.

    `status` has the existing directory's mode, owner and group, as in `drwxr-xr-x root root`.
    """
    mode, owner, group = status.split(" ", 2)
    group_may_write, everyone_may_write = mode[5] == "w", mode[8] == "w"
    return directory.owner in ("root", owner) or everyone_may_write or (group_may_write and group == directory.group)


def _parse_port_holders(answer: PrintedValues) -> dict[int, list[PortHolder]]:
    holders: dict[int, list[PortHolder]] = {}
    for port, text in answer.pairs("holder"):
        # The last field, the process name, may be missing.
        fields = [*text.split(" ", 3), ""][:4]
        holders.setdefault(int(port), []).append(PortHolder(*fields))
    return holders


def _is_ours(holder: PortHolder, service: str, installed: set[str], facts: Facts) -> bool:
    """Return whether the process that listens on the port of `service` belongs to mesosctl's installation.

    `installed` has the services whose units mesosctl has written on this host.
    """
    unit = holder.unit.removesuffix(".service")
    # The unit has the name of a Mesos OS package that mesosctl has installed. Such a package starts its own unit during
    # the installation, and mesosctl will disable that unit.
    if unit in facts.mesos.own_packages:
        return True
    if holder.program in installed and (facts.init != "systemd" or unit == holder.program):
        # The holder is one of mesosctl's services. It may be a different service than `service`, if the operator has
        # reassigned the ports in the inventory. This run will then move the holder to its new port, so there is no
        # conflict.
        return True
    in_own_container = holder.place == "container" and holder.program == service and service in facts.running
    return service in installed and (unit in (service, f"{service}-haproxy") or in_own_container)


def _find_foreign_listeners(claims: Claims, holders: dict[int, list[PortHolder]]) -> Iterator[ForeignListener]:
    """Yield an occupant for each claimed port in `holders`. Only the port's first holder is reported.

    An occupant's `key` is the inventory setting for the port. `is_replaceable` means that the holder is another
    installation of the same service, and does not run in a container.
    """
    for port in claims.ports:
        for holder in holders.get(port.number, [])[:1]:
            yield ForeignListener(
                service=port.program,
                port=port.number,
                key=".".join(map(str, port.path)),
                holder=holder.name if holder.unit == "-" else f"{holder.name} of {holder.unit}",
                is_replaceable=holder.program == port.program and holder.place == "host",
            )
