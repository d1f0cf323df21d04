"""Answers the questions that a server asks during one login, for both SSH clients.

A server words its questions freely (keyboard-interactive, RFC 4256). Only a question that plainly asks for a password
gets the password from the inventory, or the password that was typed for another host. Every other question may ask for
a one-time code. It is shown to the operator in the server's own words, and the answer is sent once and not reused.

Logins that need a typed code take turns, so that the questions of different hosts do not interleave.
"""

import re
import time

from mesosctl.transport import TransportError
from mesosctl.transport.configuration.endpoint import SshEndpoint
from mesosctl.transport.logins.keyring import get_secret_value
from mesosctl.transport.logins.prompts import IsInterrupted, Prompts, Purpose, Question

PASSWORD_WORDS = re.compile(r"\b(password|passwort|mot de passe|contraseña|first factor)\b", re.IGNORECASE)
ONE_TIME_WORDS = re.compile(
    r"one[- ]?time|\b([th]?otp|oath|2fa|mfa|s/key)\b|code|token|second factor|yubi|challenge|response", re.IGNORECASE
)
NEW_PASSWORD_WORDS = re.compile(r"\b(new|retype|reenter)\b", re.IGNORECASE)
EMPTY_ANSWER_WORDS = re.compile(r"optional|press \W?(enter|return)|\b(blank|empty)\b", re.IGNORECASE)
"""Matches a question for which an empty line is an answer. Otherwise an empty line gives up the login."""
ACCOUNT_NAME = re.compile(r"\S+@\S+|\S+'s\b|`[^']*'")
"""Matches an account's name in a question. A user or host may be called `token` or `vscode`."""
SHORTEST_CODE = 6
"""Shorter answers choose from a menu, such as "1" or "push", and may be repeated."""
MAX_TURN_WAIT_SECONDS = 20.0
"""How long a question may have waited for its turn. sshd soon hangs up on an unfinished login (LoginGraceTime)."""


class StaleQuestion(Exception):
    """The server's question has waited so long that the login should begin again. The login now has its turn."""


def is_password_prompt(prompt: str) -> bool:
    """Return whether a server's question asks for the account's lasting password, and for nothing else."""
    words = ACCOUNT_NAME.sub("", prompt)
    return bool(PASSWORD_WORDS.search(words)) and not (ONE_TIME_WORDS.search(words) or NEW_PASSWORD_WORDS.search(words))


def remove_control_characters(text: str) -> str:
    """Return a server's text without the characters with which it could manipulate the operator's terminal."""
    return "".join(character for character in text if character == "\n" or character.isprintable()).strip()


def format_user_at_host(endpoint: SshEndpoint) -> str:
    # A bastion's name may already begin with `user@`.
    return f"{endpoint.user}@{endpoint.name.rpartition('@')[2]}"


def make_password_question(endpoint: SshEndpoint) -> Question:
    """Return the question for a server's password. Hosts with the same user share it, but each bastion has its own."""
    if endpoint.bastion:
        return Question(Purpose.BASTION, format_user_at_host(endpoint))
    return Question(Purpose.LOGIN, endpoint.user)


class LoginAnswers:
    """The answers of one login. Call `end_turn` when the login is over.

    The `answer_…` methods return None if there is no answer. The client must then give up without sending anything.
    """

    def __init__(
        self, endpoint: SshEndpoint, prompts: Prompts, typed_password: str, is_interrupted: IsInterrupted
    ) -> None:
        self.prompts = prompts
        self.is_interrupted = is_interrupted
        self._user_at_host = format_user_at_host(endpoint)
        self.password = typed_password or get_secret_value(endpoint.password)
        accepted_password = prompts.get_accepted_answer(make_password_question(endpoint), self._user_at_host)
        self._is_password_unproven = bool(typed_password) and typed_password != accepted_password
        self._has_turn = False
        self.begin_connection()

    def begin_connection(self) -> None:
        """Forget what was asked and sent on an earlier connection."""
        self.host_key_error: TransportError | None = None
        """Why the server must not be sent any secret, if its host key is not trusted."""
        self.is_asked_for_password = False
        self.password_prompt = ""
        self.has_sent_password = False
        self.has_sent_code = False
        self.unanswered_prompt = ""
        self.server_messages = ""
        """Everything that the server has said besides its questions."""
        self._was_code_sent_last = False
        self._last_code_prompt = ""

    def answer_question(self, prompt: str, instructions: str = "") -> str | None:
        """Return the answer to a question in the server's own words. Raises StaleQuestion and TransportError."""
        prompt, instructions = remove_control_characters(prompt), remove_control_characters(instructions)
        self.server_messages += f"{instructions}\n"
        # The terminal adds a colon of its own.
        shown = f"{instructions}\n({self._user_at_host}) {prompt.removesuffix(':')}".lstrip()
        if not is_password_prompt(prompt):
            return self._ask_for_code(prompt, shown)

        self.password_prompt = shown
        return self.answer_password()

    def answer_password(self) -> str | None:
        """Return the account's password, unless the server has just refused it."""
        self.is_asked_for_password = True
        # A server that wants a password and a code asks for both again if either was wrong. A password that has not
        # worked on this host yet is the more likely mistake, so `prompted_login` asks for it again.
        if self.has_sent_password and (self._is_password_unproven or not self._was_code_sent_last):
            return None

        password = self.password
        if not password and self.has_sent_code and self.prompts.terminal:
            # `prompted_login` would ask for the password and connect again, which would waste the code.
            prompt = self.password_prompt or f"Password of {self._user_at_host}"
            password = self.prompts.terminal(prompt, self.is_interrupted)
        if self.host_key_error and (password or self.prompts.terminal):
            raise self.host_key_error
        if not password:
            return None

        self.has_sent_password, self._was_code_sent_last = True, False
        return password

    def show_message(self, text: str) -> None:
        """Show a message that needs no typed answer, such as "Approve the request on your phone"."""
        if text := remove_control_characters(text):
            self.server_messages += f"{text}\n"
            self.prompts.show_notice(f"({self._user_at_host}) {text}")

    def end_turn(self) -> None:
        if self._has_turn:
            self._has_turn = False
            self.prompts.code_turn.release()

    def _ask_for_code(self, prompt: str, shown: str) -> str | None:
        if self.host_key_error:
            raise self.host_key_error
        terminal = self.prompts.terminal
        if not terminal or not self._wait_for_turn():
            self.unanswered_prompt = prompt
            return None

        code = terminal(f"That was not accepted.\n{shown}" if self._is_repeated(prompt) else shown, self.is_interrupted)
        while (self._user_at_host, code) in self.prompts.sent_codes:
            code = terminal(f"That code has been used. Wait for the next one.\n{shown}", self.is_interrupted)
        if self.is_interrupted() or not (code or EMPTY_ANSWER_WORDS.search(prompt)):
            self.unanswered_prompt = prompt
            return None

        if len(code) >= SHORTEST_CODE and ONE_TIME_WORDS.search(prompt):
            self.prompts.sent_codes.add((self._user_at_host, code))
        self.has_sent_code = self._was_code_sent_last = True
        self._last_code_prompt = prompt
        return code

    def _is_repeated(self, prompt: str) -> bool:
        return self.has_sent_code and prompt == self._last_code_prompt

    def _wait_for_turn(self) -> bool:
        """Wait until no other login is asking for codes. Return False if the command is interrupted meanwhile."""
        began = time.monotonic()
        while not self._has_turn:
            if self.is_interrupted():
                return False
            self._has_turn = self.prompts.code_turn.acquire(timeout=0.1)
        if time.monotonic() - began > MAX_TURN_WAIT_SECONDS:
            raise StaleQuestion
        return True
