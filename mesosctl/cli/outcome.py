"""`-o json|yaml` for commands that print text as they go.

A `documented` command prints its text as always, and passes the same facts to `note` and `add`. If a document is
requested, the text goes to standard error, and the facts to standard output when the command ends, also after an error.
docs/reference/commands.md lists the fields.
"""

from __future__ import annotations

import functools
import sys
from collections.abc import Callable
from contextlib import redirect_stdout, suppress
from typing import Any

import click

from mesosctl.cli.common import OWES_DOCUMENT, output_option, print_document
from mesosctl.errors import ExitCode, MesosctlError

_META = "mesosctl.outcome"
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
            document = {"action": action, "dry_run": given.get("dry_run", False), "result": "failed", "error": None}
            click.get_current_context().meta[_META] = document
            code = ExitCode.FAILED
            try:
                with redirect_stdout(sys.stderr):
                    code = as_text(**given)
            except (KeyboardInterrupt, click.Abort):
                code = ExitCode.INTERRUPTED
                raise
            except MesosctlError as error:
                code = error.exit_code
                note(error=_error_fields(error))
                raise
            finally:
                note(result=RESULTS.get(code, "failed"))
                with suppress(BrokenPipeError):  # without a reader, the exit code still reports the result
                    print_document(document, output)
            return code

        return command if has_option else output_option(command)

    return decorate


def print_error_document(error: MesosctlError) -> None:
    """Print the common fields for a command on hosts that has failed before it had a document of its own."""
    if command := click.get_current_context().meta.get(OWES_DOCUMENT):
        document = {
            "action": command.command_path.partition(" ")[2],
            "dry_run": command.params.get("dry_run", command.info_name == "plan"),
            "result": RESULTS.get(error.exit_code, "failed"),
            "error": _error_fields(error),
        }
        with suppress(BrokenPipeError):
            print_document(document, command.params["output"])


def _error_fields(error: MesosctlError) -> dict[str, str]:
    # further lines quote definitions and files, which may hold secrets
    message = error.what.partition("\n")[0].removesuffix(":")
    return {"message": message, "where": error.where or "", "fix": error.fix or ""}


def note(**fields: object) -> None:
    """Set fields of the document. They must hold no secrets."""
    _document().update(fields)


def add(field: str, **item: object) -> dict[str, object]:
    """Append an item to a list of the document. Returns the item, so that the caller can complete it later."""
    _document().setdefault(field, []).append(item)
    return item


def wants_run(*, writes: bool) -> bool:
    """Whether a run on hosts belongs in `runs`. Plans count only in a dry run: otherwise the real run follows."""
    document = _document()
    return bool(document) and (writes or document["dry_run"])


def _document() -> dict[str, Any]:
    """The document of the current command, or an empty one that nobody reads."""
    context = click.get_current_context(silent=True)
    document: dict[str, Any] = context.meta.get(_META, {}) if context else {}
    return document
