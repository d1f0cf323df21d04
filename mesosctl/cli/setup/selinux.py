"""`mesosctl selinux show` and `set`.

JSON documents: show {"cluster": name, "declared": mode, "hosts": {NAME: {"now": mode, "after_reboot": mode}},
"failures": {NAME: …}}; set prints a run's.
"""

from __future__ import annotations

from dataclasses import asdict, replace
from pathlib import Path

import click

from mesosctl.cli.common import (
    RunOptions,
    change_options,
    inventory_only_option,
    inventory_option,
    print_document,
    run_options,
)
from mesosctl.cli.session import Session, exit_code
from mesosctl.engine.step import Step
from mesosctl.errors import ExitCode
from mesosctl.model import SelinuxMode
from mesosctl.operations.base import StepsOperation
from mesosctl.tasks import Stage
from mesosctl.tasks import selinux as component

MODES = [mode.value for mode in SelinuxMode if mode is not SelinuxMode.UNMANAGED]


@click.group()
def selinux() -> None:
    """Show or set the SELinux mode."""


@selinux.command()
@inventory_option
@run_options
def show(inventory: Path, options: RunOptions) -> ExitCode:
    """Show each host's mode, now and after the next reboot."""
    session = Session(inventory, options)
    with session.run("selinux show") as run:
        run.gather()
    declared = session.cluster.selinux.value
    modes = {name: (facts.selinux, facts.selinux_config or facts.selinux) for name, facts in run.facts.items()}
    failures = {name: host.failure for name, host in run.report.hosts.items() if host.failure}
    if options.for_programs:
        document = {"cluster": session.cluster.name, "declared": declared}
        hosts = {name: {"now": now, "after_reboot": later} for name, (now, later) in modes.items()}
        failed = {name: asdict(failure) for name, failure in failures.items()}
        print_document({**document, "hosts": hosts, "failures": failed}, options.output)
        return exit_code(run.report)
    width = max(4, *(len(host.name) for host in session.limit.hosts)) + 2
    click.echo(f"{'HOST':<{width}}{'NOW':<12}AFTER A REBOOT")
    for name in (host.name for host in session.limit.hosts):
        now, later = modes.get(name, ("", ""))
        failure = failures.get(name)
        click.echo(f"{name:<{width}}" + (f"{failure.cause}: {failure.message}" if failure else f"{now:<12}{later}"))
    click.echo(f"\nThe inventory declares: {declared}")
    return exit_code(run.report)


@selinux.command("set")
@click.argument("mode", type=click.Choice(MODES), required=False)
@inventory_only_option
@change_options
@run_options
def set_(mode: str | None, inventory: Path, dry_run: bool, diff: bool, yes: bool, options: RunOptions) -> ExitCode:
    """Set the SELinux mode to MODE, by default to the inventory's.

    Shows what will change and asks first. Never reboots a host; it says if a reboot is needed. Going from disabled to
    enforcing passes through permissive mode, so that files get their missing labels. Hosts without SELinux are left
    alone.
    """
    session = Session(inventory, options)
    wanted = SelinuxMode(mode) if mode else session.cluster.selinux
    if wanted is not session.cluster.selinux:
        click.echo(f"the inventory declares {session.cluster.selinux}: the next bootstrap will restore that", err=True)
        session.catch_up(only_if_behind=True)  # later it would read the inventory again, and lose this mode
        session.context = replace(session.context, cluster=replace(session.cluster, selinux=wanted))
    step = Step(Stage("selinux", "SELinux", ("selinux",)), component.resources)
    operation = StepsOperation(action="selinux set", steps=[step], question=f"Set SELinux to {wanted}?")
    return session.apply(operation, yes=yes, dry_run=dry_run, diff=diff)
