"""Asks the user at the terminal for a confirmation or a password, and fails clearly if nobody can answer.

When a host asks for a password in the middle of an SSH login, `keyboard.py` prompts instead.
"""

import sys
from contextlib import redirect_stdout

import click

from mesosctl.cli import keyboard
from mesosctl.cli.screen import echo, screen
from mesosctl.errors import RefusedError, UsageError
from mesosctl.support import work_clock


def has_terminal() -> bool:
    return sys.stdin.isatty()


def can_confirm() -> bool:
    """Return whether a person could read a plan and confirm it."""
    return has_terminal() and not screen.hidden_by


def is_attended() -> bool:
    """Return whether the command may ask a question that its caller does not expect, without stalling a script."""
    return keyboard.is_attended() and not screen.hidden_by


def require_operator(fix: str = "add --yes, or --dry-run") -> None:
    """Raise UsageError unless a person can read the plan and confirm it. `fix` is the advice in that error."""
    if not has_terminal():
        raise UsageError("confirmation needed, but standard input is not a terminal", fix=fix)
    # `screen.hidden_by` is `json` or `yaml` if that format is printed instead of the usual text. The user would then
    # not see the plan.
    if screen.hidden_by:
        raise UsageError(f"confirmation needed, but --output {screen.hidden_by} shows no plan", fix=fix)


def confirm(question: str, answer: str = "", *, preface: str = "", declined: str = "nothing was changed") -> None:
    """Ask for confirmation, and raise RefusedError with the message `declined` if the user does not give it.

    Normally the user answers yes or no. If `answer` is given, the user must type that exact word instead. `preface` is
    printed before the question. Raises UsageError if nobody can answer.
    """
    require_operator("add --yes")
    echo(preface)
    # The prompt may have to go to standard error. click's `err=True` is not enough for that, because some versions of
    # click still write a space to standard output. So redirect standard output.
    with redirect_stdout(screen.stream), work_clock.pause():
        if not answer and not click.confirm(question):
            raise RefusedError(declined)
        if answer and click.prompt(question, default="", show_default=False) != answer:
            raise RefusedError(f"that is not {answer}; {declined}")


def offer(question: str) -> bool:
    """Return whether the user wants an optional step. The answer is no if nobody is there."""
    if not is_attended():
        return False
    with redirect_stdout(screen.stream), work_clock.pause():
        return click.confirm(question)


def ask_text(prompt: str, *, default: str = "") -> str:
    """Prompt for a line of text. An empty answer gives the default."""
    with redirect_stdout(screen.stream), work_clock.pause():
        return str(click.prompt(prompt, default=default, show_default=bool(default), err=True)).strip()


def add_cluster_name(cluster: str, question: str) -> str:
    """Return the question, prefixed with the cluster's name unless the question already contains that name."""
    words = (word.strip("?,.") for word in question.split())
    return question if cluster in words else f"Cluster {cluster}: {question}"


def ask_secret(what: str, *, fix: str, detail: str = "", twice: bool = False) -> str:
    """Prompt for a secret without showing it. Raises UsageError, with the advice `fix`, if there is no terminal.

    The prompt is `what` followed by `detail`. For example, "password of alice" and "at SERVER" give the prompt
    "Password of alice at SERVER".
    """
    if not has_terminal():
        raise UsageError(f"cannot prompt for the {what}: standard input is not a terminal", fix=fix)
    prompt = f"{what[0].upper()}{what[1:]} {detail}".rstrip()
    with redirect_stdout(screen.stream), work_clock.pause():
        return str(click.prompt(prompt, hide_input=True, confirmation_prompt=twice, err=True))
