"""The command `mesosctl dev` and its subcommands, which run a small cluster on the local machine.

The cluster consists of a master, an agent and Marathon. They run as ordinary processes, and start in seconds. The
package `mesosctl.dev` manages those processes, and is imported here as `cluster`. This module parses the options and
prints the results.
"""

import time
from collections.abc import Callable
from typing import Any

import click

from mesosctl import dev as cluster
from mesosctl.cli.common import dry_run_option, output_option, treat_termination_as_interrupt
from mesosctl.cli.screen import echo, render, show_would_change
from mesosctl.errors import ExitCode, MesosctlError


def _make_port_option(program: str, owner: str) -> Callable[[Callable[..., Any]], Callable[..., Any]]:
    return click.option(
        f"--{program}-port",
        program,
        type=click.IntRange(1, 65535),
        metavar="PORT",
        help=f"{owner} port. Default: {cluster.PORTS[program]}, or a free port if that one is taken.",
    )


@click.group(invoke_without_command=True, short_help="Run a cluster on this machine, without root or Docker.")
@click.option(
    "--keep",
    is_flag=True,
    help="Keep the apps and their definitions, so that the next `mesosctl dev --keep` runs them again.",
)
@click.option(
    "-d", "--detach", is_flag=True, help="Run the cluster in the background. Stop it with `mesosctl dev stop`."
)
@_make_port_option("marathon", "Marathon's")
@_make_port_option("master", "The master's")
@_make_port_option("agent", "The agent's")
@dry_run_option
@click.pass_context
def dev(context: click.Context, /, keep: bool, detach: bool, dry_run: bool, **ports: int | None) -> ExitCode | None:
    """Run a cluster on this machine, without root or Docker.

    Use it to try mesosctl and your apps. It starts a Mesos master, one agent (which runs the apps) and Marathon (which
    keeps them running), and prints the addresses of their web UIs. Ctrl-C stops everything.

    Apps run as processes of your user. If you have access to a Docker engine (see DOCKER_HOST), apps can also run as
    containers.

    `mesosctl app` uses this cluster automatically, unless the working directory has an inventory. In that case, pass
    --marathon.

    \b
    Examples:
      mesosctl dev --detach
      mesosctl example web | mesosctl app apply -
      mesosctl dev stop
    """
    if context.invoked_subcommand:
        return None
    if dry_run:
        # This raises an error if a cluster is already running, as the real command would.
        cluster.refuse_second_cluster()
        return show_would_change("start a master, an agent and Marathon on this machine")

    treat_termination_as_interrupt()
    started_at = time.monotonic()
    dev_cluster = cluster.start(keep=keep, chosen_ports={program: port for program, port in ports.items() if port})

    try:
        heading = f"The cluster is running after {time.monotonic() - started_at:.1f} s."
        _show_cluster(dev_cluster, heading, stop="mesosctl dev stop" if detach else "Ctrl-C")
        if detach:
            return ExitCode.OK
        while not (exited_program := dev_cluster.find_exited_program()):
            time.sleep(0.5)
    except KeyboardInterrupt:
        echo("\nStopping …")
        cluster.stop(dev_cluster)
        return ExitCode.OK

    # One of the three programs has exited. That is an error, unless the user has run `mesosctl dev stop`.
    if cluster.was_stopped(dev_cluster):
        return ExitCode.OK
    log_tail = cluster.read_log_tail(dev_cluster, exited_program)
    cluster.stop(dev_cluster)
    raise MesosctlError(f"{exited_program} has exited, so the cluster was stopped:\n{log_tail}")


@dev.command(short_help="Stop the local cluster and its apps.")
@dry_run_option
@click.pass_context
def stop(context: click.Context, dry_run: bool) -> ExitCode:
    """Stop the local cluster and its apps."""
    dev_cluster = cluster.read_cluster_record()
    if not dev_cluster:
        echo("no cluster is running")
        return ExitCode.OK

    # The option may also come before the subcommand, as in `mesosctl dev --dry-run stop`.
    if dry_run or (context.parent and context.parent.params["dry_run"]):
        return show_would_change(
            "stop the cluster and its apps" + ("" if dev_cluster.keep else ", and delete its state")
        )

    cluster.stop(dev_cluster)
    echo("stopped" + ("; its state is kept" if dev_cluster.keep else ""))
    return ExitCode.OK


@dev.command(short_help="Show whether the local cluster is running, and its addresses.")
@output_option
def status(output: str) -> ExitCode:
    """Show whether the local cluster is running, and its addresses.

    Exits with 1 if it is not running.
    """
    dev_cluster = cluster.read_cluster_record()
    if not dev_cluster:
        raise MesosctlError("no cluster is running", fix="start one: mesosctl dev")
    if exited_program := dev_cluster.find_exited_program():
        fix = f"its log is {dev_cluster.log(exited_program)}; stop the rest with: mesosctl dev stop"
        raise MesosctlError(f"{exited_program} has exited", fix=fix)
    render(
        dev_cluster,
        output,
        text=lambda running: _show_cluster(running, "The cluster is running.", stop="mesosctl dev stop"),
        document=lambda running: {"result": "ok", **running.urls, "folder": running.folder, "docker": running.docker},
    )
    return ExitCode.OK


def _show_cluster(dev_cluster: cluster.DevCluster, heading: str, *, stop: str) -> None:
    """Print the cluster's addresses and how to run a first app. `stop` tells the user how to stop the cluster."""
    marathon = dev_cluster.urls["marathon"]
    echo(f"{heading}\n")
    echo(f"  Marathon  {marathon}")
    echo(f"  Mesos     {dev_cluster.urls['master']}")
    echo(f"  logs      {dev_cluster.folder}\n")

    if not dev_cluster.docker:
        echo("Docker is not available, so apps with images cannot run.")

    # The example passes Marathon's address with -m. Otherwise a user who pastes it in a folder with an inventory would
    # start the app on that inventory's cluster.
    echo(f"Run an app:  mesosctl app run -m {marathon} --id /hello --cmd 'echo Hello; sleep 1d'")
    echo(f"Stop it:     {stop}")
