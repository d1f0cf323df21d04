"""The click options that the `mesosctl app` commands share, as decorators.

Three decorators build on each other. `waiting_options` is for any command that waits for a deployment.
`deployment_options` is for a command that also starts the deployment. `release_options` is for a *release*: a
deployment that starts new instances, and fails if they do not work.
"""

import functools
from collections.abc import Callable
from itertools import pairwise
from typing import Any

import click

from mesosctl.apps.operations.tracking import WaitOptions
from mesosctl.cli.common import dry_run_option, mark_default_timeout, quiet_option, treat_termination_as_interrupt
from mesosctl.cli.connection import connection_options
from mesosctl.cli.screen import echo

_DEFAULTS = WaitOptions()
F_BEFORE_FILE_KEY = "mesosctl.f_before_file"
"""The key in click's `meta` that is set if the user has typed `-f FILE`, and so may not have meant --force."""


class _ForceOption(click.Option):
    """Leaves `-f` out of the help, because users of kubectl would read it as "file"."""

    def get_help_record(self, ctx: click.Context) -> tuple[str, str]:
        return "--force", self.help or ""


class CommandWithFiles(click.Command):
    """A command that accepts files and --force, and explains `-f FILE`."""

    def parse_args(self, ctx: click.Context, args: list[str]) -> list[str]:
        words_after_flag = {word for flag, word in pairwise(args) if flag == "-f"}
        remaining = super().parse_args(ctx, args)
        if not ctx.resilient_parsing and ctx.params["force"] and words_after_flag.intersection(ctx.params["files"]):
            ctx.meta[F_BEFORE_FILE_KEY] = "--force" not in args
            echo("note: -f means --force, which replaces a deployment in progress; a file needs no option", err=True)
        return remaining


force_option = click.option(
    "-f",
    "--force",
    cls=_ForceOption,
    is_flag=True,
    help="If another deployment is in progress, replace it with this one.",
)
rollback_option = click.option(
    "--rollback/--no-rollback",
    default=True,
    show_default=True,
    help="Return to the previous version if the new instances fail.",
)


def _make_seconds_option(name: str, default: float, help: str) -> Callable[[Any], Any]:
    seconds = click.FloatRange(min=0)
    return click.option(name, type=seconds, default=default, show_default=True, metavar="SECONDS", help=help)


_patience_option = _make_seconds_option(
    "--patience",
    _DEFAULTS.patience,
    "How long a new instance may wait for a host, be unreachable through the ingress, or stay unhealthy, "
    "before the deployment fails. A health check's grace period and interval are added to this.",
)
stable_option = _make_seconds_option(
    "--stable",
    _DEFAULTS.stable,
    "How long the new instances must keep running before the deployment counts as successful.",
)
_timeout_option: Callable[[Any], Any] = click.option(
    "--timeout",
    type=click.FloatRange(min=0.1),
    default=float(_DEFAULTS.timeout),
    show_default=True,
    metavar="SECONDS",
    callback=mark_default_timeout,
    help="How long to wait for the deployment. The default does not count downloads, or the time that the "
    "definition gives instances to start and stop.",
)
_wait_option = click.option(
    "--wait/--no-wait", default=True, show_default=True, help="Wait until the deployment is complete."
)


def waiting_options[Function: Callable[..., Any]](function: Function) -> Function:
    """Add --timeout, --quiet and the options that select a Marathon.

    The command gets them as `options: WaitOptions`, `quiet` and `connection`. If `deployment_options` or
    `release_options` has added --wait, --patience or --stable, their values go into `WaitOptions` too.
    """

    @functools.wraps(function)
    def inject(*args: Any, **kwargs: Any) -> Any:
        # A cancelled pipeline should learn what becomes of its deployment.
        treat_termination_as_interrupt()
        wait_values = {name: kwargs.pop(name) for name in ("wait", "timeout", "patience", "stable") if name in kwargs}
        return function(*args, options=WaitOptions(**wait_values), **kwargs)

    decorated: Function = _timeout_option(quiet_option(connection_options(inject)))
    return decorated


def deployment_options[Function: Callable[..., Any]](function: Function) -> Function:
    """Add `waiting_options`, --wait/--no-wait and --dry-run. The command also gets `dry_run`."""
    return dry_run_option(_wait_option(waiting_options(function)))


def release_options[Function: Callable[..., Any]](function: Function) -> Function:
    """Add `deployment_options`, --patience and --stable. The last two decide when a release has failed or succeeded."""
    decorated: Function = _patience_option(stable_option(deployment_options(function)))
    return decorated
