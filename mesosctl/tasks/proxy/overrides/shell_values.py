"""Works out the values that a shell file gives to its variables, without running anything."""

import re
from collections.abc import Iterator, Mapping
from dataclasses import field

from mesosctl.support.frozen import frozen
from mesosctl.tasks.proxy.overrides import shell_syntax
from mesosctl.tasks.proxy.overrides.syntax import VARIABLE
from mesosctl.tasks.proxy.tools.settings import Remedy, Setting, extract_scheme

_ASSIGNMENT = re.compile(rf"(?P<name>{shell_syntax.NAME})(?P<append>\+?)=(?P<value>.*)", re.DOTALL)
_QUOTED_PART = re.compile(r"""'(?P<single>[^']*)'|"(?P<double>(?:[^"\\]|\\.)*)"|(?:[^'"\\]|\\.)+""", re.DOTALL)
_REFERENCE = r"\$(?P<name>\w+)|\$\{(?P<braced>\w+)\}|[$`]"
_SPECIAL_IN_QUOTES = re.compile(rf"""\\(?P<escaped>[$`"\\])|{_REFERENCE}""")
_SPECIAL_WITHOUT_QUOTES = re.compile(rf"\\(?P<escaped>.)|{_REFERENCE}|(?<![^:])~")


@frozen(kw_only=True)
class Assignment:
    """A command's effect on one variable."""

    name: str
    value: str = field(repr=False)
    """The value, in which the parts that cannot be worked out remain as they are written."""
    key_span: tuple[int, int]
    is_computed: bool = False
    """Whether the value depends on a command's output, or on a variable whose value is not known."""
    is_doubtful: bool = False
    """Whether it depends on a condition, or is made by a command such as `read` or `unset`."""

    @property
    def is_known(self) -> bool:
        return not (self.is_computed or self.is_doubtful)


def list_assignments(text: str, inherited: Mapping[str, str]) -> Iterator[Assignment]:
    """Yield what a file does to variables, in its order. `inherited` has the values that are known beforehand."""
    known = dict(inherited)
    for command in shell_syntax.list_commands(text):
        for word in command.words:
            if not command.only_assigns:
                if known.pop(word[0], None) is not None:
                    yield Assignment(name=word[0], value="", key_span=word.span(), is_doubtful=True)
                continue

            match = _ASSIGNMENT.fullmatch(text, *word.span())
            if not match:
                continue
            written = f"${{{match['name']}}}{match['value']}" if match["append"] else match["value"]
            value, is_computed = _expand(written, known)
            for name in shell_syntax.expand_braces(match["name"]):
                known[name] = value
                if is_computed or command.is_conditional:
                    del known[name]
                yield Assignment(
                    name=name,
                    value=value,
                    key_span=match.span("name"),
                    is_computed=is_computed,
                    is_doubtful=command.is_conditional,
                )


def find_proxy_values(text: str) -> Iterator[Setting]:
    """Yield the values of the proxy variables, for `init --from`. A list that extends no_proxy has its own part."""
    for assignment in list_assignments(text, {"no_proxy": "", "NO_PROXY": ""}):
        if re.fullmatch(VARIABLE, assignment.name):
            yield Setting(
                subject=extract_scheme(assignment.name),
                value=assignment.value,
                key_span=assignment.key_span,
                value_span=assignment.key_span,
                remedy=Remedy.RENAME,
                is_program=assignment.is_doubtful,
            )


def _expand(word: str, known: Mapping[str, str]) -> tuple[str, bool]:
    """Return a word as the shell would expand it, and whether a part of it could not be expanded."""
    unexpanded = []

    def expand_special(match: re.Match[str]) -> str:
        name = match["name"] or match["braced"]
        if match["escaped"] or name in known:
            return match["escaped"] or known[name]
        unexpanded.append(match[0])
        return match[0]

    def expand_part(match: re.Match[str]) -> str:
        if match["single"] is not None:
            return match["single"]
        if match["double"] is not None:
            return _SPECIAL_IN_QUOTES.sub(expand_special, match["double"])
        return _SPECIAL_WITHOUT_QUOTES.sub(expand_special, match[0])

    return _QUOTED_PART.sub(expand_part, word), bool(unexpanded)
