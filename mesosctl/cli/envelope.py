"""Prints the JSON or YAML "document" of a command that changes something, however that command ends.

A user requests the document with `--output`. This module supplies its envelope, the four fields that it always has:
`action`, `dry_run`, `result` and `error`. A command decorated with `with_output_document` prints these together with
its own fields, and its usual text goes to standard error. Other commands on hosts have a document of their own, and
print the envelope only if they fail before that. docs/reference/commands.md lists all fields.

While a document is requested and not yet printed, click's `meta[OWES_DOCUMENT]` holds the command's click context.
`render` removes the key when it prints the document.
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

_ACTION_KEY = "mesosctl.action"
"""The key in click's `meta` for the value of the field `action`. It is set only if the document was requested."""
RESULTS = {
    ExitCode.OK: "ok",
    ExitCode.CHANGES_PENDING: "pending",
    ExitCode.REFUSED: "refused",
    ExitCode.INTERRUPTED: "interrupted",
}
"""The value of the field `result` for each exit code. Any other code gives `failed`."""


def with_output_document(action: str) -> Callable[[Callable[..., ExitCode]], Callable[..., ExitCode]]:
    """Return a decorator that adds -o/--output to a command, and makes sure that the requested document is printed.

    `action` is the value of the document's field `action`. Put the decorator right below `click.command`, so that it
    also sees the errors of the other decorators.

    A command with the decorator `run_options` already has --output, and would hide its text for JSON or YAML. Such a
    command is always given `output="text"`, so that its text is kept, and goes to standard error.
    """

    def decorate(function: Callable[..., ExitCode]) -> Callable[..., ExitCode]:
        has_option = any(param.name == "output" for param in getattr(function, "__click_params__", ()))
        as_text = functools.partial(function, output="text") if has_option else function

        @functools.wraps(function)
        def command(output: str, **arguments: Any) -> ExitCode:
            if output == "text":
                return as_text(**arguments)
            context = click.get_current_context()
            context.meta.update({OWES_DOCUMENT: context, _ACTION_KEY: action})
            # `text_aside` sends the text to standard error. `dict` serves as a function that returns no extra fields.
            with text_aside(), reporting_errors(dict):
                return conclude(as_text(**arguments), dict)

        return command if has_option else output_option(command)

    return decorate


def is_requested() -> bool:
    """Return whether the current command has `with_output_document`, and the user has asked for its document."""
    context = click.get_current_context(silent=True)
    return context is not None and _ACTION_KEY in context.meta


def conclude(code: ExitCode, fields: Callable[[], Fields], error: MesosctlError | None = None) -> ExitCode:
    """Print the document if it was requested and has not been printed yet, and return `code`.

    `fields` returns the command's own fields.
    """
    if is_requested():
        _print_once(code, fields, error)
    return code


@contextmanager
def reporting_errors(fields: Callable[[], Fields]) -> Iterator[None]:
    """If the `with` block raises, print the document with the error and the result of `fields`, and raise again.

    Where such blocks are nested, the innermost one prints the document, since it knows the most.
    """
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
    """Print only the envelope, for a command on hosts that has failed before it could print its own document."""
    _print_once(error.exit_code, dict, error)


def _print_once(code: ExitCode, fields: Callable[[], Fields], error: MesosctlError | None) -> None:
    """Print the envelope and the command's fields, unless no document is requested or one has already been printed."""
    command_context = click.get_current_context().meta.get(OWES_DOCUMENT)
    if not command_context:
        return

    # By default, the action is the command's path without the leading `mesosctl`. `plan` is always a dry run.
    envelope = {
        "action": command_context.meta.get(_ACTION_KEY) or command_context.command_path.partition(" ")[2],
        "dry_run": command_context.params.get("dry_run", command_context.info_name == "plan"),
        "result": RESULTS.get(code, "failed"),
        "error": _make_error_fields(error) if error else None,
    }
    # If the reader of the output has exited, the exit code still reports the result.
    with suppress(BrokenPipeError):
        render(fields(), command_context.params["output"], document=lambda own_fields: {**envelope, **own_fields})


def _make_error_fields(error: MesosctlError) -> dict[str, str]:
    # Use only the first line. Further lines quote definitions and files, which may contain secrets.
    message = error.what.partition("\n")[0].removesuffix(":")
    return {"message": message, "where": error.where or "", "fix": error.fix or ""}
