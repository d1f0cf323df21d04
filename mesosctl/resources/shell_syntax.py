"""Reads POSIX sh code: finds the functions that it defines and the commands that it calls, and compacts it.

Only a word in the place of a command is a call. Arguments, quoted text, comments and here-documents are data, apart
from any `$(…)` that the shell expands in them. Code in backticks, or in a text for `eval`, is not examined.
"""

import functools
import re
from typing import NamedTuple

_CALLBACK_POSITIONS = {
    "trap": 1,
    "patiently": 2,
    "spare_site_units": 2,
    "with_working_sources": 2,
    "say_unchanged": 2,
    "own_entries": 3,
}
"""The commands that call one of their arguments, and the number of that argument."""

_KEYWORDS = frozenset(("!", "if", "then", "elif", "else", "while", "until", "do", "done", "fi", "esac"))
"""The reserved words that take no arguments."""
_BRACKETS = {"(": ")", "{": "}"}
_BLANKS = re.compile(r"(?:[ \t]|\\\n)*")
_ASSIGNMENT = re.compile(r"\w+=")

_TOKEN = re.compile(
    r"""(?: [ \t]+ | \\\n | \#.* )*
    (?: (?P<document>    <<-? [ \t]* (?P<quote>['"\\]?) (?P<delimiter>[A-Za-z_][\w-]*) ['"]? )
      | (?P<redirection> \d? [<>] [<>&|]* )
      | (?P<definition>  \w+ [ \t]* \( [ \t]* \) )
      | (?P<operator>    ;; | && | \|\| | [;&|()\n] | \Z )
      | (?P<word>)
    )""",
    re.VERBOSE,
)

_LITERAL = r"\\[\s\S] | \$(?![({])"
"""An escaped character, or a dollar sign that opens no bracket."""
_WORD_PART = rf"""[^ \t\n;&|()<>"'$\\]+ | '[^']*'? | "[^"({{\\]*" | {_LITERAL} | \\\Z"""

# Each of these matches text up to its end, or up to the next nested part.
_IN_WORD = re.compile(rf"(?: {_WORD_PART} )*", re.VERBOSE)
_IN_ARGUMENTS = re.compile(rf"(?: {_WORD_PART} | [ \t](?!\#) )*", re.VERBOSE)
_IN_QUOTES = re.compile(rf"""(?: [^"$\\]+ | {_LITERAL} )*""", re.VERBOSE)
_IN_BRACES = re.compile(rf"""(?: [^}}"'$\\]+ | '[^'}}]*' | ' | {_LITERAL} )*""", re.VERBOSE)
_IN_DOCUMENT = re.compile(rf"(?: [^$\\]+ | {_LITERAL} )*", re.VERBOSE)


def without_comments(script: str) -> str:
    """Return a script without its blank lines and comment lines.

    Such lines are removed even inside quotes, so no quoted text in the script may contain them.
    """
    return re.sub(r"(?m)^[ \t]*(#.*)?\n", "", script)


def without_indentation(script: str) -> str:
    """Return a script without the tabs that begin its lines, so that less has to be sent.

    The tabs are removed even inside quotes, so no quoted text in the script may need them.
    """
    return re.sub(r"(?m)^\t+", "", script)


class Piece(NamedTuple):
    """The definition of a function, or the code between two definitions."""

    function: str
    """The name of the function, or "" for other code."""
    text: str
    calls: frozenset[str]


@functools.lru_cache(maxsize=1024)  # most code is the same on many hosts
def parse_script(script: str) -> tuple[Piece, ...]:
    """Split a script at its outermost function definitions. The texts of the pieces add up to the script."""
    parser = _Parser(script)
    parser.read_commands(closer="")
    parser.end_piece("", len(script))
    return tuple(parser.pieces)


class _Parser:
    """Reads a script from left to right. Syntax errors are left for the shell to report."""

    def __init__(self, text: str) -> None:
        self.text = text
        self.position = self.piece_start = 0
        self.pieces: list[Piece] = []
        self.calls: set[str] = set()
        self.documents: list[re.Match[str]] = []
        """The here-documents that begin after the current line."""

    def end_piece(self, function: str, end: int) -> None:
        if end > self.piece_start:
            self.pieces.append(Piece(function, self.text[self.piece_start : end], frozenset(self.calls)))
        self.piece_start, self.calls = end, set()

    def read_commands(self, closer: str) -> None:
        """Read up to the closing bracket `closer`, or to the end of the script."""
        has_command = False
        while self.position < len(self.text):
            kind, token = self._read_token()
            if kind == "word" and has_command:
                continue
            if token == closer:
                return

            if kind == "redirection":
                self._read_token()
            elif kind == "definition" and not closer:
                self._read_definition(token)
            elif kind in ("word", "operator"):
                has_command = self._begin_command(token, is_word=kind == "word")

    def _begin_command(self, token: str, *, is_word: bool) -> bool:
        """Handle a token in the place of a command. Return whether any further words are mere arguments."""
        if token in _BRACKETS:
            self.read_commands(_BRACKETS[token])
        elif token in ("case", ";;"):
            self._skip_case_pattern(has_subject=token == "case")
        elif token == "for":
            self._read_token()
        elif token in _CALLBACK_POSITIONS:
            self.calls.add(token)
            for _ in range(1, _CALLBACK_POSITIONS[token]):
                self._advance(_BLANKS)
                self.read_text(_IN_WORD)
        elif is_word and token not in _KEYWORDS and not _ASSIGNMENT.match(token):
            self.calls.add(token)
            self.read_text(_IN_ARGUMENTS)
            return True
        return False

    def _read_definition(self, head: str) -> None:
        """Read the body that follows `head`, such as `say()`, and make the function a piece of its own."""
        self.end_piece("", self.position - len(head))

        token = "\n"
        while token == "\n":
            _, token = self._read_token()
        self.read_commands(_BRACKETS.get(token, "\n"))

        # Redirections after the body belong to the function.
        while token not in ("\n", ";", ""):
            _, token = self._read_token()
        self.end_piece(head.partition("(")[0].strip(), self.position)

    def _skip_case_pattern(self, *, has_subject: bool) -> None:
        if has_subject:
            self._read_token()
        while self._read_token()[1] not in (")", "esac", ""):
            pass

    def _read_token(self) -> tuple[str, str]:
        """Return the next token's kind, which is a group of `_TOKEN`, and its text."""
        match = self._advance(_TOKEN)
        kind = str(match.lastgroup)
        if kind == "word":
            self.read_text(_IN_WORD)
        token = self.text[match.start(kind) : self.position]

        if kind == "document":
            self.documents.append(match)
        while token == "\n" and self.documents:
            self._read_document(self.documents.pop(0))
        return kind, token

    def read_text(self, plain_text: re.Pattern[str]) -> None:
        """Read a word or a quoted text, with the expansions that are nested in it."""
        while True:
            self._advance(plain_text)
            ahead = self.text[self.position : self.position + 2]
            if ahead == "$(":
                self.position += 2
                self.read_commands(")")
            elif ahead == "${":
                self.position += 2
                self.read_text(_IN_BRACES)
                self.position += 1
            elif ahead[:1] == '"' and plain_text is not _IN_QUOTES:
                self.position += 1
                self.read_text(_IN_QUOTES)
                self.position += 1
            else:
                return

    def _read_document(self, head: re.Match[str]) -> None:
        document = self._advance(re.compile(rf"(?ms).*?(^\t*{head['delimiter']}\n|\Z)"))
        if not head["quote"]:
            parser = _Parser(document[0])
            parser.read_text(_IN_DOCUMENT)
            self.calls |= parser.calls

    def _advance(self, pattern: re.Pattern[str]) -> re.Match[str]:
        match = pattern.match(self.text, self.position)
        assert match, "each pattern matches at any position"
        self.position = match.end()
        return match
