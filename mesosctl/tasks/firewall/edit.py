"""Builds the shell programs that check, add and remove rules of firewalld and ufw on a host.

The shell functions are in `edit.sh`, next to this file. The modules `opening` and `closing` use the programs in their
commands.
"""

import shlex
from collections.abc import Iterable

from mesosctl.facts.firewall import FirewallRule
from mesosctl.resources.program import read_compact_script


def read_functions() -> str:
    """Return the shell functions of edit.sh."""
    return read_compact_script("tasks/firewall/edit.sh")


def build_program(function: str, rules: Iterable[FirewallRule]) -> str:
    """Return a shell program that calls one function of edit.sh, such as `add_rules`, on the given rules.

    The function is called once for each combination of zone and store, with all the rules that belong there. A store is
    ufw, or firewalld's runtime or permanent configuration.
    """
    groups: dict[tuple[str, str], list[str]] = {}
    for rule in rules:
        groups.setdefault((rule.store, rule.zone), []).append(f"{rule.ports},{rule.source}")

    calls = [shlex.join((function, store, zone, *words)) for (store, zone), words in groups.items()]
    return read_functions() + " &&\n".join(calls)
