"""Shell programs that call the functions of edit.sh."""

from __future__ import annotations

import importlib.resources
import shlex
from collections.abc import Iterable

from mesosctl.facts.firewall import FirewallRule
from mesosctl.resources.program import without_comments


def program(function: str, rules: Iterable[FirewallRule]) -> str:
    """Calls a function once for each store and zone, however many rules there are."""
    groups: dict[tuple[str, str], list[str]] = {}
    for rule in rules:
        groups.setdefault((rule.store, rule.zone), []).append(f"{rule.ports},{rule.source}")
    functions = without_comments(importlib.resources.files("mesosctl").joinpath("tasks/firewall/edit.sh").read_text())
    return functions + " &&\n".join(shlex.join((function, *place, *words)) for place, words in groups.items())
