"""Finds the assignments of proxy variables that a shell makes when it reads a start-up file.

Assignments in functions, aliases, subshells and here-documents do not count, nor do those for a single command.
"""

import re
from collections.abc import Iterator
from typing import NamedTuple

from mesosctl.tasks.proxy.overrides.syntax import VARIABLE
from mesosctl.tasks.proxy.tools.settings import (
    Remedy,
    Setting,
    extract_scheme,
)

_TOKEN = re.compile(
    r"""
    \#[^\n]* | \\\n | <<-?[ ]*["'\\]?(?P<delimiter>\w+).*?\n\t*(?P=delimiter)$
    | (?P<operator> \([ ]*\) | [\n;&|()] )
    | (?P<word> (?: "(?:[^"\\]|\\.)*" | '[^']*' | `[^`]*` | \$\((?:[^()]|\([^()]*\))*\) | \$\{[^}]*\}
        | \\[^\n] | [^\s;&|()<"'`\\] )+ )
    """,
    re.VERBOSE | re.DOTALL | re.MULTILINE,
)
NAME = r"\w+|\w*\{[\w,]+\}\w*"
_ASSIGNMENT = re.compile(rf"({NAME})=(.*)", re.DOTALL)
_KEYWORDS = ("if", "then", "elif", "else", "do", "while", "until", "!")
_DECLARATIONS = ("export", "declare", "typeset", "readonly")
_DEPTH_CHANGES = {"if": 1, "case": 1, "for": 1, "while": 1, "until": 1, "fi": -1, "esac": -1, "done": -1}


class Command(NamedTuple):
    """A simple command."""

    words: list[re.Match[str]]
    is_conditional: bool
    """Whether it is inside an `if`, a `case`, a loop or braces, or follows `&&` or `||`."""

    @property
    def only_assigns(self) -> bool:
        """Whether it sets variables that outlast it, and does nothing else."""
        return self.words[0][0] in _DECLARATIONS or all(re.match(rf"(?:{NAME})\+?=", word[0]) for word in self.words)


def find_in_shell(text: str, remedy: Remedy = Remedy.RENAME) -> Iterator[Setting]:
    """Yield the assignments, except those that only pass on another proxy variable."""
    variables: dict[str, str] = {}
    for match in _list_assignments(text):
        value = _expand_word(match[2], variables)
        names = expand_braces(match[1])
        if not all(re.fullmatch(VARIABLE, name) for name in names):
            variables[match[1]] = value
        elif not re.search(rf"\$\{{?(?:{VARIABLE})\b", value):
            yield Setting(
                subject=extract_scheme(names[0]) if len(names) == 1 else "any",
                value=value,
                key_span=match.span(1),
                value_span=match.span(2),
                remedy=remedy,
                template='"{}"',
            )


def find_in_login_shell(text: str) -> Iterator[Setting]:
    """Yield the assignments in a profile. If it reads /etc/profile.d itself, only those after that loop count."""
    loop = re.search(r"(?m)^[ \t]*for .*/etc/profile\.d", text)
    start = loop.end() if loop else 0
    return (setting for setting in find_in_shell(text) if setting.key_span[0] >= start)


def list_exported_variables(text: str) -> list[str]:
    """Return `NAME=VALUE` for each variable that a file sets and exports, expanded as far as the file shows."""
    variables: dict[str, str] = {}
    for match in _list_assignments(text):
        variables |= dict.fromkeys(expand_braces(match[1]), _expand_word(match[2], variables))

    exported: set[str] = set()
    for (command, *arguments), _ in list_commands(text):
        if command[0] in _DECLARATIONS:
            names = (re.match(rf"(?:{NAME})(?==|$)", argument[0]) for argument in arguments)
            exported.update(*(expand_braces(name[0]) for name in names if name))
    return [f"{name}={value}" for name, value in variables.items() if name in exported]


def _list_assignments(text: str) -> Iterator[re.Match[str]]:
    """Yield the name and the value of each assignment that outlasts its command."""
    for command in list_commands(text):
        if command.only_assigns:
            yield from filter(None, (_ASSIGNMENT.fullmatch(text, *word.span()) for word in command.words))


def list_commands(text: str) -> Iterator[Command]:
    """Yield each simple command outside functions and subshells."""
    words: list[re.Match[str]] = []
    open_braces: list[bool] = []  # whether each is a function's
    subshells = depth = 0
    begins_function = is_chained = False

    for token in _TOKEN.finditer(f"{text}\n"):
        word, operator = token["word"], token["operator"]
        if word and not words:
            depth += _DEPTH_CHANGES.get(word, 0)

        if word == "{" and (not words or words[0][0] == "function"):
            open_braces.append(begins_function or bool(words))
            words, begins_function = [], False
        elif word == "}" and not words:
            del open_braces[-1:]
        elif word and (words or word not in _KEYWORDS):
            words.append(token)
        elif operator:
            if words:
                begins_function = len(operator) > 1 or words[0][0] == "function"
                if not (subshells or any(open_braces)):
                    yield Command(words, is_conditional=bool(depth > 0 or is_chained or open_braces))
            is_chained = operator in "&|" or (is_chained and not words and operator == "\n")
            # A pattern of `case` has only the closing parenthesis.
            subshells = max(0, subshells + operator.count("(") - operator.count(")"))
            words = []


def _expand_word(word: str, variables: dict[str, str]) -> str:
    """Return a word without quotes, and with the values of the known variables."""
    expanded = re.sub(r"\$(\w+)|\$\{(\w+)\}", lambda match: variables.get(match[1] or match[2], match[0]), word)
    return re.sub(r"""["'\\]""", "", expanded)


def expand_braces(name: str) -> list[str]:
    """Return the names that bash makes of one such as `{http,https}_proxy`."""
    if "{" not in name:
        return [name]
    prefix, choices, suffix = re.split(r"[{}]", name)
    return [prefix + choice + suffix for choice in choices.split(",")]
