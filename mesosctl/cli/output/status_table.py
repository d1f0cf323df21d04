"""Prints the text output of `mesosctl status`.

The output has three parts: a table of each host's services, the problems that were found on hosts, and a summary of the
whole cluster. The summary has a line for each component, such as ZooKeeper or the Mesos masters. A cluster is called
"green" if everything is healthy.
"""

from __future__ import annotations

from collections.abc import Collection, Iterable, Iterator, Sequence

import click

from mesosctl.cli.layout import choose_columns, format_hidden_columns
from mesosctl.cli.output import versions, web_uis
from mesosctl.cli.output.failures import format_differences, group_failures
from mesosctl.cli.output.health_lines import format_expiry_notices, format_troubled_apps
from mesosctl.cli.screen import echo, wrap_text
from mesosctl.inspection.doctor import work_causes
from mesosctl.inspection.status import control_machine
from mesosctl.inspection.status.status import ClusterStatus
from mesosctl.model import Cluster
from mesosctl.problems import Problem, merge_problems
from mesosctl.support.text import format_duration, host_list, plural
from mesosctl.tasks.components import COMPONENTS, find_open_ports
from mesosctl.tasks.status import Description, HostStatus, ServiceState
from mesosctl.tasks.zookeeper.component import ZooKeeperMember

COLOURS = {"good": "green", "warning": "yellow", "bad": "red"}
_MODE_WIDTH = 12
_HOST_LIST_WIDTH = 60
CAUSES_SHOWN_AS_DOWN = ("unreachable", "refused", "timeout", "connection-lost")
"""If a query of a host fails with one of these causes, the host is shown as down.

After any other failure, such as a missing password, the host may be perfectly well. It is then shown as unknown.
"""


def show_status(cluster: Cluster, status: ClusterStatus, *, verbose: bool = False) -> None:
    """Print the status of the cluster. With `verbose`, each host's failure is printed even if others resemble it.

    The local inventory file may be so out of date that the status would mislead, for example if it lists the wrong
    hosts. In that case, print only a warning about the inventory.
    """
    if control_machine.makes_status_misleading(status.out_of_date):
        _print_lines([*_format_out_of_date(status), f"status {cluster.name}: unknown"])
        return

    _print_lines(_format_service_table(status.hosts))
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
        _print_lines(_format_service_table(status.hosts))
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


def _format_service_table(hosts: tuple[HostStatus, ...]) -> Iterator[str]:
    """Yield the lines of the table, which has a row for each service on each host.

    A host also gets a row if it could not be queried, or if it has no services.
    """
    # Each of the first two columns has a minimum width, and is followed by a gap of two spaces.
    name_width = max(len("HOST"), *(len(host.host) for host in hosts)) + 2
    service_names = [service.name for host in hosts for service in host.services]
    service_width = max([12, *map(len, service_names)]) + 2

    headings = ("HOST", "SERVICE", "STATE", "ENABLED", "SINCE", "MODE", "CLIENTS")
    widths = (name_width, service_width, 11, 9, 14, _MODE_WIDTH, len("CLIENTS"))
    visible = choose_columns(headings, widths, optional=("CLIENTS", "SINCE", "ENABLED"))

    def format_row(cells: Sequence[str]) -> str:
        # The padding is computed without the colour codes.
        padded = (cells[column] + " " * (widths[column] - len(click.unstyle(cells[column]))) for column in visible)
        return "".join(padded).rstrip()

    yield format_row(headings)
    for host in hosts:
        for service in host.services:
            state = click.style(service.state, fg="green" if service.state == "active" else "red")
            enabled = "yes" if service.enabled else click.style("no", fg="red")
            since = "-" if service.seconds is None else format_duration(service.seconds)
            cells = (host.host, service.name, state, enabled, since, *_format_mode(host, service.name))
            yield format_row(cells) + _format_restarts(service)

        if host.failure:
            state = (
                click.style("down", fg="red")
                if host.failure.cause in CAUSES_SHOWN_AS_DOWN
                else click.style("unknown", fg="yellow")
            )
            yield f"{host.host:<{name_width}}{'':<{service_width}}{state}: {host.failure.cause}"
        elif not host.services:
            yield f"{host.host:<{name_width}}{'-':<{service_width}}up"

    yield from format_hidden_columns(headings, visible)


def _format_restarts(service: ServiceState) -> str:
    return f"  {plural(service.restarts, 'restart')} by systemd" if service.restarts else ""


def _format_mode(host: HostStatus, service: str) -> tuple[str, str]:
    """Return the last columns of a service's row: its mode, such as `leader`, and ZooKeeper's number of clients."""
    # Each service reports its own state, with a word such as "leader". `host.standings` has these reports, keyed by
    # role, such as "master". So look up the role of this service in `COMPONENTS` first.
    reports = (host.standings.get(component.role) for component in COMPONENTS if component.service == service)
    report = next(reports, None)
    if not report:
        return "", ""

    state = report.state
    clients = str(report.connections) if isinstance(report, ZooKeeperMember) else ""
    mode = state if state.works else click.style(state, fg="red")
    return mode, clients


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
    overall = (
        click.style("green", fg="green", bold=True) if status.green else click.style("not green", fg="red", bold=True)
    )
    if not status.green:
        yield "Run mesosctl doctor to see the causes and how to fix them"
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
