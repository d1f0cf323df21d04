"""Expands and edits ranges of hosts in the inventory.

The inventory's lists of hosts consist of "words" such as `root@10.0.0.21:2222`. A word can stand for several hosts if
it contains a range: `node[01:20].corp`, `10.0.0.21-40` or `10.0.0.21-10.0.0.40`. Both ends are included. A word with a
range may also have a user and a port, as in `root@10.0.0.21-40:2222`.
"""

import re
from collections.abc import Callable, Sequence
from ipaddress import IPv4Address
from itertools import groupby
from typing import NamedTuple

from mesosctl.settings.kinds import Wrong
from mesosctl.support.user_files import MAX_HOSTS

NUMBER_RANGE = r"\[(?P<first>[0-9]{1,9})[:-](?P<last>[0-9]{1,9})\]"
_IPV4 = r"(?:[0-9]{1,3}\.){3}[0-9]{1,3}"
_ADDRESS_RANGE = rf"(?<![^=@/])(?P<first>{_IPV4})-(?P<last>[0-9.]+)(?![^:/])"
"""Matches a range of IPv4 addresses, but not if the range is only part of a longer host name.

So the range must begin the word or follow `=`, `@` or `/`. It must also end the word or precede `:` or `/`.
"""


class _Range(NamedTuple):
    """A parsed range: a number for each host, and functions that turn such numbers back into text.

    In a range of addresses, a host's number is its whole IPv4 address as an integer.
    """

    numbers: range
    format_host: Callable[[int], str]
    """Returns the word for the single host with this number."""
    format_subrange: Callable[[int, int], str]
    """Returns the word for the hosts from a first to a last number, in the syntax that the operator chose."""


def expand(word: str) -> list[str]:
    """Return a word for each host in a range, or `[word]` if the word has no range.

    Raises `Wrong`, the exception for invalid inventory text, if the range is invalid.
    """
    host_range = _parse(word)
    return [host_range.format_host(number) for number in host_range.numbers] if host_range else [word]


def replace_hosts(word: str, change: Callable[[str], Sequence[str]]) -> list[str]:
    """Replace each host in `word` by the words that `change` returns for that host, and return all resulting words.

    `change` returns an empty list to remove a host. Consecutive unchanged hosts stay together as a range. For example,
    removing `n3` from `n[1:5]` gives `n[1:2]` and `n[4:5]`.
    """
    host_range = _parse(word)
    if not host_range:
        return list(change(word))

    replacements = {number: list(change(host_range.format_host(number))) for number in host_range.numbers}
    unchanged = {number for number in host_range.numbers if replacements[number] == [host_range.format_host(number)]}
    if len(unchanged) == len(host_range.numbers):
        return [word]

    words = []
    for is_unchanged, group in groupby(host_range.numbers, key=lambda number: number in unchanged):
        numbers = list(group)
        if is_unchanged and len(numbers) > 1:
            words.append(host_range.format_subrange(numbers[0], numbers[-1]))
        else:
            words += [entry for number in numbers for entry in replacements[number]]
    return words


def _parse(word: str) -> _Range | None:
    """Return the range in a word, or None if it has none. Raises `Wrong` for an invalid range."""
    if match := re.search(NUMBER_RANGE, word):
        host_range = _parse_number_range(match)
    elif match := re.search(_ADDRESS_RANGE, word):
        host_range = _parse_address_range(match)
    else:
        return None

    if "=" in word:
        raise Wrong("a range cannot have a name", expected="a range without `NAME=`, or one entry for each host")
    if len(re.findall(NUMBER_RANGE, word)) > 1:
        raise Wrong("an entry can have only one range", expected="several entries with one range each")
    if not host_range.numbers:
        raise Wrong(f"the range `{match[0]}` ends before it begins", expected="the lower end first")
    if len(host_range.numbers) > MAX_HOSTS:
        raise Wrong(f"the range `{match[0]}` has {len(host_range.numbers):,} hosts", expected=f"at most {MAX_HOSTS:,}")
    return host_range


def _parse_number_range(match: re.Match[str]) -> _Range:
    """Return the range for a match such as `[01:20]`.

    The first number sets the width, so `[01:20]` gives 01, 02 and so on, and `[1:20]` gives 1, 2.
    """
    width = len(match["first"])
    return _Range(
        range(int(match["first"]), int(match["last"]) + 1),
        format_host=lambda number: _replace_match(match, f"{number:0{width}}"),
        format_subrange=lambda first, last: _replace_match(match, f"[{first:0{width}}:{last:0{width}}]"),
    )


def _parse_address_range(match: re.Match[str]) -> _Range:
    """Return the range for a match such as `10.0.0.21-40` or `10.0.0.21-10.0.0.40`."""
    # In `10.0.0.21-40`, the last address omits the prefix `10.0.0.`.
    omitted_prefix = "" if "." in match["last"] else match["first"].rpartition(".")[0] + "."
    try:
        numbers = range(int(IPv4Address(match["first"])), int(IPv4Address(omitted_prefix + match["last"])) + 1)
    except ValueError:
        expected = "a range such as 10.0.0.21-40 or 10.0.0.21-10.0.0.40"
        raise Wrong(f"`{match[0]}` is not a range of addresses", expected=expected) from None

    def format_subrange(first: int, last: int) -> str:
        return _replace_match(match, f"{IPv4Address(first)}-{str(IPv4Address(last)).removeprefix(omitted_prefix)}")

    return _Range(
        numbers,
        format_host=lambda number: _replace_match(match, str(IPv4Address(number))),
        format_subrange=format_subrange,
    )


def _replace_match(match: re.Match[str], text: str) -> str:
    """Return the whole word in which `match` was found, with `text` in place of the matched part."""
    return match.string[: match.start()] + text + match.string[match.end() :]
