"""Defines `mesosctl app exec`, which runs a command or a shell inside a running instance of an app or pod.

`apps/operations/exec.py` chooses the instance, and `terminal.py` connects the command to this process's streams.
"""

import shlex

import click

from mesosctl.apps.inspection.connection import ClusterConnection
from mesosctl.apps.operations.exec import SHELL, CannotRunError, find_exec_target
from mesosctl.cli.app.terminal import attach, has_terminal
from mesosctl.cli.common import dry_run_option
from mesosctl.cli.connection import announce_cluster, connection_options, id_argument
from mesosctl.cli.screen import echo, show_would_change
from mesosctl.cli.user_command import WithUserCommand
from mesosctl.errors import ExitCode, MesosctlError, UsageError
from mesosctl.support.text import printable


class _ExecCommand(WithUserCommand):
    def parse_args(self, ctx: click.Context, args: list[str]) -> list[str]:
        """Treat `-it`, which users know from docker and kubectl, as `-t`.

        Otherwise click would read it as `-i t`, which selects an inventory file named `t`.
        """
        end = args.index("--") if "--" in args else len(args)
        own_args = ["-t" if word in ("-it", "-ti") else word for word in args[:end]]
        try:
            return super().parse_args(ctx, [*own_args, *args[end:]])
        except click.NoSuchOption as error:
            ctx.fail(f"{error.format_message()} Put -- before a command that has options of its own.")


@click.command("exec", cls=_ExecCommand, short_help="Run a command or a shell in an instance of an app.")
@id_argument
@click.argument("command", metavar="[-- COMMAND...]", nargs=-1)
@click.option(
    "--instance",
    metavar="TEXT",
    help="Choose the instance by its host, or by a part of its id. Default: a healthy instance of the current version.",
)
@click.option(
    "-c",
    "--container",
    metavar="NAME",
    help="In a pod, the container to run the command in. Default: the first running one.",
)
@click.option(
    "-t/-T",
    "--tty/--no-tty",
    default=None,
    help="Give the command a terminal. By default, it gets one if standard input and output are terminals.",
)
@click.option("-q", "--quiet", is_flag=True, help="Do not print which cluster and instance are used.")
@click.option(
    "--agent-user",
    metavar="NAME[:SECRET]",
    help="Connect directly to the agent as this user, instead of through the master. SECRET is as for --user.",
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
    connection: ClusterConnection,
) -> int:
    """Run a command or a shell in an instance of an app.

    The command gets the user, environment, working directory and resource limits of the instance. Without COMMAND, you
    get a shell. The command is stopped when mesosctl exits.

    mesosctl exits with the command's exit code. It exits with 125 if it could not run the command or lost the
    connection, with 126 if the command is not executable, and with 127 if the command does not exist.

    \b
    Examples:
      mesosctl app exec web
      mesosctl app exec web -- ls -l
      mesosctl app exec shop -c db -- pg_dump shop > shop.sql
    """
    try:
        target = find_exec_target(connection, id, instance=instance, container=container, agent_user=agent_user)
        if dry_run:
            return show_would_change(printable(f"run {shlex.join(command) or 'a shell'} in {target.place}"))
        if not quiet:
            announce_cluster(connection)
            # Say which instance was chosen, if there were several.
            if target.has_alternatives:
                echo(f"In {target.place}", escape=True, err=True)
        return attach(target.open(), command or SHELL, terminal=has_terminal() if tty is None else tty)
    except CannotRunError as error:
        echo(f"mesosctl: {error}", escape=True, err=True)
        return error.code
    except MesosctlError as error:
        if not isinstance(error, UsageError):
            # Exit with 125 if mesosctl itself has failed. mesosctl's usual exit codes, 1 to 4, could be mistaken for
            # the exit code of the remote command.
            error.exit_code = ExitCode.NOT_EXECUTED
        raise
