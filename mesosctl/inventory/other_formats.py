"""Explains the YAML syntax errors that come from writing mesosctl's inventory in the style of an Ansible inventory.

The YAML parser's own messages would not help with these errors. Two mistakes are recognized: an inventory in Ansible's
INI format, and an unquoted range of hosts in a list, as in `agents: [web[1:3]]`.
"""

from __future__ import annotations

import re

from mesosctl.errors import Severity
from mesosctl.inventory.spec_lists import LISTS, suggest_entry
from mesosctl.inventory.yaml_text import format_flow
from mesosctl.settings.host_range import NUMBER_RANGE
from mesosctl.settings.nodes import Mark
from mesosctl.settings.reader import RawProblem

_SECTION = re.compile(r"\[([\w:.-]+)\]")
_LIST_KEYS_BY_WORD = {str(role): key for role, key in LISTS.items()} | {
    "slave": "agents",
    "worker": "agents",
    "zk": "zookeepers",
    "primar": "masters",
    "leader": "masters",
    "control": "masters",
    "secondar": "agents",
    "follower": "agents",
}
"""Maps a part of an Ansible group's name, such as `slave`, to the key of mesosctl's list, such as `agents`."""


def explain_syntax_error(text: str, syntax_error: Mark) -> RawProblem | None:
    """Return the known mistake that caused a syntax error, or None if the cause is not recognized.

    `syntax_error` is the line and column at which the parser failed.
    """
    lines = dict(enumerate(text.splitlines(), start=1))
    # The lines that are neither blank nor comments, by their number.
    content = {number: line.strip() for number, line in lines.items() if line.strip()[:1] not in ("", "#", ";")}
    first_number = min(content, default=None)
    if first_number is not None and _SECTION.fullmatch(content[first_number]):
        message = "this is an inventory of Ansible in the INI format; mesosctl reads YAML"
        return RawProblem(Severity.ERROR, Mark(first_number, 1), message, _suggest_lists(list(content.values())))

    # Look for a range such as `web[1:3]` at the position of the error.
    for word in re.finditer(rf"[\w.@-]+{NUMBER_RANGE}[\w.:-]*", lines.get(syntax_error.line, "")):
        if word.start() < syntax_error.column <= word.end():
            message = "YAML needs quotes around a range inside `[…]`"
            place = Mark(syntax_error.line, word.start() + 1)
            return RawProblem(Severity.ERROR, place, message, suggestion=format_flow(word[0]))
    return None


def _suggest_lists(lines: list[str]) -> str:
    """Return advice that rewrites the INI groups as mesosctl's lists.

    A group's role is guessed from its name, and the advice lists the groups for which that fails. If it fails for all
    of them, the advice shows an example.
    """
    lists: dict[str, list[str]] = {}
    other_groups = []
    key = None
    for line in lines:
        if section := _SECTION.fullmatch(line):
            group = "" if ":" in section[1] else section[1].lower()  # [NAME:vars] and [NAME:children] list no hosts
            key = next((key for word, key in _LIST_KEYS_BY_WORD.items() if word in group), None)
            if group and not key:
                other_groups.append(line)
        elif key:
            # A host's line is its name, followed by `variable=value` pairs.
            variables = {"name": line.split()[0], **dict(re.findall(r"""(\w+)=["']?([^\s"']+)""", line))}
            lists.setdefault(key, []).append(suggest_entry(variables))
    lists = lists or {"masters": ["10.0.0.11"], "agents": ["10.0.0.21"]}
    advice = "one line for each list: " + ", ".join(f"`{key}: {format_flow(hosts)}`" for key, hosts in lists.items())
    if other_groups:
        advice += f"; add the hosts of {', '.join(other_groups)} to the lists of their roles"
    return advice
