"""A proxy setting in a configuration file, and the helpers of the tools' parsers."""

import re
from collections.abc import Iterator
from dataclasses import field
from enum import Enum, auto

from mesosctl.support.frozen import frozen

BYPASS_LIST = "no"
"""The `Setting.subject` of a list such as no_proxy."""
END_OF_OUR_BLOCK = "# END mesosctl proxy\n"
_INI_LINE = re.compile(
    r"^[ \t]*(?:\[(?P<section>.*?)\][ \t]*)?(?:(?P<key>[\w-]+)[ \t]*=[ \t]*(?P<value>.*?)[ \t\r]*$)?", re.MULTILINE
)


class Remedy(Enum):
    """What happens to a setting that overrides ours."""

    RENAME = auto()
    """The key gets a suffix. Unlike a comment, that leaves the rest of a line or of a shell's `if` intact."""
    COMMENT = auto()
    """The line becomes a comment, because the tool would complain of an unknown key."""
    EMPTY = auto()
    """The value is emptied, because the tool accepts neither comments nor unknown keys."""
    REPLACE = auto()
    """The value becomes the new proxy, because some of its readers do not read mesosctl's files."""


@frozen(kw_only=True)
class Setting:
    """One assignment in a file. The spans are offsets into the file's text."""

    subject: str
    """What it sets: the proxy for `http`, `https`, `ftp` or `any` scheme, its `username` or `password`, or `no`."""
    value: str = field(repr=False)
    """The value as the tool understands it."""
    key_span: tuple[int, int]
    value_span: tuple[int, int]
    remedy: Remedy
    template: str = "{}"
    """The text that replaces `value_span`, with a placeholder for the new value."""
    overrides: bool = True
    """Whether the setting wins over mesosctl's, and so needs its `remedy`."""
    is_program: bool = False
    """Whether the value is a program that chooses or reaches the proxy, or is decided by one."""


def make_setting(match: re.Match[str], subject: str, remedy: Remedy, *, overrides: bool = True) -> Setting:
    """Return the setting in a match that has the groups `key` and `value`."""
    return Setting(
        subject=subject,
        value=match["value"].strip("\"'"),
        key_span=match.span("key"),
        value_span=match.span("value"),
        remedy=remedy,
        overrides=overrides,
    )


def extract_scheme(key: str) -> str:
    """Return the scheme in a key such as `HTTPS_PROXY` or `--http-proxy`."""
    return key.lower().removesuffix("proxy").strip("-_")


def find_end_of_our_block(text: str) -> int:
    """Return the offset from which settings win over mesosctl's block. A missing block will be appended."""
    return text.index(END_OF_OUR_BLOCK) if END_OF_OUR_BLOCK in text else len(text)


def list_ini_entries(text: str) -> Iterator[tuple[str, re.Match[str]]]:
    """Yield each `key = value` with its name, which is `section.key` in lower case."""
    section = ""
    for match in _INI_LINE.finditer(text):
        section = match["section"] or section
        if match["key"]:
            yield f"{section}.{match['key']}".lower(), match
