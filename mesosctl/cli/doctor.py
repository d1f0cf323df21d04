"""`mesosctl doctor`: why the cluster is not healthy.

The JSON document: {"cluster": name, "healthy": bool, "causes": [Cause], "effects": [text]} with the fields of
`mesosctl.inspection.doctor`.
"""

from __future__ import annotations

from dataclasses import asdict
from pathlib import Path

import click

from mesosctl.cli.common import RunOptions, inventory_option, print_document, run_options
from mesosctl.cli.layout import wrapped
from mesosctl.cli.session import Session
from mesosctl.errors import ExitCode
from mesosctl.inspection import status
from mesosctl.inspection.check import findings
from mesosctl.inspection.doctor import Cause, diagnose, effects, installed_certificates
from mesosctl.text import host_list


@click.command(short_help="Find out why the cluster is not healthy.")
@inventory_option
@run_options
def doctor(inventory: Path, options: RunOptions) -> ExitCode:
    """Find out why the cluster is not healthy.

    Lists causes first, each with its evidence and what fixes it: unreachable hosts, full disks, wrong clocks, ports
    that are taken or blocked, expired certificates, services that keep exiting, a configuration that differs from the
    inventory, a lost quorum. Changes nothing. Exits with 0 if there is nothing to fix, otherwise with 1.
    """
    session = Session(inventory, options)
    with session.run("doctor") as run:
        run.gather(deep=True)
        certificates = installed_certificates(run)
        found = status.gather(run)
    if run.report.interrupted:
        raise KeyboardInterrupt
    failures = {name: host.failure for name, host in run.report.hosts.items() if host.failure}
    checked = findings(session.cluster, run.facts, failures)
    causes = diagnose(session.cluster, run.facts, checked, found, certificates=certificates)
    healthy = not causes and found.green
    if options.for_programs:
        document = {"cluster": session.cluster.name, "healthy": healthy, "causes": [asdict(cause) for cause in causes]}
        print_document({**document, "effects": effects(found)}, options.output)
    else:
        for number, cause in enumerate(causes, 1):
            _show(number, cause)
        for effect in effects(found):
            click.echo(wrapped(effect))
        verdict = (
            click.style("healthy", fg="green", bold=True)
            if healthy
            else f"{len(causes)} to fix"
            if causes
            else "not healthy"
        )
        click.echo(f"doctor {session.cluster.name}: {verdict}")
    return ExitCode.OK if healthy else ExitCode.FAILED


def _show(number: int, cause: Cause) -> None:
    where = host_list(filter(None, cause.hosts), 60)
    click.echo(f"{number}. {click.style(cause.what, fg='red', bold=True)}{f' on {where}' if where else ''}")
    for line in cause.evidence.splitlines():
        click.echo(wrapped(f"   {line}", 3))
    if cause.fix:
        click.echo(wrapped(f"   → {cause.fix}", 5))
    click.echo()
