"""Parses the table `filter` in the output of iptables-save and its variants."""

import re
from collections.abc import Iterable

from mesosctl.inspection.check.packet_filter.rules import Action, Condition, Field, Rule, Table

_FIELDS = {
    "-p": Field.PROTOCOL,
    "-i": Field.INTERFACE,
    "-s": Field.SOURCE,
    "-d": Field.DESTINATION,
    "--dport": Field.PORT,
    "--dports": Field.PORT,
    "--state": Field.STATE,
    "--ctstate": Field.STATE,
}
_MODULES = ("tcp", "multiport", "state", "conntrack", "comment")
_ACTIONS = {
    "ACCEPT": Action.ACCEPT,
    "NFQUEUE": Action.ACCEPT,
    "DROP": Action.REJECT,
    "REJECT": Action.REJECT,
    "RETURN": Action.RETURN,
}
_SYN = "--tcp-flags", "FIN,SYN,RST,ACK SYN"
"""How `--syn` is listed."""
_QUOTED = re.compile(r'"(?:\\.|[^"\\])*"')
_OPTION = re.compile(r"(! )?(-\S+)((?: [^-! ]\S*)*)")


def parse_table(program: str, lines: Iterable[str]) -> Table:
    table = Table(program)
    for line in lines:
        # A quoted comment may contain what looks like options.
        match _QUOTED.sub("text", line).split(maxsplit=2):
            case [":INPUT", policy, *_]:
                table.policies["INPUT"] = _ACTIONS.get(policy, Action.ACCEPT)
            case ["-A", chain, options] if rule := _parse_rule(options):
                table.chains.setdefault(chain, []).append(rule)
    return table


def _parse_rule(options: str) -> Rule | None:
    """Return the rule, or None if it has no target. A target such as LOG becomes a jump to an empty chain."""
    conditions: list[Condition] = []
    for negation, option, arguments in _OPTION.findall(options):
        value = arguments.strip()
        if option == "-j" and value in _ACTIONS:
            return Rule(tuple(conditions), _ACTIONS[value])
        if option in ("-j", "-g"):
            return Rule(tuple(conditions), Action.JUMP if option == "-j" else Action.GOTO, target=value)
        if option == "--comment" or (option == "-m" and value in _MODULES):
            continue
        if (option, value) == _SYN:
            option, value = "--state", "NEW"

        field = _FIELDS.get(option, Field.UNKNOWN)
        conditions.append(Condition(field, _parse_patterns(field, value), is_negated=bool(negation)))
    return None


def _parse_patterns(field: Field, value: str) -> tuple[str, ...]:
    if field is Field.INTERFACE:
        return (value.replace("+", "*"),)
    if field is Field.PORT:
        return tuple(value.replace(":", "-").split(","))
    return tuple(value.lower().split(","))
