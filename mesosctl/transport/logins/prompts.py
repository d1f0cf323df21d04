"""Asks the operator for passwords and passphrases when a login needs them, once for all hosts and connections.

A directory such as LDAP locks an account after a few wrong passwords, so a new answer is tried on only one host while
the others wait. The first accepted answer is shared with all hosts, and a host that rejects it gets its own prompt.
"""

import copy
import threading
from collections.abc import Callable, Hashable, Iterator
from contextlib import contextmanager
from dataclasses import dataclass, field
from enum import Enum, auto
from typing import NamedTuple

from mesosctl.transport import TransportError

MAX_ATTEMPTS = 3
"""The most wrong answers that one host gets. Until an answer has worked, the limit is for all hosts together."""

IsInterrupted = Callable[[], bool]
Terminal = Callable[[str, IsInterrupted], str]
"""A function that shows a prompt and reads a secret. It works in any thread, and returns "" if there is no answer."""


class Purpose(Enum):
    """What a typed secret is needed for."""

    LOGIN = auto()
    BASTION = auto()
    SUDO = auto()
    PASSPHRASE = auto()


class Question(NamedTuple):
    """Identifies a secret that the operator may be asked for. All hosts with an equal `Question` share one answer."""

    purpose: Purpose
    subject: Hashable
    """What the hosts that share the answer have in common: a user, or a key file."""


class Reply(Enum):
    """The result of looking for an answer that works on one host."""

    ACCEPTED = auto()
    REJECTED = auto()
    WITHHELD = auto()
    """No answer was tried on this host, because other hosts have used up the attempts."""
    MISSING = auto()
    """There was no answer to try, because the operator gave none or could not be asked."""


@dataclass
class _HostAnswers:
    """What one host has accepted and rejected."""

    accepted: str = ""
    rejected: list[str] = field(default_factory=list)
    is_skipped: bool = False
    """Whether the operator has given up on this host."""


class _Answers:
    """The state of one question, for all hosts."""

    def __init__(self, untried: str) -> None:
        self.turn = threading.Lock()
        """The lock that lets only one host at a time try new answers."""
        self.untried = untried
        """An answer that is tried before the operator is asked."""
        self.shared = ""
        """The accepted answer that hosts try before the operator is asked for their own."""
        self.accepted: set[str] = set()
        self.failures = 0
        self.is_declined = False
        """Whether the operator has declined to give a shared answer. The question is then not asked again."""

    @property
    def has_common_answer(self) -> bool:
        """Whether the other hosts have an answer to try, so that a prompt concerns only one host."""
        return bool(self.shared or self.untried)

    def has_attempts_left(self, host: _HostAnswers) -> bool:
        return len(host.rejected) < MAX_ATTEMPTS and (bool(self.shared) or self.failures < MAX_ATTEMPTS)

    def add_accepted(self, answer: str) -> None:
        # A host's own password is not disclosed to other hosts. But if it was typed for two hosts, it is probably the
        # usual one, and the first host was the exception.
        if not self.has_common_answer or answer in self.accepted:
            self.shared = answer
        self.accepted.add(answer)


class Prompts:
    """What the operator has typed during one command. Shared by all its transports and threads."""

    def __init__(self, terminal: Terminal | None = None, show_notice: Callable[[str], None] | None = None) -> None:
        self.terminal = terminal
        self.show_notice = show_notice or (lambda text: None)
        """Shows a message that needs no typed answer, such as a request to touch a hardware key."""
        self.code_turn = threading.Lock()
        """Held by a login from its first question for a one-time code until its end, so that logins ask in turn."""
        self.sent_codes: set[tuple[str, str]] = set()
        """Each server's name with a one-time code that it was sent. The operator may type the same code again."""
        self.refusals: dict[Hashable, TransportError] = {}
        """The logins that were refused, by server and credentials. They are not tried again."""
        self.typed_ahead: dict[Purpose, str] = {}
        """The passwords that the operator typed at the start of the command: for SSH (option -k), and for sudo (-K)."""
        self.logged_in: set[str] = set()
        """The servers that have accepted a login, as `user@host`.

        Such a server may refuse a later login, for example while it reboots. The operator is not asked then, so that
        the command does not stall.
        """
        self._answers: dict[Question, _Answers] = {}
        self._host_answers: dict[tuple[Purpose, str], _HostAnswers] = {}

    def without_questions(self) -> Prompts:
        """Return a copy that shares these answers, but never asks for more."""
        quiet = copy.copy(self)
        quiet.terminal = None
        return quiet

    def get_accepted_answer(self, question: Question, host: str) -> str:
        """Return the answer that this host has accepted, or ""."""
        return self._get_host_answers(question, host).accepted

    def get_likely_answer(self, question: Question, host: str) -> str:
        """Return the answer that this host has accepted, or else the shared answer if the host may try it, or ""."""
        own, answers = self._get_host_answers(question, host), self._answers.get(question)
        if own.accepted or not answers:
            return own.accepted

        shared = answers.shared
        # The host's last attempt is kept for the operator.
        may_try = not own.is_skipped and shared not in own.rejected and len(own.rejected) < MAX_ATTEMPTS - 1
        return shared if may_try else ""

    def record_success(self, question: Question, host: str, answer: str) -> None:
        self._get_host_answers(question, host).accepted = answer

    def record_rejection(self, question: Question, host: str, answer: str) -> None:
        own = self._get_host_answers(question, host)
        own.accepted = ""
        if answer not in own.rejected:
            own.rejected.append(answer)

    def _get_host_answers(self, question: Question, host: str) -> _HostAnswers:
        # A host of the cluster has the same password when it serves as a bastion.
        purpose = Purpose.LOGIN if question.purpose is Purpose.BASTION else question.purpose
        return self._host_answers.setdefault((purpose, host), _HostAnswers())

    def find_answer(
        self,
        question: Question,
        host: str,
        works: Callable[[str], bool],
        *,
        prompt: str | None,
        is_interrupted: IsInterrupted,
        guess: str = "",
        is_inconclusive: Callable[[], bool] = lambda: False,
    ) -> Reply:
        """Find an answer that works on a host, asking the operator if no earlier answer does.

        `works` is a function that tries one answer on the host, and returns whether the host accepted it. A `guess` is
        tried before the operator is asked. If `prompt` is None, the operator is not asked at all. `is_inconclusive`
        returns whether the last try may have failed for another reason, such as a mistyped one-time code.
        """
        own = self._get_host_answers(question, host)
        answers = self._answers.setdefault(question, _Answers(self.typed_ahead.get(question.purpose, guess)))
        needs_own_answer = bool(own.rejected)

        def ask(preface: str) -> str:
            if not (self.terminal and prompt) or answers.is_declined:
                return ""
            typed = self.terminal(preface + prompt, is_interrupted)
            own.is_skipped = not typed
            answers.is_declined = not typed and not answers.has_common_answer and not needs_own_answer
            return typed

        while True:
            # An answer that a host has accepted is no typo, so hosts may try it in parallel.
            if answer := self.get_likely_answer(question, host):
                if works(answer):
                    self.record_success(question, host, answer)
                    return Reply.ACCEPTED
                self.record_rejection(question, host, answer)

            with answers.turn:
                # Another host may have found an answer while this one was waiting.
                if not self.get_likely_answer(question, host):
                    return _try_new_answers(answers, own, works, ask, is_inconclusive)


def _try_new_answers(
    answers: _Answers,
    own: _HostAnswers,
    works: Callable[[str], bool],
    ask: Callable[[str], str],
    is_inconclusive: Callable[[], bool],
) -> Reply:
    """Try new answers on one host, until an answer works, the operator gives up, or `MAX_ATTEMPTS` is reached.

    The caller holds the lock `answers.turn`, so no other host tries at the same time.
    """
    preface = ""
    if own.rejected:
        problem = "has refused the password or the code" if is_inconclusive() else "needs another password"
        preface = f"This host {problem} (Enter skips it).\n"

    while answers.has_attempts_left(own) and not own.is_skipped:
        if answers.untried and answers.untried not in own.rejected:
            answer, answers.untried = answers.untried, ""
        elif not (answer := ask(preface)):
            break

        if answer in own.rejected and not is_inconclusive():
            # The same answer was given twice, so it is no typo, and may be right for the other hosts.
            if not answers.has_common_answer:
                answers.untried = answer
            preface = "That has already been refused here. Type another, or Enter to skip.\n"
        elif works(answer):
            own.accepted = answer
            answers.add_accepted(answer)
            return Reply.ACCEPTED
        else:
            own.rejected.append(answer)
            answers.failures += 1
            preface = "That was not accepted.\n"

    if own.rejected:
        return Reply.REJECTED
    return Reply.WITHHELD if answers.failures else Reply.MISSING


_command_prompts: list[Prompts] = []
"""A stack with the `Prompts` of each open `share_prompts` block."""


@contextmanager
def share_prompts(terminal: Terminal | None, show_notice: Callable[[str], None] | None = None) -> Iterator[Prompts]:
    """Make all transports that are created in the `with` block ask at `terminal`, and share their answers.

    This state is global, because there is only one terminal.
    """
    _command_prompts.append(Prompts(terminal, show_notice))
    try:
        yield _command_prompts[-1]
    finally:
        _command_prompts.pop()


def current_prompts() -> Prompts:
    """Return the `Prompts` of the running command. Outside a command, return a `Prompts` that never asks."""
    return _command_prompts[-1] if _command_prompts else Prompts()
