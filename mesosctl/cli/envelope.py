"""The fields that a document has however its command ends: `action`, `dry_run`, `result` and `error`.

A `documented` command prints them with the fields of its view, and its text goes to standard error. Other commands
on hosts print them only if an error comes before their own document. docs/reference/commands.md lists all fields.
"""

from __future__ import annotations

import functools
from collections.abc import Callable, Iterator
from contextlib import contextmanager, suppress
from typing import Any

import click

from mesosctl.cli.common import output_option
from mesosctl.cli.screen import OWES_DOCUMENT, Fields, render, text_aside
from mesosctl.errors import ExitCode, MesosctlError

_ACTION = "mesosctl.action"
RESULTS = {
    ExitCode.OK: "ok",
    ExitCode.CHANGES_PENDING: "pending",
    ExitCode.REFUSED: "refused",
    ExitCode.INTERRUPTED: "interrupted",
}
"""The field `result` by exit code; any other code is `failed`."""


def documented(action: str) -> Callable[[Callable[..., ExitCode]], Callable[..., ExitCode]]:
    """Adds -o/--output. Put it right below `click.command`, so that it sees the errors of other decorators too.

    A command with `run_options` has the option already, and always gets `text` there.
    """

    def decorate(function: Callable[..., ExitCode]) -> Callable[..., ExitCode]:
        has_option = any(param.name == "output" for param in getattr(function, "__click_params__", ()))
        as_text = functools.partial(function, output="text") if has_option else function

        @functools.wraps(function)
        def command(output: str, **given: Any) -> ExitCode:
            if output == "text":
                return as_text(**given)
            context = click.get_current_context()
            context.meta.update({OWES_DOCUMENT: context, _ACTION: action})
            with text_aside(), reporting_errors(dict):
                return conclude(as_text(**given), dict)

        return command if has_option else output_option(command)

    return decorate


def is_requested() -> bool:
    """Whether the command is `documented`, and was asked for its document."""
    context = click.get_current_context(silent=True)
    return context is not None and _ACTION in context.meta


def conclude(code: ExitCode, fields: Callable[[], Fields], error: MesosctlError | None = None) -> ExitCode:
    """Print the document of a `documented` command, if one was requested and is still owed. Returns the `code`."""
    if is_requested():
        _print_once(code, fields, error)
    return code


@contextmanager
def reporting_errors(fields: Callable[[], Fields]) -> Iterator[None]:
    """Conclude with these fields if the body raises. Of nested blocks the innermost counts, since it knows most."""
    try:
        yield
    except (KeyboardInterrupt, click.Abort):
        conclude(ExitCode.INTERRUPTED, fields)
        raise
    except MesosctlError as error:
        conclude(error.exit_code, fields, error)
        raise
    except BaseException:
        conclude(ExitCode.FAILED, fields)
        raise


def print_error_document(error: MesosctlError) -> None:
    """Print the common fields for a command on hosts that has failed before it had a document of its own."""
    _print_once(error.exit_code, dict, error)


def _print_once(code: ExitCode, fields: Callable[[], Fields], error: MesosctlError | None) -> None:
    command = click.get_current_context().meta.get(OWES_DOCUMENT)
    if not command:
        return
    common = {
        "action": command.meta.get(_ACTION) or command.command_path.partition(" ")[2],
        "dry_run": command.params.get("dry_run", command.info_name == "plan"),
        "result": RESULTS.get(code, "failed"),
        "error": _error_fields(error) if error else None,
    }
    with suppress(BrokenPipeError):  # without a reader, the exit code still reports the result
        render(fields(), command.params["output"], document=lambda own: {**common, **own})


def _error_fields(error: MesosctlError) -> dict[str, str]:
    # further lines quote definitions and files, which may hold secrets
    message = error.what.partition("\n")[0].removesuffix(":")
    return {"message": message, "where": error.where or "", "fix": error.fix or ""}
