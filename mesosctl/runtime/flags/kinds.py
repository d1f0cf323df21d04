"""The types of the servers' flag values: numbers, switches, durations ("10mins"), sizes ("32MB"), paths and texts.

Each type is a `FlagKind`. It parses the text of a flag, and formats the value as the `/flags` endpoint shows it.
Invalid text raises a ValueError with the message that Apache Mesos gives.
"""

from __future__ import annotations

import re
from collections.abc import Callable, Collection
from typing import Generic, TypeVar

import msgspec

from mesosctl.runtime.protocol.basics import DomainInfo
from mesosctl.runtime.protocol.codec import decode, encode
from mesosctl.shared.acls import Acls, parse_acls
from mesosctl.shared.durations import format_mesos_duration, parse_mesos_duration
from mesosctl.shared.limits import InputLimit, ServerLimits, parse_limits

T = TypeVar("T")


class FlagKind(msgspec.Struct, Generic[T], frozen=True):
    """A type of flag values, defined by the functions that parse and format the values.

    `read` parses a flag's text, and raises ValueError if the text is invalid. `write` turns a value back into text.
    `is_switch` marks a boolean flag, which can be given without a value. If `from_file` is set, a text of the form
    `file:///path` is replaced by the content of that file before `read` is called.
    """

    read: Callable[[str], T]
    write: Callable[[T], str]
    is_switch: bool = False
    from_file: bool = True


_SIZE_UNITS = {"TB": 2**40, "GB": 2**30, "MB": 2**20, "KB": 2**10, "B": 1}
_QUANTITY = re.compile(r"([+-]?(?:[0-9]*\.)?[0-9]+)([a-zA-Z]+)")
"""Matches a quantity such as "32MB". Group 1 is the number, and group 2 is the unit."""


def parse_size(text: str) -> int:
    """Parse "32MB", "1GB" and so on into bytes. Raises ValueError."""
    match = _QUANTITY.fullmatch(text.strip())
    if not match:
        raise ValueError(f"Expecting bytes with a unit (e.g., 32MB), not '{text}'")
    if match[2] not in _SIZE_UNITS:
        raise ValueError(f"Unknown bytes unit '{match[2]}'")
    if not match[1].isdecimal():
        raise ValueError(f"Fractional bytes '{text}'")
    return int(match[1]) * _SIZE_UNITS[match[2]]


def format_size(size: int) -> str:
    """Write a size in the largest unit that gives a whole number."""
    for unit, unit_size in _SIZE_UNITS.items():
        if size and size % unit_size == 0:
            return f"{size // unit_size}{unit}"
    return "0B"


def parse_rate(text: str) -> float:
    """Parse a rate such as "1/10mins" or "3/1secs" into the seconds between two events. Raises ValueError."""
    number, slash, duration = text.partition("/")
    seconds = parse_mesos_duration(duration) if slash else 0.0
    if not number.strip().isdecimal() or int(number) == 0 or seconds <= 0:
        raise ValueError(f"Expecting a rate as number/duration (e.g., 1/10mins), not '{text}'")
    return seconds / int(number)


def parse_percentage(text: str) -> float:
    """Parse "95%" into a fraction from 0 to 1. Raises ValueError."""
    match = re.fullmatch(r"([0-9]+(?:\.[0-9]+)?)%", text.strip())
    if not match or float(match[1]) > 100:
        raise ValueError(f"Expecting a percentage (e.g., 95%), not '{text}'")
    return float(match[1]) / 100


def _read_switch(text: str) -> bool:
    if text in ("true", "1"):
        return True
    if text in ("false", "0"):
        return False
    raise ValueError("Expecting a boolean (e.g., true or false)")


def _read_integer(text: str) -> int:
    try:
        return int(text.strip())
    except ValueError:
        raise ValueError(f"Failed to convert '{text}' to number") from None


def _read_count(text: str) -> int:
    if (count := _read_integer(text)) < 1:
        raise ValueError("Expecting a number of at least 1")
    return count


def _read_number(text: str) -> float:
    try:
        return float(text)
    except ValueError:
        raise ValueError(f"Failed to convert '{text}' to number") from None


def _read_domain(text: str) -> DomainInfo:
    return decode(DomainInfo, text.encode())


def choice(*words: str) -> FlagKind[str]:
    """Return the type of a flag whose value must be one of `words`."""

    def read(text: str) -> str:
        if text not in words:
            raise ValueError(f"Expecting one of {', '.join(words)}, not '{text}'")
        return text

    return FlagKind(read, str)


def make_limits_kind(known: Collection[InputLimit]) -> FlagKind[ServerLimits]:
    """Return the type of a flag that changes a server's limits on requests, such as `instances=20000,ports=500`.

    `known` lists the limits that the flag may change.
    """
    return FlagKind(lambda text: parse_limits(text, known), str)


TEXT: FlagKind[str] = FlagKind(str, str)
SECRET_TEXT: FlagKind[str] = FlagKind(str, lambda text: "****")
PATH: FlagKind[str] = FlagKind(lambda text: text.removeprefix("file://"), str, from_file=False)
"""The path of a file that the program opens itself. The path may be written with the prefix `file://`."""
ZOOKEEPER: FlagKind[str] = FlagKind(str, lambda text: re.sub(r"(zk://[^:/]*):[^/]*@", r"\1:****@", text))
"""The address of a master, or a zk:// URL for finding the master. A password in the URL is shown as `****`."""
INTEGER: FlagKind[int] = FlagKind(_read_integer, str)
COUNT: FlagKind[int] = FlagKind(_read_count, str)
"""An integer of at least 1."""
NUMBER: FlagKind[float] = FlagKind(_read_number, lambda value: f"{value:g}")
SWITCH: FlagKind[bool] = FlagKind(_read_switch, lambda value: "true" if value else "false", is_switch=True)
IGNORED_SWITCH: FlagKind[str] = FlagKind(str, str, is_switch=True)
"""The type of a boolean flag that is accepted but ignored. Its text is not parsed, and is shown as it was written."""
RATE: FlagKind[float] = FlagKind(parse_rate, lambda seconds: f"1/{format_mesos_duration(seconds)}")
"""A rate such as "1/10mins". The value is the number of seconds between one event and the next."""
PERCENTAGE: FlagKind[float] = FlagKind(parse_percentage, lambda share: f"{share * 100:g}%")
DURATION: FlagKind[float] = FlagKind(parse_mesos_duration, format_mesos_duration)
"""A duration such as "10mins". The value is in seconds."""
SIZE: FlagKind[int] = FlagKind(parse_size, format_size)
"""A size such as "32MB". The value is in bytes."""
DOMAIN: FlagKind[DomainInfo] = FlagKind(_read_domain, lambda value: encode(value).decode())
"""Region and zone, as JSON: `{"fault_domain": {"region": {"name": "eu"}, "zone": {"name": "eu-1"}}}`."""
ACLS: FlagKind[Acls] = FlagKind(parse_acls, lambda value: value.text)
"""Access control lists, as JSON."""
