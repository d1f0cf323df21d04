"""Asks the operator for passwords and passphrases when a login needs them, once for all hosts and connections.

A question is open until a host accepts an answer, or the attempts are used up. While it is open, one host at a time
tries an answer and the others wait: with accounts in a directory, a typo that many hosts try would lock the account.
For the same reason a host that has rejected the accepted answer does not get it again.
"""

from __future__ import annotations

import copy
import threading
from collections.abc import Callable, Hashable, Iterator
from contextlib import contextmanager
from enum import Enum, auto
from typing import NamedTuple

ATTEMPTS = 3
"""Answers that are tried for one question, on all hosts together."""

IsInterrupted = Callable[[], bool]
Terminal = Callable[[str, IsInterrupted], str]
"""Shows a prompt and reads a secret, in any thread. Returns "" if there is no answer."""


class Purpose(Enum):
    LOGIN = auto()
    BASTION = auto()
    SUDO = auto()
    PASSPHRASE = auto()


class Question(NamedTuple):
    purpose: Purpose
    subject: Hashable
    """What the hosts that share the answer have in common: a user, or a key file."""


class Reply(Enum):
    ACCEPTED = auto()
    REJECTED = auto()
    WITHHELD = auto()
    """Not tried on this host, because others have used up the attempts."""
    MISSING = auto()


class _Answers:
    """The state of one question."""

    def __init__(self, untried: str) -> None:
        self.turn = threading.Lock()
        self.untried = untried
        self.accepted = ""
        self.attempts = 0
        self.is_declined = False
        self.rejected_by: set[str] = set()


class Prompts:
    """What the operator has typed during one command. Shared by all its transports and threads."""

    def __init__(self, terminal: Terminal | None = None) -> None:
        self.terminal = terminal
        self.typed_ahead: dict[Purpose, str] = {}
        """The answers to -k and -K."""
        self.logged_in: set[str] = set()
        """Servers that have accepted a login. If one refuses later, as while it boots, no question stalls the run."""
        self._answers: dict[Question, _Answers] = {}

    def without_questions(self) -> Prompts:
        """Shares these answers, but asks for no others."""
        quiet = copy.copy(self)
        quiet.terminal = None
        return quiet

    def accepted(self, question: Question, host: str = "") -> str:
        """The answer that has worked, or "" if there is none or this host has rejected it."""
        answers = self._answers.get(question)
        return answers.accepted if answers and host not in answers.rejected_by else ""

    def reject(self, question: Question, host: str) -> None:
        """Note that the accepted answer does not work on this host."""
        self._answers[question].rejected_by.add(host)

    def answer(
        self,
        question: Question,
        host: str,
        works: Callable[[str], bool],
        *,
        prompt: str | None,
        is_interrupted: IsInterrupted,
        guess: str = "",
    ) -> Reply:
        """Find an answer that `works` on a host. A `guess` is tried first. Without a `prompt`, nothing is asked."""

        def ask(preface: str) -> str:
            if not (self.terminal and prompt) or answers.is_declined:
                return ""
            typed = self.terminal(preface + prompt, is_interrupted)
            answers.is_declined = not typed
            return typed

        answers = self._answers.setdefault(question, _Answers(self.typed_ahead.get(question.purpose, guess)))
        with answers.turn:
            if host in answers.rejected_by:
                return Reply.REJECTED
            if not answers.accepted:
                return _try_alone(answers, host, works, ask)
        if works(answers.accepted):
            return Reply.ACCEPTED
        self.reject(question, host)
        return Reply.REJECTED


def _try_alone(answers: _Answers, host: str, works: Callable[[str], bool], ask: Callable[[str], str]) -> Reply:
    rejected = ""
    while answers.attempts < ATTEMPTS:
        answer = answers.untried or ask("That was not accepted.\n" if rejected else "")
        if not answer:
            break
        if answer == rejected:
            # Typed twice, so it is not a typo. This host may be the odd one, and must not shut out the others.
            answers.untried = answer
            break
        answers.untried = ""
        answers.attempts += 1
        if works(answer):
            answers.accepted = answer
            return Reply.ACCEPTED
        rejected = answer
    if rejected:
        answers.rejected_by.add(host)
        return Reply.REJECTED
    return Reply.WITHHELD if answers.attempts else Reply.MISSING


_of_command: list[Prompts] = []


@contextmanager
def asking_at(terminal: Terminal | None) -> Iterator[Prompts]:
    """Let all transports that the body creates share their answers. This is global, as the terminal is."""
    _of_command.append(Prompts(terminal))
    try:
        yield _of_command[-1]
    finally:
        _of_command.pop()


def current_prompts() -> Prompts:
    """Those of the running command. Outside a command, nothing is asked."""
    return _of_command[-1] if _of_command else Prompts()
