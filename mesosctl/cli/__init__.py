"""The entry point of the `mesosctl` program: the table of its commands, `--help`, and the handling of errors.

The `cli` package only parses arguments and prints results; the logic is elsewhere. Its subpackages contain the
commands, grouped by subject, and `output` formats their results. No command imports another.

The modules directly in `cli` are shared by all commands. `common` has options, `questions` asks the user, `session`
gives access to the hosts, and `connection` gives access to Marathon.

A command's module is imported only when that command is run, so `mesosctl --help` costs little more than importing
click.
"""

import atexit
import gc
import importlib
import io
import os
import sys
from collections.abc import Iterable, Mapping, Sequence
lazy import tempfile
lazy import traceback

import click
lazy from click.shell_completion import CompletionItem

from mesosctl import __version__
from mesosctl.errors import ExitCode, MesosctlError, RefusedError
lazy from mesosctl.cli import keyboard
lazy from mesosctl.cli.envelope import print_error_document
lazy from mesosctl.cli.given_values import check_given_values
lazy from mesosctl.cli.interrupts import repeat_lost_interrupts, treat_as_interrupt
lazy from mesosctl.cli.screen import wrap_message
lazy from mesosctl.cli.ssh_config_warning import print_ssh_config_warnings
lazy from mesosctl.cli.suggestions import add_inventory
lazy from mesosctl.support.spelling import find_near_names
lazy from mesosctl.support.text import printable
lazy from mesosctl.transport.bastions import share_bastions
lazy from mesosctl.transport.logins.prompts import share_prompts
lazy from mesosctl.transport.pool import share_logins

GC_THRESHOLD = 50_000
"""How many new objects trigger Python's garbage collector.

Commands are short and leave little garbage, so collections can be rare. With Python's default threshold, a run over
many hosts spends a tenth of its CPU time on collecting.
"""

GROUPS: dict[str, dict[str, tuple[str, str]]] = {
    "Try it on this machine": {
        "dev": ("local.dev:dev", "Run a cluster on this machine, without root or Docker."),
        "example": ("local.example:example", "Print an example app, job or inventory."),
        "lab": ("local.lab:lab", "Create disposable test hosts on this machine."),
    },
    "Set up a cluster": {
        "init": ("setup.inventory:init", "Write an inventory, the file that describes your cluster."),
        "validate": ("setup.inventory:validate", "Check an inventory and report all problems at once."),
        "hosts": ("setup.hosts:hosts", "Trust the hosts' SSH host keys, and list the trusted ones."),
        "check": ("setup.check:check", "Check that the hosts are ready for the installation."),
        "plan": ("setup.bootstrap:plan", "Show what bootstrap would change, without changing it."),
        "bootstrap": ("setup.bootstrap:bootstrap", "Install and configure the hosts as the inventory describes."),
        "start-cluster": ("maintain.services:start_cluster", "Start the services of the cluster."),
        "verify": ("setup.verify:verify", "Test that the hosts and the cluster are set up correctly."),
    },
    "Run apps": {
        "app": ("app:app", "Deploy, inspect, change and remove apps."),
        "secret": ("workloads.secret:secret", "Store passwords and other secrets for apps."),
        "job": ("job:job", "Run commands once or on a schedule, and show their results."),
        "volume": (
            "workloads.volume:volume",
            "List, export, import and restore persistent volumes.",
        ),
        "framework": ("workloads.framework:framework", "List, connect and remove frameworks, such as Spark."),
    },
    "Find out what is wrong": {
        "status": (
            "diagnose.status:status",
            "Show whether the cluster and its services are healthy.",
        ),
        "nodes": ("diagnose.overview:nodes", "List the agents, and how much of their capacity is in use."),
        "tasks": ("diagnose.overview:tasks", "List the tasks, with the CPU and memory that they use."),
        "doctor": ("diagnose.doctor:doctor", "Find out why the cluster is not healthy."),
        "alert": ("diagnose.alert:alert", "Test that alerts reach your webhooks and mail server."),
        "logs": ("diagnose.exec_logs:logs", "Show the logs of a cluster service from all its hosts."),
        "explain": ("diagnose.explain:explain", "Explain a field, an inventory key or the id of a problem."),
        "audit": ("diagnose.audit:audit", "Show who changed what in the cluster, and when."),
        "ssh": ("diagnose.ssh:ssh", "Log in to a host of the cluster, or run a command there."),
        "exec": ("diagnose.exec_logs:exec_", "Run a command as root on all hosts, or on some."),
    },
    "Maintain hosts": {
        "drain": ("maintain.drain:drain", "Move all tasks off an agent, for example before maintenance."),
        "undrain": ("maintain.drain:undrain", "Let a drained agent run tasks again."),
        "remove": ("maintain.remove:remove", "Take a host out of the cluster permanently."),
        "replace": ("maintain.remove:replace", "Replace a host with a new one."),
        "patch": ("maintain.patch:patch", "Install OS updates and reboot, while apps keep running."),
        "reboot": ("maintain.patch:reboot", "Reboot hosts in a safe order, while apps keep running."),
        "restart": ("maintain.services:restart", "Restart a cluster service on its hosts, without an outage."),
        "stop-cluster": ("maintain.services:stop_cluster", "Stop the services of the cluster."),
        "upgrade": ("maintain.upgrade:upgrade", "Upgrade Mesos, ZooKeeper and Marathon while apps run."),
        "rollback": ("maintain.upgrade:rollback", "Return the cluster to its version before the last upgrade."),
        "proxy": ("setup.proxy:proxy", "Configure the hosts to use your outbound HTTP proxy."),
        "selinux": ("setup.selinux:selinux", "Show or set the SELinux mode."),
        "bundle": ("setup.bundle:bundle", "Pack all software into one file, for hosts without internet."),
        "reset": ("setup.bootstrap:reset", "Undo everything that mesosctl changed on the hosts."),
    },
    "Control access": {
        "secure": ("access.secure:secure", "Turn on passwords and TLS, even in a running cluster."),
        "user": ("access.user:user", "Manage the user accounts of people and CI jobs."),
        "keys": ("access.keys:keys", "Create, install, rotate and revoke the cluster's SSH keys."),
    },
    "Back up and recover": {
        "backup": ("backup.cluster:backup", "Save the cluster's data and keys in one encrypted file."),
        "restore": ("backup.cluster:restore", "Restore the whole cluster, or single apps, from a backup."),
        "recover": ("recover:recover", "Get a cluster working again after a disaster."),
        "state": ("backup.state:state", "Move the inventory and the cluster's keys to another machine."),
        "unlock": ("maintain.unlock:unlock", "Release the locks that a killed mesosctl left on the hosts."),
    },
    "Work with other tools": {
        "api": ("workloads.api:api", "Send an HTTP request to Marathon or the leading master."),
        "inventory": ("setup.inventory:inventory", "Print the inventory in Ansible's format."),
        "render": ("setup.render:render", "Write the hosts' configuration files to a local directory."),
        "schema": ("setup.inventory:schema", "Print a JSON Schema for editors: inventory, app or job."),
        "completion": ("completion:completion", "Print a script that adds tab completion to your shell."),
    },
}
"""All commands, under the headings of `--help-all`.

Each command has a location and one line of help. The location `local.dev:dev` means the attribute `dev` of the module
`mesosctl.cli.local.dev`. The line of help is a copy of the command's own help, so that `--help` need not import the
module. A test checks that the copy matches the original.
"""
COMMANDS = {name: command for group in GROUPS.values() for name, command in group.items()}

EVERYDAY_COMMANDS = {
    "Get started": ("init", "dev"),
    "Set up a cluster": ("bootstrap", "proxy", "start-cluster"),
    "Run apps": ("app", "job", "secret"),
    "Check the cluster": ("status", "doctor", "plan", "verify"),
}
"""The commands that `--help` lists, under their headings. `--help-all` lists all commands, from `GROUPS`."""
HELP_ALL_KEY = "mesosctl.lists_all"
"""The key in click's `meta` that is set when `--help-all` was given."""

SYNONYMS = {"apply": "bootstrap", "start": "start-cluster", "stop": "stop-cluster"}
"""Alternative names for commands. Users of similar tools are likely to type these names."""
HINTS = {
    "up": "bootstrap installs and configures the hosts, start-cluster starts the services, dev runs a cluster here",
    "destroy": "reset undoes everything on the hosts, app destroy removes an app, lab down removes local hosts",
    "deploy": "app apply deploys apps from files, bootstrap installs and configures the hosts",
    "get": "app list shows the apps, nodes the agents, status the services",
    "install": "bootstrap installs and configures the hosts",
    "uninstall": "reset undoes everything on the hosts, app destroy removes an app",
    **dict.fromkeys(("delete", "rm"), "app destroy removes an app, remove takes a host out of the cluster"),
    **dict.fromkeys(("list", "ls", "ps"), "app list shows the apps, tasks their instances, nodes the agents"),
    **dict.fromkeys(("describe", "inspect", "show"), "app show describes an app, status the cluster"),
    "rollout": "app apply deploys a release, app history lists the releases, app rollback undoes one",
    "run": "app run starts an app, job run runs a command once",
    "scale": "app scale sets the number of an app's instances",
    "top": "tasks shows the CPU and memory that the instances use, nodes those of the agents",
    "update": "app update changes an app, upgrade the cluster's software, patch the hosts' operating system",
    "secret get": "a stored value cannot be read; secret list shows the names",
    "dev start": "dev --detach starts a cluster in the background",
    "dev up": "dev --detach starts a cluster in the background",
    "start cluster": "did you mean start-cluster?",
    "stop cluster": "did you mean stop-cluster?",
}
"""An explanation for the words that users may type instead of a command."""

DESTRUCTIVE_COMMANDS = ("reset", "destroy", "kill", "revoke", "down", "remove", "replace", "purge", "reboot")
"""The commands and subcommands that are never suggested as the correction of a typo."""
READING_COMMANDS = ("list", "show", "status", "logs")
"""The commands and subcommands that are suggested for any similar word, because they change nothing."""


class LazyGroup(click.Group):
    """A group whose commands are imported on first use."""

    def list_commands(self, ctx: click.Context) -> list[str]:
        return list(COMMANDS)

    def get_command(self, ctx: click.Context, cmd_name: str) -> click.Command | None:
        cmd_name = SYNONYMS.get(cmd_name, cmd_name)
        if cmd_name not in COMMANDS:
            return None
        location, _ = COMMANDS[cmd_name]
        module, _, attribute = location.partition(":")
        command: click.Command = getattr(importlib.import_module(f"mesosctl.cli.{module}"), attribute)
        return command

    def shell_complete(self, ctx: click.Context, incomplete: str) -> list[CompletionItem]:
        """Complete the name of a command or an option. click's own method would import every matching command."""
        names = [name for name in COMMANDS if name.startswith(incomplete)]
        options = click.Command.shell_complete(self, ctx, incomplete)
        return [*(CompletionItem(name, help=COMMANDS[name][1]) for name in names), *options]

    def resolve_command(
        self, ctx: click.Context, args: list[str]
    ) -> tuple[str | None, click.Command | None, list[str]]:
        """Find the command that `args` begins with.

        Fail with a hint if the command is unknown, cannot run on this operating system, or has a bad value.
        """
        # `start cluster` is valid if the inventory has that name.
        names_file = len(args) > 1 and os.path.isfile(args[1])
        for words in (args[:1], [] if names_file else args[:2]):
            if (typed := " ".join(words)) in HINTS and not ctx.resilient_parsing:
                ctx.fail(f"there is no command {typed}: {HINTS[typed]}")
        if args and args[0] not in {*COMMANDS, *SYNONYMS} and not args[0].startswith("-"):
            near = [name for name in find_near_names(args[0], COMMANDS) if _is_harmless_suggestion(args[0], name)]
            ctx.fail(f"there is no command {args[0]}" + (f"; did you mean {near[0]}?" if near else ""))

        # Check the OS before the command is imported, because most commands import fcntl, which Windows lacks.
        if sys.platform == "win32":
            raise RefusedError("native Windows is not supported; run mesosctl in WSL 2")
        if args and args[0] in ("dev", "lab") and sys.platform != "linux":
            raise RefusedError(f"`{args[0]}` needs Linux; run it on a Linux machine or in a virtual machine")

        name, command, arguments = super().resolve_command(ctx, args)
        if command and not ctx.resilient_parsing:
            check_given_values(ctx, command, arguments)
        return name, command, arguments

    def invoke(self, ctx: click.Context) -> object:
        """Run the command.

        If the user has requested JSON or YAML output, and the command fails before it has printed that output, print
        the error as JSON or YAML.
        """
        try:
            return super().invoke(ctx)
        except MesosctlError as error:
            error.what, error.fix = add_inventory(error.what), error.fix and add_inventory(error.fix)
            print_error_document(error)
            raise

    def format_commands(self, ctx: click.Context, formatter: click.HelpFormatter) -> None:
        """Write the list of commands for the help: the everyday ones, or all of them for `--help-all`."""
        lists_all = ctx.meta.get(HELP_ALL_KEY, False)
        sections: Mapping[str, Iterable[str]] = GROUPS if lists_all else EVERYDAY_COMMANDS
        width = max(map(len, COMMANDS))
        help_lines = {name: help_line for name, (_, help_line) in COMMANDS.items()}
        for title, names in sections.items():
            with formatter.section(title):
                formatter.write_dl([(name.ljust(width), help_lines[name]) for name in names])
        if not lists_all:
            formatter.write_paragraph()
            formatter.write_text(
                f"`mesosctl --help-all` lists all {len(COMMANDS)} commands, such as upgrade and backup."
            )


def _print_all_commands(ctx: click.Context, param: click.Parameter, is_given: bool) -> None:
    if is_given and not ctx.resilient_parsing:
        ctx.meta[HELP_ALL_KEY] = True
        click.echo(ctx.get_help())
        ctx.exit()


@click.group(cls=LazyGroup, context_settings={"help_option_names": ["-h", "--help"], "max_content_width": 100})
@click.version_option(__version__, prog_name="mesosctl")
@click.option(
    "--help-all",
    is_flag=True,
    is_eager=True,
    expose_value=False,
    callback=_print_all_commands,
    help="List all commands and exit.",
)
def root() -> None:
    """Install and run ZooKeeper, Mesos and Marathon on Linux hosts, over SSH.

    Together they run your apps on a cluster: Mesos shares out the hosts' CPU and memory, Marathon keeps the apps
    running, and ZooKeeper stores their state.

    You describe the cluster in a YAML file, the inventory. Commands read ./inventory.yaml, unless you pass -i FILE or
    set MESOSCTL_INVENTORY.
    """
    context = click.get_current_context()
    # Editors run `validate` on every save, so that command skips the rest, which is slow to import.
    if context.invoked_subcommand == "validate":
        return

    treat_as_interrupt("SIGINT")
    context.with_resource(repeat_lost_interrupts())

    context.call_on_close(print_ssh_config_warnings)
    # Prompt for SSH passwords only if somebody is at the terminal. All connections share the typed passwords.
    context.with_resource(share_prompts(keyboard.read_secret if keyboard.is_attended() else None, keyboard.show_notice))
    # The command logs in to each host and bastion only once, however often it needs them.
    context.with_resource(share_bastions())
    context.with_resource(share_logins())


def reduce_garbage_collection() -> None:
    """Make Python spend less time on garbage collection.

    Call this before importing a command, because most objects are created during that import.
    """
    gc.set_threshold(GC_THRESHOLD)
    # At exit, Python searches all classes and modules for garbage. Freezing them first skips that search.
    atexit.register(gc.freeze)


def main(arguments: Sequence[str] | None = None) -> None:
    """Run the command that the arguments name, and exit the process with one of the documented exit codes.

    This is the entry point of the `mesosctl` program. It turns every kind of exception into a message on standard
    error.
    """
    reduce_garbage_collection()
    arguments = _translate_help_and_version(sys.argv[1:] if arguments is None else list(arguments))
    for stream in (sys.stdout, sys.stderr):
        if isinstance(stream, io.TextIOWrapper):
            # Print a question mark for a character that the terminal's encoding lacks, instead of failing.
            stream.reconfigure(errors="replace")

    try:
        code = root.main(args=arguments, prog_name="mesosctl", standalone_mode=False)
        sys.exit(code if isinstance(code, int) else 0)
    except MesosctlError as error:
        click.echo(wrap_message(printable(f"mesosctl: {error}"), err=True), err=True)
        sys.exit(error.exit_code)
    except click.UsageError as error:
        _drop_harmful_suggestions(error)
        error.show()
        sys.exit(ExitCode.USAGE)
    except click.ClickException as error:
        error.show()
        sys.exit(ExitCode.FAILED)
    except click.Abort, KeyboardInterrupt:
        click.echo("mesosctl: interrupted", err=True)
        sys.exit(ExitCode.INTERRUPTED)
    except BrokenPipeError:
        # The program that reads our output (`head`, for example) has exited. Send the remaining output to /dev/null,
        # because flushing it at exit would fail.
        os.dup2(os.open(os.devnull, os.O_WRONLY), sys.stdout.fileno())
        sys.exit(ExitCode.OK)
    except Exception as error:
        click.echo(f"mesosctl: internal error: {type(error).__name__}: {error}\n  {_save_traceback(error)}", err=True)
        sys.exit(ExitCode.INTERNAL)


def _translate_help_and_version(arguments: list[str]) -> list[str]:
    """Return the arguments with `help COMMAND` turned into `COMMAND --help`, and `version` into `--version`."""
    if arguments in (["help", "--all"], ["help", "all"]):
        return ["--help-all"]
    if arguments[:1] in (["help"], ["version"]):
        return [*arguments[1:], f"--{arguments[0]}"]
    return arguments


def _is_harmless_suggestion(typed: str, name: str) -> bool:
    """Return whether the command or option `name` may be suggested to a user who typed an unknown word.

    A command that changes something is suggested only for a slip of the finger, and not for another word, as `set`
    would be for `get`.
    """
    typed, word = typed.lstrip("-").lower(), name.lstrip("-")
    is_slip = typed[:1] == word[:1] and bool(find_near_names(typed, [word], cutoff=0.75))
    return name in READING_COMMANDS or (is_slip and name not in DESTRUCTIVE_COMMANDS)


def _drop_harmful_suggestions(error: click.UsageError) -> None:
    """Keep only the harmless ones of the corrections that click suggests for an unknown subcommand or option."""
    typed = getattr(error, "command_name", None) or getattr(error, "option_name", "")
    suggestions = getattr(error, "possibilities", None) or []
    suggestions[:] = [name for name in suggestions if _is_harmless_suggestion(typed, name)]


def _save_traceback(error: Exception) -> str:
    """Write the traceback of an internal error to a temporary file, and return a line that asks for a bug report."""
    with tempfile.NamedTemporaryFile("w", prefix="mesosctl-defect-", suffix=".txt", delete=False) as file:
        file.writelines(traceback.format_exception(error))
    return f"please report it with {file.name}"
