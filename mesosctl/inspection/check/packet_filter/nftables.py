"""Parses the output of `nft --json list ruleset`, which libnftables-json(5) describes."""

import json
from collections import defaultdict
from collections.abc import Iterator
from typing import Any

from mesosctl.inspection.check.packet_filter.rules import Action, Condition, Field, Rule, Table

_ACTIONS = {
    "accept": Action.ACCEPT,
    "queue": Action.ACCEPT,
    "drop": Action.REJECT,
    "reject": Action.REJECT,
    "return": Action.RETURN,
    "jump": Action.JUMP,
    "goto": Action.GOTO,
}
_UNKNOWN = Condition(Field.UNKNOWN)
_NEVER = Condition(Field.PROTOCOL, patterns=())


def parse_tables(listing: str, family: str) -> dict[str, Table]:
    """Return the tables that see packets of the family `ip` or `ip6`, by names such as `inet filter`.

    Raises ValueError if the listing is incomplete.
    """
    parsers: dict[str, _TableParser] = defaultdict(lambda: _TableParser(family))
    for entry in json.loads(listing)["nftables"]:
        for kind, item in entry.items():
            if item.get("family") in ("inet", family) and "table" in item:
                parsers[f"{item['family']} {item['table']}"].add(kind, item)
    return {name: parser.table for name, parser in parsers.items()}


class _TableParser:
    def __init__(self, family: str) -> None:
        self.table = Table("nftables")
        self._family = family
        self._sets: dict[str, list[Any]] = {}

    def add(self, kind: str, item: dict[str, Any]) -> None:
        if kind in ("set", "map"):
            self._sets[f"@{item['name']}"] = item.get("elem", [])
        elif kind == "chain" and item.get("hook") == "input":
            self.table.policies[item["name"]] = _ACTIONS[item.get("policy", "accept")]
        elif kind == "rule":
            self.table.chains.setdefault(item["chain"], []).extend(self._parse_rule(item.get("expr", [])))

    def _parse_rule(self, statements: list[Any]) -> Iterator[Rule]:
        """Yield the rule if it has a verdict. A verdict map gives one rule for each of its entries."""
        conditions: list[Condition] = []
        for statement in statements:
            match statement:
                case {"match": {"left": left, "right": right, "op": operator}}:
                    conditions.append(self._parse_comparison(left, operator, right))
                case {"vmap": {"key": left, "data": entries}}:
                    for right, verdict in self._list_elements(entries):
                        yield _make_rule([*conditions, self._parse_comparison(left, "==", right)], verdict)
                case {"counter": _} | {"log": _}:
                    pass
                case dict() if statement.keys() & _ACTIONS.keys():
                    yield _make_rule(conditions, statement)
                case _:
                    conditions.append(_UNKNOWN)

    def _parse_comparison(self, left: Any, operator: str, right: Any) -> Condition:
        match left:
            # A test of a header's field also demands that the packet has that header.
            case {"payload": {"protocol": header}} if header not in ("tcp", "th", "ether", self._family):
                return _NEVER
        try:
            patterns = tuple(map(_format_pattern, self._list_elements(right)))
        except ValueError:
            return _UNKNOWN
        if operator not in ("==", "!=", "in"):
            return _UNKNOWN
        return Condition(_identify_field(left), patterns, is_negated=operator == "!=")

    def _list_elements(self, value: Any) -> list[Any]:
        match value:
            case {"set": list(elements)} | list(elements):
                return elements
            case str() if value in self._sets:
                return self._sets[value]
        return [value]


def _make_rule(conditions: list[Condition], verdict: dict[str, Any]) -> Rule:
    [(name, details)] = verdict.items()
    if name == "continue":
        return Rule((_NEVER,), Action.RETURN)
    return Rule(tuple(conditions), _ACTIONS[name], target=(details or {}).get("target", ""))


def _identify_field(expression: Any) -> Field:
    match expression:
        case {"payload": {"field": "dport"}}:
            return Field.PORT
        case {"payload": {"protocol": "ip" | "ip6", "field": "saddr" | "daddr" as name}}:
            return Field.SOURCE if name == "saddr" else Field.DESTINATION
        case {"payload": {"field": "protocol" | "nexthdr"}} | {"meta": {"key": "l4proto"}}:
            return Field.PROTOCOL
        case {"meta": {"key": "iif" | "iifname"}}:
            return Field.INTERFACE
        case {"ct": {"key": "state"}}:
            return Field.STATE
    return Field.UNKNOWN


def _format_pattern(element: Any) -> str:
    """Return a set's element as a pattern of a `Condition`. Raises ValueError if there is no such pattern."""
    match element:
        case str() | int():
            return str(element)
        case {"range": [first, last]}:
            return f"{first}-{last}"
        case {"prefix": {"addr": address, "len": length}}:
            return f"{address}/{length}"
        case {"elem": {"val": value}}:
            return _format_pattern(value)
    raise ValueError(element)
