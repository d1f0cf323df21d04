"""`mesosctl app exec`: a command or a shell in an instance."""

from __future__ import annotations

import shlex

import click

from mesosctl.cli.app_connection import Site, connection_options, id_argument
from mesosctl.cli.common import dry_run_option, would
from mesosctl.cli.layout import say
from mesosctl.cli.terminal import attach, has_terminal
from mesosctl.clients import specs
from mesosctl.clients.marathon import absolute
from mesosctl.clients.task_session import (
    SHELL,
    CannotRunError,
    SessionError,
    TaskAgent,
    TaskSession,
    choose_instance,
    choose_task,
)
from mesosctl.errors import ExitCode, MesosctlError, UsageError
from mesosctl.text import printable


@click.command("exec", short_help="Run a command or a shell in an instance.")
@id_argument
@click.argument("command", metavar="[-- COMMAND...]", nargs=-1)
@click.option("--instance", metavar="TEXT", help="Its host, or a part of its id. Default: a healthy, current one.")
@click.option("-c", "--container", metavar="NAME", help="The container of a pod. Default: the first running one.")
@click.option(
    "-t/-T",
    "--tty/--no-tty",
    default=None,
    help="Give the command a terminal. Default: if standard input and output are terminals.",
)
@click.option("-q", "--quiet", is_flag=True, help="Do not name the cluster and the instance.")
@click.option(
    "--agent-user", metavar="NAME[:SECRET]", help="Connect to the agent itself with this login, not through the master."
)
@dry_run_option
@connection_options
def exec_(
    id: str,
    command: tuple[str, ...],
    instance: str | None,
    container: str | None,
    tty: bool | None,
    quiet: bool,
    agent_user: str | None,
    dry_run: bool,
    site: Site,
) -> int:
    """Run a command in an instance of an app or a pod, with its user, environment, directory and limits.

    Without a command, start a shell. The command ends when mesosctl does.

    The exit code is the command's. It is 125 if mesosctl could not run it or lost the connection, 126 if it is not
    executable, and 127 if it does not exist.

    \b
    Examples:
      mesosctl app exec web
      mesosctl app exec web -- ls -l
      mesosctl app exec shop -c db -- pg_dump shop > shop.sql
    """
    id = absolute(id)
    try:
        state = specs.state_of(site.marathon, specs.shown(site.marathon, id), [])
        if not state.instances:
            raise SessionError(f"{id} has no instances", fix=f"see why: {site.command(f'show {id}')}")
        chosen = choose_instance(state, instance)
        agent = TaskAgent(site.agent_of(chosen, agent_user), chosen.host)
        containers = agent.containers()
        task, name = choose_task(id, chosen, container, containers.__contains__)
        place = f"{f'container {name} of ' if name else ''}{id}, instance {chosen.short} on {chosen.host}"
        if task not in containers:
            raise SessionError(f"{place} is not running", fix=f"see why: {site.command(f'show {id}')}")
        if dry_run:
            return would(printable(f"run {shlex.join(command) or 'a shell'} in {place}"))
        if not quiet:
            site.announce()
            if len(state.instances) > 1 or len(chosen.tasks) > 1:
                say(f"In {place}", err=True)
        terminal = has_terminal() if tty is None else tty
        return attach(TaskSession(agent, containers[task]), command or SHELL, terminal=terminal)
    except CannotRunError as error:
        say(f"mesosctl: {error}", err=True)
        return error.code
    except MesosctlError as error:
        if not isinstance(error, UsageError):
            error.exit_code = ExitCode.NOT_EXECUTED  # 1 to 4 are common among commands
        raise
