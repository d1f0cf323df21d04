"""Everything that a command asks: confirmations and secrets. What a host asks during a login is in `keyboard`."""

from __future__ import annotations

import sys
from contextlib import redirect_stdout

import click

from mesosctl.cli.screen import echo, screen
from mesosctl.errors import RefusedError, UsageError


def has_terminal() -> bool:
    return sys.stdin.isatty()


def require_operator(fix: str = "add --yes, or --dry-run") -> None:
    """Raise UsageError unless someone can read a plan and confirm it."""
    if not has_terminal():
        raise UsageError("confirmation needed, but standard input is not a terminal", fix=fix)
    if screen.hidden_by:
        raise UsageError(f"confirmation needed, but --output {screen.hidden_by} shows no plan", fix=fix)


def confirm(question: str, answer: str = "", *, preface: str = "", declined: str = "nothing was changed") -> None:
    """Ask for a yes, or for the word `answer`. Raises RefusedError for any other reply, and UsageError."""
    require_operator("add --yes")
    echo(preface)
    with redirect_stdout(screen.stream):  # with `err`, some versions of click still write a blank to standard output
        if not answer and not click.confirm(question):
            raise RefusedError(declined)
        if answer and click.prompt(question, default="", show_default=False) != answer:
            raise RefusedError(f"that is not {answer}; {declined}")


def about(cluster: str, question: str) -> str:
    """Return the question with the name of the cluster that it concerns."""
    words = (word.strip("?,.") for word in question.split())
    return question if cluster in words else f"Cluster {cluster}: {question}"


def ask_secret(what: str, *, fix: str, detail: str = "", twice: bool = False) -> str:
    """Prompt for a secret without showing it. Raises UsageError, with the `fix`, if there is no terminal."""
    if not has_terminal():
        raise UsageError(f"cannot prompt for the {what}: standard input is not a terminal", fix=fix)
    prompt = f"{what[0].upper()}{what[1:]} {detail}".rstrip()
    with redirect_stdout(screen.stream):
        return str(click.prompt(prompt, hide_input=True, confirmation_prompt=twice, err=True))
