"""A model of the kernel's rules for incoming packets, and its evaluation for the first packet of a TCP connection.

Only the usual conditions are understood. For any other, both branches are followed, so a connection can have several
possible outcomes.
"""

from collections.abc import Mapping
from dataclasses import dataclass, field
from enum import Enum, auto
from fnmatch import fnmatchcase
from ipaddress import ip_address, ip_network
from socket import IPPROTO_TCP
from typing import NamedTuple


class Field(Enum):
    """A property of a packet that a rule can test."""

    PROTOCOL = auto()
    PORT = auto()
    STATE = auto()
    INTERFACE = auto()
    SOURCE = auto()
    DESTINATION = auto()
    UNKNOWN = auto()


class Action(Enum):
    ACCEPT = auto()
    REJECT = auto()
    """Reject or drop."""
    RETURN = auto()
    JUMP = auto()
    GOTO = auto()


Packet = Mapping[Field, tuple[str, ...]]
"""The values that each field may have. A missing field may have any value."""


class Condition(NamedTuple):
    """A test whether a field matches one of the patterns, such as `tcp`, `80-90`, `eth*` or `10.0.0.0/8`."""

    field: Field
    patterns: tuple[str, ...] = ()
    is_negated: bool = False

    def evaluate(self, packet: Packet) -> set[bool]:
        """Return the results that the test can have."""
        try:
            results = {self._matches(value) != self.is_negated for value in packet.get(self.field, ())}
        except ValueError:
            results = set()
        return results or {True, False}

    def _matches(self, value: str) -> bool:
        if self.field in (Field.SOURCE, Field.DESTINATION):
            return any(ip_address(value) in ip_network(pattern, strict=False) for pattern in self.patterns)
        if self.field is Field.PORT:
            ranges = (pattern.split("-") for pattern in self.patterns)
            return any(int(ends[0]) <= int(value) <= int(ends[-1]) for ends in ranges)
        # A host without /etc/protocols lists a protocol by its number.
        if self.field is Field.PROTOCOL and str(IPPROTO_TCP) in self.patterns:
            return True
        return any(fnmatchcase(value, pattern) for pattern in self.patterns)


class Rule(NamedTuple):
    conditions: tuple[Condition, ...]
    action: Action
    target: str = ""
    """The chain for JUMP and GOTO."""


@dataclass
class Table:
    program: str
    """The program that lists the table, such as `ip6tables`."""
    chains: dict[str, list[Rule]] = field(default_factory=dict)
    policies: dict[str, Action] = field(default_factory=dict)
    """The chains at which incoming packets enter, each with the action that applies if no rule decides."""

    def find_outcomes(self, chain: str, packet: Packet) -> set[Action]:
        """Return which of ACCEPT and REJECT may happen to a packet that enters at `chain`."""
        return {self.policies[chain] if action is Action.RETURN else action for action in self._follow(chain, packet)}

    def _follow(self, chain: str, packet: Packet) -> set[Action]:
        # The recursion ends, because the kernel refuses chains that form a loop.
        outcomes: set[Action] = set()
        for rule in self.chains.get(chain, ()):
            results = [condition.evaluate(packet) for condition in rule.conditions]
            if {False} in results:
                continue

            actions = self._follow(rule.target, packet) if rule.target else {rule.action}
            if rule.action is Action.JUMP and Action.RETURN in actions:
                outcomes |= actions - {Action.RETURN}
                continue

            outcomes |= actions
            if all(result == {True} for result in results):
                return outcomes
        return outcomes | {Action.RETURN}
