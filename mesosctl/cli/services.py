"""`mesosctl start-cluster`, `stop-cluster` and `status`.

The JSON document of `status`: {"cluster": name, "green": bool, "hosts": [HostStatus], "ensemble": Ensemble or null,
"masters": Masters or null, "marathon": Marathons or null, "open_ports": [number]}, with the fields of those classes of
`mesosctl.tasks`. The open ports are those that accept changes without a password.
start-cluster and stop-cluster print a run's document.
"""

from __future__ import annotations

import secrets
import time
from collections.abc import Iterator
from pathlib import Path

import click

from mesosctl.cli import versions
from mesosctl.cli.apply import apply, change_options, need_terminal
from mesosctl.cli.common import (
    RunOptions,
    confirm,
    dry_run_option,
    inventory_only_option,
    inventory_option,
    print_document,
    run_options,
    yes_option,
)
from mesosctl.cli.layout import wrapped
from mesosctl.cli.session import Session
from mesosctl.cli.summary import duration, host_list
from mesosctl.errors import ExitCode, UsageError
from mesosctl.inspection.logs import service_named
from mesosctl.inspection.status import ClusterStatus, gather
from mesosctl.model import Cluster
from mesosctl.model.state import ClusterState
from mesosctl.model.vault import OPERATOR
from mesosctl.operations import services
from mesosctl.tasks.components import COMPONENTS, open_ports
from mesosctl.tasks.marathon.service import READY_TIMEOUT
from mesosctl.tasks.status import Description, HostStatus, ServiceState
from mesosctl.text import plural

NONE = "none"
COLOURS = {"good": "green", "warning": "yellow", "bad": "red"}
WIDTHS = (12, 0)
"""Widths of the last columns: mode and clients."""


@click.command(short_help="Start the services of the cluster.")
@inventory_option
@dry_run_option
@run_options
def start_cluster(inventory: Path, dry_run: bool, options: RunOptions) -> ExitCode:
    """Start the services of the cluster.

    Starts ZooKeeper first, then the masters, the agents and Marathon. Returns once every service is ready: ZooKeeper
    has a quorum and a leader, one master leads, all agents are registered with it, and one Marathon leads and is
    connected to it. Running services are not restarted unless their configuration has changed. Exits with 1 if a
    service does not become ready, and shows the end of its log.
    """
    session = Session(inventory, options)
    code = session.finish(apply(session, services.start_steps(), action="start-cluster", yes=True, dry_run=dry_run))
    if dry_run or code is not ExitCode.OK:
        return code
    found = _look(session)
    patience = time.monotonic() + READY_TIMEOUT
    while found.trouble and time.monotonic() < patience:
        time.sleep(1)  # a new leader of Marathon subscribes a moment later
        found = _look(session)
    if not options.for_programs:
        _show(session, found)
    return ExitCode.OK if found.green else ExitCode.FAILED


@click.command(short_help="Stop the services of the cluster.")
@inventory_option
@dry_run_option
@yes_option
@run_options
def stop_cluster(inventory: Path, dry_run: bool, yes: bool, options: RunOptions) -> ExitCode:
    """Stop the services of the cluster, on all hosts or those given by --limit.

    Asks first. Stops Marathon first, then the agents, the masters and ZooKeeper. The services stay enabled and start
    again after a reboot. Tasks keep running for a while without their agent, as after a failure.
    """
    session = Session(inventory, options)
    if not (yes or dry_run):
        need_terminal(session, "--yes, or --dry-run")
        for component in reversed(COMPONENTS):
            hosts = [host.name for host in session.limit.hosts if host.has(component.role)]
            click.echo(f"{component.title} on {host_list(hosts, 60) or 'no host'}")
        confirm(f"Stop this in the cluster {session.cluster.name}?")
    return session.finish(apply(session, services.stop_steps(), action="stop-cluster", yes=True, dry_run=dry_run))


@click.command(short_help="Restart a service on all its hosts, without an outage.")
@click.argument("service")
@inventory_only_option
@change_options
@run_options
def restart(service: str, inventory: Path, dry_run: bool, diff: bool, yes: bool, options: RunOptions) -> ExitCode:
    """Restart SERVICE on all its hosts, or those given by --limit, without an outage.

    SERVICE is zookeeper, mesos-master, mesos-agent or marathon. ZooKeeper servers, masters and Marathons restart one
    at a time, the leader last. Of the agents one restarts first, then the others in batches; tasks keep running. Each
    must be ready before the next one restarts, and the first failure stops the restart.
    """
    component = service_named(service)
    session = Session(inventory, options)
    hosts = [host.name for host in session.limit.hosts if host.has(component.role)]
    if not hosts:
        raise UsageError(f"no selected host runs {component.service}")
    report = apply(
        session,
        [services.restart_step(component, secrets.token_hex(4))],
        action=f"restart {component.service}",
        ask=f"Restart {component.service} on {host_list(hosts, 60)}?",
        yes=yes,
        dry_run=dry_run,
        diff=diff,
    )
    code = session.finish(report)
    if not (dry_run or options.for_programs or report.interrupted):
        click.echo(f"\nNext: mesosctl {'status' if code is ExitCode.OK else 'doctor, then run this again'}")
    return code


@click.command(short_help="Show each host's services, ZooKeeper's quorum, the leading master and Marathon.")
@inventory_option
@click.option("--watch", type=click.FloatRange(min=0.5), metavar="SECONDS", help="Refresh the output at this interval.")
@run_options
def status(inventory: Path, watch: float | None, options: RunOptions) -> ExitCode:
    """Show each host's services, ZooKeeper's quorum, the leading master and Marathon.

    Exits with 0 if the cluster is healthy: every service runs and is enabled, ZooKeeper has a leader that all others
    follow, all agents are registered with the leading master, and the leading Marathon is connected to it. Exits with 1
    otherwise, also if a host cannot be reached and its state is unknown. Names full disks, stopped processes, and why a
    service keeps exiting. With --limit, ZooKeeper's quorum, the masters and Marathon are reported only if all of their
    hosts are selected.
    """
    session = Session(inventory, options)
    while True:
        found = _look(session)
        if options.for_programs:
            document = {"cluster": session.cluster.name, "green": found.green, **found.document()}
            print_document({**document, "open_ports": _open_ports(session)}, options.output)
        else:
            if watch:
                click.clear()
                click.echo(f"{time.strftime('%H:%M:%S')}, every {watch:g} s")
            _show(session, found)
        if not watch:
            return ExitCode.OK if found.green else ExitCode.FAILED
        time.sleep(watch)


def _look(session: Session) -> ClusterStatus:
    with session.run("status") as run:
        found = gather(run)
    if run.report.interrupted:
        raise KeyboardInterrupt
    return found


def _show(session: Session, found: ClusterStatus) -> None:
    for line in (*_table(found.hosts), *_failures(found.hosts), *_verdict(session, found)):
        click.echo(wrapped(line))


def _open_ports(session: Session) -> list[int]:
    return [port.number for ports in open_ports(session.cluster).values() for port in ports]


def _table(hosts: tuple[HostStatus, ...]) -> Iterator[str]:
    name_width = max(4, *(len(host.host) for host in hosts)) + 2
    width = max(12, *(len(service.name) for host in hosts for service in host.services), 0) + 2
    head = f"{'HOST':<{name_width}}{'SERVICE':<{width}}{'STATE':<11}{'ENABLED':<9}{'SINCE':<14}"
    yield f"{head}{'MODE':<12}CLIENTS"
    for host in hosts:
        for service in host.services:
            state = click.style(f"{service.state:<11}", fg="green" if service.state == "active" else "red")
            enabled = click.style(f"{'yes' if service.enabled else 'no':<9}", fg=None if service.enabled else "red")
            since = _since(service)
            line = f"{host.host:<{name_width}}{service.name:<{width}}{state}{enabled}{since:<14}"
            yield f"{line}{_mode(host, service.name)}{_restarts(service)}".rstrip()
        if host.failure:
            yield f"{host.host:<{name_width}}{'':<{width}}{click.style('down', fg='red')}: {host.failure.cause}"
        elif not host.services:
            yield f"{host.host:<{name_width}}{'-':<{width}}up"


def _since(service: ServiceState) -> str:
    if service.seconds is None:
        return "-"
    days, seconds = divmod(int(service.seconds), 86400)
    hours, minutes = seconds // 3600, seconds % 3600 // 60
    if days:
        return f"{days} d {hours} h"
    return f"{hours} h {minutes} min" if hours else duration(seconds)


def _restarts(service: ServiceState) -> str:
    return f"  {plural(service.restarts, 'restart')} by systemd" if service.restarts else ""


def _mode(host: HostStatus, service: str) -> str:
    """The last columns of a service: its mode, and for ZooKeeper the number of clients."""
    standing = next((host.standings.get(each.role) for each in COMPONENTS if each.service == service), None)
    if not standing:
        return ""
    first, *others = standing.columns
    text = "".join(f"{cell:<{width}}" for cell, width in zip((first or NONE, *others), WIDTHS, strict=False))
    return text if first else text.replace(NONE, click.style(NONE, fg="red"), 1)


def _failures(hosts: tuple[HostStatus, ...]) -> Iterator[str]:
    for host in hosts:
        for failure in (*([host.failure] if host.failure else []), *host.problems):
            yield ""
            yield click.style(f"{host.host}: {failure.cause}: ", fg="red") + failure.message.replace("\n", "\n  ")
            if failure.fix:
                yield f"  → {failure.fix}"


def _verdict(session: Session, found: ClusterStatus) -> Iterator[str]:
    yield ""
    unasked = frozenset(host.host for host in found.hosts if host.failure)
    for component in COMPONENTS:
        if health := found.healths.get(component.probe.summary_key):
            yield f"{component.probe.title}: {_description(health.describe(unasked), unasked)}"
    yield from versions.present(found.hosts)
    yield from versions.unfinalized(found.hosts)
    overall = (
        click.style("green", fg="green", bold=True) if found.green else click.style("not green", fg="red", bold=True)
    )
    if ports := _open_ports(session):
        yield f"Open without a password: ports {', '.join(map(str, ports))}; see mesosctl check"
    yield from login_lines(session.cluster)
    if not found.green:
        yield "mesosctl doctor names the causes and their fixes"
    yield f"status {session.cluster.name}: {overall}"


def login_lines(cluster: Cluster) -> Iterator[str]:
    """How people log in to the pages of a secured cluster."""
    state = ClusterState(cluster.state_dir)
    if cluster.secure and state.password.exists():
        yield f"Log in to the pages and APIs as {OPERATOR}, with the password in {state.password}"
        yield f"Browsers trust the pages once you import {state.authorities}"


def _description(found: Description, unasked: frozenset[str]) -> str:
    silent = [name for name in found.missing if name in unasked]
    absent = [name for name in found.missing if name not in unasked]
    parts = [click.style(found.verdict, fg=COLOURS[found.level], bold=True), *found.details]
    parts += [f"not taking part: {host_list(absent, 60)}"] if absent else []
    parts += [f"could not be asked: {host_list(silent, 60)}"] if silent else []
    return "; ".join([*parts, click.style(found.trouble, fg="red")] if found.trouble else parts)
