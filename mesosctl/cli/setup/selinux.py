"""The commands `mesosctl selinux show` and `mesosctl selinux set`, which report and change the hosts' SELinux mode.

`set` prints the usual JSON report of a run. `show` prints this:

    {"cluster": name, "declared": mode, "hosts": {NAME: {"now": mode, "after_reboot": mode}}, "failures": {NAME: …}}
"""

from dataclasses import replace
from pathlib import Path

import click

from mesosctl.cli.cluster_view import ReportView
from mesosctl.cli.common import RunOptions, change_options, inventory_only_option, inventory_option, run_options
from mesosctl.cli.output.summary import build_failures_document, choose_exit_code
from mesosctl.cli.screen import Fields, echo, render
from mesosctl.cli.session import Session
from mesosctl.engine.run import Run
from mesosctl.errors import ExitCode
from mesosctl.model import SelinuxMode
from mesosctl.operations.setup.selinux import set_selinux, with_selinux_mode

MODES = [mode.value for mode in SelinuxMode if mode is not SelinuxMode.UNMANAGED]


@click.group()
def selinux() -> None:
    """Show or set the SELinux mode."""


@selinux.command()
@inventory_option
@run_options
def show(inventory: Path, options: RunOptions) -> ExitCode:
    """Show each host's SELinux mode, now and after a reboot.

    \b
    Example:
      mesosctl selinux show --limit agent
    """
    session = Session(inventory, options, uses_proxy=False)
    with session.run("selinux show") as run:
        run.gather()
    render(run, options.output, text=_show_modes, document=_make_document)
    return choose_exit_code(run.report)


def _collect_modes(run: Run) -> dict[str, tuple[str, str]]:
    """Return each host's current SELinux mode, and the mode in /etc/selinux/config, which applies after a reboot."""
    return {name: (facts.selinux, facts.selinux_config or facts.selinux) for name, facts in run.facts.items()}


def _make_document(run: Run) -> Fields:
    return {
        "cluster": run.cluster.name,
        "declared": run.cluster.selinux.value,
        "hosts": {name: {"now": now, "after_reboot": later} for name, (now, later) in _collect_modes(run).items()},
        "failures": build_failures_document(run.report),
    }


def _show_modes(run: Run) -> None:
    """Print a table with each host's modes or its failure, and then the mode that the inventory declares."""
    modes, failures = _collect_modes(run), run.report.failures
    width = max(len("HOST"), *(len(host.name) for host in run.hosts)) + 2
    echo(f"{'HOST':<{width}}{'NOW':<12}AFTER A REBOOT")
    for host in run.hosts:
        now, later = modes.get(host.name, ("", ""))
        failure = failures.get(host.name)
        columns = f"{failure.cause}: {failure.message}" if failure else f"{now:<12}{later}"
        echo(f"{host.name:<{width}}{columns}")

    suffix = " (the default), except where it is disabled" if run.cluster.origins.omits_selinux else ""
    echo(f"\nThe inventory declares: {run.cluster.selinux.value}{suffix}")


@selinux.command("set")
@click.argument("mode", type=click.Choice(MODES), required=False)
@inventory_only_option
@change_options
@run_options
def set_(mode: str | None, inventory: Path, dry_run: bool, diff: bool, yes: bool, options: RunOptions) -> ExitCode:
    """Set the SELinux mode of the hosts.

    If you give no mode, the inventory's mode is used. The command shows what will change, and asks for confirmation. It
    never reboots a host, but tells you if a reboot is needed.

    A host that goes from disabled to enforcing passes through permissive mode first, so that its files get their
    missing labels. Hosts without SELinux are left alone.

    \b
    Example:
      mesosctl selinux set enforcing
    """
    session = Session(inventory, options, uses_proxy=False)
    target_mode = SelinuxMode(mode) if mode else session.cluster.selinux

    # Warn that the next `bootstrap` will undo a mode that differs from the inventory's. There is one exception: if the
    # inventory does not mention SELinux, `bootstrap` leaves a disabled SELinux alone.
    stays_disabled = target_mode is SelinuxMode.DISABLED and session.cluster.origins.omits_selinux
    if target_mode is not session.cluster.selinux and not stays_disabled:
        echo(f"the inventory declares {session.cluster.selinux}: the next bootstrap will restore that", err=True)

    if mode:
        # Other operators may have changed the cluster from their own machines. `catch_up` fetches those changes and
        # reloads the inventory. Do that before overriding the mode, because a later reload would discard the override.
        session.catch_up(only_if_behind=True)
        session.context = replace(session.context, cluster=with_selinux_mode(session.cluster, target_mode))
    return session.perform(set_selinux(target_mode), ReportView(session, diff=diff), yes=yes, dry_run=dry_run)
