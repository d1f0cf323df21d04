"""Prints the JSON or YAML output of a command that changes something, whether the command succeeds or fails.

A user requests this output, the *document*, with `--output`. This module supplies the *envelope*, four fields that
describe how the command ended: `action`, `dry_run`, `result` and `error`. docs/reference/commands.md lists all fields.

The envelope is printed in two situations:

- A command with the decorator `with_output_document` always prints the envelope together with its own fields. The
  command's usual text goes to standard error.
- Other commands, such as `status` and `app show`, print their own document without an envelope. If such a command
  fails before printing its document, `print_error_document` prints the bare envelope instead.

A command must print only one document. So while a requested document has not been printed yet, click's `meta` has the
key `PENDING_DOCUMENT_KEY`, whose value is the command's click context. `render` prints the document and removes the
key.
"""

import functools
from collections.abc import Callable, Iterator
from contextlib import contextmanager, suppress
from typing import Any

import click

from mesosctl.cli.common import output_option
from mesosctl.cli.screen import PENDING_DOCUMENT_KEY, Fields, render, text_to_stderr
from mesosctl.cli.suggestions import add_inventory
from mesosctl.errors import ExitCode, MesosctlError
from mesosctl.support.snippets import remove_snippets

_ACTION_KEY = "mesosctl.action"
"""The key in click's `meta` for the value of the field `action`.

Only `with_output_document` sets this key, and only if the user has requested the document.
"""
RESULTS_BY_EXIT_CODE = {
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
    """

    def decorate(function: Callable[..., ExitCode]) -> Callable[..., ExitCode]:
        # The decorator `run_options` also adds --output, and hides the command's text if the value is JSON or YAML.
        # Here the text should go to standard error instead. So if the command has that option, always pass
        # `output="text"`.
        has_output_option = any(param.name == "output" for param in getattr(function, "__click_params__", ()))
        run_with_text = functools.partial(function, output="text") if has_output_option else function

        @functools.wraps(function)
        def command(output: str, **arguments: Any) -> ExitCode:
            if output == "text":
                return run_with_text(**arguments)
            context = click.get_current_context()
            context.meta.update({PENDING_DOCUMENT_KEY: context, _ACTION_KEY: action})
            # `text_to_stderr` keeps standard output free for the document. `reporting_errors` and `conclude` expect a
            # function that returns the command's own fields. No such fields are known here, so pass `dict`, which
            # returns `{}`. A command that has its own fields calls `conclude` itself, and the call here then prints
            # nothing.
            with text_to_stderr(), reporting_errors(dict):
                return conclude(run_with_text(**arguments), dict)

        return command if has_output_option else output_option(command)

    return decorate


def is_requested() -> bool:
    """Return whether the current command has `with_output_document`, and the user has asked for its document."""
    context = click.get_current_context(silent=True)
    return context is not None and _ACTION_KEY in context.meta


def conclude(code: ExitCode, fields: Callable[[], Fields], error: MesosctlError | None = None) -> ExitCode:
    """Print the document if it was requested and has not been printed yet. Return `code` unchanged.

    `fields` is a function that returns the command's own fields.
    """
    if is_requested():
        _print_once(code, fields, error)
    return code


@contextmanager
def reporting_errors(fields: Callable[[], Fields]) -> Iterator[None]:
    """If the `with` block raises, print the document with the error, and raise the exception again.

    `fields` returns the command's own fields. If these blocks are nested, the innermost block prints the document,
    because it has the most information.
    """
    try:
        yield
    except KeyboardInterrupt, click.Abort:
        conclude(ExitCode.INTERRUPTED, fields)
        raise
    except MesosctlError as error:
        conclude(error.exit_code, fields, error)
        raise
    except BaseException:
        conclude(ExitCode.FAILED, fields)
        raise


def print_error_document(error: MesosctlError) -> None:
    """Print only the envelope, for a command that has failed before it could print its own document."""
    _print_once(error.exit_code, dict, error)


def _print_once(code: ExitCode, fields: Callable[[], Fields], error: MesosctlError | None) -> None:
    """Print the envelope and the command's fields, if a document was requested and has not been printed yet."""
    command_context = click.get_current_context().meta.get(PENDING_DOCUMENT_KEY)
    if not command_context:
        return

    # By default, the action is the command's path without the leading `mesosctl`. `plan` is always a dry run.
    envelope = {
        "action": command_context.meta.get(_ACTION_KEY) or command_context.command_path.partition(" ")[2],
        "dry_run": command_context.params.get("dry_run", command_context.info_name == "plan"),
        "result": RESULTS_BY_EXIT_CODE.get(code, "failed"),
        "error": _make_error_fields(error) if error else None,
    }
    # The program that reads our output may have exited. Ignore that, so that the exit code still reports the result.
    with suppress(BrokenPipeError):
        render(fields(), command_context.params["output"], document=lambda own_fields: {**envelope, **own_fields})


def _make_error_fields(error: MesosctlError) -> dict[str, str]:
    # Use only the first line. Further lines may quote app definitions and files, and those may contain secrets.
    message = error.what.partition("\n")[0].removesuffix(":")
    fix = remove_snippets(error.fix or "")
    return {"message": add_inventory(message), "where": error.where or "", "fix": add_inventory(fix)}
