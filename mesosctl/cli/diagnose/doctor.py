"""The command `mesosctl doctor`, which reports why the cluster is not healthy.

`inspection/doctor/run.py` examines the cluster, and this module prints the result. A *cause* is a fault that the
operator has to fix, and an *effect* is the fault's consequence for the cluster. A *probe* is an active test. An agent
probe launches a short-lived task on an agent. A client probe tries to reach an app by its URL, DNS name or virtual IP
address (VIP). The results of the client probes are in `result.client_probes`.

With `--output json`, the command prints the following. A class name stands for an object with the fields of that class.
`cause` stands for the object that the function `as_cause` returns.

    {"cluster": name, "healthy": bool, "causes": [cause], "effects": [text], "apps": [diagnosis],
     "probes": [AgentProbe], "clients": ClientProbeResults, "old_proxy_tasks": [OutdatedTask], "warnings": [cause],
     "overloaded": [OverloadedHost]}
"""

from collections.abc import Iterator, Sequence
from dataclasses import asdict
from functools import partial
from itertools import groupby
from pathlib import Path

import click

from mesosctl.cli.common import RunOptions, inventory_option, run_options
from mesosctl.cli.output.health_lines import format_expiry_notices, format_troubled_apps
from mesosctl.cli.screen import Fields, echo, render, wrap_text
from mesosctl.cli.session import Session
from mesosctl.errors import ExitCode
from mesosctl.inspection.doctor.causes import describe_effects
from mesosctl.inspection.doctor.client_ways import ClientProbeResults
from mesosctl.inspection.doctor.run import Examination, examine
from mesosctl.inspection.doctor.work_causes import list_drained_agents
from mesosctl.inspection.probes.agent_probes import ProbeVerdict
from mesosctl.inspection.probes.probe_clients import NameResult
from mesosctl.inspection.proxy.proxy_processes import OutdatedTask
from mesosctl.model import Cluster
from mesosctl.problems import Problem
from mesosctl.problems.documents import as_cause
from mesosctl.support.text import host_list, list_some, plural
from mesosctl.tasks.marathon import diagnoses

_HOST_LIST_WIDTH = 60


@click.command(short_help="Find out why the cluster is not healthy.")
@inventory_option
@click.option("--no-probe", is_flag=True, help="Do not start test tasks, and do not try URLs, DNS names or VIPs.")
@run_options
def doctor(inventory: Path, no_probe: bool, options: RunOptions) -> ExitCode:
    """Find out why the cluster is not healthy.

    The command lists the causes that it finds, each with its evidence and how to fix it. It looks for unreachable
    hosts, full disks, wrong clocks, ports that are in use or blocked, expired certificates, services that keep exiting,
    configuration that differs from the inventory, a lost quorum, and drained agents that apps are waiting for.

    It also starts a short test task on each agent, reads the task's log and connects to its port. It requests each
    app's URL from each ingress host, and tries a DNS name and a virtual IP address (VIP) on each agent. It tests Docker
    with a container. Nothing else is changed.

    Exits with 0 if there is nothing to fix, and otherwise with 1. Some findings are listed without changing the exit
    code: apps that fail through their own fault, apps whose instances all run on one host, disks that are filling up,
    overloaded hosts, and tasks that still have old proxy settings.

    \b
    Examples:
      mesosctl doctor
      mesosctl doctor --no-probe
    """
    session = Session(inventory, options, uses_proxy=False, copies_secrets=False)
    # Learn what was changed from other operators' machines, so that the diagnosis uses the current settings.
    session.catch_up()
    with session.run("doctor") as run:
        result = examine(run, probe=not no_probe)
    if run.report.interrupted:
        raise KeyboardInterrupt

    cluster = session.cluster
    render(result, options.output, text=partial(_show_examination, cluster), document=partial(_document, cluster))
    return ExitCode.OK if result.healthy else ExitCode.FAILED


def _document(cluster: Cluster, result: Examination) -> Fields:
    return {
        "cluster": cluster.name,
        "healthy": result.healthy,
        "causes": [as_cause(cause) for cause in result.causes],
        "effects": describe_effects(result.status),
        "apps": diagnoses.format_for_json(result.status.troubled_apps),
        "probes": [asdict(probe) for probe in result.probes],
        "clients": asdict(result.client_probes),
        "old_proxy_tasks": [asdict(task) for task in result.old_proxy_tasks],
        "warnings": [as_cause(warning) for warning in result.warnings],
        "overloaded": [asdict(host) for host in result.overloaded],
    }


def _show_examination(cluster: Cluster, result: Examination) -> None:
    """Print the numbered causes, then the warnings, and then the summary."""
    for number, cause in enumerate(result.causes, 1):
        _show_problem(f"{number}.", cause, "red")
    for warning in result.warnings:
        _show_problem("Warning:", warning, "yellow")
    for line in _summarize(cluster, result):
        echo(wrap_text(line))


def _summarize(cluster: Cluster, result: Examination) -> Iterator[str]:
    """Yield the lines below the causes: their effects, other observations, the probes' results, and the conclusion."""
    yield from describe_effects(result.status)
    yield from _overload_lines(result)
    yield from format_troubled_apps(result.status)
    yield from _old_proxy_lines(result.old_proxy_tasks)

    # Mention certificates that expire soon, unless a cause already reports a certificate or the certificate authority.
    if not any(cause.id in ("certificate", "authority") for cause in result.causes):
        yield from format_expiry_notices(cluster, result.status)
    if hosts := list_drained_agents(result.status):
        yield f"Drained: {host_list(hosts, _HOST_LIST_WIDTH)}; after the maintenance: mesosctl undrain {hosts[0]}"

    if passed := sum(probe.verdict is ProbeVerdict.PASSED for probe in result.probes):
        yield (
            f"Probes: {passed} of {plural(len(result.probes), 'agent')} ran a test task whose log and port were "
            "reachable"
        )
    yield from _describe_client_probes(result.client_probes)

    skipped = [probe for probe in result.probes if probe.verdict is ProbeVerdict.NOT_PROBED]
    for reason in dict.fromkeys(probe.message for probe in skipped):
        skipped_hosts = (probe.host for probe in skipped if probe.message == reason)
        yield f"Not probed: {host_list(skipped_hosts, _HOST_LIST_WIDTH)}: {reason}"

    yield f"doctor {cluster.name}: {format_conclusion(result)}"


def format_conclusion(result: Examination) -> str:
    """Return the conclusion for the last line of the output.

    The cluster counts as healthy even if an app fails through its own fault. In that case the conclusion mentions the
    failing apps, instead of just saying `healthy`.
    """
    if not result.healthy:
        return f"{plural(len(result.causes), 'problem')} to fix" if result.causes else "not healthy"
    if apps := result.status.troubled_apps:
        trouble = click.style(f"{plural(len(apps), 'app')} in trouble", fg="yellow", bold=True)
        return f"{trouble}, but no fault in the cluster; see mesosctl app show {apps[0].id}"
    healthy = click.style("healthy", fg="green", bold=True)
    return f"{healthy}, with {plural(len(result.warnings), 'warning')}" if result.warnings else healthy


def _overload_lines(result: Examination) -> Iterator[str]:
    if not result.overloaded:
        return
    hosts = host_list(sorted(host.host for host in result.overloaded), _HOST_LIST_WIDTH)
    highest = max(host.load_per_cpu for host in result.overloaded)
    yield f"{click.style('Overloaded', fg='yellow')}: {hosts}, with a load of up to {highest:g} per processor"
    if result.causes:
        yield "  → a service that answers too late looks broken, so run this again once the load has fallen"


def _old_proxy_lines(tasks: Sequence[OutdatedTask]) -> Iterator[str]:
    """Yield the lines about tasks that still run with outdated proxy settings."""
    if not tasks:
        return
    yield click.style("Tasks that still have an old proxy or login:", fg="yellow")
    for app, group in groupby(tasks, key=lambda task: task.app):
        yield f"  {app}: {list_some([f'{task.task} on {task.host}' for task in group], 'tasks')}"
    apps = " ".join(dict.fromkeys(task.app for task in tasks))
    yield f"  → restart them, or only those that use the proxy: mesosctl app restart {apps}"


def _describe_client_probes(probes: ClientProbeResults) -> Iterator[str]:
    """Yield up to two lines about successful client probes: one for URLs, and one for DNS names and VIPs."""
    if served := [probe for probe in probes.urls if not probe.fault]:
        urls, hosts = {probe.url for probe in served}, {probe.host for probe in served}
        yield f"URLs: {len(urls)} led to a task through {plural(len(hosts), 'ingress host')}"
    # Names are tried from two kinds of clients on each agent: a plain command, and a container. The result `PASSED`
    # means that both the name and the VIP worked. A probe can also pass without having tried a VIP.
    if passed := [probe for probe in probes.names if probe.has_passed]:
        commands = sum(probe.client == "command" for probe in passed)
        containers = sum(probe.client == "container" for probe in passed)
        what = "a name and a VIP" if any(probe.result is NameResult.PASSED for probe in passed) else "a name"
        yield f"Names: {what} worked for command tasks on {plural(commands, 'agent')}, for containers on {containers}"


def _show_problem(label: str, cause: Problem, colour: str) -> None:
    where = host_list(filter(None, cause.hosts), _HOST_LIST_WIDTH)
    echo(f"{label} {click.style(cause.title, fg=colour, bold=True)}{f' on {where}' if where else ''}")
    for line in cause.text.splitlines():
        echo(wrap_text(f"   {line}", indent=3))
    if cause.fix:
        echo(wrap_text(f"   → {cause.fix}", indent=5))
    echo()
