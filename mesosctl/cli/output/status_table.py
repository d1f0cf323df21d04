"""Prints the text output of `mesosctl status`.

The output has three parts: a table of each host's services, the problems that were found on hosts, and a summary of the
whole cluster. The summary has a line for each component, such as ZooKeeper or the Mesos masters. A cluster is called
"green" if everything is healthy.
"""

import textwrap
from collections.abc import Collection, Iterable, Iterator, Sequence
from itertools import zip_longest
from typing import NamedTuple

import click

from mesosctl.cli.layout import choose_columns, format_hidden_columns
from mesosctl.cli.output import versions, web_uis
from mesosctl.cli.output.failures import format_differences, group_failures
from mesosctl.cli.output.health_lines import format_expiry_notices, format_troubled_apps
from mesosctl.cli.screen import echo, wrap_text
from mesosctl.inspection.doctor import work_causes
from mesosctl.inspection.status import control_machine
from mesosctl.inspection.status.status import ClusterStatus
from mesosctl.model import Cluster, Role
from mesosctl.problems import Problem, merge_problems
from mesosctl.shared.durations import format_duration
from mesosctl.support.text import host_list, host_ranges, list_some, plural
from mesosctl.tasks.components import COMPONENTS, find_open_ports
from mesosctl.tasks.status import Description, HostStatus, RoleState, ServiceState
from mesosctl.tasks.zookeeper.component import ZooKeeperMember

COLOURS = {"good": "green", "warning": "yellow", "bad": "red"}
_HEADINGS = ("HOST", "SERVICE", "STATE", "ENABLED", "SINCE", "MODE", "CLIENTS", "")
_HOST_COLUMN_WIDTH = 32
_HOST_LIST_WIDTH = 60
CAUSES_SHOWN_AS_DOWN = ("unreachable", "refused", "timeout", "connection-lost")
"""If a query of a host fails with one of these causes, the host is shown as down.

After any other failure, such as a missing password, the host may be perfectly well. It is then shown as unknown.
"""


def show_status(cluster: Cluster, status: ClusterStatus, *, verbose: bool = False) -> None:
    """Print the status of the cluster. With `verbose`, each host is printed by itself even if others resemble it.

    The local inventory file may be so out of date that the status would mislead, for example if it lists the wrong
    hosts. In that case, print only a warning about the inventory.
    """
    if control_machine.makes_status_misleading(status.out_of_date):
        _print_lines([*_format_out_of_date(status), f"status {cluster.name}: unknown"])
        return

    _print_lines(_format_service_table(status.hosts, verbose=verbose))
    _print_lines(_format_host_problems(status.hosts, verbose=verbose))
    _print_lines(_format_summary(cluster, status))
    _print_lines(web_uis.format_tunnel_commands(cluster, status))
    _print_lines(_format_out_of_date(status) if status.out_of_date else web_uis.format_login_hints(cluster))
    _print_lines(_format_conclusion(cluster, status))


def show_started_cluster(cluster: Cluster, status: ClusterStatus, *, verbose: bool) -> None:
    """Print the end of `start-cluster`: a short status and the next steps, or the whole status if anything is wrong."""
    if not status.is_working or status.out_of_date:
        show_status(cluster, status, verbose=verbose)
        return

    if verbose:
        _print_lines(_format_service_table(status.hosts, verbose=verbose))
    _print_lines(_format_host_problems(status.hosts, verbose=verbose))
    _print_lines(_format_summary(cluster, status))
    _print_lines(_format_conclusion(cluster, status))
    _print_lines(web_uis.format_next_steps(cluster, status))


def show_partly_started_cluster(cluster: Cluster, status: ClusterStatus, failed_hosts: Collection[str]) -> None:
    """Print whether the cluster works although `start-cluster` has failed on some hosts, and its web UIs."""
    if control_machine.makes_status_misleading(status.out_of_date):
        _print_lines(_format_out_of_date(status))
        return

    _print_lines(_format_summary(cluster, status))
    _print_lines(web_uis.format_addresses(cluster, status))

    names = host_list(failed_hosts, _HOST_LIST_WIDTH)
    if status.can_run_tasks:
        result = click.style(f"The cluster works, despite the failure on {names}.", fg="yellow", bold=True)
    else:
        result = click.style("The cluster does not work, as far as the reachable hosts can tell.", fg="red", bold=True)
    _print_lines(["", result, "Next: fix the failure above, and run `mesosctl start-cluster` again"])


def _print_lines(lines: Iterable[str]) -> None:
    for line in lines:
        echo(line if line.startswith(web_uis.COMMAND_PREFIX) else wrap_text(line))


def list_unprotected_ports(cluster: Cluster) -> list[int]:
    """Return the ports through which the cluster can be changed without a password."""
    return [port.number for ports in find_open_ports(cluster).values() for port in ports]


class _RowKey(NamedTuple):
    """What the hosts in one row of the table have in common."""

    service: str
    state: str
    enabled: bool
    mode: RoleState | None
    restarts: int

    @property
    def is_ordinary(self) -> bool:
        return self.state == "active" and self.enabled and not self.restarts and (self.mode is None or self.mode.works)


def _format_service_table(hosts: tuple[HostStatus, ...], *, verbose: bool) -> Iterator[str]:
    """Yield the lines of the table. Unless `verbose`, the hosts on which a service has the same state share a row."""
    batches = [(host,) for host in hosts] if verbose else [hosts]
    rows = [_HEADINGS, *(row for batch in batches for row in _list_rows(batch))]

    # Widths are computed without the colour codes. The last cell of a row is a remark, which has no column.
    columns = zip_longest(*(row[:-1] for row in rows), fillvalue="")
    widths = [max(len(click.unstyle(cell)) for cell in column) + 2 for column in columns]
    visible = choose_columns(_HEADINGS[:-1], widths, optional=("CLIENTS", "SINCE", "ENABLED"))

    for *cells, remark in rows:
        padded = [cell + " " * (width - len(click.unstyle(cell))) for cell, width in zip(cells, widths, strict=False)]
        yield ("".join(padded[column] for column in visible if column < len(padded)) + remark).rstrip()
    yield from format_hidden_columns(_HEADINGS[:-1], visible)


def _list_rows(hosts: Sequence[HostStatus]) -> Iterator[tuple[str, ...]]:
    """Yield the rows of the services, then those of the hosts that have no service or could not be queried."""
    for component in COMPONENTS:
        groups: dict[_RowKey, list[tuple[HostStatus, ServiceState]]] = {}
        for host in hosts:
            standing = host.standings.get(component.role)
            mode = standing.state if standing else None
            for service in host.services:
                if service.name == component.service:
                    key = _RowKey(service.name, service.state, service.enabled, mode, service.restarts)
                    groups.setdefault(key, []).append((host, service))
        for key, members in groups.items():
            yield from _format_group(key, members, component.role)

    if without_services := [host.host for host in hosts if not host.services and not host.failure]:
        yield host_list(without_services, _HOST_COLUMN_WIDTH), "-", "up"
    for host in hosts:
        if host.failure:
            is_down = host.failure.cause in CAUSES_SHOWN_AS_DOWN
            state = click.style("down", fg="red") if is_down else click.style("unknown", fg="yellow")
            yield host.host, "", f"{state}: {host.failure.cause}"


def _format_group(
    key: _RowKey, members: Sequence[tuple[HostStatus, ServiceState]], role: Role
) -> Iterator[tuple[str, ...]]:
    """Yield the row of equal hosts, with their shortest uptime and all their clients.

    Only a list of ordinary hosts is shortened. Any other list continues in further rows.
    """
    names = [host.host for host, _ in members]
    listing = host_list(names, _HOST_COLUMN_WIDTH) if key.is_ordinary else ", ".join(host_ranges(names))
    first_line, *more_lines = textwrap.wrap(listing, _HOST_COLUMN_WIDTH, break_long_words=False, break_on_hyphens=False)

    uptimes = [service.seconds for _, service in members if service.seconds is not None]
    standings = (host.standings.get(role) for host, _ in members)
    clients = [standing.connections for standing in standings if isinstance(standing, ZooKeeperMember)]
    yield (
        first_line,
        key.service,
        click.style(key.state, fg="green" if key.state == "active" else "red"),
        "yes" if key.enabled else click.style("no", fg="red"),
        format_duration(min(uptimes)) if uptimes else "-",
        click.style(key.mode, fg="red") if key.mode and not key.mode.works else key.mode or "",
        str(sum(clients)) if clients else "",
        f"{plural(key.restarts, 'restart')} by systemd" if key.restarts else "",
    )
    yield from ((line, "") for line in more_lines)


def _format_host_problems(hosts: tuple[HostStatus, ...], *, verbose: bool) -> Iterator[str]:
    """Yield a paragraph for each failure or problem of the hosts. Hosts with the same problem share a paragraph."""
    problems: list[Problem] = []
    for group in group_failures(((host.host, host.failure) for host in hosts if host.failure), verbose=verbose):
        text = "\n".join([group.example.message, *format_differences(group)])
        problems.append(Problem(group.example.cause, tuple(group.hosts), text, group.example.fix))
    for host in hosts:
        problems += host.problems

    for problem in merge_problems(problems):
        head = click.style(f"{host_list(problem.hosts, _HOST_LIST_WIDTH)}: {problem.id}: ", fg="red")
        yield ""
        yield head + problem.text.replace("\n", "\n  ")
        if problem.fix:
            yield f"  → {problem.fix}"


def _format_summary(cluster: Cluster, status: ClusterStatus) -> Iterator[str]:
    """Yield the summary below the table.

    It shows the health of each component, problems of the whole cluster, troubled apps, expiring certificates,
    versions, and unprotected ports.
    """
    yield ""
    failed_hosts = frozenset(host.host for host in status.hosts if host.failure)
    unknown_hosts = {
        host.host for host in status.hosts if host.failure and host.failure.cause not in CAUSES_SHOWN_AS_DOWN
    }
    for component in COMPONENTS:
        if health := status.healths.get(component.probe.summary_key):
            description = health.describe(failed_hosts)
            component_hosts = {host.name for host in cluster.with_role(component.role)}
            # If none of the component's hosts could be queried, but all of them may be up, do not call the component
            # unhealthy.
            if component_hosts and component_hosts <= unknown_hosts:
                description = Description("unknown", level="warning")
            yield f"{component.probe.title}: {_format_health(description, failed_hosts)}"

    # Three kinds of problems concern the whole cluster. `disasters` say that ZooKeeper has lost its data or its quorum.
    # `unlisted` reports masters and agents that the inventory does not list. The third kind are "held" apps and jobs.
    # An app is held while a restore keeps it stopped. A job is held while its previous run is stuck on an unreachable
    # host.
    for problem in (*status.disasters, *status.unlisted, *work_causes.find_held_apps_and_jobs(status)):
        first_line, *more_lines = problem.text.split("\n")
        yield f"{click.style(problem.title, fg='red', bold=True)}: {first_line}"
        yield from (f"  {line}" for line in more_lines)
        yield f"  → {problem.fix}"

    yield from format_troubled_apps(status)
    yield from format_expiry_notices(cluster, status)
    yield from versions.format_current_versions(cluster, status.hosts)
    yield from versions.format_open_upgrade(status.hosts)

    if ports := list_unprotected_ports(cluster):
        yield f"Ports that need no password: {', '.join(map(str, ports))}; see mesosctl check"


def _format_conclusion(cluster: Cluster, status: ClusterStatus) -> Iterator[str]:
    """Yield the line that says whether the cluster is green, after advice if it is not."""
    disabled = [
        f"{service.name} on {host.host}"
        for host in status.hosts
        for service in host.services
        if service.state == "active" and not service.enabled
    ]
    if disabled:
        yield f"Would not start after a reboot: {list_some(disabled, 'services')}"
    if not status.green:
        yield "Run mesosctl doctor to see the causes and how to fix them"

    overall = (
        click.style("green", fg="green", bold=True) if status.green else click.style("not green", fg="red", bold=True)
    )
    checked_count, host_count = len(status.hosts), len(cluster.hosts)
    scope = f" (only {checked_count} of {host_count} hosts checked)" if checked_count < host_count else ""
    yield f"status {cluster.name}: {overall}{scope}"


def _format_out_of_date(status: ClusterStatus) -> Iterator[str]:
    """Yield a warning if this machine's copy of the inventory or of the cluster's secrets is out of date."""
    if problem := status.out_of_date:
        yield click.style(problem.text[0].upper() + problem.text[1:], fg="yellow", bold=True)
        yield f"  → {problem.fix}"


def _format_health(description: Description, failed_hosts: frozenset[str]) -> str:
    """Return the text of a component's line in the summary. `failed_hosts` are the hosts that could not be queried."""
    unresponsive = [name for name in description.missing if name in failed_hosts]
    not_participating = [name for name in description.missing if name not in failed_hosts]

    parts = [click.style(description.verdict, fg=COLOURS[description.level], bold=True), *description.details]
    if not_participating:
        parts.append(f"not participating: {host_list(not_participating, _HOST_LIST_WIDTH)}")
    if unresponsive:
        parts.append(f"did not respond: {host_list(unresponsive, _HOST_LIST_WIDTH)}")
    if description.trouble:
        parts.append(click.style(description.trouble, fg="red"))
    return "; ".join(parts)
