"""The click options that several mesosctl commands share, as decorators, and two small helpers for commands.

Some decorators combine several options into one argument of the command. `inventory_option` passes the path of the
inventory. `run_options` passes a `RunOptions`, for the commands that work on hosts over SSH.
"""

import functools
from collections.abc import Callable, Mapping, Sequence
from contextlib import suppress
from pathlib import Path
from typing import Any

import click

from mesosctl.cli.screen import PENDING_DOCUMENT_KEY, echo, text_hidden_by
from mesosctl.cli.suggestions import keep_inventory
from mesosctl.errors import MesosctlError, UsageError
from mesosctl.inventory.find import find_inventory
from mesosctl.support.default_timeout import DefaultTimeout
from mesosctl.support.frozen import frozen
lazy from mesosctl import dev
lazy from mesosctl.apps.definitions.variables import parse_variables
lazy from mesosctl.cli.interrupts import treat_as_interrupt
lazy from mesosctl.cli.layout import format_columns
lazy from mesosctl.inspection.logs import find_component
lazy from mesosctl.inventory import load
lazy from mesosctl.model import Role
lazy from mesosctl.tasks import STAGES
lazy from mesosctl.tasks.components import COMPONENTS

_INVENTORY_KEY = "mesosctl.inventory"
"""The key in click's `meta` under which the inventory named on the command line is stored."""


def inventory_option[Function: Callable[..., Any]](function: Function) -> Function:
    """Add the argument [INVENTORY] and the option -i/--inventory.

    The user may give the path with either of the two. The command gets the path as `inventory: Path`.
    """
    argument = click.argument(
        "inventory_argument",
        metavar="[INVENTORY]",
        required=False,
        expose_value=False,
        type=click.Path(),
        callback=remember_inventory,
    )
    return argument(inventory_only_option(function))


def inventory_only_option[Function: Callable[..., Any]](function: Function) -> Function:
    """Add -i/--inventory without the argument [INVENTORY], for commands that have arguments of their own."""

    @functools.wraps(function)
    def inject(*args: Any, **kwargs: Any) -> Any:
        given_path = click.get_current_context().meta.get(_INVENTORY_KEY)
        return function(*args, inventory=_find_inventory_or_hint(given_path), **kwargs)

    option = click.option(
        "-i",
        "--inventory",
        "inventory_option",
        metavar="FILE",
        expose_value=False,
        type=click.Path(),
        callback=remember_inventory,
        help="The inventory: the YAML file that describes the cluster. "
        "Default: $MESOSCTL_INVENTORY or ./inventory.yaml.",
    )
    return option(inject)  # type: ignore[return-value]


def _find_inventory_or_hint(given_path: str | None) -> Path:
    """Return the inventory's path. Raises UsageError if there is no inventory.

    If `mesosctl dev` is running a local cluster, the error also explains that this cluster needs no inventory.
    """
    try:
        return find_inventory(given_path)
    except UsageError as error:
        if cluster := dev.find_running_cluster():
            hint = f"the cluster of `mesosctl dev` needs none: see mesosctl app list, or {cluster.urls['marathon']}"
            raise UsageError(error.what, fix=f"{error.fix}\n  {hint}") from None
        raise


def remember_inventory(ctx: click.Context, param: click.Parameter, value: str | None) -> None:
    """Store the inventory's path. This is click's callback for both [INVENTORY] and --inventory.

    Raises click.UsageError if the two give different paths.
    """
    if value is None:
        return
    if ctx.meta.get(_INVENTORY_KEY, value) != value:
        raise click.UsageError("the inventory is given twice: as an argument and with --inventory")
    ctx.meta[_INVENTORY_KEY] = keep_inventory(ctx, param, value)


def _remember_output(ctx: click.Context, param: click.Parameter, output: str) -> str:
    """Note that the user has asked for JSON or YAML, so that even an early error is printed in that format.

    This is click's callback for --output. The error handler looks for `PENDING_DOCUMENT_KEY`, which means that the JSON
    or YAML output has not been printed yet.
    """
    if output != "text":
        ctx.meta[PENDING_DOCUMENT_KEY] = ctx
    return output


output_option = click.option(
    "-o",
    "--output",
    type=click.Choice(["text", "json", "yaml"]),
    default="text",
    show_default=True,
    callback=_remember_output,
    help="Output format.",
)
quiet_option = click.option("-q", "--quiet", is_flag=True, help="Print only errors and warnings.")
bundle_option = click.option(
    "--bundle",
    metavar="FILE",
    type=click.Path(exists=True, dir_okay=False, path_type=Path),
    help="Install packages, tarballs and images from this file, which `mesosctl bundle create` made. Default: the "
    "inventory's `bundle`.",
)
accept_option = click.option(
    "--accept",
    "accepted",
    metavar="REFUSAL",
    multiple=True,
    help="Continue although a check refuses. REFUSAL is the id in its message. Some checks protect data, so read "
    "`mesosctl explain REFUSAL` first. Repeatable.",
)
_LOSSES = ("lost-service", "lost-offers", "lost-launch", "lost-tasks", "lost-apps", "not-checked")
accept_side_effects_option = click.option(
    "--accept",
    "accepted",
    metavar="ID",
    type=click.Choice(["downgrade", "old-defaults", "other-edits", *_LOSSES]),
    multiple=True,
    help="Continue despite the refusal or loss with this id. `downgrade` installs this mesosctl's version although the "
    "cluster runs a newer one, and `other-edits` also applies risky edits of the inventory. Repeatable.",
)
diff_option = click.option("--diff", is_flag=True, help="Show changes to files as diffs.")


def _parse_variables(ctx: click.Context, param: click.Parameter, arguments: tuple[str, ...]) -> Mapping[str, str]:
    return {} if ctx.resilient_parsing else parse_variables(arguments)


var_option = click.option(
    "--var",
    "file_variables",
    metavar="NAME=VALUE",
    multiple=True,
    callback=_parse_variables,
    help="Replace ${var.NAME} in the values of the definitions with VALUE. Repeatable.",
)
dry_run_option = click.option(
    "-n", "--dry-run", is_flag=True, help="Only show what would change. Exit with 2 if anything would."
)
yes_option = click.option("-y", "--yes", is_flag=True, help="Do not ask for confirmation.")
ignored_yes_option = click.option("-y", "--yes", is_flag=True, expose_value=False, hidden=True)
"""A hidden --yes that has no effect, for commands that change a cluster without asking.

A script can therefore pass --yes to every command, without knowing which commands ask.
"""
no_stop_option = click.option(
    "--no-stop", is_flag=True, help="Copy volumes without stopping their instances. The copy may be inconsistent."
)
no_local_copy_option = click.option(
    "--no-local-copy",
    is_flag=True,
    help="Make no temporary copy on the host. Each instance then stays stopped until its volumes have been "
    "transferred.",
)


@frozen(kw_only=True)
class RunOptions:
    """The options of all commands that work on hosts."""

    limit: tuple[str, ...] = ()
    parallel: int = 32
    timeout: float = 1800
    """Seconds that one stage (a phase of the installation, such as ZooKeeper's) may take on one host."""
    step_timeout: int = 900
    """Seconds that one step of a stage, such as the installation of a package, may take."""
    ask_login: bool = False
    """Whether to prompt for the hosts' login password."""
    ask_sudo: bool = False
    """Whether to prompt for the hosts' sudo password."""
    output: str = "text"
    """`text`, `json` or `yaml`."""
    verbose: bool = False


def change_options[Function: Callable[..., Any]](function: Function) -> Function:
    """Add --dry-run, --diff and --yes. The command gets them as `dry_run`, `diff` and `yes`."""
    return dry_run_option(diff_option(yes_option(function)))


def run_options[Function: Callable[..., Any]](function: Function) -> Function:
    """Add the options of every command that works on hosts. The command gets them as one `options: RunOptions`."""
    return run_options_without()(function)


def run_options_with_stages[Function: Callable[..., Any]](function: Function) -> Function:
    """Like `run_options`, but --limit also accepts the names of stages, which are the phases of an installation."""
    return _make_run_options_decorator(_RUN_OPTIONS | {"limit": _make_limit_option(with_stages=True)})(function)


def run_options_without[Function: Callable[..., Any]](*names: str) -> Callable[[Function], Function]:
    """Like `run_options`, but leave out some options. `names` are their field names in `RunOptions`.

    Use this if an option makes no sense for a command, or if the command defines that option differently.
    """
    return _make_run_options_decorator({name: option for name, option in _RUN_OPTIONS.items() if name not in names})


def _make_run_options_decorator[Function: Callable[..., Any]](
    options: dict[str, Callable[[Any], Any]],
) -> Callable[[Function], Function]:
    """Return a decorator that adds these click options, and passes their values to the command as a `RunOptions`.

    If --output asks for JSON or YAML, the command's ordinary text output is suppressed.
    """

    def decorate(function: Function) -> Function:
        @functools.wraps(function)
        def inject(*args: Any, **kwargs: Any) -> Any:
            option_values = RunOptions(**{name: kwargs.pop(name) for name in options})
            with text_hidden_by(option_values.output):
                return function(*args, options=option_values, **kwargs)

        decorated: Any = inject
        for option in reversed(options.values()):
            decorated = option(decorated)
        return decorated  # type: ignore[no-any-return]

    return decorate


def _list_host_names(inventory: str | None) -> list[str]:
    """Return the names of an inventory's hosts, or [] if it cannot be read. The command itself will report why."""
    with suppress(MesosctlError):
        return [host.name for host in load.load_inventory(find_inventory(inventory), require_secrets=False).hosts]
    return []


def complete_host(ctx: click.Context, param: click.Parameter, incomplete: str) -> list[str]:
    """Return the shell completions for an argument that is one of the inventory's hosts."""
    inventory = ctx.meta.get(_INVENTORY_KEY) or ctx.params.get("inventory")
    return [name for name in _list_host_names(inventory) if name.startswith(incomplete)]


def complete_service(ctx: click.Context, param: click.Parameter, incomplete: str) -> list[str]:
    """Return the shell completions for an argument that is one of the cluster's services."""
    return [component.service for component in COMPONENTS if component.service.startswith(incomplete)]


def _check_service(ctx: click.Context, param: click.Parameter, name: str) -> str:
    """Refuse an unknown service before the inventory is looked for, because the user may have meant an app."""
    if not ctx.resilient_parsing:
        find_component(name, app_command=str(ctx.command.name))
    return name


service_argument = click.argument("service", callback=_check_service, shell_complete=complete_service)
"""The argument SERVICE, for a command that has a namesake among the commands of `mesosctl app`."""


def complete_limit(inventory: str | None, incomplete: str, *, with_stages: bool) -> list[str]:
    """Return the shell completions for --limit: the inventory's hosts, the roles, and optionally the stages.

    `inventory` is the path from the command line, if any. `incomplete` is the text that the user has typed so far. Only
    the part after its last comma is completed.
    """
    names = [*_list_host_names(inventory), *Role, *(stage.name for stage in STAGES if with_stages)]
    head, comma, last = incomplete.rpartition(",")
    return [f"{head}{comma}{name}" for name in dict.fromkeys(names) if name.startswith(last)]


def _make_limit_option[Function: Callable[..., Any]](*, with_stages: bool) -> Callable[[Function], Function]:
    def complete(ctx: click.Context, param: click.Parameter, incomplete: str) -> list[str]:
        # click stops parsing at the option that is being completed. So if an [INVENTORY] argument follows that option,
        # the argument is still unparsed in `ctx.args`.
        first_unparsed = next(iter(ctx.args), None)
        inventory = ctx.meta.get(_INVENTORY_KEY) or first_unparsed
        return complete_limit(inventory, incomplete, with_stages=with_stages)

    other_kinds = ", roles or stages" if with_stages else " or roles"
    help_text = f"Work only on these hosts{other_kinds}, separated by commas. The wildcards * and ? match hosts."
    return click.option("-l", "--limit", multiple=True, metavar="NAMES", shell_complete=complete, help=help_text)


limit_option = _make_limit_option(with_stages=False)

parallel_option = click.option(
    "--parallel",
    type=click.IntRange(min=1),
    default=RunOptions().parallel,
    show_default=True,
    metavar="N",
    help="How many hosts to work on at the same time.",
)

ask_login_option = click.option(
    "-k", "--ask-password", "ask_login", is_flag=True, help="Prompt for the SSH password of the hosts."
)
ask_sudo_option = click.option(
    "-K", "--ask-sudo-password", "ask_sudo", is_flag=True, help="Prompt for the sudo password of the hosts."
)

_RUN_OPTIONS: dict[str, Callable[[Any], Any]] = {
    "limit": limit_option,
    "parallel": parallel_option,
    "timeout": click.option(
        "--timeout",
        type=click.FloatRange(min=1),
        default=RunOptions().timeout,
        show_default=True,
        metavar="SECONDS",
        help="Time limit for one stage of the work on one host, such as setting up ZooKeeper.",
    ),
    "step_timeout": click.option(
        "--step-timeout",
        type=click.IntRange(min=1),
        default=RunOptions().step_timeout,
        show_default=True,
        metavar="SECONDS",
        help="Time limit for one step, such as a package installation.",
    ),
    "ask_login": ask_login_option,
    "ask_sudo": ask_sudo_option,
    "output": output_option,
    "verbose": click.option("-v", "--verbose", is_flag=True, help="List every step on every host."),
}


def treat_termination_as_interrupt() -> None:
    """Make SIGTERM and SIGHUP raise KeyboardInterrupt.

    A cancelled CI job or a closed terminal then ends the command as cleanly as Ctrl-C does.
    """
    treat_as_interrupt("SIGTERM", "SIGHUP")


def print_table(rows: Sequence[tuple[str, ...]], *, optional: Sequence[str] = (), ends_with_text: bool = False) -> None:
    """Print rows as aligned columns that fit the terminal. `layout.format_columns` explains the arguments."""
    for line in format_columns(rows, optional=optional, ends_with_text=ends_with_text):
        echo(line)


def mark_default_timeout(context: click.Context, parameter: click.Parameter, seconds: float) -> float:
    """Return the value of a --timeout option, as a `DefaultTimeout` if the user has not given the option."""
    is_default = context.get_parameter_source(parameter.name or "") is click.core.ParameterSource.DEFAULT
    return DefaultTimeout(seconds) if is_default else seconds
