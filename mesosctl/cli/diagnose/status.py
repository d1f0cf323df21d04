"""The command `mesosctl status`, which shows the state of each host's services, and whether the cluster is healthy.

With `--output json`, the command prints the following. A class name stands for an object with the fields of that class
in `mesosctl.tasks`.

    {"cluster": name, "green": bool, "hosts": [HostStatus], "ensemble": Ensemble or null, "masters": Masters or null,
     "marathon": Marathons or null, "open_ports": [number], "out_of_date": null or {"id": …, "what": …, "fix": …}}

`green` is true if the cluster is healthy. `open_ports` are the ports that accept changes without a password.
`out_of_date` is set if this machine has an outdated copy of the cluster's inventory or secrets.
"""

import time
from functools import partial
from pathlib import Path

import click

from mesosctl.cli.common import RunOptions, inventory_option, run_options
from mesosctl.cli.output import status_table
from mesosctl.cli.screen import Fields, echo, render
from mesosctl.cli.session import Session
from mesosctl.errors import ExitCode
from mesosctl.inspection.status.control_machine import makes_status_misleading
from mesosctl.inspection.status.status import ClusterStatus
from mesosctl.model import Cluster


@click.command(short_help="Show whether the cluster and its services are healthy.")
@inventory_option
@click.option("--watch", type=click.FloatRange(min=0.5), metavar="SECONDS", help="Refresh the output at this interval.")
@run_options
def status(inventory: Path, watch: float | None, options: RunOptions) -> ExitCode:
    """Show whether the cluster and its services are healthy.

    The command shows the services of each host, ZooKeeper's quorum, and the leading master and Marathon. It also
    reports full disks, stopped processes, a Python that was replaced, certificates that expire within 90 days, why a
    service keeps exiting, and jobs that miss their runs because a host is lost.

    Hosts on which a service has the same state share a row, which shows their shortest uptime and the sum of their
    clients. With --verbose, each host has its own rows.

    Exits with 0 if the cluster is healthy: every service is running and enabled, all ZooKeeper servers follow one
    leader, all agents are registered with the leading master, and the leading Marathon is connected to that master.

    Otherwise it exits with 1. It also exits with 1 if a host cannot be reached, if a certificate expires within 14
    days, or if an unfinished restore keeps an app stopped. Apps that are failing, waiting or unhealthy are listed, but
    do not change the exit code.

    With --limit, the state of ZooKeeper's quorum, of the masters and of Marathon is shown only if all their hosts are
    selected.

    \b
    Examples:
      mesosctl status
      mesosctl status --watch 5
    """
    session = Session(inventory, options, uses_proxy=False, copies_secrets=False)
    while True:
        cluster_status = session.status()
        show = partial(_show, session.cluster, watch=watch, verbose=options.verbose)
        render(cluster_status, options.output, text=show, document=partial(_document, session.cluster))
        if not watch:
            return ExitCode.OK if cluster_status.green else ExitCode.FAILED
        time.sleep(watch)


def _show(cluster: Cluster, status: ClusterStatus, *, watch: float | None, verbose: bool) -> None:
    if watch:
        click.clear()
        echo(f"{time.strftime('%H:%M:%S')}, every {watch:g} s")
    status_table.show_status(cluster, status, verbose=verbose)


def _document(cluster: Cluster, status: ClusterStatus) -> Fields:
    # The open ports are computed from the inventory, and not measured. So list none if the hosts have shown that the
    # inventory is wrong. `makes_status_misleading` tests for that case.
    open_ports = [] if makes_status_misleading(status.out_of_date) else status_table.list_unprotected_ports(cluster)
    return {"cluster": cluster.name, "green": status.green, **status.to_document(), "open_ports": open_ports}
