"""Helpers that decode files written by users, make untrusted text safe to print, and format lists for messages."""

import base64
import re
import time
from collections.abc import Iterable, Iterator, Mapping, Sequence
from typing import NamedTuple
lazy import unicodedata

MAX_LISTED_NAMES = 5
"""How many names a message lists before it abbreviates."""

_SPACES = "\u00a0\u2000-\u200a\u202f\u205f\u3000"
_ZERO_WIDTH = "\u00ad\u200b-\u200f\u202a-\u202e\u2060-\u2064\u2066-\u2069\ufeff"
_HOST_COUNT_WIDTH = 16
"""The characters that `host_list` reserves for an ending such as ` … (120 hosts)`."""


class InvisibleCharacter(NamedTuple):
    """A character that looks like a space or like nothing, as is common in text copied from a web page."""

    line: int
    column: int
    character: str

    @property
    def description(self) -> str:
        return f"an invisible character, U+{ord(self.character):04X} ({unicodedata.name(self.character).lower()})"

    @property
    def fix(self) -> str:
        return "replace it with a space" if self.character.isspace() else "delete it"


class NotUtf8Error(ValueError):
    """A user's file has another encoding, or is binary. The caller puts the file's name before the message."""

    def __init__(self, line: int) -> None:
        super().__init__("it is not UTF-8 text; save it as UTF-8")
        self.line = line
        """The number of the first line that cannot be decoded."""


def decode_text(data: bytes) -> str:
    """Return the text of a file that a user hands to mesosctl, without a byte-order mark. Raise NotUtf8Error."""
    try:
        return data.decode("utf-8-sig")
    except UnicodeDecodeError as error:
        raise NotUtf8Error(line=error.object.count(b"\n", 0, error.start) + 1) from None


def find_invisible_characters(lines: Iterable[str], *, has_comments: bool = True) -> Iterator[InvisibleCharacter]:
    """Yield the first invisible character of each line that has one.

    With `has_comments`, characters after a `#` are ignored, because they do no harm in a comment.
    """
    for number, line in enumerate(lines, 1):
        if line.isascii():
            continue
        content = re.split(r"(?:^| )#", line)[0] if has_comments else line
        if match := re.search(f"[{_SPACES}{_ZERO_WIDTH}]", content):
            yield InvisibleCharacter(number, match.start() + 1, match[0])


def normalize_invisible_characters(text: str) -> str:
    """Return the text as a person sees it: unusual spaces become plain ones, and zero-width characters are removed."""
    return re.sub(f"[{_ZERO_WIDTH}]", "", re.sub(f"[{_SPACES}]", " ", text))


def printable(text: str) -> str:
    """Return untrusted text, such as a task's output, without the control sequences that a terminal would execute.

    Line breaks and tabs are kept, and colour codes are dropped. Any other control character is shown as its escape, so
    that nothing is hidden.
    """
    plain = re.sub(r"\x1b\[[0-9;]*m|\r(?=\n|$)", "", text)
    # These Unicode characters change the direction of text, and so could reorder what is shown.
    plain = re.sub(r"[\u202a-\u202e\u2066-\u2069]", lambda match: f"\\u{ord(match[0]):04x}", plain)
    return re.sub(r"[\x00-\x08\x0b-\x1f\x7f-\x9f]", lambda match: f"\\x{ord(match[0]):02x}", plain)


def prefix_lines(prefix: str, text: str) -> str:
    """Put a prefix before each line. Unlike in `textwrap.indent`, only a line feed ends a line."""
    return prefix + text[:-1].replace("\n", f"\n{prefix}") + text[-1:]


def printable_line(text: str) -> str:
    """Return the text as one line of the same length, with a placeholder for each control character except tabs."""
    if text.isprintable():
        return text
    return "".join(c if c == "\t" or c.isprintable() else "\N{REPLACEMENT CHARACTER}" for c in text)


def without_unprintable(text: str) -> str:
    """Return the text as one line, without control characters, tabs and line breaks."""
    return "".join(filter(str.isprintable, text))


def quoted_if_unprintable(name: str) -> str:
    """Return a name that a host has reported, such as a file name. Quote and escape it if it is not printable."""
    return name if name.isprintable() else repr(name)


def bracket_ipv6(address: str) -> str:
    """Return an address to which `:port` can be appended. An IPv6 address is put in brackets."""
    return f"[{address}]" if ":" in address else address


def format_utc(seconds: float) -> str:
    """Return a Unix time in the form `2025-01-31T14:05:00Z`."""
    return time.strftime("%Y-%m-%dT%H:%M:%SZ", time.gmtime(seconds))


def shorten_to_minute(iso_time: str) -> str:
    """Shorten an ISO 8601 time to the form `2025-01-31 14:05`."""
    return iso_time[:16].replace("T", " ")


def plural(count: int, word: str) -> str:
    """Return a count with its noun, such as `1 host` or `2 hosts`."""
    return f"{count} {word}{'' if count == 1 else 's'}"


def join_with_or(words: Sequence[str]) -> str:
    """Return the words as `a, b or c`."""
    return " or ".join([", ".join(words[:-1]), words[-1]] if len(words) > 1 else words)


def list_some(names: Sequence[str], kind: str) -> str:
    """Return a list of names for a message. A long list is cut off, as in `a, b, c, d, e … (120 tasks)`.

    `kind` is the plural noun for the total, here "tasks".
    """
    return ", ".join(names[:MAX_LISTED_NAMES]) + (f" … ({len(names)} {kind})" if len(names) > MAX_LISTED_NAMES else "")


def join_first_lines(lines: Sequence[str]) -> str:
    """Join the first few lines, and say how many more there are."""
    more = [f"and {len(lines) - MAX_LISTED_NAMES} more"] if len(lines) > MAX_LISTED_NAMES else []
    return "\n".join([*lines[:MAX_LISTED_NAMES], *more])


def host_list(names: Iterable[str], width: int) -> str:
    """Return a list of host names that is at most about `width` characters long.

    Consecutive names are joined into ranges such as `h1-h3`. If the list is still too long, it is cut off and ends with
    the number of hosts.
    """
    names = list(names)
    parts = host_ranges(names)
    text = ", ".join(parts)
    if len(text) <= width or len(parts) == 1:
        return text

    kept: list[str] = []
    for part in parts:
        if kept and len(", ".join([*kept, part])) > width - _HOST_COUNT_WIDTH:
            break
        kept.append(part)
    return f"{', '.join(kept)} … ({len(names)} hosts)"


def versions_text(versions: Mapping[str, str]) -> str:
    """Return the version if all hosts have the same, or else a list such as `0.1.0 on h1; 0.2.0 on h2, h3`."""
    hosts: dict[str, list[str]] = {}
    for name, version in versions.items():
        hosts.setdefault(version, []).append(name)
    if len(hosts) == 1:
        return next(iter(hosts))
    return "; ".join(f"{version} on {host_list(names, width=60)}" for version, names in hosts.items())


def host_ranges(names: Sequence[str]) -> list[str]:
    """Return the names, with consecutively numbered names joined into ranges such as `h1-h3` or `10.0.0.1-3`."""
    runs: list[tuple[str, str]] = []  # the first and the last name of each run
    for name in names:
        if runs:
            first, last = runs[-1]
            if _is_next_name(last, name):
                runs[-1] = (first, name)
                continue
        runs.append((name, name))

    return [first if first == last else _format_range(first, last) for first, last in runs]


def _is_next_name(previous: str, name: str) -> bool:
    """Return whether `name` differs from `previous` only in that its last number is one higher."""
    match = re.fullmatch(r"(.*?)(\d+)(\D*)", name)
    previous_match = re.fullmatch(r"(.*?)(\d+)(\D*)", previous)
    if not (match and previous_match):
        return False

    prefix, number, suffix = match.groups()
    previous_prefix, previous_number, previous_suffix = previous_match.groups()
    return prefix == previous_prefix and suffix == previous_suffix and _follows(previous_number, number)


def _format_range(first: str, last: str) -> str:
    """Return a range of names as `h1-h3`, as `10.0.0.1-3` for addresses, or as `node[1:3].corp` if text follows."""
    start, end = (re.fullmatch(r"(.*?)(\d+)(\D+)", name) for name in (first, last))
    if start and end:
        return f"{start[1]}[{start[2]}:{end[2]}]{start[3]}"

    is_address = last.replace(".", "").isdigit()
    return f"{first}-{last.rpartition('.')[2] if is_address else last}"


def _follows(before: str, after: str) -> bool:
    """Return whether the number `after` is `before` plus one, with the same zero padding."""
    return int(after) == int(before) + 1 and (len(after) == len(before) or not before.startswith("0"))


def encode_text(text: str) -> str:
    """Return a text in base64, because a file need not be in UTF-8."""
    return base64.b64encode(text.encode(errors="surrogateescape")).decode()
